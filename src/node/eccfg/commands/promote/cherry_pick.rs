//! `eccfg cherry-pick`: commits a change of another subcluster, and pulls the result.

use std::ops::ControlFlow;

use ecconfigd_agent::fetch_newest;
use ecconfigd_api::output::ChangeFlag;
use ecconfigd_api::{ChangeSelector, ErrorCode, SelectedSpan};
use ecconfigd_base::message::{Message, ToMessage};
use ecconfigd_base::print::printable_truncated_list;
use ecconfigd_client::Remote;
use ecconfigd_git::merge::revision::{
    CherryPick, PickSide, origin_of, origin_trailer, with_origin,
};
use ecconfigd_worktree::{Checkout, GLOBAL, TreeChange, TreeFiles, WorkingCopy, revisions};
use git2::{Oid, Repository};

use super::{
    FetchedRevision, ScratchRepository, ensure_same_kind, repository_path, same_secrets,
    warn_if_stopped,
};
use crate::Error;
use crate::cli::args::CherryPickOptions;
use crate::cli::paths::{is_within, shell_quoted};
use crate::commands::change::rollback::{
    ensure_at_newest, merge_on_disk, prepare_checkout, print_conflicts, pull_result,
};
use crate::commands::secret::{current_recipient, encrypt};
use crate::commit::draft::{ChangeRecipe, outdated};
use crate::commit::review::{DraftValidation, ReviewRequest};
use crate::commit::submission::CommitSubmission;
use crate::commit::undo::request_selection;
use crate::commit::{NewRevisions, PushOutcome, Submitter, finish};
use crate::history::reversal::summary;
use crate::history::{History, date_of, decode, is_revision, request_accepted};
use crate::login::LoginAs;
use crate::outcome::Completion;
use crate::session::Session;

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
        let is_range_or_list = revision.is_some_and(|text| {
            date_of(text).is_none() && (text.contains([':', ',', '-']) || text.contains(".."))
        });
        let has_second_revision = paths.iter().any(|path| path.starts_with(&format!("{source}:")));
        if is_range_or_list || has_second_revision {
            return Err(Error::usage(
                "cherry-pick applies one revision at a time",
                [&format!("to copy all files, run `eccfg subcluster copy {source} DESTINATION`")],
            ));
        }
        Ok(Self { source, revision, paths })
    }
}

/// Merges the change into the target's latest revision and commits the result. Conflicts fail the command, and
/// `--manual` also writes them to the working copy.
pub fn run(
    session: &mut Session,
    options: &CherryPickOptions,
    submission: &mut CommitSubmission,
) -> Result<Completion, Error> {
    let PickArguments { source, revision, paths } =
        PickArguments::parse(&options.revision, &options.paths, options.from.as_deref())?;
    let (mut remote, heads) = session.connect_to_any(LoginAs::Caller)?;
    let own = session.subcluster_or_own(None)?;
    // A revision of `global` is applied to `global`, unless `--subcluster` names another target.
    if source != GLOBAL || session.options.subcluster.is_some() {
        ensure_same_kind(source, &own)?;
    }

    prepare_checkout(session, options.manual)?;
    let is_temporary = session.temporary_checkout.is_some();
    let (lock, working_copy) = session.lock_working_copy()?;
    working_copy.ensure_no_conflicts()?;
    let commits = fetch_newest(session.agent(), &mut remote, &working_copy)?;
    let index = if source == GLOBAL { working_copy.checkouts.len() - 1 } else { 0 };
    let checkout = &working_copy.checkouts[index];
    let onto = commits[index];
    let target = checkout.subcluster.as_str();
    let repository = &checkout.repository;

    let mut scratch = ScratchRepository::new()?;
    scratch.borrow_commit(checkout, onto)?;
    let newest = scratch.fetch(session, &mut remote, &heads, source, "HEAD")?;
    let accepted = request_accepted(&mut remote, source)?;
    let history = History::at_head(scratch.repository(), newest.commit)?.dated(&accepted);
    let Some(revision) = revision else {
        return Err(missing_revision_error(session, &history, newest, target));
    };
    let named = FetchedRevision::found(source, history.find_change(revision))?;
    let change = whole_change(&mut remote, named, paths)?;
    let picked = FetchedRevision { number: change.last, commit: change.commit.into(), ..named };
    let origin = picked.to_string();
    submission.result.from = Some(picked.to_api());

    let submit = &options.submit;
    if submit.dry_run {
        checkout.keep_new_objects_in_memory()?;
    }
    let mut pick = read_changes(&mut remote, &scratch, source, change, checkout, onto, paths)?;
    let commit = scratch.repository().find_commit(picked.commit)?;
    let original = decode(&commit, commit.message_bytes());
    let text = submit.message.as_deref().unwrap_or(&original);
    let earlier = find_earlier_pick(repository, onto, &origin)?;
    let merged = pick.merge(repository)?;

    if !merged.conflicts.is_empty() && !options.manual {
        print_conflicts(session, &merged.conflicts);
        for conflict in &merged.conflicts {
            submission.result.conflicts.push(String::from_utf8_lossy(conflict.path()).into_owned());
        }
        return Err(conflict_error(&origin, target, earlier, paths, is_temporary));
    }
    if !merged.conflicts.is_empty() {
        ensure_at_newest(&working_copy, &commits)?;
        reencrypt(&mut remote, &mut pick, picked, checkout, &mut submission.result.local.changed)?;
        let [from, to] = pick.trees(repository)?;
        let command = commit_command(text, picked);
        let change = TreeChange { checkout: index, from, to };
        return merge_on_disk(
            session,
            &lock,
            working_copy,
            &[change],
            &command,
            &mut submission.result.local,
        );
    }
    if merged.files == pick.onto {
        drop(lock);
        print_already_applied(session, picked, target, earlier);
        // An earlier attempt may have committed it and timed out while waiting.
        return finish(session, &submit.wait, &NewRevisions::default());
    }

    let is_confirmed = submit.yes && !submit.dry_run;
    if !(is_confirmed && session.output.is_quiet) {
        print_revisions(session, &history, source, change)?;
    }
    if let Some(earlier) = earlier {
        session
            .output
            .warn(format_args!("revision {earlier} of {target} was already picked from {origin}"));
    }
    warn_if_stopped(&mut remote, source, change.last)?;

    let submitter = Submitter::new(session, submit, remote, lock, submission);
    let clean = CleanPick { pick, picked, checkout, files: merged.files, text };
    let committed = match review_and_push(submitter, &working_copy, clean)? {
        ControlFlow::Continue(committed) => committed,
        ControlFlow::Break(completion) => return Ok(completion),
    };
    pull_result(session, true, &mut submission.result.local)?;
    finish(session, &submit.wait, &committed)
}

/// A cherry-pick that has merged without conflicts.
struct CleanPick<'a> {
    pick: CherryPick,
    picked: FetchedRevision<'a>,
    /// The target.
    checkout: &'a Checkout,
    /// The result of the merge. Its new secrets are still encrypted for the source.
    files: TreeFiles,
    /// The commit message, without the origin.
    text: &'a str,
}

/// Has the user confirm the change, and pushes it. Breaks if the command ends without a commit, as it does after a dry
/// run or a proposal.
fn review_and_push(
    mut submitter: Submitter<'_>,
    working_copy: &WorkingCopy,
    clean: CleanPick<'_>,
) -> Result<ControlFlow<Completion, NewRevisions>, Error> {
    let CleanPick { mut pick, picked, checkout, files, text } = clean;
    let target = checkout.subcluster.as_str();
    let reviewed = pick.onto.clone();
    let checkouts = working_copy.checkouts.iter().collect();
    let preview =
        ChangeRecipe { checkouts, undo: None, edit: &replace_files(target, &reviewed, files) };
    let draft = submitter.draft(preview.clone())?;
    let review = ReviewRequest {
        working_copy,
        question: Some(&format!("Commit these changes to {target}?")),
        validation: DraftValidation::Enforce,
    };
    if !submitter.review(&draft, &review)? {
        return Ok(ControlFlow::Break(Completion::Done));
    }

    // Reading a secret is audited, so it waits for the confirmation.
    let changed = &mut submitter.submission.result.local.changed;
    reencrypt(&mut submitter.remote, &mut pick, picked, checkout, changed)?;
    submitter.lock()?;
    let edit = replace_files(target, &reviewed, pick.merge(&checkout.repository)?.files);
    let recipe = ChangeRecipe { edit: &edit, ..preview };
    let draft = submitter.draft(recipe)?;
    submitter.ensure_no_local_conflicts(
        &submitter.session.working_copy()?,
        &draft,
        "cherry-pick",
    )?;
    let message = &with_origin(text, picked.subcluster, picked.number, picked.commit);
    let pushed = match submitter.push(draft, message)? {
        PushOutcome::Committed(pushed) => pushed,
        PushOutcome::Proposed(proposal) => {
            return Ok(ControlFlow::Break(Completion::Proposed(proposal)));
        }
    };
    Ok(ControlFlow::Continue(submitter.report(&pushed)))
}

/// An edit that replaces all files of `target`. It fails unless they are still the `reviewed` ones, because it would
/// otherwise undo a concurrent commit.
fn replace_files(
    target: &str,
    reviewed: &TreeFiles,
    files: TreeFiles,
) -> impl Fn(&Checkout, &TreeFiles) -> Result<TreeFiles, Error> {
    move |checkout, newest| {
        if checkout.subcluster != target {
            Ok(newest.clone())
        } else if newest == reviewed {
            Ok(files.clone())
        } else {
            Err(outdated("cherry-pick", checkout))
        }
    }
}

/// The command to run after resolving conflicts. Its message names the origin, so that a repeated pick is noticed.
fn commit_command(text: &str, picked: FetchedRevision<'_>) -> String {
    let subject = text.trim_start().lines().next().unwrap_or_default();
    let message = format!("{subject} ({})", origin_trailer(picked.subcluster, picked.number));
    format!("eccfg commit -m {}", shell_quoted(message.as_bytes()))
}

fn print_already_applied(
    session: &Session,
    origin: FetchedRevision<'_>,
    target: &str,
    earlier: Option<usize>,
) {
    let when = earlier.map(|earlier| format!(" as revision {earlier}")).unwrap_or_default();
    session
        .output
        .info(format_args!("{origin} is already applied to {target}{when}. Nothing to commit."));
    if origin.subcluster == target {
        session.output.note("to apply it to another subcluster, add `--subcluster NAME`");
    }
}

fn print_revisions(
    session: &Session,
    history: &History<'_>,
    source: &str,
    change: SelectedSpan,
) -> Result<(), Error> {
    let noun = if change.first == change.last { "Revision" } else { "Revisions" };
    session.output.print(format_args!("{noun} of {source} to apply:"));
    for number in (change.first..=change.last).rev() {
        let revision = history.find(&number.to_string())?;
        session.output.print(format_args!("    {}", summary(&revision)));
    }
    Ok(())
}

/// The revisions that were committed together with `named`. Their half in `global` needs no copy.
fn whole_change(
    remote: &mut Remote,
    named: FetchedRevision<'_>,
    paths: &[String],
) -> Result<SelectedSpan, Error> {
    let FetchedRevision { subcluster, number, .. } = named;
    let selected = request_selection(remote, subcluster, &ChangeSelector::Revision(number))?;
    // Whoever names files has asked for a part of the change.
    if paths.is_empty()
        && let Err(problem) = selected.check_other_half(subcluster)
    {
        return Err(Error::Refused(problem.to_message()));
    }
    let span = selected.part(subcluster).and_then(|part| part.spans.first().copied());
    span.ok_or_else(|| Error::refused(format!("{subcluster} has no revision {number}"), []))
}

/// Reads what the change does to `paths`, and copies their blobs into the target's repository.
fn read_changes(
    remote: &mut Remote,
    scratch: &ScratchRepository,
    source: &str,
    change: SelectedSpan,
    checkout: &Checkout,
    onto: Oid,
    paths: &[String],
) -> Result<CherryPick, Error> {
    let target = checkout.subcluster.as_str();
    let selected = Vec::from_iter(paths.iter().map(|path| repository_path(path.as_bytes())));
    let is_selected = |file: &[u8]| {
        let plain = ecconfigd_base::secret_path::decrypted(file);
        selected.is_empty()
            || selected.iter().any(|path| is_within(file, path) || plain == Some(path))
    };
    let locate = |side| match side {
        PickSide::Source(commit) => (source, commit),
        PickSide::Target(commit) => (target, commit),
    };
    let same = |sides: [PickSide; 2]| same_secrets(remote, sides.map(locate));
    let commits = [change.parent, change.commit];
    let pick = CherryPick::new(scratch.repository(), commits, onto, is_selected, same);
    let pick = pick?.map_err(|error| match error {
        Error::Remote(ref denied) if denied.code() == ErrorCode::Forbidden => {
            let origin = format!("{source}:{}", change.last);
            let hints = vec![
                format!("{origin} changes secrets; ask an administrator who may show them in {source} and {target}"),
                format!("to apply only its other files, run `eccfg cherry-pick {origin} FILE...`"),
            ];
            Error::WithHints { error: Box::new(error), hints }
        }
        error => error,
    })?;
    if pick.is_empty() && !selected.is_empty() {
        let number = change.last;
        let paths = printable_truncated_list(&selected, MAX_LISTED);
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
    changed: &mut ChangeFlag,
) -> Result<(), Error> {
    let names = pick.foreign_secrets();
    if names.is_empty() || remote.secret_keys(picked.subcluster)?.is_empty() {
        return Ok(());
    }
    let recipient = current_recipient(remote, &target.subcluster, changed)?;
    remote.fetch_secrets(picked.subcluster, picked.commit.into(), &names, |index, plaintext| {
        let ciphertext = encrypt(&recipient, names[index].as_bytes(), &plaintext)?;
        pick.set_secret(&names[index], target.repository.blob(ciphertext.as_bytes())?);
        Ok::<_, Error>(())
    })?;
    Ok(())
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

/// The error that asks for a revision, and lists the latest ones of the source.
fn missing_revision_error(
    session: &Session,
    history: &History<'_>,
    newest: FetchedRevision<'_>,
    target: &str,
) -> Error {
    let FetchedRevision { subcluster: source, number, .. } = newest;
    let numbers = (1..=history.newest()).rev().take(MAX_LISTED);
    let lines =
        numbers.map(|number| Ok(format!("\n  {}", summary(&history.revision(number)?)))).collect();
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

fn conflict_error(
    origin: &str,
    target: &str,
    earlier: Option<usize>,
    paths: &[String],
    is_temporary: bool,
) -> Error {
    let earlier =
        earlier.map(|number| format!("revision {number} of {target} was already picked from it"));
    let paths: String =
        paths.iter().map(|path| format!(" {}", shell_quoted(path.as_bytes()))).collect();
    let manual = format!("`eccfg cherry-pick --manual {origin}{paths}`");
    let manual = if is_temporary {
        format!("to resolve them manually, run `eccfg checkout {target}`, and there {manual}")
    } else {
        format!("to resolve the conflicts manually, run {manual}")
    };
    Error::refused(
        Message::new(format!(
            "cannot cherry-pick {origin}: the files marked C are different in {target}"
        ))
        .notes(earlier)
        .note("nothing was changed"),
        [
            &manual,
            &format!("to apply only some of its files, run `eccfg cherry-pick {origin} FILE...`"),
        ],
    )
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
