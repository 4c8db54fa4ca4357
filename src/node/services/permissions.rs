//! The owners and modes of installed files, and `NAME.permissions`, which lists those that are not the default.

use std::collections::BTreeMap;
use std::fmt;

use ecconfigd_base::message::Message;
use nix::unistd::{Group, User};
use serde::{Deserialize, Serialize};

use crate::service::{ManagedService, lines};
use crate::sources::{ServiceFile, ServiceFiles, stem};

/// Ends a line that opens a secret to all users on purpose.
pub const WORLD_READABLE: &str = " world-readable";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Permissions {
    pub mode: u32,
    pub user: u32,
    pub group: u32,
}

impl Permissions {
    pub const fn of_root(mode: u32) -> Self {
        Self { mode, user: 0, group: 0 }
    }

    pub fn is_open_to_all(self) -> bool {
        self.mode & 0o007 != 0
    }

    /// Parses `MODE OWNER:GROUP` at the start of `text`, and returns the rest.
    fn parse(text: &str) -> Result<(Self, &str), String> {
        const EXPECTED: &str = "expected MODE OWNER:GROUP NAME";
        let (mode, rest) = text.split_once([' ', '\t']).ok_or(EXPECTED)?;
        let (owner, rest) = rest.trim_start().split_once([' ', '\t']).unwrap_or((rest.trim(), ""));
        let (user, group) = owner.split_once(':').ok_or(EXPECTED)?;
        let user_id = User::from_name(user).ok().flatten().map(|user| user.uid.as_raw());
        let group_id = Group::from_name(group).ok().flatten().map(|group| group.gid.as_raw());
        let missing = |name| format!("the user or group {name} does not exist on this node");
        let permissions = Self {
            mode: u32::from_str_radix(mode, 8)
                .ok()
                .filter(|mode| *mode <= 0o7777)
                .ok_or(EXPECTED)?,
            user: user_id.or(user.parse().ok()).ok_or_else(|| missing(user))?,
            group: group_id.or(group.parse().ok()).ok_or_else(|| missing(group))?,
        };
        Ok((permissions, rest.trim()))
    }
}

/// Uses names, because the numbers differ between hosts.
impl fmt::Display for Permissions {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let user = User::from_uid(self.user.into()).ok().flatten().map(|user| user.name);
        let group = Group::from_gid(self.group.into()).ok().flatten().map(|group| group.name);
        let user = user.unwrap_or_else(|| self.user.to_string());
        write!(out, "{:o} {user}:{}", self.mode, group.unwrap_or_else(|| self.group.to_string()))
    }
}

/// The lines of the description, and then those of the repository, which take precedence.
///
/// # Errors
/// If a line is invalid, or would open a secret by accident: it may be older than the secret.
pub fn listed(
    service: &ManagedService,
    sources: &ServiceFiles,
) -> Result<BTreeMap<String, Permissions>, Message> {
    // An invalid line must not keep the host from getting its own files back.
    if !sources.has_files_of(service) {
        return Ok(BTreeMap::new());
    }
    let list = service.list_name("permissions");
    let text = format!("{}{}", service.permissions, sources.text(&list));
    let is_secret = |name: &str| sources.0.get(name).is_some_and(|source| source.is_secret);
    let mut listed = BTreeMap::new();
    for line in lines(&text) {
        let invalid =
            |problem| Message::new(format!("invalid line in {list}: {line}")).detail(problem);
        let (permissions, rest) = Permissions::parse(line).map_err(invalid)?;
        let name = rest.trim_end_matches(WORLD_READABLE).trim_end_matches([' ', '/']);
        if !service.places.has(name) {
            return Err(invalid(format!("{} has no such file or directory", service.name)));
        }
        if permissions.is_open_to_all()
            && !rest.ends_with(WORLD_READABLE)
            && (is_secret(name) || is_secret(stem(name)))
        {
            return Err(invalid("all users could read a secret".to_owned()).hint(format!(
                "change the mode, or end the line with \"{}\"",
                WORLD_READABLE.trim()
            )));
        }
        listed.insert(name.to_owned(), permissions);
    }
    Ok(listed)
}

/// What a file gets that has no line.
pub fn default_for(
    service: &ManagedService,
    name: &str,
    source: &ServiceFile,
) -> Result<Permissions, Message> {
    if !source.is_secret {
        return Ok(Permissions::of_root(if source.is_executable { 0o755 } else { 0o644 }));
    }
    if source.content.0.starts_with(b"#!") {
        let list = service.list_name("permissions");
        return Err(Message::new(format!(
            "the secret {name} is a program, and needs an owner and a mode"
        ))
        .hint(format!("add a line such as \"750 root:GROUP {name}\" to default/{list}")));
    }
    let parsed = Permissions::parse(service.secrets.as_deref().unwrap_or("600 0:0"));
    let invalid = format!("invalid `secrets` in the description of {}", service.name);
    Ok(parsed.map_err(|problem| Message::new(invalid).detail(problem))?.0)
}
