//! The statements of one file, in a compact form that does not borrow from its text.
//!
//! The syntax tree is a flat list of *items*. `Domain "a" { X = 1 }` has four: the stanza, its argument, the option and
//! its value. Each item records the index at which its parts end.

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
    /// In [`Source::texts`].
    text: ByteRange,
    /// In the file.
    span: ByteRange,
}

/// Half the size of a [`Span`], because a cached file has two for each item.
#[derive(Clone, Copy, Debug)]
struct ByteRange {
    start: u32,
    end: u32,
}

impl ByteRange {
    fn new(start: usize, end: usize) -> Self {
        Self { start: narrow(start), end: narrow(end) }
    }
}

/// A stanza around the statement that [`Source::digest`] has reached. The default is the top level.
#[derive(Clone, Copy, Default)]
struct OpenStanza {
    end: u32,
    key: u64,
    /// Whether all of its content is wanted.
    is_wanted: bool,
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
            offset: 0,
            line: 1,
            items: Vec::new(),
            texts: String::new(),
            statements: 0,
        };
        writer.add_scope(scope);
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

    /// A hash that shows whether an edit can affect certain options. It depends on the order of statements, but not on
    /// the layout.
    ///
    /// `selects(name, is_top_level)` chooses the options and whole stanzas to cover. Includes and `Local_Changes_File`
    /// are always covered, because they determine which other files are read.
    pub fn digest(&self, selects: impl Fn(&str, bool) -> bool) -> u64 {
        let mut open: Vec<OpenStanza> = Vec::new();
        let mut digest = 0;
        let mut index = 0;
        while index < self.len() {
            while open.pop_if(|stanza| stanza.end <= index).is_some() {}
            let item = self.item(index);
            let name = self.text(index);
            let parent = open.last().copied().unwrap_or_default();
            let key = tree_key(parent.key, item.key);
            let is_wanted = parent.is_wanted || selects(name, open.is_empty());
            match item.kind {
                ItemKind::Include => digest = keyed_hash((digest, key, name)),
                ItemKind::Option if is_wanted || name.eq_ignore_ascii_case(LOCAL_CHANGES_FILE) => {
                    // The value is the next item. The file matters only for locations, which are not hashed.
                    let value = SettingValue { file: "", source: self, item: index + 1 };
                    digest = keyed_hash((digest, key, value.normalized(name)));
                }
                ItemKind::Stanza => {
                    open.push(OpenStanza { end: item.end, key, is_wanted });
                    // A binding that moves inherits the options of another group.
                    if is_wanted || name.eq_ignore_ascii_case("binding") {
                        digest = keyed_hash((digest, key));
                    }
                }
                _ => {}
            }
            index = self.next_statement(index);
        }
        digest
    }

    /// The item to visit after this one, in order to enter stanzas but skip the values of options.
    pub(super) fn next_statement(&self, index: u32) -> u32 {
        let item = self.item(index);
        if item.kind == ItemKind::Stanza { index + 1 } else { item.end }
    }

    pub(super) fn len(&self) -> u32 {
        narrow(self.items.len())
    }

    pub(super) fn item(&self, index: u32) -> &Item {
        &self.items[index as usize]
    }

    pub(super) fn text(&self, index: u32) -> &str {
        let ByteRange { start, end } = self.item(index).text;
        &self.texts[start as usize..end as usize]
    }

    pub(super) fn span(&self, index: u32) -> Span {
        let ByteRange { start, end } = self.item(index).span;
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

/// The key of the items that never merge, which are all but options and stanzas.
const NO_KEY: u64 = 0;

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
    keyed_hash((ItemKind::Option as u8, lowercase(name)))
}

pub(super) fn stanza_key(name: &str, argument: Option<&str>) -> u64 {
    keyed_hash((
        ItemKind::Stanza as u8,
        lowercase(name),
        argument.map(|text| normalized_argument(name, text)),
    ))
}

/// The form in which the arguments of two stanzas are equal if the mail server merges them.
pub fn normalized_argument<'a>(name: &str, argument: &'a str) -> Cow<'a, str> {
    let is = |other: &str| name.eq_ignore_ascii_case(other);
    // Regular expressions and the paths of sockets start with a slash.
    if is("binding") || is("binding_group") || argument.starts_with('/') {
        argument.into()
    } else if is("listen") && argument.starts_with("*:") {
        // `*:25` is the same endpoint as `:25`.
        lowercase(&argument[1..])
    } else {
        lowercase(argument)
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
    /// Where the latest item starts. Counting lines from there keeps the time linear.
    offset: usize,
    line: u32,
    items: Vec<Item>,
    texts: String,
    statements: usize,
}

impl Writer<'_> {
    fn add_scope(&mut self, scope: &Scope<'_>) {
        for statement in &scope.statements {
            self.statements += 1;
            match statement {
                Statement::Option(option) => self.add_option(option),
                Statement::Include(include) => self.add_leaf(ItemKind::Include, include.path),
                Statement::Stanza(stanza) => {
                    let key = stanza_key(stanza.name.text, stanza.argument.map(|word| word.text));
                    self.add(ItemKind::Stanza, stanza.name, key, |writer| {
                        if let Some(argument) = stanza.argument {
                            writer.add_leaf(ItemKind::Argument, argument);
                        }
                        writer.add_scope(&stanza.body);
                    });
                }
            }
        }
    }

    fn add_option(&mut self, option: &OptionAssignment<'_>) {
        let key = option_key(option.name.text);
        self.add(ItemKind::Option, option.name, key, |writer| writer.add_value(&option.value));
    }

    fn add_value(&mut self, value: &Value<'_>) {
        let brackets = Word { text: "", span: value.span() };
        match value {
            Value::Text(word) => self.add_leaf(ItemKind::Text, *word),
            Value::List(values, _) => self.add(ItemKind::List, brackets, NO_KEY, |writer| {
                values.iter().for_each(|value| writer.add_value(value));
            }),
            Value::Dictionary(entries, _) => {
                self.add(ItemKind::Dictionary, brackets, NO_KEY, |writer| {
                    entries.iter().for_each(|entry| writer.add_option(entry));
                })
            }
        }
    }

    fn add_leaf(&mut self, kind: ItemKind, word: Word<'_>) {
        self.add(kind, word, NO_KEY, |_| {});
    }

    /// Adds an item, followed by those that `parts` adds. Only options and stanzas have a key.
    fn add(&mut self, kind: ItemKind, word: Word<'_>, key: u64, parts: impl FnOnce(&mut Self)) {
        let between = self.file.as_bytes().get(self.offset..word.span.start).unwrap_or_default();
        self.line += narrow(between.iter().filter(|&&byte| byte == b'\n').count());
        self.offset = self.offset.max(word.span.start);

        let text = ByteRange::new(self.texts.len(), self.texts.len() + word.text.len());
        self.texts.push_str(word.text);
        let index = self.items.len();
        let span = ByteRange::new(word.span.start, word.span.end);
        // `end` is known only once the parts are added.
        self.items.push(Item { kind, key, line: self.line, end: 0, text, span });
        parts(self);
        self.items[index].end = narrow(self.items.len());
    }
}
