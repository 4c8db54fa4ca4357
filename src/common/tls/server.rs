//! Server-side TLS configuration.

use std::sync::Arc;

use arc_swap::ArcSwap;
use rustls::crypto::aws_lc_rs::{Ticketer, default_provider};
use rustls::server::{ClientHello, NoServerSessionStorage, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::version::{TLS12, TLS13};
use rustls::{ConfigBuilder, ServerConfig, WantsVerifier};

use super::error::Error;
use super::leaf::Fingerprint;
use super::node_key;
use super::pair::Pair;
use super::trust::KeyId;

/// Server-side TLS. The certificate can be replaced at any time: open connections are unaffected, and new handshakes
/// use the new certificate.
#[derive(Debug)]
pub struct ServerTls {
    config: Arc<ServerConfig>,
    config_for_nodes: Arc<ServerConfig>,
    pub(super) presented: Arc<PresentedCertificate>,
}

/// The certificate presented in handshakes.
#[derive(Debug)]
pub(super) struct PresentedCertificate(ArcSwap<Pair>);

impl PresentedCertificate {
    pub(super) fn current(&self) -> Arc<CertifiedKey> {
        self.0.load().certified.clone()
    }

    pub(super) fn key(&self) -> KeyId {
        KeyId::of_leaf(&self.0.load().leaf)
    }
}

impl ResolvesServerCert for PresentedCertificate {
    fn resolve(&self, _client_hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.current())
    }
}

impl ServerTls {
    /// Serves `pair` over TLS 1.2 and 1.3, with HTTP/1.1.
    ///
    /// # Errors
    /// [`Error::Tls`] if no randomness is available for the ticket keys.
    pub fn new(pair: Pair) -> Result<ServerTls, Error> {
        let presented = Arc::new(PresentedCertificate(ArcSwap::from_pointee(pair)));
        let mut config = versions()
            .map_err(Error::Tls)?
            .with_no_client_auth()
            .with_cert_resolver(presented.clone());
        // Not HTTP/2: git hangs with libcurl 7.84 to 8.1 if a push ends just after a flow-control window does
        // (https://github.com/curl/curl/pull/12363).
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        // With session tickets, the server stores no session state, even for thousands of nodes.
        config.ticketer = Ticketer::new().map_err(Error::Tls)?;
        config.session_storage = Arc::new(NoServerSessionStorage {});
        let config_for_nodes = Arc::new(node_key::server_config(presented.clone())?);
        Ok(ServerTls { config: Arc::new(config), config_for_nodes, presented })
    }

    /// The configuration for accepting connections. It always presents the certificate from the latest [`Self::swap`].
    pub fn config(&self) -> Arc<ServerConfig> {
        self.config.clone()
    }

    /// Like [`Self::config`], for clients that negotiate [`NODE_PROTOCOL`](super::NODE_PROTOCOL).
    pub fn config_for_nodes(&self) -> Arc<ServerConfig> {
        self.config_for_nodes.clone()
    }

    /// Presents `pair` in all later handshakes.
    pub fn swap(&self, pair: Pair) {
        self.presented.0.store(Arc::new(pair));
    }

    /// The current pair.
    pub fn pair(&self) -> Arc<Pair> {
        self.presented.0.load_full()
    }

    /// The fingerprint of the current certificate.
    pub fn fingerprint(&self) -> Fingerprint {
        self.presented.0.load().fingerprint()
    }

    /// The expiry date of the current certificate, in UTC.
    pub fn expiry_date(&self) -> String {
        self.presented.0.load().expiry_date()
    }
}

/// The supported TLS versions. The provider is explicit, because the process default may be unset or different.
pub(super) fn versions() -> Result<ConfigBuilder<ServerConfig, WantsVerifier>, rustls::Error> {
    ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_protocol_versions(&[&TLS13, &TLS12])
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};

    use rustls::client::Resumption;
    use rustls::pki_types::ServerName;
    use rustls::{
        ClientConfig, ClientConnection, HandshakeKind, ProtocolVersion, RootCertStore,
        ServerConnection, SupportedProtocolVersion,
    };
    use tempfile::tempdir;

    use super::super::names::Names;
    use super::super::renewal::ensure;
    use super::*;

    fn new_pair() -> Pair {
        let names = Names::for_machine("mgr.example.com").unwrap();
        let prefix = tempdir().unwrap();
        ensure(prefix.path(), &names, std::time::SystemTime::now()).unwrap().0
    }

    /// A client that trusts only the certificate of `pair`.
    fn client(pair: &Pair, version: &'static SupportedProtocolVersion) -> Arc<ClientConfig> {
        let mut roots = RootCertStore::empty();
        roots.add(pair.chain()[0].clone()).unwrap();
        let mut config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
            .with_protocol_versions(&[version])
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        config.resumption = Resumption::in_memory_sessions(8);
        Arc::new(config)
    }

    struct Link {
        client: ClientConnection,
        server: ServerConnection,
    }

    impl Link {
        fn handshake(
            tls: &ServerTls,
            client: &Arc<ClientConfig>,
            host: &'static str,
        ) -> Result<Link, rustls::Error> {
            let name = ServerName::try_from(host).unwrap();
            let mut link = Link {
                client: ClientConnection::new(client.clone(), name)?,
                server: ServerConnection::new(tls.config())?,
            };
            while link.client.is_handshaking() || link.server.is_handshaking() {
                link.exchange()?;
            }
            link.exchange()?;
            Ok(link)
        }

        fn exchange(&mut self) -> Result<(), rustls::Error> {
            let mut wire = Vec::new();
            while self.client.wants_write() {
                self.client.write_tls(&mut wire).unwrap();
            }
            deliver(&wire, |bytes| self.server.read_tls(bytes).unwrap());
            self.server.process_new_packets()?;
            wire.clear();
            while self.server.wants_write() {
                self.server.write_tls(&mut wire).unwrap();
            }
            deliver(&wire, |bytes| self.client.read_tls(bytes).unwrap());
            self.client.process_new_packets().map(|_| ())
        }
    }

    fn deliver(mut wire: &[u8], mut read: impl FnMut(&mut &[u8]) -> usize) {
        while !wire.is_empty() {
            assert_ne!(read(&mut wire), 0, "the receiver's buffer is full");
        }
    }

    #[test]
    fn supports_both_versions_and_only_http_1_1() {
        let pair = new_pair();
        let clients = [&TLS12, &TLS13].map(|version| client(&pair, version));
        let tls = ServerTls::new(pair).unwrap();
        let versions = clients.map(|client| {
            let link = Link::handshake(&tls, &client, "localhost").unwrap();
            assert_eq!(link.client.alpn_protocol(), Some(b"http/1.1".as_slice()));
            link.client.protocol_version().unwrap()
        });
        assert_eq!(versions, [ProtocolVersion::TLSv1_2, ProtocolVersion::TLSv1_3]);
    }

    #[test]
    fn certificate_is_valid_only_for_this_machines_names() {
        let pair = new_pair();
        let client = client(&pair, &TLS13);
        let tls = ServerTls::new(pair).unwrap();
        for host in ["mgr.example.com", "mgr", "localhost", "127.0.0.1", "::1"] {
            Link::handshake(&tls, &client, host).unwrap();
        }
        assert!(Link::handshake(&tls, &client, "other.example.com").is_err());
    }

    #[test]
    fn swap_affects_new_handshakes_but_not_open_connections() {
        let old = new_pair();
        let new = new_pair();
        let trusts_old = client(&old, &TLS13);
        let trusts_new = client(&new, &TLS13);
        let tls = ServerTls::new(old).unwrap();
        let mut running = Link::handshake(&tls, &trusts_old, "mgr").unwrap();
        assert!(Link::handshake(&tls, &trusts_new, "mgr").is_err());

        let fingerprint = new.fingerprint();
        let expiry_date = new.expiry_date();
        tls.swap(new);
        assert_eq!((tls.fingerprint(), tls.expiry_date()), (fingerprint, expiry_date));
        Link::handshake(&tls, &trusts_new, "mgr").unwrap();
        running.client.writer().write_all(b"still here").unwrap();
        running.exchange().unwrap();
        let mut received = [0; 10];
        running.server.reader().read_exact(&mut received).unwrap();
        assert_eq!(&received, b"still here");
    }

    #[test]
    fn sessions_resume_with_tickets() {
        for version in [&TLS12, &TLS13] {
            let pair = new_pair();
            let client = client(&pair, version);
            let tls = ServerTls::new(pair).unwrap();
            let kinds = [(); 2].map(|()| {
                let link = Link::handshake(&tls, &client, "mgr").unwrap();
                link.client.handshake_kind().unwrap()
            });
            assert!(matches!(kinds[0], HandshakeKind::Full));
            assert!(matches!(kinds[1], HandshakeKind::Resumed));
        }
    }
}
