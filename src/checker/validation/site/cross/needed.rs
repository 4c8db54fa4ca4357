//! Scripts, keys and other files that are needed but missing.

use std::cell::LazyCell;
use std::collections::HashSet;

use ecconfigd_evaluate::options::similar;
use ecconfigd_momentum::config::Code;

use super::survey::{FileRole, FileUse, Survey};
use super::{Change, MAX_REPORTED, MAX_SUGGESTIONS, Problem, file_name, in_working_copy, shown};
use crate::FileDiagnostic;

/// The help for a file that has no likely replacement.
pub(super) const ADD_IT: &str = "add the file or fix the path, or add the path to `node_local` in \
    global/ecconfigd.conf if the file exists only on the nodes";

pub(super) fn check(change: &Change<'_>) -> Vec<FileDiagnostic> {
    // A relative path can be checked if the site already keeps such files in that directory of the working copy.
    let directories = LazyCell::new(|| -> HashSet<_> {
        change.before().resolved.iter().filter_map(|path| directory_of(path)).collect()
    });
    let problems = change.introduced(missing).into_iter().filter(|problem| {
        let FileUse { written, path, is_required, role, .. } = &problem.detail;
        let is_local = |path: &str| change.policy.is_node_local(path);
        let has_neighbors = || {
            matches!(role, FileRole::Certificate | FileRole::Key | FileRole::Authorities)
                && !written.starts_with('/')
                && directory_of(written).is_some_and(|directory| directories.contains(directory))
        };
        let is_expected =
            *is_required || change.before().resolved.contains(written) || has_neighbors();
        is_expected && ![written, path, shortened(path)].into_iter().any(is_local)
    });

    let mut found = Vec::new();
    for problem in problems.take(MAX_REPORTED) {
        let file = &problem.detail;
        let message = format!("{} {:?} not found", file.role.label(), shown(shortened(&file.path)));
        let help =
            if found.len() < MAX_SUGGESTIONS { suggestion(&change.after, file) } else { None };
        let help = change.after.help(&problem.nodes, help.as_deref().unwrap_or(ADD_IT));
        found.push(problem.origin.warn(Code::MissingFile, &message, &help));
    }
    found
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

fn directory_of(path: &str) -> Option<&str> {
    path.rsplit_once('/').map(|(directory, _)| directory)
}

fn shortened(path: &str) -> &str {
    in_working_copy(path).unwrap_or(path)
}

fn suggestion(survey: &Survey<'_>, file: &FileUse<'_>) -> Option<String> {
    if file.path.ends_with("/lua.lua") {
        return Some("remove `.lua` from the name, because a dot separates directories".to_owned());
    }
    let name = file_name(&file.path);
    match survey.named(name) {
        [] => similar(name, survey.file_names()).map(|other| format!("did you mean {other:?}?")),
        // The keys of all domains usually have the same name.
        [other] if file.role != FileRole::Key => Some(format!("did you mean {other:?}?")),
        _ => None,
    }
}
