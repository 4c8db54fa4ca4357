//! Which servers a node gets its configuration from, as `repo` in cluster.boot says.

use ecconfigd_momentum::{Address, ClusterBoot, RepoSource};

/// What `auto` has learned about the cluster.
#[derive(Default)]
pub struct Learned {
    /// Tried after the servers that `repo` names.
    pub members: Vec<Address>,
    /// Whether the server of the working copy is no longer a member.
    pub is_origin_removed: bool,
}

/// The servers to try, in this order and each once. `origin` is the server that the working copy
/// was checked out from. Without a working copy, the server that `ecconfigd.1` in cluster.boot
/// names is tried after all others. If no server is named, it is the one on this machine.
pub fn addresses(
    boot: Option<&ClusterBoot>,
    origin: Option<&Address>,
    learned: Learned,
) -> Vec<Address> {
    let sources = boot.map_or(&[RepoSource::Auto][..], |boot| &boot.repo);
    let named = sources.iter().filter_map(|source| match source {
        RepoSource::Auto => origin.filter(|_| !learned.is_origin_removed).cloned(),
        RepoSource::Local => Some(this_machine()),
        RepoSource::Server(address) => Some(address.clone()),
    });
    let is_new_node = origin.is_none() && sources.contains(&RepoSource::Auto);
    let installed = boot.filter(|_| is_new_node).and_then(installer_server);
    let mut found: Vec<Address> = Vec::new();
    for address in named.chain(learned.members).chain(installed) {
        let address = address.with_default_port();
        if !found.iter().any(|other| is_same_server(other, &address)) {
            found.push(address);
        }
    }
    if found.is_empty() {
        found.push(this_machine());
    }
    found
}

fn is_same_server(one: &Address, other: &Address) -> bool {
    let is_same_host =
        one.host.eq_ignore_ascii_case(&other.host) || one.is_loopback() && other.is_loopback();
    is_same_host && one.port == other.port
}

/// By its name, which stands for both families: some machines have no 127.0.0.1.
fn this_machine() -> Address {
    Address { host: "localhost".to_owned(), port: None }.with_default_port()
}

/// The server that the installer has written into cluster.boot as `ecconfigd.1`.
fn installer_server(boot: &ClusterBoot) -> Option<Address> {
    let text = boot.ecconfigd.as_deref()?;
    let address = text.parse();
    if address.is_err() {
        tracing::warn!("ecconfigd.1={text} in cluster.boot is no host name: it is passed over");
    }
    address.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tried(lines: &str, from: Option<&str>) -> Vec<String> {
        let boot = ClusterBoot::parse(&format!("cluster_name=default\n{lines}\n")).unwrap();
        let from = from.map(|text| text.parse().unwrap());
        addresses(Some(&boot), from.as_ref(), Learned::default())
            .iter()
            .map(ToString::to_string)
            .collect()
    }

    #[test]
    fn they_are_tried_in_the_order_of_the_file_and_once() {
        let lines = "repo=auto,mgr2,local,MGR1:2027,mgr2:2028,127.0.0.1";
        let expected = ["mgr1:2027", "mgr2:2027", "localhost:2027", "mgr2:2028"];
        assert_eq!(tried(lines, Some("mgr1")), expected);
    }

    #[test]
    fn a_new_node_asks_the_installers_server_last() {
        assert_eq!(tried("ecconfigd.1=mgr", None), ["mgr:2027"]);
        assert_eq!(tried("repo=auto,local\necconfigd.1=mgr", None), ["localhost:2027", "mgr:2027"]);
        assert_eq!(tried("repo=local\necconfigd.1=mgr", None), ["localhost:2027"]);
        assert_eq!(tried("ecconfigd.1=mgr", Some("other")), ["other:2027"]);
    }

    #[test]
    fn where_nothing_names_a_server_it_is_the_one_on_this_machine() {
        for lines in ["", "ecconfigd.1=a b"] {
            assert_eq!(tried(lines, None), ["localhost:2027"], "{lines}");
        }
        assert_eq!(addresses(None, None, Learned::default()), [this_machine()]);
    }
}
