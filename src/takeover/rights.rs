//! What the original's users and their rights become: accounts with roles, and `writers` for directories.

use std::fmt;
use std::path::{Path, PathBuf};

use crate::accounts::{
    ADMIN, HtDigestLine, REALM, Role, SERVICE, SvnAccess, SvnRight, check_name, htdigest_lines,
};
use crate::momentum::GLOBAL;

/// Accounts and rules.
#[derive(PartialEq)]
pub struct CarriedRights {
    /// The accounts, by name.
    pub accounts: Vec<(HtDigestLine, Role)>,
    /// Lines for the settings in `global`; none if every administrator could change everything.
    pub writers: Vec<String>,
}

/// A subcluster, and a path in its Subversion repository at which rights may change.
struct Place<'a> {
    subcluster: &'a str,
    /// The live directory, which `path` is in.
    live: &'a Path,
    path: &'a Path,
}

impl Place<'_> {
    fn right(&self, user: &str, access: &SvnAccess) -> SvnRight {
        access.right(user, self.subcluster, self.path)
    }

    /// The pattern for `writers`.
    fn pattern(&self) -> String {
        let below = self.path.strip_prefix(self.live).ok().filter(|it| !it.as_os_str().is_empty());
        Path::new(self.subcluster).join(below.unwrap_or("*".as_ref())).display().to_string()
    }
}

impl fmt::Display for Place<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.subcluster, self.path.display())
    }
}

impl CarriedRights {
    /// `realm` is that of Apache, if it is known. Each subcluster comes with its live directory.
    /// What has no counterpart is added to `not_carried`.
    pub(super) fn new(
        (passwords, realm): (&str, Option<&str>),
        access: Option<&SvnAccess>,
        subclusters: &[(&str, PathBuf)],
        not_carried: &mut Vec<String>,
    ) -> Self {
        let users = users(passwords, realm, not_carried).into_iter();
        let Some(access) = access else {
            let with_role = |line: HtDigestLine| {
                let role = Role::default_for(&line.user);
                (line, role)
            };
            return Self { accounts: users.map(with_role).collect(), writers: Vec::new() };
        };
        not_carried.extend(
            access
                .other_lines
                .iter()
                .map(|(number, line)| format!("svn-access, line {number}: {line}")),
        );
        // The rules are in `global`, so it needs one itself, also where the original had no such repository.
        let global = subclusters
            .iter()
            .all(|(name, _)| *name != GLOBAL)
            .then_some((GLOBAL, Path::new("/boot")));
        let places =
            subclusters.iter().map(|(name, live)| (*name, live.as_path())).chain(global).flat_map(
                |(subcluster, live)| {
                    access.boundaries(subcluster, live).into_iter().map(move |path| Place {
                        subcluster,
                        live,
                        path,
                    })
                },
            );
        let mut places: Vec<Place<'_>> = places.collect();
        // The last pattern that fits counts, and `default` is a directory of every other subcluster, too.
        places.sort_by_key(|place| place.subcluster != "default");
        let accounts: Vec<_> = users
            .filter_map(|line| {
                role(&line.user, access, &places, not_carried).map(|role| (line, role))
            })
            .collect();
        let administrators = accounts.iter().filter(|(_, role)| *role == Role::Administrator);
        let administrators: Vec<&str> =
            administrators.map(|(line, _)| line.user.as_str()).collect();
        let closed = places.iter().filter(|place| {
            administrators.iter().all(|user| place.right(user, access) != SvnRight::Write)
        });
        not_carried.extend(
            closed.map(|place| format!("that no administrator may change {place}: {ADMIN} may")),
        );
        Self { writers: writers(&administrators, access, &places), accounts }
    }
}

fn users(passwords: &str, realm: Option<&str>, not_carried: &mut Vec<String>) -> Vec<HtDigestLine> {
    let mut users = Vec::new();
    for (number, line) in (1..)
        .zip(passwords.lines())
        .filter(|(_, line)| !line.trim().is_empty() && !line.starts_with('#'))
    {
        match htdigest_lines(line).find(|it| check_name(&it.user).is_ok()) {
            Some(it) if realm.is_some_and(|realm| it.realm != realm) => not_carried.push(format!("the file of passwords, line {number}: Apache has another realm, and did not take this password of {}", it.user)),
Some(user) => users.push(user),
            None => not_carried.push(format!("the file of passwords, line {number}: it is no digest, or no account can have that name")),
        }
    }
    users.sort_by_key(|line| (line.user.clone(), line.realm != REALM));
    users.dedup_by(|one, other| one.user == other.user);
    users
}

fn role(
    user: &str,
    access: &SvnAccess,
    places: &[Place<'_>],
    not_carried: &mut Vec<String>,
) -> Option<Role> {
    let rights: Vec<SvnRight> = places.iter().map(|place| place.right(user, access)).collect();
    let role = match rights.iter().max()? {
        SvnRight::Nothing => {
            not_carried.push(format!("the account {user}: svn-access gives it no right"));
            return None;
        }
        _ if user == SERVICE => Role::Service,
        SvnRight::Read => Role::Reader,
        SvnRight::Write => Role::Administrator,
    };
    let hidden = places.iter().zip(&rights).filter(|(_, right)| **right == SvnRight::Nothing);
    not_carried.extend(hidden.map(|(place, _)| {
        format!("that {user} may not read {place}: every account reads everything")
    }));
    if role == Role::Administrator && rights.iter().any(|right| *right != SvnRight::Write) {
        not_carried.push(format!("that {user} may only commit: whoever may is an administrator, and can also manage subclusters, nodes and servers"));
    }
    Some(role)
}

fn writers(administrators: &[&str], access: &SvnAccess, places: &[Place<'_>]) -> Vec<String> {
    let allowed = |place: &Place<'_>| -> Vec<String> {
        let allowed =
            administrators.iter().filter(|user| place.right(user, access) == SvnRight::Write);
        allowed.map(|user| format!("{user:?}")).collect()
    };
    if places.iter().all(|place| allowed(place).len() == administrators.len()) {
        return Vec::new();
    }
    let stanza = |place: &Place<'_>| {
        let pattern = place.pattern();
        // A rule has to name somebody.
        let accounts = Some(allowed(place).join(" "))
            .filter(|it| !it.is_empty())
            .unwrap_or_else(|| format!("{ADMIN:?}"));
        format!("writers {pattern:?} {{ accounts = ( {accounts} ) }}")
    };
    // The first is for subclusters that are made later.
    [Place { subcluster: "", live: "/boot".as_ref(), path: "/boot".as_ref() }]
        .iter()
        .chain(places)
        .map(stanza)
        .collect()
}
