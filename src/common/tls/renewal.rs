//! Creates a missing pair, and renews a certificate 7 days before it expires.

use std::path::Path;
use std::time::{Duration, SystemTime};

use super::error::Error;
use super::exchange::exchange;
use super::files::PairFiles;
use super::key::PrivateKey;
use super::leaf::LeafCertificate;
use super::names::Names;
use super::pair::Pair;
use super::self_signed::issue;

/// Our certificate is renewed this long before it expires. That is late, because a renewal invalidates all copies.
const RENEWAL_PERIOD: Duration = Duration::from_hours(7 * 24);
/// An operator's certificate is due for renewal when it has this many days left, or fewer.
const OPERATOR_RENEWAL_DAYS: i64 = 30;

/// The outcome of checking a pair. `days_left` counts full days, and is negative after expiry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Maintenance {
    /// Both the key and the certificate were created.
    Created,
    /// A certificate was created for an existing key.
    Completed,
    /// Our certificate was renewed with the same key.
    Renewed,
    /// No renewal was due.
    Current {
        /// Days until the certificate expires.
        days_left: i64,
    },
    /// The certificate is due for renewal or not yet valid, but only the operator may replace it.
    OperatorMustRenew {
        /// Days until the certificate expires.
        days_left: i64,
    },
}

/// Creates whatever is missing from the pair in `prefix`. An existing key is reused.
///
/// # Errors
/// If the existing pair is unusable, an operator's certificate has no key, or the files cannot be written.
pub fn ensure(prefix: &Path, names: &Names, now: SystemTime) -> Result<(Pair, Maintenance), Error> {
    let files = PairFiles::new(prefix, None);
    if let Some(found) = present(&files, now)? {
        return Ok(found);
    }
    files.create_directory()?;
    let _lock = files.lock()?;
    // Another process may have created the pair while this one waited for the lock.
    if let Some(found) = present(&files, now)? {
        return Ok(found);
    }
    let maintenance = complete(&files, names, now)?;
    Ok((Pair::read(&files)?, maintenance))
}

fn present(files: &PairFiles, now: SystemTime) -> Result<Option<(Pair, Maintenance)>, Error> {
    let Some(pair) = Error::if_present(Pair::read(files))? else { return Ok(None) };
    let days_left = pair.days_left(now);
    Ok(Some((pair, Maintenance::Current { days_left })))
}

fn complete(files: &PairFiles, names: &Names, now: SystemTime) -> Result<Maintenance, Error> {
    let held = Error::if_present(files.keys())?;
    let (key, maintenance) = match held.and_then(|keys| keys.into_iter().next()) {
        Some(key) => (key, Maintenance::Completed),
        // Our own certificate can simply be replaced, but the operator may just have forgotten to install the key.
        None if has_operator_certificate(files)? => return Err(Error::Missing(files.key.clone())),
        None => (generate(files)?, Maintenance::Created),
    };
    renew(files, &key, names, now)?;
    Ok(maintenance)
}

/// When our certificate is renewed; `None` for an operator's.
pub fn renewal_time(pair: &Pair) -> Option<SystemTime> {
    pair.is_ours().then(|| pair.expires() - RENEWAL_PERIOD)
}

/// Whether a certificate needs replacing: it expires soon, has expired, or is not yet valid because it was created
/// while the clock was ahead.
pub fn is_due(pair: &Pair, now: SystemTime) -> bool {
    let expires_soon = match renewal_time(pair) {
        Some(time) => now > time,
        None => pair.days_left(now) <= OPERATOR_RENEWAL_DAYS,
    };
    expires_soon || pair.leaf.is_not_yet_valid(now)
}

/// Renews our certificate if it [`is_due`]. Keeps the key and the names, and adds this machine's new addresses.
///
/// # Errors
/// If the pair cannot be read or the new certificate cannot be written. The old certificate is kept.
pub fn renew_if_due(prefix: &Path, now: SystemTime) -> Result<(Pair, Maintenance), Error> {
    let files = PairFiles::new(prefix, None);
    let pair = Pair::read(&files)?;
    let days_left = pair.days_left(now);
    if !is_due(&pair, now) {
        return Ok((pair, Maintenance::Current { days_left }));
    }
    if !pair.is_ours() {
        return Ok((pair, Maintenance::OperatorMustRenew { days_left }));
    }
    let _lock = files.lock()?;
    // Another process may have replaced the pair while this one waited for the lock.
    let locked = Pair::read(&files)?;
    if locked.fingerprint() == pair.fingerprint() {
        let names = locked.leaf.names.clone().refreshed()?;
        renew(&files, &locked.key, &names, now)?;
    }
    Ok((Pair::read(&files)?, Maintenance::Renewed))
}

/// Writes a new certificate for `key`, and removes all other keys. The caller must hold the lock.
pub(super) fn renew(
    files: &PairFiles,
    key: &PrivateKey,
    names: &Names,
    now: SystemTime,
) -> Result<(), Error> {
    let certificate = issue(names, key, now).map_err(|source| issue_error(files, source))?;
    exchange(files, key, &certificate)
}

/// Generates a key without writing it.
pub(super) fn generate(files: &PairFiles) -> Result<PrivateKey, Error> {
    PrivateKey::generate().map_err(|source| issue_error(files, source))
}

/// Whether a certificate exists that we did not create. A damaged one counts, because it may be the operator's.
pub(super) fn has_operator_certificate(files: &PairFiles) -> Result<bool, Error> {
    match files.chain() {
        Ok(chain) => Ok(!LeafCertificate::parse(&chain[0]).is_ok_and(|leaf| leaf.ours)),
        Err(Error::NoCertificate(_) | Error::BadCertificate(..)) => Ok(true),
        Err(Error::Missing(_)) => Ok(false),
        Err(error) => Err(error),
    }
}

fn issue_error(files: &PairFiles, source: rcgen::Error) -> Error {
    Error::Issue(files.key.clone(), source)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use tempfile::{TempDir, tempdir};

    use super::super::self_signed::VALIDITY;
    use super::*;

    const DAY: Duration = Duration::from_secs(24 * 60 * 60);

    fn now() -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_secs(1_800_000_000)
    }

    fn names() -> Names {
        Names::for_machine("mgr.example.com").unwrap()
    }

    fn started(prefix: &TempDir) -> (Pair, Maintenance) {
        ensure(prefix.path(), &names(), now()).unwrap()
    }

    fn write_operator_pair(prefix: &TempDir, not_after: SystemTime) {
        let mut params = rcgen::CertificateParams::new(["mgr".to_owned()]).unwrap();
        params.not_after = not_after.into();
        let key = rcgen::KeyPair::generate().unwrap();
        let certificate = params.self_signed(&key).unwrap().pem();
        fs::write(prefix.path().join("server.crt"), certificate).unwrap();
        fs::write(prefix.path().join("server.key"), key.serialize_pem()).unwrap();
    }

    #[test]
    fn first_start_creates_a_pair_and_the_second_keeps_it() {
        let prefix = tempdir().unwrap();
        let (created, maintenance) = started(&prefix);
        assert_eq!(maintenance, Maintenance::Created);
        assert!(created.is_ours());
        assert_eq!(created.expires(), now() + VALIDITY);

        let (kept, maintenance) = started(&prefix);
        assert_eq!(maintenance, Maintenance::Current { days_left: 365 });
        assert_eq!(kept.fingerprint(), created.fingerprint());
    }

    #[test]
    fn key_without_a_certificate_is_reused() {
        let prefix = tempdir().unwrap();
        let (old, _) = started(&prefix);
        fs::remove_file(prefix.path().join("server.crt")).unwrap();
        let (new, maintenance) = started(&prefix);
        assert_eq!(maintenance, Maintenance::Completed);
        assert!(new.key == old.key);
        assert_ne!(new.fingerprint(), old.fingerprint());
    }

    #[test]
    fn missing_key_is_regenerated_only_for_our_certificate() {
        let prefix = tempdir().unwrap();
        let key = prefix.path().join("server.key");
        started(&prefix);
        fs::remove_file(&key).unwrap();
        assert_eq!(started(&prefix).1, Maintenance::Created);

        write_operator_pair(&prefix, now() + VALIDITY);
        fs::remove_file(&key).unwrap();
        let error = ensure(prefix.path(), &names(), now()).unwrap_err();
        assert!(matches!(error, Error::Missing(path) if path == key));
    }

    #[test]
    fn unusable_pair_is_not_overwritten() {
        let prefix = tempdir().unwrap();
        started(&prefix);
        fs::write(prefix.path().join("server.key"), "damaged").unwrap();
        assert!(ensure(prefix.path(), &names(), now()).is_err());
        let left = fs::read(prefix.path().join("server.key")).unwrap();
        assert_eq!(left, b"damaged");
    }

    #[test]
    fn our_certificate_is_renewed_with_its_key_and_names_at_seven_days() {
        let prefix = tempdir().unwrap();
        let (old, _) = started(&prefix);
        let due = now() + VALIDITY - 7 * DAY;

        let (_, maintenance) = renew_if_due(prefix.path(), due).unwrap();
        assert_eq!(maintenance, Maintenance::Current { days_left: 7 });
        let (new, maintenance) = renew_if_due(prefix.path(), due + Duration::from_secs(1)).unwrap();
        assert_eq!(maintenance, Maintenance::Renewed);
        assert!(new.key == old.key);
        assert_eq!(old.leaf.names.missing_in(&new.leaf.names), None);
        assert_eq!(new.missing_name(), None, "covers the machine's current names");
        assert_eq!(new.days_left(due), 365);
        assert!(new.is_ours());
    }

    #[test]
    fn our_certificate_is_renewed_if_expired_or_not_yet_valid() {
        for wrong in [now() + 2 * VALIDITY, now() - 2 * DAY] {
            let prefix = tempdir().unwrap();
            started(&prefix);
            let (pair, maintenance) = renew_if_due(prefix.path(), wrong).unwrap();
            assert_eq!(maintenance, Maintenance::Renewed);
            assert_eq!(pair.days_left(wrong), 365);
        }
    }

    #[test]
    fn operator_certificate_is_only_reported() {
        let prefix = tempdir().unwrap();
        for (days, not_after) in [(30, now() + 30 * DAY), (-1, now() - DAY)] {
            write_operator_pair(&prefix, not_after);
            let before = Pair::load(prefix.path()).unwrap();
            let (after, maintenance) = renew_if_due(prefix.path(), now()).unwrap();
            assert_eq!(maintenance, Maintenance::OperatorMustRenew { days_left: days });
            assert_eq!(after.fingerprint(), before.fingerprint());
        }
        write_operator_pair(&prefix, now() + 31 * DAY);
        let (_, maintenance) = renew_if_due(prefix.path(), now()).unwrap();
        assert_eq!(maintenance, Maintenance::Current { days_left: 31 });
    }
}
