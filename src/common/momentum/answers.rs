//! Interprets what Momentum's programs print. The manuals document none of their exit statuses.

use crate::assumptions::{
    ACCESS_DENIED, CANNOT_OPEN, CHECK_FOUND_NOTHING, CHECK_PASSED, MANAGER_PROCESS, RELOAD_FAILED,
    RELOAD_SUCCEEDED, SYNTAX_ERROR, UNKNOWN_COMMAND,
};

/// The program that answers on a console socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Product {
    /// `ecelerity`.
    MailServer,
    /// `eccmgr`, which reads its own files and carries no mail.
    Manager,
}

impl Product {
    /// The product that a line from [`version_line`] names.
    pub fn of(version_line: &str) -> Self {
        if version_line.to_ascii_lowercase().contains(MANAGER_PROCESS) {
            Self::Manager
        } else {
            Self::MailServer
        }
    }
}

/// Finds a line such as `ecelerity version: 4.2.1` in the answer to `version`. The layout has changed between releases,
/// so only the word and a number after it are required.
pub fn version_line(answer: &str) -> Option<&str> {
    let has_version = |line: &&str| {
        let line = line.to_ascii_lowercase();
        let Some((_, rest)) = line.split_once("version") else { return false };
        rest.trim_start_matches([':', ' ', '\t']).starts_with(|first: char| first.is_ascii_digit())
    };
    let line = answer.lines().find(has_version)?;
    Some(line.trim_matches(['#', ' ', '\t', '\r']))
}

/// Whether the console has rejected the command, or has asked for a password.
pub fn is_access_denied(answer: &str) -> bool {
    ACCESS_DENIED.iter().any(|text| answer.contains(text))
}

/// Whether the output of a command has an error of the console. The command may be a site's script that runs it.
pub fn reports_failure(answer: &str) -> bool {
    is_access_denied(answer) || RELOAD_FAILED.iter().any(|text| answer.contains(text))
}

/// Like [`reports_failure`] for the console itself. It adds the phrases that other programs print too.
pub fn is_console_error(answer: &str) -> bool {
    reports_failure(answer) || answer.contains(UNKNOWN_COMMAND) || answer.contains(CANNOT_OPEN)
}

/// Whether the answer to `config reload` says that it has succeeded. An answer can say neither.
pub fn confirms_reload(answer: &str) -> bool {
    let is_confirmation = |line: &str| line.trim().trim_end_matches('.') == RELOAD_SUCCEEDED;
    !reports_failure(answer) && answer.lines().any(is_confirmation)
}

/// Whether the answer of a configuration check names an error in a file.
pub fn reports_syntax_error(answer: &str) -> bool {
    answer.contains(SYNTAX_ERROR)
}

/// Whether `validate_config` has accepted the files. For invalid ones, it prints nothing. It looks for those of the mail
/// server, which the cluster manager need not have.
pub fn confirms_check(answer: &str, product: Product) -> bool {
    let has_nothing_to_check = product == Product::Manager && answer.contains(CHECK_FOUND_NOTHING);
    has_nothing_to_check || (answer.contains(CHECK_PASSED) && !reports_syntax_error(answer))
}

/// The value in the answer to `config eval OPTION`, without quotation marks.
pub fn evaluated_value<'a>(answer: &'a str, option: &str) -> Option<&'a str> {
    let mut assignments = answer.lines().filter_map(|line| line.split_once('='));
    let (_, value) = assignments.find(|(name, _)| name.trim().eq_ignore_ascii_case(option))?;
    Some(value.trim().trim_matches('"'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_line_names_the_product() {
        let product = |answer| version_line(answer).map(Product::of);
        let banner = "####\n# ecelerity version: 3.6.1 r(1)\n# Momentum Sending\n####\n";
        assert_eq!(version_line(banner), Some("ecelerity version: 3.6.1 r(1)"));
        assert_eq!(product(banner), Some(Product::MailServer));
        assert_eq!(product("Ecelerity Version: 5.0.0"), Some(Product::MailServer));
        assert_eq!(product("# eccmgr version: 4.2.1"), Some(Product::Manager));
        for answer in ["", "cannot connect to 127.0.0.1:2025", "version: unknown command"] {
            assert_eq!(product(answer), None, "{answer}");
        }
    }

    #[test]
    fn reload_answer_is_a_success_a_failure_or_neither() {
        let meaning = |answer| (confirms_reload(answer), reports_failure(answer));
        assert_eq!(meaning("OK\n"), (true, false));
        assert_eq!(meaning("OK\nReconfigure failed."), (false, true));
        assert_eq!(meaning("Module 'a' instance 'b' initialization failed while"), (false, true));
        assert_eq!(meaning("Not Authorized for this command"), (false, true));
        assert_eq!(meaning("NOT OK"), (false, false));
        assert_eq!(meaning(""), (false, false));
    }

    #[test]
    fn silence_fails_the_check() {
        assert!(confirms_check("Configuration valid\n", Product::MailServer));
        assert!(confirms_check("No configuration found", Product::Manager));
        for answer in ["", "No configuration found", "Configuration valid\nSyntax error in a"] {
            assert!(!confirms_check(answer, Product::MailServer), "{answer}");
        }
    }

    #[test]
    fn evaluated_value_belongs_to_the_option() {
        assert_eq!(evaluated_value("\tMax_Retries = \"4\"\n", "max_retries"), Some("4"));
        assert_eq!(evaluated_value("Blackhole = 0", "max_retries"), None);
        assert_eq!(evaluated_value("Option 'A' is not set in scope ''.", "a"), None);
    }
}
