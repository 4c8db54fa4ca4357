//! Main files, includes that cannot be followed, and stray files in included directories.

use std::collections::{BTreeMap, HashSet};

use ecconfigd_evaluate::options::similar;
use ecconfigd_evaluate::{Gap, GapCause, NodeSet};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::config::{Code, Severity};

use super::needed::ADD_IT;
use super::survey::Survey;
use super::{
    Change, MAX_REPORTED, MAX_SUGGESTIONS, Origin, Problem, below_top, file_name, top_directory,
};
use crate::{FileDiagnostic, Format};

/// Maximum number of includes that cannot be followed that are compared between revisions.
const MAX_GAPS: usize = 2_000;
/// Maximum number of pairs of a missing include and a node that are examined.
const MAX_AFFECTED: usize = 200_000;

const NOT_FOUND: &str = "included file not found";

/// The words that editors, package managers and people append to the name of a copy.
const COPY_WORDS: &str = "back backup bak bk bkp bku copy disabled dist dpkg example mine off old orig original prev \
    rej rpmnew rpmorig rpmsave sample save saved swo swp temp tmp ucf working";

pub(super) fn check(change: &Change<'_>) -> Vec<FileDiagnostic> {
    let mut found = lost_main_files(change);
    found.extend(unfollowed(change));
    found.extend(lost_node_files(change));
    found.extend(change.introduced(strays).into_iter().take(MAX_REPORTED).map(|stray| {
        let message =
            format!("{} is read as configuration because its directory is included", stray.detail);
        let help = "delete the file, move it out of the directory, or start its name with a dot";
        stray.origin.warn(Code::StrayFile, &message, help)
    }));
    found
}

/// Reports the main files whose removal leaves nodes without one.
fn lost_main_files(change: &Change<'_>) -> Vec<FileDiagnostic> {
    let after = &change.after;
    let old = change.old_site.configuration_of(after.product);
    let new = after.configuration;
    let is_any_left = new.nodes().all().iter().any(|node| new.main_file(node).is_some());
    // Only one node runs the cluster manager, and it could be one that still has a main file.
    if after.is_manager() && is_any_left {
        return Vec::new();
    }
    let mut lost = BTreeMap::<_, NodeSet>::new();
    for node in old.nodes().all().iter() {
        let Some(file) = old.main_file(node).filter(|file| !after.has(file)) else { continue };
        let name = &old.nodes()[node].name;
        let is_lost = match new.nodes().find(name) {
            Some(node) => new.main_file(node).is_none() && after.nodes.contains(node),
            // An assumed node is retired together with its directory.
            None if !name.is_empty() && after.below(&format!("{name}/")).is_empty() => false,
            None => ![GLOBAL, name, "default"]
                .iter()
                .any(|top| after.has(&format!("{top}/{}", file_name(file)))),
        };
        if is_lost || !is_any_left {
            lost.entry(file).or_default().insert(node);
        }
    }
    let program = if after.is_manager() { "cluster manager" } else { "mail server" };
    let mut found = Vec::new();
    for (file, nodes) in lost.into_iter().take(MAX_REPORTED) {
        // Nodes without a directory may not exist.
        let is_certain =
            !is_any_left || nodes.iter().any(|node| !old.nodes()[node].name.is_empty());
        let severity = if is_certain { Severity::Error } else { Severity::Warning };
        let mut message = format!("the {program} cannot start without {file}");
        if is_any_left {
            message += &format!(" on {}", old.nodes().describe(&nodes));
        }
        let help = format!("restore the file, which must be named {}", file_name(file));
        found.push(Origin::whole(file).report(severity, Code::MissingMainFile, &message, &help));
    }
    found
}

fn unfollowed(change: &Change<'_>) -> Vec<FileDiagnostic> {
    let after = &change.after;
    let is_local =
        |gap: &Gap<'_>| gap.cause == GapCause::Missing && change.policy.is_node_local(gap.path);
    let problems = change.introduced(gaps).into_iter().filter(|problem| !is_local(&problem.detail));

    let mut found = Vec::new();
    for problem in problems.take(MAX_REPORTED) {
        let (code, message, help) = match problem.detail.cause {
            GapCause::Cycle => (
                Code::IncludeCycle,
                "include cycle: this file ends up including itself",
                "remove one of the includes in the cycle".to_owned(),
            ),
            GapCause::Limit => (
                Code::TooLarge,
                "included files are too many, too large or too deeply nested, so parts of the \
                 configuration were not checked",
                "include fewer files, or include them in fewer stanzas".to_owned(),
            ),
            _ if found.len() < MAX_SUGGESTIONS => {
                (Code::MissingInclude, NOT_FOUND, include_help(after, problem.detail.path))
            }
            _ => (Code::MissingInclude, NOT_FOUND, ADD_IT.to_owned()),
        };
        found.push(problem.origin.warn(code, message, &after.help(&problem.nodes, &help)));
    }
    found
}

fn include_help(survey: &Survey<'_>, path: &str) -> String {
    let name = file_name(path);
    match similar(name, survey.file_names()) {
        Some(other) if other != name => format!("did you mean {other:?}?"),
        _ => ADD_IT.to_owned(),
    }
}

fn gaps<'s>(survey: &Survey<'s>) -> Vec<Problem<'s, Gap<'s>>> {
    let configuration = survey.configuration;
    let problem = |gap: Gap<'s>| {
        let (subject, nodes) = match gap.cause {
            GapCause::Missing => {
                (format!("missing {}", gap.path), survey.lacking(gap.nodes, gap.path))
            }
            GapCause::Cycle => (format!("cycle {}", gap.path), gap.nodes.clone()),
            _ => ("limit".to_owned(), gap.nodes.clone()),
        };
        let main_file = || Some(Origin::whole(configuration.main_file(gap.nodes.first()?)?));
        let origin = gap.include.map(Origin::from).or_else(main_file)?;
        Some(Problem { origin, subject, nodes, detail: gap })
    };
    let with = |cause| configuration.gaps().filter(move |gap| gap.cause == cause).take(MAX_GAPS);
    let mut affected = 0;
    let missing = with(GapCause::Missing).take_while(|gap| {
        affected += gap.nodes.len();
        affected <= MAX_AFFECTED
    });
    let gaps = missing.chain(with(GapCause::Cycle));
    gaps.chain(with(GapCause::Limit).take(1)).filter_map(problem).collect()
}

/// Reports the removal of the only included file of a node's directory. The directory then no longer looks like a
/// node's, so the include has no gap.
fn lost_node_files(change: &Change<'_>) -> Vec<FileDiagnostic> {
    let after = &change.after;
    let old = change.old_site.configuration();
    let new = after.configuration;
    if after.is_manager() {
        return Vec::new();
    }
    let names = old.nodes().all().iter().map(|node| old.nodes()[node].name.as_str());
    let vanished = names.filter(|name| !name.is_empty() && new.nodes().find(name).is_none());
    let vanished: HashSet<_> =
        vanished.filter(|name| !after.below(&format!("{name}/")).is_empty()).collect();
    let removed = old.files().filter(|(path, readers)| {
        !readers.is_empty() && vanished.contains(top_directory(path)) && !after.has(path)
    });
    removed.take(MAX_SUGGESTIONS).filter_map(|(path, _)| lost_node_file(change, path)).collect()
}

/// Warns at the include through which another node reads its own version of the removed file.
fn lost_node_file(change: &Change<'_>, path: &str) -> Option<FileDiagnostic> {
    let after = &change.after;
    let new = after.configuration;
    let node = top_directory(path);
    let name = below_top(path);
    let is_shared = [GLOBAL, "default"].iter().any(|top| after.has(&format!("{top}/{name}")));
    if is_shared || change.policy.is_node_local(name) {
        return None;
    }
    let mut others = after.named(file_name(name)).iter().filter(|other| below_top(other) == name);
    let (other, reader) = others.find_map(|&other| Some((other, new.readers(other).first()?)))?;
    let include = new.reads(reader).find(|read| read.path == other)?.include?;
    let help = format!("this affects {node}; restore {path}, or remove the node's directory");
    Some(Origin::from(include).warn(Code::MissingInclude, NOT_FOUND, &help))
}

/// The files that are only read because they are in an included directory, and do not look like configuration.
fn strays<'s>(survey: &Survey<'s>) -> Vec<Problem<'s, &'static str>> {
    let problem = |path: &'s str| {
        let detail = stray_kind(path)?;
        let nodes = survey.configuration.readers(path).clone();
        Some(Problem { origin: Origin::whole(path), subject: path.to_owned(), nodes, detail })
    };
    survey.configuration.listed_files().filter_map(problem).collect()
}

fn stray_kind(path: &str) -> Option<&'static str> {
    use Format::{Json, Lua, Pem, Sieve, Xml};
    let name = file_name(path).to_ascii_lowercase();
    if is_copy(&name) {
        return Some("backup or editor file");
    }
    let is_other_format = name.starts_with("readme")
        || name.ends_with(".md")
        || matches!(Format::of(path), Some(Lua | Sieve | Json | Xml | Pem));
    is_other_format.then_some("file of another format")
}

/// Whether a file name, in lower case, looks like that of a backup.
fn is_copy(name: &str) -> bool {
    match name.rsplit_once(".conf") {
        // `old.conf` and `backup.conf` may well be about old domains or a backup MX.
        Some((stem, "")) => {
            // Compares text: these are the names that file managers give to copies.
            matches!(stem.rsplit_once('.'), Some((_, "bak" | "old" | "orig")))
                || stem.ends_with(" copy")
                || stem.ends_with(')')
                || stem.starts_with("copy of ")
        }
        // Such as `a.conf.1`, but not `a.config`.
        Some((_, ending)) if !ending.starts_with(|c: char| c.is_ascii_alphabetic()) => true,
        _ => {
            name.ends_with(['~', '#'])
                || name
                    .rsplit_once('.')
                    .is_some_and(|(_, extension)| extension.split('-').any(is_copy_word))
        }
    }
}

fn is_copy_word(word: &str) -> bool {
    let word = word.trim_end_matches(|c: char| c.is_ascii_digit());
    COPY_WORDS.split(' ').any(|known| known == word)
}
