//! Puts the forecast for a change into words. The text goes on the progress band of a push, so git prints it too.

use ecconfigd_api::{
    DELAYED_NOTICE, HELD_BACK_NOTICE, IncludedRevision, ROLLOUT_NOTICE, RolloutStop,
};
use ecconfigd_base::message::Label;
use ecconfigd_base::print::printable;
use ecconfigd_fleet::rollout::{Outlook, PendingChange};
use ecconfigd_momentum::GLOBAL;

use super::forecast::SubclusterForecast;
use super::restrict_stop;
use crate::{App, Caller, included};

/// Maximum number of headlines, and of other lines.
const MAX_LINES: usize = 8;
/// As many as an error has.
const MAX_HINTS: usize = 2;

/// What a change waits for, what goes out with it, and the way forward. It is empty if all nodes get the change alone,
/// on their next pull.
#[derive(Clone, Debug, Default)]
pub(crate) struct RolloutNotice {
    /// Whether the change waits for its time. The rollouts in progress will have ended by then.
    is_scheduled: bool,
    headlines: Vec<String>,
    /// Labeled lines that follow the last headline.
    details: Vec<String>,
    hints: Vec<String>,
    /// The subclusters whose nodes get the change alone, on their next pull.
    pub(super) released: Vec<String>,
    /// The earlier changes that go out with this one or before it.
    pub(crate) includes: Vec<IncludedRevision>,
    /// What holds the change back in each subcluster, such as `the freeze of west`.
    pub(crate) obstacles: Vec<String>,
}

impl RolloutNotice {
    pub(super) fn new(is_scheduled: bool) -> Self {
        Self { is_scheduled, ..Self::default() }
    }

    /// Adds the lines for one subcluster. Blocks.
    pub(super) fn add(&mut self, app: &App, caller: &Caller, mut forecast: SubclusterForecast) {
        let SubclusterForecast { subcluster: name, outlook, change, earlier, .. } = &mut forecast;
        let is_alone = earlier.is_empty() && (change.is_none() || *outlook == Outlook::Released);
        let will_have_ended =
            matches!(outlook, Outlook::Behind(_) | Outlook::Waves | Outlook::Released);
        if let Outlook::Behind(ahead) = outlook
            && change.is_some_and(|change| change.is_urgent)
        {
            self.obstacles.push(format!("the rollout of {ahead} in {name}"));
        }
        if is_alone && change.is_some() && !self.is_scheduled {
            self.released.push(name.clone());
        }
        if is_alone || self.is_scheduled && (will_have_ended || change.is_none()) {
            return;
        }
        if let Outlook::Stopped(stop) = outlook {
            // The stop may come from a subcluster that the caller may not see.
            restrict_stop(stop, &|name| caller.sees(name));
        }
        self.add_earlier(app, &forecast);
        self.add_outlook(&forecast);
    }

    /// Warns of a changed file that only nodes of later waves read.
    pub(super) fn add_untested(&mut self, name: &str, path: &str) {
        self.detail(Label::Warning, format!("no node in the first wave of {name} reads {path}"));
    }

    fn add_outlook(&mut self, forecast: &SubclusterForecast) {
        let SubclusterForecast { subcluster: name, change, window, .. } = forecast;
        let subject = if change.is_some() { "The change" } else { "An earlier change" };
        let follow = format!("To follow it, run `eccfg rollout --subcluster {name}`.");
        let summary = window.as_ref().map(|window| window.summary()).unwrap_or_default();
        let promote = "to release all pending changes to all nodes now";
        let (obstacle, headline) = match &forecast.outlook {
            Outlook::Released => {
                return self.headline(format!("{subject} goes to all nodes at once."));
            }
            Outlook::Waves => {
                if window.as_ref().is_some_and(|window| window.closes.is_some() || !window.is_open)
                {
                    self.detail(Label::Note, format!("the maintenance window of {name} {summary}"));
                }
                if change.is_some_and(|change| change.is_urgent) {
                    self.hint(promote, "rollout promote", name);
                }
                return self.headline(format!("{subject} will roll out in waves. {follow}"));
            }
            Outlook::Behind(ahead) => {
                if change.is_some_and(|change| change.is_urgent) {
                    self.hint(promote, "rollout promote", name);
                }
                return self.headline(format!(
                    "{subject} waits for the rollout of {ahead} in {name}. {follow}"
                ));
            }
            Outlook::Stopped(stop) => {
                let headline = self.add_stop(name, stop, change.as_ref());
                (format!("the stop in {}", stop.subcluster), headline)
            }
            Outlook::Paused(account) => {
                self.hint("to continue the rollout", "rollout resume", name);
                let headline = format!(
                    "The rollout of {name} is paused by {account}. {subject} waits until it resumes."
                );
                (format!("the paused rollout of {name}"), headline)
            }
            Outlook::Frozen => {
                if forecast.is_frozen_everywhere {
                    self.add_hint("to end the freeze, run `eccfg unfreeze`".to_owned());
                } else {
                    self.hint("to end the freeze", "unfreeze", name);
                }
                self.hint(promote, "rollout promote", name);
                let headline = format!(
                    "Rollouts of {name} are frozen. {subject} waits until the freeze ends."
                );
                (format!("the freeze of {name}"), headline)
            }
            Outlook::Window => {
                self.hint(promote, "rollout promote", name);
                let obstacle = format!("the maintenance window of {name}, which {summary}");
                let headline = format!("{subject} waits for {obstacle}.");
                (obstacle, headline)
            }
        };
        if self.is_scheduled {
            self.headline(format!("{DELAYED_NOTICE} for {obstacle}."));
        } else {
            self.headline(headline);
        }
        self.obstacles.push(obstacle);
    }

    /// Returns the headline.
    fn add_stop(
        &mut self,
        name: &str,
        stop: &RolloutStop,
        change: Option<&PendingChange>,
    ) -> String {
        let RolloutStop { subcluster: origin, release, .. } = stop;
        let reason = stop.reason();
        if stop.has_nodes_ahead {
            self.detail(Label::Warning, format!("rollouts of {name} have stopped ({reason})"));
            self.hint("to decide about those files", "rollout", name);
            return HELD_BACK_NOTICE.to_owned();
        }
        self.detail(
            Label::Warning,
            format!("the rollout of {release} in {origin} has stopped ({reason})"),
        );
        self.hint("to undo the stopped change", "undo", name);
        let Some(change) = change else {
            return format!("The rollout of {name} is still stopped, because of other changes.");
        };
        if change.id == stop.change {
            return format!("The rollout of the change has stopped in {origin}.");
        }
        self.hint(
            "if this commit fixes it, or to roll out both as they are",
            "rollout retry",
            origin,
        );
        HELD_BACK_NOTICE.to_owned()
    }

    /// Lists the earlier changes, newest first.
    fn add_earlier(&mut self, app: &App, forecast: &SubclusterForecast) {
        let SubclusterForecast { subcluster: name, outlook, change, earlier, .. } = forecast;
        let goes_out = matches!(outlook, Outlook::Released | Outlook::Waves);
        let is_delayed =
            change.is_some_and(|change| change.is_urgent) && *outlook != Outlook::Released;
        for other in earlier.iter().rev().take(MAX_LINES) {
            let own = other.own.map(|revision| (name.as_str(), revision));
            let revision = own.or(other.global.map(|revision| (GLOBAL, revision)));
            let found =
                revision.and_then(|(name, revision)| included::revision(app, name, revision));
            let Some(found) = found.filter(|found| !self.includes.contains(found)) else {
                continue;
            };
            let text = found.to_string();
            if is_delayed && !other.is_urgent {
                self.detail(Label::Warning, format!("this urgent change cannot overtake {text}"));
            } else if change.is_none() {
                self.detail(Label::Note, format!("not on all nodes yet: {text}"));
            } else if goes_out {
                self.detail(Label::Note, format!("this also rolls out {text}"));
            } else {
                self.detail(Label::Note, format!("it follows {text}"));
            }
            self.includes.push(found);
        }
        // A stop has hints of its own.
        if let Some(ahead) = earlier.iter().rfind(|other| !other.is_urgent)
            && is_delayed
            && !matches!(outlook, Outlook::Stopped(_))
        {
            self.hint(
                "to take the earlier change out of the way",
                &format!("undo {:.7}", ahead.id),
                name,
            );
        }
    }

    fn headline(&mut self, text: String) {
        add_once(&mut self.headlines, format!("{ROLLOUT_NOTICE}{text}"), MAX_LINES);
    }

    fn detail(&mut self, label: Label, text: String) {
        add_once(&mut self.details, label.line(text), MAX_LINES);
    }

    fn hint(&mut self, purpose: &str, command: &str, name: &str) {
        self.add_hint(format!("{purpose}, run `eccfg {command} --subcluster {name}`"));
    }

    fn add_hint(&mut self, hint: String) {
        add_once(&mut self.hints, Label::Hint.line(hint), MAX_HINTS);
    }

    /// `None` if there is nothing to add to the revision number.
    pub(crate) fn text(&self) -> Option<String> {
        // A change to `global` that waits in one subcluster goes out in the others.
        let released = Vec::from_iter(self.released.iter().take(MAX_LINES).map(|name| {
            Label::Note.line(format!("the nodes of {name} get the change on their next pull"))
        }));
        let lines = [&self.headlines, &self.details, &released, &self.hints].into_iter().flatten();
        // Reasons come from nodes and subjects from commits, so a line break in either could inject a hint.
        let printed = lines.map(|line| format!("{}\n", printable(line.as_bytes())));
        (!self.headlines.is_empty()).then(|| printed.collect())
    }
}

/// Several subclusters often have the same lines.
fn add_once(lines: &mut Vec<String>, line: String, limit: usize) {
    if lines.len() < limit && !lines.contains(&line) {
        lines.push(line);
    }
}
