//! `eccfg cherry-pick`: commits the changes of another subcluster's revision, and pulls the result.

use ecconfigd_agent::fetch_newest;
use ecconfigd_api::ErrorCode;
use ecconfigd_base::json;
use ecconfigd_base::print::printable_truncated_list;
use ecconfigd_client as client;
use ecconfigd_client::Remote;
use ecconfigd_git::merge::revision::{
    CherryPick, PickSide, origin_of, origin_trailer, with_origin,
};
use ecconfigd_worktree::{BOOT, Checkout, GLOBAL, WorkingCopy, WorkingCopyLock, revisions};
use git2::{Oid, Repository};

use super::{
    FetchedRevision, FileChanges, ScratchRepository, ensure_same_kind, repository_path,
    same_secrets,
};
use crate::Error;
use crate::cli::args::CherryPickOptions;
use crate::cli::paths::{is_within, shell_quoted};
use crate::commands::change::commit::print_effective_changes;
use crate::commands::change::rollback::{
    ensure_at_newest, ensure_no_local_conflicts, print_conflicts, pull_new_revision,
};
use crate::commands::rollout::wait_for_commit;
use crate::commands::secret::{current_recipient, encrypt};
use crate::commands::setup::checkout::create_temporary_if_needed;
use crate::commit::next_step::print_next_steps;
use crate::commit::{NewCommit, create_commit, print_commit, print_revision, push_commit};
use crate::history::reversal::summary;
use crate::history::{History, decode, is_revision};
use crate::login::LoginAs;
use crate::output::diagnostics::print_diagnostics;
use crate::output::{changes, require_confirmation};
use crate::session::{Session, only_on_node};
use crate::validate::Comparison;

/// How many of the target's revisions are searched for an earlier cherry-pick.
const MAX_SEARCHED: usize = 1000;
/// How many of the source's revisions are listed if none is named.
const MAX_LISTED: usize = 10;

/// What the command line selects.
#[derive(Debug, PartialEq, Eq)]
struct PickArguments<'a> {
    source: &'a str,
    revision: Option<&'a str>,
    paths: &'a [String],
}

impl<'a> PickArguments<'a> {
    /// Accepts `staging:12`, `staging:r12`, `staging@12`, `staging/12`, `staging 12` and `12 --from staging`.
    fn parse(first: &'a str, rest: &'a [String], from: Option<&'a str>) -> Result<Self, Error> {
        let (source, revision, paths) = match (from, first.split_once([':', '@', '/', '#']), rest) {
            (Some(source), ..) => (source, Some(first), rest),
            (None, Some((source, revision)), _) if !is_revision(first) => {
                (source, Some(revision), rest)
            }
            (None, None, [next, paths @ ..]) if is_revision(next) && !is_revision(first) => {
                (first, Some(next.as_str()), paths)
            }
            _ if is_revision(first) => {
                return Err(Error::usage(
                    format!("revision {first} needs the name of its subcluster"),
                    [&format!("for example, run `eccfg cherry-pick staging:{first}`")],
                ));
            }
            _ => (first, None, rest),
        };
        let revision = revision.filter(|revision| !revision.is_empty());
        if revision.is_some_and(|it| {
            !it.starts_with('{') && (it.contains([':', ',', '-']) || it.contains(".."))
        }) || paths.iter().any(|path| path.starts_with(&format!("{source}:")))
        {
            return Err(Error::usage(
                "cherry-pick applies one revision at a time",
                [&format!("to copy all files, run `eccfg subcluster copy {source} DESTINATION`")],
            ));
        }
        Ok(Self { source, revision, paths })
    }
}

pub fn run(session: &Session, options: &CherryPickOptions) -> Result<(), Error> {
    let PickArguments { source, revision, paths } =
        PickArguments::parse(&options.revision, &options.paths, options.from.as_deref())?;
    let (mut remote, heads) = session.connect_to_any(LoginAs::Caller)?;
    let own = session.subcluster_or_own(None)?;
    if source != GLOBAL || session.options.subcluster.is_some() {
        ensure_same_kind(source, &own)?;
    }
    create_temporary_if_needed(session)?;
    let is_temporary = session.temporary_checkout.get().is_some();
    if options.manual && is_temporary {
        let hint = format!("run `eccfg checkout {own}`, then repeat the command in that directory");
        return Err(Error::usage(format!("--manual requires a working copy of {own}"), [&hint]));
    }
    let (lock, working_copy) = session.lock_working_copy()?;
    working_copy.ensure_no_conflicts()?;
    let mut commits = fetch_newest(session.agent(), &mut remote, &working_copy)?;
    let number = if source == GLOBAL { working_copy.checkouts.len() - 1 } else { 0 };
    let (checkout, onto) = (&working_copy.checkouts[number], commits[number]);
    let (target, repository) = (checkout.subcluster.as_str(), &checkout.repository);

    let mut scratch = ScratchRepository::new()?;
    scratch.borrow_commit(checkout, onto)?;
    let picked =
        scratch.fetch(session, &mut remote, &heads, (source, revision.unwrap_or("HEAD")))?;
    if revision.is_none() {
        return Err(list_revisions(session, scratch.repository(), picked, target));
    }
    let origin = format!("{source}:{}", picked.number);
    json::set("from", serde_json::json!({ "subcluster": source, "revision": picked.number }));
    if options.dry_run {
        checkout.keep_new_objects_in_memory()?;
    }
    let mut pick = read_changes(&mut remote, &scratch, picked, (checkout, onto), paths)?;
    let commit = scratch.repository().find_commit(picked.commit)?;
    let original = decode(&commit, commit.message_bytes());
    let text = options.message.as_deref().unwrap_or(&original);
    let earlier = find_earlier_pick(repository, onto, &origin)?;
    let merged = pick.merge(repository)?;

    if !merged.conflicts.is_empty() && !options.manual {
        print_conflicts(session, &merged.conflicts);
        merged
            .conflicts
            .iter()
            .for_each(|it| json::push("conflicts", String::from_utf8_lossy(it.path())));
        return Err(conflict(&origin, target, earlier, paths, is_temporary));
    }
    if !merged.conflicts.is_empty() {
        ensure_at_newest(&working_copy, &commits)?;
        reencrypt(&mut remote, &mut pick, picked, checkout)?;
        let trees = pick.trees(repository)?;
        let subject = text.trim_start().lines().next().unwrap_or_default();
        let message = format!("{subject} ({})", origin_trailer(source, picked.number));
        return merge_on_disk(session, &lock, working_copy, (number, trees), &message);
    }
    if merged.files == pick.onto {
        drop(lock);
        let when = earlier.map(|earlier| format!(" as revision {earlier}")).unwrap_or_default();
        session.output.info(format_args!(
            "{origin} is already applied to {target}{when}. Nothing to commit."
        ));
        if source == target {
            session.output.note("to apply it to another subcluster, add `--subcluster NAME`");
        }
        // An earlier attempt may have committed it and timed out while waiting.
        return wait_for_commit(session, &options.wait, &[]);
    }
    // Do not block other commands while waiting for confirmation.
    drop(lock);

    let is_optional = options.yes && !options.dry_run;
    if !(is_optional && session.output.is_quiet) {
        let revision = History::at_head(scratch.repository(), picked.commit)?.find("HEAD")?;
        session
            .output
            .print(format_args!("Revision of {source} to apply:\n    {}", summary(&revision)));
    }
    let changes = FileChanges { checkout, before: &pick.onto, after: &merged.files };
    changes.preview(session, target, is_optional)?;
    if let Some(earlier) = earlier {
        session
            .output
            .warn(format_args!("revision {earlier} of {target} was already picked from {origin}"));
    }
    validate(session, &working_copy, &commits, &changes, options)?;
    if options.dry_run {
        session.output.info("Dry run: nothing was committed.");
        return Ok(());
    }
    require_confirmation(session, options.yes, format_args!("Commit these changes to {target}?"))?;

    reencrypt(&mut remote, &mut pick, picked, checkout)?;
    let message = &with_origin(text, source, picked.number, picked.commit);
    let new = NewCommit { checkout, branch: BOOT, message };
    commits[number] = create_commit(session, &new, Some(onto), &pick.merge(repository)?.files)?;
    let (lock, current) = session.lock_working_copy()?;
    ensure_no_local_conflicts(session, &current, &commits, "cherry-pick")?;
    drop(lock);
    let revision = push(session, remote, &new, [onto, commits[number]], options)?;
    if !is_temporary {
        pull_new_revision(session)?;
    }
    wait_for_commit(
        session,
        &options.wait,
        &Vec::from_iter(revision.map(|it| (target.to_owned(), it))),
    )
}

/// Reads the revision's changes to `paths`, and copies their blobs into the target's repository.
fn read_changes(
    remote: &mut Remote,
    scratch: &ScratchRepository,
    picked: FetchedRevision<'_>,
    (checkout, onto): (&Checkout, Oid),
    paths: &[String],
) -> Result<CherryPick, Error> {
    let (source, target) = (picked.subcluster, checkout.subcluster.as_str());
    let selected = Vec::from_iter(paths.iter().map(|path| repository_path(path.as_bytes())));
    let is_selected = |file: &[u8]| {
        let plain = ecconfigd_base::secret_path::decrypted(file);
        selected.is_empty() || selected.iter().any(|it| is_within(file, it) || plain == Some(it))
    };
    let locate = |side| match side {
        PickSide::Source(commit) => (source, commit),
        PickSide::Target(commit) => (target, commit),
    };
    let same = |sides: [PickSide; 2]| same_secrets(remote, sides.map(locate));
    let parent = scratch.repository().find_commit(picked.commit)?.parent_ids().next();
    let commits = [parent.unwrap_or(Oid::ZERO_SHA1).into(), picked.commit.into()];
    let pick = CherryPick::new(scratch.repository(), commits, onto, is_selected, same);
    let pick = pick?.map_err(|error| match error {
        Error::Remote(ref denied) if denied.code() == ErrorCode::Forbidden => {
            let origin = format!("{source}:{}", picked.number);
            let hints = vec![
                format!("{origin} changes secrets; ask an administrator who may show them in {source} and {target}"),
                format!("to apply only its other files, run `eccfg cherry-pick {origin} FILE...`"),
            ];
            Error::WithHints { error: Box::new(error), hints }
        }
        error => error,
    })?;
    if pick.is_empty() && !selected.is_empty() {
        let (number, paths) = (picked.number, printable_truncated_list(&selected, MAX_LISTED));
        return Err(Error::refused(
            format!("{source}:{number} does not change {paths}"),
            [
                &format!("to apply all its changes, run `eccfg cherry-pick {source}:{number}`"),
                "to choose the subcluster that gets them, add `--subcluster NAME`",
            ],
        ));
    }
    for id in pick.blobs() {
        checkout.repository.blob(scratch.repository().find_blob(id)?.content())?;
    }
    Ok(pick)
}

/// Encrypts the new secrets for the target. The server authorizes and audits the reading as for `eccfg secret show`.
fn reencrypt(
    remote: &mut Remote,
    pick: &mut CherryPick,
    picked: FetchedRevision<'_>,
    target: &Checkout,
) -> Result<(), Error> {
    let names = pick.foreign_secrets();
    if names.is_empty() || remote.secret_keys(picked.subcluster)?.is_empty() {
        return Ok(());
    }
    let recipient = current_recipient(remote, &target.subcluster)?;
    remote.fetch_secrets(picked.subcluster, picked.commit.into(), &names, |index, plaintext| {
        let ciphertext = encrypt(&recipient, names[index].as_bytes(), &plaintext)?;
        pick.set_secret(&names[index], target.repository.blob(ciphertext.as_bytes())?);
        Ok::<_, Error>(())
    })?;
    Ok(())
}

/// Prints the diagnostics for the change to the newest `commits`, and fails if the server would reject it.
fn validate(
    session: &Session,
    working_copy: &WorkingCopy,
    commits: &[Oid],
    changes: &FileChanges<'_>,
    options: &CherryPickOptions,
) -> Result<(), Error> {
    let mut differences = Vec::new();
    for (checkout, &commit) in working_copy.checkouts.iter().zip(commits) {
        let before = checkout.files(Some(commit))?;
        let is_changed = checkout.subcluster == changes.checkout.subcluster;
        let after = if is_changed { changes.after } else { &before }.clone();
        differences.push((checkout, before, after));
    }
    let comparison = Comparison::of_files(working_copy, differences)?;
    let report = comparison.validate_change()?;
    print_diagnostics(session, &comparison, &report);
    if report.has_errors() && options.deploy.force_invalid.is_none() {
        return Err(Error::InvalidCommit);
    }
    print_effective_changes(session, &comparison);
    Ok(())
}

/// Pushes the commit, prints the result, and returns the new revision.
fn push(
    session: &Session,
    mut remote: Remote,
    new: &NewCommit<'_>,
    [parent, commit]: [Oid; 2],
    options: &CherryPickOptions,
) -> Result<Option<u64>, Error> {
    remote.push_options = options.deploy.push_options();
    let pushed = push_commit(session, &mut remote, new, Some(parent), commit).map_err(|error| match error {
        Error::Proposed { proposals, .. } => {
            Error::Proposed { proposals, options: options.deploy.to_arguments() }
        }
        Error::Remote(client::Error::Stale { subcluster }) => Error::refused(
            format!("cannot cherry-pick: {subcluster} has just received a new revision\nnote: nothing was committed"),
            ["run the command again to see what it would change now"],
        ),
        error => error,
    })?;
    match pushed.revision {
        Some(revision) => print_revision(session.output, new.checkout, revision),
        None => print_commit(session.output, commit),
    }
    print_next_steps(session);
    Ok(pushed.revision)
}

/// The number of the newest revision whose message names this origin.
fn find_earlier_pick(
    repository: &Repository,
    newest: Oid,
    origin: &str,
) -> Result<Option<usize>, Error> {
    let all = revisions(repository, newest)?;
    for (number, &id) in (1..=all.len()).rev().zip(&all).take(MAX_SEARCHED) {
        let commit = repository.find_commit(id)?;
        if origin_of(&decode(&commit, commit.message_bytes())) == Some(origin) {
            return Ok(Some(number));
        }
    }
    Ok(None)
}

/// Prints the latest revisions of the source, and returns the error that asks for one.
fn list_revisions(
    session: &Session,
    repository: &Repository,
    newest: FetchedRevision<'_>,
    target: &str,
) -> Error {
    let FetchedRevision { subcluster: source, number, commit } = newest;
    let lines = History::at_head(repository, commit).and_then(|history| {
        let numbers = (1..=history.newest()).rev().take(MAX_LISTED);
        numbers.map(|it| Ok(format!("\n  {}", summary(&history.revision(it)?)))).collect()
    });
    let lines: String = match lines {
        Ok(lines) => lines,
        Err(error) => return error,
    };
    let option = session.options.subcluster.as_ref().map(|name| format!(" --subcluster {name}"));
    let option = option.unwrap_or_default();
    Error::usage(
        format!("no revision of {source} was given; these are its latest{lines}"),
        [
            &format!(
                "to apply the latest to {target}, run `eccfg cherry-pick {source}:{number}{option}`"
            ),
            &format!("to see all differences, run `eccfg diff {target}:HEAD {source}:HEAD`"),
        ],
    )
}

fn conflict(
    origin: &str,
    target: &str,
    earlier: Option<usize>,
    paths: &[String],
    is_temporary: bool,
) -> Error {
    let earlier =
        earlier.map(|it| format!("\nnote: revision {it} of {target} was already picked from it"));
    let paths: String =
        paths.iter().map(|it| format!(" {}", shell_quoted(it.as_bytes()))).collect();
    let manual = format!("`eccfg cherry-pick --manual {origin}{paths}`");
    let manual = match is_temporary {
        true => {
            format!("to resolve them manually, run `eccfg checkout {target}`, and there {manual}")
        }
        false => format!("to resolve the conflicts manually, run {manual}"),
    };
    Error::refused(
        format!(
            "cannot cherry-pick {origin}: the files marked C are different in {target}{}\n\
             note: nothing was changed",
            earlier.unwrap_or_default()
        ),
        [
            &manual,
            &format!("to apply only some of its files, run `eccfg cherry-pick {origin} FILE...`"),
        ],
    )
}

/// Merges the change into the working copy only, so that the user can resolve the conflicts. Always fails.
fn merge_on_disk(
    session: &Session,
    lock: &WorkingCopyLock,
    mut working_copy: WorkingCopy,
    (number, trees): (usize, [Oid; 2]),
    message: &str,
) -> Result<(), Error> {
    let updated = working_copy.updater(lock).merge_change(number, trees)?;
    json::changed(true);
    changes::print_files(session.output, &updated);
    print_conflicts(session, &updated.conflicts);
    let message = shell_quoted(message.as_bytes());
    let reload =
        only_on_node(session, ", and the mail server was not reloaded").unwrap_or_default();
    Err(Error::refused(
        format!("the files marked C have conflicts\nnote: nothing was committed{reload}"),
        [&format!("edit the files, then run `eccfg resolve` and `eccfg commit -m {message}`")],
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn revision_has_many_spellings() {
        let parse = |line: &str, from| {
            let words = Vec::from_iter(line.split(' ').map(str::to_owned));
            let found = PickArguments::parse(&words[0], &words[1..], from).ok()?;
            Some(format!(
                "{} {} {}",
                found.source,
                found.revision.unwrap_or("-"),
                found.paths.len()
            ))
        };
        for line in ["staging:12", "staging@12", "staging/12", "staging 12"] {
            assert_eq!(parse(line, None).unwrap(), "staging 12 0", "{line}");
        }
        assert_eq!(parse("12 default", Some("staging")).unwrap(), "staging 12 1");
        assert_eq!(parse("staging:", None).unwrap(), "staging - 0");
        for line in ["12", "r12", "3:5", "staging:3:5", "staging:3..5", "staging:3 staging:5"] {
            assert_eq!(parse(line, None), None, "{line}");
        }
    }
}
