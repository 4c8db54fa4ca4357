//! The words of a query, which are those of the mail server's `config eval`.

use std::fmt;

use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::print::printable_char;

use super::resolver::{is_listener, network};
use crate::options::{OptionScope, ValueType, similar, specs};

/// Maximum number of words in a query.
const MAX_WORDS: usize = 32;
/// Maximum length of a word in bytes.
const MAX_WORD_LENGTH: usize = 1024;
/// The words that are followed by a name, in the order in which a scope is printed.
pub(super) const KEYWORDS: [&str; 8] =
    ["binding_group", "binding", "domain", "host", "listen", "peer", "pathway_group", "pathway"];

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

/// Why a query has no answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryError {
    message: Message,
    is_not_found: bool,
}

impl QueryError {
    pub(super) fn invalid(summary: impl fmt::Display) -> Self {
        Self { message: Message::new(printable(summary)), is_not_found: false }
    }

    pub(super) fn not_found(summary: impl fmt::Display) -> Self {
        Self { message: Message::new(printable(summary)), is_not_found: true }
    }

    pub(super) fn note(self, note: impl fmt::Display) -> Self {
        Self { message: self.message.note(printable(note)), ..self }
    }

    pub(super) fn suggest(self, name: Option<&str>) -> Self {
        let Some(name) = name else { return self };
        let hint = format!("did you mean \"{}\"?", printable(name));
        Self { message: self.message.hint(hint), ..self }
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
        self.message.fmt(f)
    }
}

impl ToMessage for QueryError {
    fn to_message(&self) -> Message {
        self.message.clone()
    }
}

impl std::error::Error for QueryError {}

impl OptionQuery {
    /// Parses `[SCOPE NAME]... [OPTION]`, such as `binding a domain a.test max_retries`. A listener, such as
    /// `esmtp_listener`, is a scope without a name. A query can also lead to any other stanza, such as a module's.
    ///
    /// # Errors
    ///
    /// If a name is missing or repeated, or if the scopes do not belong together.
    pub fn parse(words: &[impl AsRef<str>]) -> Result<Self, QueryError> {
        let words: Vec<&str> = words.iter().map(AsRef::as_ref).collect();
        if words.len() > MAX_WORDS || words.iter().any(|word| word.len() > MAX_WORD_LENGTH) {
            return Err(QueryError::invalid("the query is too long"));
        }

        let mut scope = QueryScope::default();
        let mut remaining = words.iter().copied().enumerate();
        while let Some((position, word)) = remaining.next() {
            let Some(&next) = words.get(position + 1) else {
                let option = scope.parse_last_word(word)?;
                return Self::normalized(scope, option);
            };

            if let Some(field) = scope.field_mut(word) {
                if field.is_some() {
                    return Err(QueryError::invalid(format!("\"{word}\" is given twice")));
                }
                *field = Some(next.to_owned());
                remaining.next(); // Skips the name.
            } else if let Some(listener) = listener_named(word) {
                scope.set_listener(listener)?;
            } else if is_option(word) && is_keyword(next) {
                let error = QueryError::invalid(format!("option \"{word}\" precedes a scope"));
                return Err(error.note("a query has at most one option, which comes last"));
            } else if position == 0 || OptionScope::named(word).is_some() {
                // The word names another kind of stanza. An unknown first word may be an undocumented module.
                return Ok(Self::for_other_stanza(&words));
            } else {
                let error = QueryError::invalid(format!("unknown scope \"{word}\""));
                let error = error.note("a query has at most one option, which comes last");
                return Err(error.suggest(similar(word, KEYWORDS)));
            }
        }
        Self::normalized(scope, None)
    }

    /// Brings the names into their standard forms, and checks that they belong together.
    fn normalized(mut scope: QueryScope, option: Option<String>) -> Result<Self, QueryError> {
        // A bare port such as `25` means `:25`.
        if let Some(listen) = &mut scope.listen
            && listen.parse::<u16>().is_ok()
        {
            listen.insert(0, ':');
        }
        scope.domain = scope.domain.map(plain_name);
        scope.host = scope.host.map(plain_name);

        if scope.is_outbound() && scope.is_inbound() {
            return Err(QueryError::invalid("outbound and inbound scopes cannot be combined")
                .note("binding_group, binding, domain and host apply only to outbound mail"));
        }
        match &scope.peer {
            // A peer that starts with a slash is the path of a socket.
            Some(peer) if !peer.starts_with('/') && network(peer).is_none() => {
                Err(QueryError::invalid(format!("invalid peer address \"{peer}\""))
                    .note("a peer is an IP address or network, such as 192.0.2.1 or 192.0.2.0/24"))
            }
            _ => Ok(Self { scope, option }),
        }
    }

    /// Reads the words as pairs of a stanza and its argument, and a word that is left over as the option. This is
    /// provisional: only the configuration shows which stanzas have arguments, so [`Self::answer`] splits them again.
    fn for_other_stanza(words: &[&str]) -> Self {
        let (pairs, rest) = words.as_chunks();
        let stanzas =
            pairs.iter().map(|&[name, argument]| (name.to_owned(), Some(argument.to_owned())));
        Self {
            scope: QueryScope { stanzas: stanzas.collect(), ..QueryScope::default() },
            option: rest.first().map(|&option| option.to_owned()),
        }
    }
}

fn listener_named(word: &str) -> Option<OptionScope> {
    OptionScope::named(word).filter(|&scope| is_listener(scope))
}

fn is_keyword(word: &str) -> bool {
    KEYWORDS.iter().any(|keyword| keyword.eq_ignore_ascii_case(word))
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
    /// Returns the last word of a query as its option, unless the word is a listener, which is added to the scope.
    fn parse_last_word(&mut self, word: &str) -> Result<Option<String>, QueryError> {
        if let Some(listener) = listener_named(word) {
            self.set_listener(listener)?;
            return Ok(None);
        }
        // `pathway` is a keyword, but also the option with which a listener selects a pathway.
        let is_pathway_option = self.is_inbound() && word.eq_ignore_ascii_case("pathway");
        if is_keyword(word) && !is_pathway_option {
            return Err(QueryError::invalid(format!("missing name after \"{word}\"")));
        }
        Ok(Some(word.to_owned()))
    }

    fn set_listener(&mut self, listener: OptionScope) -> Result<(), QueryError> {
        if self.listener.is_some() {
            return Err(QueryError::invalid("only one listener can be given"));
        }
        self.listener = Some(listener);
        Ok(())
    }

    pub(super) fn is_inbound(&self) -> bool {
        self.listener.is_some()
            || self.listen.is_some()
            || self.peer.is_some()
            || self.pathway_group.is_some()
            || self.pathway.is_some()
    }

    fn is_outbound(&self) -> bool {
        self.binding_group.is_some()
            || self.binding.is_some()
            || self.domain.is_some()
            || self.host.is_some()
    }

    /// The scope as the words of a query, such as `binding a domain a.test`.
    pub(super) fn words(&self) -> Vec<&str> {
        let mut words = Vec::new();
        if let Some(listener) = self.listener {
            words.push(listener.label());
        }
        for (keyword, name) in KEYWORDS.into_iter().zip(self.names()) {
            if let Some(name) = name {
                words.extend([keyword, name.as_str()]);
            }
        }
        for (name, argument) in &self.stanzas {
            words.push(name);
            words.extend(argument.as_deref());
        }
        words
    }

    /// The field for one of the [`KEYWORDS`], ignoring case.
    fn field_mut(&mut self, keyword: &str) -> Option<&mut Option<String>> {
        match keyword.to_ascii_lowercase().as_str() {
            "binding_group" => Some(&mut self.binding_group),
            "binding" => Some(&mut self.binding),
            "domain" => Some(&mut self.domain),
            "host" => Some(&mut self.host),
            "listen" => Some(&mut self.listen),
            "peer" => Some(&mut self.peer),
            "pathway_group" => Some(&mut self.pathway_group),
            "pathway" => Some(&mut self.pathway),
            _ => None,
        }
    }

    /// The fields in the order of [`KEYWORDS`].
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
