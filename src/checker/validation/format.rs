//! Determines a file's format from its path.

use ecconfigd_settings::{MAX_SETTINGS_SIZE, SETTINGS_FILE};

/// How a file is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Format {
    /// The mail server's configuration: `ecelerity.conf` and the files it includes.
    Configuration,
    /// `msgc_server.conf`, which uses the configuration syntax and lists the peers.
    MsgcServer,
    /// `mbus.conf`.
    Mbus,
    /// A Lua 5.1 script.
    Lua,
    /// A Sieve script. Only the names that it refers to are checked.
    Sieve,
    /// JSON.
    Json,
    /// XML.
    Xml,
    /// Certificates and private keys in PEM format. They are checked where the configuration uses them.
    Pem,
    /// `cluster.boot`.
    ClusterBoot,
    /// `environment`.
    Environment,
    /// `global/ecconfigd.conf`, the cluster's settings.
    Settings,
}

/// Maximum size of a configuration file that is checked. The largest known files have one stanza per domain and reach a
/// few megabytes.
pub const MAX_CONFIGURATION: usize = 4 << 20;

/// Maximum size of any other file that is checked.
const MAX_OTHER: usize = 1 << 20;

const ENDINGS: [(&str, Format); 9] = [
    (".conf", Format::Configuration),
    (".lua", Format::Lua),
    (".siv", Format::Sieve),
    (".sieve", Format::Sieve),
    (".json", Format::Json),
    (".xml", Format::Xml),
    (".pem", Format::Pem),
    (".crt", Format::Pem),
    (".key", Format::Pem),
];

impl Format {
    /// The format of the file at this working copy path, or `None` if it is not checked.
    pub fn of(path: &str) -> Option<Self> {
        if path == SETTINGS_FILE {
            return Some(Self::Settings);
        }
        let name = path.rsplit('/').next().unwrap_or(path);
        match name {
            "msgc_server.conf" => return Some(Self::MsgcServer),
            "mbus.conf" => return Some(Self::Mbus),
            "liveupdate.conf" => return None,
            "cluster.boot" => return Some(Self::ClusterBoot),
            "environment" => return Some(Self::Environment),
            _ => {}
        }
        let has_ending = |ending: &str| {
            let start = name.len().saturating_sub(ending.len());
            name.as_bytes()[start..].eq_ignore_ascii_case(ending.as_bytes())
        };
        ENDINGS.iter().find(|(ending, _)| has_ending(ending)).map(|&(_, format)| format)
    }

    /// The maximum size of a file that is checked.
    pub(super) fn max_size(self) -> usize {
        match self {
            Self::Configuration | Self::MsgcServer | Self::Mbus => MAX_CONFIGURATION,
            Self::Settings => MAX_SETTINGS_SIZE,
            _ => MAX_OTHER,
        }
    }
}
