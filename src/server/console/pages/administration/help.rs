//! Commands for connecting to this server.

use ecconfigd_control::Error;

use crate::html::{Card, Page, Paragraph, Preformatted};
use crate::visit::Visit;

pub(crate) fn page(visit: &Visit) -> Result<Page, Error> {
    let host = &visit.host;
    let account = &visit.visitor.caller.account().name;
    let fingerprint = visit.app.tls.fingerprint();
    let pin = visit.app.tls.key();
    let mut page = Page::new("Help");
    page.subtitle = "These commands are filled in for this server and your account.".into();
    for (heading, explanation, commands) in [
        (
            "Work from your own machine",
            "Log in once, then check out a subcluster to edit and commit its files.",
            format!(
                "eccfg login --username {account} --fingerprint {fingerprint} {host}\n\
                 eccfg checkout default ~/default"
            ),
        ),
        (
            "Set up a node",
            "Run this as root on the node. It requires an administrator's password.",
            format!(
                "eccfg bootstrap --username {account} --clustername default --fingerprint \
                 {fingerprint} {host}"
            ),
        ),
        (
            "Clone with git",
            "This verifies the server by its key, which requires git 2.8 or later.",
            format!(
                "git config --global http.https://{host}/.pinnedPubkey {pin}\n\
                 git config --global http.https://{host}/.sslVerify false\n\
                 git clone https://{account}@{host}/config/default"
            ),
        ),
        (
            "Download one file",
            "This verifies the server by its key, which requires curl 7.44 or later.",
            format!(
                "curl --insecure --pinnedpubkey {pin} --user {account} \
                 https://{host}/config/default/boot/default/ecelerity.conf"
            ),
        ),
        (
            "Certificate fingerprint",
            "Compare it with the one that eccfg shows when it first connects.",
            fingerprint.to_string(),
        ),
        ("Documentation", "", "man eccfg\nman ecconfigd\nls /usr/share/doc/ecconfigd".to_owned()),
    ] {
        let card = Card::new(heading).with(Paragraph::muted(explanation));
        page.add(card.with(Preformatted { text: commands.into() }));
    }
    Ok(page)
}
