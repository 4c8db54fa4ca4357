//! Warnings about rules that are valid, but probably do not mean what their author intended.

use std::collections::BTreeSet;

use ecconfigd_base::glob;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::config::{Code, Diagnostic, Span};

use crate::pattern::{DEFAULT, EVERY_SUBCLUSTER};
use crate::{RulePattern, Settings};

/// Maximum number of patterns that are compared with the files of all subclusters.
const MAX_SURVEYED: usize = 200;
/// Patterns in messages are truncated to this many characters.
const MAX_QUOTED: usize = 80;

/// One pattern of a rule, and its place in the file.
#[derive(Clone, Debug)]
pub(crate) struct RuleSource {
    pub is_writers: bool,
    /// `*` for an `approval` stanza without `paths`.
    pub pattern: String,
    /// The option `subcluster` of a `writers` stanza, or the name of an `approval` stanza.
    pub subcluster: Option<String>,
    pub span: Span,
    /// The line on which the stanza begins.
    pub line: usize,
}

impl RuleSource {
    fn pattern(&self) -> RulePattern<'_> {
        let subcluster = if self.is_writers { self.subcluster.as_deref() } else { None };
        RulePattern { text: &self.pattern, subcluster }
    }

    fn applies_in(&self, subcluster: &str) -> bool {
        self.is_writers || self.subcluster.as_deref().is_none_or(|name| name == subcluster)
    }

    fn warning(&self, problem: &str, help: impl Into<String>) -> Diagnostic {
        let message = format!("pattern \"{:.MAX_QUOTED$}\" {problem}", self.pattern);
        Diagnostic::warning(self.span, Code::SuspiciousRule, message).with_help(help)
    }

    /// The warning that does not depend on the subclusters.
    fn own_warning(&self) -> Option<Diagnostic> {
        match unsupported_syntax(&self.pattern) {
            Some((problem, help)) => Some(self.warning(problem, help)),
            None => self.can_name(DEFAULT).then(|| self.ambiguity(DEFAULT)),
        }
    }

    /// Whether the first component can be read as the name of this subcluster.
    fn can_name(&self, subcluster: &str) -> bool {
        let pattern = self.pattern();
        let first = pattern.first_component();
        // After a leading star, both readings match the same files.
        pattern.subcluster.is_none()
            && self.applies_in(subcluster)
            && !first.starts_with('*')
            && glob::matches(first, subcluster)
    }

    fn ambiguity(&self, name: &str) -> Diagnostic {
        let whole = glob::normalize(&self.pattern);
        let rest = whole.split_once('/').map_or("*", |(_, rest)| rest);
        let whole = format!("{whole:.MAX_QUOTED$}");
        let rest = format!("{rest:.MAX_QUOTED$}");
        let help = if self.is_writers {
            format!(
                "for the subcluster, use `writers \"{rest}\" {{ subcluster = \"{name}\" ... }}`; \
                 for the directory, add `subcluster = \"NAME\"` or `subcluster = \"*\"`"
            )
        } else {
            format!(
                "for the subcluster, use `approval \"{name}\" {{ paths = ( \"{rest}\" ) }}`; \
                 for the directory, use \"*/{whole}\""
            )
        };
        self.warning(&format!("is ambiguous: {name} is both a subcluster and a directory"), help)
    }
}

/// What is wrong with a pattern that uses the syntax of another program, and how to fix it.
fn unsupported_syntax(pattern: &str) -> Option<(&'static str, &'static str)> {
    let is_path = |part: &str| !matches!(part, "" | "." | "..");
    let first = pattern.split('/').next().unwrap_or_default();
    Some(if pattern.starts_with('!') {
        ("begins with !, which does not negate it", "list the files that the rule applies to")
    } else if pattern.contains("**") {
        ("contains **, which means the same as *", "use *, which also matches slashes")
    } else if pattern.contains(['{', '}', '|', ',']) {
        ("lists alternatives, which are not supported", "use one pattern for each alternative")
    } else if pattern.starts_with('^') || pattern.ends_with('$') {
        ("looks like a regular expression", "use * for any text, and ? for one character")
    } else if pattern.starts_with('/') {
        ("begins with a slash, which is ignored", "use a path relative to the working copy")
    } else if first.contains(':') && !first.contains('[') {
        (
            "contains a colon, which does not select a subcluster",
            "use `subcluster = \"NAME\"` in a writers stanza, or `approval \"NAME\" { ... }`",
        )
    } else if !glob::normalize(pattern).split('/').all(is_path) {
        ("cannot match any file", "remove ., .. and repeated slashes; * matches all files")
    } else {
        return None;
    })
}

impl Settings {
    /// The warnings about rules that need only the settings file. [`RuleSurvey`] finds the others.
    pub fn rule_warnings(&self) -> Vec<Diagnostic> {
        self.rule_sources.iter().filter_map(RuleSource::own_warning).collect()
    }

    /// Warnings for the accounts in `writers` stanzas that `is_suspect` selects.
    pub fn account_warnings(&self, is_suspect: impl Fn(&str) -> bool) -> Vec<Diagnostic> {
        let sources = self.rule_sources.iter().filter(|rule| rule.is_writers);
        let mut seen = BTreeSet::new();
        let mut warnings = Vec::new();
        // Each `writers` stanza has one source, and both lists are in file order.
        for ((_, stanza), source) in self.writers.iter().zip(sources) {
            for account in stanza.accounts.iter() {
                if !seen.insert(account) || !is_suspect(account) {
                    continue;
                }
                let message =
                    format!("no administrator has the account name \"{account:.MAX_QUOTED$}\"");
                let warning = Diagnostic::warning(source.span, Code::SuspiciousRule, message);
                let help = "to list the accounts, run `ecconfigd users` on a server";
                warnings.push(warning.with_help(help));
            }
        }
        warnings
    }

    /// The line of the stanza at this index of [`Self::writers`].
    pub fn writers_line(&self, index: usize) -> Option<usize> {
        self.rule_sources.iter().filter(|rule| rule.is_writers).nth(index).map(|rule| rule.line)
    }

    /// The line of the `approval` stanza with this name, or of the one without a name.
    pub fn approval_line(&self, name: Option<&str>) -> Option<usize> {
        let mut rules = self.rule_sources.iter();
        rules
            .find(|rule| !rule.is_writers && rule.subcluster.as_deref() == name)
            .map(|rule| rule.line)
    }
}

/// Compares the rules with the files of all subclusters, one subcluster at a time.
#[derive(Debug)]
pub struct RuleSurvey<'a> {
    rules: Vec<SurveyedRule<'a>>,
    overrides: &'a [(String, Span)],
    subclusters: BTreeSet<String>,
}

#[derive(Debug)]
struct SurveyedRule<'a> {
    source: &'a RuleSource,
    has_file: bool,
    /// The directories that the first component matches, other than one named after its own subcluster.
    directories: BTreeSet<String>,
}

impl<'a> RuleSurvey<'a> {
    /// Begins a survey of the rules for which [`Settings::rule_warnings`] has no warning.
    pub fn new(settings: &'a Settings) -> Self {
        let sources = settings.rule_sources.iter().filter(|rule| rule.own_warning().is_none());
        let surveyed =
            |source| SurveyedRule { source, has_file: false, directories: BTreeSet::new() };
        let rules = sources.take(MAX_SURVEYED).map(surveyed).collect();
        Self { rules, overrides: &settings.overrides, subclusters: BTreeSet::new() }
    }

    /// Whether there are no rules to compare.
    pub fn is_empty(&self) -> bool {
        self.rules.is_empty() && self.overrides.is_empty()
    }

    /// Adds a subcluster with the paths of its files.
    pub fn add(&mut self, subcluster: &str, paths: &[String]) {
        self.subclusters.insert(subcluster.to_owned());
        let directories = paths.iter().filter_map(|path| Some(path.split_once('/')?.0));
        let directories: BTreeSet<&str> =
            directories.filter(|name| subcluster != GLOBAL && *name != subcluster).collect();
        for rule in self.rules.iter_mut().filter(|rule| rule.source.applies_in(subcluster)) {
            let source = rule.source;
            let pattern = rule.source.pattern();
            rule.has_file = rule.has_file
                || pattern.grants_all(subcluster)
                || paths.iter().any(|path| pattern.restricts(subcluster, path));
            let named = directories.iter().filter(|name| source.can_name(name));
            rule.directories.extend(named.map(|name| (*name).to_owned()));
        }
    }

    /// The warnings, once all subclusters have been added.
    pub fn warnings(&self) -> Vec<Diagnostic> {
        let mut warnings: Vec<_> =
            self.rules.iter().filter_map(|rule| self.warning(rule)).collect();
        let unknown = self.overrides.iter().filter(|(name, _)| !self.subclusters.contains(name));
        warnings
            .extend(unknown.take(MAX_SURVEYED).map(|(name, span)| unknown_subcluster(name, *span)));
        warnings.dedup_by(|next, previous| next.message == previous.message);
        warnings
    }

    fn warning(&self, rule: &SurveyedRule<'_>) -> Option<Diagnostic> {
        let source = rule.source;
        let is_known = |name: &str| {
            self.subclusters.contains(name) || (source.is_writers && name == EVERY_SUBCLUSTER)
        };
        if let Some(name) = source.subcluster.as_deref().filter(|name| !is_known(name)) {
            return Some(unknown_subcluster(name, source.span));
        }
        match rule.directories.intersection(&self.subclusters).next() {
            Some(name) => Some(source.ambiguity(name)),
            None if rule.has_file => None,
            None => Some(source.warning(
                "matches no file",
                "check the spelling and the directory; \
                 the rule applies to files that are added later",
            )),
        }
    }
}

fn unknown_subcluster(name: &str, span: Span) -> Diagnostic {
    let message = format!("rule has no effect: subcluster \"{name:.MAX_QUOTED$}\" does not exist");
    Diagnostic::warning(span, Code::SuspiciousRule, message)
        .with_help("to list the subclusters, run `eccfg subcluster clusters`")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warnings(text: &str) -> String {
        let settings = Settings::parse(text.as_bytes()).unwrap();
        let mut survey = RuleSurvey::new(&settings);
        for (subcluster, paths) in [
            ("global", &["ecconfigd.conf"][..]),
            ("default", &["default/relay.conf", "east/a.conf"]),
            ("west", &["default/relay.conf", "lists/a", "west/a.conf"]),
            ("east", &[]),
        ] {
            survey.add(subcluster, &Vec::from_iter(paths.iter().map(ToString::to_string)));
        }
        let all = settings.rule_warnings().into_iter().chain(survey.warnings());
        all.map(|found| found.message).collect::<Vec<_>>().join("\n")
    }

    #[test]
    fn clear_rules_have_no_warnings() {
        let text = r#"approval { paths = ( "global/*" "*/relay.conf" "west/*" ) }
            approval "east" { required = 0 }
            approval "west" { paths = ( "default/*" ) }
            writers "*" { accounts = ( admin ) }
            writers "lists" { accounts = ( admin ) }
            writers "*" { subcluster = default  accounts = ( admin ) }
            writers "default/*" { subcluster = "*"  accounts = ( admin ) }"#;
        assert_eq!(warnings(text), "");
    }

    #[test]
    fn suspicious_pattern_has_one_warning_in_either_stanza() {
        for (pattern, expected) in [
            ("default/*", "default is both a subcluster and a directory"),
            ("east/a.conf", "east is both a subcluster and a directory"),
            ("west/**/a", "contains **"),
            ("{west,east}/*", "alternatives"),
            ("!lists", "does not negate"),
            ("^lists/.*$", "regular expression"),
            ("/opt/msys/ecelerity/etc/conf/default", "begins with a slash"),
            ("west:lists", "does not select a subcluster"),
            ("lists/../a", "cannot match"),
            ("relay.conf", "matches no file"),
            ("wset/*", "matches no file"),
        ] {
            for text in [
                format!("writers \"{pattern}\" {{ accounts = ( admin ) }}"),
                format!("approval {{ paths = ( \"{pattern}\" ) }}"),
            ] {
                let found = warnings(&text);
                assert!(found.contains(expected) && !found.contains('\n'), "{text}: {found}");
            }
        }
    }

    #[test]
    fn unknown_subcluster_has_one_warning() {
        for text in [
            r#"rollout "wset" { freeze = yes }  rollout "west" { }"#,
            r#"probe "wset" { }"#,
            r#"approval "wset" { paths = ( "a" "b" ) }"#,
            r#"writers "*" { subcluster = wset  accounts = ( admin ) }"#,
        ] {
            assert_eq!(warnings(text), "rule has no effect: subcluster \"wset\" does not exist");
        }
    }
}
