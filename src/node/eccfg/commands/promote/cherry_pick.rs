//! `eccfg cherry-pick`: commits a change of another subcluster, and pulls the result.

use ecconfigd_api::{CommitRequest, SubclusterRevision};
use ecconfigd_client::Remote;
use ecconfigd_worktree::GLOBAL;

use super::{ensure_same_kind, find_revision, repository_path};
use crate::Error;
use crate::cli::args::CherryPickOptions;
use crate::commit::Submitter;
use crate::commit::request::RequestedChange;
use crate::commit::submission::CommitSubmission;
use crate::history::{date_of, is_revision};
use crate::login::LoginAs;
use crate::outcome::Completion;
use crate::session::Session;

/// What the command line selects.
#[derive(Debug, PartialEq, Eq)]
struct PickArguments<'a> {
    source: &'a str,
    revision: Option<&'a str>,
    paths: &'a [String],
}

impl<'a> PickArguments<'a> {
    /// Accepts `staging:12`, `staging:r12`, `staging@12`, `staging/12` and `12 --from staging`.
    fn parse(first: &'a str, paths: &'a [String], from: Option<&'a str>) -> Result<Self, Error> {
        let (source, revision) = match (from, first.split_once([':', '@', '/', '#'])) {
            (Some(source), _) => (source, Some(first)),
            _ if is_revision(first) => {
                return Err(Error::usage(
                    format!("revision {first} needs the name of its subcluster"),
                    [&format!("for example, run `eccfg cherry-pick staging:{first}`")],
                ));
            }
            (None, Some((source, revision))) => (source, Some(revision)),
            (None, None) => (first, None),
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

/// Has the server merge the change into the target's latest revision.
pub fn run(
    session: &Session,
    options: &CherryPickOptions,
    submission: &mut CommitSubmission,
) -> Result<Completion, Error> {
    let PickArguments { source, revision, paths } =
        PickArguments::parse(&options.revision, &options.paths, options.from.as_deref())?;
    let (mut remote, _) = session.connect_to_any(LoginAs::Caller)?;
    // A revision of `global` is applied to `global`, unless `--subcluster` names another target.
    let target = match source {
        GLOBAL if session.options.subcluster.is_none() => GLOBAL.to_owned(),
        _ => session.subcluster_or_own(None)?,
    };
    ensure_same_kind(source, &target)?;
    let Some(revision) = revision else {
        return Err(Error::usage(
            format!("no revision of {source} was given"),
            [
                &format!("to list them, run `eccfg log --oneline --subcluster {source}`"),
                &format!("to see all differences, run `eccfg diff {target}:HEAD {source}:HEAD`"),
            ],
        ));
    };
    let revision = find_revision(session, &mut remote, source, revision, |history, text| {
        history.find_change(text)
    })?;
    let origin = SubclusterRevision { subcluster: source.to_owned(), revision };
    submission.result.from = Some(origin.clone());

    let paths = paths
        .iter()
        .map(|path| String::from_utf8_lossy(&repository_path(path.as_bytes())).into_owned());
    let request = CommitRequest {
        cherry_pick: Some(origin),
        paths: paths.collect(),
        ..CommitRequest::default()
    };
    let build = |_: &mut Remote, expected_revision| {
        Ok(CommitRequest { expected_revision, ..request.clone() })
    };
    let other = if source == target {
        " To apply it to another subcluster, add `--subcluster NAME`."
    } else {
        ""
    };
    Submitter::new(session, &options.submit, remote, None, submission).request(&RequestedChange {
        subcluster: &target,
        build: &build,
        question: Some(&format!("Commit these changes to {target}?")),
        unchanged: &format!(
            "{source}:{revision} is already applied to {target}. Nothing to commit.{other}"
        ),
        pulls: true,
    })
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
        for line in ["staging:12", "staging@12", "staging/12"] {
            assert_eq!(parse(line, None).unwrap(), "staging 12 0", "{line}");
        }
        assert_eq!(parse("12 default", Some("staging")).unwrap(), "staging 12 1");
        assert_eq!(parse("staging:", None).unwrap(), "staging - 0");
        for line in ["12", "r12", "3:5", "staging:3:5", "staging:3..5", "staging:3 staging:5"] {
            assert_eq!(parse(line, None), None, "{line}");
        }
    }
}
