//! A file by itself, without the others of its subcluster.

use std::io;
use std::sync::Arc;

use ecconfigd_validation::{Examined, Files, Format, Policy, Report, Site, examine, judge_all};

use super::without_includes;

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
    let mut report = without_includes(judge_all(&site, &Policy::default()));
    for found in &mut report.diagnostics {
        name.clone_into(&mut found.file);
    }
    report
}
