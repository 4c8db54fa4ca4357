//! `cluster.boot` and `environment`, which some administrators keep among the configuration.

use ecconfigd_momentum::config::{Code, Diagnostic, Span};
use ecconfigd_momentum::{ClusterBoot, ClusterBootError, Environment};

/// The first mistake in a `cluster.boot`.
pub(crate) fn cluster_boot(text: &str) -> Option<Diagnostic> {
    let error = ClusterBoot::parse(text).err()?;
    let line = match error {
        ClusterBootError::NoClusterName => 1,
        ClusterBootError::NoAssignment(line, _) | ClusterBootError::BadValue { line, .. } => line,
    };
    let message = error.to_string();
    // Compares text: only to avoid printing the line number twice.
    let message = message.strip_prefix(&format!("cluster.boot, line {line}: ")).unwrap_or(&message);
    Some(Diagnostic::warning(line_span(text, line), Code::InvalidClusterBoot, message))
}

/// The lines of an `environment` that are left out.
pub(crate) fn environment(text: &str) -> Vec<Diagnostic> {
    let warning = |bad: ecconfigd_momentum::BadLine| {
        let message = format!("this line is left out: {}", bad.problem);
        Diagnostic::warning(line_span(text, bad.line), Code::InvalidEnvironment, message)
    };
    Environment::parse(text).bad_lines.into_iter().take(super::MAX_MISTAKES).map(warning).collect()
}

fn line_span(text: &str, line: usize) -> Span {
    let start = text.split_inclusive('\n').take(line - 1).map(str::len).sum();
    let length = text[start..].lines().next().map_or(0, str::len);
    Span { start, end: start + length }
}
