//! Push options: `git push -o force-invalid=REASON`, `-o now`, `-o waves=…`, `-o bake=…`, `-o include=…`,
//! `-o retry=…` and `-o at=…`.

use ecconfigd_api::ChangeSelector;
use ecconfigd_base::message::Message;
use ecconfigd_base::time::{parse_duration, parse_exact};
use ecconfigd_changes::proposals::option_list;
use ecconfigd_fleet::rollout::PlanRequest;
use ecconfigd_git::protocol::{
    AT, BAKE, FORCE_INVALID, INCLUDE, Id, NOW, RETRY, RefCommand, UNDO, WAVES,
};
use ecconfigd_policy::approval::PROPOSALS;
use ecconfigd_repository::SubclusterName;
use ecconfigd_settings::MAX_BAKE;
use ecconfigd_state::ChangeOptions;

use super::undo::{MIN_ID_LENGTH, UndoClaim};

/// How much of an unknown option is quoted in a message, in characters.
const MAX_QUOTED: usize = 40;
/// Maximum length of a reason, in characters. The reason is stored with the revision.
const MAX_REASON: usize = 200;
const MAX_WAVES: usize = 16;

/// The options of a push.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PushOptions {
    /// The reason for committing an invalid configuration.
    pub(crate) force_invalid: Option<String>,
    /// Whether to skip the waves and assign the revision to all nodes immediately.
    pub(crate) now: bool,
    /// A rollout plan that overrides the settings.
    pub(crate) plan: Option<PlanRequest>,
    /// The abbreviated ID of the newest waiting change that `now` and `plan` also cover.
    pub(crate) include: Option<String>,
    /// The abbreviated ID of the stopped change to retry.
    pub(crate) retry: Option<String>,
    /// From `retry=ID@TIME`: the time of the stop that the author has seen, in Unix seconds.
    pub(crate) stop_time: Option<u64>,
    /// What the client says that the push undoes.
    pub(crate) undo: Option<UndoClaim>,
    /// The changes that this one undoes, as the server has established. Clients cannot set it.
    pub(crate) reverts: Vec<Id>,
    /// If the change has waited: the options of its author, which these amend. Clients cannot set it.
    pub(crate) inherited: ChangeOptions,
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
                (NOW, "") => read.now = true,
                (FORCE_INVALID, text) => read.force_invalid = Some(force_reason(text)?),
                (WAVES, text) => read.plan.get_or_insert_default().waves = waves(text)?,
                (BAKE, text) => read.plan.get_or_insert_default().bake = Some(bake(text)?),
                (INCLUDE, text) => read.include = Some(change_id(INCLUDE, text)?),
                (RETRY, text) => {
                    let (id, stop_time) = split_stop_time(text);
                    read.retry = Some(change_id(RETRY, id)?);
                    read.stop_time = stop_time;
                }
                (UNDO, text) => read.undo = Some(undo_claim(text)?),
                (AT, text) => read.at = Some(time(text)?),
                (name, _) => read.unknown.push(unknown(name)),
            }
        }

        // It would also override errors that appear later, and that nobody has seen.
        if read.at.is_some() && read.force_invalid.is_some() {
            return Err(format!("{AT} cannot be combined with {FORCE_INVALID}").into());
        }
        // Only a person who is there can end a stop.
        if read.at.is_some() && read.retry.is_some() {
            return Err(format!("{AT} cannot be combined with {RETRY}").into());
        }
        if read.now && read.retry.is_some() {
            return Err(format!(
                "{NOW} cannot be combined with {RETRY}, because a retry starts at the first wave"
            )
            .into());
        }
        if read.now && read.plan.is_some() {
            Err(format!("{NOW} cannot be combined with {WAVES} or {BAKE}").into())
        } else {
            Ok(read)
        }
    }

    /// Parses the options of an API request, and rejects unknown ones. Unlike git, a program shows no warning, and
    /// would deploy without the option that it has misspelled.
    pub(crate) fn read_strictly(options: &[String]) -> Result<Self, Message> {
        for option in options {
            let read = Self::read(std::slice::from_ref(option))?;
            if !read.unknown.is_empty() || read.undo.is_some() {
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
                    let options = option_list(&self.requested()).into_iter();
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

    /// The options that need no check against the current rollouts.
    pub(crate) fn requested(&self) -> ChangeOptions {
        ChangeOptions {
            now: self.now,
            plan: self.plan.clone(),
            reverts: self.reverts.clone(),
            ..ChangeOptions::default()
        }
    }
}

/// Splits `ID@TIME`. Any other text is returned whole, as the ID.
fn split_stop_time(text: &str) -> (&str, Option<u64>) {
    if let Some((id, time)) = text.split_once('@')
        && let Ok(time) = time.parse()
    {
        return (id, Some(time));
    }
    (text, None)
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

fn change_id(option: &str, text: &str) -> Result<String, Message> {
    let is_hexadecimal = text.bytes().all(|byte| byte.is_ascii_hexdigit());
    if is_hexadecimal && (MIN_ID_LENGTH..=40).contains(&text.len()) {
        return Ok(text.to_ascii_lowercase());
    }
    Err(Message::new(format!("{option} requires the ID of a change, such as {option}=3f2a91c"))
        .hint("to see the IDs, run `eccfg rollout`"))
}

fn undo_claim(text: &str) -> Result<UndoClaim, Message> {
    let claim = text.split_once(':').and_then(|(subcluster, selector)| {
        let subcluster = SubclusterName::new(subcluster)?.to_string();
        Some(UndoClaim { subcluster, selector: ChangeSelector::parse(selector)? })
    });
    claim.ok_or_else(|| {
        format!("{UNDO} must name changes, such as {UNDO}=default:revision=14").into()
    })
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

fn waves(text: &str) -> Result<Vec<String>, Message> {
    // Errors quote these names, so they must not contain line breaks.
    let words = text.split([',', ' ', '\n']).filter(|word| !word.is_empty());
    let waves: Vec<String> = words.map(str::to_owned).collect();
    match waves.len() {
        1..=MAX_WAVES => Ok(waves),
        _ => {
            Err(format!("{WAVES} must list 1 to {MAX_WAVES} waves, such as {WAVES}=canary,10%,50%")
                .into())
        }
    }
}

fn bake(text: &str) -> Result<u32, Message> {
    let seconds = parse_duration(text, 0..=MAX_BAKE.into());
    let seconds = seconds.map_err(|problem| format!("invalid value for {BAKE}: {problem}"))?;
    Ok(u32::try_from(seconds).unwrap_or(MAX_BAKE))
}

fn unknown(name: &str) -> String {
    let name: String = name.chars().take(MAX_QUOTED).collect();
    format!(
        "warning: ignoring unknown push option {name:?} (supported: {FORCE_INVALID}=REASON, {NOW}, \
         {WAVES}=LIST, {BAKE}=DURATION, {INCLUDE}=ID, {RETRY}=ID, {AT}=TIME)\n\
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
