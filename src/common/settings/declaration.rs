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
        self.options.iter().map(|option| option.name).find(|known| known.eq_ignore_ascii_case(name))
    }
}

pub(crate) struct OptionDeclaration {
    pub name: &'static str,
    pub doc: &'static [&'static str],
    pub describe: fn() -> FormDescription,
}

/// The accepted values and the default of an option, in Markdown.
pub(crate) struct FormDescription {
    pub values: String,
    pub default: String,
}

/// The values that an option accepts, and its default.
pub(crate) trait ValueForm {
    type Value;

    fn default_value(&self) -> Self::Value;

    fn read(&self, option: &OptionAssignment<'_>) -> Result<Self::Value, Diagnostic>;

    fn describe(&self) -> FormDescription;
}

/// A choice of keywords, each with its value.
pub(crate) struct OneOf<T: 'static> {
    pub choices: &'static [(&'static str, T)],
    pub default: T,
}

impl<T: Copy + PartialEq> ValueForm for OneOf<T> {
    type Value = T;

    fn default_value(&self) -> T {
        self.default
    }

    fn read(&self, option: &OptionAssignment<'_>) -> Result<T, Diagnostic> {
        let found = self.choices.iter().find(|(word, _)| text(&option.value) == Some(*word));
        found.map(|(_, value)| *value).ok_or_else(|| {
            let words: Vec<&str> = self.choices.iter().map(|(word, _)| *word).collect();
            expected(option, &format!("one of {}", words.join(", ")))
                .with_help(format!("for example, `{} = {}`", option.name.text, words[0]))
        })
    }

    fn describe(&self) -> FormDescription {
        let quoted = |(word, _): &(&str, T)| format!("`{word}`");
        let default =
            self.choices.iter().filter(|(_, value)| *value == self.default).map(quoted).collect();
        let keywords: Vec<_> = self.choices.iter().map(quoted).collect();
        FormDescription { values: keywords.join(", "), default }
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

    fn describe(&self) -> FormDescription {
        FormDescription {
            values: format!("{} to {}", self.from, self.to),
            default: self.default.to_string(),
        }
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
            let FormDescription { values: range, default } = self.describe();
            expected(option, &format!("a duration from {range}"))
                .with_help(format!("for example, `{} = {default}`", option.name.text))
        })
    }

    fn describe(&self) -> FormDescription {
        let from = format_duration(self.from.into());
        let to = format_duration(self.to.into());
        FormDescription {
            values: format!("{from} to {to}"),
            default: format_duration(self.default.into()),
        }
    }
}

/// A value whose default depends on other options, so that it matters whether it is set.
pub(crate) struct Optional<F> {
    pub form: F,
    /// Describes what applies if the option is not set.
    pub default_text: &'static str,
}

impl<F: ValueForm> ValueForm for Optional<F> {
    type Value = Option<F::Value>;

    fn default_value(&self) -> Self::Value {
        None
    }

    fn read(&self, option: &OptionAssignment<'_>) -> Result<Self::Value, Diagnostic> {
        self.form.read(option).map(Some)
    }

    fn describe(&self) -> FormDescription {
        FormDescription { default: self.default_text.to_owned(), ..self.form.describe() }
    }
}

/// An optional string.
pub(crate) struct StringOf<T> {
    pub parse: fn(&str) -> Option<T>,
    /// Describes the accepted values.
    pub expected: &'static str,
}

impl<T> ValueForm for StringOf<T> {
    type Value = Option<T>;

    fn default_value(&self) -> Option<T> {
        None
    }

    fn read(&self, option: &OptionAssignment<'_>) -> Result<Option<T>, Diagnostic> {
        let value = text(&option.value).and_then(self.parse);
        value.map(Some).ok_or_else(|| expected(option, self.expected))
    }

    fn describe(&self) -> FormDescription {
        FormDescription { values: self.expected.to_owned(), default: "not set".to_owned() }
    }
}

/// A list. It is reference-counted, because each per-subcluster stanza starts as a copy of the cluster-wide one.
pub(crate) struct ListOf<T: 'static> {
    pub parse: fn(&str) -> Option<T>,
    /// Describes the accepted items.
    pub expected: &'static str,
    pub default: &'static [T],
    /// Describes `default`.
    pub default_text: &'static str,
}

impl<T: Clone> ValueForm for ListOf<T> {
    type Value = Arc<[T]>;

    fn default_value(&self) -> Arc<[T]> {
        self.default.into()
    }

    fn read(&self, option: &OptionAssignment<'_>) -> Result<Arc<[T]>, Diagnostic> {
        let name = option.name.text;
        let Value::List(values, _) = &option.value else {
            let help = format!("for example, `{name} = ( \"a\" \"b\" )`");
            return Err(expected(option, "a list of strings").with_help(help));
        };
        let item = |value: &Value<'_>| {
            let wrong =
                || invalid(value.span(), format!("{name} must be a list of {}", self.expected));
            text(value).and_then(self.parse).ok_or_else(wrong)
        };
        values.iter().map(item).collect()
    }

    fn describe(&self) -> FormDescription {
        FormDescription {
            values: format!("a list of {}", self.expected),
            default: self.default_text.to_owned(),
        }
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
