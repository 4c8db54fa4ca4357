//! The configuration server as a node sees it: one HTTP connection over TLS that is kept open.
//!
//! Everything here blocks. A request goes through `client`, which connects (`dial`) if there is no
//! open connection, to `response`. A status that is no success becomes a sentence for the person at
//! the terminal (`status_error`).

mod arrival;
mod branch;
mod client;
mod connection;
mod dial;
mod dial_error;
mod error;
mod fetch;
mod file;
mod heads;
mod json;
mod limits;
mod machine;
mod nodes;
mod object_ids;
mod pack;
mod poll;
mod probe;
mod push;
mod push_report;
mod request;
mod request_body;
mod response;
mod sanitize;
mod saved_file;
mod small_packs;
mod status_error;
mod tls_error;
mod transfer_progress;
mod upload_pack;

use ecconfigd_momentum::Address;
use ecconfigd_tls::Fingerprint;
pub use error::Error;
use headers::Authorization;
use headers::authorization::Credentials as _;
pub use heads::SubclusterHead;
pub use nodes::NodeList;
pub use poll::{HeadsAnswer, HeadsQuery};
pub(crate) use probe::probe_certificate;
pub use push_report::PushResult;
pub(crate) use request::percent_encode;
use rustls::ClientConfig;
use rustls::pki_types::CertificateDer;
pub(crate) use sanitize::sanitize;
pub use saved_file::SaveResult;
pub(super) use small_packs::combine_small_packs;
pub use transfer_progress::TransferProgress;

use self::client::HttpClient;
use super::credentials::{Credentials, PasswordSource};

/// A server that was reached and is trusted.
pub struct Remote {
    client: HttpClient,
    /// Whether the server is known to take [`HeadsQuery`] by GET only, because it is an older one.
    is_get_only: bool,
    /// What is sent with each push.
    push_options: Vec<String>,
    /// Whether the server may put a pushed commit on top of newer ones.
    pub(super) may_rebase: bool,
}

impl Remote {
    /// Tries the addresses in order, each for a few seconds, and keeps the first that can be
    /// reached and that `tls` trusts. If none can be used and one of them refuses connections, it
    /// may be restarting, and all are tried again for three seconds.
    ///
    /// # Errors
    /// [`Error::Certificate`] if a server was reached that is not trusted, else
    /// [`Error::Connection`].
    pub fn connect(addresses: &[Address], tls: ClientConfig) -> Result<Self, Error> {
        let addresses: Vec<Address> = addresses.iter().map(Address::with_default_port).collect();
        Ok(Self {
            client: HttpClient::connect(&addresses, tls)?,
            is_get_only: false,
            push_options: Vec::new(),
            may_rebase: false,
        })
    }

    /// Sends these credentials with all further requests.
    pub fn log_in(&mut self, credentials: &Credentials) {
        let authorization = match credentials.source {
            PasswordSource::NodeKey => None,
            PasswordSource::Token => {
                let bearer = Authorization::bearer(credentials.password()).ok();
                bearer.map(|Authorization(bearer)| bearer.encode())
            }
            _ => {
                let Authorization(basic) =
                    Authorization::basic(&credentials.name, credentials.password());
                Some(basic.encode())
            }
        };
        self.client.log_in(credentials, authorization);
    }

    /// Sends these options with the following pushes.
    pub fn set_push_options(&mut self, options: Vec<String>) {
        self.push_options = options;
    }

    /// Whether to wait for a busy server and ask it again, as is done unless this is called. If not, its
    /// refusal is returned at once.
    pub fn set_waits_while_busy(&mut self, waits: bool) {
        self.client.waits_while_busy = waits;
    }

    /// Asks the server to send its member list with any response, unless that has this tag.
    pub fn track_members(&mut self, known: u64) {
        self.client.known_members = Some(known);
    }

    /// The member list, if the server has sent one since the last call.
    pub fn take_members(&mut self) -> Option<String> {
        self.client.new_members.take()
    }

    /// The address of the server.
    pub fn address(&self) -> &Address {
        &self.client.address
    }

    /// The certificate that the server has presented.
    pub fn certificate(&self) -> &CertificateDer<'static> {
        &self.client.certificate
    }

    /// The fingerprint of [`Remote::certificate`].
    pub fn fingerprint(&self) -> Fingerprint {
        Fingerprint::of(self.certificate())
    }
}
