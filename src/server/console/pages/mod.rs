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

pub(crate) struct PageEntry {
    name: &'static str,
    pub(crate) section: Option<In>,
    /// What the visitor must be authorized for.
    pub(crate) action: Action<'static>,
    pub(crate) render: PageFunction,
    pub(crate) needs: &'static [Need],
}

pub(crate) struct FormEntry {
    name: &'static str,
    /// What the visitor must be authorized for.
    pub(crate) action: Action<'static>,
    pub(crate) submit: FormFunction,
}

const fn page(
    name: &'static str,
    section: Option<In>,
    action: Action<'static>,
    render: PageFunction,
) -> PageEntry {
    PageEntry { name, section, action, render, needs: &[] }
}

impl PageEntry {
    const fn needing(self, needs: &'static [Need]) -> Self {
        Self { needs, ..self }
    }
}

const fn form(name: &'static str, action: Action<'static>, submit: FormFunction) -> FormEntry {
    FormEntry { name, action, submit }
}

const PAGES: &[PageEntry] = &[
    page("", Some(In::Overview), Action::UseConsole, overview::page)
        .needing(&[Need::Members, Need::Nodes]),
    page("rollouts", Some(In::Rollouts), Action::UseConsole, rollouts::list),
    page("rollout", Some(In::Rollouts), Action::UseConsole, rollouts::page).needing(&[Need::Nodes]),
    page("promote", Some(In::Rollouts), Action::StopRollout, rollouts::confirm_promotion),
    page("revision", Some(In::History), Action::UseConsole, history::revision::page)
        .needing(&[Need::Nodes]),
    page("changes", Some(In::Changes), Action::UseConsole, changes::page),
    page("proposals", Some(In::Changes), Action::UseConsole, changes::page),
    page("explore", Some(In::Explore), Action::UseConsole, explore::page).needing(&[Need::Nodes]),
    page("proposal", Some(In::Changes), Action::UseConsole, proposal::page),
    page("compare", Some(In::History), Action::UseConsole, history::changes::compare),
    page("files", Some(In::Files), Action::UseConsole, files::page),
    page("search", Some(In::Files), Action::UseConsole, files::search::page),
    page("history", Some(In::History), Action::UseConsole, history::list::page),
    page("blame", Some(In::Files), Action::UseConsole, files::blame),
    page("edit", Some(In::Files), Action::Commit, files::edit::page),
    page("rollback", Some(In::History), Action::Commit, history::undo::rollback_page),
    page("revert", Some(In::History), Action::Commit, history::undo::page),
    page("cherry-pick", Some(In::History), Action::Commit, history::cherry_pick::page),
    page("create", Some(In::Files), Action::Commit, files::edit::create_page),
    page("rename", Some(In::Files), Action::Commit, files::manage::rename_page),
    page("delete", Some(In::Files), Action::Commit, files::manage::delete_page),
    page("nodes", Some(In::Nodes), Action::UseConsole, nodes::list::page).needing(&[Need::Nodes]),
    page("node", Some(In::Nodes), Action::UseConsole, nodes::detail::page).needing(&[Need::Nodes]),
    page("remove-node", Some(In::Nodes), Action::RemoveNode, nodes::actions::confirm_removal)
        .needing(&[Need::Nodes]),
    page("account", None, Action::ReadOwnTokens, account::page),
    page("revoke-token", None, Action::ChangeOwnTokens, tokens::confirm_revocation),
    page("members", Some(In::Servers), Action::UseConsole, members::page).needing(&[Need::Members]),
    page("accounts", Some(In::Accounts), Action::ReadAccounts, accounts::page),
    page("audit", Some(In::Audit), Action::ReadAudit, audit::page),
    page("notifications", Some(In::Notifications), Action::UseConsole, notifications::page),
    page("help", Some(In::Help), Action::UseConsole, help::page),
];

const FORMS: &[FormEntry] = &[
    // `rollouts::execute` authorizes the hold for the node's subcluster.
    form("node", Action::StopRollout, nodes::actions::change_hold),
    form("remove-node", Action::RemoveNode, nodes::actions::remove),
    form("account", Action::ChangeOwnTokens, account::create_token),
    form("revoke-token", Action::ChangeOwnTokens, tokens::revoke),
    form("edit", Action::Commit, files::edit::submit),
    form("rollback", Action::Commit, history::undo::submit_rollback),
    form("revert", Action::Commit, history::undo::submit),
    form("cherry-pick", Action::Commit, history::cherry_pick::submit),
    form("create", Action::Commit, files::edit::submit_creation),
    form("rename", Action::Commit, files::manage::submit_rename),
    form("delete", Action::Commit, files::manage::submit_deletion),
    form("proposal", Action::ReviewProposal, proposal::submit),
    form("rollout", Action::StopRollout, rollouts::submit),
];

pub(crate) fn find(name: &str) -> Option<&'static PageEntry> {
    PAGES.iter().find(|page| page.name == name)
}

pub(crate) fn find_form(name: &str) -> Option<&'static FormEntry> {
    FORMS.iter().find(|form| form.name == name)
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
        let pages = PAGES.iter().map(|page| row("GET", page.name, page.action));
        let forms = FORMS.iter().map(|form| row("POST", form.name, form.action));
        assert_eq!(Vec::from_iter(pages.chain(forms)), TABLE);
    }
}
