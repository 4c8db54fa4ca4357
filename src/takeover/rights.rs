//! What the original's users and their rights become: accounts with roles, and `writers` for directories.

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
type Place<'a> = (&'a str, &'a str);

impl CarriedRights {
    /// `realm` is that of Apache, if it is known. What has no counterpart is added to `not_carried`.
    pub(super) fn new(
        (passwords, realm): (&str, Option<&str>),
        access: Option<&SvnAccess>,
        subclusters: &[&str],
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
        let global = (!subclusters.contains(&GLOBAL)).then_some(&GLOBAL);
        let places = subclusters
            .iter()
            .chain(global)
            .flat_map(|name| access.boundaries(name).into_iter().map(move |path| (*name, path)));
        let mut places: Vec<Place<'_>> = places.collect();
        // The last pattern that fits counts, and `default` is a directory of every other subcluster, too.
        places.sort_by_key(|(name, _)| *name != "default");
        let accounts: Vec<_> = users
            .filter_map(|line| {
                role(&line.user, access, &places, not_carried).map(|role| (line, role))
            })
            .collect();
        let administrators = accounts.iter().filter(|(_, role)| *role == Role::Administrator);
        let administrators: Vec<&str> =
            administrators.map(|(line, _)| line.user.as_str()).collect();
        let closed = places.iter().filter(|(name, path)| {
            administrators.iter().all(|user| access.right(user, name, path) != SvnRight::Write)
        });
        not_carried.extend(closed.map(|(name, path)| {
            format!("that no administrator may change {name}:{path}: {ADMIN} may")
        }));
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
    let rights: Vec<SvnRight> =
        places.iter().map(|(name, path)| access.right(user, name, path)).collect();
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
    not_carried.extend(hidden.map(|((name, path), _)| {
        format!("that {user} may not read {name}:{path}: every account reads everything")
    }));
    if role == Role::Administrator && rights.iter().any(|right| *right != SvnRight::Write) {
        not_carried.push(format!("that {user} may only commit: whoever may is an administrator, and can also manage subclusters, nodes and servers"));
    }
    Some(role)
}

fn writers(administrators: &[&str], access: &SvnAccess, places: &[Place<'_>]) -> Vec<String> {
    let allowed = |(name, path): &Place<'_>| -> Vec<String> {
        let allowed =
            administrators.iter().filter(|user| access.right(user, name, path) == SvnRight::Write);
        allowed.map(|user| format!("{user:?}")).collect()
    };
    if places.iter().all(|place| allowed(place).len() == administrators.len()) {
        return Vec::new();
    }
    let stanza = |place: &Place<'_>| {
        let pattern = format!("{}/{}", place.0, place.1.strip_prefix("/boot/").unwrap_or("*"));
        let pattern = pattern.trim_start_matches('/');
        // A rule has to name somebody.
        let accounts = Some(allowed(place).join(" "))
            .filter(|it| !it.is_empty())
            .unwrap_or_else(|| format!("{ADMIN:?}"));
        format!("writers {pattern:?} {{ accounts = ( {accounts} ) }}")
    };
    // The first is for subclusters that are made later.
    [("", "/boot")].iter().chain(places).map(stanza).collect()
}
