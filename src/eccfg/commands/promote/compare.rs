//! `eccfg diff SUBCLUSTER SUBCLUSTER`: compares the committed files of two subclusters, or of two nodes.

use std::collections::BTreeSet;
use std::os::unix::ffi::OsStrExt;

use ecconfigd_api::SubclusterRevision;
use ecconfigd_api::output::{AffectedFile, FilesDiff, SubclustersDiff};
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::print::{self, printable, printable_truncated_list};
use ecconfigd_client as client;
use ecconfigd_client::{Remote, SubclusterHead};
use ecconfigd_evaluate::NodeProfile;
use ecconfigd_momentum::is_same_node;
use ecconfigd_validation::profile_of;
use ecconfigd_worktree::{GLOBAL, TreeFiles};

use super::{
    FetchedRevision, FileChanges, ScratchRepository, common_secrets, ensure_same_kind,
    keep_secrets, repository_path, same_secrets,
};
use crate::Error;
use crate::cli::args::DiffOptions;
use crate::cli::paths::is_within;
use crate::cli::selection::{SubclusterPair, is_known_path};
use crate::commands::inspect::effective_diff::EffectiveView;
use crate::commands::inspect::node_diff::{ComparedNodes, ensure_only_names_select};
use crate::login::LoginAs;
use crate::output::patch::PatchFormat;
use crate::output::printer::Printer;
use crate::session::Session;
use crate::validate::nodes::profiles;
use crate::validate::{Comparison, Part};

const MAX_LISTED: usize = 10;

/// The two subclusters on the command line, unless both names are paths in the working copy.
pub fn subclusters<'a>(session: &Session, options: &'a DiffOptions) -> Option<SubclusterPair<'a>> {
    let pair = SubclusterPair::parse(options)?;
    let Ok(working_copy) = session.working_copy() else { return Some(pair) };
    (!options.files.iter().take(2).all(|argument| is_known_path(&working_copy, argument)))
        .then_some(pair)
}

/// Compares two nodes with the files on the server.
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
    let mut scratch = ScratchRepository::new()?;
    let mut fetch = |(name, revision): (&str, &str)| -> Result<_, Error> {
        let profile = profile_of(name, &known, &[], &mut Vec::new()).map_err(|error| {
            Error::refused(
                error,
                [&format!("no subcluster has that name either; for a path, write ./{name}")],
            )
        })?;
        let row =
            rows.iter().find(|row| row.node == profile.name).expect("each profile is from a row");
        Ok((profile, scratch.fetch(session, remote, heads, (&row.subcluster, revision))?))
    };
    let (first, from) = fetch(pair.sides[0])?;
    let (second, to) = fetch(pair.sides[1])?;
    let global = scratch.fetch(session, remote, heads, (GLOBAL, "HEAD"))?;

    let part = |prefix, revision: FetchedRevision<'_>| -> Result<Part<'_>, Error> {
        Ok(Part {
            repository: scratch.repository(),
            prefix,
            base: Some(revision.commit),
            before: TreeFiles::new(),
            after: scratch.files(revision)?,
        })
    };
    let before = Comparison::new(from.subcluster, &[part("", from)?, part("global/", global)?]);
    let after = Comparison::new(to.subcluster, &[part("", to)?, part("global/", global)?]);
    let mut revisions =
        Vec::from([from, to, global].map(|side| format!("{}:{}", side.subcluster, side.number)));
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

pub fn run(
    session: &Session,
    options: &DiffOptions,
    pair: &SubclusterPair<'_>,
    printer: &mut Printer,
) -> Result<(), Error> {
    let [from, to] = pair.sides;
    ensure_only_names_select(session, options, pair)?;
    ensure_same_kind(from.0, to.0)?;
    // A node's key gives access only to its own subcluster.
    let (mut remote, heads) = session.connect_to_any(LoginAs::Caller)?;
    let is_subcluster = |name: &str| heads.iter().any(|head| head.name == name);
    if options.effective {
        match [from.0, to.0].map(|name| (name, is_subcluster(name))) {
            [(_, true), (_, true)] => {}
            [(_, false), (_, false)] => {
                return compare_nodes(session, options, pair, &mut remote, &heads, printer);
            }
            [(subcluster, true), (other, false)] | [(other, false), (subcluster, true)] => {
                return Err(Error::refused(
                    format!(
                        "cannot compare subcluster {subcluster} with {other:?}, which is not a subcluster"
                    ),
                    [
                        "to list the subclusters, run `eccfg subcluster clusters`",
                        &format!(
                            "to select two directories instead, write ./{subcluster} ./{other}"
                        ),
                    ],
                ));
            }
        }
    }
    let remote = &mut remote;
    let mut scratch = ScratchRepository::new()?;
    let from = scratch.fetch(session, remote, &heads, from)?;
    let to = scratch.fetch(session, remote, &heads, to)?;
    let mut before = scratch.files(from)?;
    let mut after = scratch.files(to)?;
    let paths =
        Vec::from_iter(pair.paths.iter().map(|it| repository_path(it.as_os_str().as_bytes())));
    for path in &paths {
        if !before.keys().chain(after.keys()).any(|file| is_within(file, path)) {
            let path = printable(path);
            let one = from.subcluster;
            let other = to.subcluster;
            return Err(Error::refused(format!("{path} not found in {one} or {other}"), []));
        }
    }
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
    let uncompared = match_secrets(remote, [from, to], &before, &mut after)?;
    if options.effective {
        let global = scratch.fetch(session, remote, &heads, (GLOBAL, "HEAD"))?;
        let repository = scratch.repository();
        let files = scratch.files(global)?;
        let base = Some(global.commit);
        let global =
            Part { repository, prefix: "global/", base, before: files.clone(), after: files };
        let parts = match to.subcluster {
            GLOBAL => vec![Part { before, after, ..global }],
            _ => vec![
                Part { repository, prefix: "", base: Some(from.commit), before, after },
                global,
            ],
        };
        // Each subcluster has other nodes, so by default none of them is evaluated in particular.
        nodes.retain(|node| options.node.as_ref().is_some_and(|it| is_same_node(it, &node.name)));
        let diff = EffectiveView::of_nodes(nodes, options)
            .compare(&Comparison::new(to.subcluster, &parts))?;
        printer.start_paging()?;
        print_notes(session, from, to, &omitted, false);
        return printer.report(session.output, diff);
    }

    let changes = FileChanges { checkout: &scratch.checkout, before: &before, after: &after };
    let patch = changes.patch(match options {
        DiffOptions { stat: true, .. } => PatchFormat::Counts,
        DiffOptions { name_status: true, .. } => PatchFormat::Names,
        _ => PatchFormat::Lines,
    })?;
    if printer.wants_json() {
        let files = changes
            .list()
            .into_iter()
            .map(|(status, path)| AffectedFile::new(status.word(), &path));
        let directories = omitted.iter().map(|path| String::from_utf8_lossy(path).into_owned());
        printer.print_json(&SubclustersDiff {
            diff: FilesDiff {
                files: files.collect(),
                patch: String::from_utf8_lossy(&patch).into_owned(),
            },
            from: SubclusterRevision {
                subcluster: from.subcluster.to_owned(),
                revision: from.number,
            },
            to: SubclusterRevision { subcluster: to.subcluster.to_owned(), revision: to.number },
            omitted_directories: directories.collect(),
            uncompared_secrets: uncompared,
        });
        return Ok(());
    }
    printer.start_paging()?;
    print_notes(session, from, to, &omitted, patch.is_empty());
    session.output.print_painted(&patch)
}

/// Says what was compared, and which directories were not.
fn print_notes(
    session: &Session,
    from: FetchedRevision<'_>,
    to: FetchedRevision<'_>,
    omitted: &[Vec<u8>],
    is_empty: bool,
) {
    let old = format!("{}:{}", from.subcluster, from.number);
    let new = format!("{}:{}", to.subcluster, to.number);
    session.output.note(if is_empty {
        format!("no differences between {old} and {new}")
    } else {
        format!("showing the changes from {old} to {new}")
    });
    if !omitted.is_empty() {
        session.output.note(
            Message::new(format!(
                "skipped the directories of nodes that only one side has: {}",
                printable_truncated_list(omitted, MAX_LISTED)
            ))
            .hint(format!("to include them, run `eccfg diff {old} {new} .`")),
        );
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
    let mut different = after.clone();
    different.retain(|path, version| before.get(path).is_some_and(|old| old.id != version.id));
    let names = common_secrets(before, &different);
    if names.is_empty() {
        return Ok(Vec::new());
    }
    match same_secrets(remote, sides.map(|side| (side.subcluster, side.commit))) {
        Ok(same) => {
            keep_secrets(before, after, same.iter().map(String::as_str));
            Ok(Vec::new())
        }
        Err(error @ Error::Remote(client::Error::Connection(_))) => Err(error),
        Err(error) => {
            keep_secrets(before, after, names.iter().copied());
            let listed = Vec::from_iter(names.iter().map(|name| name.as_bytes().to_vec()));
            // Printed even with `--quiet`, because the result is incomplete.
            print::warning(format_args!(
                "these secrets were not compared: {}\n  {}",
                printable_truncated_list(&listed, MAX_LISTED),
                error.to_message().summary()
            ));
            Ok(names.into_iter().map(str::to_owned).collect())
        }
    }
}
