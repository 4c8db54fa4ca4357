//! `eccfg diff SUBCLUSTER SUBCLUSTER`: compares the committed files of two subclusters, or of two nodes.

use std::collections::BTreeSet;
use std::os::unix::ffi::OsStrExt;

use ecconfigd_api::output::{AffectedFile, FilesDiff, SubclustersDiff};
use ecconfigd_api::{SecretComparison, SecretComparisonRequest};
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::print::{self, printable, printable_truncated_list};
use ecconfigd_base::secret_path;
use ecconfigd_client as client;
use ecconfigd_client::{Remote, SubclusterHead, percent_encode};
use ecconfigd_evaluate::NodeProfile;
use ecconfigd_git::merge::revision::secret_name;
use ecconfigd_momentum::is_same_node;
use ecconfigd_validation::profile_of;
use ecconfigd_worktree::{GLOBAL, TreeFiles};
use serde::Serialize;

use super::{FetchedRevision, ScratchRepository, ensure_same_kind, repository_path};
use crate::Error;
use crate::cli::args::DiffOptions;
use crate::cli::paths::is_within;
use crate::cli::selection::{SubclusterPair, is_known_path};
use crate::commands::inspect::diff::patch_format;
use crate::commands::inspect::effective_diff::EffectiveView;
use crate::commands::inspect::node_diff::{ComparedNodes, ensure_only_names_select};
use crate::login::LoginAs;
use crate::output::Output;
use crate::output::color::PaintedText;
use crate::output::patch::changed_files;
use crate::output::printer::{CommandReport, Printer};
use crate::session::Session;
use crate::validate::nodes::{loaded_release, profiles};
use crate::validate::{Comparison, Part};

const MAX_LISTED: usize = 10;

/// The two subclusters on the command line, unless both names are paths in the working copy.
pub fn subclusters<'a>(session: &Session, options: &'a DiffOptions) -> Option<SubclusterPair<'a>> {
    let pair = SubclusterPair::parse(options)?;
    let Ok(working_copy) = session.working_copy() else { return Some(pair) };
    (!options.files.iter().take(2).all(|argument| is_known_path(&working_copy, argument)))
        .then_some(pair)
}

/// Compares two nodes with the files on the server: those that each runs, unless the command line names revisions.
fn compare_nodes(
    session: &Session,
    options: &DiffOptions,
    pair: &SubclusterPair<'_>,
    remote: &mut Remote,
    heads: &[SubclusterHead],
    printer: &mut Printer,
) -> Result<(), Error> {
    let rows = remote.nodes(None)?.rows;
    let known = profiles(rows.clone());
    let mut scratch = ScratchRepository::new(session)?;
    let mut fetch = |name: &str, revision: &str| -> Result<_, Error> {
        let profile = profile_of(name, &known, &[], &mut Vec::new()).map_err(|error| {
            Error::refused(
                error,
                [&format!("no subcluster has that name either; for a path, write ./{name}")],
            )
        })?;
        let row =
            rows.iter().find(|row| row.node == profile.name).expect("each profile is from a row");
        let loaded = loaded_release(row).filter(|_| !pair.has_revision);
        let [own, global] = loaded.map_or([revision.to_owned(), "HEAD".to_owned()], |release| {
            release.map(|number| number.to_string())
        });
        let own = scratch.fetch(session, remote, heads, &row.subcluster, &own)?;
        Ok((profile, own, scratch.fetch(session, remote, heads, GLOBAL, &global)?))
    };
    let [(from_name, from_revision), (to_name, to_revision)] = pair.sides;
    let (first, from, from_global) = fetch(from_name, from_revision)?;
    let (second, to, to_global) = fetch(to_name, to_revision)?;

    let part = |prefix, revision: FetchedRevision<'_>| -> Result<Part<'_>, Error> {
        Ok(Part {
            repository: scratch.repository(),
            prefix,
            base: Some(revision.commit),
            before: TreeFiles::new(),
            after: scratch.files(revision)?,
        })
    };
    let before =
        Comparison::new(from.subcluster, &[part("", from)?, part("global/", from_global)?]);
    let after = Comparison::new(to.subcluster, &[part("", to)?, part("global/", to_global)?]);
    let mut revisions = Vec::from([from, to, from_global, to_global].map(|side| side.to_string()));
    revisions.dedup();
    let nodes = ComparedNodes {
        profiles: [first, second],
        files: [&before, &after],
        known: &known,
        source: revisions.join(", "),
        warnings: Vec::new(),
    };
    nodes.print(session, options, pair, printer)
}

/// Compares two subclusters. With `--effective`, two names that are not subclusters are compared as nodes.
pub fn run(
    session: &Session,
    options: &DiffOptions,
    pair: &SubclusterPair<'_>,
    printer: &mut Printer,
) -> Result<(), Error> {
    let [(from_name, from_revision), (to_name, to_revision)] = pair.sides;
    ensure_only_names_select(session, options, pair)?;
    ensure_same_kind(from_name, to_name)?;
    // A node's key gives access only to its own subcluster.
    let (mut remote, heads) = session.connect_to_any(LoginAs::Caller)?;
    if options.effective && are_node_names(&heads, from_name, to_name)? {
        return compare_nodes(session, options, pair, &mut remote, &heads, printer);
    }

    let remote = &mut remote;
    let mut scratch = ScratchRepository::new(session)?;
    let from = scratch.fetch(session, remote, &heads, from_name, from_revision)?;
    let to = scratch.fetch(session, remote, &heads, to_name, to_revision)?;
    let mut before = scratch.files(from)?;
    let mut after = scratch.files(to)?;
    let paths = selected_paths(pair, &before, &after)?;

    let mut nodes = profiles(remote.nodes(Some(to.subcluster))?.rows);
    nodes.extend(profiles(remote.nodes(Some(from.subcluster))?.rows));
    let mut omitted = Vec::new();
    if paths.is_empty() && options.node.is_none() && from.subcluster != to.subcluster {
        omitted = unshared_node_directories(&nodes, [&before, &after]);
        for files in [&mut before, &mut after] {
            files.retain(|file, _| !omitted.iter().any(|directory| is_within(file, directory)));
        }
    }
    if !paths.is_empty() {
        // The other files are part of the configuration, but their differences are not.
        let is_selected = |file: &[u8]| paths.iter().any(|path| is_within(file, path));
        after.retain(|file, _| is_selected(file));
        after.extend(before.clone().into_iter().filter(|(file, _)| !is_selected(file)));
    }
    let uncompared_secrets = match_secrets(remote, [from, to], &before, &mut after)?;
    let scope = ComparedScope { from, to, omitted };

    if options.effective {
        let global = scratch.fetch(session, remote, &heads, GLOBAL, "HEAD")?;
        let parts = parts_with_global(&scratch, from, global, before, after)?;
        // Each subcluster has other nodes, so by default none of them is evaluated in particular.
        nodes.retain(|node| {
            options.node.as_ref().is_some_and(|wanted| is_same_node(wanted, &node.name))
        });
        let diff = EffectiveView::of_nodes(nodes, options)
            .compare(&Comparison::new(to.subcluster, &parts))?;
        printer.start_paging()?;
        scope.note_changes(session.output);
        scope.note_omitted(session.output);
        return printer.report(session.output, diff);
    }

    let old = mask_secrets(&scratch, &before, &after, "old")?;
    let new = mask_secrets(&scratch, &after, &before, "new")?;
    let patch = patch_format(options).between_files(&scratch.checkout, &old, &new)?;
    let files = changed_files("", &before, &after);
    printer.start_paging()?;
    printer.report(session.output, SubclustersReport { scope, files, patch, uncompared_secrets })
}

/// Whether neither name is a subcluster. Fails if only one of them is.
fn are_node_names(heads: &[SubclusterHead], from: &str, to: &str) -> Result<bool, Error> {
    let is_subcluster = |name: &str| heads.iter().any(|head| head.name == name);
    if is_subcluster(from) == is_subcluster(to) {
        return Ok(!is_subcluster(from));
    }
    let (subcluster, other) = if is_subcluster(from) { (from, to) } else { (to, from) };
    Err(Error::refused(
        format!("cannot compare subcluster {subcluster} with {other:?}, which is not a subcluster"),
        [
            "to list the subclusters, run `eccfg subcluster clusters`",
            &format!("to select two directories instead, write ./{subcluster} ./{other}"),
        ],
    ))
}

/// The paths on the command line. Each must exist on one side, or a typo would look like "no differences".
fn selected_paths(
    pair: &SubclusterPair<'_>,
    before: &TreeFiles,
    after: &TreeFiles,
) -> Result<Vec<Vec<u8>>, Error> {
    let [(from, _), (to, _)] = pair.sides;
    let mut paths = Vec::new();
    for argument in pair.paths {
        let path = repository_path(argument.as_os_str().as_bytes());
        if !before.keys().chain(after.keys()).any(|file| is_within(file, &path)) {
            let path = printable(&path);
            return Err(Error::refused(format!("{path} not found in {from} or {to}"), []));
        }
        paths.push(path);
    }
    Ok(paths)
}

/// The files to evaluate. Both sides get the same `global`, unless two of its own revisions are compared.
fn parts_with_global<'r>(
    scratch: &'r ScratchRepository,
    from: FetchedRevision<'_>,
    global: FetchedRevision<'_>,
    before: TreeFiles,
    after: TreeFiles,
) -> Result<Vec<Part<'r>>, Error> {
    let repository = scratch.repository();
    let files = scratch.files(global)?;
    let base = Some(global.commit);
    let shared = Part { repository, prefix: "global/", base, before: files.clone(), after: files };
    if from.subcluster == GLOBAL {
        return Ok(vec![Part { before, after, ..shared }]);
    }
    Ok(vec![Part { repository, prefix: "", base: Some(from.commit), before, after }, shared])
}

/// What was compared, and what was not.
struct ComparedScope<'a> {
    from: FetchedRevision<'a>,
    to: FetchedRevision<'a>,
    /// The directories of nodes that only one side has.
    omitted: Vec<Vec<u8>>,
}

impl ComparedScope<'_> {
    fn note_changes(&self, output: Output) {
        output.note(format!("showing the changes from {} to {}", self.from, self.to));
    }

    fn note_omitted(&self, output: Output) {
        let Self { from, to, omitted } = self;
        if omitted.is_empty() {
            return;
        }
        output.note(
            Message::new(format!(
                "skipped the directories of nodes that only one side has: {}",
                printable_truncated_list(omitted, MAX_LISTED)
            ))
            .hint(format!("to include them, run `eccfg diff {from} {to} .`")),
        );
    }
}

struct SubclustersReport<'a> {
    scope: ComparedScope<'a>,
    files: Vec<AffectedFile>,
    patch: PaintedText,
    uncompared_secrets: Vec<String>,
}

impl CommandReport for SubclustersReport<'_> {
    fn document(&self) -> Result<impl Serialize, Error> {
        let ComparedScope { from, to, omitted } = &self.scope;
        let directories = omitted.iter().map(|path| String::from_utf8_lossy(path).into_owned());
        Ok(SubclustersDiff {
            diff: FilesDiff {
                files: self.files.clone(),
                patch: String::from_utf8_lossy(&self.patch).into_owned(),
            },
            from: from.to_api(),
            to: to.to_api(),
            omitted_directories: directories.collect(),
            uncompared_secrets: self.uncompared_secrets.clone(),
        })
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        let scope = &self.scope;
        if self.patch.is_empty() {
            output.note(format!("no differences between {} and {}", scope.from, scope.to));
        } else {
            scope.note_changes(output);
        }
        scope.note_omitted(output);
        output.print_painted(&self.patch)
    }
}

/// The top-level directories that are named after a node and exist on only one side.
fn unshared_node_directories(nodes: &[NodeProfile], sides: [&TreeFiles; 2]) -> Vec<Vec<u8>> {
    let [one, other] = sides.map(|files| {
        let paths = files.keys().filter_map(|path| str::from_utf8(path).ok());
        paths.filter_map(|path| Some(path.split_once('/')?.0)).collect::<BTreeSet<&str>>()
    });
    let is_node =
        |name: &str| nodes.iter().any(|node| is_same_node(&node.name, &name.to_ascii_lowercase()));
    let names =
        one.symmetric_difference(&other).filter(|name| **name != "default" && is_node(name));
    names.map(|name| name.as_bytes().to_vec()).collect()
}

/// Makes secrets with the same plaintext equal. If the server refuses to compare them, warns, makes all of them equal
/// and returns their names.
fn match_secrets(
    remote: &mut Remote,
    sides: [FetchedRevision<'_>; 2],
    before: &TreeFiles,
    after: &mut TreeFiles,
) -> Result<Vec<String>, Error> {
    let differs = |path: &&Vec<u8>| after.get(*path).is_some_and(|new| new.id != before[*path].id);
    let names = Vec::from_iter(
        before.keys().filter(differs).filter_map(|path| secret_name(path)).map(str::to_owned),
    );
    if names.is_empty() {
        return Ok(Vec::new());
    }
    let [from, to] = sides;
    let request = SecretComparisonRequest {
        commit: from.commit.into(),
        other: to.subcluster.to_owned(),
        other_commit: to.commit.into(),
    };
    let path = format!("/subclusters/{}/secrets/compare", percent_encode(from.subcluster));
    let (same, uncompared) = match remote.query(&path, &request) {
        Ok(SecretComparison { same }) => (same, Vec::new()),
        Err(error @ client::Error::Connection(_)) => return Err(error.into()),
        Err(error) => {
            let listed = Vec::from_iter(names.iter().map(|name| name.as_bytes().to_vec()));
            // Printed even with `--quiet`, because the result is incomplete.
            print::warning(format_args!(
                "these secrets were not compared: {}\n  {}",
                printable_truncated_list(&listed, MAX_LISTED),
                error.to_message().summary()
            ));
            (names.clone(), names)
        }
    };
    for path in same.iter().map(|name| secret_path::encrypted(name.as_bytes())) {
        if let Some((new, old)) = after.get_mut(&path).zip(before.get(&path)) {
            new.id = old.id;
        }
    }
    Ok(uncompared)
}

/// Replaces each secret that differs from `other_side` with a line such as `(old secret NAME, not shown)`.
fn mask_secrets(
    scratch: &ScratchRepository,
    files: &TreeFiles,
    other_side: &TreeFiles,
    age: &str,
) -> Result<TreeFiles, Error> {
    let mut masked = files.clone();
    for (path, version) in &mut masked {
        if let Some(name) = secret_name(path)
            && other_side.get(path).is_none_or(|other| other.id != version.id)
        {
            let text = format!("({age} secret {name}, not shown)\n");
            version.id = scratch.repository().blob(text.as_bytes())?;
        }
    }
    Ok(masked)
}
