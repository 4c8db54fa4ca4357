//! The visitor's own account, and creating API tokens for it.

use ecconfigd_api::{CreatedToken, MAX_TOKEN_DAYS, TokenRequest};
use ecconfigd_base::message::Message;
use ecconfigd_base::time::{DAY, unix_now};
use ecconfigd_control::Error;
use ecconfigd_control::credentials::{api_tokens, execute};
use ecconfigd_http::response::Body;
use ecconfigd_policy::access::Action;
use hyper::Response;
use tokio::runtime::Handle;

use super::ROWS_PER_PAGE;
use super::tokens::{facts, list, table};
use crate::html::{
    ButtonStyle, Card, FieldKind, HtmlForm, Page, Paragraph, Phrase, Preformatted, Tone,
};
use crate::parameters::url;
use crate::visit::Visit;

/// The lifetimes that the form offers, in days.
const LIFETIMES: [u64; 4] = [7, 30, 90, MAX_TOKEN_DAYS];

pub(crate) fn page(visit: &Visit) -> Result<Page, Error> {
    let mut page = heading(visit);
    add_tokens(visit, &mut page)?;
    Ok(page)
}

fn heading(visit: &Visit) -> Page {
    let caller = &visit.visitor.caller;
    let mut page = Page::new(&caller.account().name);
    page.breadcrumbs = vec!["Your account".into()];
    page.badge = Phrase::badge(Tone::Neutral, caller.role());
    if caller.may(&visit.app, Action::ChangePassword) {
        page.subtitle =
            Phrase::from("To change your password, run ") + Phrase::typed("eccfg passwd") + ".";
    }
    page
}

fn add_tokens(visit: &Visit, page: &mut Page) -> Result<(), Error> {
    let app = &visit.app;
    let caller = &visit.visitor.caller;
    let mut own = list(visit)?;
    own.retain(|token| token.account == caller.account().name);
    // Not paginated: after a failed POST, the links would contain the form's password.
    let omitted = (own.len() > ROWS_PER_PAGE).then_some("To see the rest, run eccfg token list.");
    own.truncate(ROWS_PER_PAGE);
    let may_create = caller.may(app, Action::ChangeOwnTokens);
    let next = if may_create {
        "Create one below, so that a script or CI job does not need your password."
    } else {
        "A service account cannot have tokens. Log in with your own account."
    };
    page.add(
        Card::new("API tokens")
            .with(table(visit, &own).or_empty("No API tokens", next))
            .with(Paragraph::muted(omitted.unwrap_or_default())),
    );
    if may_create {
        let note = "A token outlives this session, so creating one requires your password.";
        page.add(Card::new("Create a token").with(Paragraph::muted(note)).with(form(visit)));
    }
    Ok(())
}

fn form(visit: &Visit) -> HtmlForm {
    let value = |name| visit.parameters.get(name);
    let roles: &[_] = if visit.visitor.caller.is_administrator() {
        &["reader", "service", "administrator"]
    } else {
        &["reader"]
    };
    let subclusters = visit.app.store.names();
    let subclusters = subclusters.iter().map(|name| (name.as_str(), name.as_str()));
    let days = Some(value("days")).filter(|days| !days.is_empty()).unwrap_or("90");
    HtmlForm::post("account", &visit.visitor.token)
        .hidden("shown", unix_now())
        .field(FieldKind::Text, "name", "Token name", value("name"))
        .select("role", "Role", value("role"), roles.iter().map(|role| (role, role)))
        .select("s", "Subcluster", value("s"), [("", "All")].into_iter().chain(subclusters))
        .select("days", "Expires in", days, LIFETIMES.map(|days| (days, format!("{days} days"))))
        .password_of(&visit.visitor.caller.account().name)
        .button(ButtonStyle::Primary, "", "Create token")
}

/// Creates a token. The response shows it instead of redirecting, so that it is never stored or part of a URL.
pub(crate) fn create_token(visit: &Visit) -> Result<Response<Body>, Error> {
    let mut page = heading(visit);
    match create(visit) {
        Ok(created) => page.add(secret_card(&created)),
        Err(error) if error.is_unexpected() => return Err(error),
        Err(error) => {
            page.fail(error.status(), error.public());
            add_tokens(visit, &mut page)?;
        }
    }
    Ok(visit.respond(&page))
}

fn create(visit: &Visit) -> Result<CreatedToken, Error> {
    let value = |name| visit.parameters.get(name);
    let caller = &visit.visitor.caller;
    if !visit.is_password_confirmed {
        return Err(Error::Forbidden(
            Message::new("incorrect password").note("no token was created"),
        ));
    }
    let name = value("name").trim();
    // The browser repeats the password when the page is reloaded, and the token may have been revoked since.
    let form = visit
        .state
        .tag("token form", &format!("{} {} {name}", caller.account().name, value("shown")));
    if visit.state.is_used(&form) {
        return Err(Error::Rejected(
            Message::new(format!(
                "token {name} has already been created, and cannot be shown again"
            ))
            .hint("if you did not copy it, revoke it and create another"),
        ));
    }
    let given = |name| Some(value(name).to_owned()).filter(|text| !text.is_empty());
    let request = TokenRequest {
        name: name.to_owned(),
        role: given("role"),
        subclusters: Vec::from_iter(given("s")),
        expires_in: visit.parameters.number("days")?.map(|days| days * DAY),
        ..TokenRequest::default()
    };
    let creation = execute(&visit.app, caller, |planner| api_tokens::create(planner, request));
    let created = Handle::current().block_on(creation)?;
    visit.state.mark_used(form);
    Ok(created)
}

fn secret_card(CreatedToken { token, status }: &CreatedToken) -> Card {
    let usage = Phrase::from("Give it to eccfg in ")
        + Phrase::typed("ECCFG_TOKEN")
        + ", or to the API as a bearer token.";
    Card::new(format!("Created token {}", status.name))
        .toned(Tone::Good)
        .action(Phrase::button(ButtonStyle::Primary, "Done", url("account", &[])))
        .with(Paragraph::of("Copy it now. It cannot be shown again."))
        .with(Preformatted { text: Phrase::marked("selectable", token) })
        .with(Paragraph::muted(usage))
        .with(facts(status))
}
