//! Turns the files that a service is running with into those of a working copy.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::LazyLock;

use ecconfigd_base::message::{Message, log_warning};
use ecconfigd_base::service_files::{is_ignored, is_within};
use ecconfigd_momentum::masking::contains_private_key;
use regex_automata::meta::Regex;

use crate::files::{Bytes, EntryContent, HostEntries};
use crate::permissions::{Permissions, WORLD_READABLE, default_for};
use crate::plan::{InstallPlan, Wanted};
use crate::service::{ManagedService, Step, lines};
use crate::sources::{ServiceFile, ServiceFiles, stem};
use crate::stage;

/// What package managers add to the names of the copies that they leave.
const LEFTOVERS: [&str; 3] = [".rpm", ".dpkg-", ".ucf-"];
/// Starts a line with which the `adopt` command marks a secret.
const SECRET: &str = "secret: ";

/// The files to add to `default`, with the lists of their permissions and warnings. `existing` is what the working
/// copy has, which may leave some files to the node. Requires root.
pub fn host_sources(
    service: &ManagedService,
    existing: &ServiceFiles,
) -> Result<ServiceFiles, Message> {
    let host = service.places.read_all()?;
    let mut sources = select(service, &host, existing.local_files(service))?;
    let mut permissions = BTreeMap::new();
    for (name, entry) in &host {
        let default = match sources.0.get(name) {
            Some(source) => default_for(service, name, source).ok(),
            None if sources.0.keys().any(|file| is_within(file, name)) => {
                Some(Permissions::of_root(0o755))
            }
            None => continue,
        };
        if default != Some(entry.permissions) {
            permissions.insert(name, entry.permissions);
        }
    }
    add_permissions(service, &mut sources, &permissions);

    // A dry run shows which warnings the files cause, and which others are generated from them.
    let wanted = Wanted::new(service, &sources)?;
    let plan =
        InstallPlan::new(wanted, |_| false, Default::default(), Default::default(), host.clone());
    let mut plans = [(service, plan)];
    stage::run(&mut plans, &[Step::Prepare])?;
    let [(_, plan)] = &plans;
    for (name, entry) in &host {
        if plan.generated.contains(name) && entry.permissions != plan.after[name].permissions {
            permissions.insert(name, entry.permissions);
        }
    }
    add_permissions(service, &mut sources, &permissions);

    // A warning can quote its file.
    let warnings = String::from_iter(plan.warnings.iter().map(|warning| format!("{warning}\n")));
    let is_secret =
        sources.0.iter().any(|(name, source)| source.is_secret && warnings.contains(name));
    add_list(&mut sources, service.list_name("warnings"), warnings, is_secret);
    Ok(sources)
}

fn select(
    service: &ManagedService,
    host: &HostEntries,
    is_local: impl Fn(&str) -> bool,
) -> Result<ServiceFiles, Message> {
    let is_candidate = |name: &str| {
        let is_leftover =
            LEFTOVERS.iter().any(|suffix| name[stem(name).len()..].starts_with(suffix));
        !(host[name].is_directory() || is_ignored(name) || is_leftover || is_local(name))
    };
    let candidates = host.keys().filter(|name| is_candidate(name));
    let mut names = String::from_iter(candidates.map(|name| format!("{name}\n")));
    if service.has(Step::Adopt) {
        let (selected, warnings) = service.run_in(Step::Adopt, Path::new("/"), &names)?;
        lines(&warnings).for_each(log_warning);
        names = selected;
    }

    let mut sources = ServiceFiles::default();
    for line in names.lines() {
        let Some((name, entry)) = host.get_key_value(line.trim_start_matches(SECRET)) else {
            continue;
        };
        let path = service.places.path(name);
        let has_acl = matches!(xattr::get(&path, "system.posix_acl_access"), Ok(Some(_)));
        let (EntryContent::File(content), false) = (&entry.content, has_acl) else {
            let reason = if has_acl { "has an access control list" } else { "is a symbolic link" };
            log_warning(format!("leaving {} on this node, because it {reason}", path.display()));
            continue;
        };
        let is_closed =
            |directory: &Path| !directory.metadata().is_ok_and(|found| found.mode() & 0o001 != 0);
        let is_secret = line.starts_with(SECRET)
            || entry.permissions.mode & 0o004 == 0
            || path.ancestors().skip(1).any(is_closed)
            || contains_private_key(&content.0)
            || has_password(&content.0);
        let is_executable = entry.permissions.mode & 0o100 != 0;
        sources.0.insert(
            name.clone(),
            ServiceFile { content: content.clone(), is_secret, is_executable },
        );
    }
    Ok(sources)
}

/// Whether an option such as `bind_pw` is set, or a URL has a password, outside of comments.
fn has_password(content: &[u8]) -> bool {
    static PATTERN: LazyLock<Regex> = LazyLock::new(|| {
        let option = r#"(^|[ \t{;"])\w*(password|passwd|_pw|dnpass|privkey|secret_key|api_key)"?([=:]|[ \t]+[^\s#])"#;
        let url = r"://[^/\s:]*:[^/\s@]+@";
        // Dovecot names a password's scheme in braces, and Exim marks a sensitive option with `hide`.
        let marked = r":\{[\w-]*(plain|crypt|sha|md5|argon)[\w-]*\}|^[ \t]*hide ";
        Regex::new(&format!(r"(?im)^[^#\n]*({option}|{url}|{marked})"))
            .expect("the pattern is valid")
    });
    PATTERN.is_match(String::from_utf8_lossy(content).as_ref())
}

fn add_permissions(
    service: &ManagedService,
    sources: &mut ServiceFiles,
    listed: &BTreeMap<&String, Permissions>,
) {
    let is_secret = |name| sources.0.get(name).is_some_and(|source: &ServiceFile| source.is_secret);
    let mut text = String::new();
    for (name, permissions) in listed {
        let is_exposed =
            permissions.is_open_to_all() && (is_secret(name.as_str()) || is_secret(stem(name)));
        text += &format!("{permissions} {name}{}\n", if is_exposed { WORLD_READABLE } else { "" });
    }
    add_list(sources, service.list_name("permissions"), text, false);
}

fn add_list(sources: &mut ServiceFiles, name: String, text: String, is_secret: bool) {
    if !text.is_empty() {
        sources.0.insert(
            name,
            ServiceFile { content: Bytes(text.into()), is_secret, is_executable: false },
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_found_in_the_formats_of_common_daemons() {
        for line in [
            "password = x",
            "bind_pw=x",
            "LDAPBindPassword x",
            "KeyTable dsn:mysql://user:x@db/keys",
            "redis { password = \"x\"; }",
            "connect = host=db password=x",
            "  privkey = x",
            "postmaster:{SHA512-CRYPT}x",
            "hide mysql_servers = db/mail/exim/x",
        ] {
            assert!(has_password(format!("a = b\n{line}\n").as_bytes()), "{line}");
        }
        for line in [
            "# password = x",
            "smtp_sasl_password_maps = hash:/etc/postfix/sasl_passwd hash:/etc/postfix/more",
            "local_recipient_maps = proxy:unix:passwd.byname",
            "driver = passwd",
            "url = https://example.com:443/a@b",
        ] {
            assert!(!has_password(format!("{line}\na = b\n").as_bytes()), "{line}");
        }
    }
}
