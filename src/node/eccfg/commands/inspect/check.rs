//! `eccfg check`: validates the configuration without committing it.

use std::collections::BTreeMap;
use std::env;
use std::io::stdout;
use std::path::Path;

use ecconfigd_accounts::SERVICE;
use ecconfigd_agent::TreeCheck;
use ecconfigd_validation::{MAX_LISTED, Report, ReportFormat, counted, report_json};
use ecconfigd_worktree::{TreeRejection, TreeValidator, WorkingCopy, WorkingCopyPaths};
use serde::Serialize;

use crate::Error;
use crate::cli::args::CheckOptions;
use crate::cli::caller_files::CallerFiles;
use crate::cli::paths::{is_within, resolve};
use crate::output::Output;
use crate::output::color::Colors;
use crate::output::printer::{CommandReport, Printer};
use crate::session::Session;
use crate::validate::{Comparison, GitClone, nodes, validate_file};

/// The git clone that `--wc` names or that contains the current directory. On a node, a repository found through the
/// current directory counts only if it is a clone of a subcluster.
///
/// # Errors
/// If root must not open that clone. Acting on the node's files instead would mislead the caller.
pub fn clone_of_caller(session: &Session) -> Result<Option<GitClone>, Error> {
    if session.user.as_ref().is_some_and(|user| user.checkout.is_some()) {
        return Ok(None);
    }
    let named = session.options.working_copy.clone();
    let is_named = named.is_some();
    let directory = named.or_else(|| env::current_dir().ok());
    let Some(directory) = directory.and_then(|path| path.canonicalize().ok()) else {
        return Ok(None);
    };
    // Working copies have a `.git` of the service user too, and so have the directories that an update replaces.
    let tree =
        session.paths().ok().filter(WorkingCopyPaths::is_eccfg_checkout).map(|paths| paths.tree);
    let mut of_node = tree.into_iter().chain([session.layout.etc()]);
    if !of_node.any(|path| path.canonicalize().is_ok_and(|path| directory.starts_with(path)))
        && let Some(root) = directory.ancestors().find(|path| path.join(".git").exists())
        && GitClone::is_untrusted(root)
    {
        return Err(Error::refused(
            format!("refusing to read {} as root: its .git belongs to {SERVICE}", root.display()),
            ["run the command as that user, or in another directory"],
        ));
    }
    Ok(GitClone::discover(&directory).and_then(|clone| select(session, clone, is_named)))
}

fn select(session: &Session, clone: GitClone, is_named: bool) -> Option<GitClone> {
    let subcluster = session.options.subcluster.as_deref();
    let names_another = subcluster.is_some() && subcluster != clone.subcluster().as_deref();
    if names_another || session.options.server_url.is_some() {
        return None;
    }
    let is_node_working_copy = |paths: WorkingCopyPaths| paths.is_eccfg_checkout();
    let is_selected = is_named
        || clone.subcluster().is_some()
        || !session.paths().is_ok_and(is_node_working_copy);
    (is_selected && !WorkingCopyPaths::of(&clone.root).is_ok_and(is_node_working_copy))
        .then_some(clone)
}

pub fn run_in_clone(
    session: &Session,
    options: &CheckOptions,
    files: &CallerFiles,
    clone: &GitClone,
    printer: &mut Printer,
) -> Result<(), Error> {
    let selection = Selection::new(options, files, b"", |file| clone.locate(file))?;
    printer.report(session.output, check(session, options, &selection, Some(&clone.compare()?))?)
}

/// Checks this node's working copy.
pub fn run(
    session: &Session,
    options: &CheckOptions,
    files: &CallerFiles,
    printer: &mut Printer,
) -> Result<(), Error> {
    // Files that are named explicitly can be checked on a machine without a working copy.
    let are_readable = !options.files.is_empty() && files.checked.len() == options.files.len();
    if are_readable && !WorkingCopy::exists_at(&session.paths()?)? {
        let selection = Selection::new(options, files, b"", |_| None)?;
        return printer.report(session.output, check(session, options, &selection, None)?);
    }
    let working_copy = session.working_copy()?;
    for checkout in &working_copy.checkouts {
        checkout.keep_new_objects_in_memory()?;
    }
    let selection = Selection::new(options, files, &working_copy.paths.scope, |file| {
        resolve(&working_copy, file).ok().filter(|path| working_copy.exists(path))
    })?;
    let comparison = Comparison::of_changes(&working_copy, &working_copy.changes()?)?;
    let comparison = comparison.for_nodes(nodes::mail_servers(session, &working_copy));
    let mut report = check(session, options, &selection, Some(&comparison))?;
    if !selection.within.is_empty() && !report.report.has_errors() {
        let node_check = TreeCheck::of(session.agent(), &working_copy)?;
        report.node_result = node_check.map(|check| check.validate(&working_copy.paths.tree));
    }
    printer.report(session.output, report)
}

/// The files selected on the command line.
struct Selection<'f> {
    /// Paths in the working copy. The empty path selects everything.
    within: Vec<Vec<u8>>,
    /// The contents of files outside the working copy, by name.
    external: BTreeMap<String, &'f [u8]>,
}

impl<'f> Selection<'f> {
    /// `locate` maps an argument to its path in the working copy, if it has one. Without file arguments, everything
    /// in `scope` is selected.
    fn new(
        options: &CheckOptions,
        files: &'f CallerFiles,
        scope: &[u8],
        locate: impl Fn(&Path) -> Option<Vec<u8>>,
    ) -> Result<Self, Error> {
        let mut selection = Self { within: Vec::new(), external: BTreeMap::new() };
        if options.files.is_empty() {
            selection.within.push(scope.to_vec());
        }
        for file in &options.files {
            if let Some(path) = locate(file) {
                selection.within.push(path);
            } else if let Some(content) = files.checked.get(file) {
                selection.external.insert(file.display().to_string(), content);
            } else {
                let name = file.display();
                return Err(Error::refused(format!("{name} not found or not readable"), []));
            }
        }
        Ok(selection)
    }

    fn has(&self, path: &str) -> bool {
        self.within.iter().any(|within| is_within(path.as_bytes(), within))
    }
}

/// Validates the selected files. `comparison` is `None` if there is no working copy.
fn check<'a>(
    session: &Session,
    options: &CheckOptions,
    selection: &'a Selection<'a>,
    comparison: Option<&'a Comparison<'a>>,
) -> Result<CheckReport<'a>, Error> {
    let changed_only = !options.all && options.files.is_empty();
    let mut report = match comparison {
        Some(comparison) if changed_only => comparison.validate_change()?,
        Some(comparison) if !selection.within.is_empty() => comparison.validate_all()?,
        _ => Report::default(),
    };
    report.diagnostics.retain(|found| selection.has(&found.file));
    for (name, content) in &selection.external {
        report.diagnostics.extend(validate_file(name, content).diagnostics);
    }
    if options.format != ReportFormat::Human && report.diagnostics.len() > MAX_LISTED {
        session.output.warn(format_args!("{} (only {MAX_LISTED} listed)", report.summary()));
    }
    Ok(CheckReport {
        report,
        format: options.format,
        selection,
        comparison,
        changed_only,
        node_result: None,
    })
}

struct CheckReport<'a> {
    report: Report,
    format: ReportFormat,
    selection: &'a Selection<'a>,
    comparison: Option<&'a Comparison<'a>>,
    changed_only: bool,
    /// The result of the check that an update would run, if the node has one.
    node_result: Option<Result<(), TreeRejection>>,
}

impl CheckReport<'_> {
    /// The contents of a file that a diagnostic refers to.
    fn content(&self, file: &str) -> Option<Vec<u8>> {
        match self.selection.external.get(file) {
            Some(content) => Some(content.to_vec()),
            None => self.comparison?.content(file),
        }
    }

    fn count_checked_files(&self) -> usize {
        let external = self.selection.external.len();
        let Some(comparison) = self.comparison else { return external };
        let checked = comparison.checked_files(self.changed_only);
        external + checked.filter(|path| self.selection.has(path)).count()
    }
}

impl CommandReport for CheckReport<'_> {
    fn document(&self) -> Result<impl Serialize, Error> {
        Ok(report_json(&self.report, &|file| self.content(file)))
    }

    /// Also prints SARIF and GitHub's format, which only this command has.
    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        let style = Colors::text_style(&stdout());
        let text = self.format.show(&self.report, &|file| self.content(file), style);
        if self.format != ReportFormat::Human {
            return output.print_bytes(text.as_bytes());
        }
        output.print_styled(&text)?;
        match self.node_result {
            Some(Ok(())) => output.info("The files have passed this node's configuration check."),
            None if self.report.diagnostics.is_empty() => {
                output.info(success_message(self.count_checked_files(), self.changed_only));
            }
            _ => {}
        }
        Ok(())
    }

    fn conclude(self) -> Result<(), Error> {
        match self.node_result {
            Some(Err(TreeRejection(failure))) => Err(Error::InvalidFiles(failure.details())),
            _ if self.report.has_errors() => Err(Error::InvalidFiles(Vec::new())),
            _ => Ok(()),
        }
    }
}

fn success_message(count: usize, changed_only: bool) -> String {
    match (count, changed_only) {
        (0, true) => {
            "No configuration files have changed. To check all files, run `eccfg check --all`."
                .to_owned()
        }
        (0, false) => "None of these files has a format that can be checked.".to_owned(),
        (_, true) => format!("No problems found in {}.", counted(count, "changed file")),
        (_, false) => format!("No problems found in {}.", counted(count, "file")),
    }
}
