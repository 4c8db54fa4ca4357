//! The words of a query, which are those of the mail server's `config eval`.

use std::fmt;

use ecconfigd_base::print::printable_char;

use super::resolver::{is_listener, network};
use crate::options::{OptionScope, ValueType, similar, specs};

/// Maximum number of words in a query.
const MAX_WORDS: usize = 32;
/// Maximum length of a word in bytes.
const MAX_WORD_LENGTH: usize = 1024;
/// The words that are followed by a name, in the order of [`QueryScope::names`].
pub(super) const KEYWORDS: [&str; 8] =
    ["binding_group", "binding", "domain", "host", "listen", "peer", "pathway_group", "pathway"];
/// The index of the first inbound keyword.
const INBOUND: usize = 4;

/// A place for which options have values. The default is the global scope. `Display` formats it as the words of a
/// query.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct QueryScope {
    /// The binding group. That of a binding is found automatically.
    pub binding_group: Option<String>,
    /// The binding.
    pub binding: Option<String>,
    /// The recipient domain. `/PATTERN/` stands for a domain that only this regular expression matches.
    pub domain: Option<String>,
    /// The name of the mail exchanger, or `/PATTERN/`.
    pub host: Option<String>,
    /// The kind of listener. That of an endpoint is found automatically.
    pub listener: Option<OptionScope>,
    /// The endpoint, such as `:25`.
    pub listen: Option<String>,
    /// The client's address or network.
    pub peer: Option<String>,
    /// The pathway group. That of a pathway is found automatically.
    pub pathway_group: Option<String>,
    /// The pathway, instead of the one that the listener selects.
    pub pathway: Option<String>,
    /// The names and arguments that lead to any other stanza, outermost first. It excludes the other fields.
    pub stanzas: Vec<(String, Option<String>)>,
}

/// A request for one option, or for all that are set, in a scope.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OptionQuery {
    /// The scope.
    pub scope: QueryScope,
    /// The option.
    pub option: Option<String>,
}

/// Why a query has no answer. `Display` formats it as a message with notes and hints.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryError {
    text: String,
    is_not_found: bool,
}

impl QueryError {
    pub(super) fn invalid(summary: impl fmt::Display) -> Self {
        Self { text: printable(summary), is_not_found: false }
    }

    pub(super) fn not_found(summary: impl fmt::Display) -> Self {
        Self { text: printable(summary), is_not_found: true }
    }

    pub(super) fn note(self, note: impl fmt::Display) -> Self {
        Self { text: format!("{}\nnote: {}", self.text, printable(note)), ..self }
    }

    pub(super) fn suggest(self, name: Option<&str>) -> Self {
        let Some(name) = name else { return self };
        Self { text: format!("{}\nhint: did you mean \"{}\"?", self.text, printable(name)), ..self }
    }

    /// Whether the query is well formed but names something that does not exist.
    pub fn is_not_found(&self) -> bool {
        self.is_not_found
    }
}

/// Names come from users and files, and must not start a line of their own.
fn printable(text: impl fmt::Display) -> String {
    text.to_string().replace(['\n', '\r'], " ").chars().map(printable_char).collect()
}

impl fmt::Display for QueryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl std::error::Error for QueryError {}

impl OptionQuery {
    /// Parses `[SCOPE NAME]... [OPTION]`. Only the configuration shows whether a module's stanza has a name, so such
    /// words are paired provisionally and [`Self::answer`] splits them again.
    ///
    /// # Errors
    ///
    /// If a name is missing or repeated, or if the scopes do not belong together.
    pub fn parse(words: &[impl AsRef<str>]) -> Result<Self, QueryError> {
        let words: Vec<&str> = words.iter().map(AsRef::as_ref).collect();
        if words.len() > MAX_WORDS || words.iter().any(|word| word.len() > MAX_WORD_LENGTH) {
            return Err(QueryError::invalid("the query is too long"));
        }
        let mut names: [Option<String>; KEYWORDS.len()] = Default::default();
        let mut listener = None;
        let mut option = None;
        let mut rest = &words[..];
        while let [word, tail @ ..] = rest {
            let keyword = KEYWORDS.iter().position(|it| it.eq_ignore_ascii_case(word));
            let kind = OptionScope::named(word).filter(|&scope| is_listener(scope));
            let is_inbound = listener.is_some() || names[INBOUND..].iter().any(Option::is_some);
            rest = tail;
            match (keyword, tail) {
                (Some(index), [name, tail @ ..]) => {
                    if names[index].replace((*name).to_owned()).is_some() {
                        return Err(QueryError::invalid(format!("\"{word}\" is given twice")));
                    }
                    rest = tail;
                }
                (Some(_), []) if !(is_inbound && word.eq_ignore_ascii_case("pathway")) => {
                    return Err(QueryError::invalid(format!("missing name after \"{word}\"")));
                }
                (None, _) if kind.is_some() => {
                    if std::mem::replace(&mut listener, kind).is_some() {
                        return Err(QueryError::invalid("only one listener can be given"));
                    }
                }
                (_, []) => option = Some((*word).to_owned()),
                (_, [next, ..]) if is_option(word) && is_keyword(next) => {
                    let error = QueryError::invalid(format!("option \"{word}\" precedes a scope"));
                    return Err(error.note("a query has at most one option, which comes last"));
                }
                _ if rest.len() + 1 == words.len() || OptionScope::named(word).is_some() => {
                    return Ok(Self::paired(&words));
                }
                _ => {
                    let error = QueryError::invalid(format!("unknown scope \"{word}\""));
                    let error = error.note("a query has at most one option, which comes last");
                    return Err(error.suggest(similar(word, KEYWORDS)));
                }
            }
        }
        let has_outbound = names[..INBOUND].iter().any(Option::is_some);
        let [binding_group, binding, domain, host, listen, peer, pathway_group, pathway] = names;
        let is_port = |text: &str| text.parse::<u16>().is_ok();
        let listen = listen.map(|it| if is_port(&it) { format!(":{it}") } else { it });
        let domain = domain.map(plain_name);
        let host = host.map(plain_name);
        let scope = QueryScope {
            binding_group,
            binding,
            domain,
            host,
            listener,
            listen,
            peer,
            pathway_group,
            pathway,
            stanzas: Vec::new(),
        };
        if has_outbound && scope.is_inbound() {
            return Err(QueryError::invalid("outbound and inbound scopes cannot be combined")
                .note("binding_group, binding, domain and host apply only to outbound mail"));
        }
        match &scope.peer {
            Some(peer) if !peer.starts_with('/') && network(peer).is_none() => {
                Err(QueryError::invalid(format!("invalid peer address \"{peer}\""))
                    .note("a peer is an IP address or network, such as 192.0.2.1 or 192.0.2.0/24"))
            }
            _ => Ok(Self { scope, option }),
        }
    }

    fn paired(words: &[&str]) -> Self {
        let (pairs, rest) = words.as_chunks();
        let stanzas = pairs.iter().map(|&[name, it]| (name.to_owned(), Some(it.to_owned())));
        Self {
            scope: QueryScope { stanzas: stanzas.collect(), ..QueryScope::default() },
            option: rest.first().map(|&option| option.to_owned()),
        }
    }
}

fn is_keyword(word: &str) -> bool {
    KEYWORDS.iter().any(|it| it.eq_ignore_ascii_case(word))
}

fn is_option(word: &str) -> bool {
    OptionScope::named(word).is_none()
        && !specs(word).is_empty()
        && specs(word).iter().all(|spec| spec.value_type != ValueType::Stanza)
}

/// Accepts names as they are copied from logs and DNS tools: in a mail address, or with a final dot.
fn plain_name(name: String) -> String {
    if name.starts_with('/') {
        name
    } else {
        name.rsplit('@').next().unwrap_or_default().trim_end_matches('.').to_owned()
    }
}

impl QueryScope {
    pub(super) fn is_inbound(&self) -> bool {
        self.listener.is_some() || self.names()[INBOUND..].iter().any(|name| name.is_some())
    }

    pub(super) fn words(&self) -> Vec<&str> {
        let named = KEYWORDS.into_iter().zip(self.names());
        let named = named.filter_map(|(keyword, name)| Some([keyword, name.as_deref()?]));
        let others = self.stanzas.iter().flat_map(|(name, it)| [Some(&**name), it.as_deref()]);
        let listener = self.listener.into_iter().map(|it| -> &str { it.label() });
        listener.chain(named.flatten()).chain(others.flatten()).collect()
    }

    fn names(&self) -> [&Option<String>; KEYWORDS.len()] {
        [
            &self.binding_group,
            &self.binding,
            &self.domain,
            &self.host,
            &self.listen,
            &self.peer,
            &self.pathway_group,
            &self.pathway,
        ]
    }
}

impl fmt::Display for QueryScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.words().join(" "))
    }
}
