//! All accounts and their API tokens.

use ecconfigd_api::AccountStatus;
use ecconfigd_control::{Error, credentials};
use ecconfigd_policy::access::Action;

use super::ROWS_PER_PAGE;
use super::tokens::{list, table};
use crate::html::{Card, HtmlTable, Page, Paragraph, Phrase};
use crate::pages::phrases::ago;
use crate::visit::Visit;

pub(crate) fn page(visit: &Visit) -> Result<Page, Error> {
    let app = &visit.app;
    let caller = &visit.visitor.caller;
    let accounts = credentials::accounts::list(app);
    let (shown, links) = visit.paged(accounts.len(), ROWS_PER_PAGE);
    let accounts = &accounts[shown];
    let row = |account: &AccountStatus| {
        [
            Phrase::strong(&account.name),
            account.describe_role().into(),
            account.last_login.map_or(Phrase::muted("never"), |time| ago(time.cast_signed())),
            account.last_login_from.map(Phrase::muted).unwrap_or_default(),
        ]
    };
    let mut page = Page::new("Accounts");
    page.subtitle =
        Phrase::from("To add, change or remove one, use ") + Phrase::typed("eccfg account") + ".";
    let head = ["Account", "Role", "Last login to this server", "From"];
    page.add(HtmlTable::new(head, accounts.iter().map(row)));
    page.add(links);
    if caller.may(app, Action::ReadAllTokens) {
        let mut all = list(visit)?;
        all.retain(|token| accounts.iter().any(|account| account.name == token.account));
        let next = "Users create tokens on their own account page, or with eccfg token create.";
        let omitted =
            (all.len() > ROWS_PER_PAGE).then_some("To see the rest, run eccfg token list.");
        all.truncate(ROWS_PER_PAGE);
        page.add(
            Card::new("API tokens")
                .with(table(visit, &all).or_empty("No API tokens", next))
                .with(Paragraph::muted(omitted.unwrap_or_default())),
        );
    }
    Ok(page)
}
