//! Decides which servers may receive which credentials, and establishes trust in a server on first use.

use std::slice;

use ecconfigd_api::output::ChangeFlag;
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::Message;
use ecconfigd_client as client;
use ecconfigd_client::trust::{
    FINGERPRINT_COMMAND, KnownMembers, PinnedKey, RootTrust, ServerVerification, TrustStore,
};
use ecconfigd_client::{Credentials, PasswordSource, Remote, TrustError};
use ecconfigd_momentum::{Address, is_same_node};
use ecconfigd_tls::{self as tls, KeyId};

use super::failover::{Learned, addresses, is_same_server};
use crate::Error;
use crate::cli::args::VerificationOptions;
use crate::cli::caller_files::CallerFiles;
use crate::session::Session;
use crate::user::stored_login::StoredLogin;
use crate::user::{FINGERPRINT_VARIABLE, variable};

impl Session {
    /// The servers that may receive these credentials.
    pub fn trust_for(&self, credentials: &Credentials) -> Result<TrustStore, Error> {
        // Among the other trusted keys may be the stolen one that this command is about to replace.
        if let Some(verified) = self.verified_server.get() {
            return Ok(verified.clone());
        }
        let Some(user) = &self.user else {
            return if is_personal(credentials) {
                self.personal_trust()
            } else {
                self.node_trust()
            };
        };

        // A stored token goes only to the keys that are stored with it.
        let own = stored_trust(&self.layout)?;
        if matches!(credentials.source, PasswordSource::ApiToken { login: Some(_) }) {
            Ok(own)
        } else if let Some(text) = variable(FINGERPRINT_VARIABLE) {
            let invalid =
                |error| Error::usage(Message::new(FINGERPRINT_VARIABLE).because(error), []);
            let verification = ServerVerification::parse(text.trim()).map_err(invalid)?;
            Ok(TrustStore::verify(&user.server, verification)?)
        } else if own.is_empty() {
            self.limit_to_root(stored_trust(&user.machine)?)
        } else {
            Ok(own)
        }
    }

    /// The servers that may receive the node's own credentials.
    pub(super) fn node_trust(&self) -> Result<TrustStore, Error> {
        let trust = TrustStore::load(&self.layout)?.with_local_server(&self.layout);
        Ok(trust.with_keys(self.known_members()?.unwrap_or_default().trusted_keys()))
    }

    /// The servers that may receive a person's password or token on the node.
    pub fn personal_trust(&self) -> Result<TrustStore, Error> {
        self.limit_to_root(self.node_trust()?)
    }

    /// The service user can add any key to the node's files, so they count only against a server. They are the first
    /// to learn that a member was removed.
    fn limit_to_root(&self, node: TrustStore) -> Result<TrustStore, Error> {
        Ok(RootTrust::load(self.machine())?.trusted(self.machine()).limited_to(&node))
    }

    /// The `addresses` that may receive these credentials. A CA may also have signed the mail server's certificate, whose
    /// key the service user has, so with CAs the name counts too.
    pub(super) fn allowed_addresses(
        &self,
        credentials: &Credentials,
        addresses: &[Address],
    ) -> Result<Vec<Address>, Error> {
        let mut allowed = addresses.to_vec();
        if self.user.is_none() && self.verified_server.get().is_none() && is_personal(credentials) {
            let root = RootTrust::load(&self.layout)?;
            allowed.retain(|address| root.allows(address));
        }
        match addresses.first() {
            Some(server) if allowed.is_empty() => Err(Error::refused(
                format!("{server} is not listed in {}", self.layout.root_trust().display()),
                [&format!(
                    "if it is a configuration server, run `eccfg trust --ca-file FILE {server}`"
                )],
            )),
            _ => Ok(allowed),
        }
    }

    /// Changes root's list of servers, if root has started this command.
    pub fn update_root_trust(&self, update: impl FnOnce(&mut RootTrust)) -> Result<(), Error> {
        let Some(file) = &self.root_trust else { return Ok(()) };
        let mut root = RootTrust::load(&self.layout)?;
        update(&mut root);
        Ok(root.save(&self.layout, file)?)
    }

    fn machine(&self) -> &Layout {
        self.user.as_ref().map_or(&self.layout, |user| &user.machine)
    }
}

/// Whether these are a person's credentials, and not the node's own.
pub(super) fn is_personal(credentials: &Credentials) -> bool {
    !matches!(credentials.source, PasswordSource::NodeKey | PasswordSource::Stored(_))
}

/// The pins, learned members and local server of a node or of a user's login.
pub(super) fn stored_trust(layout: &Layout) -> Result<TrustStore, Error> {
    let trust = TrustStore::load(layout)?.with_local_server(layout);
    Ok(trust.with_keys(KnownMembers::load(layout).trusted_keys()))
}

/// Verifies a server's certificate and trusts the server from then on. An already trusted server is verified again
/// only if the command line specifies how.
///
/// # Errors
/// [`client::Error::Certificate`] if verification fails. Nothing is changed in that case.
pub fn trust_server(
    session: &Session,
    server: &Address,
    options: &VerificationOptions,
    files: CallerFiles,
    changed: &mut ChangeFlag,
) -> Result<(), Error> {
    match add_server(session, server, options, files)? {
        Some(trust) => save_trust(session, server, &trust, changed),
        None => Ok(()),
    }
}

/// Like [`trust_server`], but also stops trusting every key that is no longer in use at its address. It may have
/// been stolen, and pinned under another name of the server.
pub fn replace_server_key(
    session: &Session,
    server: &Address,
    options: &VerificationOptions,
    files: CallerFiles,
    changed: &mut ChangeFlag,
) -> Result<(), Error> {
    let server = server.with_default_port();
    let others = other_servers(session, &server)?;
    let Some(mut trust) = add_server(session, &server, options, files)? else { return Ok(()) };
    let mut notices = Vec::new();
    if let TrustStore::Keys(pins) = &mut trust {
        pins.retain(|pin| {
            if pin.address == server {
                return true;
            }
            let is_listed = others.iter().any(|other| is_same_server(other, &pin.address));
            let only_pin = TrustStore::Keys(vec![pin.clone()]);
            // An impostor may respond under the other form of the server's name.
            let is_alias =
                pin.address.port == server.port && is_same_node(&pin.address.host, &server.host);
            // A listed server may just be down.
            let is_in_use = !is_alias
                && trusted_as(&pin.address, only_pin).map_or(is_listed, |key| key.is_some());
            let action = if is_in_use { "Kept" } else { "Removed" };
            notices.push(format!("{action} the key that was pinned for {}.", pin.address));
            is_in_use
        });
    }
    save_trust(session, &server, &trust, changed)?;
    for notice in notices {
        session.output.info(notice);
    }
    if matches!(&trust, TrustStore::Keys(pins) if pins.len() > 1) {
        session.output.info(format_args!(
            "If another key was stolen, run `eccfg relocate {server}` to trust only this cluster."
        ));
    }
    Ok(())
}

/// The addresses that are not just other names of `server`, because `repo=` lists them next to it.
fn other_servers(session: &Session, server: &Address) -> Result<Vec<Address>, Error> {
    let origin = session.working_copy_for_names().ok().and_then(|own| own.origin().ok());
    let listed = addresses(session.cluster_boot()?.as_ref(), origin.as_ref(), Learned::default());
    let (same, others): (Vec<_>, Vec<_>) =
        listed.into_iter().partition(|address| is_same_server(address, server));
    Ok(if same.is_empty() { Vec::new() } else { others })
}

/// Returns the stored pins or CAs with this server added. `None` if it is pinned for everybody that this command acts
/// for, and the command line does not ask to verify it.
fn add_server(
    session: &Session,
    server: &Address,
    options: &VerificationOptions,
    files: CallerFiles,
) -> Result<Option<TrustStore>, Error> {
    let mut trust = TrustStore::load(&session.layout)?;
    let mut is_pinned = !options.is_given() && trusted_as(server, trust.clone())?.is_some();
    if is_pinned && session.user.is_none() {
        // An empty list accepts the local certificate at any address, and the service user can have pinned that.
        let root = RootTrust::load(&session.layout)?;
        is_pinned = root != root.without_servers()
            && root.allows(server)
            && trusted_as(server, session.personal_trust()?)?.is_some();
    }
    if is_pinned {
        return Ok(None);
    }
    trust.add(verify(session, server, options, files)?);
    Ok(Some(trust))
}

/// Verifies a server, and returns a trust store with nothing else. Later connections of this command use only that.
pub fn verify(
    session: &Session,
    server: &Address,
    options: &VerificationOptions,
    files: CallerFiles,
) -> Result<TrustStore, Error> {
    let machine = session.machine();
    let may_be_local = RootTrust::load(machine)?.trusts_local_server();

    // Without a terminal, the error must say that nobody could be asked, not that the user declined.
    let mut unverified = None;
    let mut confirm = |address: &Address, fingerprint| {
        let prompt = format_args!(
            "The certificate of {address} has this fingerprint:\n    {fingerprint}\n\
             To see the real fingerprint, run this on the server:\n    {FINGERPRINT_COMMAND}\n\
             Do the fingerprints match?"
        );
        let confirmed = session.output.confirm(prompt);
        unverified =
            confirmed.is_none().then(|| TrustError::Unverified(address.clone(), fingerprint));
        confirmed.unwrap_or(false)
    };
    let verification = match (&options.fingerprint, files.authorities) {
        (Some(text), _) => {
            ServerVerification::parse(text).map_err(|error| Error::usage(error, []))?
        }
        (None, Some(authorities)) => ServerVerification::Authorities(authorities),
        (None, None) if may_be_local && is_local_server(machine, server) => {
            ServerVerification::LocalServer(machine)
        }
        (None, None) => ServerVerification::Prompt(&mut confirm),
    };
    let verified = TrustStore::verify(server, verification);
    let verified = verified.map_err(|error| unverified.map_or(error, Into::into))?;
    Ok(session.verified_server.get_or_init(|| verified).clone())
}

/// Saves the trust store, and adds the verified server to root's. If the store has changed, first withdraws what relied
/// on the previous keys.
fn save_trust(
    session: &Session,
    server: &Address,
    trust: &TrustStore,
    changed: &mut ChangeFlag,
) -> Result<(), Error> {
    let is_changed = *trust != TrustStore::load(&session.layout)?;
    if session.user.is_none() {
        let etc = session.layout.etc();
        std::fs::create_dir_all(&etc).map_err(Error::file(&etc))?;
    } else if is_changed {
        // The new key may belong to another cluster, which must not receive the token.
        StoredLogin::remove(&session.layout)?;
    }
    if is_changed && KnownMembers::path(&session.layout).exists() {
        // The replaced key may have been stolen, and used to send a false member list.
        let mut members = KnownMembers::load(&session.layout);
        members.distrust();
        members.save(&session.layout)?;
    }
    trust.save(&session.layout)?;
    changed.mark_if(is_changed);
    session.update_root_trust(|root| {
        let before = root.clone();
        if is_changed {
            root.keep_only(trust);
        }
        if let Some(verified) = session.verified_server.get() {
            root.add(server, verified.clone());
        }
        changed.mark_if(*root != before);
    })
}

/// Connects to the server. If `trust` accepts it, returns a trust store with nothing else.
pub fn trusted_as(server: &Address, trust: TrustStore) -> Result<Option<TrustStore>, Error> {
    if trust.is_empty() {
        return Ok(None);
    }
    let remote = match Remote::connect(slice::from_ref(server), trust.client_config()?) {
        Err(client::Error::Certificate(_)) => return Ok(None),
        connected => connected?,
    };
    let TrustStore::Keys(_) = trust else { return Ok(Some(trust)) };
    let key =
        KeyId::of(remote.certificate()).map_err(|error| Error::refused(error.to_string(), []))?;
    Ok(Some(TrustStore::Keys(vec![PinnedKey { key, address: server.with_default_port() }])))
}

/// Whether the server is local and its certificate file is readable. On a fresh host, the first connection starts the
/// server, which creates its certificate before responding.
fn is_local_server(machine: &Layout, server: &Address) -> bool {
    let has_certificate = || tls::fingerprint(&machine.certificates()).is_ok();
    if server.is_loopback() && !has_certificate() {
        // Only the side effect matters: the certificate file is checked below.
        let _ = client::probe_certificate(server);
    }
    server.is_loopback() && has_certificate()
}
