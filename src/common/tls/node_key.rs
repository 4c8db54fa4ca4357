//! Client authentication for nodes. A node presents its own certificate and is identified by its key only.
//!
//! Only clients that negotiate [`NODE_PROTOCOL`] are asked for a certificate. Browsers would show a prompt, and git and
//! curl may be configured with a certificate meant for another server.

use std::sync::Arc;
use std::time::SystemTime;

use rustls::client::ResolvesClientCert;
use rustls::crypto::aws_lc_rs::Ticketer;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::server::{NoServerSessionStorage, ResolvesServerCert};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ServerConfig};

use super::error::Error;
use super::key::PrivateKey;
use super::members::{KnownKeys, config_for_keys};
use super::names::Names;
use super::self_signed::issue;
use super::trust::KeyId;

/// The ALPN name (RFC 7301) for nodes with a key: HTTP/1.1, with the same routes as for other clients.
pub const NODE_PROTOCOL: &[u8] = b"ecconfigd-node/1";

/// All nodes use the same common name, so that a certificate reveals nothing about its node.
const COMMON_NAME: &str = "eccfg";

/// Maximum size of a node's certificate chain. The certificates that we issue are about 400 bytes.
const MAX_CERTIFICATE: usize = 4 << 10;

/// The private key of a node.
#[derive(Debug)]
pub struct NodePrivateKey(PrivateKey);

impl NodePrivateKey {
    /// Generates a new key.
    ///
    /// # Errors
    /// If no randomness is available.
    pub fn generate() -> Result<Self, Error> {
        PrivateKey::generate().map(Self).map_err(no_certificate)
    }

    /// Parses the first private key in a PEM text.
    pub fn from_pem(text: &str) -> Option<Self> {
        PrivateKey::all_in(text).into_iter().next().map(Self)
    }

    /// The key in PEM.
    pub fn pem(&self) -> &str {
        self.0.pem()
    }

    /// Configures a client to present this key.
    ///
    /// # Errors
    /// If the key cannot sign a certificate.
    pub fn configure_client(&self, config: &mut ClientConfig) -> Result<(), Error> {
        let signer = self
            .0
            .signer()
            .ok_or_else(|| no_certificate(rcgen::Error::UnsupportedSignatureAlgorithm))?;
        let certified = CertifiedKey::new(vec![self.certificate()?], signer);
        let presented: Arc<dyn ResolvesClientCert> = Arc::new(SingleCertAndKey::from(certified));
        config.client_auth_cert_resolver = presented;
        config.alpn_protocols = vec![NODE_PROTOCOL.to_vec(), b"http/1.1".to_vec()];
        Ok(())
    }

    /// The hash of the public key, which servers register.
    ///
    /// # Errors
    /// If the key cannot sign a certificate.
    pub fn id(&self) -> Result<KeyId, Error> {
        KeyId::of(&self.certificate()?)
    }

    fn certificate(&self) -> Result<CertificateDer<'static>, Error> {
        let names = Names::given(COMMON_NAME.into(), []);
        let pem = issue(&names, &self.0, SystemTime::now()).map_err(no_certificate)?;
        CertificateDer::from_pem_slice(pem.as_bytes())
            .map_err(|error| Error::Presented(error.to_string()))
    }
}

fn no_certificate(error: rcgen::Error) -> Error {
    Error::Issue("this node's key".into(), error)
}

/// Accepts any key. The handshake only proves possession of the key, and the node is looked up for each request.
#[derive(Debug)]
struct AnyKey;

impl KnownKeys for AnyKey {
    fn knows(&self, _key: &KeyId) -> bool {
        true
    }
}

/// The server configuration for nodes that present a key.
///
/// # Errors
/// [`Error::Tls`] if no randomness is available for the ticket keys.
pub(super) fn server_config(presented: Arc<dyn ResolvesServerCert>) -> Result<ServerConfig, Error> {
    let mut config = config_for_keys(Arc::new(AnyKey), MAX_CERTIFICATE, presented, NODE_PROTOCOL)?;
    // These tickets contain the client's certificate, and must not be valid for other kinds of connection.
    config.ticketer = Ticketer::new().map_err(Error::Tls)?;
    config.session_storage = Arc::new(NoServerSessionStorage {});
    Ok(config)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::time::SystemTime;

    use rustls::pki_types::ServerName;
    use rustls::{ClientConnection, Connection, ServerConnection, SignatureScheme};

    use super::*;
    use crate::{ServerTls, ensure, trust_any_for_inspection};

    /// Records whether the server requested a certificate.
    #[derive(Debug, Default)]
    struct RequestRecorder(AtomicBool);

    impl ResolvesClientCert for RequestRecorder {
        fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
            self.0.store(true, Ordering::Relaxed);
            None
        }

        fn has_certs(&self) -> bool {
            true
        }
    }

    fn server() -> ServerTls {
        let prefix = tempfile::tempdir().unwrap();
        let names = Names::for_machine("mgr").unwrap();
        ServerTls::new(ensure(prefix.path(), &names, SystemTime::now()).unwrap().0).unwrap()
    }

    /// Completes a handshake and returns the server's side.
    fn handshake(server: Arc<ServerConfig>, client: ClientConfig) -> ServerConnection {
        let name = ServerName::try_from("mgr").unwrap();
        let mut client = Connection::from(ClientConnection::new(client.into(), name).unwrap());
        let mut server = Connection::from(ServerConnection::new(server).unwrap());
        while client.is_handshaking() || server.is_handshaking() {
            exchange(&mut client, &mut server);
            exchange(&mut server, &mut client);
        }
        let Connection::Server(server) = server else { unreachable!() };
        server
    }

    fn exchange(from: &mut Connection, to: &mut Connection) {
        let mut wire = Vec::new();
        while from.wants_write() {
            from.write_tls(&mut wire).unwrap();
        }
        let mut wire = wire.as_slice();
        while !wire.is_empty() {
            to.read_tls(&mut wire).unwrap();
            to.process_new_packets().unwrap();
        }
    }

    #[test]
    fn only_nodes_are_asked_for_a_certificate() {
        let server = server();
        let key = NodePrivateKey::generate().unwrap();
        let mut client = trust_any_for_inspection().unwrap();
        key.configure_client(&mut client).unwrap();
        let connection = handshake(server.config_for_nodes(), client);
        let presented = connection.peer_certificates().unwrap();
        assert_eq!(KeyId::of(&presented[0]).unwrap(), key.id().unwrap());
        assert_eq!(connection.alpn_protocol(), Some(NODE_PROTOCOL));

        for protocols in [vec![], vec![b"http/1.1".to_vec()]] {
            let mut client = trust_any_for_inspection().unwrap();
            let recorder = Arc::new(RequestRecorder::default());
            client.alpn_protocols = protocols;
            client.client_auth_cert_resolver = recorder.clone();
            let connection = handshake(server.config(), client);
            assert!(connection.peer_certificates().is_none());
            assert!(!recorder.0.load(Ordering::Relaxed));
        }
    }

    #[test]
    fn key_round_trips_through_pem() {
        let key = NodePrivateKey::generate().unwrap();
        let text = format!("node mta7\n{}", key.pem());
        let read = NodePrivateKey::from_pem(&text).unwrap();
        assert_eq!(read.id().unwrap(), key.id().unwrap());
        assert!(NodePrivateKey::from_pem("node mta7\n").is_none());
    }
}
