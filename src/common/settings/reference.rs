//! Generates the tables of `docs/settings.md`, and the same reference for a terminal.

use crate::ClusterSettings;
use crate::declaration::{Declared, FormDescription, StanzaDeclaration};
use crate::stanzas::STANZAS;

/// A settings file for a new site, in which everything is commented out.
pub const EXAMPLE_FILE: &str = include_str!("ecconfigd.conf.example");

const WIDTH: usize = 80;
const OPTION_INDENT: usize = 2;
const DESCRIPTION_INDENT: usize = 6;

const INTRODUCTION: &str = r#"The settings of the whole cluster are in global/ecconfigd.conf. Edit and commit
it like any other file. To start, copy global/ecconfigd.conf.example.

  group "canary" { nodes = ( "mta1" "test-*" ) }
  rollout { waves = ( "canary" "50%" )  bake = 10m }
  rollout "west" { freeze = yes }
  approval { required = 1 }
  mail { to = ( "postmaster@example.com" ) }

A stanza with the name of a subcluster overrides the one without a name, option
by option. In a pattern, * matches any text, including slashes.
"#;

/// Returns a Markdown section for the top-level options, and one for each stanza.
pub fn reference() -> String {
    [ClusterSettings::DECLARATION].iter().chain(STANZAS).map(section).collect()
}

fn section(stanza: &StanzaDeclaration) -> String {
    let title = if stanza.keyword.is_empty() { "Top-level options" } else { stanza.keyword };
    let doc: Vec<&str> = stanza.doc.iter().map(|line| line.trim()).collect();
    let mut text = format!("\n## {title}\n\n{}\n\n", doc.join("\n"));
    text += "| option | values | default | description |\n|---|---|---|---|\n";
    for option in stanza.options {
        let FormDescription { values, default } = (option.describe)();
        text += &format!("| `{}` | {values} | {default} |{} |\n", option.name, option.doc.concat());
    }
    text
}

/// Returns the text of `eccfg help settings`.
pub fn help_page() -> String {
    let mut page = INTRODUCTION.to_owned();
    for stanza in STANZAS.iter().chain([&ClusterSettings::DECLARATION]) {
        page += "\n";
        page += &paragraph(&stanza.doc.concat(), 0);
        for option in stanza.options {
            let FormDescription { values, default } = (option.describe)();
            page += &paragraph(
                &format!("{} = {values} [default: {default}]", option.name),
                OPTION_INDENT,
            );
            page += &paragraph(&option.doc.concat(), DESCRIPTION_INDENT);
        }
    }
    page
}

/// Converts Markdown to indented lines of plain text.
fn paragraph(markdown: &str, indent: usize) -> String {
    let plain = without_links(markdown).replace('`', "");
    let mut lines: Vec<String> = Vec::new();
    for word in plain.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < WIDTH => line.extend([" ", word]),
            _ => lines.push(" ".repeat(indent) + word),
        }
    }
    lines.join("\n") + "\n"
}

/// Replaces each `[text](target)` with its text.
fn without_links(markdown: &str) -> String {
    let mut plain = String::new();
    let mut rest = markdown;
    while let Some((start, end)) = rest.split_once("](")
        && let Some((before, text)) = start.rsplit_once('[')
        && let Some((_target, after)) = end.split_once(')')
    {
        plain.extend([before, text]);
        rest = after;
    }
    plain + rest
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Settings;

    #[test]
    fn example_file_is_valid_once_it_is_uncommented() {
        let is_prose = |line: &str| line.starts_with("# ") && !line.starts_with("#  ");
        let lines = EXAMPLE_FILE.lines().filter(|line| !is_prose(line));
        let lines: Vec<&str> = lines.filter_map(|line| line.strip_prefix('#')).collect();
        let settings = Settings::parse(lines.join("\n").as_bytes()).unwrap();

        let rollout = settings.rollout.of("default");
        assert!(rollout.is_frozen);
        assert_eq!(rollout.waves.as_ref().unwrap().len(), 2);
        assert_eq!(rollout.bake, Some(600));
        assert_eq!(settings.approval.stanzas().count(), 1);
        assert_eq!(settings.receivers.len(), 2);
    }

    #[test]
    fn help_page_is_plain_text_with_a_valid_example() {
        Settings::parse(INTRODUCTION.split("\n\n").nth(1).unwrap().as_bytes()).unwrap();
        let page = help_page();
        assert!(page.contains("\n  bake = 0s to 1d [default: 30s, or 5m with waves]\n"), "{page}");
        assert!(page.lines().all(|line| line.len() <= WIDTH && !line.contains(".md")), "{page}");
    }
}
