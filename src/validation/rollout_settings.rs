//! In which waves revisions go out: the stanzas `rollout` and `group` of the [settings](super::settings).

use ecconfigd_fleet::rollout::{Plan, PlanRequest, Wave};
use ecconfigd_momentum::config::{Diagnostic, ParseError, Scope, Value};

use super::NodeSettings;
use super::settings::{self, SETTINGS_FILE, Settings, invalid};

/// The time that a node has beyond that of its mail server, in seconds: its check may take half of it.
const NODE_PATIENCE: u32 = 60;

/// Maximum number of seconds for which a wave is watched.
pub const MAX_BAKE: u32 = 86_400;

/// Reads the plan for new revisions of a subcluster from the content of
/// [`SETTINGS_FILE`]. None if each goes to all
/// nodes at once.
///
/// # Errors
/// The first mistake in the file.
pub fn read_plan(content: &[u8], subcluster: &str) -> Result<Option<Plan>, ParseError> {
    settings::read(content, subcluster, |settings| plan(settings, &PlanRequest::default()))
}

/// The plan for one revision: what its author asks for, and the rest from the settings.
///
/// # Errors
/// A sentence for the author, if a wave has no nodes or there are no waves.
pub fn requested_plan(
    content: &[u8],
    subcluster: &str,
    request: &PlanRequest,
) -> Result<Plan, String> {
    let read = settings::read(content, subcluster, |settings| {
        let is_empty = |word: &&String| wave(word, settings) == Wave::Nodes(Vec::new());
        if let Some(word) = request.waves.iter().find(is_empty) {
            let word: String = word.chars().take(40).collect();
            return Err(format!(
                "the wave {word:?} is neither a share of the nodes, such as 10%, nor a group of {SETTINGS_FILE}"
            ));
        }
        plan(settings, request)
            .ok_or_else(|| format!("{SETTINGS_FILE} has no waves to be watched: name them, too"))
    });
    read.map_err(|error| format!("{SETTINGS_FILE} has a mistake: {error}"))?
}

/// The groups of nodes, with their names.
pub fn read_groups(content: &[u8]) -> Vec<(String, Wave)> {
    settings::read_despite_mistakes(content, "", |settings| {
        let group =
            |name: &str| (name.to_owned(), Wave::Nodes(settings.list_of("group", name, "nodes")));
        settings.names("group").map(group).collect()
    })
}

fn plan(settings: &Settings<'_>, request: &PlanRequest) -> Option<Plan> {
    let number = |option: &str, default: u32| {
        settings.number("rollout", option).map_or(default, |number| number as u32)
    };
    let usual = settings.list("rollout", "waves");
    let words = if request.waves.is_empty() { &usual } else { &request.waves };
    let mut waves: Vec<Wave> = words.iter().map(|word| wave(word, settings)).collect();
    let is_frozen = settings.word("rollout", "freeze") == Some("yes");
    if waves.is_empty() && !is_frozen {
        return None;
    }
    if waves.last() != Some(&Wave::Share(100)) {
        waves.push(Wave::Share(100));
    }
    let confirm = NodeSettings::of(settings).confirm.as_secs() as u32;
    Some(Plan {
        waves,
        bake: request.bake.unwrap_or_else(|| number("bake", 300)),
        max_failed: number("max_failed", 0),
        at_once: number("at_once", 20),
        // The reload may take as long as the mail server then has to become healthy.
        patience: 2 * confirm + NODE_PATIENCE,
        goes_back: settings.word("rollout", "on_failure") != Some("stop"),
        is_frozen,
    })
}

fn wave(word: &str, settings: &Settings<'_>) -> Wave {
    match share(word) {
        Some(share) => Wave::Share(share),
        None => Wave::Nodes(settings.list_of("group", word, "nodes")),
    }
}

fn share(word: &str) -> Option<u8> {
    let percent: u8 = word.strip_suffix('%')?.parse().ok()?;
    (1..=100).contains(&percent).then_some(percent)
}

/// Waves that are neither a share of the nodes nor a group. Nobody would be in them, and the next wave would begin at
/// once.
pub(super) fn check_waves(file: &Scope<'_>) -> Vec<Diagnostic> {
    let groups: Vec<&str> =
        file.stanzas("group").filter_map(|group| Some(group.argument?.text)).collect();
    let waves = file.stanzas("rollout").flat_map(|rollout| rollout.body.options("waves"));
    let words = waves.filter_map(|option| match &option.value {
        Value::List(values, _) => Some(values),
        _ => None,
    });
    let unknown = words.flatten().filter_map(|value| match value {
        Value::Text(word) if share(word.text).is_none() && !groups.contains(&word.text) => {
            let text: String = word.text.chars().take(40).collect();
            let help = format!(
                "write a share of the nodes, such as \"10%\", or add group {text:?} {{ nodes = ( \"NAME\" ) }}"
            );
            Some(invalid(word.span, format!("there is no group {text:?}")).with_help(help))
        }
        _ => None,
    });
    unknown.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_has_the_waves_in_their_order_and_ends_with_all() {
        let file = br#"
            rollout { waves = ( "canary" "10%" ) bake = 60 }
            rollout "west" { waves = ( "100%" ) on_failure = stop at_once = 5 max_failed = 2 }
            group "canary" { nodes = ( "mta1" "test-*" ) }
        "#;
        let plan = read_plan(file, "east").unwrap().unwrap();
        let canary = Wave::Nodes(vec!["mta1".into(), "test-*".into()]);
        assert_eq!(plan.waves, [canary, Wave::Share(10), Wave::Share(100)]);
        assert_eq!((plan.bake, plan.max_failed, plan.at_once), (60, 0, 20));
        assert!(plan.goes_back);
        assert_eq!(plan.patience, 180);
        let west = read_plan(file, "west").unwrap().unwrap();
        assert_eq!((west.waves, west.goes_back), (vec![Wave::Share(100)], false));
        assert_eq!((west.bake, west.max_failed, west.at_once), (60, 2, 5));
        assert_eq!(read_plan(b"", "west").unwrap(), None);
        let frozen = read_plan(b"rollout { freeze = yes }", "west").unwrap().unwrap();
        assert_eq!((frozen.is_frozen, frozen.waves), (true, vec![Wave::Share(100)]));
    }

    #[test]
    fn a_wave_that_nobody_can_be_in_is_a_mistake() {
        for wave in ["canary", "0%", "101%", "x%"] {
            let file = format!("rollout {{ waves = ( \"{wave}\" ) }}");
            let mistake = read_plan(file.as_bytes(), "west").unwrap_err().to_string();
            assert!(mistake.contains(&format!("there is no group \"{wave}\"")), "{mistake}");
        }
    }
}
