//! What the shell offers at the Tab key: the words of the command line, and the revisions, files, subclusters
//! and nodes that there are.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::{env, fs};

use clap::{Arg, Command};
use clap_complete::engine::{ArgValueCompleter, CompletionCandidate};
use clap_complete::env::CompleteEnv;
use ecconfigd_base::print::printable;

use super::args::GlobalOptions;
use crate::Error;
use crate::connection::best_effort::{nodes_at_server, subclusters_at_server};
use crate::history::{History, decode};
use crate::login::privileges::become_service_user_to_look;
use crate::session::Session;

/// The variable with which the shell asks. Its value is the name of the shell.
pub const VARIABLE: &str = "ECCFG_COMPLETE";

/// How many revisions are offered: older ones are rarely meant.
const MAX_REVISIONS: usize = 30;

/// Answers the shell, if it asks how a command line can go on. Returns whether it has asked.
pub fn answer_shell() -> clap::error::Result<bool> {
    let directory = env::current_dir().ok();
    let shell = CompleteEnv::with_factory(|| with_values(crate::command())).var(VARIABLE);
    shell.try_complete(env::args_os(), directory.as_deref())
}

/// Adds what the values of the arguments can be.
fn with_values(command: Command) -> Command {
    let is_copy = command.get_name() == "copy";
    let with_value = |argument: Arg| {
        let values: fn(&OsStr) -> Vec<CompletionCandidate> = match argument.get_id().as_str() {
            "revision" | "change" => |typed| offered(typed, revisions),
            "cluster" | "clustername" => |typed| offered(typed, subclusters),
            "source" | "destination" if is_copy => |typed| offered(typed, subclusters),
            "file" | "files" | "directory" | "source" | "destination" => files,
            "node" => |typed| offered(typed, nodes),
            "wanted" => |typed| {
                let mut all = offered(typed, nodes);
                all.extend(offered(typed, subclusters));
                all
            },
            _ => return argument,
        };
        argument.add(ArgValueCompleter::new(values))
    };
    command.mut_args(with_value).mut_subcommands(with_values)
}

/// A value, and what is said about it.
type Offer = (String, Option<String>);

/// The values that begin with what was typed. If they cannot be found out, there are none.
fn offered(
    typed: &OsStr,
    values: fn(&Session) -> Result<Vec<Offer>, Error>,
) -> Vec<CompletionCandidate> {
    let typed = typed.to_string_lossy();
    let values = session().and_then(|session| values(&session)).unwrap_or_default();
    let values = values.into_iter().filter(|(value, _)| value.starts_with(&*typed));
    values
        .map(|(value, about)| CompletionCandidate::new(value).help(about.map(Into::into)))
        .collect()
}

/// A session in the installation that the typed words name.
fn session() -> Result<Session, Error> {
    ecconfigd_git::libgit2::configure()?;
    let words: Vec<OsString> = env::args_os().collect();
    let value_of = |option: &str| {
        let position = words.iter().position(|word| word == option)?;
        words.get(position + 1).map(PathBuf::from)
    };
    let (root, working_copy) = (value_of("--root"), value_of("--wc"));
    let username = value_of("--username").or_else(|| value_of("-u"));
    let username = username.map(|name| name.to_string_lossy().into_owned());
    let options =
        GlobalOptions { quiet: true, root, working_copy, username, ..GlobalOptions::default() };
    let session = Session::new(options)?;
    become_service_user_to_look(&session.layout)?;
    Ok(session)
}

fn revisions(session: &Session) -> Result<Vec<Offer>, Error> {
    let working_copy = session.working_copy()?;
    let history = History::of(&working_copy, &working_copy.checkouts[0])?;
    let numbers = (1..=history.newest()).rev().take(MAX_REVISIONS);
    let offer = |number| {
        let commit = history.revision(number)?.commit;
        let message = decode(&commit, commit.message_bytes());
        let subject = message.lines().next().unwrap_or_default();
        Ok((number.to_string(), Some(printable(subject.as_bytes()).to_string())))
    };
    numbers.map(offer).collect()
}

fn subclusters(session: &Session) -> Result<Vec<Offer>, Error> {
    let working_copy = session.working_copy()?;
    let own = || working_copy.subclusters().into_iter().map(str::to_owned).collect();
    let names: Vec<String> = subclusters_at_server(session, &working_copy).unwrap_or_else(own);
    Ok(names.into_iter().map(|name| (name, None)).collect())
}

fn nodes(session: &Session) -> Result<Vec<Offer>, Error> {
    let names = nodes_at_server(session, &session.working_copy()?).unwrap_or_default();
    Ok(names.into_iter().map(|name| (name, None)).collect())
}

/// Files and directories of the working copy, named as from its root or from the current directory.
fn files(typed: &OsStr) -> Vec<CompletionCandidate> {
    let Ok(tree) = session().and_then(|session| Ok(session.paths()?.tree)) else {
        return Vec::new();
    };
    let typed = typed.to_string_lossy();
    let directory = typed.rfind('/').map_or("", |end| &typed[..=end]);
    let here = env::current_dir().ok().filter(|here| here.starts_with(&tree) && *here != tree);
    let places = [Some(tree), here].into_iter().flatten();
    let names = places.flat_map(|place| names_in(&place.join(directory)));
    // The shell takes what is offered as it is, and would execute what is in it.
    let names = names.filter(|name| name.chars().all(is_harmless));
    let paths = names.map(|name| format!("{directory}{name}"));
    paths.filter(|path| path.starts_with(&*typed)).map(CompletionCandidate::new).collect()
}

/// Whether no shell gives this character a meaning.
fn is_harmless(c: char) -> bool {
    c.is_alphanumeric() || "._-+,:@%/".contains(c)
}

/// The names in a directory, with a slash behind those of directories.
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
