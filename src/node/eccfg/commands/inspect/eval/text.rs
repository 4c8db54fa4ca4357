//! The text output of `eccfg eval` and `eccfg files`.

use ecconfigd_api::{
    EffectiveValue, Evaluation, EvaluationNote, FileList, Inspection, InspectionResult, UnusedPath,
    ValueOrigin,
};
use ecconfigd_base::message::Label;
use ecconfigd_base::print::printable_char;
use ecconfigd_momentum::include_path::WORKING_COPY;
use ecconfigd_validation::counted;

use crate::commands::nodes::WIDTH;

/// Maximum number of node names in a list.
const MAX_NAMES: usize = 4;
/// Maximum number of overridden statements that are shown.
const MAX_OVERRIDDEN: usize = 5;
/// In a list of options, the last column at which the locations can be aligned.
const MAX_LOCATION_COLUMN: usize = 44;

/// The lines to print: what was evaluated, and then the result.
pub fn lines(inspection: &Inspection) -> Vec<String> {
    let (subject, body) = match &inspection.result {
        InspectionResult::Values(found) => (nodes(&found.nodes), values(found, inspection)),
        InspectionResult::Files(found) => {
            (nodes(std::slice::from_ref(&found.node)), files(found, inspection))
        }
        InspectionResult::Unused { unused } => {
            ("All nodes".to_owned(), unused_files(unused, inspection))
        }
    };
    let own = inspection.revision.map(|number| format!(", revision {number}"));
    let global = inspection.global_revision.map(|number| format!(", global revision {number}"));
    let edits = (!inspection.uncommitted.is_empty()).then(|| ", with uncommitted changes".into());
    let heading: String = [Some(subject), own, global, edits].into_iter().flatten().collect();
    let search_path = match &inspection.result {
        InspectionResult::Files(found) => search_path(&found.search_path),
        _ => Vec::new(),
    };
    [wrapped("", &heading), search_path, vec![String::new()], body].concat()
}

fn search_path(directories: &[String]) -> Vec<String> {
    let prefix = format!("{WORKING_COPY}/");
    let short = directories.iter().map(|path| path.strip_prefix(&prefix).unwrap_or(path));
    wrapped("Search path: ", &Vec::from_iter(short).join(", "))
}

fn nodes(names: &[String]) -> String {
    match names {
        [only] if only.is_empty() || only.contains(' ') => {
            "Any node without a directory".to_owned()
        }
        [only] => format!("Node {only}"),
        _ => counted(names.len(), "node"),
    }
}

fn names(names: &[String]) -> String {
    match names.len().checked_sub(MAX_NAMES) {
        Some(more @ 1..) => format!("{} and {more} more", names[..MAX_NAMES].join(", ")),
        _ => names.join(", "),
    }
}

fn values(found: &Evaluation, inspection: &Inspection) -> Vec<String> {
    let mut lines = match found.option {
        Some(_) => {
            let blocks: Vec<_> =
                found.values.iter().map(|value| details(value, inspection)).collect();
            blocks.join(&String::new())
        }
        None if found.values.is_empty() => vec!["No options are set for this scope.".to_owned()],
        None => option_list(&found.values, inspection),
    };
    lines.extend(found.notes.iter().flat_map(|remark| note("", remark)));
    lines
}

fn assignment(value: &EffectiveValue) -> String {
    match &value.value {
        Some(text) => format!("{} = {text}", value.option),
        None => format!("{} is not set", value.option),
    }
}

/// The block about one value: where it is set, who changed it, and what it overrides.
fn details(value: &EffectiveValue, inspection: &Inspection) -> Vec<String> {
    let mut lines = hanging("", 4, &assignment(value));
    let mut add = |label: &str, text: &str| lines.extend(wrapped(&format!("  {label:<12}"), text));
    if !value.nodes.is_empty() {
        add("Nodes:", &names(&value.nodes));
    }
    match &value.origin {
        Some(origin) => {
            add("Set in:", &place(origin));
            if let Some(text) = last_change(origin, inspection) {
                add("Changed:", &text);
            }
        }
        None if value.value.is_some() => add("Set in:", "no file; this is the default"),
        None => {}
    }
    let overridden: Vec<_> = value.overrides.iter().chain(&value.hides).collect();
    for (index, origin) in overridden.iter().take(MAX_OVERRIDDEN).enumerate() {
        let label = if index == 0 { "Overrides:" } else { "" };
        add(label, &format!("{} in {}", origin.value, place(origin)));
    }
    if let Some(more @ 1..) = overridden.len().checked_sub(MAX_OVERRIDDEN) {
        add("", &format!("and {more} more"));
    }
    if let Some(sharing) = &value.sharing {
        add("Limit:", &sharing.text);
    }
    if value.needs_restart {
        add("Restart:", "a change needs a restart of the mail server");
    }
    lines.extend(value.notes.iter().flat_map(|remark| note("", remark)));
    lines
}

fn place(origin: &ValueOrigin) -> String {
    format!("{}:{} ({})", origin.file, origin.line, origin.stanza)
}

fn last_change(origin: &ValueOrigin, inspection: &Inspection) -> Option<String> {
    let kind = if origin.file.starts_with("global/") { "global revision" } else { "revision" };
    match (origin.revision, &origin.author) {
        (Some(number), Some(author)) => Some(format!("in {kind} {number} by {author}")),
        (None, Some(author)) => Some(format!("by {author}, not pushed")),
        (_, None) => is_uncommitted(origin, inspection).then(|| "not committed".to_owned()),
    }
}

fn is_uncommitted(origin: &ValueOrigin, inspection: &Inspection) -> bool {
    origin.author.is_none() && inspection.uncommitted.contains(&origin.file)
}

fn note(indent: &str, note: &EvaluationNote) -> Vec<String> {
    let label = &format!("{indent}{}", Label::Note.line(""));
    match &note.nodes[..] {
        [] => wrapped(label, &note.text),
        nodes => wrapped(label, &format!("{} (on {})", note.text, names(nodes))),
    }
}

/// One `option = value` per line, with its location in a second column, or below it if the value is too long.
fn option_list(values: &[EffectiveValue], inspection: &Inspection) -> Vec<String> {
    let widths = values.iter().map(|value| assignment(value).chars().count() + 2);
    let column = widths.filter(|&width| width <= MAX_LOCATION_COLUMN).max().unwrap_or(4);
    let mut lines = Vec::new();
    for value in values {
        let source = value.origin.as_ref().map_or("default".to_owned(), |origin| {
            let mark = if is_uncommitted(origin, inspection) { " (not committed)" } else { "" };
            format!("{}:{}{mark}", origin.file, origin.line)
        });
        let source = match &value.nodes[..] {
            [] => source,
            nodes => format!("{source} on {}", names(nodes)),
        };
        let text = assignment(value);
        // A location that is too long for its column is indented less.
        let longest = source.split(' ').map(|word| word.chars().count()).max().unwrap_or_default();
        let column = column.min(WIDTH.saturating_sub(longest));
        if text.chars().count() + 2 <= column {
            lines.extend(wrapped(&format!("{text:column$}"), &source));
        } else {
            lines.extend(hanging("", 4, &text));
            lines.extend(wrapped(&" ".repeat(column), &source));
        }
        for remark in &value.notes {
            lines.extend(note("  ", remark));
        }
    }
    lines
}

fn files(found: &FileList, inspection: &Inspection) -> Vec<String> {
    let lines = found.files.iter().flat_map(|file| {
        let text = annotated(&file.path, file.problem.clone(), inspection);
        wrapped(&"  ".repeat(file.depth), &text)
    });
    let omitted =
        (found.omitted > 0).then(|| format!("and {}", counted(found.omitted, "more file")));
    lines.chain(omitted).collect()
}

fn unused_files(files: &[UnusedPath], inspection: &Inspection) -> Vec<String> {
    if files.is_empty() {
        return vec!["No unused files.".to_owned()];
    }
    let lines = files.iter().flat_map(|file| {
        let remark = file.hidden_by.as_ref().map(|by| format!("hidden by {by}"));
        hanging("", 4, &annotated(&file.path, remark, inspection))
    });
    lines.collect()
}

fn annotated(path: &str, remark: Option<String>, inspection: &Inspection) -> String {
    let is_edited = inspection.uncommitted.iter().any(|edited| edited == path);
    let remarks =
        Vec::from_iter(remark.into_iter().chain(is_edited.then(|| "not committed".into())));
    if remarks.is_empty() { path.to_owned() } else { format!("{path} ({})", remarks.join(", ")) }
}

fn wrapped(label: &str, text: &str) -> Vec<String> {
    hanging(label, label.chars().count(), text)
}

/// Breaks the text between words to fit the width, and indents all lines but the first.
fn hanging(label: &str, indent: usize, text: &str) -> Vec<String> {
    let mut lines = Vec::new();
    let mut line = label.to_owned();
    for (index, word) in text.split(' ').enumerate() {
        if index > 0 && line.chars().count() + 1 + word.chars().count() > WIDTH {
            lines.push(std::mem::replace(&mut line, " ".repeat(indent)));
        } else if index > 0 {
            line.push(' ');
        }
        line.push_str(word);
    }
    lines.push(line);
    lines.iter().map(|line| line.chars().map(printable_char).collect()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_text_is_wrapped_between_words_and_cannot_forge_lines() {
        let lines = wrapped("note: ", &format!("{}a\nb", "word ".repeat(30)));
        assert!(lines.iter().all(|line| line.chars().count() <= WIDTH && !line.contains('\n')));
        assert!(lines[0].ends_with(" word") && lines[1].starts_with("      word "), "{lines:?}");
    }
}
