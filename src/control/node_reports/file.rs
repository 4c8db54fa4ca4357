//! The file that keeps the last reports of nodes over a restart. It is written now and then: the
//! last seconds may be lost, which the nodes soon report again.

use std::path::Path;
use std::{fs, io};

use ecconfigd_base::files;

use super::received::ReceivedReport;

/// Reads the reports that were saved. A file that cannot be read is no reason not to serve: the log
/// tells of it, and the nodes will report again.
pub(super) fn read(path: &Path) -> Vec<ReceivedReport> {
    match fs::read(path).and_then(|text| Ok(serde_json::from_slice::<Vec<_>>(&text)?)) {
        Ok(reports) => reports.into_iter().filter_map(ReceivedReport::checked).collect(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
        Err(error) => {
            tracing::warn!(
                "what nodes have reported before is forgotten, as {} cannot be read: {error}; each node appears again when it asks next",
                path.display(),
            );
            Vec::new()
        }
    }
}

/// Replaces the file. A failure is logged, and the next change is written again.
pub(super) fn write(path: &Path, reports: &[ReceivedReport]) {
    let text = serde_json::to_string(reports).expect("reports can be written as JSON");
    if let Err(error) = files::replace(path, &text, 0o640, None) {
        tracing::warn!(
            "what nodes have reported could not be written to {}: {error}; after a restart, nodes are missing until they ask again",
            path.display(),
        );
    }
}
