//! The navigation beside every page.

use askama::Template;

use crate::login::Visitor;

/// The entry of the navigation that a page belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum NavigationSection {
    Overview,
    Rollouts,
    Changes,
    Nodes,
    History,
    Files,
    Explore,
    Servers,
    Notifications,
    Accounts,
    Audit,
    Help,
}

impl NavigationSection {
    const CONFIGURATION: [Self; 7] = [
        Self::Overview,
        Self::Rollouts,
        Self::Changes,
        Self::Nodes,
        Self::History,
        Self::Files,
        Self::Explore,
    ];
    const ADMINISTRATION: [Self; 5] =
        [Self::Servers, Self::Notifications, Self::Accounts, Self::Audit, Self::Help];

    /// The label, the path of the section's first page, and the name of its icon.
    fn parts(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Self::Overview => ("Overview", "/", "overview"),
            Self::Rollouts => ("Rollouts", "/console/rollouts", "rollouts"),
            Self::Changes => ("Changes", "/console/changes", "changes"),
            Self::Nodes => ("Nodes", "/console/nodes", "nodes"),
            Self::History => ("History", "/console/history", "history"),
            Self::Files => ("Files", "/console/files", "files"),
            Self::Explore => ("Explore", "/console/explore", "explore"),
            Self::Servers => ("Servers", "/console/members", "servers"),
            Self::Notifications => ("Notifications", "/console/notifications", "notifications"),
            Self::Accounts => ("Accounts", "/console/accounts", "accounts"),
            Self::Audit => ("Audit log", "/console/audit", "audit"),
            Self::Help => ("Help", "/console/help", "help"),
        }
    }

    pub(super) fn label(self) -> &'static str {
        let (label, _, _) = self.parts();
        label
    }

    pub(super) fn path(self) -> &'static str {
        let (_, path, _) = self.parts();
        path
    }

    fn icon(self) -> &'static str {
        let (_, _, icon) = self.parts();
        icon
    }
}

/// The navigation as one visitor sees it. On a narrow screen, the `details` element shows and hides it without
/// JavaScript. It is outside that element, so that a wide screen always shows it.
#[derive(Template)]
#[template(
    ext = "html",
    source = r#"<details class="menu"><summary aria-controls="navigation">Menu</summary></details>
<nav id="navigation" aria-label="Console">
{%- for section in self.sections() %}{% if let NavigationSection::Servers = section %}<p>Administration</p>{% endif -%}
<a class="to-{{ section.icon() }}" href="{{ section.path() }}"{% if self.is_current(section) %} aria-current="true"{% endif %}>{{ section.label() }}
{%- if let Some((class, count, meaning)) = self.count(section) %} <span class="{{ class }}" title="{{ count }} {{ meaning }}">{{ count }}</span>{% endif %}</a>
{% endfor %}</nav>"#
)]
pub(crate) struct Sidebar<'a> {
    pub(crate) visitor: &'a Visitor,
    pub(crate) current: Option<NavigationSection>,
    pub(crate) stopped_rollouts: usize,
    pub(crate) proposals: usize,
}

impl<'a> Sidebar<'a> {
    /// The navigation without a current section and without counts.
    pub(crate) fn plain(visitor: &'a Visitor) -> Self {
        Self { visitor, current: None, stopped_rollouts: 0, proposals: 0 }
    }

    fn sections(&self) -> Vec<NavigationSection> {
        let is_offered = |section: &NavigationSection| {
            !matches!(section, NavigationSection::Accounts | NavigationSection::Audit)
                || self.visitor.caller.is_administrator()
        };
        let all = NavigationSection::CONFIGURATION.into_iter();
        all.chain(NavigationSection::ADMINISTRATION).filter(is_offered).collect()
    }

    fn is_current(&self, section: &NavigationSection) -> bool {
        self.current == Some(*section)
    }

    fn count(&self, section: &NavigationSection) -> Option<(&'static str, usize, &'static str)> {
        let (class, count, meaning) = match section {
            NavigationSection::Rollouts => ("count bad", self.stopped_rollouts, "stopped"),
            NavigationSection::Changes => ("count", self.proposals, "awaiting approval"),
            _ => return None,
        };
        (count > 0).then_some((class, count, meaning))
    }
}
