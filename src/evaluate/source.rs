//! The statements of one file, in a compact form that does not borrow from its text.

use std::borrow::Cow;
use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::LazyLock;

use ecconfigd_momentum::config::{OptionAssignment, Scope, Span, Statement, Value, Word};

use super::tree::tree_key;
use super::{GapCause, SettingValue};

/// A file's statements and values in text order, each followed by its parts.
#[derive(Clone, Debug)]
pub struct Source {
    items: Box<[Item]>,
    /// The texts of all items.
    texts: Box<str>,
    /// The number of options, stanzas and includes.
    pub(super) statements: usize,
    /// Why the statements are unknown.
    pub unreadable: Option<GapCause>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Item {
    pub kind: ItemKind,
    /// Equal for options or stanzas that merge if they have the same parent.
    pub key: u64,
    pub line: u32,
    /// The index after the item's last part.
    pub end: u32,
    text: [u32; 2],
    span: [u32; 2],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ItemKind {
    /// The name of an option or of a dictionary entry. Its value follows.
    Option,
    /// The name of a stanza. Its argument, if any, and its statements follow.
    Stanza,
    Argument,
    /// The path of an include.
    Include,
    Text,
    List,
    Dictionary,
}

impl Default for Source {
    fn default() -> Self {
        Self::unreadable(GapCause::NotAnalyzed)
    }
}

impl Source {
    /// Copies the statements of a file that has no syntax errors.
    pub fn new(text: &str, scope: &Scope<'_>) -> Self {
        let mut writer = Writer {
            file: text,
            position: (0, 1),
            items: Vec::new(),
            texts: String::new(),
            statements: 0,
        };
        writer.scope(scope);
        Self {
            items: writer.items.into(),
            texts: writer.texts.into(),
            statements: writer.statements,
            unreadable: None,
        }
    }

    /// A file whose statements are unknown.
    pub fn unreadable(cause: GapCause) -> Self {
        Self {
            items: Box::default(),
            texts: Box::default(),
            statements: 0,
            unreadable: Some(cause),
        }
    }

    /// The heap memory in use, in bytes.
    pub fn size(&self) -> usize {
        size_of_val(&*self.items) + self.texts.len()
    }

    /// The length of all names and values, in bytes.
    pub(super) fn text_len(&self) -> usize {
        self.texts.len()
    }

    /// A hash of the includes, `Local_Changes_File`, and the options and whole stanzas that `is_wanted` selects, given
    /// their name and whether they are outside any stanza. It depends on their order, but not on the layout.
    pub fn digest(&self, is_wanted: impl Fn(&str, bool) -> bool) -> u64 {
        // The open stanzas: where each ends, its key, and whether all of its content is wanted.
        let mut open: Vec<(u32, u64, bool)> = Vec::new();
        let mut digest = 0;
        let mut index = 0;
        while index < self.len() {
            while open.pop_if(|(end, ..)| *end <= index).is_some() {}
            let item = self.item(index);
            let name = self.text(index);
            let (_, parent, is_inside) = open.last().copied().unwrap_or_default();
            let key = tree_key(parent, item.key);
            let is_wanted = is_inside || is_wanted(name, open.is_empty());
            match item.kind {
                ItemKind::Include => digest = keyed_hash((digest, key, name)),
                ItemKind::Option if is_wanted || name.eq_ignore_ascii_case(LOCAL_CHANGES_FILE) => {
                    let value = SettingValue { file: "", source: self, item: index + 1 };
                    digest = keyed_hash((digest, key, value.normalized(name)));
                }
                ItemKind::Stanza => {
                    open.push((item.end, key, is_wanted));
                    // A binding that moves inherits the options of another group.
                    if is_wanted || name.eq_ignore_ascii_case("binding") {
                        digest = keyed_hash((digest, key));
                    }
                }
                _ => {}
            }
            index = if item.kind == ItemKind::Stanza { index + 1 } else { item.end };
        }
        digest
    }

    pub(super) fn len(&self) -> u32 {
        narrow(self.items.len())
    }

    pub(super) fn item(&self, index: u32) -> &Item {
        &self.items[index as usize]
    }

    pub(super) fn text(&self, index: u32) -> &str {
        let [start, end] = self.item(index).text;
        &self.texts[start as usize..end as usize]
    }

    pub(super) fn span(&self, index: u32) -> Span {
        let [start, end] = self.item(index).span;
        Span { start: start as usize, end: end as usize }
    }

    /// The direct parts of an item.
    pub(super) fn parts(&self, index: u32) -> impl Iterator<Item = u32> {
        self.siblings(index + 1, self.item(index).end)
    }

    pub(super) fn argument(&self, stanza: u32) -> Option<u32> {
        self.parts(stanza).next().filter(|&first| self.item(first).kind == ItemKind::Argument)
    }

    fn siblings(&self, start: u32, end: u32) -> impl Iterator<Item = u32> {
        let within = move |index: u32| (index < end).then_some(index);
        std::iter::successors(within(start), move |&index| within(self.item(index).end))
    }
}

/// The option that names the file that is read last.
pub(super) const LOCAL_CHANGES_FILE: &str = "local_changes_file";

/// Converts an index or offset. The limits on file sizes and on the tree keep them all far below 2^32.
pub(super) fn narrow(index: usize) -> u32 {
    u32::try_from(index).unwrap_or(u32::MAX)
}

/// Hashes with a key that is random for each process, so that nobody can construct names that collide.
fn keyed_hash(value: impl Hash) -> u64 {
    static KEY: LazyLock<RandomState> = LazyLock::new(RandomState::new);
    KEY.hash_one(value)
}

pub(super) fn option_key(name: &str) -> u64 {
    keyed_hash((0_u8, lowercase(name)))
}

pub(super) fn stanza_key(name: &str, argument: Option<&str>) -> u64 {
    keyed_hash((1_u8, lowercase(name), argument.map(|it| normalized_argument(name, it))))
}

/// The form in which the arguments of two stanzas are equal if the mail server merges them.
pub fn normalized_argument<'a>(name: &str, argument: &'a str) -> Cow<'a, str> {
    let is = |other: &str| name.eq_ignore_ascii_case(other);
    match argument {
        // Regular expressions and the paths of sockets start with a slash.
        _ if is("binding") || is("binding_group") || argument.starts_with('/') => argument.into(),
        _ if is("listen") && argument.starts_with("*:") => lowercase(&argument[1..]),
        _ => lowercase(argument),
    }
}

fn lowercase(text: &str) -> Cow<'_, str> {
    if text.bytes().any(|byte| byte.is_ascii_uppercase()) {
        text.to_ascii_lowercase().into()
    } else {
        text.into()
    }
}

struct Writer<'t> {
    file: &'t str,
    /// The offset and line of the latest item.
    position: (usize, u32),
    items: Vec<Item>,
    texts: String,
    statements: usize,
}

impl Writer<'_> {
    fn scope(&mut self, scope: &Scope<'_>) {
        for statement in &scope.statements {
            self.statements += 1;
            match statement {
                Statement::Option(option) => self.option(option),
                Statement::Include(include) => self.add(ItemKind::Include, include.path, 0, |_| {}),
                Statement::Stanza(stanza) => {
                    let key = stanza_key(stanza.name.text, stanza.argument.map(|it| it.text));
                    self.add(ItemKind::Stanza, stanza.name, key, |writer| {
                        if let Some(argument) = stanza.argument {
                            writer.add(ItemKind::Argument, argument, 0, |_| {});
                        }
                        writer.scope(&stanza.body);
                    });
                }
            }
        }
    }

    fn option(&mut self, option: &OptionAssignment<'_>) {
        let key = option_key(option.name.text);
        self.add(ItemKind::Option, option.name, key, |writer| writer.value(&option.value));
    }

    fn value(&mut self, value: &Value<'_>) {
        let brackets = Word { text: "", span: value.span() };
        match value {
            Value::Text(word) => self.add(ItemKind::Text, *word, 0, |_| {}),
            Value::List(values, _) => self.add(ItemKind::List, brackets, 0, |writer| {
                values.iter().for_each(|value| writer.value(value));
            }),
            Value::Dictionary(entries, _) => self.add(ItemKind::Dictionary, brackets, 0, |it| {
                entries.iter().for_each(|entry| it.option(entry));
            }),
        }
    }

    fn add(&mut self, kind: ItemKind, word: Word<'_>, key: u64, parts: impl FnOnce(&mut Self)) {
        let (from, line) = self.position;
        let between = self.file.as_bytes().get(from..word.span.start).unwrap_or_default();
        let line = line + narrow(between.iter().filter(|&&byte| byte == b'\n').count());
        self.position = (word.span.start.max(from), line);
        let text = [self.texts.len(), self.texts.len() + word.text.len()].map(narrow);
        self.texts.push_str(word.text);
        let index = self.items.len();
        let span = [word.span.start, word.span.end].map(narrow);
        self.items.push(Item { kind, key, line, end: 0, text, span });
        parts(self);
        self.items[index].end = narrow(self.items.len());
    }
}
