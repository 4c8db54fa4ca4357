//! Converts the original's users and permissions to accounts with roles, and to `writers` rules for directories.

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};

use ecconfigd_accounts::{
    ADMIN, HtDigestLine, REALM, Rights, Role, SERVICE, SubclusterScope, SvnAccess, SvnRight,
    check_name, htdigest_lines,
};
use ecconfigd_momentum::GLOBAL;

use super::Error;

/// The migrated accounts and rules.
#[derive(PartialEq)]
pub struct MigratedRights {
    /// The accounts, by name.
    pub accounts: Vec<(HtDigestLine, Rights)>,
    /// Lines for the settings in `global`. Empty if every administrator could change everything.
    pub writers: Vec<String>,
    /// How the administrators were chosen.
    pub source: RoleSource,
}

/// How the administrators are chosen.
#[derive(Clone, Copy, PartialEq)]
pub enum RoleSource {
    /// Named on the command line.
    Named,
    /// The users that `svn-access` lets commit.
    SvnAccess,
    /// No names and no `svn-access` file, so `admin` is the only administrator.
    Default,
}

/// A subcluster, and a path in its Subversion repository at which rights may change.
struct AccessPath<'a> {
    subcluster: &'a str,
    /// The live directory that contains `path`.
    live: &'a Path,
    path: &'a Path,
}

impl AccessPath<'_> {
    fn right(&self, user: &str, access: &SvnAccess) -> SvnRight {
        access.right(user, self.subcluster, self.path)
    }

    /// The pattern for `writers`, relative to the subcluster.
    fn pattern(&self) -> String {
        match self.path.strip_prefix(self.live) {
            Ok(below) if !below.as_os_str().is_empty() => below.display().to_string(),
            _ => "*".to_owned(),
        }
    }

    /// The line of the settings that lets `writers` change this path, or `fallback` if there are none.
    fn rule(&self, writers: Vec<&str>, fallback: &str) -> String {
        let writers = if writers.is_empty() { vec![fallback] } else { writers };
        let quoted: Vec<String> = writers.iter().map(|user| format!("{user:?}")).collect();
        let accounts = quoted.join(" ");
        let subcluster = match self.subcluster {
            "" => String::new(),
            name => format!("subcluster = {name:?} "),
        };
        let pattern = self.pattern();
        format!("writers {pattern:?} {{ {subcluster}accounts = ( {accounts} ) }}")
    }
}

impl fmt::Display for AccessPath<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.subcluster, self.path.display())
    }
}

impl MigratedRights {
    /// `realm` is Apache's realm, if known. Each subcluster is paired with its live directory. If any accounts are
    /// `named`, exactly those become administrators. Rules without an equivalent are added to `not_migrated`.
    pub(super) fn new(
        passwords: &str,
        realm: Option<&str>,
        access: Option<&SvnAccess>,
        subclusters: &[(&str, PathBuf)],
        named: &[String],
        not_migrated: &mut Vec<String>,
    ) -> Result<Self, Error> {
        let users = users(passwords, realm, not_migrated);
        let known: BTreeSet<&str> = users.iter().map(|line| &*line.user).chain([ADMIN]).collect();
        Error::check_names(
            "account",
            named.iter(),
            known.into_iter().map(str::to_owned).collect(),
        )?;

        let source = if !named.is_empty() {
            RoleSource::Named
        } else if access.is_some() {
            RoleSource::SvnAccess
        } else {
            RoleSource::Default
        };
        let mut rights = Self { accounts: Vec::new(), writers: Vec::new(), source };
        let Some(access) = access else {
            for line in users {
                let role = chosen_role(&line.user, Role::default_for(&line.user), named);
                rights.accounts.push((line, Rights { role, ..Rights::ALL }));
            }
            return Ok(rights);
        };

        for (number, line) in &access.other_lines {
            not_migrated.push(format!("svn-access, line {number}: {line}"));
        }
        let access_paths = access_paths(access, subclusters);
        for line in users {
            if let Some(own) = rights_of(&line.user, access, &access_paths, named, not_migrated) {
                rights.accounts.push((line, own));
            }
        }
        rights.writers = rights.writers_rules(access, &access_paths, not_migrated);
        Ok(rights)
    }

    /// The rules that limit each administrator to the paths that `access` lets them change.
    fn writers_rules(
        &self,
        access: &SvnAccess,
        access_paths: &[AccessPath<'_>],
        not_migrated: &mut Vec<String>,
    ) -> Vec<String> {
        let administrators: Vec<&str> = self.with_role(Role::Administrator).collect();
        // A rule must name at least one account.
        let fallback = if self.lacks_admin() || administrators.contains(&ADMIN) {
            ADMIN
        } else {
            administrators.first().copied().unwrap_or(ADMIN)
        };

        // The first rule covers subclusters that are created later.
        let later = AccessPath { subcluster: "", live: "/boot".as_ref(), path: "/boot".as_ref() };
        let writers = allowed(&administrators, access, access_paths, &later);
        let mut rules = vec![later.rule(writers, fallback)];

        let mut restricts_anyone = false;
        for access_path in access_paths {
            let writers = allowed(&administrators, access, access_paths, access_path);
            if writers.is_empty() {
                not_migrated.push(format!(
                    "the rule that no one may change {access_path} ({fallback} can now change it)"
                ));
            }
            restricts_anyone |= writers.len() != administrators.len();
            rules.push(access_path.rule(writers, fallback));
        }
        if restricts_anyone { rules } else { Vec::new() }
    }

    /// The names of the accounts that get this role.
    pub fn with_role(&self, role: Role) -> impl Iterator<Item = &str> {
        self.accounts
            .iter()
            .filter(move |(_, rights)| rights.role == role)
            .map(|(line, _)| &*line.user)
    }

    /// Whether the first start will create the administrator `admin`.
    pub fn lacks_admin(&self) -> bool {
        self.accounts.iter().all(|(line, _)| line.user != ADMIN)
    }
}

fn access_paths<'a>(
    access: &'a SvnAccess,
    subclusters: &'a [(&str, PathBuf)],
) -> Vec<AccessPath<'a>> {
    let mut live_directories: Vec<(&str, &Path)> =
        subclusters.iter().map(|(name, live)| (*name, live.as_path())).collect();
    // The rules live in `global`, so it needs a rule too, even if the original had no such repository.
    if subclusters.iter().all(|(name, _)| *name != GLOBAL) {
        live_directories.push((GLOBAL, Path::new("/boot")));
    }

    let mut access_paths = Vec::new();
    for (subcluster, live) in live_directories {
        for path in access.boundaries(subcluster, live) {
            access_paths.push(AccessPath { subcluster, live, path });
        }
    }
    access_paths
}

/// Adjusts an account's default `role` for the administrators named on the command line.
fn chosen_role(user: &str, role: Role, named: &[String]) -> Role {
    if named.iter().any(|name| name == user) {
        Role::Administrator
    } else if role == Role::Administrator && !named.is_empty() {
        Role::Reader
    } else {
        role
    }
}

fn users(
    passwords: &str,
    realm: Option<&str>,
    not_migrated: &mut Vec<String>,
) -> Vec<HtDigestLine> {
    let mut users = Vec::new();
    for (number, line) in (1..).zip(passwords.lines()) {
        if line.trim().is_empty() || line.starts_with('#') {
            continue;
        }
        match htdigest_lines(line).find(|entry| check_name(&entry.user).is_ok()) {
            Some(entry) if realm.is_some_and(|realm| entry.realm != realm) => {
                not_migrated.push(format!(
                    "password file, line {number}: the password for {} \
                     is for a realm that Apache did not use",
                    entry.user
                ))
            }
            Some(user) => users.push(user),
            None => not_migrated
                .push(format!("password file, line {number}: invalid digest or account name")),
        }
    }
    // A user with entries for several realms keeps the one for this server's realm.
    users.sort_by_key(|line| (line.user.clone(), line.realm != REALM));
    users.dedup_by(|later, first| later.user == first.user);
    users
}

fn rights_of(
    user: &str,
    access: &SvnAccess,
    access_paths: &[AccessPath<'_>],
    named: &[String],
    not_migrated: &mut Vec<String>,
) -> Option<Rights> {
    let rights: Vec<SvnRight> =
        access_paths.iter().map(|access_path| access_path.right(user, access)).collect();
    let role = match rights.iter().max()? {
        SvnRight::NoAccess if !named.iter().any(|name| name == user) => {
            not_migrated.push(format!("account {user}, which has no access in svn-access"));
            return None;
        }
        _ if user == SERVICE => Role::Service,
        SvnRight::NoAccess | SvnRight::Read => Role::Reader,
        SvnRight::Write => Role::Administrator,
    };
    let role = chosen_role(user, role, named);

    let paths = || access_paths.iter().zip(&rights);
    let readable = paths().filter(|(_, right)| **right != SvnRight::NoAccess);
    let readable: BTreeSet<String> = readable.map(|(path, _)| path.subcluster.to_owned()).collect();
    let sees =
        |path: &AccessPath<'_>| path.subcluster == GLOBAL || readable.contains(path.subcluster);
    // The nodes share one account, and whoever is named on the command line has to manage the site.
    let is_limited = role != Role::Service
        && !named.iter().any(|name| name == user)
        && !access_paths.iter().all(sees);
    for (access_path, right) in paths().filter(|(path, _)| !is_limited || sees(path)) {
        if *right == SvnRight::NoAccess {
            not_migrated.push(format!(
                "the rule that {user} may not read {access_path} \
                 (an account reads all of global and of its subclusters)"
            ));
        }
    }
    if named.is_empty()
        && role == Role::Administrator
        && rights.iter().any(|right| *right != SvnRight::Write)
    {
        not_migrated.push(format!(
            "the commit-only access of {user} (committers become administrators, \
             who can also manage subclusters, nodes and servers)"
        ));
    }
    let subclusters =
        if is_limited { SubclusterScope::Only(readable) } else { SubclusterScope::All };
    Some(Rights { role, subclusters })
}

/// The administrators who may change `access_path`. An administrator without any write access in svn-access was
/// named on the command line, and may change everything.
fn allowed<'a>(
    administrators: &[&'a str],
    access: &SvnAccess,
    all: &[AccessPath<'_>],
    access_path: &AccessPath<'_>,
) -> Vec<&'a str> {
    let may_write = |user: &str, access_path: &AccessPath<'_>| {
        access_path.right(user, access) == SvnRight::Write
    };
    let is_allowed = |user: &&str| {
        may_write(user, access_path) || !all.iter().any(|other| may_write(user, other))
    };
    administrators.iter().copied().filter(is_allowed).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rights(access: Option<&str>, named: &[&str]) -> Result<MigratedRights, Error> {
        let line = |user| format!("{user}:realm:{:032}\n", 0);
        let passwords = ["admin", "ecuser", "lists", "ops"].map(line).concat();
        let access = access.map(|text| SvnAccess::parse(text, &[]));
        let named: Vec<String> = named.iter().map(|name| (*name).to_owned()).collect();
        let subclusters = [("west", "/trunk".into())];
        MigratedRights::new(
            &passwords,
            None,
            access.as_ref(),
            &subclusters,
            &named,
            &mut Vec::new(),
        )
    }

    #[test]
    fn named_accounts_are_the_only_administrators() {
        let access = Some("[/]\nadmin = rw\necuser = rw\n");
        for (access, named, expected) in [
            (None, &[][..], &["admin"][..]),
            (None, &["lists", "ops"], &["lists", "ops"]),
            (access, &[], &["admin"]),
            (access, &["ops"], &["ops"]),
        ] {
            let rights = rights(access, named).unwrap();
            assert_eq!(Vec::from_iter(rights.with_role(Role::Administrator)), expected);
            assert_eq!(Vec::from_iter(rights.with_role(Role::Service)), ["ecuser"]);
            assert!(rights.writers.is_empty());
        }
        assert!(matches!(rights(None, &["nobody"]), Err(Error::UnknownName { .. })));
    }

    #[test]
    fn account_is_limited_to_the_subclusters_that_it_could_read() {
        let line = |user| format!("{user}:realm:{:032}\n", 0);
        let passwords = ["admin", "ecuser", "lists", "ops"].map(line).concat();
        let access =
            SvnAccess::parse("[/]\nadmin = rw\n[west:/]\necuser = r\nlists = r\nops = rw\n", &[]);
        let subclusters = [("east", "/boot".into()), ("west", "/boot".into())];
        let migrated = MigratedRights::new(
            &passwords,
            None,
            Some(&access),
            &subclusters,
            &[],
            &mut Vec::new(),
        );
        let scopes = migrated
            .unwrap()
            .accounts
            .into_iter()
            .map(|(_, rights)| rights.subclusters.to_string());
        assert_eq!(Vec::from_iter(scopes), ["all subclusters", "all subclusters", "west", "west"]);
    }

    #[test]
    fn named_administrator_with_write_access_keeps_svn_access_limits() {
        let rights = rights(Some("[west:/trunk/lists/]\nlists = rw\n"), &["lists", "ops"]).unwrap();
        assert_eq!(
            rights.writers[1..3],
            [
                r#"writers "*" { subcluster = "west" accounts = ( "ops" ) }"#,
                r#"writers "lists" { subcluster = "west" accounts = ( "lists" "ops" ) }"#
            ]
        );
    }
}
