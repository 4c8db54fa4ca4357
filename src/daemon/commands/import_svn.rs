//! `ecconfigd import-svn`

use std::fs;

use ecconfigd_api::output::ImportResult;
use ecconfigd_base::message::Message;
use ecconfigd_base::{files, print};
use ecconfigd_changes::ImportedHistory;
use ecconfigd_subversion::import::{self, AuthorMap, Conversion, DumpSource, ImportSettings};
use ecconfigd_subversion::takeover::is_original_in_place;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

use super::local_server;
use super::local_server::LocalLog;
use crate::daemon::args::{Args, ConversionOptions, ImportOptions};
use crate::daemon::failure::Failure;
use crate::daemon::start::{first_start, system_limits, user};

/// Imports a Subversion history, through the server if it is running.
///
/// # Errors
/// If the source is corrupt, or the subcluster has a different history. Nothing is imported in that case.
pub(crate) fn import(args: &Args, options: &ImportOptions) -> Result<ImportResult, Failure> {
    system_limits::set_umask();
    system_limits::raise_descriptors();
    let layout = args.layout();
    let name = options.name.as_str();
    let belongs_to_original = is_original_in_place(&layout);
    if belongs_to_original && !options.dry_run {
        return Err(Failure::usage(
            Message::new(format!("{} belongs to the original ecconfigd", layout.state().display()))
                .hint("to see how to migrate this host, run `ecconfigd takeover --dry-run`")
                .hint("to import into another directory, add `--root DIR`"),
        ));
    }
    let authors = authors(&options.conversion)?;
    let source = DumpSource::open(&options.source, &options.svn_option)?;
    if !options.dry_run {
        user::create_state(&layout)?;
    }
    let _owner = if layout.state().exists() {
        files::act_as_owner_of(&layout.state()).map_err(Failure::system)?
    } else {
        None
    };
    let log = if options.dry_run { None } else { Some(open_log(args)?) };

    let parent = if options.dry_run { std::env::temp_dir() } else { layout.spool() };
    let temporary =
        tempfile::tempdir_in(&parent).map_err(|error| Failure::cannot_write(&parent, &error))?;
    // A dry run beside the original starts from nothing, because the repositories there are Subversion's.
    let repositories =
        if belongs_to_original { temporary.path().to_owned() } else { layout.repositories() };
    let settings = ImportSettings {
        subcluster: name,
        repository: &repositories.join(name),
        temporary: temporary.path(),
        authors: &authors,
        live: &options.live_dir,
        running: &options.conversion.running,
        replaces: options.replace,
        verifies: options.verify,
    };
    let conversion = convert(source, &settings, "--live-dir DIR")?;

    let mut changed = false;
    if let Some(log) = &log
        && let Some(history) = history_of(name, &conversion)
    {
        log.client.import(history).map_err(|reason| {
            let mut failure = Failure::from(reason);
            failure.message = Message::new("the import failed")
                .because(failure.message)
                .hint("it is safe to run the same command again");
            failure
        })?;
        changed = true;
    }
    print_result(name, &conversion, if options.dry_run { "would be imported" } else { "imported" });
    Ok(ImportResult { changed, revision: conversion.newest, report: conversion.report })
}

fn open_log(args: &Args) -> Result<LocalLog, Failure> {
    first_start::create_state(&args.layout())?;
    LocalLog::open(args, local_server::lock_if_stopped(args)?)
}

/// Reads the authors file, if one was given.
pub(crate) fn authors(options: &ConversionOptions) -> Result<AuthorMap, Failure> {
    let Some(path) = &options.authors else { return Ok(AuthorMap::default()) };
    let content = fs::read(path)
        .map_err(|error| Failure::usage(format!("cannot read {}: {error}", path.display())))?;
    Ok(AuthorMap::parse(&content)?)
}

/// Converts a dump, with a progress bar on a terminal. `live_option` is the option to suggest in hints.
pub(crate) fn convert(
    source: DumpSource,
    settings: &ImportSettings<'_>,
    live_option: &str,
) -> Result<Conversion, Failure> {
    let (bar, template) = match source.revisions {
        Some(count) => (ProgressBar::new(count), "{msg}: revision {pos} of {len} {wide_bar} {eta}"),
        None => (ProgressBar::no_length(), "{msg}: revision {pos}"),
    };
    let style = ProgressStyle::with_template(template).expect("the templates above are valid");
    let bar = bar
        .with_style(style)
        .with_finish(ProgressFinish::AndClear)
        .with_message(settings.subcluster.to_owned());
    Conversion::of(source.dump, settings, &|revision| bar.set_position(revision)).map_err(|error| {
        let hint = match error {
            import::Error::NoLiveDirectory { .. } => Some(format!(
                "to specify the directory that nodes check out, add `{live_option}` (/ is the \
                 root)"
            )),
            _ => None,
        };
        let mut failure = Failure::from(error);
        failure.message = Message::new(format!("cannot import {}", settings.subcluster))
            .because(failure.message)
            .note("nothing was imported")
            .hints(hint);
        failure
    })
}

/// The history to import, or `None` if there are no new revisions.
pub(crate) fn history_of(name: &str, conversion: &Conversion) -> Option<ImportedHistory> {
    (!conversion.updates.is_empty()).then(|| ImportedHistory {
        subcluster: name.to_owned(),
        pack: conversion.pack.path().to_owned(),
        updates: conversion.updates.clone(),
        author: ecconfigd_repository::server_author(),
    })
}

/// `done` ends the sentence, and is "imported" or "would be imported".
pub(crate) fn print_result(name: &str, conversion: &Conversion, done: &str) {
    let Conversion { last_imported, newest, report, updates, .. } = conversion;
    print::line(if updates.is_empty() {
        format!("{name}: nothing new to import (already at revision {newest}).")
    } else {
        format!("{name}: revisions {} to {newest} {done}.", last_imported + 1)
    });
    report.iter().for_each(|line| print::line(format_args!("  {line}")));
}
