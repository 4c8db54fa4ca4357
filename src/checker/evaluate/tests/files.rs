//! The fixture for the evaluator's tests.

use std::collections::BTreeMap;
use std::sync::Arc;

use ecconfigd_momentum::config::{Severity, parse};

use crate::{Configurations, GapCause, NodeProfile, NodeWithoutDirectory, Source};

/// In-memory files by path. Each version is parsed once, so unchanged files share their statements.
#[derive(Clone, Default)]
pub struct TestSources {
    sources: BTreeMap<String, Arc<Source>>,
    nodes: Vec<NodeProfile>,
}

impl TestSources {
    pub fn new(files: &[(&str, &str)]) -> Self {
        Self::default().with(files)
    }

    /// Adds or replaces files. Empty content removes a file.
    pub fn with(mut self, files: &[(&str, &str)]) -> Self {
        for &(path, text) in files {
            if text.is_empty() {
                self.sources.remove(path);
            } else {
                self.sources.insert(path.to_owned(), Arc::new(source(text)));
            }
        }
        self
    }

    pub fn with_nodes(self, nodes: Vec<NodeProfile>) -> Self {
        Self { nodes, ..self }
    }

    pub fn site(&self) -> Configurations {
        let paths = self.sources.keys().cloned().collect();
        let load = &mut |path: &str| self.sources.get(path).cloned();
        let without_directory = NodeWithoutDirectory::if_none_known(&self.nodes);
        Configurations::read(paths, &self.nodes, without_directory, &|_| true, load)
    }
}

fn source(text: &str) -> Source {
    let syntax = parse(text);
    if syntax.diagnostics.iter().any(|found| found.severity == Severity::Error) {
        Source::unreadable(GapCause::SyntaxErrors)
    } else {
        Source::new(text, &syntax.scope)
    }
}
