//! The original's `ecconfigd.conf`, in Apache syntax. It configures a single application, so sections are ignored.

/// Each directive's line number, lowercase name and arguments.
pub(super) struct ApacheConf(Vec<(usize, String, String)>);

impl ApacheConf {
    pub(super) fn parse(text: &str) -> Self {
        let directive = |(number, line): (usize, &str)| {
            let (name, value) = line.trim().split_once(char::is_whitespace)?;
            Some((number, name.to_ascii_lowercase(), value.trim().trim_matches('"').to_owned()))
        };
        Self((1..).zip(text.lines()).filter_map(directive).collect())
    }

    /// The last value of a directive with one of these names.
    pub(super) fn get(&self, names: &[&str]) -> Option<&str> {
        let found = self
            .0
            .iter()
            .rfind(|(_, name, _)| names.iter().any(|wanted| wanted.eq_ignore_ascii_case(name)));
        found.map(|(.., value)| value.as_str())
    }

    /// Directives that this server does not support. Their values are omitted, because they may contain passwords.
    pub(super) fn not_migrated(&self) -> impl Iterator<Item = String> {
        self.0.iter().filter_map(|(number, name, value)| {
            let what = match (name.as_str(), value.to_ascii_lowercase().as_str()) {
                ("authldapurl", _) => "LDAP users (create accounts with `ecconfigd users add NAME`)",
                ("authdbduserpwquery" | "authdbduserrealmquery", _) => {
                    "users in the web console's database (create accounts with `ecconfigd users add NAME`)"
                }
                ("listen", "2027" | "*:2027" | "2027 https")
                | ("require", "valid-user" | "all granted")
                | ("allow", "from all") => return None,
                ("listen", _) => {
                    "a custom listen address (set it with `systemctl edit ecconfigd.socket`)"
                }
                ("require" | "allow" | "deny" | "sslverifyclient", _) => {
                    "an access restriction (every account can now log in from anywhere)"
                }
                ("svnpath", _) => "a single repository (import it with `ecconfigd import-svn SOURCE NAME`)",
                ("sslcertificatechainfile", _) => {
                    "a certificate chain (append it to server.crt)"
                }
                (
                    "include"
                    | "includeoptional"
                    | "authzsvngroupsfile"
                    | "authzsvnreposrelativeaccessfile",
                    _,
                ) => "a reference to another file, which is not read",
                _ => return None,
            };
            Some(format!("ecconfigd.conf, line {number}: {what}"))
        })
    }
}
