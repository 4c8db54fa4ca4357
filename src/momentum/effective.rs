//! The options that a configuration sets, whatever its layout: without comments, order, case of names, quotes and
//! includes. Two of these can be compared.

use std::collections::{BTreeMap, BTreeSet};

use super::config::{Scope, Statement, Value, decode, parse};
use super::include_path::{WORKING_COPY, joined};

/// The file with which the mail server begins.
const MAIN_FILE: &str = "ecelerity.conf";
/// Maximum number of includes that are followed, and within each other. They may form a circle.
const MAX_INCLUDES: usize = 20_000;
const MAX_DEPTH: usize = 16;
/// Maximum number of bytes of the names of the stanzas around an option: each option has a copy of them.
const MAX_STANZAS: usize = 400;

/// What is at a path of a working copy.
#[derive(Clone)]
pub enum IncludeTarget {
    /// A file with this content.
    File(Vec<u8>),
    /// A directory with files of these names.
    Directory(Vec<String>),
}

/// The options of a configuration.
#[derive(Debug, Default)]
pub struct EffectiveOptions {
    /// By the stanzas around an option, such as `domain "example.com" > `, and its name: each value that it is given.
    pub values: BTreeMap<(String, String), BTreeSet<String>>,
    /// The stanzas with an include that could not be followed. They may have further options.
    incomplete: BTreeSet<String>,
}

impl EffectiveOptions {
    /// Those in what `config showrecurse` has printed. None if that is no configuration.
    pub fn of_text(content: &[u8]) -> Option<Self> {
        let mut reader =
            Reader { find: &mut |_| None, node: "", includes: 0, options: Self::default() };
        reader.file(content, "", "", 0).then_some(reader.options)
    }

    /// Those that the mail server of a node reads with the usual search path. `find` looks up a path of the working
    /// copy. None if there is no main file that can be read.
    pub fn of_node(
        node: &str,
        find: &mut dyn FnMut(&str) -> Option<IncludeTarget>,
    ) -> Option<Self> {
        let mut reader = Reader { find, node, includes: 0, options: Self::default() };
        reader.include(MAIN_FILE, "global", "", 0).then_some(reader.options)
    }

    /// Whether all options within these stanzas are known.
    pub fn is_complete(&self, stanzas: &str) -> bool {
        !self.incomplete.iter().any(|around| stanzas.starts_with(around))
    }

    /// A single value as [`Self::values`] has it.
    pub fn word(text: &str) -> String {
        match &*text.to_ascii_lowercase() {
            "true" | "yes" | "on" => "true".to_owned(),
            "false" | "no" | "off" => "false".to_owned(),
            _ if text.parse::<i64>().is_ok() => text.to_owned(),
            _ => format!("\"{text}\""),
        }
    }
}

struct Reader<'a> {
    find: &'a mut dyn FnMut(&str) -> Option<IncludeTarget>,
    node: &'a str,
    includes: usize,
    options: EffectiveOptions,
}

impl Reader<'_> {
    /// Returns whether all of it could be read, as does [`Self::include`].
    fn file(&mut self, content: &[u8], directory: &str, stanzas: &str, depth: usize) -> bool {
        let (text, _) = decode(content);
        let syntax = parse(&text);
        self.scope(&syntax.scope, directory, stanzas, depth);
        syntax.diagnostics.is_empty()
    }

    fn scope(&mut self, scope: &Scope<'_>, directory: &str, stanzas: &str, depth: usize) {
        for statement in &scope.statements {
            let name = statement.name().text.to_ascii_lowercase();
            match statement {
                Statement::Option(option) => {
                    let values = self.options.values.entry((stanzas.to_owned(), name));
                    values.or_default().insert(value(&option.value));
                }
                Statement::Stanza(stanza) => {
                    let argument = stanza
                        .argument
                        .map(|word| format!(" \"{}\"", word.text.to_ascii_lowercase()));
                    let inner = format!("{stanzas}{name}{} > ", argument.unwrap_or_default());
                    if inner.len() <= MAX_STANZAS {
                        self.scope(&stanza.body, directory, &inner, depth);
                    }
                }
                Statement::Include(include) => {
                    if !self.include(include.path.text, directory, stanzas, depth + 1) {
                        self.options.incomplete.insert(stanzas.to_owned());
                    }
                }
            }
        }
    }

    fn include(&mut self, written: &str, directory: &str, stanzas: &str, depth: usize) -> bool {
        self.includes += 1;
        if depth > MAX_DEPTH || self.includes > MAX_INCLUDES {
            return false;
        }
        let places = match written.strip_prefix(WORKING_COPY).or(written.strip_prefix("conf/")) {
            Some(path) => vec![joined("", path)],
            None if written.starts_with('/') => return false,
            None => {
                [directory, "global", self.node, "default"].map(|it| joined(it, written)).into()
            }
        };
        match places.into_iter().flatten().find_map(|path| Some(((self.find)(&path)?, path))) {
            Some((IncludeTarget::File(content), path)) => self.file(
                &content,
                path.rsplit_once('/').map_or("", |(above, _)| above),
                stanzas,
                depth,
            ),
            Some((IncludeTarget::Directory(names), path)) => {
                let visible = names.iter().filter(|name| !name.starts_with('.'));
                visible.filter(|name| !self.include(name, &path, stanzas, depth)).count() == 0
            }
            None => false,
        }
    }
}

fn value(of: &Value<'_>) -> String {
    match of {
        Value::Text(word) => EffectiveOptions::word(word.text),
        Value::List(values, _) => {
            format!("( {})", values.iter().map(|it| value(it) + " ").collect::<String>())
        }
        Value::Dictionary(entries, _) => {
            let entries =
                entries.iter().map(|it| format!("{} = {} ", it.name.text, value(&it.value)));
            format!("[ {}]", String::from_iter(entries.collect::<BTreeSet<_>>()))
        }
    }
}
