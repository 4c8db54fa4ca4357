//! Options that two files set to different values in the same stanza. Conflicts within a file are found without the
//! merged tree.

use std::collections::HashMap;

use ecconfigd_evaluate::options::OptionScope;
use ecconfigd_evaluate::{MergedOption, MergedStanza, NodeSet, Setting, normalize};
use ecconfigd_momentum::config::Code;

use super::survey::Survey;
use super::{
    Change, MAX_REPORTED, Problem, file_name, is_global, is_node_specific, shown, top_directory,
};
use crate::FileDiagnostic;

/// The budget for comparisons, in settings and blocks visited. Further options are not compared.
const MAX_WORK: usize = 20_000_000;
/// Maximum number of conflicts that are compared between revisions.
const MAX_CONFLICTS: usize = 20_000;

/// The files that come with the product, and whose values a site overrides in its own files.
const VENDOR_FILES: [&str; 6] = [
    "common.conf",
    "default_policy.conf",
    "ecdb.conf",
    "ecelerity-cluster.conf",
    "ecelerity.conf",
    "webui-common.conf",
];

/// Reports the bindings that are in two groups, as after renaming a group in only some of the files that open it.
pub(super) fn check_groups(change: &Change<'_>) -> Vec<FileDiagnostic> {
    let report = |problem: Problem<'_, ()>| {
        let message = format!("Binding {:?} is in more than one group", shown(&problem.subject));
        let help = "use the same Binding_Group wherever the binding appears, or rename one of \
                    the bindings";
        let help = change.after.help(&problem.nodes, help);
        problem.origin.warn(Code::ConflictingValue, &message, &help)
    };
    change.introduced(in_two_groups).into_iter().take(MAX_REPORTED).map(report).collect()
}

fn in_two_groups<'s>(survey: &Survey<'s>) -> Vec<Problem<'s, ()>> {
    let groups = survey.configuration.root().children_in(OptionScope::BindingGroup);
    let mut grouped = HashMap::<_, NodeSet>::new();
    let problem = |binding: MergedStanza<'s>| {
        let name = binding.argument()?;
        let earlier = grouped.entry(name).or_default();
        let nodes = &*earlier & binding.nodes();
        *earlier |= binding.nodes();
        let opening = binding.openings().find(|opening| opening.readers.intersects(&nodes))?;
        let origin = opening.location.into();
        Some(Problem { origin, subject: name.to_owned(), nodes, detail: () })
    };
    let bindings = groups.flat_map(|group| group.children_in(OptionScope::Binding));
    bindings.filter_map(problem).take(MAX_CONFLICTS).collect()
}

/// Two values of one option, of which only the winner takes effect.
struct Conflict<'s> {
    winner: Setting<'s>,
    loser: Setting<'s>,
}

pub(super) fn check(change: &Change<'_>) -> Vec<FileDiagnostic> {
    let report = |problem: Problem<'_, Conflict<'_>>| {
        let Conflict { winner, loser } = problem.detail;
        let place = match winner.stanza().parent() {
            Some(_) => format!(
                " in {}",
                shown(&winner.stanza().to_string()).replace(char::is_control, " ")
            ),
            None => String::new(),
        };
        let message = format!(
            "{}{place} overrides a different value in {}",
            winner.name(),
            loser.location().file
        );
        let help =
            format!("remove this value or the one at {}, which has no effect", loser.location());
        problem.origin.warn(
            Code::ConflictingValue,
            &message,
            &change.after.help(&problem.nodes, &help),
        )
    };
    change.introduced(conflicts).into_iter().take(MAX_REPORTED).map(report).collect()
}

fn conflicts<'s>(survey: &Survey<'s>) -> Vec<Problem<'s, Conflict<'s>>> {
    let mut problems = Vec::new();
    let mut work = 0;
    for option in survey.configuration.options().filter(|option| option.settings().len() > 1) {
        // An undocumented option may be one that can be repeated.
        if !is_read_repeatedly(option) || option.spec().is_none() {
            continue;
        }
        let values: Vec<_> =
            option.settings().map(|setting| (setting, setting.normalized())).collect();
        for (winner, nodes) in option.winners() {
            let value = winner.normalized();
            work += values.len();
            if work > MAX_WORK {
                return problems;
            }
            let mut count = 0;
            for &(loser, ref other_value) in &values {
                let is_overridden = loser.readers().intersects(&nodes)
                    && *other_value != value
                    && loser.location().file != winner.location().file;
                if !is_overridden {
                    continue;
                }
                if work > MAX_WORK || problems.len() == MAX_CONFLICTS {
                    return problems;
                }
                if !is_deliberate(winner, loser, &mut work) {
                    // A further value is a new problem, even if the option already had a conflict.
                    count += 1;
                    problems.push(Problem {
                        origin: winner.location().into(),
                        subject: format!("{:?} {count}", option.key()),
                        nodes: &(&nodes & loser.readers()) & &survey.nodes,
                        detail: Conflict { winner, loser },
                    });
                }
            }
        }
    }
    problems
}

/// Whether any node reads several settings of the option. Nodes usually each have their own, and read no other.
fn is_read_repeatedly(option: MergedOption<'_>) -> bool {
    let mut seen = NodeSet::default();
    for setting in option.settings() {
        if seen.intersects(setting.readers()) {
            return true;
        }
        seen |= setting.readers();
    }
    false
}

/// Whether the files are arranged so that one overrides the other.
fn is_deliberate(winner: Setting<'_>, loser: Setting<'_>, work: &mut usize) -> bool {
    let new = winner.location().file;
    let old = loser.location().file;
    let stanza = winner.stanza();
    let is_more_specific =
        top_directory(new) != top_directory(old) && (is_node_specific(new) || is_global(old));
    if is_more_specific || file_name(new).starts_with("local_changes") {
        return true;
    }
    // The vendor's files have no bindings or domains, so those in them are the site's own.
    let is_default = VENDOR_FILES.contains(&file_name(old))
        && !stanza.ancestors().any(is_sites_own)
        || file_name(old).contains("defaults");
    let restates_default = loser.option().spec().is_some_and(|spec| {
        stanza.parent().is_none() && normalize(spec.name, spec.default) == loser.normalized()
    });
    if is_default || restates_default || file_name(new).contains("override") {
        return true;
    }
    // A stanza that includes a template can override what the template sets.
    stanza
        .ancestors()
        .any(|outer| is_opened_in(outer, new, work) && !is_opened_in(outer, old, work))
}

fn is_opened_in(stanza: MergedStanza<'_>, file: &str, work: &mut usize) -> bool {
    stanza.openings().any(|opening| {
        *work += 1;
        opening.location.file == file
    })
}

fn is_sites_own(stanza: MergedStanza<'_>) -> bool {
    use OptionScope::{Binding, BindingGroup, Domain, Host, Pathway, PathwayGroup};
    matches!(stanza.scope(), Some(Binding | BindingGroup | Domain | Host | Pathway | PathwayGroup))
}
