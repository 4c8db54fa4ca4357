//! The server's certificate: made at the first start, renewed in time, and replaced while the
//! server runs.

use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, SystemTime};

use ecconfigd_base::events;
use ecconfigd_base::files::{self, FileStamp};
use ecconfigd_base::layout::Layout;
use ecconfigd_tls::{self as tls, Maintenance, Names, Pair, ServerTls};
use nix::unistd::gethostname;
use parking_lot::Mutex;
use tokio::task;
use tokio::time::sleep;

use crate::daemon::failure::Failure;

/// How often the server looks whether the files, the time of day or the host name have changed. No event
/// tells of a file that several links lead to, or that a clock was set.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);
/// Key and certificate are replaced one after the other, and fit together again after this time.
const REPLACEMENT_TIME: Duration = Duration::from_secs(1);

/// The certificate that is served.
pub(crate) struct Certificate {
    /// The directory of the key and the certificate.
    dir: PathBuf,
    tls: Arc<ServerTls>,
    seen: Mutex<Seen>,
}

/// What the server has found at its last look, and has dealt with.
#[derive(Default)]
struct Seen {
    files: Option<[FileStamp; 2]>,
    /// The days that were left when the certificate was found to be due.
    due: Option<i64>,
    host: OsString,
}

impl Certificate {
    /// Reads the key and the certificate. Makes them if they are missing, and renews the
    /// certificate if it is due.
    ///
    /// # Errors
    /// If they cannot be used or written.
    pub(crate) fn start(layout: &Layout, now: SystemTime) -> Result<Self, Failure> {
        let dir = layout.certificates();
        let (pair, _) = tls::ensure(&dir, &Names::of_this_machine()?, now)?;
        let certificate = Self { dir, tls: ServerTls::new(pair)?.into(), seen: Mutex::default() };
        certificate.seen.lock().files = Some(certificate.stamps());
        certificate.renew_if_due(now);
        certificate.tell_new_host_name();
        Ok(certificate)
    }

    pub(crate) fn tls(&self) -> &Arc<ServerTls> {
        &self.tls
    }

    fn stamps(&self) -> [FileStamp; 2] {
        ["server.key", "server.crt"].map(|name| FileStamp::of(&self.dir.join(name)))
    }

    /// Reads the key and the certificate again, and renews the certificate if it is due, whatever was
    /// found before. Blocks.
    pub(crate) fn reload(&self) {
        self.read_files();
        // Of an operator's the end is told once a day.
        if self.tls.pair().is_ours() {
            self.seen.lock().due = None;
        }
        self.renew_if_due(SystemTime::now());
    }

    /// Takes up what has changed since the last look: the files, the time of day, the host name. Blocks.
    fn look(&self, now: SystemTime) {
        if self.seen.lock().files != Some(self.stamps()) {
            self.read_files();
        }
        self.renew_if_due(now);
        self.tell_new_host_name();
    }

    /// Reads the key and the certificate again, and serves them. If they cannot be used, the present ones
    /// go on being served.
    fn read_files(&self) {
        self.seen.lock().files = Some(self.stamps());
        match self.load() {
            Ok(pair) if pair.fingerprint() == self.tls.fingerprint() => {}
            Ok(pair) => {
                tracing::info!(
                    message_id = events::CERTIFICATE_RENEWED,
                    "a new certificate is served, {}, valid until {}",
                    pair.fingerprint(),
                    pair.expiry_date(),
                );
                let key = self.tls.key().ok();
                self.tls.swap(pair);
                self.seen.lock().due = None;
                if self.tls.key().ok() != key {
                    tracing::warn!(
                        "this server has a new key: nodes accept it after `eccfg trust HOST`, and the other members of a cluster after `eccfg join HOST` on this host, with a member as HOST, and a restart",
                    );
                }
            }
            Err(error) => {
                let hidden = |name| files::check_visible(&self.dir.join(name)).err();
                let hidden = ["server.key", "server.crt"].into_iter().find_map(hidden);
                tracing::error!(
                    "the certificate in {} cannot be used, and the one before goes on being served: {}",
                    self.dir.display(),
                    hidden.map_or(error.to_string(), |hidden| hidden.to_string()),
                );
            }
        }
    }

    /// Loads the files, a second time after a moment if they are just being replaced.
    fn load(&self) -> Result<Pair, tls::Error> {
        Pair::load(&self.dir).or_else(|_| {
            thread::sleep(REPLACEMENT_TIME);
            Pair::load(&self.dir)
        })
    }

    /// Renews the certificate if it is due. What cannot be renewed is told once a day.
    fn renew_if_due(&self, now: SystemTime) {
        let served = self.tls.pair();
        let due = tls::is_due(&served, now).then(|| served.days_left(now));
        if std::mem::replace(&mut self.seen.lock().due, due) == due {
            return;
        }
        match tls::renew_if_due(&self.dir, now) {
            Ok((pair, Maintenance::Renewed)) => {
                tracing::info!(
                    message_id = events::CERTIFICATE_RENEWED,
                    "the certificate has been renewed with the same key: {}, valid until {}",
                    pair.fingerprint(),
                    pair.expiry_date(),
                );
                self.tls.swap(pair);
            }
            Ok((pair, Maintenance::OperatorMustRenew { days_left })) => tracing::warn!(
                message_id = events::CERTIFICATE_EXPIRING,
                days_left,
                "the certificate in {} ends on {} ({days_left} days left): put a new one there, or every node's pull will fail",
                self.dir.display(),
                pair.expiry_date(),
            ),
            Ok(_) => {}
            Err(error) => tracing::error!(
                "it could not be checked whether the certificate in {} must be renewed: {error}",
                self.dir.display(),
            ),
        }
    }

    /// Tells if the machine has got another name since the certificate was made, as the copy of a template
    /// does. The certificate is not replaced at once: that would cost those who have copied it.
    fn tell_new_host_name(&self) {
        let host = gethostname().unwrap_or_default();
        if std::mem::replace(&mut self.seen.lock().host, host.clone()) == host {
            return;
        }
        if let Some(name) = self.tls.pair().missing_name() {
            tracing::info!(
                "the certificate has not the name {name} that this host has now, and will have it when it is renewed; until then git and curl refuse the server by that name, eccfg does not. For a new one now: create_ssl_cert ecconfigd {name} {}",
                self.dir.display(),
            );
        }
    }
}

/// Keeps the certificate current for as long as the process runs.
pub(crate) async fn keep_current(certificate: Arc<Certificate>) {
    loop {
        sleep(LOOK_INTERVAL).await;
        let certificate = certificate.clone();
        let _ = task::spawn_blocking(move || certificate.look(SystemTime::now())).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_that_is_set_a_year_on_renews_the_certificate() {
        let root = tempfile::tempdir().unwrap();
        let now = SystemTime::now();
        let year_ago = now - Duration::from_secs(400 * 24 * 60 * 60);
        let certificate = Certificate::start(&Layout::new(root.path()), year_ago).unwrap();
        let before = certificate.tls.pair();
        assert!(before.days_left(now) < 0);
        certificate.look(year_ago);
        assert_eq!(certificate.tls.fingerprint(), before.fingerprint());
        certificate.look(now);
        assert_eq!(certificate.tls.pair().days_left(now), 365);
    }
}
