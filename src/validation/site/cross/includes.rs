//! Main files, includes that cannot be followed, and stray files in included directories.

use std::collections::{BTreeMap, HashSet};

use ecconfigd_evaluate::options::similar;
use ecconfigd_evaluate::{Gap, GapCause, NodeSet};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::config::{Code, Severity};

use super::survey::Survey;
use super::{Change, MAX_REPORTED, MAX_SUGGESTIONS, Origin, Problem, file_name, split_top};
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
    let (old, new) = if after.is_manager {
        (change.old_site.manager_configuration(), after.configuration)
    } else {
        (change.old_site.configuration(), after.configuration)
    };
    let is_any_left = new.nodes().all().iter().any(|node| new.main_file(node).is_some());
    if after.is_manager && is_any_left {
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
    let program = if after.is_manager { "cluster manager" } else { "mail server" };
    let report = |(file, nodes): (&str, NodeSet)| {
        // Nodes without a directory may not exist.
        let is_certain = !is_any_left || nodes.iter().any(|it| !old.nodes()[it].name.is_empty());
        let severity = if is_certain { Severity::Error } else { Severity::Warning };
        let mut message = format!("the {program} cannot start without {file}");
        if is_any_left {
            message += &format!(" on {}", old.nodes().describe(&nodes));
        }
        let help = format!("restore the file, which must be named {}", file_name(file));
        Origin::whole(file).report(severity, Code::MissingMainFile, &message, &help)
    };
    lost.into_iter().take(MAX_REPORTED).map(report).collect()
}

fn unfollowed(change: &Change<'_>) -> Vec<FileDiagnostic> {
    let after = &change.after;
    let is_local =
        |gap: &Gap<'_>| gap.cause == GapCause::Missing && change.policy.is_node_local(gap.path);
    let report = |(index, problem): (usize, Problem<'_, Gap<'_>>)| {
        let (code, message, help) = match problem.detail.cause {
            GapCause::Cycle => (
                Code::IncludeCycle,
                "include cycle: this file ends up including itself",
                "remove one of the includes in the cycle".to_owned(),
            ),
            GapCause::Limit => (
                Code::TooLarge,
                "included files are too many, too large or too deeply nested, so parts of the configuration were not checked",
                "include fewer files, or include them in fewer stanzas".to_owned(),
            ),
            _ => {
                let path = (index < MAX_SUGGESTIONS).then_some(problem.detail.path);
                (Code::MissingInclude, NOT_FOUND, include_help(after, path))
            }
        };
        problem.origin.warn(code, message, &after.help(&problem.nodes, &help))
    };
    let problems = change.introduced(gaps).into_iter().filter(|it| !is_local(&it.detail));
    problems.take(MAX_REPORTED).enumerate().map(report).collect()
}

fn include_help(survey: &Survey<'_>, path: Option<&str>) -> String {
    let name = path.map(file_name);
    match name.and_then(|name| similar(name, survey.file_names())) {
        Some(other) if Some(other) != name => format!("did you mean {other:?}?"),
        _ => "add the file or fix the path, or add the path to `node_local` in global/ecconfigd.conf if the file \
              exists only on the nodes"
            .to_owned(),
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
    if after.is_manager {
        return Vec::new();
    }
    let names = old.nodes().all().iter().map(|node| old.nodes()[node].name.as_str());
    let vanished = names.filter(|name| !name.is_empty() && new.nodes().find(name).is_none());
    let vanished: HashSet<_> =
        vanished.filter(|name| !after.below(&format!("{name}/")).is_empty()).collect();
    let removed = old.files().filter(|(path, readers)| {
        !readers.is_empty() && vanished.contains(split_top(path).0) && !after.has(path)
    });
    let report = |(path, _): (&str, _)| {
        let (node, name) = split_top(path);
        let is_shared = [GLOBAL, "default"].iter().any(|top| after.has(&format!("{top}/{name}")));
        if is_shared || change.policy.is_node_local(name) {
            return None;
        }
        let others = after.named(file_name(name)).iter().filter(|it| split_top(it).1 == name);
        let (other, reader) =
            others.filter_map(|&it| Some((it, new.readers(it).first()?))).next()?;
        let include = new.reads(reader).find(|read| read.path == other)?.include?;
        let help = format!("this affects {node}; restore {path}, or remove the node's directory");
        Some(Origin::from(include).warn(Code::MissingInclude, NOT_FOUND, &help))
    };
    removed.take(MAX_SUGGESTIONS).filter_map(report).collect()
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
    let name = file_name(path).to_ascii_lowercase();
    let is_copy_word = |word: &str| {
        let word = word.trim_end_matches(|c: char| c.is_ascii_digit());
        COPY_WORDS.split(' ').any(|it| it == word)
    };
    let stem = name.strip_suffix(".conf");
    let is_copy = match stem.map(|stem| (stem, "")).or_else(|| name.rsplit_once(".conf")) {
        // `old.conf` and `backup.conf` may well be about old domains or a backup MX.
        Some((stem, "")) => {
            // Compares text: these are the names that file managers give to copies.
            stem.rsplit_once('.').is_some_and(|(_, it)| ["bak", "old", "orig"].contains(&it))
                || stem.ends_with(" copy")
                || stem.ends_with(')')
                || stem.starts_with("copy of ")
        }
        Some((_, ending)) if !ending.starts_with(|c: char| c.is_ascii_alphabetic()) => true,
        _ => {
            name.ends_with(['~', '#'])
                || name.rsplit_once('.').is_some_and(|(_, it)| it.split('-').any(is_copy_word))
        }
    };
    let is_other = name.starts_with("readme")
        || name.ends_with(".md")
        || Format::of(path).is_some_and(|it| {
            matches!(it, Format::Lua | Format::Sieve | Format::Json | Format::Xml | Format::Pem)
        });
    match (is_copy, is_other) {
        (true, _) => Some("backup or editor file"),
        (_, true) => Some("file of another format"),
        _ => None,
    }
}
