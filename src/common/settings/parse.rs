//! Parses and validates the settings file, which uses the mail server's configuration syntax.

use std::collections::{BTreeSet, HashSet};

use ecconfigd_git::file_history::CommittedFile;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::config::{
    Diagnostic, OptionAssignment, ParseError, Scope, Span, Stanza, Statement, Value, Word, decode,
    parse_strict,
};
use ecconfigd_momentum::is_node_name;

use crate::declaration::{Declared, invalid, text};
use crate::rule_warnings::RuleSource;
use crate::stanzas::{MAX_PROBE_ENDPOINTS, MAX_PROBE_RECIPIENTS, STANZAS};
use crate::{
    ApprovalSettings, ClusterSettings, EventChannel, EventReceiver, NodeGroup, NodeSettings,
    PerSubcluster, Settings, WriterSettings, wave_percent,
};

/// Maximum size of the file, in bytes.
pub const MAX_SETTINGS_SIZE: usize = 1 << 20;
/// Maximum number of receivers. The replicated log holds a copy of each event per receiver.
const MAX_RECEIVERS: usize = 16;
/// Maximum number of maintenance windows in a stanza. The planner evaluates them in every step.
const MAX_WINDOWS: usize = 32;
/// Names in messages are truncated to this many characters.
const MAX_QUOTED: usize = 40;
/// A known name is suggested within one edit for this many characters, and within [`MAX_TYPOS`] edits.
const CHARACTERS_PER_TYPO: usize = 4;
const MAX_TYPOS: usize = 2;

/// Why a version of the file cannot be used. `Display` prints the first error with its position.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{first}")]
pub struct InvalidSettings {
    /// All errors, in file order. Never empty.
    pub errors: Vec<Diagnostic>,
    first: String,
}

impl InvalidSettings {
    /// The error for a file larger than [`MAX_SETTINGS_SIZE`].
    pub fn too_large() -> Self {
        Self::whole_file(format!(
            "the settings file is larger than {} MiB",
            MAX_SETTINGS_SIZE >> 20
        ))
    }

    fn whole_file(message: String) -> Self {
        Self { errors: vec![invalid(Span::default(), &message)], first: message }
    }
}

impl Settings {
    /// Parses the file as stored in a commit. A missing file counts as empty.
    pub fn from_file(file: &CommittedFile) -> Result<Self, InvalidSettings> {
        match file {
            CommittedFile::Missing => Ok(Self::default()),
            CommittedFile::Content(content) => Self::parse(content),
            CommittedFile::TooLarge => Err(InvalidSettings::too_large()),
            CommittedFile::NotRegular => Err(InvalidSettings::whole_file(
                "the settings file must be a regular file".to_owned(),
            )),
        }
    }

    /// Parses the content of the file.
    pub fn parse(content: &[u8]) -> Result<Self, InvalidSettings> {
        if content.len() > MAX_SETTINGS_SIZE {
            return Err(InvalidSettings::too_large());
        }
        let (text, mut errors) = decode(content);
        let syntax = parse_strict(&text);
        // Invalid UTF-8 in a comment cannot change a setting.
        errors.retain(|error| !syntax.is_in_comment(error.span));
        errors.extend_from_slice(&syntax.diagnostics);

        let mut reader = Reader { file: &syntax.scope, errors };
        let settings =
            if reader.errors.is_empty() { reader.settings(&text) } else { Self::default() };
        let mut errors = reader.errors;
        errors.sort_by_key(|error| error.span);
        match errors.first().map(|first| ParseError::new(first, &text).to_string()) {
            None => Ok(settings),
            Some(first) => Err(InvalidSettings { errors, first }),
        }
    }
}

struct Reader<'a> {
    file: &'a Scope<'a>,
    errors: Vec<Diagnostic>,
}

impl Reader<'_> {
    fn settings(&mut self, content: &str) -> Settings {
        let cluster = self.top_level();
        let nodes = NodeSettings { restores_drift: cluster.restores_drift, ..Default::default() };
        let settings = Settings {
            cluster,
            validation: self.per_subcluster(Default::default()),
            nodes: self.per_subcluster(nodes),
            rollout: self.per_subcluster(Default::default()),
            probe: self.per_subcluster(Default::default()),
            groups: self.named::<NodeGroup>(),
            approval: self.approval(),
            writers: self.named::<WriterSettings>(),
            receivers: self.receivers(),
            metrics: self.per_subcluster(Default::default()).all,
            subclusters: BTreeSet::new(),
            time_zones: self.time_zones(),
            format_2_options: self.format_2_options(),
            overrides: self.overrides(),
            rule_sources: self.rule_sources(content),
        };
        self.require_writers();
        self.require_groups(&settings);
        self.check_windows(&settings);
        self.limit_probes();
        self.reject_global_rollout();
        settings
    }

    /// Reads the options outside of stanzas, and checks the names of the stanzas.
    fn top_level(&mut self) -> ClusterSettings {
        let mut cluster = ClusterSettings::default();
        let mut seen = HashSet::new();
        for statement in &self.file.statements {
            let name = statement.name();
            let keyword =
                STANZAS.iter().map(|stanza| stanza.keyword).find(|keyword| name.is(keyword));
            let error = match (statement, keyword) {
                (Statement::Stanza(stanza), Some(keyword)) => {
                    let argument = stanza.argument.map(|word| word.text);
                    if seen.insert((keyword, argument, subcluster_of(stanza))) {
                        continue;
                    }
                    let argument = argument.map(|text| format!(" {text:?}")).unwrap_or_default();
                    Some(invalid(name.span, format!("duplicate stanza {}{argument}", name.text)))
                }
                (_, Some(keyword)) => Some(
                    invalid(name.span, format!("{keyword} is a stanza, not an option"))
                        .with_help(format!("use `{keyword} {{ ... }}`")),
                ),
                (Statement::Option(option), None)
                    if ClusterSettings::DECLARATION.option(name.text).is_some() =>
                {
                    set_top_level(&mut cluster, option).err()
                }
                (_, None) => Some(unknown_at_top_level(name)),
            };
            self.errors.extend(error);
        }
        cluster
    }

    /// Applies a stanza's options on top of `options`.
    fn stanza<T: Declared>(&mut self, stanza: &Stanza<'_>, mut options: T) -> T {
        let declaration = T::DECLARATION;
        let mut seen = HashSet::new();
        for statement in &stanza.body.statements {
            let name = statement.name();
            let (Statement::Option(option), Some(known)) =
                (statement, declaration.option(name.text))
            else {
                let names = declaration.options.iter().map(|option| option.name);
                let context = format!(" in stanza {}", declaration.keyword);
                self.errors.push(unknown(name, names.collect(), &context));
                continue;
            };
            if !seen.insert(known) {
                self.errors.push(invalid(name.span, format!("{known} is set more than once")));
            }
            self.errors.extend(options.set(option).err());
        }
        options
    }

    fn per_subcluster<T: Declared>(&mut self, mut all: T) -> PerSubcluster<T> {
        let stanzas = self.file.stanzas(T::DECLARATION.keyword);
        let (for_all, named): (Vec<_>, Vec<_>) =
            stanzas.partition(|stanza| stanza.argument.is_none());
        // The stanza without a name is read first, wherever it is, because the named ones inherit from it.
        for stanza in &for_all {
            all = self.stanza(stanza, all);
        }
        let named = named
            .iter()
            .map(|stanza| (name_of(stanza), self.stanza(stanza, all.clone())))
            .collect();
        PerSubcluster { all, has_cluster_wide_stanza: !for_all.is_empty(), named }
    }

    /// A named stanza does not inherit `paths`, because a stanza without them protects all files.
    fn approval(&mut self) -> PerSubcluster<ApprovalSettings> {
        let mut approval = self.per_subcluster(ApprovalSettings::default());
        for stanza in
            self.file.stanzas("approval").filter(|stanza| items(stanza, "paths").is_empty())
        {
            if let Some(named) = stanza.argument.and_then(|name| approval.named.get_mut(name.text))
            {
                named.paths = [].into();
            }
        }
        approval
    }

    /// Such a stanza would have no effect, although its author may rely on its freeze.
    fn reject_global_rollout(&mut self) {
        let names = self.file.stanzas("rollout").filter_map(|stanza| stanza.argument);
        for name in names.filter(|name| name.text == GLOBAL) {
            let error = invalid(name.span, "global has no rollouts of its own".to_owned());
            let help = "a change to global follows the rollout stanza of each subcluster";
            self.errors.push(error.with_help(help));
        }
    }

    fn overrides(&self) -> Vec<(String, Span)> {
        let keywords = ["validation", "nodes", "rollout", "probe"];
        let stanzas = keywords.into_iter().flat_map(|keyword| self.file.stanzas(keyword));
        stanzas
            .filter_map(|stanza| stanza.argument)
            .map(|name| (name.text.to_owned(), name.span))
            .collect()
    }

    fn rule_sources(&self, content: &str) -> Vec<RuleSource> {
        let line_ends: Vec<usize> = content.match_indices('\n').map(|(offset, _)| offset).collect();
        let source =
            |stanza: &Stanza<'_>, subcluster: Option<&str>, pattern: &str, span| RuleSource {
                is_writers: stanza.name.is("writers"),
                pattern: pattern.to_owned(),
                subcluster: subcluster.map(str::to_owned),
                span,
                line: line_ends.partition_point(|end| *end < stanza.name.span.start) + 1,
            };
        let mut sources = Vec::new();
        for stanza in self.file.stanzas("writers") {
            let subcluster = subcluster_of(stanza);
            if let Some(pattern) = stanza.argument {
                sources.push(source(stanza, subcluster, pattern.text, pattern.span));
            }
        }
        for stanza in self.file.stanzas("approval") {
            let name = stanza.argument.map(|word| word.text);
            let paths = items(stanza, "paths");
            if paths.is_empty() {
                let span = stanza.argument.unwrap_or(stanza.name).span;
                sources.push(source(stanza, name, "*", span));
            }
            for path in paths {
                if let Some(pattern) = text(path) {
                    sources.push(source(stanza, name, pattern, path.span()));
                }
            }
        }
        sources
    }

    fn named<T: Declared>(&mut self) -> Vec<(String, T)> {
        let mut named = Vec::new();
        for stanza in self.file.stanzas(T::DECLARATION.keyword) {
            // A stanza without a name is read too, so that its errors are reported.
            let options = self.stanza(stanza, T::default());
            if let Some(name) = stanza.argument {
                named.push((name.text.to_owned(), options));
            }
        }
        named
    }

    fn receivers(&mut self) -> Vec<EventReceiver> {
        let mut receivers: Vec<EventReceiver> = Vec::new();
        for stanza in self.file.stanzas("webhook").chain(self.file.stanzas("mail")) {
            let name = name_of(stanza);
            let span = stanza.name.span;
            if receivers.len() == MAX_RECEIVERS {
                self.errors.push(invalid(
                    span,
                    format!("too many webhook and mail stanzas (the limit is {MAX_RECEIVERS})"),
                ));
                break;
            }
            let channel = if stanza.name.is("mail") {
                EventChannel::Mail(self.stanza(stanza, Default::default()))
            } else {
                EventChannel::Webhook(self.stanza(stanza, Default::default()))
            };
            if receivers.iter().any(|earlier| earlier.name == name) {
                self.errors.push(invalid(span, "another webhook or mail stanza has the same name"));
            } else if let Some(message) = channel_error(stanza, &channel) {
                self.errors.push(invalid(span, message));
            }
            receivers.push(EventReceiver { name, channel });
        }
        receivers
    }

    /// Rejects a stanza without a name, which would have no effect, or with an empty list, which locks everyone out.
    fn require_writers(&mut self) {
        let stanzas = self.file.stanzas("writers");
        for stanza in stanzas
            .filter(|stanza| stanza.argument.is_none() || items(stanza, "accounts").is_empty())
        {
            let message = "stanza writers requires a pattern and a list of accounts";
            let help = r#"use `writers "PATTERN" { accounts = ( "ACCOUNT" ) }`"#;
            self.errors.push(invalid(stanza.name.span, message).with_help(help));
        }
    }

    /// Rejects a wave that is not a percentage, a group or a node name.
    fn require_groups(&mut self, settings: &Settings) {
        let groups: HashSet<&str> = settings.groups.iter().map(|(name, _)| name.as_str()).collect();
        for wave in self.file.stanzas("rollout").flat_map(|rollout| items(rollout, "waves")) {
            if let Some(word) = text(wave)
                && wave_percent(word).is_none()
                && !is_node_name(word)
                && !groups.contains(word)
            {
                let word = format!("{word:.MAX_QUOTED$}");
                let help = format!(
                    "use the name of a node, a percentage such as \"10%\", or add \
                     `group {word:?} {{ nodes = ( \"NAME\" ) }}`"
                );
                self.errors.push(
                    invalid(wave.span(), format!("undefined group {word:?}")).with_help(help),
                );
            }
        }
    }

    fn time_zones(&self) -> Vec<(String, Span)> {
        let options =
            self.file.stanzas("rollout").flat_map(|stanza| stanza.body.options("time_zone"));
        options
            .filter_map(|option| Some((text(&option.value)?.to_owned(), option.value.span())))
            .collect()
    }

    fn format_2_options(&self) -> Vec<Span> {
        let options = self.file.stanzas("probe").flat_map(|stanza| stanza.body.options("revert"));
        options.map(|option| option.name.span).collect()
    }

    /// There is no default zone, because the servers' own may differ and UTC would often be a surprise.
    fn check_windows(&mut self, settings: &Settings) {
        for stanza in self.file.stanzas("rollout") {
            let windows = items(stanza, "windows");
            let rollouts = &settings.rollout;
            let rollout = stanza.argument.map_or(&rollouts.all, |name| rollouts.of(name.text));
            // An invalid zone already has an error of its own.
            let has_zone =
                rollout.time_zone.is_some() || stanza.body.options("time_zone").next().is_some();
            if !has_zone && let Some(first) = windows.first() {
                let error = invalid(first.span(), "windows require a time_zone");
                let help = "add `time_zone = \"Europe/Berlin\"` or another IANA time zone";
                self.errors.push(error.with_help(help));
            }
            if let Some(excess) = windows.get(MAX_WINDOWS) {
                let message = format!("windows has too many items (the limit is {MAX_WINDOWS})");
                self.errors.push(invalid(excess.span(), message));
            }
        }
    }

    fn limit_probes(&mut self) {
        let limits = [
            ("endpoints", MAX_PROBE_ENDPOINTS),
            ("accept", MAX_PROBE_RECIPIENTS),
            ("reject", MAX_PROBE_RECIPIENTS),
        ];
        for stanza in self.file.stanzas("probe") {
            for (option, limit) in limits {
                if let Some(excess) = items(stanza, option).get(limit) {
                    let message = format!("{option} has too many items (the limit is {limit})");
                    self.errors.push(invalid(excess.span(), message));
                }
            }
        }
    }
}

/// Top-level options may be repeated. A later line with the default value is ignored.
fn set_top_level(
    cluster: &mut ClusterSettings,
    option: &OptionAssignment<'_>,
) -> Result<(), Diagnostic> {
    let mut alone = ClusterSettings::default();
    alone.set(option)?;
    if alone != ClusterSettings::default() {
        cluster.set(option)?;
    }
    Ok(())
}

/// Checks that a receiver has the required options, and none that conflict.
fn channel_error(stanza: &Stanza<'_>, channel: &EventChannel) -> Option<&'static str> {
    let has = |option| stanza.body.options(option).next().is_some();
    match channel {
        EventChannel::Mail(_) if items(stanza, "to").is_empty() => {
            Some("stanza mail requires `to = ( \"ADDRESS\" )`")
        }
        EventChannel::Mail(mail)
            if !mail.requires_tls() && (has("ca_file") || has("password_file")) =>
        {
            Some("ca_file and password_file require `starttls = required`")
        }
        EventChannel::Webhook(_) if has("url") == has("url_file") => {
            Some("stanza webhook requires either url or url_file")
        }
        _ => None,
    }
}

fn name_of(stanza: &Stanza<'_>) -> String {
    stanza.argument.unwrap_or(stanza.name).text.to_owned()
}

/// The option `subcluster`, which lets several `writers` stanzas have the same pattern.
fn subcluster_of<'a>(stanza: &'a Stanza<'a>) -> Option<&'a str> {
    text(&stanza.body.options("subcluster").next()?.value)
}

/// The items of a list option. Empty if the option is missing or is not a list.
fn items<'a>(stanza: &'a Stanza<'a>, option: &str) -> &'a [Value<'a>] {
    match stanza.body.options(option).next().map(|option| &option.value) {
        Some(Value::List(values, _)) => values,
        _ => &[],
    }
}

fn unknown_at_top_level(name: Word<'_>) -> Diagnostic {
    let options = ClusterSettings::DECLARATION.options.iter().map(|option| option.name);
    let error =
        unknown(name, STANZAS.iter().map(|stanza| stanza.keyword).chain(options).collect(), "");
    match STANZAS.iter().find(|stanza| stanza.option(name.text).is_some()) {
        Some(stanza) => error.with_help(format!(
            "move it into its stanza: `{} {{ {} = ... }}`",
            stanza.keyword, name.text
        )),
        None => error,
    }
}

fn unknown(name: Word<'_>, known: Vec<&str>, context: &str) -> Diagnostic {
    let written = format!("{:.MAX_QUOTED$}", name.text);
    let lower = written.to_ascii_lowercase();
    let max_distance = (lower.len() / CHARACTERS_PER_TYPO).min(MAX_TYPOS);
    let closest = known.iter().map(|word| (strsim::osa_distance(&lower, word), word)).min();
    let help = match closest {
        Some((distance, suggestion)) if distance <= max_distance => {
            format!("did you mean {suggestion}?")
        }
        _ => format!("expected one of {}", known.join(", ")),
    };
    invalid(name.span, format!("unknown setting {written:?}{context}")).with_help(help)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{EventKind, ValidationAction, ValidationSettings};

    fn valid(text: &str) -> Settings {
        Settings::parse(text.as_bytes()).unwrap()
    }

    fn error(text: &str) -> String {
        Settings::parse(text.as_bytes()).unwrap_err().to_string()
    }

    #[test]
    fn subcluster_stanza_overrides_the_cluster_wide_one() {
        let settings = valid(
            r#"validation "west" { errors = off warnings = refuse }
            validation { errors = warn  ignore = ( "west/scripts/*" )  allow_unknown = ( my_module ) }
            nodes { confirm = 30 } nodes "west" { confirm = 5 }"#,
        );
        let west = settings.validation.of("west");
        let east = settings.validation.of("east");
        assert_eq!((west.errors, west.warnings), (ValidationAction::Off, ValidationAction::Reject));
        assert_eq!(*west.ignore, ["west/scripts/*"]);
        assert_eq!((east.errors, east.warnings), (ValidationAction::Warn, ValidationAction::Warn));
        assert_eq!(*east.allow_unknown, ["my_module"]);
        assert_eq!(["west", "east"].map(|name| settings.nodes.of(name).confirm), [5, 30]);
        assert_eq!(*valid("").validation.of("west"), ValidationSettings::default());
        assert_eq!(valid("").nodes.of("east").confirm, 60);
    }

    #[test]
    fn global_cannot_have_a_rollout_stanza() {
        assert!(error(r#"rollout "global" { freeze = yes }"#).contains("no rollouts of its own"));
    }

    #[test]
    fn local_changes_are_restored_only_on_request() {
        let after = |text: &str| valid(text).nodes.of("west").restore_delay();
        assert_eq!(after("nodes { restore_after = 5 }"), None);
        assert_eq!(after("nodes { drift = report }"), None);
        assert_eq!(after("nodes { drift = restore }"), Some(300));
        assert_eq!(after("nodes { drift = restore restore_after = 0 }"), Some(0));
        assert_eq!(after("nodes \"west\" { confirm = 1 } drift = restore"), Some(300));
        assert_eq!(after("nodes \"west\" { drift = report } drift = restore"), None);
    }

    #[test]
    fn a_repeated_option_does_not_allow_the_shared_password_again() {
        let allows = |text: &str| valid(text).cluster.allows_shared_password;
        assert!(allows("") && allows("shared_node_password = on"));
        assert!(!allows("shared_node_password = off"));
        assert!(!allows("shared_node_password = off\nshared_node_password = on"));
        assert!(!allows("shared_node_password = on\nshared_node_password = off"));
    }

    #[test]
    fn errors_include_a_position_and_a_fix() {
        for (text, expected) in [
            (
                "validaton { }",
                "line 1, column 1: unknown setting \"validaton\"; did you mean validation?",
            ),
            (
                "validation = off",
                "line 1, column 1: validation is a stanza, not an option; use `validation { ... }`",
            ),
            (
                "validation {\n error = off }",
                "line 2, column 2: unknown setting \"error\" in stanza validation; did you mean errors?",
            ),
            (
                "validation { errors = no }",
                "line 1, column 23: errors must be one of refuse, warn, off; for example, `errors = refuse`",
            ),
            (
                "validation { ignore = a }",
                "line 1, column 23: ignore must be a list of strings; for example, `ignore = ( \"a\" \"b\" )`",
            ),
            (
                "validation { errors = off errors = warn }",
                "line 1, column 27: errors is set more than once",
            ),
            (
                "validation \"a\" { } validation \"a\" { }",
                "line 1, column 20: duplicate stanza validation \"a\"",
            ),
            (
                "freeze = yes",
                "line 1, column 1: unknown setting \"freeze\"; move it into its stanza: `rollout { freeze = ... }`",
            ),
        ] {
            assert_eq!(error(text), expected);
        }
        assert!(error("validation {").starts_with("line 1, column 12: "));
        for value in ["0", "601", "soon", "( 1 )", "99999999999999999999999"] {
            assert_eq!(
                error(&format!("nodes {{ confirm = {value} }}")),
                "line 1, column 19: confirm must be a duration from 1s to 10m; for example, `confirm = 1m`"
            );
        }
    }

    #[test]
    fn rules_that_have_no_effect_or_lock_users_out_are_rejected() {
        for (text, expected) in [
            ("shared_node_password = no", "must be one of on, off"),
            ("writers \"*\" { }", "requires a pattern and a list of accounts"),
            ("writers { accounts = ( admin ) }", "requires a pattern and a list of accounts"),
            ("writers \"*\" { subcluster = \"w*\" accounts = ( a ) }", "must be a subcluster name"),
            ("mail { }", "stanza mail requires `to"),
            ("mail { to = ( \"a@b.c\" ) password_file = \"/a\" }", "require `starttls = required`"),
            ("webhook { }", "either url or url_file"),
            ("webhook { url = \"http://example.com\" }", "https://HOST/PATH"),
            ("webhook { url = \"https://a:b@example.com\" }", "without a password"),
            (
                "webhook \"a\" { url_file = \"/a\" } mail \"a\" { to = ( \"a@b.c\" ) }",
                "has the same name",
            ),
            ("include \"more.conf\"", "unknown setting \"include\""),
        ] {
            assert!(error(text).contains(expected), "{text}: {}", error(text));
        }
        for wave in ["test-*", "0%", "101%", "x%"] {
            let error = error(&format!("rollout {{ waves = ( \"{wave}\" ) }}"));
            assert!(error.contains(&format!("undefined group \"{wave}\"")), "{error}");
        }
    }

    #[test]
    fn probe_takes_only_literal_addresses_and_plain_recipients() {
        let many = format!("reject = ( {} )", "\"a@b\" ".repeat(MAX_PROBE_RECIPIENTS + 1));
        for (options, expected) in [
            ("endpoints = ( \"mx.example.com:25\" )", "IP addresses with ports"),
            ("source = \"localhost\"", "an IP address"),
            ("helo = \"mx example\"", "a host name"),
            ("sender = \"a@b> SIZE=1\"", "an email address"),
            ("accept = ( \"example.com\" )", "email addresses"),
            (&many, "reject has too many items (the limit is 8)"),
        ] {
            let error = error(&format!("probe {{ {options} }}"));
            assert!(error.contains(expected), "{options}: {error}");
        }
        assert!(!crate::is_probe_address("a@b\r\nDATA"));
    }

    #[test]
    fn every_declared_option_is_read() {
        for stanza in STANZAS {
            for option in stanza.options {
                let text = format!("{} \"a\" {{ {} = [ a = b ] }}", stanza.keyword, option.name);
                let errors = Settings::parse(text.as_bytes()).unwrap_err().errors;
                let start = format!("{} must be ", option.name);
                assert!(errors.iter().any(|error| error.message.starts_with(&start)), "{text}");
            }
        }
    }

    #[test]
    fn receiver_subscribes_to_all_events_by_default() {
        let text = "mail { to = ( \"a@b.c\" ) events = ( commit ) } webhook \"chat\" { url = \"https://b.c/a@b\" }";
        let receivers = valid(text).receivers;
        let wanted = receivers
            .iter()
            .map(|receiver| (receiver.name.as_str(), receiver.wants(EventKind::NoLeader)));
        assert_eq!(wanted.collect::<Vec<_>>(), [("chat", true), ("mail", false)]);
    }

    #[test]
    fn invalid_utf8_is_allowed_only_in_comments() {
        let settings = Settings::parse(b"# M\xfcller\nrollout { freeze = yes }").unwrap();
        assert!(settings.rollout.of("west").is_frozen);
        assert!(Settings::parse(b"# M\xfcller\nrollout { freez = yes }").is_err());
        assert!(Settings::parse(b"approval { paths = ( \"M\xfcller\" ) }").is_err());
        assert!(Settings::parse(b"\xff\xfea\0").is_err());
    }
}
