//! Push options: `git push -o force-invalid=REASON`, `-o allow=RISKS`, `-o now`, `-o retry` and `-o at=TIME`.

use ecconfigd_base::message::Message;
use ecconfigd_base::time::parse_exact;
use ecconfigd_changes::proposals::option_list;
use ecconfigd_git::protocol::{ALLOW, AT, FORCE_INVALID, Id, NOW, RESTORES, RETRY, RefCommand};
use ecconfigd_momentum::config::Code;
use ecconfigd_policy::approval::PROPOSALS;
use ecconfigd_state::ChangeOptions;

/// How much of an unknown option is quoted in a message, in characters.
const MAX_QUOTED: usize = 40;
/// Maximum length of a reason, in characters. The reason is stored with the revision.
const MAX_REASON: usize = 200;

/// The options of a push.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PushOptions {
    /// The reason for committing an invalid configuration.
    pub(crate) force_invalid: Option<String>,
    /// What is recorded with the change. Only the server sets `reverts`, once it has prepared the undo.
    pub(crate) recorded: ChangeOptions,
    /// The time for which the change is scheduled, in Unix seconds.
    pub(crate) at: Option<i64>,
    /// A warning line for each unknown option.
    pub unknown: Vec<String>,
}

impl PushOptions {
    /// Parses the options.
    ///
    /// # Errors
    /// A message for the user if a value is missing or invalid.
    pub fn read(options: &[String]) -> Result<Self, Message> {
        let mut read = Self::default();
        for option in options {
            match option.split_once('=').unwrap_or((option, "")) {
                (NOW, "") => read.recorded.now = true,
                (RETRY, "") => read.recorded.retry = true,
                (NOW | RETRY, _) => {
                    return Err(format!("the push options {NOW} and {RETRY} take no value").into());
                }
                (FORCE_INVALID, text) => read.force_invalid = Some(force_reason(text)?),
                (ALLOW, text) => read.recorded.allowed_risks.extend(risk_codes(text)?),
                (RESTORES, text) => {
                    let commits = text.split(',').filter_map(|hex| Id::from_hex(hex.as_bytes()));
                    read.recorded.restores = commits.take(ChangeOptions::MAX_RESTORED).collect();
                }
                (AT, text) => read.at = Some(time(text)?),
                (name, _) => read.unknown.push(unknown(name)),
            }
        }

        // It would also override errors that appear later, and that nobody has seen.
        if read.at.is_some() && read.force_invalid.is_some() {
            return Err(format!("{AT} cannot be combined with {FORCE_INVALID}").into());
        }
        // Only a person who is there can end a stop.
        if read.at.is_some() && read.recorded.retry {
            return Err(format!("{AT} cannot be combined with {RETRY}").into());
        }
        Ok(read)
    }

    /// Parses the options of an API request, and rejects unknown ones. Unlike git, a program shows no warning, and
    /// would deploy without the option that it has misspelled.
    pub(crate) fn read_strictly(options: &[String]) -> Result<Self, Message> {
        for option in options {
            let read = Self::read(std::slice::from_ref(option))?;
            if !read.unknown.is_empty() {
                let option: String = option.chars().take(MAX_QUOTED).collect();
                return Err(format!("unknown push option {option:?}").into());
            }
        }
        Self::read(options)
    }

    /// Ensures that a push with `at` only creates one proposal.
    pub(crate) fn check_commands(&self, commands: &[RefCommand]) -> Result<(), Message> {
        let Some(at) = self.at else { return Ok(()) };
        match commands {
            [RefCommand { name, old, new }]
                if name.starts_with(PROPOSALS) && old.is_zero() && !new.is_zero() =>
            {
                Ok(())
            }
            _ => {
                let commit = commands.iter().map(|command| command.new).find(|new| !new.is_zero());
                let hint = commit.map(|commit| {
                    let options = option_list(&self.recorded).into_iter();
                    let options: String = options.map(|option| format!(" -o {option}")).collect();
                    let at = ecconfigd_base::time::format_utc("%FT%TZ", at);
                    format!(
                        "to schedule it, run `git push -o {AT}={at}{options} origin \
                         {commit:.12}:{PROPOSALS}{commit:.7}`"
                    )
                });
                let summary = "a scheduled change must be pushed to one new branch proposals/NAME";
                Err(Message::new(summary).hints(hint))
            }
        }
    }
}

/// The server does not know the client's time zone, so the offset is required.
fn time(text: &str) -> Result<i64, Message> {
    parse_exact(text).map(|time| time.as_second()).ok_or_else(|| {
        Message::new(format!(
            "{AT} requires a date and time with an offset, in the form \
             {AT}=YYYY-MM-DDTHH:MM:SS+HH:MM"
        ))
        .hint("to print one, run `date -Iseconds -d 'tomorrow 02:00'`")
    })
}

fn risk_codes(text: &str) -> Result<Vec<String>, Message> {
    let codes: Option<Vec<Code>> = match text {
        "all" => Some(Code::risks().collect()),
        _ => text.split(',').map(Code::risk_named).collect(),
    };
    let codes = codes.ok_or_else(|| {
        format!("{ALLOW} requires the codes of risks, as in {ALLOW}=blocked-mail,no-listener")
    })?;
    Ok(codes.iter().map(Code::to_string).collect())
}

fn force_reason(text: &str) -> Result<String, Message> {
    checked_reason(text)?
        .ok_or_else(|| format!("{FORCE_INVALID} requires a reason: {FORCE_INVALID}=REASON").into())
}

/// A reason as it is stored, on one line; `None` if it is blank.
pub(crate) fn checked_reason(text: &str) -> Result<Option<String>, Message> {
    let reason = text.replace(char::is_control, " ").trim().to_owned();
    match reason.chars().count() {
        0 => Ok(None),
        1..=MAX_REASON => Ok(Some(reason)),
        _ => Err(format!("the reason is longer than {MAX_REASON} characters").into()),
    }
}

fn unknown(name: &str) -> String {
    let name: String = name.chars().take(MAX_QUOTED).collect();
    format!(
        "warning: ignoring unknown push option {name:?} (supported: {FORCE_INVALID}=REASON, \
         {ALLOW}=RISKS, {NOW}, {RETRY}, {AT}=TIME)\n\
         "
    )
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(option: &str) -> Result<PushOptions, Message> {
        PushOptions::read(&[option.to_owned()])
    }

    #[test]
    fn reason_must_be_a_single_line() {
        let reason = |text: &str| read(text).unwrap().force_invalid;
        assert_eq!(
            reason("force-invalid=  the module=x\tis new "),
            Some("the module=x is new".into())
        );
        for option in ["force-invalid", "force-invalid=", "force-invalid= \t"] {
            assert_eq!(
                read(option).unwrap_err(),
                "force-invalid requires a reason: force-invalid=REASON".into()
            );
        }
        assert!(read(&format!("force-invalid={}", "ü".repeat(200))).is_ok());
        assert!(read(&format!("force-invalid={}", "ü".repeat(201))).is_err());
    }

    #[test]
    fn allow_takes_only_the_codes_of_risks() {
        let allowed = |option| read(option).map(|options| options.recorded.allowed_risks.len());
        assert_eq!(allowed("allow=lost-mail,invalid-lua"), Ok(2));
        assert_eq!(allowed("allow=all"), Ok(Code::risks().count()));
        for option in ["allow", "allow=", "allow=lost-mail,", "allow=comma", "allow=private-key"] {
            assert!(allowed(option).is_err(), "{option}");
        }
    }

    #[test]
    fn unknown_options_are_ignored_with_a_warning() {
        let options = read("force_invalid=because").unwrap();
        assert_eq!(options.force_invalid, None);
        assert!(
            options.unknown[0]
                .starts_with("warning: ignoring unknown push option \"force_invalid\"")
        );
    }

    proptest! {
        #[test]
        fn control_characters_never_reach_the_output(options: Vec<String>) {
            if let Ok(PushOptions { force_invalid, unknown, .. }) = PushOptions::read(&options) {
                prop_assert!(!force_invalid.unwrap_or_default().contains(char::is_control));
                prop_assert!(unknown.iter().all(|line| line.matches(char::is_control).count() == 1));
            }
        }
    }
}
