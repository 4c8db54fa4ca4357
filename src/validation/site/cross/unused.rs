//! Files that nothing reads, or that another file hides.

use std::collections::{BTreeMap, HashSet};

use ecconfigd_evaluate::GapCause;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::config::{Code, Severity};

use super::survey::Survey;
use super::{Change, MAX_REPORTED, Origin, file_name, is_global, is_node_specific, split_top};
use crate::{FileDiagnostic, Format, Site};

/// Maximum number of notes about unread files.
const MAX_NOTES: usize = 20;

/// The file that a site includes once it becomes a cluster.
const CLUSTER_FILE: &str = "ecelerity-cluster.conf";

/// A file that no node reads, and that no option or script refers to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnusedFile<'s> {
    /// The path in the working copy. A secret has the name of its plaintext.
    pub path: &'s str,
    /// The file or directory that nodes find first, if that is why they do not read this one.
    pub hidden_by: Option<&'s str>,
}

impl Site {
    /// The files that neither the mail server nor the cluster manager uses, in alphabetical order. Hidden files and the
    /// files of the product's other programs are left out. A file may still be used by something that cannot be
    /// followed, such as a secret, an include outside the repository, or a path that a script computes.
    pub fn unused_files(&self) -> Vec<UnusedFile<'_>> {
        unused([&Survey::new(self, false), &Survey::new(self, true)])
    }
}

fn unused<'s>(surveys: [&Survey<'s>; 2]) -> Vec<UnusedFile<'s>> {
    let [server, manager] = surveys;
    let files = server.configuration.files().zip(manager.configuration.files());
    let unread = files.filter(|(one, other)| one.1.is_empty() && other.1.is_empty());
    let is_used = |path: &str| {
        surveys.iter().any(|it| it.used.contains_key(path) || it.covered.contains(path))
            || is_for_other_program(path)
    };
    let paths: Vec<_> = unread.map(|((path, _), _)| path).filter(|it| !is_used(it)).collect();
    if paths.is_empty() {
        return Vec::new();
    }
    let hidden = surveys.iter().rev().flat_map(|it| it.configuration.hidden_files());
    let hidden: BTreeMap<_, _> = hidden.map(|it| (it.path, it.by)).collect();
    let hider = |path: &'s str| {
        let directory = path.rsplit_once('/').map_or("", |(directory, _)| directory);
        let script = || {
            Format::of(path).filter(|&format| format == Format::Lua)?;
            let first = format!("{GLOBAL}/{}", split_top(path).1);
            let (&first, _) = server.used.get_key_value(first.as_str())?;
            Some(first)
        };
        hidden.get(path).or_else(|| hidden.get(directory)).copied().or_else(script)
    };
    paths.into_iter().map(|path| UnusedFile { path, hidden_by: hider(path) }).collect()
}

fn is_for_other_program(path: &str) -> bool {
    let name = file_name(path);
    name.starts_with('.')
        || ["liveupdate.conf", "nodeaddr.conf"].contains(&name)
        || matches!(
            Format::of(path),
            Some(
                Format::Settings
                    | Format::MsgcServer
                    | Format::Mbus
                    | Format::ClusterBoot
                    | Format::Environment
            )
        )
}

impl UnusedFile<'_> {
    /// The file that hides this one, unless it is a node's replacement for a shared file.
    fn unexpectedly_hidden_by(&self) -> Option<&str> {
        self.hidden_by.filter(|by| !is_node_specific(by) || is_node_specific(self.path))
    }

    /// Whether it is worth a note that nothing uses the file. Other subclusters may use the files of `global`.
    fn is_notable(&self) -> bool {
        self.hidden_by.is_none()
            && !is_global(self.path)
            && matches!(
                Format::of(self.path),
                Some(Format::Configuration | Format::Lua | Format::Sieve)
            )
    }
}

pub(super) fn check<'s>(server: &Change<'s>, manager: &Change<'s>) -> Vec<FileDiagnostic> {
    let after = [&server.after, &manager.after];
    let has_main_file = |survey: &Survey<'_>| {
        let configuration = survey.configuration;
        configuration.nodes().all().iter().any(|node| configuration.main_file(node).is_some())
    };
    // Without a main file nothing is read, and so nothing is hidden.
    if !after.into_iter().any(has_main_file) {
        return Vec::new();
    }
    let mut new = unused(after);
    let sees_everything = |survey: &&Survey<'_>| {
        let is_opaque = |cause| {
            matches!(
                cause,
                GapCause::Secret | GapCause::SyntaxErrors | GapCause::NotAnalyzed | GapCause::Limit
            )
        };
        let is_secret_script =
            |it: &&str| Format::of(it) == Some(Format::Lua) && survey.configuration.is_secret(it);
        survey.is_complete()
            && !survey.configuration.gaps().any(|gap| is_opaque(gap.cause))
            && !survey.used.keys().any(is_secret_script)
    };
    let is_certain = has_main_file(&server.after) && after.iter().all(sees_everything);
    let is_notable = |it: &UnusedFile<'_>| {
        is_certain
            && it.is_notable()
            && (file_name(it.path) != CLUSTER_FILE || server.old_site.is_read(it.path))
    };
    new.retain(|it| it.unexpectedly_hidden_by().is_some() || is_notable(it));
    if new.is_empty() {
        return Vec::new();
    }
    let old = unused([server.before(), manager.before()]);
    let state = |it: &UnusedFile<'s>| (it.path, it.unexpectedly_hidden_by().is_some());
    let old: HashSet<_> = old.iter().map(state).collect();
    new.retain(|it| !old.contains(&state(it)));
    let hidden = new.iter().filter_map(|file| {
        let by = file.unexpectedly_hidden_by()?;
        let message = format!("file is never read, because {by} is found first");
        let help = if is_global(by) {
            "`global` is searched before the node's directory and `default`; rename or remove one of the two"
        } else {
            "the directory of the including file is searched first; include this file from an ecelerity.conf in its own directory, or remove it"
        };
        Some(Origin::whole(file.path).warn(Code::HiddenFile, &message, help))
    });
    let unread = new.iter().filter(|it| it.hidden_by.is_none()).map(|file| {
        let (message, help) = match Format::of(file.path) {
            Some(Format::Configuration) => {
                ("no node reads this file", "if it is meant for the mail server, include it")
            }
            _ => (
                "no node loads this script",
                "if it is meant for the mail server, name it in a `source` option",
            ),
        };
        Origin::whole(file.path).report(Severity::Note, Code::UnreadFile, message, help)
    });
    hidden.take(MAX_REPORTED).chain(unread.take(MAX_NOTES)).collect()
}
