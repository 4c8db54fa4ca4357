//! Scripts, keys and other files that are needed but missing.

use std::cell::LazyCell;
use std::collections::HashSet;

use ecconfigd_evaluate::options::similar;
use ecconfigd_momentum::config::Code;
use ecconfigd_momentum::include_path::WORKING_COPY;

use super::survey::{FileUse, Survey};
use super::{Change, MAX_REPORTED, MAX_SUGGESTIONS, Problem, file_name, shown};
use crate::FileDiagnostic;

/// The help for a file that has no likely replacement.
const ADD_IT: &str = "add the file or fix the path, or add the path to `node_local` in global/ecconfigd.conf if the \
    file exists only on the nodes";

pub(super) fn check(change: &Change<'_>) -> Vec<FileDiagnostic> {
    // A relative path can be checked if the site already keeps such files in that directory of the working copy.
    let directories = LazyCell::new(|| -> HashSet<_> {
        change.before().resolved.iter().filter_map(|it| Some(it.rsplit_once('/')?.0)).collect()
    });
    let problems = change.introduced(missing).into_iter().filter(|problem| {
        let FileUse { written, path, is_required, role, .. } = &problem.detail;
        let is_local = |path: &str| change.policy.is_node_local(path);
        let has_neighbors = || {
            ["certificate", "key", "CA file"].contains(role)
                && !written.starts_with('/')
                && written.rsplit_once('/').is_some_and(|(it, _)| directories.contains(it))
        };
        (*is_required || change.before().resolved.contains(written) || has_neighbors())
            && ![written, path, in_working_copy(path)].into_iter().any(is_local)
    });
    let report = |(index, problem): (usize, Problem<'_, FileUse<'_>>)| {
        let file = &problem.detail;
        let message = format!("{} {:?} not found", file.role, shown(in_working_copy(&file.path)));
        let help = (index < MAX_SUGGESTIONS).then(|| suggestion(&change.after, file)).flatten();
        let help = change.after.help(&problem.nodes, help.as_deref().unwrap_or(ADD_IT));
        problem.origin.warn(Code::MissingFile, &message, &help)
    };
    problems.take(MAX_REPORTED).enumerate().map(report).collect()
}

fn missing<'s>(survey: &Survey<'s>) -> Vec<Problem<'s, FileUse<'s>>> {
    let problem = |file: &FileUse<'s>| Problem {
        origin: file.origin,
        subject: file.written.clone(),
        nodes: file.nodes.clone(),
        detail: file.clone(),
    };
    survey.missing.iter().map(problem).collect()
}

fn in_working_copy(path: &str) -> &str {
    path.strip_prefix(WORKING_COPY).and_then(|it| it.strip_prefix('/')).unwrap_or(path)
}

fn suggestion(survey: &Survey<'_>, file: &FileUse<'_>) -> Option<String> {
    if file.path.ends_with("/lua.lua") {
        return Some("remove `.lua` from the name, because a dot separates directories".to_owned());
    }
    let name = file_name(&file.path);
    match survey.named(name) {
        [] => similar(name, survey.file_names()).map(|it| format!("did you mean {it:?}?")),
        // The keys of all domains usually have the same name.
        [other] if file.role != "key" => Some(format!("did you mean {other:?}?")),
        _ => None,
    }
}
