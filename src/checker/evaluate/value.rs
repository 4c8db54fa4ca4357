//! The values of options.

use std::collections::BTreeMap;
use std::fmt;

use super::Location;
use super::source::{ItemKind, Source};
use crate::options::{ValueType, specs};

/// A value, a list item or the value of a dictionary entry. `Display` formats it on one line and does not mask it.
#[derive(Clone, Copy)]
pub struct SettingValue<'c> {
    pub(super) file: &'c str,
    pub(super) source: &'c Source,
    pub(super) item: u32,
}

impl<'c> SettingValue<'c> {
    /// The text without quotation marks, or `None` for a list or dictionary.
    pub fn text(self) -> Option<&'c str> {
        (self.kind() == ItemKind::Text).then(|| self.source.text(self.item))
    }

    /// The value as a boolean, in any of its spellings.
    pub fn as_bool(self) -> Option<bool> {
        boolean(self.text()?)
    }

    /// Whether this is `( ... )`.
    pub fn is_list(self) -> bool {
        self.kind() == ItemKind::List
    }

    /// The items of a list. A text counts as a list of itself, and a dictionary has no items.
    pub fn items(self) -> impl Iterator<Item = Self> {
        let items = self.source.parts(self.item).take_while(move |_| self.is_list());
        let itself = self.text().is_some().then_some(self);
        itself.into_iter().chain(items.map(move |item| Self { item, ..self }))
    }

    /// The keys and values of a dictionary, in text order.
    pub fn entries(self) -> impl Iterator<Item = (&'c str, Self)> {
        let keys = self.source.parts(self.item).take_while(move |_| !self.is_list());
        keys.map(move |key| (self.source.text(key), Self { item: key + 1, ..self }))
    }

    /// Where the value is written, including its quotation marks or brackets.
    pub fn location(self) -> Location<'c> {
        Location::of(self.file, self.source, self.item)
    }

    /// The value in a form for comparisons, with dictionary entries sorted by key. The name `option` determines the
    /// type of a text. It is empty for the parts of a list or dictionary, which have no documented type.
    pub(super) fn normalized(self, option: &str) -> String {
        match self.text() {
            Some(text) => normalize(option, text),
            None if self.is_list() => {
                format!(
                    "( {})",
                    self.items().map(|item| item.normalized("") + " ").collect::<String>()
                )
            }
            None => {
                let entries: BTreeMap<_, _> = self.entries().collect();
                let entries = entries
                    .iter()
                    .map(|(key, value)| format!("{key:?} = {} ", value.normalized("")));
                format!("[ {}]", entries.collect::<String>())
            }
        }
    }

    fn kind(self) -> ItemKind {
        self.source.item(self.item).kind
    }
}

/// Gives equivalent spellings of a value of `option` one form, as [`super::Setting::normalized`] does. For example,
/// `yes` becomes `true`, and the rate `10/1` becomes `10`. All but booleans and numbers are quoted.
pub fn normalize(option: &str, text: &str) -> String {
    let value_type = specs(option).first().map_or(ValueType::Unknown, |spec| spec.value_type);
    let is_number = text.parse::<i64>().is_ok();
    match (value_type, boolean(text)) {
        (ValueType::Boolean, Some(value)) => value.to_string(),
        (ValueType::Word(words), Some(value)) if words.contains(&"true") => value.to_string(),
        // For any other option, `0` and `1` are numbers and not booleans.
        _ if is_number => text.to_owned(),
        (_, Some(value)) => value.to_string(),
        (ValueType::Rate, _) => match text.strip_suffix("/1") {
            Some(count) if count.parse::<i64>().is_ok() => count.to_owned(),
            _ => format!("{text:?}"),
        },
        (ValueType::Word(_) | ValueType::OpenWord(_), _) => {
            format!("{:?}", text.to_ascii_lowercase())
        }
        _ => format!("{text:?}"),
    }
}

fn boolean(text: &str) -> Option<bool> {
    let is_one_of = |words: [&str; 5]| words.iter().any(|word| word.eq_ignore_ascii_case(text));
    if is_one_of(["true", "on", "enabled", "yes", "1"]) {
        Some(true)
    } else {
        is_one_of(["false", "off", "disabled", "no", "0"]).then_some(false)
    }
}

impl fmt::Display for SettingValue<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.text() {
            Some(text) if text.parse::<i64>().is_ok() || boolean(text).is_some() => {
                f.write_str(text)
            }
            Some(text) => write!(f, "\"{}\"", text.replace('\n', "\\n").replace('\r', "\\r")),
            None if self.is_list() => {
                f.write_str("( ")?;
                self.items().try_for_each(|item| write!(f, "{item} "))?;
                f.write_str(")")
            }
            None => {
                f.write_str("[ ")?;
                self.entries().try_for_each(|(key, value)| write!(f, "{key} = {value} "))?;
                f.write_str("]")
            }
        }
    }
}
