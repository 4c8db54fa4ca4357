//! The request as a page sees it. Parameter `s` is the subcluster, `r` the revision, and `path` a path within it.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use ecconfigd_api::{MemberStatus, RolloutPhase, RolloutStatus};
use ecconfigd_control::fleet::{self, FleetRow};
use ecconfigd_control::node_reports::AllReports;
use ecconfigd_control::{App, Error, rollouts};
use ecconfigd_http::response::Body;
use ecconfigd_repository::Subcluster;
use hyper::header::HOST;
use hyper::{Request, Response};
use tokio::runtime::Handle;

use crate::Console;
use crate::html::{HtmlForm, NavigationSection, Page, Paragraph, Phrase, Sidebar};
use crate::login::Visitor;
use crate::parameters::{Parameters, url};
use crate::state::ConsoleState;

/// Data that a page needs from the other members.
#[derive(PartialEq, Eq)]
pub(crate) enum Need {
    Nodes,
    Members,
}

/// One request for a page.
pub(crate) struct Visit {
    pub(crate) app: Arc<App>,
    pub(crate) state: Arc<ConsoleState>,
    pub(crate) visitor: Visitor,
    pub(crate) parameters: Parameters,
    /// Whether the submitted form contains the visitor's password.
    pub(crate) is_password_confirmed: bool,
    pub(crate) section: Option<NavigationSection>,
    /// The host name and port that the browser used to reach this server.
    pub(crate) host: String,
    pub(crate) reports: Option<Arc<AllReports>>,
    pub(crate) members: Vec<MemberStatus>,
}

/// A path in a revision of a subcluster.
pub(crate) struct BrowsedLocation<'a> {
    pub(crate) subcluster: Arc<Subcluster>,
    pub(crate) name: &'a str,
    pub(crate) revision: u64,
    pub(crate) newest: u64,
    pub(crate) path: &'a str,
}

impl Visit {
    pub(crate) fn new<B>(console: &Console, visitor: Visitor, request: &Request<B>) -> Self {
        let host = request.headers().get(HOST).and_then(|host| host.to_str().ok());
        let host = host.unwrap_or("HOST").to_owned();
        let parameters = Parameters::of_query(request.uri());
        Self {
            app: console.app.clone(),
            state: console.state.clone(),
            visitor,
            parameters,
            is_password_confirmed: false,
            section: None,
            host,
            reports: None,
            members: Vec::new(),
        }
    }

    pub(crate) async fn fetch_from_members(&mut self, needs: &[Need]) {
        let App { log, nodes, .. } = &*self.app;
        let reports =
            async { if needs.contains(&Need::Nodes) { Some(nodes.recent().await) } else { None } };
        let members = async {
            if needs.contains(&Need::Members) { log.members().statuses().await } else { Vec::new() }
        };
        let (reports, members) = tokio::join!(reports, members);
        self.reports = reports;
        self.members = members;
    }

    /// Renders a page with the navigation. Blocks.
    pub(crate) fn respond(&self, page: &Page) -> Response<Body> {
        page.respond(Some(self.sidebar()))
    }

    /// Reads only what is in memory, because every page pays for it.
    fn sidebar(&self) -> Sidebar<'_> {
        let snapshots = self.app.store.snapshots();
        let states =
            snapshots.iter().filter_map(|(_, snapshot)| snapshot.overrides.rollout.as_deref());
        let stops = states.filter_map(|state| state.stop());
        // A stop that applies to several subclusters counts once.
        let stops = BTreeSet::from_iter(stops.map(|stop| (&stop.subcluster, stop.time)));
        let state = self.app.log.state();
        let waiting = state.waiting_changes().into_iter();
        let proposals = waiting.filter(|record| record.is_open() && record.conditions.at.is_none());
        Sidebar {
            visitor: &self.visitor,
            current: self.section,
            stopped_rollouts: stops.len(),
            proposals: proposals.count(),
        }
    }

    pub(crate) fn fleet(&self) -> Vec<FleetRow<'_>> {
        self.reports
            .as_ref()
            .map(|reports| fleet::rows(&self.app, &reports.reports))
            .unwrap_or_default()
    }

    /// The status of a subcluster's rollout. Blocks.
    pub(crate) fn rollout(&self, subcluster: &str) -> RolloutStatus {
        let mut status = rollouts::local_status(&self.app, subcluster);
        // Only the leader knows what a running rollout waits for, and whether it is blocked.
        if status.state == RolloutPhase::Running {
            status = Handle::current().block_on(rollouts::status(&self.app, subcluster));
        }
        self.add_output(&mut status);
        status
    }

    /// Adds the output of the commands that have stopped a rollout, if the visitor may see it. Blocks.
    pub(crate) fn add_output(&self, status: &mut RolloutStatus) {
        if let Some(stop) = &mut status.stop {
            let caller = &self.visitor.caller;
            Handle::current().block_on(rollouts::add_secret_output(&self.app, caller, stop));
        }
    }

    /// The location in the parameters. `r` defaults to the newest revision. Blocks.
    ///
    /// # Errors
    /// If the subcluster does not exist, or a parameter is malformed.
    pub(crate) fn location(&self) -> Result<BrowsedLocation<'_>, Error> {
        let name = self.parameters.get("s");
        let path = self.parameters.get("path").trim_matches('/');
        // Errors quote the path, so a line break in it could add a line to them.
        if path.contains(char::is_control) {
            return Err(Error::BadUrl);
        }
        let subcluster = self.app.store.get(name)?;
        let newest = subcluster.snapshot().head.map_or(0, |head| head.revision);
        Ok(BrowsedLocation {
            subcluster,
            name,
            revision: self.parameters.number("r")?.unwrap_or(newest),
            newest,
            path,
        })
    }

    /// A form that changes something at this location.
    pub(crate) fn form(&self, action: &str, at: &BrowsedLocation<'_>) -> HtmlForm {
        at.in_form(HtmlForm::post(action, &self.visitor.token))
    }

    /// The range of `count` items that the `page` parameter selects, and the links to the other pages.
    pub(crate) fn paged(&self, count: usize, size: usize) -> (Range<usize>, Paragraph) {
        let last = count.div_ceil(size).max(1);
        let page = self.parameters.get("page").parse().unwrap_or(1).clamp(1, last);
        let range = (page - 1) * size..count.min(page * size);

        let mut links = Vec::new();
        if last > 1 {
            links.push(format!("{} to {} of {count}", range.start + 1, range.end).into());
        }
        let targets = [("First", 1), ("Previous", page - 1), ("Next", page + 1), ("Last", last)];
        for (label, target) in targets {
            if target != page && (1..=last).contains(&target) {
                links.push(Phrase::link(label, self.parameters.with("page", target)));
            }
        }
        (range, Paragraph::links(links))
    }
}

impl BrowsedLocation<'_> {
    /// The URL of a page about a path in this revision.
    pub(crate) fn url(&self, page: &str, path: &str) -> String {
        url(page, &[("s", &self.name), ("r", &self.revision), ("path", &path)])
    }

    pub(crate) fn in_form(&self, form: HtmlForm) -> HtmlForm {
        form.hidden("s", self.name).hidden("r", self.revision).hidden("path", self.path)
    }

    /// The subcluster's name, followed by the path.
    pub(crate) fn title(&self) -> String {
        format!("{}/{}", self.name, self.path).trim_end_matches('/').to_owned()
    }
}
