//! Files that nothing reads, or that another file hides.

use std::collections::{BTreeMap, HashSet};

use ecconfigd_evaluate::GapCause;
use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::answers::Product;
use ecconfigd_momentum::config::{Code, Severity};

use super::survey::Survey;
use super::{
    Change, MAX_REPORTED, Origin, below_top, file_name, is_global, is_node_specific, top_directory,
};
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
    /// The files that no mail server, service or cluster manager uses, in alphabetical order. Hidden files and the
    /// files of the product's other programs are left out. A file may still be used by something that cannot be
    /// followed, such as a secret, an include outside the repository, or a path that a script computes.
    pub fn unused_files(&self) -> Vec<UnusedFile<'_>> {
        unused(&Survey::new(self, Product::MailServer), &Survey::new(self, Product::Manager))
    }
}

fn unused<'s>(server: &Survey<'s>, manager: &Survey<'s>) -> Vec<UnusedFile<'s>> {
    let configurations = &server.site.configurations;
    let mut paths = Vec::from_iter(server.configuration.files().map(|(path, _)| path));
    paths.retain(|path| {
        let is_referred_to = server.refers_to(path) || manager.refers_to(path);
        !is_referred_to && !configurations.is_used(path) && !is_for_other_program(path)
    });
    if paths.is_empty() {
        return Vec::new();
    }

    // The mail server comes last, so that its entry wins.
    let hidden =
        manager.configuration.hidden_files().into_iter().chain(server.configuration.hidden_files());
    let hidden: BTreeMap<_, _> = hidden.map(|file| (file.path, file.by)).collect();
    let hider = |path: &'s str| {
        let directory = path.rsplit_once('/').map_or("", |(directory, _)| directory);
        let by = hidden.get(path).or_else(|| hidden.get(directory)).copied();
        let replacement = || configurations.installed.get(path)?.replaced_by.as_deref();
        by.or_else(replacement).or_else(|| script_in_global(server, path))
    };
    paths.into_iter().map(|path| UnusedFile { path, hidden_by: hider(path) }).collect()
}

/// The Lua script of the same name in `global`, if the mail server loads that.
fn script_in_global<'s>(server: &Survey<'s>, path: &str) -> Option<&'s str> {
    if Format::of(path) != Some(Format::Lua) {
        return None;
    }
    let in_global = format!("{GLOBAL}/{}", below_top(path));
    server.used.get_key_value(in_global.as_str()).map(|(&script, _)| script)
}

fn has_main_file(survey: &Survey<'_>) -> bool {
    let configuration = survey.configuration;
    configuration.nodes().all().iter().any(|node| configuration.main_file(node).is_some())
}

/// Whether no reference to a file can be in a part of the repository that the survey could not read.
fn sees_everything(survey: &Survey<'_>) -> bool {
    use GapCause::{Limit, NotAnalyzed, Secret, SyntaxErrors};
    let configuration = survey.configuration;
    let is_secret_script =
        |path: &&str| Format::of(path) == Some(Format::Lua) && configuration.is_secret(path);
    survey.is_complete()
        && !configuration
            .gaps()
            .any(|gap| matches!(gap.cause, Secret | SyntaxErrors | NotAnalyzed | Limit))
        && !survey.used.keys().any(is_secret_script)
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
    // Without a main file nothing is read, and so nothing is hidden.
    if !has_main_file(&server.after) && !has_main_file(&manager.after) {
        return Vec::new();
    }

    let mut new = unused(&server.after, &manager.after);
    let is_certain = has_main_file(&server.after)
        && sees_everything(&server.after)
        && sees_everything(&manager.after);
    let is_notable = |file: &UnusedFile<'_>| {
        is_certain
            && file.is_notable()
            && (file_name(file.path) != CLUSTER_FILE || server.old_site.is_read(file.path))
    };
    new.retain(|file| file.unexpectedly_hidden_by().is_some() || is_notable(file));
    if new.is_empty() {
        return Vec::new();
    }

    let old = unused(server.before(), manager.before());
    let state = |file: &UnusedFile<'s>| (file.path, file.unexpectedly_hidden_by().is_some());
    let old: HashSet<_> = old.iter().map(state).collect();
    new.retain(|file| !old.contains(&state(file)));

    let hidden = new.iter().filter_map(hidden_warning).take(MAX_REPORTED);
    let unread = new.iter().filter(|file| file.hidden_by.is_none()).map(unread_note);
    hidden.chain(unread.take(MAX_NOTES)).collect()
}

/// Notes the new files in the directory of a node that is not known, which is usually a misspelled name.
pub(super) fn check_node_directories(server: &Change<'_>) -> Vec<FileDiagnostic> {
    let configuration = server.after.configuration;
    let nodes = configuration.nodes();
    // Until a node has reported, every name is as likely as any other.
    if nodes.known().is_empty() {
        return Vec::new();
    }
    let mut notes = Vec::new();
    for (path, readers) in configuration.files() {
        let name = top_directory(path);
        let is_for_unknown_node = !readers.is_empty()
            && readers.iter().all(|node| nodes[node].is_assumed && nodes[node].name == name);
        if is_for_unknown_node && notes.len() < MAX_NOTES && !server.old_site.is_read(path) {
            notes.push(Origin::whole(path).report(
                Severity::Note,
                Code::UnreadFile,
                &format!("no node reads this file, because this subcluster has no mail server named {name}"),
                "to list the nodes, run `eccfg nodes`",
            ));
        }
    }
    notes
}

fn hidden_warning(file: &UnusedFile<'_>) -> Option<FileDiagnostic> {
    let by = file.unexpectedly_hidden_by()?;
    let message = format!("file is never read, because {by} is found first");
    let help = if is_global(by) {
        "`global` is searched before the node's directory and `default`; rename or remove one of \
         the two"
    } else {
        "the directory of the including file is searched first; include this file from an \
         ecelerity.conf in its own directory, or remove it"
    };
    Some(Origin::whole(file.path).warn(Code::HiddenFile, &message, help))
}

fn unread_note(file: &UnusedFile<'_>) -> FileDiagnostic {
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
}
