//! Edits the settings file for `eccfg freeze` and `eccfg unfreeze`, and keeps the rest of it as it is.

use std::ops::Range;

use ecconfigd_momentum::config::{Stanza, parse_strict};

use crate::{InvalidSettings, Settings};

/// Returns the file with rollouts frozen for a reason, or without one, unfrozen. With no `subcluster` that applies to
/// all of them, so their own settings for it are removed.
///
/// # Errors
/// If the file is invalid, because it is then not clear where its stanzas end.
pub fn with_freeze(
    text: &str,
    subcluster: Option<&str>,
    reason: Option<&str>,
) -> Result<String, InvalidSettings> {
    Settings::parse(text.as_bytes())?;
    let mut text = text.to_owned();
    while let Some(range) = find_option(&text, subcluster) {
        text.replace_range(with_space_before(&text, range), "");
    }

    let is_inherited = Settings::parse(text.as_bytes())?.rollout.all.is_frozen;
    let options = match reason {
        // The syntax has no escape for a quotation mark that every parser agrees on.
        Some(reason) => {
            let reason = reason.replace('"', "'").replace('\\', "/");
            format!("\n  freeze = yes\n  freeze_reason = \"{reason}\"")
        }
        None if is_inherited => "\n  freeze = no".to_owned(),
        None => return Ok(text),
    };
    let syntax = parse_strict(&text);
    let stanza = syntax.scope.stanzas("rollout").find(|stanza| name_of(stanza) == subcluster);
    match stanza.map(|stanza| stanza.span.end - 1) {
        Some(brace) => {
            let end = text[..brace].trim_end().len();
            text.replace_range(end..brace, &format!("{options}\n"));
        }
        None => {
            let name = subcluster.map(|name| format!(" \"{name}\"")).unwrap_or_default();
            let separator = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };
            text += &format!("{separator}rollout{name} {{{options}\n}}\n");
        }
    }
    Ok(text)
}

fn name_of<'t>(stanza: &Stanza<'t>) -> Option<&'t str> {
    stanza.argument.map(|argument| argument.text)
}

/// The place of an option for the freeze in the stanza of `subcluster`, or without one, in any stanza.
fn find_option(text: &str, subcluster: Option<&str>) -> Option<Range<usize>> {
    let syntax = parse_strict(text);
    let stanzas = syntax.scope.stanzas("rollout");
    let mut selected =
        stanzas.filter(|stanza| subcluster.is_none() || name_of(stanza) == subcluster);
    let option = selected.find_map(|stanza| {
        stanza.body.options("freeze").chain(stanza.body.options("freeze_reason")).next()
    })?;
    Some(option.name.span.start..option.value.span().end)
}

/// Extends a range over the indentation before it, and over its line if it has one to itself.
fn with_space_before(text: &str, range: Range<usize>) -> Range<usize> {
    let before = text[..range.start].trim_end_matches([' ', '\t']);
    let has_own_line = before.ends_with('\n') && text[range.end..].starts_with('\n');
    before.len()..range.end + usize::from(has_own_line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn freeze_and_unfreeze_leave_the_rest_of_the_file_alone() {
        let file = "# Waves\nrollout {\n  bake = 1s # short\n}\n";
        let frozen = with_freeze(file, None, Some("the \"sale\"")).unwrap();
        let options = "  freeze = yes\n  freeze_reason = \"the 'sale'\"\n";
        assert_eq!(frozen, format!("# Waves\nrollout {{\n  bake = 1s # short\n{options}}}\n"));
        assert_eq!(with_freeze(&frozen, None, None).unwrap(), file);
        assert!(with_freeze("rollout {", None, None).is_err());
    }

    #[test]
    fn any_sequence_of_commands_has_the_requested_effect() {
        let commands =
            [None, Some("west")].map(|name| [(name, None), (name, Some("sale"))]).concat();
        for file in
            ["", "# none", "rollout { freeze = yes }", "rollout west { freeze = no bake = 1s }"]
        {
            let mut texts = vec![file.to_owned()];
            for _ in 0..3 {
                let mut next = Vec::new();
                for (text, &(name, reason)) in texts
                    .iter()
                    .flat_map(|text| commands.iter().map(move |command| (text, command)))
                {
                    let after = with_freeze(text, name, reason).unwrap();
                    let is_frozen = |text: &str, name| {
                        Settings::parse(text.as_bytes()).unwrap().rollout.of(name).is_frozen
                    };
                    let east =
                        if name.is_none() { reason.is_some() } else { is_frozen(text, "east") };
                    assert_eq!(
                        (is_frozen(&after, "west"), is_frozen(&after, "east")),
                        (reason.is_some(), east),
                        "{after}"
                    );
                    next.push(after);
                }
                texts = next;
            }
        }
    }
}
