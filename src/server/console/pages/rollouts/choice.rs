//! The part of a commit form that lists what else goes out, and can retry a stop or mark the change as urgent.

use ecconfigd_api::{IncludedRevision, RolloutStatus, SelectedChanges};
use ecconfigd_control::included;
use ecconfigd_control::rollouts::local_status;
use ecconfigd_git::protocol::{NOW, RETRY};
use ecconfigd_validation::counted;

use crate::html::{HtmlForm, Paragraph, Phrase};
use crate::pages::phrases::revision_link;
use crate::visit::Visit;

const FIELD: &str = "rollout";

/// Adds the list of waiting changes and the choice, if there is one. `undone` does not go out. Blocks.
pub(in crate::pages) fn add(
    mut form: HtmlForm,
    visit: &Visit,
    subcluster: &str,
    undone: &SelectedChanges,
) -> HtmlForm {
    let status = local_status(&visit.app, subcluster).without_released();
    let mut waiting = included::revisions(&visit.app, &status);
    waiting.retain(|included| !undone.contains(&included.subcluster, included.revision));
    let rules = visit.app.settings().settings.rollout.of(subcluster).clone();
    let is_delayed = !rules.waves.is_empty() || rules.is_frozen || status.window.is_some();
    let (default, other, label) = match &status.stop {
        Some(_) if waiting.is_empty() => return form,
        Some(_) => {
            ("Do not retry the stop", RETRY, "Retry the stop, and roll out these changes too")
        }
        None if !waiting.is_empty() => {
            ("Follow the rollout plan", NOW, "Deploy to all nodes after these changes")
        }
        None if is_delayed => ("Follow the rollout plan", NOW, "Deploy to all nodes now"),
        None => return form,
    };
    for line in describe(&status, waiting) {
        form = form.block(line);
    }
    form.select(FIELD, "Rollout", "", [("", default), (other, label)])
}

fn describe(status: &RolloutStatus, waiting: Vec<IncludedRevision>) -> Vec<Paragraph> {
    let mut lines = Vec::new();
    for included in waiting {
        let text = Phrase::from("Not on all nodes yet: ")
            + revision_link(&included.subcluster, included.revision)
            + format!(" by {}: {}", included.author, included.subject);
        lines.push(Paragraph::of(text));
    }
    if let omitted @ 1.. = status.omitted_revisions() {
        let text = format!("Not on all nodes yet: {}", counted(omitted, "earlier revision"));
        lines.push(Paragraph::of(text));
    }
    lines
}

/// The push options of the submitted choice.
pub(in crate::pages) fn push_options(visit: &Visit) -> Vec<String> {
    // The field comes from the browser, and could otherwise carry any push option.
    let offered = [NOW, RETRY].into_iter();
    offered.filter(|option| *option == visit.parameters.get(FIELD)).map(str::to_owned).collect()
}
