//! Keeps secrets out of the doctor's results. Before the migration, the node's passwords are in ordinary files.

use std::fs;

use ecconfigd_client::Redactor;
use ecconfigd_evaluate::options::specs;
use ecconfigd_momentum::masking::{MASK, masked_ranges};
use ecconfigd_validation::Files;

use crate::Context;
use crate::node::live_files::{LiveFiles, read_bounded};
use crate::redaction::redactor;

/// Larger files are data, and are not searched for passwords.
const MAX_SEARCHED_BYTES: u64 = 4 << 20;
/// A longer number may be a PIN or an account.
const MAX_PLAIN_DIGITS: usize = 5;
const BOOLEANS: [&str; 8] = ["true", "false", "on", "off", "yes", "no", "enabled", "disabled"];

/// Recognizes the node's secrets, and the passwords and keys in its other files, wherever they appear.
pub struct Masker {
    secrets: Redactor,
    passwords: Redactor,
}

impl Masker {
    /// Collects what to mask: the node's secrets, and the passwords in `environment`, cluster.boot and the live
    /// files.
    pub fn new(context: Context<'_>, live: Option<&LiveFiles>) -> Self {
        let mut files = vec![context.layout.environment(), context.layout.cluster_boot()];
        if let Some(live) = live {
            files.extend(live.paths().iter().map(|path| live.locate(path)));
        }
        files.retain(|file| {
            fs::metadata(file).is_ok_and(|metadata| metadata.len() <= MAX_SEARCHED_BYTES)
        });
        let mut passwords = Vec::new();
        // The mail server cannot quote a file that its user cannot read.
        for content in files.iter().filter_map(|file| read_bounded(file).ok()) {
            passwords
                .extend(masked_ranges(&content).into_iter().map(|range| content[range].to_vec()));
        }
        Self { secrets: redactor(context), passwords: Redactor::new(&passwords, &[]) }
    }

    pub fn mask(&self, text: &str) -> String {
        let without_secrets = self.secrets.redact_secrets(text.as_bytes());
        String::from_utf8_lossy(&self.passwords.redact(&without_secrets)).into_owned()
    }

    /// Keeps only the layout of a configuration, with its documented names, small numbers and booleans. Any other value
    /// could be a credential of a module that nobody has documented.
    pub fn mask_configuration(&self, text: &str) -> String {
        keep_layout(&self.mask(text))
    }
}

/// Masks the arguments of a command line in its output, except for the names of options and paths.
pub fn mask_arguments(line: &str, output: &[u8]) -> Vec<u8> {
    let words =
        line.split(|letter: char| letter.is_whitespace() || "'\";|&".contains(letter)).skip(1);
    // A credential has a digit or a separator. Plain words are left, because the output would be unreadable.
    let may_be_secret = |word: &&str| {
        let is_name = word.starts_with(['-', '/']) && !word.contains([':', '=']);
        !is_name && word.contains(|letter: char| letter.is_ascii_digit() || ":=@".contains(letter))
    };
    let arguments: Vec<Vec<u8>> = words.filter(may_be_secret).map(Vec::from).collect();
    Redactor::new(&arguments, &[]).redact_secrets(output)
}

/// Replaces each quoted string and each word that is not [public](is_public_word) with [`MASK`]. White space and
/// punctuation stay.
fn keep_layout(text: &str) -> String {
    let is_syntax = |letter: char| letter.is_ascii_whitespace() || "{}()[]=,\"".contains(letter);
    let mut kept = String::new();
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let length = if first == '"' {
            kept += &format!("\"{MASK}\"");
            string_length(rest)
        } else if is_syntax(first) {
            kept.push(first);
            1
        } else {
            let word = rest.split(is_syntax).next().unwrap_or(rest);
            kept += if is_public_word(word) { word } else { MASK };
            word.len()
        };
        rest = &rest[length..];
    }
    kept
}

/// The length of the string at the start of `text`, with its quotation marks. An unterminated one takes all the rest.
fn string_length(text: &str) -> usize {
    let mut letters = text.char_indices().skip(1);
    while let Some((index, letter)) = letters.next() {
        match letter {
            '\\' => {
                // An escaped quotation mark does not end the string.
                letters.next();
            }
            '"' => return index + 1,
            _ => {}
        }
    }
    text.len()
}

fn is_public_word(word: &str) -> bool {
    let is_small_number = word.len() <= MAX_PLAIN_DIGITS && word.parse::<i32>().is_ok();
    is_small_number
        || BOOLEANS.iter().any(|boolean| boolean.eq_ignore_ascii_case(word))
        || !specs(word).is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn layout_keeps_names_and_small_numbers_and_no_other_value() {
        let text = "Domain \"a.test\" {\n  Max_Retries = 4\n  x = ( \"Domain \\\" 7\" é-1 1234567 on )\n}\ny = \"open";
        let expected = "Domain \"#\" {\n  Max_Retries = 4\n  # = ( \"#\" # # on )\n}\n# = \"#\"";
        assert_eq!(keep_layout(text), expected.replace('#', MASK));
    }
}
