//! What a change would do: its diagnostics and risks, its effective diff and its text diff.

use ecconfigd_api::{
    CommitDiagnostic, CommitOutcome, CommitResponse, ComparedValue, DiffNote, EffectiveDiff,
    PatchWarning, PreviewedSubcluster, StanzaChange, ValueChange,
};
use ecconfigd_changes as changes;
use ecconfigd_control::Error;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::config::Code;
use ecconfigd_validation::counted;

use super::phrases::revision_link;
use crate::html::{Card, DiffView, HtmlTable, Notice, Page, Paragraph, Phrase, Tone};
use crate::parameters::url;
use crate::visit::Visit;

/// Lines per page of a file.
pub(super) const FILE_LINES: usize = 1_000;
/// Maximum number of values, and of stanzas, that are listed per subcluster.
const MAX_ROWS: usize = 100;
const EFFECTIVE_HEADING: &str = "What changes for the mail server";

/// Adds the result of a dry run of a commit request.
pub(super) fn add_dry_run(page: &mut Page, subcluster: &str, response: &CommitResponse) {
    let verdict = match response.outcome {
        CommitOutcome::Unchanged => {
            Some((Tone::Neutral, "Nothing to commit. The files already have this content."))
        }
        CommitOutcome::Invalid => {
            Some((Tone::Bad, "This change cannot be committed, because validation found errors."))
        }
        _ if response.needs_approval => Some((
            Tone::Active,
            "This change needs approval. It becomes a proposal, and reaches no node until it is \
             approved.",
        )),
        _ => None,
    };
    if let Some((tone, text)) = verdict {
        page.add(Notice::new(tone, text));
    }
    add_diagnostics(page, &response.diagnostics, &response.remarks);
    if let Some(preview) = &response.preview {
        add_effective(page, &preview.effective, None);
        page.add(DiffView::new(subcluster, &preview.diff));
        add_patch_warnings(page, &preview.warnings);
        if !preview.revisions.is_empty() {
            let rows = preview.revisions.iter().map(|listed| {
                let link = revision_link(&listed.subcluster, listed.revision);
                [link, (&listed.subject).into(), (&listed.author).into()]
            });
            page.section("Revisions", HtmlTable::new(["Revision", "Change", "Author"], rows));
        }
    }
}

/// Whether the change of a dry run would be accepted, and would change something.
pub(super) fn can_commit(response: &CommitResponse) -> bool {
    use CommitOutcome::{Committed, Proposed, Scheduled};
    matches!(response.outcome, Committed | Proposed | Scheduled)
}

/// The label of the button that confirms a dry run.
pub(super) fn commit_label(response: &CommitResponse, label: &str) -> String {
    if response.needs_approval { "Propose for approval" } else { label }.to_owned()
}

/// Adds the risks, the other diagnostics and the remarks about the validation, if there are any.
pub(super) fn add_diagnostics(
    page: &mut Page,
    diagnostics: &[CommitDiagnostic],
    remarks: &[String],
) {
    let is_risk = |diagnostic: &&CommitDiagnostic| Code::risk_named(&diagnostic.code).is_some();
    let (risks, others): (Vec<_>, Vec<_>) = diagnostics.iter().partition(is_risk);
    for (noun, all) in [("risk", risks), ("diagnostic", others)] {
        if let Some(tone) =
            all.iter().map(|diagnostic| Tone::of_severity(&diagnostic.severity)).min()
        {
            let rows = all.iter().map(|diagnostic| diagnostic_row(diagnostic));
            let table = HtmlTable::new(["Severity", "Problem", "Location"], rows);
            page.add(Card::new(counted(all.len(), noun)).toned(tone).with(table));
        }
    }
    if !remarks.is_empty() {
        page.add(Notice::new(Tone::Warning, remarks.join("\n")));
    }
}

fn severity_badge(severity: &str) -> Phrase {
    let word = match severity {
        "error" => "Error",
        "warning" => "Warning",
        _ => "Note",
    };
    Phrase::badge(Tone::of_severity(severity), word)
}

fn diagnostic_row(diagnostic: &CommitDiagnostic) -> [Phrase; 3] {
    let CommitDiagnostic { file, line, code, message, help, subcluster, .. } = diagnostic;
    let help = help.as_ref().map(|help| format!("{help} ")).unwrap_or_default();
    let subcluster = subcluster.as_ref().map(|name| format!(" in {name}")).unwrap_or_default();
    [
        severity_badge(&diagnostic.severity),
        Phrase::from(message) + Phrase::marked("detail", &format!("{help}[{code}]")),
        Phrase::typed(format_args!("{file}:{line}")) + subcluster,
    ]
}

/// Adds what the text diff cannot show, or a reader could overlook in it.
pub(super) fn add_patch_warnings(page: &mut Page, warnings: &[PatchWarning]) {
    let lines = Vec::from_iter(warnings.iter().map(|warning| warning.message.as_str()));
    if !lines.is_empty() {
        page.add(Notice::new(Tone::Warning, lines.join("\n")));
    }
}

/// Adds the effective diff between two revisions.
pub(super) fn add_revisions(
    visit: &Visit,
    page: &mut Page,
    subcluster: &str,
    from: u64,
    to: u64,
) -> Result<(), Error> {
    let all = changes::compare_revisions(&visit.app.store, subcluster, from, to)?;
    add_effective(page, &all, Some(CommittedAs { subcluster, revision: to }));
    Ok(())
}

/// The revision that a change has become.
#[derive(Clone, Copy)]
pub(super) struct CommittedAs<'a> {
    subcluster: &'a str,
    revision: u64,
}

impl CommittedAs<'_> {
    /// A link to `FILE:LINE` in a working copy of `subcluster`.
    fn link(self, subcluster: &str, location: &str) -> Option<Phrase> {
        let (file, line) = location.rsplit_once(':')?;
        // The revision's number means nothing in the other repository of the working copy.
        let is_same_repository = file.starts_with("global/") == (self.subcluster == GLOBAL);
        let revision = is_same_repository.then_some(self.revision);
        Some(source_link(subcluster, revision, file, line.parse().ok()?))
    }
}

/// Adds a card for each subcluster. If the change is already a revision, `committed` names it, and the sources are
/// links.
pub(super) fn add_effective(
    page: &mut Page,
    all: &[PreviewedSubcluster],
    committed: Option<CommittedAs<'_>>,
) {
    for PreviewedSubcluster { subcluster, stable, diff, error } in all {
        let card = Card::new(match all.len() {
            1 => EFFECTIVE_HEADING.to_owned(),
            _ => format!("{EFFECTIVE_HEADING}s in {subcluster}"),
        });
        let stable = stable.map(|release| format!("Compared with the stable release, {release}."));
        let card = card.with_all(stable.map(Paragraph::muted));
        let source = |location: &str| {
            let link = committed.and_then(|committed| committed.link(subcluster, location));
            link.unwrap_or_else(|| location.into())
        };
        page.add(match diff {
            Some(diff) => with_diff(card, diff, &source),
            None => card.with(Notice::new(Tone::Warning, error.clone().unwrap_or_default())),
        });
    }
}

fn value_row(change: &ValueChange, source: &dyn Fn(&str) -> Phrase) -> [Phrase; 5] {
    let detail = change.detail.as_deref().map(|text| Phrase::marked("detail", text));
    let location = match (&change.after.location, &change.before.location) {
        (Some(location), _) => source(location),
        (None, Some(location)) => Phrase::muted(format_args!("was {location}")),
        (None, None) => Phrase::default(),
    };
    let others = if change.after.has_other_locations { " and elsewhere" } else { "" };
    [
        scope_of(change),
        Phrase::typed(&change.option),
        value(&change.before, |text| text.into()),
        value(&change.after, |text| Phrase::strong(text)) + detail.unwrap_or_default(),
        location + others,
    ]
}

fn stanza_row(changed: &StanzaChange) -> [Phrase; 4] {
    let StanzaChange { change, stanza, from, options, nodes } = changed;
    let from = from.as_ref().map(|from| format!(" from {from}")).unwrap_or_default();
    let options = Phrase::join(", ", options.iter().map(Phrase::typed));
    [Phrase::typed(stanza), Phrase::strong(change) + from, options, (&nodes.text).into()]
}

fn with_diff(mut card: Card, diff: &EffectiveDiff, source: &dyn Fn(&str) -> Phrase) -> Card {
    let values = diff.changes.iter().take(MAX_ROWS).map(|change| value_row(change, source));
    let stanzas = diff.stanzas.iter().take(MAX_ROWS).map(stanza_row);
    card = card
        .with(HtmlTable::new(["Scope", "Option", "Before", "After", "Source"], values))
        .with(HtmlTable::new(["Stanza", "Change", "Options", "Nodes"], stanzas));
    let rest = diff.omitted
        + diff.changes.len().saturating_sub(MAX_ROWS)
        + diff.stanzas.len().saturating_sub(MAX_ROWS);
    if rest > 0 {
        card = card.with(Paragraph::of(format!("Further changes that are not listed: {rest}")));
    }
    if !diff.has_changes() {
        card = card.with(Paragraph::of("No effective value is known to change."));
    }
    let notes = diff.notes.iter().filter(|note| note.code != DiffNote::UNCHANGED);
    card.with_all(notes.take(MAX_ROWS).map(|note| Paragraph::muted(&note.text)))
}

fn scope_of(change: &ValueChange) -> Phrase {
    let names =
        Vec::from_iter(change.scopes.iter().chain(&change.targets).map(|names| &*names.text));
    let scope = if names.is_empty() { "global".to_owned() } else { names.join(", ") };
    let exceptions = if change.has_exceptions { ", with exceptions" } else { "" };
    Phrase::from(scope) + Phrase::marked("detail", &format!("on {}{exceptions}", change.nodes.text))
}

fn value(side: &ComparedValue, style: fn(&str) -> Phrase) -> Phrase {
    match (&side.value, &side.location) {
        (None, _) => Phrase::muted("not set"),
        (Some(value), None) => style(value) + Phrase::muted(" (default)"),
        (Some(value), Some(_)) => style(value),
    }
}

/// A link to a line of a file. `file` is a path in a working copy of `subcluster`, and `revision` belongs to the
/// repository that contains the file.
pub(super) fn source_link(
    subcluster: &str,
    revision: Option<u64>,
    file: &str,
    line: usize,
) -> Phrase {
    let (name, path) =
        file.strip_prefix("global/").map_or((subcluster, file), |inner| (GLOBAL, inner));
    let revision = revision.map(|number| number.to_string()).unwrap_or_default();
    let page = line.div_ceil(FILE_LINES);
    let href = url("files", &[("s", &name), ("r", &revision), ("path", &path), ("page", &page)]);
    Phrase::link(format_args!("{file}:{line}"), format!("{href}#L{line}"))
}
