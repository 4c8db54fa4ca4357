//! Sites for the tests of this folder.

mod patterns;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use ecconfigd_settings::ValidationSettings;

use super::{FileAnalysis, Files, Format, Report, Site, analyze, validate_all, validate_change};

/// Files that stand in the test, by their paths. The same content is examined once.
#[derive(Clone, Default)]
pub struct TestFiles(BTreeMap<String, (String, Option<Arc<FileAnalysis>>)>);

impl TestFiles {
    pub fn new(files: &[(&str, &str)]) -> Self {
        Self::default().with(files)
    }

    /// The same files with some others, or with other contents. A file without content is removed.
    pub fn with(mut self, files: &[(&str, &str)]) -> Self {
        for &(path, text) in files {
            let analysis =
                Format::of(path).map(|format| Arc::new(analyze(format, text.as_bytes())));
            match text.is_empty() {
                true => drop(self.0.remove(path)),
                false => drop(self.0.insert(path.to_owned(), (text.to_owned(), analysis))),
            }
        }
        self
    }

    pub fn site(&self) -> Site {
        Site::read(self).expect("nothing is read from a disk")
    }

    /// What is said of all files, one line for each diagnostic.
    pub fn diagnostics(&self) -> Vec<String> {
        self.lines(validate_all(&self.site(), &ValidationSettings::default()))
    }

    /// What is said of the change to these files.
    pub fn diagnostics_since(&self, before: &Self) -> Vec<String> {
        self.lines(validate_change(&before.site(), &self.site(), &ValidationSettings::default()))
    }

    pub fn lines(&self, report: Report) -> Vec<String> {
        let line = |found: super::FileDiagnostic| {
            let text = self.0.get(&found.file).map_or("", |(text, _)| text);
            let diagnostic = found.diagnostic;
            let severity: &str = diagnostic.severity.into();
            format!(
                "{severity} {} {}, {}",
                diagnostic.code,
                found.file,
                ecconfigd_momentum::config::ParseError::new(&diagnostic, text)
            )
        };
        report.diagnostics.into_iter().map(line).collect()
    }
}

impl Files for TestFiles {
    fn paths(&self) -> Vec<String> {
        self.0.keys().cloned().collect()
    }

    fn analysis(&self, path: &str, format: Format) -> io::Result<Arc<FileAnalysis>> {
        let (text, analysis) = &self.0[path];
        Ok(analysis.clone().unwrap_or_else(|| Arc::new(analyze(format, text.as_bytes()))))
    }
}
