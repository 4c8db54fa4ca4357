//! The content of each page. All page functions block.

mod administration;
mod changes;
mod draft;
mod explore;
mod files;
mod history;
mod nodes;
mod overview;
mod phrases;
mod preview;
mod proposal;
mod rollouts;
mod undo;

use ecconfigd_control::Error;
use ecconfigd_http::response::Body;
use ecconfigd_policy::access::Action;
use hyper::Response;

use self::administration::{account, accounts, audit, help, members, notifications, tokens};
use crate::html::{NavigationSection as In, Page};
use crate::visit::{Need, Visit};

type PageFunction = fn(&Visit) -> Result<Page, Error>;
type FormFunction = fn(&Visit) -> Result<Response<Body>, Error>;

/// A page's name, its place in the navigation, the action that it needs authorization for, its content, and the data
/// that it needs from the other members.
type PageEntry = (&'static str, Option<In>, Action<'static>, PageFunction, &'static [Need]);
/// A form's name, the action that it needs authorization for, and its handler.
type FormEntry = (&'static str, Action<'static>, FormFunction);

const PAGES: &[PageEntry] = &[
    ("", Some(In::Overview), Action::UseConsole, overview::page, &[Need::Members, Need::Nodes]),
    ("rollouts", Some(In::Rollouts), Action::UseConsole, rollouts::list, &[]),
    ("rollout", Some(In::Rollouts), Action::UseConsole, rollouts::page, &[]),
    ("promote", Some(In::Rollouts), Action::StopRollout, rollouts::confirm_promotion, &[]),
    ("revision", Some(In::History), Action::UseConsole, history::revision::page, &[Need::Nodes]),
    ("changes", Some(In::Changes), Action::UseConsole, changes::page, &[]),
    ("proposals", Some(In::Changes), Action::UseConsole, changes::page, &[]),
    ("explore", Some(In::Explore), Action::UseConsole, explore::page, &[Need::Nodes]),
    ("proposal", Some(In::Changes), Action::UseConsole, proposal::page, &[]),
    ("compare", Some(In::History), Action::UseConsole, history::changes::compare, &[]),
    ("files", Some(In::Files), Action::UseConsole, files::page, &[]),
    ("search", Some(In::Files), Action::UseConsole, files::search::page, &[]),
    ("history", Some(In::History), Action::UseConsole, history::list::page, &[]),
    ("blame", Some(In::Files), Action::UseConsole, files::blame, &[]),
    ("edit", Some(In::Files), Action::Commit, files::edit::page, &[]),
    ("rollback", Some(In::History), Action::Commit, history::revert::rollback_page, &[]),
    ("revert", Some(In::History), Action::Commit, history::revert::page, &[]),
    ("cherry-pick", Some(In::History), Action::Commit, history::cherry_pick::page, &[]),
    ("create", Some(In::Files), Action::Commit, files::edit::create_page, &[]),
    ("rename", Some(In::Files), Action::Commit, files::manage::rename_page, &[]),
    ("delete", Some(In::Files), Action::Commit, files::manage::delete_page, &[]),
    ("nodes", Some(In::Nodes), Action::UseConsole, nodes::list::page, &[Need::Nodes]),
    ("node", Some(In::Nodes), Action::UseConsole, nodes::detail::page, &[Need::Nodes]),
    (
        "remove-node",
        Some(In::Nodes),
        Action::RemoveNode,
        nodes::actions::confirm_removal,
        &[Need::Nodes],
    ),
    ("account", None, Action::ReadOwnTokens, account::page, &[]),
    ("revoke-token", None, Action::ChangeOwnTokens, tokens::confirm_revocation, &[]),
    ("members", Some(In::Servers), Action::UseConsole, members::page, &[Need::Members]),
    ("accounts", Some(In::Accounts), Action::ReadAccounts, accounts::page, &[]),
    ("audit", Some(In::Audit), Action::ReadAudit, audit::page, &[]),
    ("notifications", Some(In::Notifications), Action::UseConsole, notifications::page, &[]),
    ("help", Some(In::Help), Action::UseConsole, help::page, &[]),
];

const FORMS: &[FormEntry] = &[
    // `rollouts::execute` authorizes the hold for the node's subcluster.
    ("node", Action::StopRollout, nodes::actions::change_hold),
    ("remove-node", Action::RemoveNode, nodes::actions::remove),
    ("account", Action::ChangeOwnTokens, account::create_token),
    ("revoke-token", Action::ChangeOwnTokens, tokens::revoke),
    ("edit", Action::Commit, files::edit::submit),
    ("rollback", Action::Commit, history::revert::submit_rollback),
    ("revert", Action::Commit, history::revert::submit),
    ("cherry-pick", Action::Commit, history::cherry_pick::submit),
    ("create", Action::Commit, files::edit::submit_creation),
    ("rename", Action::Commit, files::manage::submit_rename),
    ("delete", Action::Commit, files::manage::submit_deletion),
    ("proposal", Action::ReviewProposal, proposal::submit),
    ("rollout", Action::StopRollout, rollouts::submit),
];

pub(crate) fn find(name: &str) -> Option<PageEntry> {
    PAGES.iter().find(|page| page.0 == name).copied()
}

pub(crate) fn find_form(name: &str) -> Option<FormEntry> {
    FORMS.iter().find(|form| form.0 == name).copied()
}

#[cfg(test)]
mod tests {
    use ecconfigd_accounts::Role;
    use ecconfigd_policy::access::{Actor, authorize};

    use super::*;

    /// Whether an anonymous client, a node, a reader, a service account and an administrator have access.
    const TABLE: &[&str] = &[
        "- - x x x  GET /",
        "- - x x x  GET /rollouts",
        "- - x x x  GET /rollout",
        "- - - - x  GET /promote",
        "- - x x x  GET /revision",
        "- - x x x  GET /changes",
        "- - x x x  GET /proposals",
        "- - x x x  GET /explore",
        "- - x x x  GET /proposal",
        "- - x x x  GET /compare",
        "- - x x x  GET /files",
        "- - x x x  GET /search",
        "- - x x x  GET /history",
        "- - x x x  GET /blame",
        "- - - - x  GET /edit",
        "- - - - x  GET /rollback",
        "- - - - x  GET /revert",
        "- - - - x  GET /cherry-pick",
        "- - - - x  GET /create",
        "- - - - x  GET /rename",
        "- - - - x  GET /delete",
        "- - x x x  GET /nodes",
        "- - x x x  GET /node",
        "- - - - x  GET /remove-node",
        "- - x x x  GET /account",
        "- - x - x  GET /revoke-token",
        "- - x x x  GET /members",
        "- - - - x  GET /accounts",
        "- - - - x  GET /audit",
        "- - x x x  GET /notifications",
        "- - x x x  GET /help",
        "- - - - x  POST /node",
        "- - - - x  POST /remove-node",
        "- - x - x  POST /account",
        "- - x - x  POST /revoke-token",
        "- - - - x  POST /edit",
        "- - - - x  POST /rollback",
        "- - - - x  POST /revert",
        "- - - - x  POST /cherry-pick",
        "- - - - x  POST /create",
        "- - - - x  POST /rename",
        "- - - - x  POST /delete",
        "- - - - x  POST /proposal",
        "- - - - x  POST /rollout",
    ];

    #[test]
    fn every_actor_may_use_exactly_the_listed_pages_and_forms() {
        let account = |role| Actor::account("postmaster", role);
        let actors = [
            Actor::Anonymous([192, 0, 2, 1].into()),
            Actor::Node { name: "mta1", subcluster: "west" },
            account(Role::Reader),
            account(Role::Service),
            account(Role::Administrator),
        ];
        let row = |method, name, action| {
            let is_allowed = |actor| authorize(actor, action, &Default::default()).is_ok();
            let marks = actors.map(|actor| if is_allowed(actor) { "x" } else { "-" });
            format!("{}  {method} /{name}", marks.join(" "))
        };
        let pages = PAGES.iter().map(|page| row("GET", page.0, page.2));
        let forms = FORMS.iter().map(|form| row("POST", form.0, form.1));
        assert_eq!(Vec::from_iter(pages.chain(forms)), TABLE);
    }
}
