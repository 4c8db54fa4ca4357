//! A node's `cluster.boot`.

use super::address::{Address, AddressError};

/// The default port of a configuration server.
pub const DEFAULT_PORT: u16 = 2027;

/// The contents of `cluster.boot`: which configuration a node uses, and how and from where it is pulled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterBoot {
    /// What a pull may do to the working copy.
    pub autoupdate: AutoUpdate,
    /// The node name, if the file sets one; see [`ClusterBoot::node_name`].
    pub node_name: Option<String>,
    /// The node's subcluster.
    pub cluster_name: String,
    /// The sources to pull from, in the order they are tried.
    pub repo: Vec<RepoSource>,
    /// Whether the mail server reloads after a pull that has changed files.
    pub reload_config_on_update: bool,
    /// `ecconfigd.1`: the configuration server's host, as written by the installer.
    pub ecconfigd: Option<String>,
    /// All other keys, in file order.
    pub other: Vec<(String, String)>,
}

/// What a pull may do to the working copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AutoUpdate {
    /// Merge new revisions into local changes.
    Always,
    /// Update only if there are no local changes.
    IfUnchanged,
    /// Never update the working copy.
    Never,
}

impl AutoUpdate {
    fn of(text: &str) -> Option<Self> {
        match text {
            "true" => Some(AutoUpdate::Always),
            "ifunchanged" => Some(AutoUpdate::IfUnchanged),
            "false" => Some(AutoUpdate::Never),
            _ => None,
        }
    }
}

/// An entry of the `repo` key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RepoSource {
    /// The server that the existing working copy was checked out from.
    Auto,
    /// The server on this machine.
    Local,
    /// The server at this address, on [`DEFAULT_PORT`] if it has no port.
    Server(Address),
}

impl RepoSource {
    fn list(text: &str) -> Result<Vec<Self>, AddressError> {
        let source = |text: &str| match text.trim() {
            "auto" => Ok(RepoSource::Auto),
            "local" => Ok(RepoSource::Local),
            address => address.parse().map(RepoSource::Server),
        };
        text.split(',').map(source).collect()
    }
}

/// An error in `cluster.boot`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClusterBootError {
    /// The required key `cluster_name` is missing or empty.
    #[error("{}", self.problem())]
    NoClusterName,
    /// A line without `=`, with its 1-based line number.
    #[error("line {0}: {problem}", problem = self.problem())]
    NoAssignment(usize, String),
    /// A key has an invalid value.
    #[error("line {line}: {}", self.problem())]
    BadValue {
        /// The 1-based line number.
        line: usize,
        /// The key.
        key: String,
        /// The value.
        value: String,
        /// The allowed values.
        allowed: &'static str,
    },
}

impl ClusterBootError {
    /// The message without the line number.
    pub fn problem(&self) -> String {
        match self {
            Self::NoClusterName => {
                "cluster_name is not set (for example, cluster_name=default)".to_owned()
            }
            Self::NoAssignment(_, found) => format!("expected KEY=VALUE, found {found:?}"),
            Self::BadValue { key, value, allowed, .. } => {
                format!("invalid value {value:?} for {key} (expected {allowed})")
            }
        }
    }
}

impl ClusterBoot {
    /// Parses the file. If a key is set more than once, the last line wins.
    pub fn parse(text: &str) -> Result<Self, ClusterBootError> {
        let mut boot = Self::of_cluster("");
        for (index, line) in text.lines().enumerate() {
            boot.read_line(index + 1, line.trim())?;
        }
        if boot.cluster_name.is_empty() {
            return Err(ClusterBootError::NoClusterName);
        }
        Ok(boot)
    }

    /// The defaults, as if the file set only `cluster_name`.
    fn of_cluster(cluster_name: &str) -> Self {
        ClusterBoot {
            autoupdate: AutoUpdate::Always,
            node_name: None,
            cluster_name: cluster_name.to_owned(),
            repo: vec![RepoSource::Auto],
            reload_config_on_update: true,
            ecconfigd: None,
            other: Vec::new(),
        }
    }

    /// The configured node name, or else `host_name` without its domain.
    pub fn node_name<'a>(&'a self, host_name: &'a str) -> &'a str {
        let short = host_name.split_once('.').map_or(host_name, |(short, _)| short);
        self.node_name.as_deref().unwrap_or(short)
    }

    fn read_line(&mut self, line: usize, text: &str) -> Result<(), ClusterBootError> {
        if text.is_empty() || text.starts_with('#') {
            return Ok(());
        }
        match text.split_once('=') {
            Some((key, value)) => self.set(line, key.trim_end(), value.trim_start()),
            None => Err(ClusterBootError::NoAssignment(line, text.to_owned())),
        }
    }

    fn set(&mut self, line: usize, key: &str, value: &str) -> Result<(), ClusterBootError> {
        let non_empty = || (!value.is_empty()).then(|| value.to_owned());
        let bad = |allowed| {
            let key = key.to_owned();
            let value = value.to_owned();
            ClusterBootError::BadValue { line, key, value, allowed }
        };
        match key {
            "autoupdate" => {
                let update = AutoUpdate::of(value);
                self.autoupdate = update.ok_or_else(|| bad("true, ifunchanged or false"))?;
            }
            "node_name" => self.node_name = non_empty(),
            "cluster_name" => self.cluster_name = value.to_owned(),
            "repo" => {
                let sources = RepoSource::list(value);
                self.repo = sources
                    .map_err(|_| bad("a comma-separated list of auto, local, HOST or HOST:PORT"))?;
            }
            "reload_config_on_update" => {
                self.reload_config_on_update = value.parse().map_err(|_| bad("true or false"))?;
            }
            "ecconfigd.1" => self.ecconfigd = non_empty(),
            _ => self.other.push((key.to_owned(), value.to_owned())),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn omitted_keys_use_defaults() {
        let boot = ClusterBoot::parse("# written by hand\ncluster_name=default\n").expect("valid");
        assert_eq!(boot, ClusterBoot::of_cluster("default"));
        assert_eq!(boot.autoupdate, AutoUpdate::Always);
        assert_eq!(boot.node_name("mta1.example.com"), "mta1");
    }

    #[test]
    fn parses_every_key_and_preserves_unknown_ones() {
        let boot = ClusterBoot::parse(concat!(
            "autoupdate=ifunchanged\r\n",
            "node_name = west1\n",
            "cluster_name=west\n",
            "repo=auto, local,eccmgr.example.com,[2001:db8::7]:2028\n",
            "reload_config_on_update=false\n",
            "ecconfigd.1=eccmgr\n",
            "ecconfigd.2=spare=x # y\n",
        ))
        .expect("valid");
        let server = |text: &str| RepoSource::Server(text.parse().expect("an address"));
        assert_eq!(boot.autoupdate, AutoUpdate::IfUnchanged);
        assert_eq!(boot.node_name("mta1"), "west1");
        assert_eq!(boot.cluster_name, "west");
        let first = server("eccmgr.example.com");
        let second = server("[2001:db8::7]:2028");
        assert_eq!(boot.repo, [RepoSource::Auto, RepoSource::Local, first, second]);
        assert!(!boot.reload_config_on_update);
        assert_eq!(boot.ecconfigd.as_deref(), Some("eccmgr"));
        assert_eq!(boot.other, [("ecconfigd.2".to_owned(), "spare=x # y".to_owned())]);
    }

    #[test]
    fn errors_name_the_line_and_the_expected_value() {
        let message = |text| ClusterBoot::parse(text).expect_err(text).to_string();
        assert!(
            message("cluster_name=\n")
                .contains("cluster_name is not set (for example, cluster_name=default)")
        );
        assert!(
            message("\nautoupdate yes")
                .contains("line 2: expected KEY=VALUE, found \"autoupdate yes\"")
        );
        assert!(message("autoupdate=yes").contains("expected true, ifunchanged or false"));
        assert!(message("reload_config_on_update=1").contains("expected true or false"));
        assert!(
            message("repo=auto,")
                .contains("line 1: invalid value \"auto,\" for repo (expected a comma")
        );
    }
}
