//! Checks the configuration where it is written: in the working copy of a node, in a git clone (`clone`), or in a
//! file by itself. `comparison` validates a change, `examinations` parses its files in parallel, and
//! `changed_options` finds out quickly whether it can need a restart of the mail server.

mod changed_options;
mod clone;
mod comparison;
mod examinations;

use std::io;
use std::sync::Arc;

use ecconfigd_momentum::config::Code;
use ecconfigd_settings::ValidationSettings;
use ecconfigd_validation::{Examined, Files, Format, Report, Site, examine, judge_all};

pub use self::changed_options::may_need_restart;
pub use self::clone::GitClone;
use self::comparison::GLOBAL_PREFIX;
pub use self::comparison::{Comparison, Part};

/// The report without includes that lead nowhere, because not all files are known.
fn without_includes(mut report: Report) -> Report {
    report.diagnostics.retain(|found| found.diagnostic.code != Code::MissingInclude);
    report
}

/// Any name of a configuration file.
const CONFIGURATION: &str = "file.conf";

struct SingleFile<'f> {
    path: &'f str,
    content: &'f [u8],
}

impl Files for SingleFile<'_> {
    fn paths(&self) -> Vec<String> {
        vec![self.path.to_owned()]
    }

    fn examined(&self, _: &str, format: Format) -> io::Result<Arc<Examined>> {
        Ok(Arc::new(examine(format, self.content)))
    }
}

/// Judges a file. Whoever names it wants it checked, whatever it is called.
pub fn judge_file(name: &str, content: &[u8]) -> Report {
    let base = name.rsplit('/').next().unwrap_or(name);
    let path = if Format::of(base).is_some() { base } else { CONFIGURATION };
    let site = Site::read(&SingleFile { path, content });
    let site = site.expect("the content has been read already");
    let mut report = without_includes(judge_all(&site, &ValidationSettings::default()));
    for found in &mut report.diagnostics {
        name.clone_into(&mut found.file);
    }
    report
}
