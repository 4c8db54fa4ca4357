//! `ecconfigd.conf` in the subcluster `global`: what administrators have decided for the whole cluster. It
//! has the syntax of the mail server's files.
//!
//! [`STANZAS`] and [`OPTIONS`] have everything that may stand there. A new stanza or option needs a line there, and a function
//! that reads its values, such as [`Policy::read`](super::Policy::read).

use ecconfigd_momentum::config::{
    Assignment, Code, Diagnostic, ParseError, Scope, Span, Stanza, Statement, Value, Word, decode,
    parse,
};

use super::access_settings::network;
use super::commit_rules::check_rules;
use super::notification_settings::{MAIL, WEBHOOK, check_receivers};
use super::options::similar;
use super::rollout_settings::{MAX_BAKE, check_waves};

/// Where the file stands in a working copy.
pub const SETTINGS_FILE: &str = "global/ecconfigd.conf";

/// What an option takes.
pub(super) enum SettingForm {
    /// One of these words.
    OneOf(&'static [&'static str]),
    /// `( "a" "b" )`
    List,
    /// One text that this function accepts, and what it is.
    Text(fn(&str) -> bool, &'static str),
    /// A list of texts that this function accepts, and what they are.
    ListOf(fn(&str) -> bool, &'static str),
    /// A whole number within these limits, and an example.
    Number { from: u64, to: u64, example: u64 },
}

/// A stanza with its options. A stanza with the name of a subcluster holds for that one.
struct StanzaForm {
    name: &'static str,
    options: &'static [(&'static str, SettingForm)],
}

const ACTION: SettingForm = SettingForm::OneOf(&["refuse", "warn", "off"]);
pub(super) const NETWORKS: SettingForm = SettingForm::ListOf(
    |text| network(text).is_some(),
    "addresses and networks, such as \"192.0.2.0/24\"",
);
const DRIFT: SettingForm = SettingForm::OneOf(&["report", "restore"]);

/// All stanzas.
const STANZAS: &[StanzaForm] = &[
    StanzaForm {
        name: "validation",
        options: &[
            ("errors", ACTION),
            ("warnings", ACTION),
            ("ignore", SettingForm::List),
            ("allow_unknown", SettingForm::List),
            ("node_local", SettingForm::List),
        ],
    },
    StanzaForm {
        name: "nodes",
        options: &[
            ("confirm", SettingForm::Number { from: 1, to: 600, example: 60 }),
            ("drift", DRIFT),
            ("restore_after", SettingForm::Number { from: 0, to: 86_400, example: 300 }),
        ],
    },
    StanzaForm {
        name: "rollout",
        options: &[
            ("waves", SettingForm::List),
            ("bake", SettingForm::Number { from: 0, to: MAX_BAKE as u64, example: 300 }),
            ("max_failed", SettingForm::Number { from: 0, to: 20_000, example: 0 }),
            ("at_once", SettingForm::Number { from: 1, to: 20_000, example: 20 }),
            ("on_failure", SettingForm::OneOf(&["back", "stop"])),
            ("freeze", SettingForm::OneOf(&["yes", "no"])),
        ],
    },
    StanzaForm { name: "group", options: &[("nodes", SettingForm::List)] },
    StanzaForm {
        name: "approval",
        options: &[
            ("required", SettingForm::Number { from: 0, to: 10, example: 1 }),
            ("paths", SettingForm::List),
        ],
    },
    StanzaForm { name: "writers", options: &[("accounts", SettingForm::List)] },
    StanzaForm { name: "webhook", options: WEBHOOK },
    StanzaForm { name: "mail", options: MAIL },
    StanzaForm { name: "metrics", options: &[("allow", NETWORKS)] },
    StanzaForm { name: "signer", options: &[("keys", SettingForm::List)] },
];

/// The options that stand outside of stanzas. They hold for the whole cluster.
const OPTIONS: &[(&str, SettingForm)] = &[
    ("drift", DRIFT),
    ("node_access", SettingForm::OneOf(&["own", "all"])),
    ("shared_node_password", SettingForm::OneOf(&["on", "off"])),
    ("signatures", SettingForm::OneOf(&["required", "optional"])),
];

/// The decisions for one subcluster.
pub(super) struct Settings<'t> {
    pub(super) scope: &'t Scope<'t>,
    subcluster: &'t str,
}

/// Calls `read` with the settings for a subcluster.
///
/// # Errors
/// The first mistake in the file.
pub(super) fn read<T>(
    content: &[u8],
    subcluster: &str,
    read: impl FnOnce(&Settings<'_>) -> T,
) -> Result<T, ParseError> {
    let (text, unreadable) = decode(content);
    let syntax = parse(&text);
    let mut mistakes = unreadable.into_iter().chain(syntax.diagnostics);
    match mistakes.next().or_else(|| check(&syntax.scope).into_iter().next()) {
        Some(mistake) => Err(ParseError::new(&mistake, &text)),
        None => Ok(read(&Settings { scope: &syntax.scope, subcluster })),
    }
}

/// Calls `read` with what can be understood of a file, whatever mistakes it has.
pub(super) fn read_despite_mistakes<T>(
    content: &[u8],
    subcluster: &str,
    read: impl FnOnce(&Settings<'_>) -> T,
) -> T {
    let (text, _) = decode(content);
    read(&Settings { scope: &parse(&text).scope, subcluster })
}

impl Settings<'_> {
    /// The word that an option has, of the stanza for this subcluster or else of the one for all.
    pub(super) fn word(&self, stanza: &str, option: &str) -> Option<&str> {
        match self.value(stanza, option)? {
            Value::Text(word) => Some(word.text),
            _ => None,
        }
    }

    /// The texts in the list that an option has.
    pub(super) fn list(&self, stanza: &str, option: &str) -> Vec<String> {
        texts(self.value(stanza, option))
    }

    /// The same for a stanza that has a name of its own, and not that of a subcluster.
    pub(super) fn list_of(&self, stanza: &str, name: &str, option: &str) -> Vec<String> {
        let mut stanzas = self.scope.stanzas(stanza);
        let named = stanzas.find(|it| it.argument.is_some_and(|word| word.text == name));
        let value = named.and_then(|it| it.body.options(option).next()).map(|it| &it.value);
        texts(value)
    }

    /// The names of all stanzas of one kind, in the order of the file.
    pub(super) fn names<'a>(&'a self, stanza: &'a str) -> impl Iterator<Item = &'a str> {
        self.scope.stanzas(stanza).filter_map(|it| Some(it.argument?.text))
    }

    /// The settings for another subcluster.
    pub(super) fn of<'a>(&'a self, subcluster: &'a str) -> Settings<'a> {
        Settings { scope: self.scope, subcluster }
    }

    /// Whether there is such a stanza for this subcluster, or for all.
    pub(super) fn has(&self, stanza: &str) -> bool {
        self.scope
            .stanzas(stanza)
            .any(|it| it.argument.is_none_or(|word| word.text == self.subcluster))
    }

    /// Whether an option outside of stanzas has this word.
    pub(super) fn says(&self, option: &str, word: &str) -> bool {
        self.scope
            .options(option)
            .any(|it| matches!(it.value, Value::Text(value) if value.text == word))
    }

    /// The number that an option has.
    pub(super) fn number(&self, stanza: &str, option: &str) -> Option<u64> {
        self.word(stanza, option)?.parse().ok()
    }

    fn value(&self, stanza: &str, option: &str) -> Option<&Value<'_>> {
        let of = |subcluster: Option<&str>| {
            let mut stanzas = self.scope.stanzas(stanza);
            let stanza = stanzas.find(|it| it.argument.map(|word| word.text) == subcluster)?;
            stanza.body.options(option).next().map(|option| &option.value)
        };
        of(Some(self.subcluster)).or_else(|| of(None))
    }
}

/// The texts in a list.
pub(super) fn texts(value: Option<&Value<'_>>) -> Vec<String> {
    let Some(Value::List(values, _)) = value else { return Vec::new() };
    let text = |value: &Value<'_>| match value {
        Value::Text(word) => Some(word.text.to_owned()),
        _ => None,
    };
    values.iter().filter_map(text).collect()
}

/// What is wrong with a file whose syntax is right.
pub(super) fn check(file: &Scope<'_>) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    let mut seen = Vec::new();
    for statement in &file.statements {
        let name = statement.name();
        let form = STANZAS.iter().find(|form| name.is(form.name));
        match (statement, form) {
            (Statement::Stanza(stanza), Some(form)) => {
                let key = (form.name, stanza.argument.map(|word| word.text));
                if seen.contains(&key) {
                    found.push(invalid(
                        name.span,
                        format!("there is another {} above", title(stanza)),
                    ));
                }
                seen.push(key);
                check_stanza(stanza, form, &mut found);
            }
            (_, Some(form)) => {
                let help = format!("write {} {{ ... }}", form.name);
                found
                    .push(invalid(name.span, format!("{} is a stanza", form.name)).with_help(help));
            }
            (_, None) => found.extend(check_outside(statement)),
        }
    }
    found.extend(check_waves(file));
    found.extend(check_rules(file));
    found.extend(check_receivers(file));
    found
}

/// What is wrong with a statement that has not the name of a stanza.
fn check_outside(statement: &Statement<'_>) -> Option<Diagnostic> {
    let name = statement.name();
    let has_name = |(known, _): &&(&str, SettingForm)| name.is(known);
    if let (Statement::Option(option), Some((_, form))) = (statement, OPTIONS.iter().find(has_name))
    {
        return check_value(option, form);
    }
    let names = STANZAS.iter().map(|form| form.name).chain(OPTIONS.iter().map(|(name, _)| *name));
    let unknown = unknown(name, &names.collect::<Vec<_>>(), "this file");
    Some(match STANZAS.iter().find(|form| form.options.iter().any(|option| has_name(&option))) {
        Some(form) => unknown.with_help(format!("write {} {{ {} = ... }}", form.name, name.text)),
        None => unknown,
    })
}

fn title(stanza: &Stanza<'_>) -> String {
    match stanza.argument {
        Some(argument) => format!("{} {:?}", stanza.name.text, argument.text),
        None => stanza.name.text.to_owned(),
    }
}

fn check_stanza(stanza: &Stanza<'_>, form: &StanzaForm, found: &mut Vec<Diagnostic>) {
    let names: Vec<&str> = form.options.iter().map(|(name, _)| *name).collect();
    let mut seen = Vec::new();
    for statement in &stanza.body.statements {
        let name = statement.name();
        let known = form.options.iter().find(|(known, _)| name.is(known));
        let (Statement::Option(option), Some((known, form))) = (statement, known) else {
            found.push(unknown(name, &names, form.name));
            continue;
        };
        if seen.contains(known) {
            found.push(invalid(name.span, format!("{known} is set twice")));
        }
        seen.push(*known);
        found.extend(check_value(option, form));
    }
}

fn check_value(option: &Assignment<'_>, form: &SettingForm) -> Option<Diagnostic> {
    let (name, span) = (option.name.text, option.value.span());
    match (form, &option.value) {
        (SettingForm::OneOf(words), Value::Text(word)) if words.contains(&word.text) => None,
        (SettingForm::OneOf(words), _) => {
            let message = format!("{name} is one of {}", words.join(", "));
            Some(invalid(span, message).with_help(format!("write {name} = {}", words[0])))
        }
        (SettingForm::Number { from, to, .. }, Value::Text(word))
            if word.text.parse().is_ok_and(|number: u64| (from..=to).contains(&&number)) =>
        {
            None
        }
        (SettingForm::Number { from, to, example }, _) => {
            let message = format!("{name} is a number from {from} to {to}");
            Some(invalid(span, message).with_help(format!("write {name} = {example}")))
        }
        (SettingForm::List, Value::List(values, _))
            if values.iter().all(|value| matches!(value, Value::Text(_))) =>
        {
            None
        }
        (SettingForm::Text(is_valid, _), Value::Text(word)) if is_valid(word.text) => None,
        (SettingForm::Text(_, what), _) => Some(invalid(span, format!("{name} is {what}"))),
        (SettingForm::ListOf(is_valid, what), Value::List(values, _)) => {
            let wrong =
                values.iter().find(|it| !matches!(it, Value::Text(word) if is_valid(word.text)))?;
            Some(invalid(wrong.span(), format!("{name} is a list of {what}")))
        }
        (SettingForm::List | SettingForm::ListOf(..), _) => {
            let help = format!("write {name} = ( \"ONE\" \"ANOTHER\" )");
            Some(invalid(span, format!("{name} is a list of texts")).with_help(help))
        }
    }
}

fn unknown(name: Word<'_>, known: &[&str], place: &str) -> Diagnostic {
    let help = match similar(name.text, known.iter().copied()) {
        Some(meant) => format!("did you mean {meant}?"),
        None => format!("there is {}", known.join(", ")),
    };
    let text: String = name.text.chars().take(40).collect();
    invalid(name.span, format!("{place} has no {text:?}")).with_help(help)
}

pub(super) fn invalid(span: Span, message: impl Into<String>) -> Diagnostic {
    Diagnostic::error(span, Code::InvalidSetting, message)
}
