//! Compares the running values with the live files, and the evaluator's fallback rules with the mail server's.
//!
//! The evaluator is given the running configuration, so that a difference from the files cannot look like a wrong rule.
//! Together, the two checks show whether `eccfg eval` prints what the mail server uses.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::process::Output;
use std::time::Duration;

use ecconfigd_evaluate::options::{OptionScope, ValueType, specs};
use ecconfigd_evaluate::{Configuration, MergedStanza, Resolver, normalize};
use ecconfigd_momentum::answers::{Product, evaluated_value};
use ecconfigd_momentum::assumptions::{
    CONSOLE_PROGRAM, DoctorCheck, EVAL_REQUEST, RUNNING_REQUEST,
};
use ecconfigd_validation::{RunningTooLarge, counted, running_configuration, running_differences};

use super::masking::Masker;
use super::{DoctorResult, Examination, NoAnswer};
use crate::Error;
use crate::mail_server::console::{console_command, has_printed_configuration};
use crate::mail_server::health::HEALTH_TIMEOUT;
use crate::mail_server::shell::{answer_of, has_succeeded};

const RUNNING_TIMEOUT: Duration = Duration::from_secs(60);
/// Limits the load on the mail server.
const MAX_QUERIES: usize = 24;
/// Maximum number of bindings, and of domains, for which one option is queried.
const MAX_SCOPES: usize = 2;
const REPORT_A_BUG: &str = "report a bug, with the file from `eccfg doctor --bundle FILE`";

/// What the console has printed for the running configuration.
pub enum Running {
    Parsed(Box<Configuration>),
    /// The console does not answer at all, which another check reports.
    NotAsked,
    TooLarge,
    /// The output is not a configuration, for this reason.
    Unusable(String),
}

/// Requests the running configuration from the console and parses it, if the console has responded to `version`.
pub fn read_running(examination: &Examination<'_>, version: Option<&Output>) -> Running {
    let Ok(line) = console_command(examination.context, RUNNING_REQUEST) else {
        return Running::NotAsked;
    };
    if !version.is_some_and(has_succeeded) {
        return Running::NotAsked;
    }

    let request = format!("{CONSOLE_PROGRAM} {RUNNING_REQUEST}");
    let command = examination.command(&line, RUNNING_TIMEOUT);
    let output = match examination.run_masked(&request, &command, Masker::mask_configuration) {
        Ok(output) => output,
        Err(NoAnswer(outcome)) => return Running::Unusable(outcome),
    };
    if !has_printed_configuration(&output) || output.stdout.trim_ascii().is_empty() {
        return Running::Unusable(format!("printed no configuration ({})", output.status));
    }
    match running_configuration(&output.stdout) {
        Ok(Some(configuration)) => Running::Parsed(Box::new(configuration)),
        Err(RunningTooLarge) => Running::TooLarge,
        Ok(None) => Running::Unusable("printed text that eccfg cannot parse".to_owned()),
    }
}

/// Tests that the running options have the values in the live files, so that the next reload changes nothing.
pub fn check_running(
    examination: &Examination<'_>,
    running: &Running,
    product: Product,
) -> Result<DoctorResult, Error> {
    let check = DoctorCheck::Running;
    let running = match running {
        Running::Parsed(running) => running,
        Running::NotAsked => return Ok(DoctorResult::unknown(check, "needs the console")),
        Running::TooLarge => return Ok(DoctorResult::unknown(check, RunningTooLarge)),
        Running::Unusable(reason) => {
            let fix = format!(
                "make sure that the console allows the command; if it does, {REPORT_A_BUG}"
            );
            return Ok(DoctorResult::failed(check, format!("`{RUNNING_REQUEST}` {reason}"), fix));
        }
    };
    let Some(site) = &examination.site else {
        return Ok(DoctorResult::unknown(check, "cannot read the live files"));
    };

    let files = match product {
        Product::MailServer => site.configuration(),
        Product::Manager => site.manager_configuration(),
    };
    let differences = running_differences(running, files);
    let options = counted(differences.len(), "running option");
    let names: Vec<String> = differences.into_iter().map(|option| option.name).collect();
    let gaps: Vec<String> = files.gaps().map(|gap| gap.to_string()).collect();
    let result = if !gaps.is_empty() {
        // Those files can set or override anything.
        DoctorResult::unknown(
            check,
            "cannot compare all options, because some included files cannot be read",
        )
    } else if names.is_empty() {
        DoctorResult::passed(check, "the running values are those of the live files")
    } else {
        DoctorResult::failed(
            check,
            format!("the next reload or restart would change {options}"),
            "put the running values into the files, or reload the mail server at a quiet time",
        )
    };
    Ok(result.with_details(gaps).with_details(names))
}

/// Has the console evaluate a sample of options, and tests that eccfg's evaluator gets the same values.
pub fn check_eval(examination: &Examination<'_>, running: &Running) -> DoctorResult {
    let check = DoctorCheck::Eval;
    let Running::Parsed(running) = running else {
        return DoctorResult::unknown(check, "needs the running configuration");
    };
    let queries = queries(running);
    let mut answered = 0;
    let mut mismatches = Vec::new();
    for query in &queries {
        // A console that has stopped answering gets no further requests.
        let Ok(output) =
            examination.ask_console(&format!("{EVAL_REQUEST} {}", query.words), HEALTH_TIMEOUT)
        else {
            break;
        };
        let answer = answer_of(&output);
        let Some(value) = evaluated_value(&answer, &query.option) else { continue };
        answered += 1;
        if normalize(&query.option, value) != query.expected {
            mismatches.push(format!(
                "{}: {value} in the mail server, {} in eccfg",
                query.words, query.expected
            ));
        }
    }

    let values = counted(answered, "value");
    if !mismatches.is_empty() {
        let summary = format!("`eccfg eval` is wrong about {} of {values}", mismatches.len());
        DoctorResult::failed(check, summary, REPORT_A_BUG).with_details(mismatches)
    } else if queries.is_empty() {
        DoctorResult::unknown(check, "no option can be compared")
    } else if answered < queries.len() {
        let summary = format!(
            "`{EVAL_REQUEST}` gave a value for only {answered} of {} queries",
            queries.len()
        );
        DoctorResult::unknown(check, summary)
    } else {
        DoctorResult::passed(
            check,
            format!("`eccfg eval` agrees with the mail server about {values}"),
        )
    }
}

struct Query {
    /// The scopes and the option, as the console takes them.
    words: String,
    option: String,
    /// The evaluator's value, normalized.
    expected: String,
}

/// Builds queries such as `binding b1 domain example.com max_outbound_connections`, each with the value that the
/// evaluator expects. Combines the bindings and domains that set an option, because the fallback rules matter where
/// they overlap. Only numbers and booleans are queried, which are no secrets.
fn queries(configuration: &Configuration) -> Vec<Query> {
    let Some(node) = configuration.nodes().all().first() else { return Vec::new() };
    let resolver = Resolver::new(configuration);
    let mut queries = Vec::new();
    for (option, stanzas) in queryable_options(configuration) {
        let bindings = scopes_to_query(
            option,
            OptionScope::Binding,
            stanzas.iter().filter_map(|stanza| binding_of(*stanza)),
        );
        let domains = scopes_to_query(option, OptionScope::Domain, stanzas.iter().copied());
        for binding in &bindings {
            for domain in &domains {
                let chain =
                    resolver.outbound(*binding, domain.and_then(MergedStanza::argument), node);
                let Some(expected) =
                    chain.resolve(option).setting().map(|setting| setting.normalized())
                else {
                    continue;
                };
                let scopes = [binding, domain].into_iter().flatten();
                let words = scopes.map(|scope| {
                    format!("{} {} ", scope.name(), scope.argument().unwrap_or_default())
                });
                let words = words.collect::<String>() + option;
                queries.push(Query { words, option: option.to_owned(), expected });
            }
        }
    }
    queries.truncate(MAX_QUERIES);
    queries
}

/// The outbound numbers and booleans, each with the stanzas that set it. Those with the most stanzas come first, so
/// that [`MAX_QUERIES`] cuts off the ones with the fewest overlaps.
fn queryable_options(configuration: &Configuration) -> Vec<(&str, Vec<MergedStanza<'_>>)> {
    let mut stanzas_by_option = BTreeMap::<&str, Vec<MergedStanza<'_>>>::new();
    for option in configuration.options() {
        let Some(spec) = option.spec() else { continue };
        let is_outbound = spec.scopes.contains(&OptionScope::Binding)
            || spec.scopes.contains(&OptionScope::Domain);
        if is_outbound && matches!(spec.value_type, ValueType::Integer | ValueType::Boolean) {
            stanzas_by_option.entry(spec.name).or_default().push(option.stanza());
        }
    }

    let mut options = Vec::from_iter(stanzas_by_option);
    options.sort_by_key(|(_, stanzas)| Reverse(stanzas.len()));
    options
}

/// A binding to which the options of this stanza apply, if that needs a particular one.
fn binding_of(stanza: MergedStanza<'_>) -> Option<MergedStanza<'_>> {
    stanza.ancestors().find_map(|scope| match scope.scope() {
        Some(OptionScope::Binding) => Some(scope),
        Some(OptionScope::BindingGroup) => scope.children_in(OptionScope::Binding).next(),
        _ => None,
    })
}

/// Up to [`MAX_SCOPES`] differently named stanzas of the kind `scope`, if `option` is valid there. The last element
/// is always `None`, which stands for a query that leaves this scope out.
fn scopes_to_query<'c>(
    option: &str,
    scope: OptionScope,
    stanzas: impl Iterator<Item = MergedStanza<'c>>,
) -> Vec<Option<MergedStanza<'c>>> {
    // The name becomes a word for the shell and for the console.
    let is_plain = |name: &str| {
        name.starts_with(|first: char| first.is_ascii_alphanumeric())
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte))
    };
    let is_valid = specs(option).iter().any(|spec| spec.scopes.contains(&scope));
    let mut by_name = BTreeMap::new();
    for stanza in stanzas.filter(|stanza| is_valid && stanza.scope() == Some(scope)) {
        if let Some(name) = stanza.argument().filter(|name| is_plain(name)) {
            by_name.entry(name).or_insert(stanza);
        }
    }
    by_name.into_values().take(MAX_SCOPES).map(Some).chain([None]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn queried(text: &str) -> Vec<String> {
        let configuration = running_configuration(text.as_bytes()).unwrap().unwrap();
        queries(&configuration)
            .iter()
            .map(|query| format!("{} = {}", query.words, query.expected))
            .collect()
    }

    #[test]
    fn queries_cover_the_overlap_of_a_binding_and_a_domain() {
        let text = r#"Binding "b" { Max_Retries = 1 } Domain "d.test" { Max_Retries = 2 } Max_Retries = 3"#;
        let expected = [
            "Binding b Domain d.test max_retries = 1",
            "Binding b max_retries = 1",
            "Domain d.test max_retries = 2",
            "max_retries = 3",
        ];
        assert_eq!(queried(text), expected);
    }

    #[test]
    fn texts_and_unusual_names_are_never_sent_to_the_console() {
        let text = r#"Binding "b; shutdown" { Max_Retries = 1 } Domain "/a/" { Max_Retries = 2 }
            Domain "d.test" { Outbound_SMTP_AUTH_Pass = "1234" }"#;
        assert_eq!(queried(text), [""; 0]);
    }
}
