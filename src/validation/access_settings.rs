//! Who gets in beside the accounts of people: options of the [settings](super::settings) for the whole cluster.

use std::net::IpAddr;

use ipnet::IpNet;

use super::settings;

/// What a server has to know for each request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessSettings {
    /// Whether nodes may use the password that all of them share.
    pub allows_shared_password: bool,
    /// Whether the key of a node opens all subclusters, and not only its own and `global`.
    pub keys_open_all: bool,
    scrapers: Vec<IpNet>,
}

impl AccessSettings {
    /// Reads the content of [`SETTINGS_FILE`](super::SETTINGS_FILE). A mistake elsewhere in the file opens no door.
    pub fn read(content: &[u8]) -> Self {
        settings::read_despite_mistakes(content, "", |settings| Self {
            allows_shared_password: !settings.says("shared_node_password", "off"),
            keys_open_all: settings.says("node_access", "all"),
            scrapers: settings
                .list("metrics", "allow")
                .iter()
                .filter_map(|it| network(it))
                .collect(),
        })
    }

    /// Whether this address may read the metrics without an account.
    pub fn may_scrape(&self, client: IpAddr) -> bool {
        self.scrapers.iter().any(|network| network.contains(&client.to_canonical()))
    }
}

/// Reads a network such as `192.0.2.0/24`, or a single address.
pub(super) fn network(text: &str) -> Option<IpNet> {
    text.parse().ok().or_else(|| text.parse::<IpAddr>().ok().map(IpNet::from))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shared_password_stays_off_whatever_mistakes_there_are() {
        let may = |content: &[u8]| AccessSettings::read(content).allows_shared_password;
        assert!(may(b"") && may(b"nodes {") && may(b"shared_node_password = on"));
        assert!(!may(b"shared_node_password = off"));
        assert!(!may(b"confirm\nx = 1\nshared_node_password = off\nnodes {"));
        assert!(settings::read(b"shared_node_password = no", "", |_| ()).is_err());
    }
}
