//! The stanzas and options that the manuals of the mail server describe.
//!
//! `generate` writes the table from the facts of the manuals. It is sorted by name, and nothing has to
//! be prepared at the start of the program.

mod similar;
mod table;

pub use similar::{similar, similar_fact, spelled_like};
pub use table::OptionScope;
use table::{FACTS, SCOPES};

/// The length of the longest name, or more.
const MAX_NAME: usize = 64;

/// What is known of an option or a stanza in some scopes.
#[derive(Debug, PartialEq, Eq)]
pub struct Fact {
    /// The name, in lower case.
    pub name: &'static str,
    /// Where it may stand.
    pub scopes: &'static [OptionScope],
    /// What its value looks like.
    pub form: Form,
    /// The value without the option; empty if that is not known.
    pub default: &'static str,
    /// Whether a change takes effect only when the mail server is started again.
    pub needs_restart: bool,
    /// Whether only an example shows it, so that it may be valid in more scopes.
    pub is_example: bool,
}

/// The form of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names say it")]
pub enum Form {
    Boolean,
    Integer,
    /// The permissions of a file, such as `0640`.
    Octal,
    /// `NUMBER` or `NUMBER/SECONDS`.
    Rate,
    /// One of these words.
    Word(&'static [&'static str]),
    /// One of these words, or one that no manual lists.
    OpenWord(&'static [&'static str]),
    Path,
    Text,
    List,
    Dictionary,
    /// It is a stanza.
    Stanza,
    Unknown,
}

struct ScopeFact {
    name: &'static str,
    label: &'static str,
    scope: OptionScope,
    is_core: bool,
}

impl OptionScope {
    /// The scope of a stanza with this name, in upper or lower case.
    pub fn named(name: &str) -> Option<Self> {
        in_lower_case(name, |name| {
            let found = SCOPES.binary_search_by(|fact| fact.name.as_bytes().cmp(name));
            found.ok().map(|index| SCOPES[index].scope)
        })
    }

    /// Its name as the manuals write it.
    pub fn label(self) -> &'static str {
        SCOPES[self as usize].label
    }

    /// Whether it belongs to the server itself, whose options are all known, and to no module.
    pub fn is_core(self) -> bool {
        SCOPES[self as usize].is_core
    }

    /// The options and stanzas that may stand in it.
    pub fn facts(self) -> impl Iterator<Item = &'static Fact> {
        FACTS.iter().filter(move |fact| fact.scopes.contains(&self))
    }
}

/// What is known of an option or stanza with this name, in upper or lower case.
pub fn facts(name: &str) -> &'static [Fact] {
    let found = in_lower_case(name, |name| {
        let start = FACTS.partition_point(|fact| fact.name.as_bytes() < name);
        let rest = &FACTS[start..];
        let count = rest.iter().take_while(|fact| fact.name.as_bytes() == name).count();
        Some(&rest[..count])
    });
    found.unwrap_or_default()
}

/// All that is known.
pub fn all() -> &'static [Fact] {
    &FACTS
}

/// Looks for a name in lower case. There is none that is longer than [`MAX_NAME`].
fn in_lower_case<T>(name: &str, find: impl Fn(&[u8]) -> Option<T>) -> Option<T> {
    let mut buffer = [0; MAX_NAME];
    let lower = buffer.get_mut(..name.len())?;
    lower.copy_from_slice(name.as_bytes());
    lower.make_ascii_lowercase();
    find(lower)
}

const fn fact(
    name: &'static str,
    scopes: &'static [OptionScope],
    form: Form,
    default: &'static str,
) -> Fact {
    Fact { name, scopes, form, default, needs_restart: false, is_example: false }
}

impl Fact {
    const fn restart(self) -> Self {
        Self { needs_restart: true, ..self }
    }

    const fn example(self) -> Self {
        Self { is_example: true, ..self }
    }

    /// Whether it may stand in a scope of the server itself.
    pub fn is_core(&self) -> bool {
        self.scopes.iter().any(|scope| scope.is_core())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_is_found_in_any_case() {
        assert!(FACTS.is_sorted_by_key(|fact| fact.name));
        for (index, fact) in SCOPES.iter().enumerate() {
            assert_eq!(OptionScope::named(&fact.name.to_uppercase()), Some(fact.scope));
            assert_eq!(fact.scope as usize, index);
        }
        for fact in &FACTS {
            assert!(facts(&fact.name.to_uppercase()).contains(fact));
        }
        assert_eq!((facts("no_such_option"), OptionScope::named("~")), (&[][..], None));
    }

    #[test]
    fn well_known_options_have_their_facts() {
        let [spool] = facts("SpoolBase") else { panic!("one fact") };
        assert_eq!((spool.scopes, spool.form), (&[OptionScope::Global][..], Form::Path));
        assert!(spool.needs_restart && spool.default == "/var/spool/ecelerity");
        assert_eq!(
            OptionScope::named("esmtp_listener").map(OptionScope::label),
            Some("ESMTP_Listener")
        );
        assert!(OptionScope::Domain.facts().any(|fact| fact.name == "max_outbound_connections"));
    }
}
