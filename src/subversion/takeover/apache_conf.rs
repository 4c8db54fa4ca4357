//! The original's `ecconfigd.conf`, which has Apache's syntax. It has one application, so sections do not matter.

/// The directives: the number of the line, the name in lower case, and the arguments.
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
            .rfind(|(_, name, _)| names.iter().any(|it| it.eq_ignore_ascii_case(name)));
        found.map(|(.., value)| value.as_str())
    }

    /// What somebody may rely on and this server does not do. Values are not told: they may be passwords.
    pub(super) fn not_carried(&self) -> impl Iterator<Item = String> {
        self.0.iter().filter_map(|(number, name, value)| {
            let what = match (name.as_str(), value.to_ascii_lowercase().as_str()) {
                ("authldapurl", _) => "users of LDAP; make accounts with ecconfigd users add",
                ("authdbduserpwquery" | "authdbduserrealmquery", _) => {
                    "users of the web console's database; make accounts with ecconfigd users add"
                }
                ("listen", "2027" | "*:2027" | "2027 https")
                | ("require", "valid-user" | "all granted")
                | ("allow", "from all") => return None,
                ("listen", _) => {
                    "another address than port 2027 of all; see systemctl edit ecconfigd.socket"
                }
                ("require" | "allow" | "deny" | "sslverifyclient", _) => {
                    "a limit on who may come; every account can log in from anywhere"
                }
                ("svnpath", _) => "a single repository; import it with ecconfigd import-svn",
                ("sslcertificatechainfile", _) => {
                    "a chain of certificates; append it to server.crt"
                }
                (
                    "include"
                    | "includeoptional"
                    | "authzsvngroupsfile"
                    | "authzsvnreposrelativeaccessfile",
                    _,
                ) => "another file, which is not read",
                _ => return None,
            };
            Some(format!("ecconfigd.conf, line {number}: {what}"))
        })
    }
}
