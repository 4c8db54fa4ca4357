//! What administrators have decided about the checks: the stanza `validation` of the [settings](super::settings).

use ecconfigd_momentum::config::{ParseError, Severity};
use git2::{Pathspec, PathspecFlags};

use super::settings::{self, SETTINGS_FILE};
use super::{FileDiagnostic, Report};

/// What is done with an error or a warning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// A change that brings one is refused.
    Refuse,
    /// It is told, and the change goes through.
    Warn,
    /// It is not told.
    Off,
}

/// The rules for one subcluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Policy {
    /// For what the mail server cannot read.
    pub errors: Action,
    /// For what is probably a mistake.
    pub warnings: Action,
    /// Files of which nothing is told: paths in the working copy, directories, or patterns such as
    /// `west/scripts/*`.
    pub ignore: Vec<String>,
    /// Stanzas, options and modules that exist although no documentation names them.
    pub allow_unknown: Vec<String>,
    /// Files that are on the nodes and in no subcluster. They may be included.
    pub node_local: Vec<String>,
}

/// Whether something was found before the change, too.
pub(super) struct IsKnown(pub(super) bool);

impl Default for Policy {
    fn default() -> Self {
        Self {
            errors: Action::Refuse,
            warnings: Action::Warn,
            ignore: Vec::new(),
            allow_unknown: Vec::new(),
            node_local: Vec::new(),
        }
    }
}

impl Policy {
    /// Whether this option or stanza is right wherever it stands.
    pub(super) fn allows_unknown(&self, name: &str) -> bool {
        self.allow_unknown.iter().any(|allowed| allowed.eq_ignore_ascii_case(name))
    }

    /// Whether an include of this path leads to a file that only the nodes have.
    pub(super) fn is_node_local(&self, path: &str) -> bool {
        self.node_local.iter().any(|local| local == path)
    }

    /// Reads the rules for a subcluster from the content of [`SETTINGS_FILE`].
    ///
    /// # Errors
    /// The first mistake in the file.
    pub fn read(content: &[u8], subcluster: &str) -> Result<Self, ParseError> {
        settings::read(content, subcluster, |settings| {
            let action = |option: &str, default| match settings.word("validation", option) {
                Some("refuse") => Action::Refuse,
                Some("warn") => Action::Warn,
                Some("off") => Action::Off,
                _ => default,
            };
            let list = |option: &str| settings.list("validation", option);
            let default = Self::default();
            Self {
                errors: action("errors", default.errors),
                warnings: action("warnings", default.warnings),
                ignore: list("ignore"),
                allow_unknown: list("allow_unknown"),
                node_local: list("node_local"),
            }
        })
    }

    /// Whether nothing is told, whatever there is.
    pub fn is_off(&self) -> bool {
        (self.errors, self.warnings) == (Action::Off, Action::Off)
    }

    /// Whether nothing is told of the file at this path.
    pub fn ignores(&self, path: &str) -> bool {
        let ignored = self.ignored();
        ignored.is_some_and(|it| it.matches_path(path.as_ref(), PathspecFlags::DEFAULT))
    }

    fn ignored(&self) -> Option<Pathspec> {
        Pathspec::new(&self.ignore).ok().filter(|_| !self.ignore.is_empty())
    }

    /// The report that follows from these rules. What was known before the change refuses nothing.
    pub(super) fn apply(&self, found: Vec<(FileDiagnostic, IsKnown)>) -> Report {
        let ignored = self.ignored();
        let is_ignored = |path: &str| {
            let ignored = ignored.as_ref();
            ignored.is_some_and(|it| it.matches_path(path.as_ref(), PathspecFlags::DEFAULT))
        };
        let decided = found.into_iter().filter_map(|(mut found, IsKnown(is_known))| {
            let severity = &mut found.diagnostic.severity;
            // Nobody has broken rules go live by these rules.
            if found.file != SETTINGS_FILE {
                let action = match severity {
                    _ if is_ignored(&found.file) => Action::Off,
                    Severity::Error => self.errors,
                    Severity::Warning => self.warnings,
                    Severity::Note => Action::Warn,
                };
                *severity = match action {
                    Action::Refuse => Severity::Error,
                    Action::Warn => (*severity).min(Severity::Warning),
                    Action::Off => return None,
                };
            }
            if is_known {
                *severity = (*severity).min(Severity::Warning);
            }
            Some(found)
        });
        Report { diagnostics: decided.collect() }
    }
}

#[cfg(test)]
mod tests {
    use ecconfigd_momentum::config::{Code, Diagnostic, Span};

    use super::*;

    const FILE: &str = r#"
        validation { errors = warn  ignore = ( "west/scripts/*" )  allow_unknown = ( my_module ) }
        validation "west" { errors = off warnings = refuse }
    "#;

    fn mistake(text: &str) -> String {
        Policy::read(text.as_bytes(), "west").unwrap_err().to_string()
    }

    #[test]
    fn a_subcluster_has_its_own_rules_and_otherwise_those_for_all() {
        let west = Policy::read(FILE.as_bytes(), "west").unwrap();
        assert_eq!((west.errors, west.warnings), (Action::Off, Action::Refuse));
        assert_eq!(west.ignore, ["west/scripts/*"]);
        let east = Policy::read(FILE.as_bytes(), "east").unwrap();
        assert_eq!((east.errors, east.warnings), (Action::Warn, Action::Warn));
        assert_eq!(east.allow_unknown, ["my_module"]);
        assert_eq!(Policy::read(b"", "west").unwrap(), Policy::default());
    }

    #[test]
    fn a_mistake_has_its_place_and_what_is_right() {
        for (text, expected) in [
            (
                "validaton { }",
                "line 1, column 1: this file has no \"validaton\"; did you mean validation?",
            ),
            (
                "validation = off",
                "line 1, column 1: validation is a stanza; write validation { ... }",
            ),
            (
                "validation {\n error = off }",
                "line 2, column 2: validation has no \"error\"; did you mean errors?",
            ),
            (
                "validation { errors = no }",
                "line 1, column 23: errors is one of refuse, warn, off; write errors = refuse",
            ),
            (
                "validation { ignore = a }",
                "line 1, column 23: ignore is a list of texts; write ignore = ( \"ONE\" \"ANOTHER\" )",
            ),
            ("validation { errors = off errors = warn }", "line 1, column 27: errors is set twice"),
            (
                "validation \"a\" { } validation \"a\" { }",
                "line 1, column 20: there is another validation \"a\" above",
            ),
        ] {
            assert_eq!(mistake(text), expected);
        }
        assert!(mistake("validation {").starts_with("line 1, column 12: "));
    }

    #[test]
    fn what_is_new_is_refused_and_what_was_there_is_told() {
        let found = |file: &str, severity| {
            let diagnostic = Diagnostic::error(Span::default(), Code::Comma, "");
            let diagnostic = Diagnostic { severity, ..diagnostic };
            FileDiagnostic { file: file.into(), diagnostic }
        };
        let (error, warning) = (Severity::Error, Severity::Warning);
        let decided = |policy: &str, file: &str, severity, is_known: bool| {
            let policy = Policy::read(format!("validation {{ {policy} }}").as_bytes(), "").unwrap();
            let report = policy.apply(vec![(found(file, severity), IsKnown(is_known))]);
            report.diagnostics.first().map(|found| found.diagnostic.severity)
        };
        assert_eq!(decided("", "a", error, false), Some(error));
        assert_eq!(decided("", "a", error, true), Some(warning));
        assert_eq!(decided("errors = warn", "a", error, false), Some(warning));
        assert_eq!(decided("errors = off", "a", error, true), None);
        assert_eq!(decided("warnings = refuse", "a", warning, false), Some(error));
        assert_eq!(decided("warnings = refuse", "a", warning, true), Some(warning));
        assert_eq!(decided("warnings = refuse", "a", Severity::Note, false), Some(Severity::Note));
        let ignore = "ignore = ( \"west/scripts/*\" \"old\" )";
        assert_eq!(decided(ignore, "west/scripts/a/b.conf", error, false), None);
        assert_eq!(decided(ignore, "old/a.conf", error, false), None);
        assert_eq!(decided(ignore, "west/a.conf", error, false), Some(error));
        let off = "errors = off ignore = ( \"global\" )";
        assert_eq!(decided(off, SETTINGS_FILE, error, false), Some(error));
    }
}
