//! The server's certificate: creation at the first start, renewal, and reloading while the server runs.

use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, SystemTime};

use ecconfigd_api::CertificateNotice;
use ecconfigd_base::events;
use ecconfigd_base::files::{self, FileStamp};
use ecconfigd_base::layout::Layout;
use ecconfigd_base::message::ToMessage;
use ecconfigd_base::time::unix_now;
use ecconfigd_replication::certificate_dates;
use ecconfigd_tls::{self as tls, Maintenance, Names, Pair, ServerTls};
use nix::unistd::gethostname;
use parking_lot::Mutex;
use tokio::task;
use tokio::time::sleep;

use crate::daemon::failure::Failure;

/// How often to poll the files, the clock and the host name. Polling is needed because no event reports a change behind
/// a chain of symbolic links, or a clock adjustment.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The key and certificate are replaced one after the other, and should match again after this delay.
const REPLACEMENT_TIME: Duration = Duration::from_secs(1);

pub(crate) struct Certificate {
    dir: PathBuf,
    tls: Arc<ServerTls>,
    last_poll: Mutex<PollState>,
}

/// The state seen at the last poll, so that each change is handled only once.
#[derive(Default)]
struct PollState {
    files: Option<[FileStamp; 2]>,
    /// The days remaining when the certificate was last found due for renewal.
    due: Option<i64>,
    /// The days remaining in the last announcement.
    announced: Option<i64>,
    host: OsString,
}

impl Certificate {
    /// Loads the key and certificate, creating them if they are missing and renewing the certificate if it is due.
    pub(crate) fn start(layout: &Layout, now: SystemTime) -> Result<Self, Failure> {
        let dir = layout.certificates();
        let (pair, _) = tls::ensure(&dir, &Names::for_this_machine()?, now)?;
        let certificate =
            Self { dir, tls: ServerTls::new(pair)?.into(), last_poll: Mutex::default() };
        certificate.last_poll.lock().files = Some(certificate.stamps());
        certificate.renew_if_due(now);
        certificate.announce_expiry();
        certificate.report_host_name_change();
        Ok(certificate)
    }

    pub(crate) fn tls(&self) -> &Arc<ServerTls> {
        &self.tls
    }

    fn stamps(&self) -> [FileStamp; 2] {
        ["server.key", "server.crt"].map(|name| FileStamp::of(&self.dir.join(name)))
    }

    /// Unconditionally reloads the key and certificate, and renews the certificate if it is due. Blocks.
    pub(crate) fn reload(&self) {
        self.read_files();
        self.last_poll.lock().due = None;
        self.renew_if_due(SystemTime::now());
    }

    /// Handles changes to the files, the clock and the host name since the last poll. Blocks.
    fn poll(&self, now: SystemTime) {
        if self.last_poll.lock().files != Some(self.stamps()) {
            self.read_files();
        }
        self.renew_if_due(now);
        self.announce_expiry();
        self.report_host_name_change();
    }

    /// Reloads the key and certificate. If they are unusable, keeps serving the current ones.
    fn read_files(&self) {
        self.last_poll.lock().files = Some(self.stamps());
        match self.load() {
            Ok(pair) if pair.fingerprint() == self.tls.fingerprint() => {}
            Ok(pair) => {
                tracing::info!(
                    message_id = events::CERTIFICATE_RENEWED,
                    "loaded a new certificate, {}, valid until {}",
                    pair.fingerprint(),
                    pair.expiry_date(),
                );
                let key = self.tls.key();
                self.tls.swap(pair);
                self.last_poll.lock().due = None;
                if self.tls.key() != key {
                    tracing::warn!(
                        "this server has a new key; run `eccfg trust HOST` on each node and, in a cluster, \
                         run `eccfg join MEMBER` on this host and restart the server",
                    );
                }
            }
            Err(error) => {
                // If the service cannot see a file, that explains more than the error from reading it.
                let hidden = |name| files::check_visible(&self.dir.join(name)).err();
                let hidden = ["server.key", "server.crt"].into_iter().find_map(hidden);
                tracing::error!(
                    "still serving the previous certificate, because the one in {} is unusable: {}",
                    self.dir.display(),
                    hidden.map_or(error.to_message(), |hidden| hidden.to_message()),
                );
            }
        }
    }

    /// Loads the files, retrying once in case they are being replaced.
    fn load(&self) -> Result<Pair, tls::Error> {
        Pair::load(&self.dir).or_else(|_| {
            thread::sleep(REPLACEMENT_TIME);
            Pair::load(&self.dir)
        })
    }

    /// Renews the certificate if it is due. A failure is retried once a day.
    fn renew_if_due(&self, now: SystemTime) {
        let served = self.tls.pair();
        let due = tls::is_due(&served, now).then(|| served.days_left(now));
        // The number of days left changes once a day, which limits the attempts.
        let previous = std::mem::replace(&mut self.last_poll.lock().due, due);
        if previous == due {
            return;
        }
        match tls::renew_if_due(&self.dir, now) {
            Ok((pair, Maintenance::Renewed)) => {
                tracing::info!(
                    message_id = events::CERTIFICATE_RENEWED,
                    "renewed the certificate with the same key: {}, valid until {}",
                    pair.fingerprint(),
                    pair.expiry_date(),
                );
                self.tls.swap(pair);
            }
            Ok(_) => {}
            Err(error) => tracing::error!(
                "cannot check or renew the certificate in {}: {}",
                self.dir.display(),
                error.to_message(),
            ),
        }
    }

    /// Logs a coming renewal or expiry once a day.
    fn announce_expiry(&self) {
        let notice = certificate_dates(&self.tls.pair()).notice(unix_now());
        let days_left = notice.as_ref().map(|notice| notice.days_left);
        let is_new =
            std::mem::replace(&mut self.last_poll.lock().announced, days_left) != days_left;
        if is_new && let Some(CertificateNotice { days_left, event, advice }) = notice {
            tracing::warn!(
                message_id = events::CERTIFICATE_EXPIRING,
                days_left,
                "the certificate in {} {event} ({days_left} days left). {advice}",
                self.dir.display(),
            );
        }
    }

    /// Logs a notice if the host was renamed after the certificate was created, as with a cloned VM. The certificate is
    /// not replaced right away, because that would break clients that trust a copy of it.
    fn report_host_name_change(&self) {
        let host = gethostname().unwrap_or_default();
        if std::mem::replace(&mut self.last_poll.lock().host, host.clone()) == host {
            return;
        }
        if let Some(name) = self.tls.pair().missing_name() {
            tracing::info!(
                "the certificate lacks the new host name {name}, so git and curl reject that name until it \
                 is renewed (eccfg is not affected); to renew it now, run `create_ssl_cert ecconfigd {name} \
                 {}`",
                self.dir.display(),
            );
        }
    }
}

/// Keeps the certificate current for as long as the process runs.
pub(crate) async fn keep_current(certificate: Arc<Certificate>) {
    loop {
        sleep(POLL_INTERVAL).await;
        let certificate = certificate.clone();
        let _ = task::spawn_blocking(move || certificate.poll(SystemTime::now())).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_jump_past_expiry_renews_the_certificate() {
        let root = tempfile::tempdir().unwrap();
        let now = SystemTime::now();
        let year_ago = now - Duration::from_secs(400 * 24 * 60 * 60);
        let certificate = Certificate::start(&Layout::new(root.path()), year_ago).unwrap();
        let before = certificate.tls.pair();
        assert!(before.days_left(now) < 0);
        certificate.poll(year_ago);
        assert_eq!(certificate.tls.fingerprint(), before.fingerprint());
        certificate.poll(now);
        assert_eq!(certificate.tls.pair().days_left(now), 365);
    }
}
