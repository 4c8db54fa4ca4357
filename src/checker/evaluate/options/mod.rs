//! The stanzas and options that the mail server's manuals document.
//!
//! The `generate` script creates the table from the manuals. The table is sorted by name and needs no run-time setup.

mod similar;
mod table;

pub use similar::{match_case, similar, similar_option};
pub use table::OptionScope;
use table::{SCOPES, SPECS};

/// An upper bound on the length of a known name.
const MAX_NAME: usize = 64;

/// The documented properties of an option or stanza in a set of scopes.
#[derive(Debug, PartialEq, Eq)]
pub struct OptionSpec {
    /// The name, in lower case.
    pub name: &'static str,
    /// The scopes in which the option is valid.
    pub scopes: &'static [OptionScope],
    /// The type of the option's value.
    pub value_type: ValueType,
    /// The default value, or an empty string if it is unknown.
    pub default: &'static str,
    /// Whether a change takes effect only after a mail server restart.
    pub needs_restart: bool,
    /// Whether the option is known only from an example, and so may be valid in more scopes.
    pub is_example: bool,
}

/// The type of an option's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are self-explanatory")]
pub enum ValueType {
    Boolean,
    Integer,
    /// A file mode, such as `0640`.
    Octal,
    /// `NUMBER` or `NUMBER/SECONDS`.
    Rate,
    /// One of these words.
    Word(&'static [&'static str]),
    /// One of these words, or an undocumented one.
    OpenWord(&'static [&'static str]),
    Path,
    Text,
    List,
    Dictionary,
    /// A stanza rather than an option.
    Stanza,
    Unknown,
}

struct ScopeSpec {
    name: &'static str,
    label: &'static str,
    scope: OptionScope,
    is_core: bool,
}

impl OptionScope {
    /// The scope of the stanza with this name, ignoring case.
    pub fn named(name: &str) -> Option<Self> {
        in_lower_case(name, |name| {
            let found = SCOPES.binary_search_by(|spec| spec.name.as_bytes().cmp(name));
            found.ok().map(|index| SCOPES[index].scope)
        })
    }

    /// The name as spelled in the manuals.
    pub fn label(self) -> &'static str {
        SCOPES[self as usize].label
    }

    /// Whether this scope belongs to the core server, whose options are all documented, rather than to a module.
    pub fn is_core(self) -> bool {
        SCOPES[self as usize].is_core
    }
}

/// Looks up an option or stanza by name, ignoring case.
pub fn specs(name: &str) -> &'static [OptionSpec] {
    let found = in_lower_case(name, |name| {
        let start = SPECS.partition_point(|spec| spec.name.as_bytes() < name);
        let rest = &SPECS[start..];
        let count = rest.iter().take_while(|spec| spec.name.as_bytes() == name).count();
        Some(&rest[..count])
    });
    found.unwrap_or_default()
}

/// All documented options and stanzas.
pub fn all() -> &'static [OptionSpec] {
    &SPECS
}

/// Calls `find` with the name in lower case, without allocating. Names longer than [`MAX_NAME`] are never found.
fn in_lower_case<T>(name: &str, find: impl Fn(&[u8]) -> Option<T>) -> Option<T> {
    let mut buffer = [0; MAX_NAME];
    let lower = buffer.get_mut(..name.len())?;
    lower.copy_from_slice(name.as_bytes());
    lower.make_ascii_lowercase();
    find(lower)
}

const fn spec(
    name: &'static str,
    scopes: &'static [OptionScope],
    value_type: ValueType,
    default: &'static str,
) -> OptionSpec {
    OptionSpec { name, scopes, value_type, default, needs_restart: false, is_example: false }
}

impl OptionSpec {
    const fn restart(self) -> Self {
        Self { needs_restart: true, ..self }
    }

    const fn example(self) -> Self {
        Self { is_example: true, ..self }
    }

    /// Whether the option is valid in any core scope.
    pub fn is_core(&self) -> bool {
        self.scopes.iter().any(|scope| scope.is_core())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lookup_ignores_case() {
        assert!(SPECS.is_sorted_by_key(|spec| spec.name));
        for (index, spec) in SCOPES.iter().enumerate() {
            assert_eq!(OptionScope::named(&spec.name.to_uppercase()), Some(spec.scope));
            assert_eq!(spec.scope as usize, index);
        }
        for spec in &SPECS {
            assert!(specs(&spec.name.to_uppercase()).contains(spec));
        }
        assert_eq!((specs("no_such_option"), OptionScope::named("~")), (&[][..], None));
    }

    #[test]
    fn restarts_from_the_option_pages_are_in_the_table() {
        for name in ["Bind_Address", "TLS_Engine", "Log_Hires_Timestamp", "fbl"] {
            assert!(specs(name).iter().any(|spec| spec.needs_restart), "{name}");
        }
    }

    #[test]
    fn well_known_options_are_in_the_table() {
        let [spool] = specs("SpoolBase") else { panic!("expected exactly one spec") };
        assert_eq!((spool.scopes, spool.value_type), (&[OptionScope::Global][..], ValueType::Path));
        assert!(spool.needs_restart && spool.default == "/var/spool/ecelerity");
        assert_eq!(
            OptionScope::named("esmtp_listener").map(OptionScope::label),
            Some("ESMTP_Listener")
        );
    }
}
