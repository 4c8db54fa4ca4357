//! Analyzes a single file in isolation.

use std::sync::Arc;

use ecconfigd_evaluate::{GapCause, Source};
use ecconfigd_momentum::config::{Code, Diagnostic, Severity, Span, decode, parse};
use ecconfigd_momentum::masking::{MASK, masked_ranges};
use ecconfigd_momentum::{peers, samples};
use ecconfigd_settings::{InvalidSettings, Settings};

use super::configuration::{Outline, may_be_foreign, outline};
use super::site::risks::Acknowledgments;
use super::{Format, foreign};

/// The result of analyzing a file. It depends only on the file's format and content, so it can be cached.
#[derive(Clone, Debug, Default)]
pub struct FileAnalysis {
    /// The problems that do not depend on other files.
    pub diagnostics: Vec<Diagnostic>,
    /// Whether the file has syntax errors and does not resemble the mail server's configuration. Unless a node reads
    /// such a file, it belongs to another program.
    pub may_be_foreign: bool,
    /// Whether the file is an unchanged packaged sample.
    pub(super) is_sample: bool,
    /// The input to the cross-file checks.
    pub(super) outline: Outline,
    /// The statements, for the evaluator.
    pub(super) source: Arc<Source>,
    pub(super) acknowledgments: Acknowledgments,
    /// The names that a script refers to.
    pub(super) script: foreign::ScriptNames,
    pub(super) key_file: Option<Box<foreign::KeyFileSummary>>,
    /// The peers in a valid `msgc_server.conf` or `mbus.conf`.
    pub(super) peers: Option<Vec<peers::Peer>>,
}

impl From<Vec<Diagnostic>> for FileAnalysis {
    fn from(diagnostics: Vec<Diagnostic>) -> Self {
        Self { diagnostics, ..Self::default() }
    }
}

impl FileAnalysis {
    /// All diagnostics for the file, as if nothing included it and `allow_unknown` were empty.
    pub fn into_own_diagnostics(self) -> Vec<Diagnostic> {
        if self.may_be_foreign {
            return Vec::from_iter(self.foreign_note());
        }
        let inner = self.outline.problems.into_iter().map(|problem| problem.diagnostic);
        let outer = self
            .outline
            .top_level
            .into_iter()
            .filter_map(|statement| Some(statement.problem?.diagnostic));
        self.diagnostics.into_iter().chain(inner).chain(outer).collect()
    }

    fn with_peers(mut self, peers: Result<Vec<peers::Peer>, Diagnostic>) -> Self {
        match peers {
            Ok(peers) => self.peers = Some(peers),
            Err(error) => self.diagnostics.push(error),
        }
        self
    }

    /// The note that replaces the diagnostics of another program's file.
    pub(crate) fn foreign_note(&self) -> Option<Diagnostic> {
        let first = self.diagnostics.iter().find(|found| found.severity == Severity::Error)?;
        let message =
            "file is not in the mail server's syntax, and is assumed to be another program's";
        let note = Diagnostic::warning(first.span, Code::ForeignFile, message);
        let note = note.with_help(format!("it cannot be included: {}", first.message));
        Some(Diagnostic { severity: Severity::Note, ..note })
    }

    /// The approximate memory usage, in bytes.
    pub fn size(&self) -> usize {
        let diagnostics: usize = self.diagnostics.iter().map(diagnostic_size).sum();
        let peers = self.peers.iter().flatten();
        let peers: usize =
            peers.map(|peer| size_of_val(peer) + peer.name.len() + peer.address.host.len()).sum();
        size_of::<Self>()
            + diagnostics
            + self.outline.size()
            + size_of::<Source>()
            + self.source.size()
            + self.script.size()
            + self.acknowledgments.size()
            + peers
    }
}

fn diagnostic_size(diagnostic: &Diagnostic) -> usize {
    let related: usize =
        diagnostic.related.iter().map(|(_, text)| size_of_val(text) + text.len()).sum();
    let help = diagnostic.help.as_ref().map_or(0, String::len);
    size_of_val(diagnostic) + diagnostic.message.len() + help + related
}

/// Runs all checks that need only the file's own contents.
pub fn analyze(format: Format, content: &[u8]) -> FileAnalysis {
    if let Some(analysis) = analyze_oversized(format, content.len()) {
        return analysis;
    }
    let (text, decode_errors) = decode(content);
    let mut analysis = match format {
        Format::Configuration | Format::MsgcServer => configuration(format, &text, decode_errors),
        Format::Settings => match Settings::parse(content) {
            Ok(settings) => settings.rule_warnings().into(),
            Err(invalid) => invalid.errors.into(),
        },
        Format::Mbus => FileAnalysis::from(decode_errors).with_peers(peers::read_mbus(&text)),
        // In these formats, invalid UTF-8 may be data or an old comment.
        Format::Lua => {
            let script = foreign::ScriptNames::of_lua(&text);
            FileAnalysis { script, ..Vec::from_iter(foreign::lua(&text)).into() }
        }
        Format::Sieve => FileAnalysis {
            script: foreign::ScriptNames::of_sieve(&text),
            ..FileAnalysis::default()
        },
        Format::Json => Vec::from_iter(foreign::json(&text)).into(),
        Format::Xml if decode_errors.is_empty() => Vec::from_iter(foreign::xml(&text)).into(),
        Format::Xml => FileAnalysis::default(),
        Format::ClusterBoot => Vec::from_iter(foreign::cluster_boot(&text)).into(),
        Format::Environment => foreign::environment(&text).into(),
        Format::Pem => {
            let key_file = Some(Box::new(foreign::KeyFileSummary::of(&text)));
            FileAnalysis { key_file, ..FileAnalysis::default() }
        }
    };
    analysis.is_sample = samples::is_sample(content);
    mask_quotations(&mut analysis, &text);
    analysis
}

/// Cuts off the messages about a key or a password where they start to quote it.
fn mask_quotations(analysis: &mut FileAnalysis, text: &str) {
    /// How far from its span a message may quote the file, in bytes.
    const NEARBY: usize = 80;
    /// Quotations may be truncated, so only this many bytes of a value are compared.
    const QUOTED: usize = 8;
    let inner = analysis.outline.problems.iter_mut().map(|problem| &mut problem.diagnostic);
    let mut ranges = None;
    for found in analysis.diagnostics.iter_mut().chain(inner) {
        let ranges = ranges.get_or_insert_with(|| masked_ranges(text.as_bytes()));
        // A suggestion may quote the whole statement, and not just the span.
        let start = found.span.start.saturating_sub(NEARBY);
        let end = found.span.end + NEARBY;
        let later = &ranges[ranges.partition_point(|range| range.end <= start)..];
        let values =
            later.iter().take_while(|range| range.start < end).map(|range| &text[range.clone()]);
        let beginnings = values.map(|value| &value[..value.floor_char_boundary(QUOTED)]);
        for message in found.help.iter_mut().chain([&mut found.message]) {
            let Some(quote) = message.find(['"', '\'', '`']) else { continue };
            let quoted = &message[quote + 1..];
            if beginnings.clone().any(|beginning| quoted.contains(beginning)) {
                message.replace_range(quote.., MASK);
            }
        }
    }
}

/// The result for a file that is too large to analyze, or `None` if `size` is within the limit.
pub fn analyze_oversized(format: Format, size: usize) -> Option<FileAnalysis> {
    (size > format.max_size()).then(|| match format {
        Format::Settings => InvalidSettings::too_large().errors.into(),
        _ => {
            vec![not_checked(&format!("it is larger than {} MiB", format.max_size() >> 20))].into()
        }
    })
}

/// The note about a file that exceeds a limit.
pub(super) fn not_checked(reason: &str) -> Diagnostic {
    let message = format!("file was not checked because {reason}");
    let warning = Diagnostic::warning(Span::default(), Code::TooLarge, message);
    Diagnostic { severity: Severity::Note, ..warning }
}

fn configuration(format: Format, text: &str, mut diagnostics: Vec<Diagnostic>) -> FileAnalysis {
    let syntax = parse(text);
    if let Some(limit) = syntax.diagnostics.iter().find(|found| found.code == Code::TooLarge) {
        return vec![not_checked(&format!("the {}", limit.message))].into();
    }
    // So far there are only encoding errors, which are tolerated in comments.
    for diagnostic in &mut diagnostics {
        if syntax.is_in_comment(diagnostic.span) {
            diagnostic.severity = Severity::Warning;
        }
    }
    diagnostics.extend_from_slice(&syntax.diagnostics);

    if diagnostics.iter().any(|found| found.severity == Severity::Error) {
        let source = Arc::new(Source::unreadable(GapCause::SyntaxErrors));
        let may_be_foreign =
            format == Format::Configuration && may_be_foreign(text, &syntax.tokens, &diagnostics);
        return FileAnalysis { source, may_be_foreign, ..diagnostics.into() };
    }
    diagnostics.extend_from_slice(&syntax.warnings);

    let source = Arc::new(Source::new(text, &syntax.scope));
    let acknowledgments = Acknowledgments::new(&syntax.tokens, text);
    let outline = outline(&syntax.scope);
    // Reading the peers parses the file again.
    drop(syntax);
    let analysis = FileAnalysis { outline, source, acknowledgments, ..diagnostics.into() };
    match format {
        Format::MsgcServer => analysis.with_peers(peers::read_msgc_server(text)),
        _ => analysis,
    }
}
