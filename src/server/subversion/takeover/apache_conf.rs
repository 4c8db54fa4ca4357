//! The original's `ecconfigd.conf`, in Apache syntax. It configures a single application, so sections are ignored.

pub(super) struct ApacheConf(Vec<Directive>);

struct Directive {
    line_number: usize,
    /// In lower case.
    name: String,
    value: String,
}

impl ApacheConf {
    pub(super) fn parse(text: &str) -> Self {
        let mut directives = Vec::new();
        for (line_number, line) in (1..).zip(text.lines()) {
            if let Some((name, value)) = line.trim().split_once(char::is_whitespace) {
                directives.push(Directive {
                    line_number,
                    name: name.to_ascii_lowercase(),
                    value: value.trim().trim_matches('"').to_owned(),
                });
            }
        }
        Self(directives)
    }

    /// The last value of a directive with one of these names.
    pub(super) fn get(&self, names: &[&str]) -> Option<&str> {
        let found = self.0.iter().rfind(|directive| {
            names.iter().any(|name| name.eq_ignore_ascii_case(&directive.name))
        })?;
        Some(&found.value)
    }

    /// Directives that this server does not support. Their values are omitted, because they may contain passwords.
    pub(super) fn not_migrated(&self) -> impl Iterator<Item = String> {
        self.0.iter().filter_map(|directive| {
            let feature = directive.unsupported_feature()?;
            Some(format!("ecconfigd.conf, line {}: {feature}", directive.line_number))
        })
    }
}

impl Directive {
    fn unsupported_feature(&self) -> Option<&'static str> {
        let feature = match (self.name.as_str(), self.value.to_ascii_lowercase().as_str()) {
            ("authldapurl", _) => "LDAP users (create accounts with `ecconfigd users add NAME`)",
            ("authdbduserpwquery" | "authdbduserrealmquery", _) => {
                "users in the web console's database \
                 (create accounts with `ecconfigd users add NAME`)"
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
            ("svnpath", _) => {
                "a single repository (import it with `ecconfigd import-svn SOURCE NAME`)"
            }
            ("sslcertificatechainfile", _) => "a certificate chain (append it to server.crt)",
            (
                "include"
                | "includeoptional"
                | "authzsvngroupsfile"
                | "authzsvnreposrelativeaccessfile",
                _,
            ) => "a reference to another file, which is not read",
            _ => return None,
        };
        Some(feature)
    }
}
