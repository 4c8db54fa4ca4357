//! Fixtures for this crate's tests.

mod affected;
mod effects;
mod hostile;
pub mod keys;
mod patterns;
mod sample_site;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use ecconfigd_evaluate::NodeProfile;
use ecconfigd_settings::ValidationSettings;

use super::{
    FileAnalysis, Files, Format, KeyFileSummary, Report, Site, analyze, validate_all,
    validate_change,
};

/// In-memory files by path. Each version is analyzed once, so unchanged files share their analysis.
#[derive(Clone, Default)]
pub struct TestFiles(BTreeMap<String, (String, Option<Arc<FileAnalysis>>)>, Vec<NodeProfile>);

impl TestFiles {
    pub fn new(files: &[(&str, &str)]) -> Self {
        Self::default().with(files)
    }

    /// Adds or replaces files. Empty content removes a file.
    pub fn with(mut self, files: &[(&str, &str)]) -> Self {
        for &(path, text) in files {
            let analysis =
                Format::of(path).map(|format| Arc::new(analyze(format, text.as_bytes())));
            if text.is_empty() {
                drop(self.0.remove(path))
            } else {
                drop(self.0.insert(path.to_owned(), (text.to_owned(), analysis)))
            }
        }
        self
    }

    pub fn with_nodes(self, nodes: Vec<NodeProfile>) -> Self {
        Self(self.0, nodes)
    }

    pub fn site(&self) -> Site {
        Site::read(self).expect("the files are in memory")
    }

    /// The diagnostics for all files, one per line.
    pub fn diagnostics(&self) -> Vec<String> {
        self.lines(validate_all(&self.site(), &ValidationSettings::default()))
    }

    /// The diagnostics for the change from `before` to these files.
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

    fn nodes(&self) -> Vec<NodeProfile> {
        self.1.clone()
    }

    /// A secret is stored as its plaintext, or as a placeholder if it cannot be decrypted.
    fn secret_key_file(&self, path: &str) -> io::Result<Option<KeyFileSummary>> {
        let (text, _) = &self.0[path];
        let is_encrypted = text.starts_with("A placeholder");
        Ok((!is_encrypted).then(|| KeyFileSummary::of_secret(text.as_bytes())))
    }

    fn analysis(&self, path: &str, format: Format) -> io::Result<Arc<FileAnalysis>> {
        let (text, analysis) = &self.0[path];
        let analysis = analysis.clone().filter(|_| Format::of(path) == Some(format));
        Ok(analysis.unwrap_or_else(|| Arc::new(analyze(format, text.as_bytes()))))
    }
}
