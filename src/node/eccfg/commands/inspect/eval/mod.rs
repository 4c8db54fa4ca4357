//! `eccfg eval` and `eccfg files`: the effective values of options, and the files that nodes read.

mod text;
mod versions;

use ecconfigd_api::{AcceptedCommits, Inspection};
use ecconfigd_evaluate::{NodeProfile, OptionQuery};
use ecconfigd_validation::{Files, InspectionError, SiteQuery, inspect};
use ecconfigd_worktree::WorkingCopy;
use serde::Serialize;

pub(super) use self::versions::Versions;
use ecconfigd_agent::{custom_profile, ignored_variables, own_profile};

use crate::Error;
use crate::cli::args::{EvalOptions, FilesOptions, InspectionOptions};
use crate::connection::best_effort::try_other_subcluster_of;
use crate::history::{accepted_changes, date_of, has_time};
use crate::output::Output;
use crate::output::printer::CommandReport;
use crate::session::Session;
use crate::validate::nodes::{NO_REPORTS, reported};
use crate::validate::{Comparison, GitClone, Part};

/// Runs `eccfg eval` in this clone, or else in the node's working copy.
pub fn values(
    session: &Session,
    options: &EvalOptions,
    clone: Option<&GitClone>,
) -> Result<Inspection, Error> {
    let query = OptionQuery::parse(&options.words).map_err(|error| explained(error.into()))?;
    let query = SiteQuery::Values(Box::new(query));
    Request { query, options: &options.common, is_for_all: options.all_nodes }.run(session, clone)
}

/// Runs `eccfg files` in this clone, or else in the node's working copy.
pub fn files(
    session: &Session,
    options: &FilesOptions,
    clone: Option<&GitClone>,
) -> Result<Inspection, Error> {
    let query = if options.unused { SiteQuery::Unused } else { SiteQuery::Files };
    Request { query, options: &options.common, is_for_all: options.unused }.run(session, clone)
}

impl CommandReport for Inspection {
    fn document(&self) -> Result<impl Serialize, Error> {
        Ok(self)
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        self.warnings.iter().for_each(|warning| output.warn(warning));
        output.print(text::lines(self).join("\n"));
        Ok(())
    }
}

struct Request<'o> {
    query: SiteQuery,
    options: &'o InspectionOptions,
    is_for_all: bool,
}

/// The nodes that a query is about.
#[derive(Default)]
struct QueriedNodes {
    known: Vec<NodeProfile>,
    selected: Option<String>,
    warnings: Vec<String>,
}

impl Request<'_> {
    fn run(&self, session: &Session, clone: Option<&GitClone>) -> Result<Inspection, Error> {
        match clone {
            Some(clone) => self.in_clone(clone),
            None => self.in_working_copy(session),
        }
    }

    fn in_clone(&self, clone: &GitClone) -> Result<Inspection, Error> {
        let parts = clone.parts()?;
        let mut nodes = QueriedNodes { selected: self.options.node.clone(), ..Default::default() };
        nodes.warnings.extend(GitClone::missing_global(&parts));
        self.inspect(&clone.subcluster().unwrap_or_default(), parts, &[], nodes)
    }

    fn in_working_copy(&self, session: &Session) -> Result<Inspection, Error> {
        let working_copy = session.working_copy()?;
        for checkout in &working_copy.checkouts {
            checkout.keep_new_objects_in_memory()?;
        }
        let changes = if self.is_committed() { Vec::new() } else { working_copy.changes()? };
        let parts = Part::of_changes(&working_copy, &changes)?;
        let revisions = [&self.options.revision, &self.options.global_revision];
        let mut accepted = Vec::new();
        if revisions.into_iter().flatten().any(|text| has_time(text)) {
            for checkout in &working_copy.checkouts {
                accepted.extend(accepted_changes(session, &working_copy, checkout, true));
            }
        }
        self.inspect(
            &working_copy.own_checkout().subcluster,
            parts,
            &accepted,
            self.nodes(session, &working_copy)?,
        )
    }

    /// Whether the query is about revisions instead of the files on disk.
    fn is_committed(&self) -> bool {
        self.options.revision.is_some() || self.options.global_revision.is_some()
    }

    /// On a node, only a query that names a node or covers all of them contacts a server.
    fn nodes(&self, session: &Session, working_copy: &WorkingCopy) -> Result<QueriedNodes, Error> {
        if let Some(node) = &self.options.node
            && let Some(other) = try_other_subcluster_of(session, working_copy, node)
        {
            let other = ecconfigd_client::sanitize(other.as_bytes());
            return Err(Error::refused(
                format!("node {node} belongs to subcluster {other}, and does not read these files"),
                [&format!(
                    "run `eccfg checkout {other}`, then repeat the command in that directory"
                )],
            ));
        }
        if session.user.is_some() {
            let known = reported(session, working_copy);
            let warnings = Vec::from_iter(known.is_none().then(|| NO_REPORTS.to_owned()));
            let selected = self.options.node.clone();
            return Ok(QueriedNodes { known: known.unwrap_or_default(), selected, warnings });
        }

        let own = own_profile(session.agent())?;
        let selected = self.options.node.clone().or((!self.is_for_all).then(|| own.name.clone()));
        let is_own = |name: &str| name.eq_ignore_ascii_case(&own.name);
        if selected.as_deref().is_some_and(is_own) {
            let warning =
                |name| format!("ignoring {name} in `environment`: its value needs a shell");
            let warnings = ignored_variables(session.agent())?.into_iter().map(warning).collect();
            return Ok(QueriedNodes { known: vec![own], selected, warnings });
        }
        if let Some(mut known) = reported(session, working_copy) {
            // The `environment` file may have changed since the last report.
            known
                .iter_mut()
                .filter(|node| is_own(&node.name))
                .for_each(|node| node.clone_from(&own));
            return Ok(QueriedNodes { known, selected, warnings: Vec::new() });
        }
        // If this node were the only known one, files that only the others read would seem unused.
        let others = NodeProfile { is_assumed: true, ..NodeProfile::new("", None, None) };
        let is_custom = custom_profile(&own, &own.name) != (None, None);
        let known = if is_custom { vec![own, others] } else { Vec::new() };
        Ok(QueriedNodes { known, selected, warnings: vec![NO_REPORTS.to_owned()] })
    }

    /// Gives each part the files of its requested revision. If only one part has a request, the other drops its local
    /// changes too.
    fn select_revisions<'r>(
        &self,
        parts: &mut [Part<'r>],
        accepted: &[AcceptedCommits],
    ) -> Result<Vec<Versions<'r>>, Error> {
        let InspectionOptions { revision, global_revision, .. } = self.options;
        if global_revision.is_some() {
            let Some(global) = parts.iter().position(|part| !part.prefix.is_empty()) else {
                return Err(Error::usage(
                    "cannot use --global-revision without a clone of global in global/",
                    [],
                ));
            };
            // `--revision` always applies to the first part.
            if global == 0 && revision.is_some() {
                return Err(Error::usage(
                    "--revision and --global-revision both select a revision of global here",
                    ["omit one of them"],
                ));
            }
        }

        // A number belongs to one repository, but a time applies to global too.
        let time = revision.as_ref().filter(|text| date_of(text).is_some());
        let global_revision = global_revision.as_ref().or(time);
        let mut versions = Vec::new();
        for (index, part) in parts.iter_mut().enumerate() {
            let wanted = revision.as_ref().filter(|_| index == 0);
            let wanted = wanted.or(global_revision.filter(|_| !part.prefix.is_empty()));
            let wanted = wanted.map(String::as_str).or(self.is_committed().then_some("BASE"));
            versions.push(Versions::select(part, wanted, accepted)?);
        }
        Ok(versions)
    }

    /// Evaluates the query, and adds the revisions, authors and warnings to the result.
    fn inspect(
        &self,
        subcluster: &str,
        mut parts: Vec<Part<'_>>,
        accepted: &[AcceptedCommits],
        mut nodes: QueriedNodes,
    ) -> Result<Inspection, Error> {
        let versions = self.select_revisions(&mut parts, accepted)?;
        let run = |files: &dyn Files| {
            inspect(files, &nodes.known, nodes.selected.as_deref(), &self.query)
        };
        let mut inspection = Comparison::new(subcluster, &parts).inspect(run).map_err(|error| {
            // They may be the reason why a name is unknown.
            nodes.warnings.iter().for_each(ecconfigd_base::print::warning);
            explained(error)
        })?;
        nodes.warnings.append(&mut inspection.warnings);
        inspection.warnings = nodes.warnings;
        for (part, versions) in parts.iter().zip(&versions) {
            versions.complete(part, &mut inspection)?;
        }
        Ok(inspection)
    }
}

pub fn explained(error: InspectionError) -> Error {
    match error {
        InspectionError::Io(error) => Error::file("the configuration".as_ref())(error),
        InspectionError::Query(error) if error.is_not_found() => Error::refused(error, []),
        InspectionError::UnknownNode(error) => Error::refused(error, []),
        InspectionError::NodeRequired(ref node) => Error::usage(
            "there are several nodes, and none is selected",
            [&format!("to select one, run `eccfg files --node {node}`")],
        ),
        _ => Error::usage(error, []),
    }
}
