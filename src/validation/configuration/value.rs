//! The form of values.

use ecconfigd_momentum::config::{Code, Diagnostic, Value, Word};

use super::outline::is_reference;
use crate::options::{Fact, Form, similar};

/// The manuals write the first eight, and some defaults the others.
const BOOLEANS: [&str; 10] =
    ["true", "false", "on", "off", "enabled", "disabled", "1", "0", "yes", "no"];

/// With so many words, a manual lists them all.
const COMPLETE: usize = 3;

/// What is wrong with the form of a value. `None` stands for a stanza, and for what is certainly right.
pub(super) fn fault(name: Word<'_>, value: Option<&Value<'_>>, fact: &Fact) -> Option<Diagnostic> {
    let Some(Value::Text(word)) = value else { return None };
    // The mail server may replace parts of the text.
    if word.text.contains(['%', '$']) || word.is(fact.default) || word.is("auto") {
        return None;
    }
    let (is_right, message, help) = match fact.form {
        Form::Boolean => (
            is_one_of(word, &BOOLEANS),
            "is either true or false",
            "write true or false".to_owned(),
        ),
        Form::Integer => (is_integer(word.text), "needs a whole number", number(word.text, fact)),
        Form::Octal => {
            let help = "write four digits from 0 to 7, such as 0640".to_owned();
            (is_octal(word.text), "needs the permissions of a file", help)
        }
        Form::Rate => {
            let help = "write NUMBER or NUMBER/SECONDS, such as 10/60".to_owned();
            (is_rate(word.text), "needs a rate", help)
        }
        Form::Word(words) => {
            (is_word(word, words), "cannot have this value", one_of(word.text, words))
        }
        // An option may refer to a stanza by its name.
        Form::Stanza => {
            let help = format!("write {} \"...\" {{ }}", name.text);
            (is_reference(fact), "is a stanza, and has no value", help)
        }
        _ => return None,
    };
    let warning = || {
        let message = format!("{} {message}", name.text);
        Diagnostic::warning(word.span, Code::InvalidValue, message).with_help(help)
    };
    (!is_right).then(warning)
}

fn is_one_of(word: &Word<'_>, words: &[&str]) -> bool {
    words.iter().any(|known| word.is(known))
}

fn is_integer(text: &str) -> bool {
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    let hexadecimal = digits.strip_prefix("0x").filter(|digits| !digits.is_empty());
    hexadecimal.map_or_else(
        || !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit()),
        |digits| digits.bytes().all(|byte| byte.is_ascii_hexdigit()),
    )
}

fn number(text: &str, fact: &Fact) -> String {
    let without_unit = text.trim_end_matches(|c: char| c.is_ascii_alphabetic() || c == ' ');
    match fact.default {
        _ if is_integer(without_unit) => "write it in digits only; no unit can be given".to_owned(),
        "" => "write it in digits".to_owned(),
        default => format!("write it in digits, such as {default}"),
    }
}

fn is_octal(text: &str) -> bool {
    (1..=5).contains(&text.len()) && text.bytes().all(|byte| (b'0'..b'8').contains(&byte))
}

fn is_rate(text: &str) -> bool {
    let (count, seconds) = text.split_once('/').unwrap_or((text, "1"));
    is_integer(count.trim()) && is_integer(seconds.trim())
}

/// Whether the word is one of these, or says the same. A manual that lists two words may have left out a
/// third, so only a slip is wrong then.
fn is_word(word: &Word<'_>, words: &[&'static str]) -> bool {
    let is_listed = |others: &[&str]| words.iter().any(|known| others.contains(known));
    let (yes, no) = (["true", "yes", "on"], ["false", "no", "off", "none"]);
    let says_yes = is_one_of(word, &["true", "on", "enabled", "1", "yes"]);
    let says_no = is_one_of(word, &["false", "off", "disabled", "0", "no", "none"]);
    is_one_of(word, words)
        || says_yes && is_listed(&yes)
        || says_no && is_listed(&no)
        || words.len() < COMPLETE && similar(word.text, words.iter().copied()).is_none()
}

fn one_of(text: &str, words: &[&'static str]) -> String {
    match similar(text, words.iter().copied()) {
        Some(meant) => format!("did you mean {meant:?}?"),
        None => format!("write one of: {}", words.join(", ")),
    }
}
