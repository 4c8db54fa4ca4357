//! Who may change the live files, and with whose consent: `approval`, `writers`, `signer` and `signatures` of the
//! [settings](super::settings).

use ecconfigd_base::wildcard;
use ecconfigd_git::commit_signature::{CommitSignature, fingerprint, public_key};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::config::{Diagnostic, Scope, Value};
use ssh_key::public::KeyData;

use super::settings::{self, SETTINGS_FILE, Settings, invalid};

/// Whoever changes one of these files can change all others: they have the rules, and the members of the cluster.
const KEY_FILES: [&str; 3] = [SETTINGS_FILE, "global/msgc_server.conf", "global/mbus.conf"];

/// The rules for one subcluster. Paths are given as its repository has them.
#[derive(Debug)]
pub struct CommitRules {
    /// Its name.
    pub subcluster: String,
    /// Patterns, each with the number of approvals that its files need.
    protected: Vec<(String, usize)>,
    /// Patterns, each with the accounts that may change its files. The last one that fits counts.
    writers: Vec<(String, Vec<String>)>,
    /// The names of signers, each with a line of a public key.
    signers: Vec<(String, String)>,
    /// Whether each commit must be signed by one of the signers. Without any, nobody could correct that.
    pub requires_signatures: bool,
}

impl CommitRules {
    /// Reads the rules from the content of [`SETTINGS_FILE`]. A mistake elsewhere in the file does not end them.
    pub fn read(content: &[u8], subcluster: &str) -> Self {
        settings::read_despite_mistakes(content, subcluster, |settings| {
            let writers = |pattern: &str| {
                (pattern.to_owned(), settings.list_of("writers", pattern, "accounts"))
            };
            let signers = settings.names("signer").flat_map(|name| {
                settings
                    .list_of("signer", name, "keys")
                    .into_iter()
                    .map(|key| (name.to_owned(), key))
            });
            let signers: Vec<(String, String)> = signers.collect();
            Self {
                subcluster: subcluster.to_owned(),
                protected: protected(settings),
                writers: settings.names("writers").map(writers).collect(),
                requires_signatures: settings.says("signatures", "required")
                    && signers.iter().any(|(_, key)| public_key(key).is_some()),
                signers,
            }
        })
    }

    /// How many other administrators have to approve a change of this file.
    pub fn approvals_for(&self, path: &str) -> usize {
        let fitting = self.protected.iter().filter(|(pattern, _)| self.fits(pattern, path));
        fitting.map(|(_, required)| *required).max().unwrap_or_default()
    }

    /// Why this account may not change these files, if it may not.
    pub fn refuse_writer(&self, account: &str, paths: &[String]) -> Option<String> {
        paths.iter().find_map(|path| {
            let (pattern, accounts) = self.writers.iter().rfind(|(pattern, _)| self.fits(pattern, path))?;
            (!accounts.iter().any(|writer| writer == account)).then(|| {
                let (path, accounts) = (path.escape_debug(), accounts.join(", "));
                format!("{account} may not change {path}: {SETTINGS_FILE} leaves {pattern} to {accounts}")
            })
        })
    }

    /// Whether the subcluster can have any file that this account may not change alone.
    pub fn restricts(&self, account: &str) -> bool {
        let of_others =
            self.writers.iter().filter(|(_, accounts)| !accounts.iter().any(|it| it == account));
        let mut patterns =
            of_others.map(|(it, _)| it).chain(self.protected.iter().map(|(it, _)| it));
        patterns
            .any(|pattern| self.subcluster == GLOBAL || pattern.split('/').next() != Some(GLOBAL))
    }

    /// The name of the signer who has this key.
    pub fn signer(&self, key: &KeyData) -> Option<&str> {
        let found = self.signers.iter().find(|(_, line)| public_key(line).as_ref() == Some(key));
        found.map(|(name, _)| name.as_str())
    }

    /// Whose a signature is, for people; none if there is none.
    pub fn describe(&self, signature: &CommitSignature) -> Option<String> {
        match signature {
            CommitSignature::Missing => None,
            CommitSignature::Invalid => Some("INVALID".to_owned()),
            CommitSignature::By(key) => Some(format!(
                "by {}, {}",
                self.signer(key).unwrap_or("an unknown key"),
                fingerprint(key)
            )),
        }
    }

    /// People write paths as a working copy has them, or with the name of the subcluster in front. A rule must not be
    /// without effect because of that, so both count. A directory stands for all that is in it.
    fn fits(&self, pattern: &str, path: &str) -> bool {
        let pattern = pattern.trim_start_matches("./").trim_matches('/');
        // A link in the place of a directory decides what all files below it are.
        let is_above =
            |path: &str| pattern.strip_prefix(path).is_some_and(|it| it.starts_with('/'));
        let below = format!("{pattern}/*");
        let fits = |path: &str| {
            wildcard::matches(pattern, path) || wildcard::matches(&below, path) || is_above(path)
        };
        fits(&format!("{}/{path}", self.subcluster)) || self.subcluster != GLOBAL && fits(path)
    }
}

fn protected(settings: &Settings<'_>) -> Vec<(String, usize)> {
    let required = |settings: &Settings<'_>| {
        let default = u64::from(settings.has("approval"));
        settings.number("approval", "required").unwrap_or(default) as usize
    };
    let mut patterns = settings.list("approval", "paths");
    if patterns.is_empty() {
        patterns.push("*".to_owned());
    }
    let subclusters = settings.names("approval").chain([""]);
    let most = subclusters.map(|name| required(&settings.of(name))).max().unwrap_or_default();
    let own = patterns.into_iter().map(|pattern| (pattern, required(settings)));
    let all = own.chain(KEY_FILES.map(|file| (file.to_owned(), most)));
    all.filter(|(_, required)| *required > 0).collect()
}

/// Rules that would have no effect, or would lock everybody out.
pub(super) fn check_rules(file: &Scope<'_>) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    for (kind, name, option, value) in [
        ("writers", "PATTERN", "accounts", "ACCOUNT"),
        ("signer", "NAME", "keys", "ssh-ed25519 AAAA..."),
    ] {
        let stanzas = file.stanzas(kind);
        let incomplete =
            stanzas.filter(|it| it.argument.is_none() || listed(&it.body, option).next().is_none());
        found.extend(incomplete.map(|stanza| {
            invalid(
                stanza.name.span,
                format!("{kind} needs a {} and {option}", name.to_lowercase()),
            )
            .with_help(format!("write {kind} {name:?} {{ {option} = ( {value:?} ) }}"))
        }));
    }
    let keys: Vec<_> = file.stanzas("signer").flat_map(|it| listed(&it.body, "keys")).collect();
    let unusable = keys
        .iter()
        .filter(|key| matches!(key, Value::Text(line) if public_key(line.text).is_none()));
    found.extend(unusable.map(|key| {
        invalid(key.span(), "this is no public key whose signatures can be verified").with_help(
            "write the line of a .pub file: Ed25519, ECDSA of 256 or 384 bits, or RSA of 2048 to 4096 bits",
        )
    }));
    let required = file
        .options("signatures")
        .find(|it| matches!(it.value, Value::Text(word) if word.is("required")));
    found.extend(required.filter(|_| keys.is_empty()).map(|option| {
        invalid(option.name.span, "nobody could commit any more, because there is no signer")
            .with_help("add signer \"NAME\" { keys = ( \"ssh-ed25519 AAAA...\" ) }")
    }));
    found
}

/// The values in the list that an option has.
fn listed<'a, 't>(body: &'a Scope<'t>, option: &'a str) -> impl Iterator<Item = &'a Value<'t>> {
    body.options(option).flat_map(|option| match &option.value {
        Value::List(values, _) => &values[..],
        _ => &[],
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn approvals(settings: &str, subcluster: &str, path: &str) -> usize {
        CommitRules::read(settings.as_bytes(), subcluster).approvals_for(path)
    }

    #[test]
    fn a_path_is_protected_however_it_is_written() {
        for pattern in
            ["west", "west/", "west/*", "default/*.conf", "west/default", "./default", "*"]
        {
            let settings = format!("approval {{ paths = ( \"{pattern}\" ) }}");
            assert_eq!(approvals(&settings, "west", "default/a.conf"), 1, "{pattern}");
        }
        assert_eq!(approvals("approval { paths = ( \"wes\" \"global/*\" ) }", "west", "a.conf"), 0);
        assert_eq!(approvals("approval { paths = ( \"a/lua/*\" ) }", "west", "a/lua"), 1);
        assert_eq!(approvals("approval { }\nmistake {", "west", "a.conf"), 1);
    }

    #[test]
    fn the_rules_and_the_members_need_as_many_approvals_as_any_file() {
        let settings = "approval \"west\" { required = 2 }\napproval \"global\" { required = 0 }";
        let files = ["ecconfigd.conf", "msgc_server.conf", "mbus.conf", "a.conf"];
        assert_eq!(files.map(|file| approvals(settings, "global", file)), [2, 2, 2, 0]);
        assert_eq!(approvals(settings, "east", "ecconfigd.conf"), 0);
        assert_eq!(approvals("", "global", "ecconfigd.conf"), 0);
    }

    #[test]
    fn rules_that_lock_everybody_out_are_mistakes() {
        assert!(!CommitRules::read(b"signatures = required", "").requires_signatures);
        for (settings, told) in [
            ("signatures = required", "there is no signer"),
            ("signer \"a\" { keys = ( \"ssh-ed25519 x\" ) }", "no public key"),
            ("writers \"*\" { }", "needs a pattern and accounts"),
        ] {
            let mistake = settings::read(settings.as_bytes(), "", |_| ()).unwrap_err().to_string();
            assert!(mistake.contains(told), "{mistake}");
        }
    }
}
