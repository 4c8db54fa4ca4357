//! Decides which version of the settings file applies. The result depends only on the history of `global`, so all
//! members and nodes agree on it, even after a restart.

use std::fmt;

use ecconfigd_git::file_history::CommittedFile;
use ecconfigd_git::protocol::Id;

use crate::{InvalidSettings, SETTINGS_FILE, Settings};

/// Maximum number of revisions of `global` that are searched for valid settings.
pub const MAX_SEARCHED_REVISIONS: usize = 10_000;
/// Maximum number of earlier versions of the file that are parsed in that search.
const MAX_SEARCHED_VERSIONS: usize = 100;

/// The settings that are currently in effect.
#[derive(Clone, Debug, Default)]
pub struct ActiveSettings {
    /// The newest valid version, or the most restrictive settings if no version is valid.
    pub settings: Settings,
    /// Why these are not the settings of the newest revision.
    pub problem: Option<SettingsProblem>,
}

/// Why the newest version of the file cannot be used. `Display` prints the error and its consequence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SettingsProblem {
    /// The newest version is invalid.
    Invalid {
        /// The errors in the file.
        error: InvalidSettings,
        /// The newest commit with a valid version, if the search found one.
        fallback: Option<Id>,
    },
    /// The `global` repository cannot be read.
    Unreadable,
}

impl ActiveSettings {
    /// Selects the settings to apply. `versions` yields the file's versions, newest first, each with its latest commit.
    ///
    /// The search stops at a revision without the file, because the defaults would disable every rule in the invalid
    /// file, and any older versions were removed on purpose.
    pub fn select<E>(
        mut versions: impl Iterator<Item = Result<(Id, CommittedFile), E>>,
    ) -> Result<Self, E> {
        let newest = match versions.next().transpose()? {
            Some((_, file)) => file,
            None => CommittedFile::Missing,
        };
        let error = match Settings::from_file(&newest) {
            Ok(settings) => return Ok(Self { settings, problem: None }),
            Err(error) => error,
        };
        for version in versions.take(MAX_SEARCHED_VERSIONS) {
            let (commit, file) = version?;
            if file == CommittedFile::Missing {
                break;
            }
            if let Ok(settings) = Settings::from_file(&file) {
                let problem = SettingsProblem::Invalid { error, fallback: Some(commit) };
                return Ok(Self { settings, problem: Some(problem) });
            }
        }
        Ok(Self::locked(SettingsProblem::Invalid { error, fallback: None }))
    }

    /// The settings for a server that cannot read `global`.
    pub fn unreadable() -> Self {
        Self::locked(SettingsProblem::Unreadable)
    }

    fn locked(problem: SettingsProblem) -> Self {
        let mut settings = Settings::default();
        settings.cluster.allows_shared_password = false;
        settings.rollout.all.is_frozen = true;
        Self { settings, problem: Some(problem) }
    }

    /// Whether the rules are unknown, in which case only changes that repair the file may be authorized.
    pub fn is_locked(&self) -> bool {
        self.problem.is_some() && self.fallback().is_none()
    }

    /// The commit whose settings apply instead of the newest ones.
    pub fn fallback(&self) -> Option<Id> {
        match self.problem {
            Some(SettingsProblem::Invalid { fallback, .. }) => fallback,
            _ => None,
        }
    }
}

impl fmt::Display for SettingsProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Invalid { error, fallback: Some(commit) } => write!(
                f,
                "{SETTINGS_FILE} is invalid, so its last valid version (commit {:.7}) applies \
                 until it is fixed: {error}",
                commit.to_string()
            ),
            Self::Invalid { error, fallback: None } => write!(
                f,
                "{SETTINGS_FILE} is invalid and has no earlier valid version, so other changes \
                 and the shared node password are rejected until it is fixed: {error}"
            ),
            Self::Unreadable => write!(f, "{SETTINGS_FILE} cannot be read"),
        }
    }
}

#[cfg(test)]
mod tests {
    use CommittedFile::{Content, Missing, NotRegular, TooLarge};

    use super::*;

    fn commit(age: usize) -> Id {
        Id::from_bytes([age as u8; 20])
    }

    fn select(versions: Vec<CommittedFile>) -> ActiveSettings {
        let versions = versions.into_iter().enumerate();
        ActiveSettings::select(versions.map(|(age, file)| Ok::<_, ()>((commit(age), file))))
            .unwrap()
    }

    fn bake(seconds: &str) -> CommittedFile {
        Content(format!("rollout {{ bake = {seconds} }}").into())
    }

    #[test]
    fn newest_valid_version_applies_in_full() {
        let active = select(vec![bake("1"), bake("2")]);
        assert_eq!((active.settings.rollout.of("a").bake, active.problem), (Some(1), None));
        let typo = Content(b"rollout { bake = 1 } metrics { alow = ( ) }".to_vec());
        let active = select(vec![typo, NotRegular, TooLarge, bake("2"), bake("3")]);
        assert_eq!(
            (active.settings.rollout.of("a").bake, active.fallback()),
            (Some(2), Some(commit(3)))
        );
        assert!(!active.is_locked());
        assert!(active.problem.unwrap().to_string().contains("did you mean allow?"));
    }

    #[test]
    fn missing_file_selects_the_defaults() {
        for active in [select(vec![]), select(vec![Missing, bake("x")])] {
            assert!(active.problem.is_none() && active.settings.cluster.allows_shared_password);
        }
    }

    #[test]
    fn settings_are_locked_without_a_valid_version() {
        let mut too_old = vec![bake("x"); MAX_SEARCHED_VERSIONS + 1];
        too_old.push(bake("1"));
        for versions in [vec![bake("x")], vec![bake("x"), Missing, bake("1")], too_old] {
            let active = select(versions);
            assert!(active.is_locked() && active.settings.rollout.of("a").is_frozen);
            assert!(!active.settings.cluster.allows_shared_password);
        }
    }

    #[test]
    fn unreadable_version_is_not_skipped() {
        let versions = [Ok((commit(0), bake("x"))), Err("damaged"), Ok((commit(2), bake("1")))];
        assert_eq!(ActiveSettings::select(versions.into_iter()).unwrap_err(), "damaged");
    }
}
