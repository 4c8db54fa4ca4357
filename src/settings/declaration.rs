//! Generates a stanza's type, parser and reference documentation from a single declaration.

use std::sync::Arc;

use ecconfigd_base::time::{format_duration, parse_duration};
use ecconfigd_momentum::config::{Code, Diagnostic, OptionAssignment, Span, Value};

/// Declares a struct whose fields are the options of a stanza, each as `"option" => field: Type = form`. The doc
/// comments are also used in the reference documentation.
macro_rules! stanza {
    (
        $(#[doc = $doc:literal])+
        $keyword:literal => $name:ident {
            $($(#[doc = $meaning:literal])+ $option:literal => $field:ident: $type:ty = $form:expr,)+
        }
    ) => {
        $(#[doc = $doc])+
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct $name {
            $($(#[doc = $meaning])+ pub $field: $type,)+
        }

        impl Default for $name {
            fn default() -> Self {
                Self { $($field: $form.default_value(),)+ }
            }
        }

        impl Declared for $name {
            const DECLARATION: StanzaDeclaration = StanzaDeclaration {
                keyword: $keyword,
                doc: &[$($doc),+],
                options: &[$(OptionDeclaration {
                    name: $option,
                    doc: &[$($meaning),+],
                    describe: || $form.describe(),
                }),+],
            };

            fn set(&mut self, option: &OptionAssignment<'_>) -> Result<(), Diagnostic> {
                $(if option.name.is($option) {
                    self.$field = $form.read(option)?;
                })+
                Ok(())
            }
        }
    };
}
pub(crate) use stanza;

/// A type declared with [`stanza!`].
pub(crate) trait Declared: Clone + Default {
    const DECLARATION: StanzaDeclaration;

    /// Parses and stores the value of a declared option.
    fn set(&mut self, option: &OptionAssignment<'_>) -> Result<(), Diagnostic>;
}

pub(crate) struct StanzaDeclaration {
    /// The stanza's keyword, or an empty string for the top-level options.
    pub keyword: &'static str,
    pub doc: &'static [&'static str],
    pub options: &'static [OptionDeclaration],
}

impl StanzaDeclaration {
    pub fn option(&self, name: &str) -> Option<&'static str> {
        self.options.iter().map(|option| option.name).find(|it| it.eq_ignore_ascii_case(name))
    }
}

pub(crate) struct OptionDeclaration {
    pub name: &'static str,
    pub doc: &'static [&'static str],
    pub describe: fn() -> [String; 2],
}

/// The values that an option accepts, and its default.
pub(crate) trait ValueForm {
    type Value;

    fn default_value(&self) -> Self::Value;

    fn read(&self, option: &OptionAssignment<'_>) -> Result<Self::Value, Diagnostic>;

    /// The accepted values and the default, in Markdown.
    fn describe(&self) -> [String; 2];
}

/// A choice of keywords. Holds each keyword with its value, followed by the default value.
pub(crate) struct OneOf<T: 'static>(pub &'static [(&'static str, T)], pub T);

impl<T: Copy + PartialEq> ValueForm for OneOf<T> {
    type Value = T;

    fn default_value(&self) -> T {
        self.1
    }

    fn read(&self, option: &OptionAssignment<'_>) -> Result<T, Diagnostic> {
        let found = self.0.iter().find(|(word, _)| text(&option.value) == Some(*word));
        found.map(|(_, value)| *value).ok_or_else(|| {
            let words: Vec<&str> = self.0.iter().map(|(word, _)| *word).collect();
            expected(option, &format!("one of {}", words.join(", ")))
                .with_help(format!("for example, `{} = {}`", option.name.text, words[0]))
        })
    }

    fn describe(&self) -> [String; 2] {
        let quoted = |(word, _): &(&str, T)| format!("`{word}`");
        let default = self.0.iter().filter(|(_, value)| *value == self.1).map(quoted).collect();
        [self.0.iter().map(quoted).collect::<Vec<_>>().join(", "), default]
    }
}

/// An integer in an inclusive range.
pub(crate) struct Integer {
    pub from: u32,
    pub to: u32,
    pub default: u32,
}

impl ValueForm for Integer {
    type Value = u32;

    fn default_value(&self) -> u32 {
        self.default
    }

    fn read(&self, option: &OptionAssignment<'_>) -> Result<u32, Diagnostic> {
        let Self { from, to, default } = *self;
        let number = text(&option.value).and_then(|text| text.parse().ok());
        number.filter(|number| (from..=to).contains(number)).ok_or_else(|| {
            expected(option, &format!("a number from {from} to {to}"))
                .with_help(format!("for example, `{} = {default}`", option.name.text))
        })
    }

    fn describe(&self) -> [String; 2] {
        [format!("{} to {}", self.from, self.to), self.default.to_string()]
    }
}

/// A duration in an inclusive range. The value and all fields are in seconds.
pub(crate) struct Seconds {
    pub from: u32,
    pub to: u32,
    pub default: u32,
}

impl ValueForm for Seconds {
    type Value = u32;

    fn default_value(&self) -> u32 {
        self.default
    }

    fn read(&self, option: &OptionAssignment<'_>) -> Result<u32, Diagnostic> {
        let limits = self.from.into()..=self.to.into();
        let seconds = text(&option.value).and_then(|text| parse_duration(text, limits).ok());
        seconds.and_then(|seconds| seconds.try_into().ok()).ok_or_else(|| {
            let [range, default] = self.describe();
            expected(option, &format!("a duration from {range}"))
                .with_help(format!("for example, `{} = {default}`", option.name.text))
        })
    }

    fn describe(&self) -> [String; 2] {
        let from = format_duration(self.from.into());
        let to = format_duration(self.to.into());
        [format!("{from} to {to}"), format_duration(self.default.into())]
    }
}

/// An optional string. Holds its parser and a description of the accepted values.
pub(crate) struct StringOf<T>(pub fn(&str) -> Option<T>, pub &'static str);

impl<T> ValueForm for StringOf<T> {
    type Value = Option<T>;

    fn default_value(&self) -> Option<T> {
        None
    }

    fn read(&self, option: &OptionAssignment<'_>) -> Result<Option<T>, Diagnostic> {
        text(&option.value).and_then(self.0).map(Some).ok_or_else(|| expected(option, self.1))
    }

    fn describe(&self) -> [String; 2] {
        [self.1.to_owned(), "not set".to_owned()]
    }
}

/// A list. Holds the item parser, a description of the accepted items, and the default (no items or all of them).
/// Lists are reference-counted, because each per-subcluster stanza starts as a copy of the cluster-wide one.
pub(crate) struct ListOf<T: 'static>(pub fn(&str) -> Option<T>, pub &'static str, pub &'static [T]);

impl<T: Clone> ValueForm for ListOf<T> {
    type Value = Arc<[T]>;

    fn default_value(&self) -> Arc<[T]> {
        self.2.into()
    }

    fn read(&self, option: &OptionAssignment<'_>) -> Result<Arc<[T]>, Diagnostic> {
        let name = option.name.text;
        let Value::List(values, _) = &option.value else {
            let help = format!("for example, `{name} = ( \"a\" \"b\" )`");
            return Err(expected(option, "a list of strings").with_help(help));
        };
        let item = |value: &Value<'_>| {
            let wrong = || invalid(value.span(), format!("{name} must be a list of {}", self.1));
            text(value).and_then(self.0).ok_or_else(wrong)
        };
        values.iter().map(item).collect()
    }

    fn describe(&self) -> [String; 2] {
        [
            format!("a list of {}", self.1),
            if self.2.is_empty() { "empty" } else { "all" }.to_owned(),
        ]
    }
}

pub(crate) fn text<'t>(value: &Value<'t>) -> Option<&'t str> {
    match value {
        Value::Text(word) => Some(word.text),
        _ => None,
    }
}

fn expected(option: &OptionAssignment<'_>, what: &str) -> Diagnostic {
    invalid(option.value.span(), format!("{} must be {what}", option.name.text))
}

pub(crate) fn invalid(span: Span, message: impl Into<String>) -> Diagnostic {
    Diagnostic::error(span, Code::InvalidSetting, message)
}
