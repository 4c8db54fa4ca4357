//! `eccfg eval` and `eccfg files`: the effective values of options, and the files that nodes read.

mod text;
mod versions;

use std::path::Path;

use ecconfigd_api::{AcceptedCommits, Inspection, NodeSample, NodeStatus};
use ecconfigd_base::message::Message;
use ecconfigd_client::sanitize;
use ecconfigd_evaluate::{NodeProfile, OptionQuery};
use ecconfigd_validation::{Files, InspectionError, SiteQuery, inspect};
use ecconfigd_worktree::WorkingCopy;
use serde::Serialize;

pub(super) use self::versions::Versions;
use ecconfigd_agent::{ignored_variables, own_profile};

use crate::Error;
use crate::cli::args::{EvalOptions, FilesOptions, InspectionOptions};
use crate::connection::best_effort::{try_nodes, try_other_subcluster_of};
use crate::history::{accepted_changes, date_of, has_time};
use crate::output::Output;
use crate::output::printer::CommandReport;
use crate::session::Session;
use crate::validate::nodes::{NO_REPORTS, loaded_release, reported};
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
        self.warnings.iter().for_each(|warning| output.warn(Message::decode(warning)));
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
        if let Some(node) = &self.options.node {
            nodes.warnings.insert(
                0,
                format!("this is about the files in this clone, which {node} may not run"),
            );
        }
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
        let name = &working_copy.own_checkout().subcluster;
        let nodes = self.nodes(session, &working_copy)?;
        let mut inspection = self.inspect(name, parts, &accepted, nodes)?;
        // Without a name, a query on a node is about its own disk.
        let names_nodes = self.options.node.is_some() || self.is_for_all || session.user.is_some();
        if names_nodes && !self.is_committed() && !matches!(self.query, SiteQuery::Unused) {
            let rows = try_nodes(session, &working_copy, name).unwrap_or_default();
            // Edits are what the user is asking about. Without any, it is the node.
            if inspection.uncommitted.is_empty()
                && let Some(loaded) = self.as_loaded(session, &rows)
            {
                return Ok(loaded);
            }
            let warning = self.other_files(&inspection, &working_copy.paths.tree, &rows);
            inspection.warnings.splice(..0, warning);
        }
        Ok(inspection)
    }

    /// The answer for the release that the named node runs. `None` if that is unknown, has edits, or is not here.
    fn as_loaded(&self, session: &Session, rows: &[NodeStatus]) -> Option<Inspection> {
        let node = self.options.node.as_ref()?;
        let row = rows
            .iter()
            .find(|row| row.node.eq_ignore_ascii_case(node) && row.uncommitted.is_none())?;
        let [revision, global_revision] =
            loaded_release(row)?.map(|number| Some(number.to_string()));
        let options = &InspectionOptions { revision, global_revision, ..self.options.clone() };
        Request { query: self.query.clone(), options, is_for_all: false }
            .in_working_copy(session)
            .ok()
    }

    /// A warning unless the nodes that the answer is about are known to run the files in `directory`.
    fn other_files(
        &self,
        answer: &Inspection,
        directory: &Path,
        rows: &[NodeStatus],
    ) -> Option<String> {
        let about = format!("this is about the files in {}", directory.display());
        let evaluated = answer.revision.zip(answer.global_revision).map(<[u64; 2]>::from);
        let differs = |row: &&NodeStatus| {
            loaded_release(row) != evaluated
                || row.uncommitted.is_some()
                || !answer.uncommitted.is_empty()
        };
        let Some(node) = &self.options.node else {
            let mut others = NodeSample::default();
            rows.iter().filter(differs).for_each(|row| others.add(&row.node));
            let names = others.describe(|name| sanitize(name.as_bytes()));
            return (others.count > 0).then(|| format!("{about}, not about what {names} run now"));
        };
        let row = rows.iter().find(|row| row.node.eq_ignore_ascii_case(node));
        let Some((row, [own, global])) = row.and_then(|row| Some((row, loaded_release(row)?)))
        else {
            return Some(format!("{about}, and it is not known what {node} runs"));
        };
        let edits = if row.uncommitted.is_some() { " and uncommitted changes" } else { "" };
        differs(&row).then(|| {
            Message::new(format!(
                "{about}, but {node} runs revision {own} with global revision {global}{edits}"
            ))
            .hint(format!(
                "to ask about those revisions, add `--revision {own} --global-revision {global}`"
            ))
            .text()
        })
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
            let other = sanitize(other.as_bytes());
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
        let is_custom = own != NodeProfile::new(&own.name, None, None);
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
