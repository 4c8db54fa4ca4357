//! `eccfg grep`: searches the committed files of all subclusters, on the server.

use std::os::unix::ffi::OsStrExt;

use ecconfigd_api::{ErrorCode, SearchMatch, SearchResults, SubclusterHead};
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::print::{self, printable};
use ecconfigd_client::{percent_encode, sanitize};
use serde::Serialize;

use crate::Error;
use crate::cli::args::GrepOptions;
use crate::cli::paths::resolve;
use crate::commands::subcluster::ensure_exists;
use crate::login::LoginAs;
use crate::output::Output;
use crate::output::printer::CommandReport;
use crate::session::Session;

pub fn run<'a>(
    session: &'a Session,
    options: &'a GrepOptions,
) -> Result<impl CommandReport, Error> {
    let url = search_url(session, options)?;
    let (mut remote, subclusters) = session.connect_to_any(LoginAs::Reader)?;
    if let Some(name) = &session.options.subcluster {
        ensure_exists(&subclusters, name)?;
    }
    let results: SearchResults = remote.get(&url).map_err(|error| match error.code() {
        ErrorCode::InvalidRequest => Error::Usage(error.to_cause().hints(pattern_hints(options))),
        _ => error.into(),
    })?;
    Ok(SearchReport { session, options, subclusters, results })
}

struct SearchReport<'a> {
    session: &'a Session,
    options: &'a GrepOptions,
    subclusters: Vec<SubclusterHead>,
    results: SearchResults,
}

impl CommandReport for SearchReport<'_> {
    fn document(&self) -> Result<impl Serialize, Error> {
        Ok(&self.results)
    }

    fn print_text(&mut self, output: Output) -> Result<(), Error> {
        let lines: String = self.results.matches.iter().map(format_match).collect();
        output.print_bytes(lines.as_bytes())
    }

    fn conclude(self) -> Result<(), Error> {
        let Self { session, options, subclusters, results } = self;
        // Even with --quiet, an incomplete result must not look complete.
        for warning in &results.warnings {
            print::warning(sanitize(warning.as_bytes()));
        }
        if session.options.subcluster.is_none() {
            note_forbidden(session, &subclusters, &results);
        }
        if results.matches.is_empty() {
            return Err(no_match(options, &results));
        }
        Ok(())
    }
}

fn search_url(session: &Session, options: &GrepOptions) -> Result<String, Error> {
    if options.pattern.contains(char::is_control) {
        return Err(Error::usage(
            "the search pattern contains a control character",
            [r"write \t for a tab, and | between alternatives"],
        ));
    }
    // A change may have been pushed to another server a moment ago.
    let mut url = format!(
        "/search?consistent&pattern={}&fixed={}&word={}&files={}",
        percent_encode(&options.pattern),
        options.fixed_strings,
        options.word_regexp,
        options.files_with_matches,
    );
    if let Some(name) = &session.options.subcluster {
        url += &format!("&subcluster={}", percent_encode(name));
    }
    for path in selected_paths(session, options)? {
        url += &format!("&path={}", percent_encode(&String::from_utf8_lossy(&path)));
    }
    Ok(url)
}

/// The paths to search, relative to the root of a subcluster.
fn selected_paths(session: &Session, options: &GrepOptions) -> Result<Vec<Vec<u8>>, Error> {
    let working_copy = match session.working_copy_for_names() {
        Ok(working_copy) => working_copy,
        Err(error) if session.options.working_copy.is_some() => return Err(error),
        Err(_) => {
            return Ok(options
                .paths
                .iter()
                .map(|path| path.as_os_str().as_bytes().into())
                .collect());
        }
    };
    if options.paths.is_empty() && !working_copy.paths.scope.is_empty() {
        return Ok(vec![working_copy.paths.scope.clone()]);
    }
    options.paths.iter().map(|path| resolve(&working_copy, path)).collect()
}

fn format_match(found: &SearchMatch) -> String {
    let subcluster = printable(found.subcluster.as_bytes());
    let path = printable(found.path.as_bytes());
    match (found.line, &found.text) {
        (Some(number), Some(text)) => format!("{subcluster}:{path}:{number}:{text}\n"),
        _ => format!("{subcluster}:{path}\n"),
    }
}

/// Names the subclusters that a node's key can list but not read.
fn note_forbidden(session: &Session, subclusters: &[SubclusterHead], results: &SearchResults) {
    let forbidden: Vec<&str> = subclusters
        .iter()
        .filter(|head| !results.subclusters.contains(&head.name))
        .map(|head| head.name.as_str())
        .collect();
    if !forbidden.is_empty() {
        session.output.note(
            Message::new(format!(
                "this node may not search {}",
                sanitize(forbidden.join(", ").as_bytes())
            ))
            .hint("to search with your account, add `--username NAME`"),
        );
    }
}

fn no_match(options: &GrepOptions, results: &SearchResults) -> Error {
    let summary = if results.warnings.is_empty() {
        format!("no match in {}", sanitize(results.subclusters.join(", ").as_bytes()))
    } else {
        "no match, but the search is incomplete".to_owned()
    };
    let note = "uncommitted changes, keys, passwords, secrets and binary files are not searched";
    Error::Refused(Message::new(summary).note(note).hints(pattern_hints(options)))
}

/// Hints for a pattern that may not be meant as an extended regular expression.
fn pattern_hints(options: &GrepOptions) -> Vec<String> {
    if options.fixed_strings || !options.pattern.contains(|c| r"\()[{*+?^$".contains(c)) {
        return Vec::new();
    }
    let hint = if options.pattern.contains(r"\|") {
        r"separate alternatives with | instead of \|"
    } else {
        "to search for plain text instead of an extended regular expression, add `-F`"
    };
    vec![hint.to_owned()]
}
