//! `eccfg diff`: shows local changes (like `git diff HEAD`), the differences between revisions, or the changes on the
//! server that this node has not pulled.

use std::path::PathBuf;

use ecconfigd_agent::fetch_newest;
use ecconfigd_api::EffectiveDiff;
use ecconfigd_api::output::{AffectedFile, FilesDiff};
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::print::printable;
use ecconfigd_worktree::{Checkout, FileStatus, TreeFiles, WorkingCopy};
use git2::Oid;
use serde::Serialize;

use super::effective_diff::EffectiveView;
use super::node_diff;
use crate::Error;
use crate::cli::args::DiffOptions;
use crate::cli::paths::{is_within, resolve};
use crate::cli::selection::{selected_changes, split_subcluster, take_revisions};
use crate::commands::promote::compare;
use crate::history::{History, RangeArgument};
use crate::login::LoginAs;
use crate::output::Output;
use crate::output::color::PaintedText;
use crate::output::patch::{PatchFormat, changed_files};
use crate::output::printer::{CommandReport, Printer};
use crate::session::Session;
use crate::validate::Comparison;

enum DiffFormat {
    Patch(PatchFormat),
    Effective(EffectiveView),
}

enum DiffReport {
    Patch(PatchReport),
    Effective(EffectiveDiff),
}

struct PatchReport {
    patch: PaintedText,
    files: Vec<AffectedFile>,
}

impl CommandReport for PatchReport {
    fn document(&self) -> Result<impl Serialize, Error> {
        let patch = String::from_utf8_lossy(&self.patch).into_owned();
        Ok(FilesDiff { files: self.files.clone(), patch })
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        output.print_painted(&self.patch)
    }
}

/// Decides whether the arguments name two nodes, two subclusters, or files of the working copy, and compares those.
pub fn run(session: &Session, options: DiffOptions, printer: &mut Printer) -> Result<(), Error> {
    if options.staged {
        session.output.note("--staged has no effect, because eccfg has no staging area");
    }
    let nodes = node_diff::names(session, &options);
    if let Some(pair) = &nodes
        && node_diff::try_in_working_copy(session, &options, pair, printer)?
    {
        return Ok(());
    }
    match nodes.or_else(|| compare::subclusters(session, &options)) {
        Some(pair) => compare::run(session, &options, &pair, printer),
        None => diff_working_copy(session, options, printer),
    }
}

fn diff_working_copy(
    session: &Session,
    options: DiffOptions,
    printer: &mut Printer,
) -> Result<(), Error> {
    node_diff::note_if_not_compared(session, &options);
    let format = &if options.effective {
        DiffFormat::Effective(EffectiveView::new(session, &options)?)
    } else {
        DiffFormat::Patch(patch_format(&options))
    };

    // BASE:HEAD is how Subversion users ask for the server's changes.
    let is_against_server = options.server || options.revision == ["BASE:HEAD"];
    // In Subversion, `-r HEAD` means the server's latest revision. git's HEAD is written without `-r`.
    if !is_against_server
        && options.revision.iter().chain(&options.change).any(|text| text.contains("HEAD"))
        && let Err(error) = fetch_head(session)
    {
        session.output.warn(
            Message::new("using the latest local revision as HEAD").because(error.to_cause()),
        );
    }

    let report = if is_against_server {
        diff_with_server(session, &options.files, format)?
    } else {
        diff_local(session, options, format)?
    };
    printer.start_paging()?;
    match report {
        DiffReport::Patch(patch) => printer.report(session.output, patch),
        DiffReport::Effective(diff) => printer.report(session.output, diff),
    }
}

pub fn patch_format(options: &DiffOptions) -> PatchFormat {
    if options.stat {
        PatchFormat::Counts
    } else if options.name_status {
        PatchFormat::Names
    } else {
        PatchFormat::Lines
    }
}

fn fetch_head(session: &Session) -> Result<Vec<Oid>, Error> {
    let (_lock, working_copy) = session.lock_working_copy()?;
    let mut remote =
        session.connect(&working_copy, working_copy.own_checkout(), LoginAs::Reader)?;
    Ok(fetch_newest(session.agent(), &mut remote, &working_copy)?)
}

/// Compares revisions and files that are available locally.
fn diff_local(
    session: &Session,
    options: DiffOptions,
    format: &DiffFormat,
) -> Result<DiffReport, Error> {
    let working_copy = session.working_copy()?;
    let mut files = options.files;
    let range = if options.revision.is_empty() {
        take_revisions(&working_copy, &mut files)
    } else {
        Some(options.revision.join(":"))
    };
    if let Some(range) = &range
        && options.change.is_some()
    {
        return Err(Error::usage(
            format!("cannot use --change together with revision {range}"),
            ["to compare two revisions, run `eccfg diff -r REVISION:REVISION`"],
        ));
    }

    let selection = Selection::new(&working_copy, &files)?;
    let mut differences = Vec::new();
    let range = range.as_deref().map(RangeArgument::parse);
    // A number belongs to one repository, but a time applies to global too.
    let covers_all =
        options.change.is_none() && range.as_ref().is_none_or(RangeArgument::is_by_time);
    for (index, checkout) in working_copy.checkouts.iter().enumerate() {
        let is_skipped = if covers_all {
            range.is_some() && !selection.has_files_of(index)
        } else {
            index != selection.only_checkout()?
        };
        if is_skipped {
            continue;
        }
        checkout.keep_new_objects_in_memory()?;
        let (before, after) = if let Some(change) = &options.change {
            let history = History::for_argument(session, &working_copy, checkout, change)?;
            let commit = history.find_change(change)?.commit;
            (checkout.files(commit.parent_id(0).ok())?, checkout.files(Some(commit.id()))?)
        } else {
            files_of_range(session, &working_copy, index, range.as_ref(), format)?
        };
        differences.push((checkout, before, after));
    }
    selection.patch(differences, format)
}

/// The files of a checkout at the start and at the end of a range. By default, the start is the checked-out revision
/// and the end is the files on disk.
fn files_of_range(
    session: &Session,
    working_copy: &WorkingCopy,
    index: usize,
    range: Option<&RangeArgument<'_>>,
    format: &DiffFormat,
) -> Result<(TreeFiles, TreeFiles), Error> {
    let checkout = &working_copy.checkouts[index];
    let history = |text| History::for_argument(session, working_copy, checkout, text);
    let start = match range {
        Some(range) => history(range.from)?.find(range.from)?.commit.id(),
        None => working_copy.head(checkout)?,
    };
    let before = checkout.files(Some(start))?;
    let after = match range.and_then(|range| range.to) {
        Some(to) => {
            let end = history(to)?.find_last(to)?.commit.id();
            checkout.files(Some(end))?
        }
        None => local_files(working_copy, index, format)?,
    };
    Ok((before, after))
}

/// The files of a checkout. The mail server also reads those that have not been added.
fn local_files(
    working_copy: &WorkingCopy,
    index: usize,
    format: &DiffFormat,
) -> Result<TreeFiles, Error> {
    let mut files = working_copy.current_files(index)?;
    if matches!(format, DiffFormat::Effective(_)) {
        for change in selected_changes(working_copy, &[])? {
            if change.checkout == index && change.status == FileStatus::Unknown {
                files.extend(working_copy.store(&change)?.map(|version| (change.path, version)));
            }
        }
    }
    Ok(files)
}

/// Compares the checked-out revisions with the server's latest.
fn diff_with_server(
    session: &Session,
    files: &[PathBuf],
    format: &DiffFormat,
) -> Result<DiffReport, Error> {
    // Fetching writes to the repositories, which requires the lock.
    let (_lock, working_copy) = session.lock_working_copy()?;
    let selection = Selection::new(&working_copy, files)?;
    let mut remote =
        session.connect(&working_copy, working_copy.own_checkout(), LoginAs::Reader)?;
    let newest = fetch_newest(session.agent(), &mut remote, &working_copy)?;
    let mut differences = Vec::new();
    for (checkout, newest) in working_copy.checkouts.iter().zip(newest) {
        checkout.keep_new_objects_in_memory()?;
        let before = checkout.files(Some(working_copy.head(checkout)?))?;
        differences.push((checkout, before, checkout.files(Some(newest))?));
    }
    selection.patch(differences, format)
}

/// The files selected on the command line.
struct Selection<'w> {
    working_copy: &'w WorkingCopy,
    /// Relative to the root of the working copy. The empty path selects everything.
    paths: Vec<Vec<u8>>,
}

impl<'w> Selection<'w> {
    fn new(working_copy: &'w WorkingCopy, files: &[PathBuf]) -> Result<Self, Error> {
        let mut paths: Vec<Vec<u8>> =
            files.iter().map(|file| resolve(working_copy, file)).collect::<Result<_, _>>()?;
        if paths.is_empty() {
            paths.push(working_copy.paths.scope.clone());
        }
        Ok(Self { working_copy, paths })
    }

    fn has_files_of(&self, checkout: usize) -> bool {
        self.paths
            .iter()
            .any(|path| path.is_empty() || self.working_copy.locate_index(path).0 == checkout)
    }

    /// The checkout that contains all selected files.
    fn only_checkout(&self) -> Result<usize, Error> {
        let index = self.working_copy.locate_index(&self.paths[0]).0;
        if self.paths.iter().all(|path| self.working_copy.locate_index(path).0 == index) {
            Ok(index)
        } else {
            Err(Error::usage(
                "cannot mix files from global and the subcluster, which have separate revisions",
                ["compare the files in global separately"],
            ))
        }
    }

    /// The error for a selected path that neither side has.
    fn unknown_path(&self, path: &[u8]) -> Error {
        let shown = printable(path);
        if self.working_copy.exists(path) {
            return Error::refused(
                format!("{shown} is not under version control on either side of the comparison"),
                ["to list the untracked files, run `eccfg status --ignored`"],
            );
        }
        let mut message = Message::new(format!(
            "{shown} not found in the working copy or the compared revisions"
        ));
        // A single argument may have been meant as SUBCLUSTER or SUBCLUSTER:REVISION.
        if let Some((name, revision)) = str::from_utf8(path).ok().and_then(split_subcluster)
            && self.paths.len() == 1
        {
            let own = &self.working_copy.own_checkout().subcluster;
            message = message
                .hint(format!("if {name} is a subcluster, run `eccfg diff {own}:HEAD {shown}`"));
            if revision != "HEAD" {
                message = message.hint(format!(
                    "to show that revision, run `eccfg log --patch -r {revision} \
                     --subcluster {name}`"
                ));
            }
        }
        Error::Refused(message)
    }

    /// The patch between each checkout's two sets of files, limited to the selection.
    fn patch(
        &self,
        mut differences: Vec<(&Checkout, TreeFiles, TreeFiles)>,
        format: &DiffFormat,
    ) -> Result<DiffReport, Error> {
        for path in &self.paths {
            let contains_path = |checkout: &Checkout, files: &TreeFiles| {
                files.keys().any(|file| is_within(&checkout.tree_path(file), path))
            };
            let is_checkout_root = self.working_copy.locate(path).1.is_empty();
            let is_known = is_checkout_root
                || differences.iter().any(|(checkout, before, after)| {
                    contains_path(checkout, before) || contains_path(checkout, after)
                });
            if !is_known {
                return Err(self.unknown_path(path));
            }
        }

        let mut patch = PaintedText::default();
        let mut files = Vec::new();
        for (checkout, before, after) in &mut differences {
            let is_selected = |file: &Vec<u8>| {
                let file = checkout.tree_path(file);
                self.paths.iter().any(|path| is_within(&file, path))
            };
            after.retain(|file, _| is_selected(file));
            if let DiffFormat::Patch(format) = format {
                before.retain(|file, _| is_selected(file));
                patch.append(format.between_files(checkout, before, after)?);
                files.extend(changed_files(checkout.prefix, before, after));
            } else {
                // The other files are part of the configuration, but their changes are not.
                after.extend(before.clone().into_iter().filter(|(file, _)| !is_selected(file)));
            }
        }
        match format {
            DiffFormat::Patch(_) => Ok(DiffReport::Patch(PatchReport { patch, files })),
            DiffFormat::Effective(view) => view
                .compare(&Comparison::of_files(self.working_copy, differences)?)
                .map(DiffReport::Effective),
        }
    }
}
