//! `eccfg diff --effective NODE NODE`: compares the effective values of two nodes.

use std::path::Path;

use ecconfigd_api::DiffNote;
use ecconfigd_base::message::Message;
use ecconfigd_evaluate::NodeProfile;
use ecconfigd_validation::{InspectionError, profile_of};

use super::eval::explained;
use crate::Error;
use crate::cli::args::DiffOptions;
use crate::cli::selection::{SubclusterPair, is_known_path};
use crate::connection::best_effort::{try_node_names, try_nodes, try_other_subcluster_of};
use crate::history::History;
use crate::output::printer::Printer;
use crate::session::Session;
use crate::validate::nodes::{loaded_release, reported_and_own};
use crate::validate::{Comparison, GitClone};

/// The first two arguments, if they can name nodes. A top-level directory can, but no other path.
pub fn names<'a>(session: &Session, options: &'a DiffOptions) -> Option<SubclusterPair<'a>> {
    let pair = SubclusterPair::of_nodes(options)?;
    let Ok(working_copy) = session.working_copy() else { return Some(pair) };
    let is_path = |name: &str| {
        !working_copy.paths.tree.join(name).is_dir()
            && is_known_path(&working_copy, Path::new(name))
    };
    (!pair.sides.iter().any(|(name, _)| is_path(name))).then_some(pair)
}

/// Without `--effective`, the names of two nodes select their directories. An empty result would then suggest that the
/// nodes are the same.
pub fn note_if_not_compared(session: &Session, options: &DiffOptions) {
    let [one, other] = &options.files[..] else { return };
    let Ok(working_copy) = session.working_copy() else { return };
    if options.effective
        || !options.files.iter().all(|name| working_copy.paths.tree.join(name).is_dir())
    {
        return;
    }
    let nodes = try_node_names(session, &working_copy).unwrap_or_default();
    let is_node =
        |name: &Path| nodes.iter().any(|node| name.as_os_str().eq_ignore_ascii_case(node));
    if is_node(one) && is_node(other) {
        let one = one.display();
        let other = other.display();
        session.output.note(
            Message::new(format!(
                "showing the changes in the directories {one} and {other}, not how the nodes differ"
            ))
            .hint(format!("to compare the nodes, run `eccfg diff --effective {one} {other}`")),
        );
    }
}

/// Compares the nodes if the clone has both, and returns whether it does.
pub fn try_in_clone(
    session: &Session,
    options: &DiffOptions,
    clone: &GitClone,
    printer: &mut Printer,
) -> Result<bool, Error> {
    let Some(pair) = SubclusterPair::of_nodes(options) else { return Ok(false) };
    let parts = clone.parts()?;
    let files = Comparison::new(&clone.subcluster().unwrap_or_default(), &parts);
    let Some(mut nodes) = ComparedNodes::find(&pair, &files, &[], &clone.root)? else {
        return Ok(false);
    };
    nodes.warnings.extend(GitClone::missing_global(&parts));
    nodes.print(session, options, &pair, printer)?;
    Ok(true)
}

/// Compares the nodes if both belong to the working copy's subcluster, and returns whether they do.
pub fn try_in_working_copy(
    session: &Session,
    options: &DiffOptions,
    pair: &SubclusterPair<'_>,
    printer: &mut Printer,
) -> Result<bool, Error> {
    let Ok(working_copy) = session.working_copy() else { return Ok(false) };
    // A checkout of `global` has only a part of any node's files.
    if working_copy.checkouts.len() == 1 {
        return Ok(false);
    }
    if pair
        .sides
        .iter()
        .any(|(node, _)| try_other_subcluster_of(session, &working_copy, node).is_some())
    {
        return Ok(false);
    }
    for checkout in &working_copy.checkouts {
        checkout.keep_new_objects_in_memory()?;
    }
    let changes = working_copy.changes()?;
    let rows = try_nodes(session, &working_copy, &working_copy.own_checkout().subcluster)
        .unwrap_or_default();
    let [one, other] = pair.sides.map(|(name, _)| {
        loaded_release(rows.iter().find(|row| row.node.eq_ignore_ascii_case(name))?)
    });
    // No one set of files can show that difference. With local changes, though, the user wants to see their effect.
    if changes.is_empty() && one.zip(other).is_some_and(|(one, other)| one != other) {
        return Ok(false);
    }
    let files = Comparison::of_changes(&working_copy, &changes)?;
    let known = reported_and_own(session, &working_copy)?;
    let Some(mut nodes) = ComparedNodes::find(pair, &files, &known, &working_copy.paths.tree)?
    else {
        return Ok(false);
    };
    let mut local = [0; 2];
    for (number, checkout) in local.iter_mut().zip(&working_copy.checkouts) {
        *number = History::of(&working_copy, checkout)?.checked_out()?.number as u64;
    }
    if !changes.is_empty() || [one, other] != [Some(local); 2] {
        nodes.source += ", which are not what these nodes have loaded";
    }
    nodes.print(session, options, pair, printer)?;
    Ok(true)
}

/// Rejects the options that select something else to compare than the two names do.
pub fn ensure_only_names_select(
    session: &Session,
    options: &DiffOptions,
    pair: &SubclusterPair<'_>,
) -> Result<(), Error> {
    if session.options.subcluster.is_some() {
        return Err(Error::usage(
            "cannot use --subcluster to compare two nodes or subclusters",
            [],
        ));
    }
    if !options.server && options.change.is_none() && options.revision.is_empty() {
        return Ok(());
    }
    let [(one, _), (other, _)] = pair.sides;
    Err(Error::usage(
        "cannot use --revision, --change or --server to compare two nodes or subclusters",
        [
            &format!("to select revisions, write {one}:REVISION {other}:REVISION"),
            &format!("to select two directories instead, write ./{one} ./{other}"),
        ],
    ))
}

/// Two nodes, and the files of each.
pub struct ComparedNodes<'a> {
    pub profiles: [NodeProfile; 2],
    pub files: [&'a Comparison<'a>; 2],
    /// All nodes that are known.
    pub known: &'a [NodeProfile],
    /// Where the files are from.
    pub source: String,
    pub warnings: Vec<String>,
}

impl<'a> ComparedNodes<'a> {
    /// `None` unless the files on disk, in `directory`, are the ones to compare.
    fn find(
        pair: &SubclusterPair<'_>,
        files: &'a Comparison<'a>,
        known: &'a [NodeProfile],
        directory: &Path,
    ) -> Result<Option<Self>, Error> {
        if pair.has_revision {
            return Ok(None);
        }
        let mut warnings = Vec::new();
        let found = pair.sides.map(|(name, _)| {
            files.inspect(|files| profile_of(name, known, &[files], &mut warnings))
        });
        let profiles = match found {
            [Ok(one), Ok(other)] => [one, other],
            [Err(InspectionError::UnknownNode(_)), _]
            | [_, Err(InspectionError::UnknownNode(_))] => return Ok(None),
            [Err(error), _] | [_, Err(error)] => return Err(explained(error)),
        };
        let source = format!("the files in {}", directory.display());
        Ok(Some(Self { profiles, files: [files; 2], known, source, warnings }))
    }

    pub fn print(
        self,
        session: &Session,
        options: &DiffOptions,
        pair: &SubclusterPair<'_>,
        printer: &mut Printer,
    ) -> Result<(), Error> {
        ensure_only_names_select(session, options, pair)?;
        let [(one, _), (other, _)] = pair.sides;
        if options.node.is_some() || !pair.paths.is_empty() {
            return Err(Error::usage(
                "cannot use --node or further arguments to compare two nodes",
                [&format!("to select directories instead, write ./{one} ./{other}")],
            ));
        }
        let mut diff = Comparison::node_diff(self.files, &self.profiles, self.known)?;
        diff.notes.extend(
            self.warnings.into_iter().map(|text| DiffNote { code: "node".to_owned(), text }),
        );

        printer.start_paging()?;
        session.output.note(format_args!(
            "showing the changes from node {one} to node {other}, using {}",
            self.source
        ));
        printer.report(session.output, diff)
    }
}
