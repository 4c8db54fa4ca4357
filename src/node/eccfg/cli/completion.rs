//! Shell completion of commands, options, revisions, files, subclusters and nodes.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::{env, fs};

use clap::{Arg, Command};
use clap_complete::engine::{ArgValueCompleter, CompletionCandidate};
use clap_complete::env::CompleteEnv;
use ecconfigd_base::print::printable;

use super::args::GlobalOptions;
use super::requirement::Requirement;
use crate::Error;
use crate::connection::best_effort::{try_node_names, try_subcluster_names};
use crate::history::{History, decode};
use crate::login::privileges::drop_privileges_read_only;
use crate::session::Session;

/// The shell sets this variable to its own name to request completions.
pub const VARIABLE: &str = "ECCFG_COMPLETE";

/// Maximum number of revisions to offer. Older ones are rarely needed.
const MAX_REVISIONS: usize = 30;

/// Prints completions if the shell requested them, and returns whether it did.
pub fn complete_if_requested() -> clap::error::Result<bool> {
    let directory = env::current_dir().ok();
    let shell = CompleteEnv::with_factory(|| with_completers(crate::command())).var(VARIABLE);
    shell.try_complete(env::args_os(), directory.as_deref())
}

/// Attaches a completer to each argument that names a revision, file, subcluster or node.
fn with_completers(command: Command) -> Command {
    let is_copy = command.get_name() == "copy";
    let with_completer = |argument: Arg| {
        let values: fn(&OsStr) -> Vec<CompletionCandidate> = match argument.get_id().as_str() {
            "revision" | "change" => |typed| candidates(typed, revisions),
            "cluster" | "clustername" => |typed| candidates(typed, subclusters),
            "source" | "destination" if is_copy => |typed| candidates(typed, subclusters),
            "file" | "files" | "directory" | "source" | "destination" => files,
            "node" => |typed| candidates(typed, nodes),
            // This argument names either a node or a subcluster.
            "wanted" => |typed| {
                let mut all = candidates(typed, nodes);
                all.extend(candidates(typed, subclusters));
                all
            },
            _ => return argument,
        };
        argument.add(ArgValueCompleter::new(values))
    };
    command.mut_args(with_completer).mut_subcommands(with_completers)
}

/// A value and its description.
type Candidate = (String, Option<String>);

/// The values that start with `typed`. Errors result in no candidates.
fn candidates(
    typed: &OsStr,
    values: fn(&Session) -> Result<Vec<Candidate>, Error>,
) -> Vec<CompletionCandidate> {
    let typed = typed.to_string_lossy();
    let values = session().and_then(|session| values(&session)).unwrap_or_default();
    let values = values.into_iter().filter(|(value, _)| value.starts_with(&*typed));
    values
        .map(|(value, about)| CompletionCandidate::new(value).help(about.map(Into::into)))
        .collect()
}

/// Creates a session from the options typed so far.
fn session() -> Result<Session, Error> {
    ecconfigd_git::libgit2::configure()?;
    let words: Vec<OsString> = env::args_os().collect();
    let value_of = |option: &str| {
        let position = words.iter().position(|word| word == option)?;
        words.get(position + 1).map(PathBuf::from)
    };
    let root = value_of("--root");
    let working_copy = value_of("--wc");
    let username = value_of("--username").or_else(|| value_of("-u"));
    let username = username.map(|name| name.to_string_lossy().into_owned());
    let options =
        GlobalOptions { quiet: true, root, working_copy, username, ..GlobalOptions::default() };
    let session = crate::session::for_command(options, Requirement::History)?;
    drop_privileges_read_only(&session.layout)?;
    Ok(session)
}

/// The newest revision numbers of the working copy's own subcluster, each with its subject.
fn revisions(session: &Session) -> Result<Vec<Candidate>, Error> {
    let working_copy = session.working_copy()?;
    let history = History::of(&working_copy, working_copy.own_checkout())?;
    let numbers = (1..=history.newest()).rev().take(MAX_REVISIONS);
    let candidate = |number| {
        let commit = history.revision(number)?.commit;
        let message = decode(&commit, commit.message_bytes());
        let subject = message.lines().next().unwrap_or_default();
        Ok((number.to_string(), Some(printable(subject.as_bytes()).to_string())))
    };
    numbers.map(candidate).collect()
}

fn subclusters(session: &Session) -> Result<Vec<Candidate>, Error> {
    let working_copy = session.working_copy_for_names()?;
    let own = || working_copy.subclusters().into_iter().map(str::to_owned).collect();
    let names: Vec<String> = try_subcluster_names(session, &working_copy).unwrap_or_else(own);
    Ok(names.into_iter().map(|name| (name, None)).collect())
}

fn nodes(session: &Session) -> Result<Vec<Candidate>, Error> {
    let names = try_node_names(session, &session.working_copy_for_names()?).unwrap_or_default();
    Ok(names.into_iter().map(|name| (name, None)).collect())
}

/// Paths in the working copy, relative to its root or to the current directory.
fn files(typed: &OsStr) -> Vec<CompletionCandidate> {
    let Ok(tree) = session().and_then(|session| Ok(session.paths()?.tree)) else {
        return Vec::new();
    };
    let typed = typed.to_string_lossy();
    let directory = typed.rfind('/').map_or("", |end| &typed[..=end]);
    let here = env::current_dir().ok().filter(|here| here.starts_with(&tree) && *here != tree);
    let bases = [Some(tree), here].into_iter().flatten();
    let names = bases.flat_map(|base| names_in(&base.join(directory)));
    // The shell inserts candidates unquoted, so a file name could otherwise run a command.
    let names = names.filter(|name| name.chars().all(is_shell_safe));
    let paths = names.map(|name| format!("{directory}{name}"));
    paths.filter(|path| path.starts_with(&*typed)).map(CompletionCandidate::new).collect()
}

fn is_shell_safe(character: char) -> bool {
    character.is_alphanumeric() || "._-+,:@%/".contains(character)
}

/// The entries of a directory. Subdirectories have a trailing slash.
fn names_in(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let mut names: Vec<String> = entries
        .filter(|entry| entry.file_name() != ".git")
        .map(|entry| {
            let end = if entry.path().is_dir() { "/" } else { "" };
            format!("{}{end}", entry.file_name().to_string_lossy())
        })
        .collect();
    names.sort();
    names
}
