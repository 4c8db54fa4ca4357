//! The part of a commit form that says how the change will reach the nodes, and can retry a stop or make it urgent.

use ecconfigd_api::{CommitResponse, ROLLOUT_NOTICE, is_held_back};
use ecconfigd_git::protocol::{ALLOW, NOW, RETRY};

use crate::html::{HtmlForm, Notice, Phrase, Tone};
use crate::visit::Visit;

const FIELD: &str = "rollout";
/// Holds the push option that acknowledges the risks in the preview.
const ACKNOWLEDGMENT: &str = "acknowledgment";

/// Like [`add`], after a dry run, whose risks the form acknowledges. For a proposal, the approver chooses.
pub(in crate::pages) fn add_for(form: HtmlForm, preview: &CommitResponse) -> HtmlForm {
    let form = form.hidden(ACKNOWLEDGMENT, preview.acknowledgment().unwrap_or_default());
    add(form, preview.rollout.as_deref().filter(|_| !preview.needs_approval))
}

/// Adds the server's forecast for the change, and the choice. Without a forecast, all nodes get the change at once.
pub(in crate::pages) fn add(form: HtmlForm, forecast: Option<&str>) -> HtmlForm {
    let Some(forecast) = forecast else { return form };
    let choices = if is_held_back(forecast) {
        [("", "Do not retry the stop"), (RETRY, "Retry the stop, and roll out its changes too")]
    } else {
        [("", "Follow the rollout plan"), (NOW, "Urgent: skip waves, freezes and windows")]
    };
    form.block(notice(forecast)).select(FIELD, "Rollout", "", choices)
}

/// Shows a forecast.
pub(in crate::pages) fn notice(forecast: &str) -> Notice {
    let tone = if is_held_back(forecast) { Tone::Warning } else { Tone::Neutral };
    let text = forecast.replace(ROLLOUT_NOTICE, "");
    // The text is written for a terminal, with each command between backticks.
    let parts = text.trim_end().split('`').enumerate();
    let phrases =
        parts.map(|(index, part)| if index % 2 == 1 { Phrase::typed(part) } else { part.into() });
    Notice::new(tone, Phrase::join("", phrases))
}

/// The push options of the submitted choice.
pub(in crate::pages) fn push_options(visit: &Visit) -> Vec<String> {
    // The fields come from the browser, and could otherwise carry any push option.
    let choice = [NOW, RETRY].into_iter().find(|option| *option == visit.parameters.get(FIELD));
    let acknowledgment = Some(visit.parameters.get(ACKNOWLEDGMENT))
        .filter(|option| option.split('=').next() == Some(ALLOW));
    choice.into_iter().chain(acknowledgment).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forecast_shows_commands_without_backticks() {
        let html = notice("Rollout: To follow it, run `eccfg rollout`.").to_string();
        assert!(html.contains(r#"run <span class="typed">eccfg rollout</span>."#), "{html}");
    }
}
