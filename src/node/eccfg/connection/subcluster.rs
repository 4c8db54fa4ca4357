//! Keeps a person's commands on a node in the subcluster that root has chosen.
//!
//! The service user can write any name into the working copy and cluster.boot, and a person's rights reach further than
//! the node's. Each check takes the opened checkout, because the files can change at any time.

use ecconfigd_base::message::Message;
use ecconfigd_client::percent_encode;
use ecconfigd_client::trust::RootTrust;
use ecconfigd_momentum::is_node_name;
use ecconfigd_worktree::Checkout;

use super::trust::is_personal;
use crate::Error;
use crate::session::Session;

/// Records the node's subcluster, if root has started this command.
pub fn pin_subcluster(session: &Session, name: &str) -> Result<(), Error> {
    if !session.uses_node_files()? {
        return Ok(());
    }
    session.update_root_trust(|root| root.subcluster = Some(inert(name)))
}

/// Fails if a person is logged in, and the checkout's subcluster is not [the chosen one](chosen_subcluster).
pub fn authorize_checkout(session: &Session, checkout: &Checkout) -> Result<(), Error> {
    if session.known_credentials().is_some_and(is_personal) {
        chosen_subcluster(session, checkout)?;
    }
    Ok(())
}

/// The checkout's subcluster. On a node, root must have recorded it, or `--subcluster` must name it.
pub fn chosen_subcluster(session: &Session, checkout: &Checkout) -> Result<String, Error> {
    let name = inert(&checkout.subcluster);
    // The checkout in the directory `global` does not take its name from a file.
    if checkout.prefix.is_empty()
        && session.options.subcluster.as_ref() != Some(&checkout.subcluster)
        && session.uses_node_files()?
        && let Some(pinned) = RootTrust::load(&session.layout)?.subcluster
        && pinned != name
    {
        return Err(Error::refused(
            Message::new(format!("this node is set up for subcluster {pinned}, not {name}")).note(
                format!("cluster.boot or the working copy names {name}, and ecuser can edit both"),
            ),
            [
                &format!(
                    "to use {pinned}, set cluster_name={pinned} in cluster.boot, and run `eccfg pull`"
                ),
                &format!(
                    "only if you are moving this node, run `eccfg register --subcluster {name}` as root"
                ),
            ],
        ));
    }
    Ok(checkout.subcluster.clone())
}

/// The name in a form that is safe in root's file and in a hint's command. A valid one stays as it is.
fn inert(name: &str) -> String {
    if is_node_name(name) { name.to_owned() } else { percent_encode(name) }
}
