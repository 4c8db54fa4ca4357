//! What the checks of all files together need to know of one.

use ecconfigd_momentum::config::{Assignment, Diagnostic, Span, Value};

use crate::options::{Fact, OptionScope};

/// What a file says, as far as other files matter for it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outline {
    /// What is wrong wherever the file is included.
    pub faults: Vec<Fault>,
    /// The statements outside of all stanzas.
    pub top_level: Vec<TopLevel>,
    pub(super) top_level_faults: usize,
    pub includes: Vec<OutlineInclude>,
    /// The stanzas that others refer to by their argument.
    pub defined: Vec<(OptionScope, Box<str>)>,
    pub references: Vec<Reference>,
    pub restarts: Vec<Restart>,
}

/// A mistake in a statement with this name, which administrators may allow.
#[derive(Clone, Debug)]
pub(crate) struct Fault {
    pub name: Box<str>,
    pub diagnostic: Diagnostic,
}

/// An option or a stanza whose scope is that of the includes through which the file is read.
#[derive(Clone, Debug)]
pub(crate) struct TopLevel {
    pub name: Box<str>,
    pub span: Span,
    pub known: &'static [Fact],
    /// What is wrong with it in every scope of the server itself, and whether also in those of modules.
    pub fault: Option<Box<(Diagnostic, bool)>>,
}

#[derive(Clone, Debug)]
pub(crate) struct OutlineInclude {
    pub path: Box<str>,
    pub span: Span,
    pub place: Place,
}

/// The name of a stanza that must exist somewhere.
#[derive(Clone, Debug)]
pub(crate) struct Reference {
    /// It is the argument of one of these.
    pub stanzas: &'static [OptionScope],
    pub name: Box<str>,
    pub span: Span,
}

/// An option of which a change takes effect only when the mail server is started again.
#[derive(Clone, Debug)]
pub(crate) struct Restart {
    pub name: Box<str>,
    pub place: Place,
    /// The same number for the same option of the same stanza.
    pub option: u64,
    /// The same number for the same value.
    pub value: u64,
    pub span: Span,
    pub line: u32,
}

/// The scope of a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Place {
    /// That of the includes through which the file is read.
    TopLevel,
    Stanza(OptionScope),
    /// A stanza that no manual describes.
    Unknown,
}

/// The options that refer to stanzas.
const REFERENCES: [(&str, &[OptionScope]); 7] = [
    ("binding_group", &[OptionScope::BindingGroup]),
    ("delivery_pool", &[OptionScope::Eventloop, OptionScope::Threadpool]),
    ("duravip_follow", &[OptionScope::Binding]),
    ("event_loop", &[OptionScope::Eventloop, OptionScope::Threadpool]),
    ("maintainer_pool", &[OptionScope::Eventloop, OptionScope::Threadpool]),
    ("pathway", &[OptionScope::Pathway]),
    ("pool_name", &[OptionScope::Eventloop, OptionScope::Threadpool]),
];

/// Thread pools that the server has without a stanza.
const BUILT_IN: [&str; 2] = ["IO", "CPU"];

/// Whether an option with this name refers to a stanza.
pub(super) fn is_reference(fact: &Fact) -> bool {
    REFERENCES.iter().any(|(name, _)| *name == fact.name)
}

impl Outline {
    /// How many bytes of memory it takes, roughly.
    pub fn size(&self) -> usize {
        /// A short text with what the allocator adds.
        const TEXT: usize = 32;
        self.faults.len() * (size_of::<Fault>() + 4 * TEXT)
            + self.top_level.len() * (size_of::<TopLevel>() + TEXT)
            + self.includes.len() * (size_of::<OutlineInclude>() + TEXT)
            + self.defined.len() * (size_of::<(OptionScope, Box<str>)>() + TEXT)
            + self.references.len() * (size_of::<Reference>() + TEXT)
            + self.restarts.len() * (size_of::<Restart>() + TEXT)
    }

    /// Whether other files have nothing to do with what differs between two versions of a file.
    pub fn is_same_for_others(&self, other: &Self) -> bool {
        let message = |it: &TopLevel| it.fault.as_ref().map(|fault| fault.0.message.clone());
        self.defined == other.defined
            && are_same(&self.includes, &other.includes, |a, b| {
                (&a.path, a.place) == (&b.path, b.place)
            })
            && are_same(&self.references, &other.references, |a, b| {
                (a.stanzas, &a.name) == (b.stanzas, &b.name)
            })
            && are_same(&self.top_level, &other.top_level, |a, b| {
                (&a.name, message(a)) == (&b.name, message(b))
            })
    }

    pub(super) fn refer(&mut self, option: &Assignment<'_>, known: &[Fact]) {
        let Some(fact) = known.first() else { return };
        let reference = REFERENCES.iter().find(|(name, _)| *name == fact.name);
        if let (Some((_, stanzas)), Value::Text(word)) = (reference, &option.value)
            && !BUILT_IN.iter().any(|name| word.is(name))
        {
            let (name, span) = (word.text.into(), word.span);
            self.references.push(Reference { stanzas, name, span });
        }
    }

    pub(super) fn define(&mut self, scope: OptionScope, argument: &str) {
        if REFERENCES.iter().any(|(_, stanzas)| stanzas.contains(&scope)) {
            self.defined.push((scope, argument.into()));
        }
    }
}

fn are_same<T>(these: &[T], others: &[T], is_same: impl Fn(&T, &T) -> bool) -> bool {
    these.len() == others.len() && these.iter().zip(others).all(|(a, b)| is_same(a, b))
}

impl Place {
    /// Whether it is certainly or probably a scope of the server itself, and of no module.
    pub(crate) fn is_core(self) -> bool {
        match self {
            Self::TopLevel => true,
            Self::Stanza(scope) => scope.is_core(),
            Self::Unknown => false,
        }
    }

    /// Whether a change of this option takes effect only when the mail server is started again, if it
    /// stands here.
    pub(crate) fn needs_restart(self, known: &[Fact]) -> bool {
        let may_stand_here = |fact: &Fact| match self {
            Self::TopLevel => true,
            Self::Stanza(scope) => fact.scopes.contains(&scope),
            Self::Unknown => false,
        };
        known.iter().any(|fact| fact.needs_restart && may_stand_here(fact))
    }

    /// The place inside of a stanza. Modules have stanzas of their own, which may have the name of a
    /// well-known one.
    pub(super) fn of_stanza(self, scope: Option<OptionScope>, known: &[Fact]) -> Self {
        let Some(scope) = scope else { return Self::Unknown };
        let parent = match self {
            Self::TopLevel => OptionScope::Global,
            Self::Stanza(parent) => parent,
            Self::Unknown => return Self::Unknown,
        };
        let is_documented = known.iter().any(|fact| fact.scopes.contains(&parent));
        match is_documented || self.is_core() && scope.is_core() {
            true => Self::Stanza(scope),
            false => Self::Unknown,
        }
    }
}
