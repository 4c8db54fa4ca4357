//! Warns when hosts disappear from the list of peers, which Momentum and the configuration servers share.

use std::collections::HashSet;

use ecconfigd_momentum::GLOBAL;
use ecconfigd_momentum::config::{Code, Diagnostic, Span};
use ecconfigd_momentum::peers::{FILES, Peer};

use crate::{FileDiagnostic, Site};

const MAX_NAMED: usize = 10;

pub(crate) fn find(before: &Site, after: &Site) -> Option<FileDiagnostic> {
    let old_file = file_in_effect(before)?;
    let old = before.files[&old_file].peers.as_ref()?;
    let new_file = file_in_effect(after);
    let kept: HashSet<String> = match &new_file {
        // An invalid list has its own error.
        Some(file) => after.files[file].peers.as_ref()?.iter().map(name).collect(),
        None => HashSet::new(),
    };
    // The sample file asks for `localhost` to be replaced.
    let removed: Vec<String> =
        old.iter().map(name).filter(|name| name != "localhost" && !kept.contains(name)).collect();
    if removed.is_empty() {
        return None;
    }
    let mut names: Vec<String> = removed
        .iter()
        .take(MAX_NAMED)
        .map(|name| format!("{name:.60}").escape_debug().to_string())
        .collect();
    if removed.len() > MAX_NAMED {
        names.push(format!("and {} more", removed.len() - MAX_NAMED));
    }
    let message = format!("removed from the list of peers: {}", names.join(", "));
    let help = "a mail node that is not listed leaves the messaging bus, and a configuration \
                server leaves its cluster";
    let diagnostic =
        Diagnostic::warning(Span::default(), Code::RemovedPeer, message).with_help(help);
    Some(FileDiagnostic { file: new_file.unwrap_or(old_file), diagnostic })
}

fn file_in_effect(site: &Site) -> Option<String> {
    FILES.iter().map(|name| format!("{GLOBAL}/{name}")).find(|path| site.is_analyzed(path))
}

fn name(peer: &Peer) -> String {
    peer.name.to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::TestFiles;

    fn listing(peers: &str) -> TestFiles {
        TestFiles::new(&[(
            "global/msgc_server.conf",
            &format!("msgc_server {{ peers = [ {peers} ] }}"),
        )])
    }

    fn warning(before: &TestFiles, after: &TestFiles) -> Option<String> {
        find(&before.site(), &after.site()).map(|found| found.diagnostic.message)
    }

    #[test]
    fn overwriting_deleting_or_hiding_the_list_names_the_lost_peers() {
        let expected = Some("removed from the list of peers: mta1".to_owned());
        let nodes = listing("mta1 = 192.0.2.1");
        let servers = listing("cm1 = 192.0.2.2");
        assert_eq!(warning(&nodes, &servers), expected);
        assert_eq!(warning(&nodes, &TestFiles::default()), expected);
        let mbus = [("global/mbus.conf", "Spread_Segment 192.0.2.255:4803 { mta1 192.0.2.1 }")];
        assert_eq!(warning(&TestFiles::new(&mbus), &servers.with(&mbus)), expected);
    }

    #[test]
    fn adding_or_moving_a_peer_and_replacing_the_sample_are_harmless() {
        let before = listing("localhost = 127.0.0.1 mta1 = 192.0.2.1");
        assert_eq!(warning(&before, &listing("MTA1 = 192.0.2.9 cm1 = 192.0.2.2")), None);
    }
}
