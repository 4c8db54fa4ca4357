//! What a person may say with a push: `git push -o force-invalid=REASON`, `-o now`, `-o waves=…` and `-o bake=…`.

use ecconfigd_fleet::rollout::PlanRequest;
use ecconfigd_git::protocol::{BAKE, FORCE_INVALID, NOW, WAVES};
use ecconfigd_settings::MAX_BAKE;

/// Maximum number of characters of a reason, which is kept with the revision.
const MAX_REASON: usize = 200;
/// Maximum number of waves that can be asked for.
const MAX_WAVES: usize = 16;

/// The options of a push.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct PushOptions {
    /// Why the configuration is to go live although it is invalid.
    pub(crate) force_invalid: Option<String>,
    /// Whether all nodes are to have the new revision at once, although there are waves.
    pub(crate) now: bool,
    /// How the new revision is to go out, if not as the settings say.
    pub(crate) plan: Option<PlanRequest>,
    /// Options that this server does not have, a sentence for each.
    pub unknown: Vec<String>,
}

impl PushOptions {
    /// Reads them.
    ///
    /// # Errors
    /// A sentence for the person, if a value is missing or wrong.
    pub fn read(options: &[String]) -> Result<Self, String> {
        let mut read = Self::default();
        for option in options {
            match option.split_once('=').unwrap_or((option, "")) {
                (NOW, "") => read.now = true,
                (FORCE_INVALID, text) => read.force_invalid = Some(reason(text)?),
                (WAVES, text) => read.plan.get_or_insert_default().waves = waves(text)?,
                (BAKE, text) => read.plan.get_or_insert_default().bake = Some(bake(text)?),
                (name, _) => read.unknown.push(unknown(name)),
            }
        }
        match read.now && read.plan.is_some() {
            true => Err(format!("{NOW} contradicts {WAVES} and {BAKE}: leave one out")),
            false => Ok(read),
        }
    }
}

fn reason(text: &str) -> Result<String, String> {
    let reason = text.replace(char::is_control, " ").trim().to_owned();
    match reason.chars().count() {
        0 => Err(format!("say why: {FORCE_INVALID}=REASON")),
        1..=MAX_REASON => Ok(reason),
        _ => Err(format!("the reason has more than {MAX_REASON} characters")),
    }
}

fn waves(text: &str) -> Result<Vec<String>, String> {
    let words = text.split([',', ' ']).filter(|word| !word.is_empty());
    let waves: Vec<String> = words.map(str::to_owned).collect();
    match waves.len() {
        1..=MAX_WAVES => Ok(waves),
        _ => Err(format!("name 1 to {MAX_WAVES} waves, such as {WAVES}=canary,10%,50%")),
    }
}

fn bake(text: &str) -> Result<u32, String> {
    let seconds = text.parse().ok().filter(|seconds| *seconds <= MAX_BAKE);
    seconds.ok_or_else(|| format!("{BAKE} is a number of seconds from 0 to {MAX_BAKE}"))
}

fn unknown(name: &str) -> String {
    let name: String = name.chars().take(40).collect();
    format!(
        "the push option {name:?} has no effect here; there is {FORCE_INVALID}=REASON, {NOW}, {WAVES}=LIST and {BAKE}=SECONDS\n"
    )
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(option: &str) -> Result<PushOptions, String> {
        PushOptions::read(&[option.to_owned()])
    }

    #[test]
    fn a_reason_is_one_line_of_text() {
        let reason = |text: &str| read(text).unwrap().force_invalid;
        assert_eq!(
            reason("force-invalid=  the module=x\tis new "),
            Some("the module=x is new".into())
        );
        for option in ["force-invalid", "force-invalid=", "force-invalid= \t"] {
            assert_eq!(read(option).unwrap_err(), "say why: force-invalid=REASON");
        }
        assert!(read(&format!("force-invalid={}", "ü".repeat(200))).is_ok());
        assert!(read(&format!("force-invalid={}", "ü".repeat(201))).is_err());
    }

    #[test]
    fn other_options_are_named_and_do_no_harm() {
        let options = read("force_invalid=because").unwrap();
        assert_eq!(options.force_invalid, None);
        assert!(options.unknown[0].starts_with("the push option \"force_invalid\" has no effect"));
    }

    proptest! {
        #[test]
        fn whatever_comes_is_told_in_lines_without_control_characters(options: Vec<String>) {
            if let Ok(PushOptions { force_invalid, unknown, .. }) = PushOptions::read(&options) {
                prop_assert!(!force_invalid.unwrap_or_default().contains(char::is_control));
                prop_assert!(unknown.iter().all(|line| line.matches(char::is_control).count() == 1));
            }
        }
    }
}
