//! Generates the tables of `docs/settings.md`.

use crate::ClusterSettings;
use crate::declaration::{Declared, StanzaDeclaration};
use crate::stanzas::STANZAS;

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
        let [values, default] = (option.describe)();
        text += &format!("| `{}` | {values} | {default} |{} |\n", option.name, option.doc.concat());
    }
    text
}
