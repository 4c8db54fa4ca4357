//! Renders the result of a command of `eccfg` or `ecconfigd`, as text or as JSON.
//!
//! A command that only reports returns a [`CommandReport`]. Any other command prints its text as it goes, and its
//! result appears only as JSON. The types of the documents are in [`ecconfigd_api::output`].

use std::ffi::OsString;
use std::io;

use clap::ArgMatches;
use ecconfigd_base::json::{JsonError, JsonOutput};
use serde::Serialize;
use serde_json::{Value, json};

use super::Output;
use super::pager::Pager;
use crate::Error;

/// What a command has found out.
pub trait CommandReport: Sized {
    /// Whether the keys of the document are sorted before it is printed, which takes a copy of it.
    const SORTS_KEYS: bool = true;

    /// The report for `--format json`.
    fn document(&self) -> Result<impl Serialize, Error>;

    /// Prints the report for people. It may request details that the document does not have.
    fn print_text(&mut self, output: Output) -> Result<(), Error>;

    /// Follows either format: prints the warnings, and fails if the report shows a problem.
    fn conclude(self) -> Result<(), Error> {
        Ok(())
    }
}

/// Where the result of one command goes.
#[derive(Default)]
pub struct Printer {
    /// Set if JSON was requested, until the one document has been printed.
    json: Option<JsonOutput>,
    /// The command's result, which waits for [`Self::finish`] because an error may have to be added.
    result: Value,
    pager: Option<Pager>,
}

impl Printer {
    /// Selects the format of the command line. Call it before anything is printed.
    pub fn start(&mut self, matches: &ArgMatches) -> io::Result<()> {
        self.json = JsonOutput::start(matches)?;
        Ok(())
    }

    /// Like [`Self::start`], for a command line that could not be parsed.
    pub fn start_unparsed(&mut self, arguments: &[OsString]) {
        if self.json.is_none() {
            self.json = JsonOutput::start_unparsed(arguments);
        }
    }

    /// Leaves the document to a program that replaces this process.
    pub(crate) fn cancel(&mut self) -> io::Result<()> {
        match self.json.take() {
            Some(json) => json.cancel(),
            None => Ok(()),
        }
    }

    /// Whether a JSON document is due.
    pub fn wants_json(&self) -> bool {
        self.json.is_some()
    }

    /// Starts the pager. Must be called before dropping privileges.
    pub(crate) fn prepare_pager(&mut self) {
        if !self.wants_json() {
            self.pager = Pager::start();
        }
    }

    /// Sends all further output to the pager, if there is one.
    pub(crate) fn start_paging(&mut self) -> Result<(), Error> {
        let Some(pager) = &mut self.pager else { return Ok(()) };
        pager.show().map_err(Error::file("standard output".as_ref()))
    }

    /// Prints a report in the selected format.
    pub(crate) fn report<R: CommandReport>(
        &mut self,
        output: Output,
        mut report: R,
    ) -> Result<(), Error> {
        if !self.wants_json() {
            report.print_text(output)?;
        } else if R::SORTS_KEYS {
            self.print_json(&report.document()?);
        } else {
            let document = serde_json::to_string_pretty(&report.document()?);
            self.print_rendered_json(&document.expect("a document has only strings as keys"));
        }
        report.conclude()
    }

    /// Prints a report's document, if one is due. A later error appears only on standard error.
    pub fn print_json(&mut self, document: &impl Serialize) {
        if let Some(json) = self.json.take() {
            // The conversion to a `Value` sorts the keys.
            json.print(&format!("{:#}", json!(document)));
        }
    }

    /// Like [`Self::print_json`], for text that is JSON already.
    pub fn print_rendered_json(&mut self, document: &str) {
        if let Some(json) = self.json.take() {
            json.print(document);
        }
    }

    /// Accepts the result of a command, which is a struct or `None`.
    pub fn set_result(&mut self, result: impl Serialize) {
        if self.wants_json() {
            self.result = json!(result);
        }
    }

    /// Runs a command that can fail after it has done something. What it has put into its result by then accompanies
    /// the error.
    pub fn record<R: Default + Serialize, E>(
        &mut self,
        command: impl FnOnce(&mut R) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut result = R::default();
        let outcome = command(&mut result);
        self.set_result(result);
        outcome
    }

    /// Waits for the user to quit the pager, and prints the result unless there was a report.
    pub fn finish(&mut self, error: Option<JsonError>) {
        self.pager = None;
        if !self.wants_json() {
            return;
        }
        let mut document = self.result.take();
        if let Some(error) = error {
            // A failure does not prove that nothing has changed: the response may have been lost.
            document["error"] = json!(error);
        } else if document.get("changed").is_none() {
            document["changed"] = false.into();
        }
        self.print_json(&document);
    }
}
