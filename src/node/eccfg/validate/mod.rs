//! Validates the configuration locally: in a node's working copy, in a git clone (`clone`), or as a single file.
//! `comparison` validates a change, `parsed_files` parses its files in parallel, and `nodes` finds the nodes' search
//! paths.

mod clone;
mod comparison;
pub mod nodes;
mod parsed_files;

use std::io;
use std::sync::Arc;

use ecconfigd_momentum::config::Code;
use ecconfigd_settings::ValidationSettings;
use ecconfigd_validation::{
    FileAnalysis, FileDiagnostic, Files, Format, Report, Site, analyze, validate_all,
};

pub use self::clone::GitClone;
use self::comparison::GLOBAL_PREFIX;
pub use self::comparison::{Comparison, Part};

/// Whether the diagnostic is about a missing file, which is only certain if all files are available.
fn is_missing(found: &FileDiagnostic) -> bool {
    matches!(found.diagnostic.code, Code::MissingInclude | Code::MissingFile)
}

/// An arbitrary name that is recognized as a configuration file.
const CONFIGURATION: &str = "file.conf";

struct SingleFile<'f> {
    path: &'f str,
    content: &'f [u8],
}

impl Files for SingleFile<'_> {
    fn paths(&self) -> Vec<String> {
        vec![self.path.to_owned()]
    }

    fn analysis(&self, _: &str, format: Format) -> io::Result<Arc<FileAnalysis>> {
        let mut analysis = analyze(format, self.content);
        // The user asked for this file to be checked.
        analysis.may_be_foreign = false;
        Ok(Arc::new(analysis))
    }
}

/// Validates a single file. The user named it explicitly, so an unrecognized name is treated as configuration.
pub fn validate_file(name: &str, content: &[u8]) -> Report {
    let base = name.rsplit('/').next().unwrap_or(name);
    let path = if Format::of(base).is_some() { base } else { CONFIGURATION };
    let site = Site::read(&SingleFile { path, content });
    let site = site.expect("the contents are already in memory");
    let mut report = validate_all(&site, &ValidationSettings::default());
    report.diagnostics.retain(|found| !is_missing(found));
    for found in &mut report.diagnostics {
        name.clone_into(&mut found.file);
    }
    report
}
