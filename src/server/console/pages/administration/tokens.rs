//! Showing and revoking API tokens.

use ecconfigd_api::{RevocationImpact, TokenStatus};
use ecconfigd_base::time::{duration, unix_now};
use ecconfigd_control::Error;
use ecconfigd_control::credentials::{api_tokens, execute, query};
use ecconfigd_http::response::Body;
use ecconfigd_policy::access::Action;
use hyper::Response;
use tokio::runtime::Handle;

use crate::html::{
    ButtonRow, ButtonStyle, Card, FactList, HtmlForm, HtmlTable, Notice, Page, Paragraph, Phrase,
    Tone,
};
use crate::pages::phrases::ago;
use crate::parameters::url;
use crate::visit::Visit;

const LABELS: [&str; 5] = ["Role", "Subclusters", "Created", "Last used", "Expires"];

/// The values for [`LABELS`].
fn values(token: &TokenStatus) -> [Phrase; 5] {
    // Rounded, so that a new token for 90 days does not show 89.
    let remaining = (token.expires - unix_now()).max(0).cast_unsigned().next_multiple_of(60);
    [
        token.describe_role().into(),
        if token.subclusters.is_empty() {
            "All".into()
        } else {
            token.subclusters.join(", ").into()
        },
        ago(token.created),
        token.last_used.map_or(Phrase::muted("never"), ago),
        if token.valid {
            Phrase::relative_time(&format!("in {}", duration(remaining)), token.expires)
        } else {
            Phrase::muted("ended")
        },
    ]
}

/// The tokens that the visitor may see.
pub(super) fn list(visit: &Visit) -> Result<Vec<TokenStatus>, Error> {
    Handle::current()
        .block_on(query(&visit.app, &visit.visitor.caller, |planner| Ok(api_tokens::list(planner))))
}

fn impact_facts(impact: &RevocationImpact) -> FactList {
    let facts = impact.ended().into_iter().chain(impact.remaining());
    FactList::new(facts.map(|(label, text)| (label, Phrase::from(text))))
}

pub(super) fn facts(token: &TokenStatus) -> FactList {
    FactList::new(LABELS.into_iter().zip(values(token)))
}

fn is_own(visit: &Visit, account: &str) -> bool {
    account == visit.visitor.caller.account().name
}

/// The page that lists a token.
fn list_of(visit: &Visit, token: &TokenStatus) -> &'static str {
    if is_own(visit, &token.account) { "account" } else { "accounts" }
}

pub(super) fn table(visit: &Visit, all: &[TokenStatus]) -> HtmlTable {
    let row = |token: &TokenStatus| {
        let name = Phrase::muted(format_args!("{}/", token.account)) + Phrase::strong(&token.name);
        let href = url("revoke-token", &[("id", &token.id)]);
        let action = if is_own(visit, &token.account) {
            Action::ChangeOwnTokens
        } else {
            Action::RevokeAnyToken
        };
        let revoke = (visit.visitor.caller.may(&visit.app, action))
            .then(|| Phrase::button(ButtonStyle::Risky, "Revoke…", href));
        let [role, subclusters, created, used, expires] = values(token);
        [name, role, subclusters, created, used, expires, revoke.unwrap_or_default()]
    };
    let [role, subclusters, created, used, expires] = LABELS;
    HtmlTable::new(
        ["Token", role, subclusters, created, used, expires, "Action"],
        all.iter().map(row),
    )
}

pub(crate) fn confirm_revocation(visit: &Visit) -> Result<Page, Error> {
    let Visit { app, visitor, .. } = visit;
    let id = visit.parameters.get("id").to_owned();
    let token =
        Handle::current().block_on(api_tokens::look_up(app, &visitor.caller, id.clone()))?;
    let impact = query(app, &visitor.caller, move |planner| api_tokens::impact(planner, &id));
    let impact = Handle::current().block_on(impact)?;
    let back = url(list_of(visit, &token), &[]);
    let mut page = Page::new(format!("Revoke token {}/{}?", token.account, token.name));
    page.breadcrumbs = vec![Phrase::link(&token.account, back.clone()), "Revoke token".into()];
    let mut form = HtmlForm::post("revoke-token", &visit.visitor.token).hidden("id", &token.id);
    if !impact.nodes.is_empty() {
        form = form.select(
            "nodes",
            "Its nodes",
            "",
            [("", "Keep their keys"), ("revoke", "Revoke their keys")],
        );
    }
    let form = form.button(ButtonStyle::Destructive, "", "Revoke token");
    let effect = "Everything that uses this token loses access immediately. This cannot be undone.";
    page.add(
        Card::new("")
            .with(facts(&token))
            .with(impact_facts(&impact))
            .with(Paragraph::of(effect))
            .with(ButtonRow::confirm(form, back)),
    );
    Ok(page)
}

pub(crate) fn revoke(visit: &Visit) -> Result<Response<Body>, Error> {
    let id = visit.parameters.get("id").to_owned();
    let revokes_nodes = visit.parameters.get("nodes") == "revoke";
    let revocation = execute(&visit.app, &visit.visitor.caller, move |planner| {
        api_tokens::revoke(planner, &id, revokes_nodes)
    });
    let revocation = Handle::current().block_on(revocation)?;
    let token = &revocation.status;
    let missed = revocation.missed.join(", ");
    let mut page = Page::new(format!("Revoked token {}/{}", token.account, token.name));
    let warning = format!(
        "These servers did not respond, and accept the token for reading until they reconnect: \
         {missed}."
    );
    if missed.is_empty() {
        page.add(Notice::new(Tone::Good, "No server accepts it any longer."));
    } else {
        page.add(Notice::new(Tone::Warning, warning));
    }
    page.action(Phrase::button(ButtonStyle::Plain, "Done", url(list_of(visit, token), &[])));
    Ok(visit.respond(&page))
}
