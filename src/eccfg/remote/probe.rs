//! Connects to a server that is not trusted yet, to see its certificate.

use std::sync::Arc;

use ecconfigd_momentum::Address;
use ecconfigd_tls as tls;
use rustls::pki_types::CertificateDer;

use super::Error;
use super::dial::dial_any;

/// The certificate that a server presents, after it has proved that it holds the key. No request is
/// sent to the server.
pub(crate) fn probe_certificate(address: &Address) -> Result<CertificateDer<'static>, Error> {
    let config = tls::trust_any_for_inspection().map_err(|e| Error::Certificate(e.to_string()))?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|e| Error::io("setting up the connection", &e))?;
    let config = Arc::new(config);
    let connection = runtime.block_on(dial_any(std::slice::from_ref(address), &config));
    let certificate = connection.map(|(_, connection)| connection.certificate);
    runtime.shutdown_background();
    certificate
}
