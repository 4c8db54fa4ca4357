//! Checks the format of option values.

use ecconfigd_evaluate::options::{OptionSpec, ValueType, similar, specs};
use ecconfigd_momentum::config::{Code, Diagnostic, Value, Word};

use super::outline::is_reference;

/// The boolean keywords. The manuals document the first eight, and some default values use the last two.
const BOOLEANS: [&str; 10] =
    ["true", "false", "on", "off", "enabled", "disabled", "1", "0", "yes", "no"];

/// Words that the manuals show for an option, although they do not match its type.
const SPECIAL: [(&str, &str); 3] =
    [("adaptive_max_retries", "none"), ("default_binding", "suspend"), ("max_retries", "none")];

/// A manual that lists at least this many values is assumed to list them all.
const COMPLETE: usize = 3;

/// Checks a value against the option's type. `value` is `None` for a stanza.
pub(super) fn check(
    name: Word<'_>,
    value: Option<&Value<'_>>,
    spec: &OptionSpec,
) -> Option<Diagnostic> {
    let Value::Text(word) = value? else { return None };
    let is_special = SPECIAL.iter().any(|&(option, text)| option == spec.name && word.is(text));
    if is_special || is_interpolated(word.text) || word.is(spec.default) || word.is("auto") {
        return None;
    }
    let (is_valid, message, help) = match spec.value_type {
        ValueType::Boolean => {
            (is_one_of(word, &BOOLEANS), "must be a boolean", "use true or false".to_owned())
        }
        ValueType::Integer if spec.name == "port" || spec.name.ends_with("_port") => {
            let help = "use a number from 1 to 65535".to_owned();
            (word.text.parse::<u16>().is_ok(), "must be a port number", help)
        }
        // The types of module options are inferred from their defaults, which may happen to be whole numbers.
        ValueType::Integer if !spec.is_core() => {
            let is_number = is_integer(&word.text.replacen('.', "", 1));
            let is_switch = matches!(spec.default, "0" | "1") && is_one_of(word, &BOOLEANS);
            (is_number || is_switch, "must be a number", number_help(word.text, spec))
        }
        ValueType::Integer => {
            (is_integer(word.text), "must be an integer", number_help(word.text, spec))
        }
        ValueType::Octal => {
            let help = "use four octal digits, such as 0640".to_owned();
            (is_octal(word.text), "must be a file mode", help)
        }
        ValueType::Rate => {
            let help = "use NUMBER or NUMBER/SECONDS, such as 10/60".to_owned();
            (is_rate(word.text), "must be a rate", help)
        }
        ValueType::Word(words) => {
            (is_word(word, words), "has an invalid value", one_of_help(word.text, words))
        }
        // An option may refer to a stanza by its name.
        ValueType::Stanza if spec.is_core() => {
            let help = format!("use `{} \"...\" {{ }}`", name.text);
            (is_reference(spec), "is a stanza, not an option", help)
        }
        _ => return None,
    };
    if is_valid {
        return None;
    }
    let message = format!("{} {message}", name.text);
    Some(Diagnostic::warning(word.span, Code::InvalidValue, message).with_help(help))
}

/// Checks the value of `enabled`, which every module has.
pub(super) fn enabled(name: Word<'_>, value: Option<&Value<'_>>) -> Option<Diagnostic> {
    check(name, value, specs("enabled").iter().find(|spec| spec.value_type == ValueType::Boolean)?)
}

/// Whether the mail server may replace parts of the text, so that its format is unknown.
pub(super) fn is_interpolated(text: &str) -> bool {
    text.contains("%{") || text.contains('$')
}

/// The text, or the texts in a list.
pub(super) fn words<'v, 't>(value: &'v Value<'t>) -> impl Iterator<Item = Word<'t>> + 'v {
    let values = match value {
        Value::List(values, _) => values.as_slice(),
        value => std::slice::from_ref(value),
    };
    values.iter().filter_map(|value| match value {
        Value::Text(word) => Some(*word),
        _ => None,
    })
}

fn is_one_of(word: &Word<'_>, words: &[&str]) -> bool {
    words.iter().any(|known| word.is(known))
}

fn is_integer(text: &str) -> bool {
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    let (digits, radix) = match digits.strip_prefix("0x") {
        Some(hexadecimal) => (hexadecimal, 16),
        None => (digits, 10),
    };
    !digits.is_empty() && digits.chars().all(|digit| digit.is_digit(radix))
}

fn number_help(text: &str, spec: &OptionSpec) -> String {
    let without_unit = text.trim_end_matches(|c: char| c.is_ascii_alphabetic() || c == ' ');
    match spec.default {
        _ if is_integer(without_unit) => {
            "remove the unit, because only plain numbers are supported".to_owned()
        }
        "" => "use digits only".to_owned(),
        default => format!("use digits only, such as {default}"),
    }
}

fn is_octal(text: &str) -> bool {
    (1..=5).contains(&text.len()) && text.bytes().all(|byte| (b'0'..b'8').contains(&byte))
}

fn is_rate(text: &str) -> bool {
    let (count, seconds) = text.split_once('/').unwrap_or((text, "1"));
    let count = count.trim();
    let seconds = seconds.trim();
    is_integer(count) && seconds.parse::<u64>().is_ok_and(|seconds| seconds > 0 || count == "0")
}

/// Whether the word is one of `words` or a synonym. A manual that lists only two values may have omitted a third, so
/// in that case only likely typos are rejected.
fn is_word(word: &Word<'_>, words: &[&'static str]) -> bool {
    let is_listed = |others: &[&str]| words.iter().any(|known| others.contains(known));
    let yes = ["true", "yes", "on"];
    let no = ["false", "no", "off", "none"];
    let means_true = is_one_of(word, &["true", "on", "enabled", "1", "yes"]);
    let means_false = is_one_of(word, &["false", "off", "disabled", "0", "no", "none"]);
    is_one_of(word, words)
        || means_true && is_listed(&yes)
        || means_false && is_listed(&no)
        || words.len() < COMPLETE && similar(word.text, words.iter().copied()).is_none()
}

fn one_of_help(text: &str, words: &[&'static str]) -> String {
    match similar(text, words.iter().copied()) {
        Some(suggestion) => format!("did you mean {suggestion:?}?"),
        None => format!("expected one of {}", words.join(", ")),
    }
}
