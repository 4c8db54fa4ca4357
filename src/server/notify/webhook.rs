//! Sends an event to a webhook in one request over verified TLS. Redirects are not followed, and only the head of
//! the response is read.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use data_encoding::HEXLOWER;
use ecconfigd_settings::Webhook;
use headers::{Date, Header};
use hmac::{Hmac, KeyInit, Mac};
use http_body_util::Full;
use hyper::client::conn::http1;
use hyper::header::{CONTENT_TYPE, HOST, HeaderValue, RETRY_AFTER, USER_AGENT};
use hyper::{Request, Uri};
use hyper_util::rt::TokioIo;
use ipnet::IpNet;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use serde_json::json;
use sha2::Sha256;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::event::full_text;
use super::{DeliveryFailure, Event, TIME_LIMIT, blocking, destination, read};

/// A notification is abandoned after a day, and should get more than one further attempt.
const MAX_RETRY_AFTER: Duration = Duration::from_hours(6);

pub(super) async fn send(webhook: Webhook, event: &Event) -> Result<(), DeliveryFailure> {
    let allow = webhook.allow.clone();
    let event = event.clone();
    let (url, request, tls) = blocking(move || {
        let url = url(&webhook)?;
        let request = request(&webhook, &url, &event)?;
        Ok((url, request, tls(&webhook)?))
    })
    .await?;
    let sent = timeout(TIME_LIMIT, exchange(&url, request, tls, &allow)).await;
    sent.map_err(|_| format!("timed out after {} seconds", TIME_LIMIT.as_secs()))?
}

fn url(webhook: &Webhook) -> Result<Uri, String> {
    let from_file = match &webhook.url_file {
        Some(path) => String::from_utf8(read(path)?).ok(),
        None => None,
    };
    let text = from_file.or(webhook.url.clone());
    text.filter(|text| Webhook::is_url(text))
        .and_then(|text| text.trim().parse().ok())
        .ok_or_else(|| "invalid URL: expected https://HOST/PATH".to_owned())
}

fn request(webhook: &Webhook, url: &Uri, event: &Event) -> Result<Request<Full<Bytes>>, String> {
    // Chat services interpret these three characters as links and mentions.
    let text = full_text(event).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    let payload = if webhook.is_text { json!({ "text": text }) } else { json!(event) };
    let body = payload.to_string();

    let mut request = Request::post(url.path_and_query().map_or("/", |path| path.as_str()))
        .header(HOST, url.authority().map_or("", |host| host.as_str()))
        .header(CONTENT_TYPE, "application/json")
        .header(USER_AGENT, concat!("ecconfigd/", env!("CARGO_PKG_VERSION")))
        .header("x-ecconfigd-event", &event.event)
        .header("x-ecconfigd-id", &event.id);
    if let Some(file) = &webhook.secret_file {
        let mac = Hmac::<Sha256>::new_from_slice(read(file)?.trim_ascii())
            .expect("HMAC accepts any key length");
        let digits = HEXLOWER.encode(&mac.chain_update(&body).finalize().into_bytes());
        request = request.header("x-ecconfigd-signature", format!("sha256={digits}"));
    }
    request.body(body.into()).map_err(|error| error.to_string())
}

fn tls(webhook: &Webhook) -> Result<ClientConfig, String> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(match &webhook.ca_file {
        Some(file) => CertificateDer::pem_slice_iter(&read(file)?).map_while(Result::ok).collect(),
        None => rustls_native_certs::load_native_certs().certs,
    });
    let builder = ClientConfig::builder_with_provider(aws_lc_rs::default_provider().into())
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?;
    Ok(builder.with_root_certificates(roots).with_no_client_auth())
}

async fn exchange(
    url: &Uri,
    request: Request<Full<Bytes>>,
    tls: ClientConfig,
    allow: &[IpNet],
) -> Result<(), DeliveryFailure> {
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    let name =
        ServerName::try_from(host.to_owned()).map_err(|_| format!("invalid host name {host:?}"))?;
    let stream = destination::connect(host, url.port_u16().unwrap_or(443), allow).await?;
    let stream = TlsConnector::from(Arc::new(tls)).connect(name, stream).await;
    let stream = stream.map_err(|error| {
        format!("TLS handshake with {host} failed ({error}); to trust a private CA, set ca_file")
    })?;

    let failed = |error: hyper::Error| format!("invalid HTTP response from {host}: {error}");
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(failed)?;
    // Dropping the set closes the connection, even if the peer is still sending.
    let mut running = JoinSet::new();
    running.spawn(connection);
    let response = sender.send_request(request).await.map_err(failed)?;
    let status = response.status();
    if status.is_success() {
        return Ok(());
    }
    let retry_after =
        response.headers().get(RETRY_AFTER).and_then(|value| delay(value, SystemTime::now()));
    let retry_after = retry_after.unwrap_or_default().min(MAX_RETRY_AFTER);
    Err(DeliveryFailure { retry_after, ..format!("{host} returned {status}").into() })
}

/// A `Retry-After` is a number of seconds or a date.
fn delay(retry_after: &HeaderValue, now: SystemTime) -> Option<Duration> {
    match retry_after.to_str().ok()?.parse() {
        Ok(seconds) => Some(Duration::from_secs(seconds)),
        Err(_) => SystemTime::from(Date::decode(&mut [retry_after].into_iter()).ok()?)
            .duration_since(now)
            .ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(1_800_000_000);
        let seconds =
            |text| delay(&HeaderValue::from_static(text), now).map(|delay| delay.as_secs());
        assert_eq!(seconds("120"), Some(120));
        assert_eq!(seconds("Fri, 15 Jan 2027 08:01:00 GMT"), Some(60));
        assert_eq!(seconds("Fri, 15 Jan 2027 07:00:00 GMT"), None);
        assert_eq!(seconds("soon"), None);
    }
}
