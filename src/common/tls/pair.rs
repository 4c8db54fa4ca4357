//! A key and its certificate.

use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use rustls::pki_types::CertificateDer;
use rustls::sign::CertifiedKey;

use super::error::Error;
use super::files::PairFiles;
use super::key::PrivateKey;
use super::leaf::{Fingerprint, LeafCertificate};
use super::names::Names;

/// A certificate chain and the private key of its first certificate.
#[derive(Debug)]
pub struct Pair {
    pub(super) certified: Arc<CertifiedKey>,
    pub(super) key: PrivateKey,
    pub(super) leaf: LeafCertificate,
}

impl Pair {
    /// Reads `PREFIX/server.key` and `PREFIX/server.crt`: any PEM chain with an EC, RSA or Ed25519 key. Safe to call
    /// while another process replaces the pair.
    ///
    /// # Errors
    /// If a file is missing, unreadable or invalid, or no key matches the first certificate.
    pub fn load(prefix: &Path) -> Result<Pair, Error> {
        Pair::read(&PairFiles::new(prefix, None))
    }

    pub(super) fn read(files: &PairFiles) -> Result<Pair, Error> {
        let mut chain = files.chain()?;
        loop {
            let invalid = |reason| Error::BadCertificate(files.certificate.clone(), reason);
            let leaf = LeafCertificate::parse(&chain[0]).map_err(invalid)?;
            let keys = files.keys()?;
            if let Some(pair) = Pair::matching(&chain, leaf, keys) {
                return Ok(pair);
            }
            // The pair may have been replaced between the two reads. If it was not, the key is missing.
            let current = files.chain()?;
            if current == chain {
                return Err(Error::Mismatch(files.key.clone(), files.certificate.clone()));
            }
            chain = current;
        }
    }

    fn matching(
        chain: &[CertificateDer<'static>],
        leaf: LeafCertificate,
        keys: Vec<PrivateKey>,
    ) -> Option<Pair> {
        let key = keys.into_iter().find(|key| leaf.belongs_to(key))?;
        let certified = CertifiedKey::new(chain.to_vec(), key.signer()?);
        Some(Pair { certified: Arc::new(certified), key, leaf })
    }

    /// The certificate chain, leaf first.
    pub fn chain(&self) -> &[CertificateDer<'static>] {
        &self.certified.cert
    }

    /// The fingerprint of the server's certificate.
    pub fn fingerprint(&self) -> Fingerprint {
        self.leaf.fingerprint
    }

    /// Whether we created the certificate, and may therefore renew it automatically.
    pub fn is_ours(&self) -> bool {
        self.leaf.ours
    }

    /// A host name of this machine that our own certificate lacks. Clients that use that name reject the certificate.
    pub fn missing_name(&self) -> Option<String> {
        let names = Names::for_this_machine().ok().filter(|_| self.is_ours())?;
        names.missing_in(&self.leaf.names).map(str::to_owned)
    }

    /// When the certificate expires.
    pub fn expires(&self) -> SystemTime {
        self.leaf.expires()
    }

    /// The expiry date in UTC, such as `2027-01-31`.
    pub fn expiry_date(&self) -> String {
        self.leaf.expiry_date()
    }

    /// Full days until expiry, or a negative number once the certificate has expired.
    pub fn days_left(&self, now: SystemTime) -> i64 {
        self.leaf.days_left(now)
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, OpenOptions};
    use std::io::Write;
    use std::thread;

    use nix::sys::stat::Mode;
    use nix::unistd::mkfifo;
    use rcgen::{CertificateParams, PKCS_ECDSA_P384_SHA384, PKCS_ED25519, PKCS_RSA_SHA256};
    use tempfile::TempDir;

    use super::*;

    /// The offset of the inner key in the PKCS#8 documents that these tests generate.
    const RSA_2048_INNER: usize = 26;
    const EC_P256_INNER: usize = 29;

    fn write_operator_pair(prefix: &TempDir, key: &rcgen::KeyPair) {
        let params = CertificateParams::new(["mgr.example.com".to_owned()]).unwrap();
        let certificate = params.self_signed(key).unwrap().pem();
        fs::write(prefix.path().join("server.crt"), certificate).unwrap();
        fs::write(prefix.path().join("server.key"), key.serialize_pem()).unwrap();
    }

    fn ec(prefix: &TempDir) -> rcgen::KeyPair {
        let key = rcgen::KeyPair::generate().unwrap();
        write_operator_pair(prefix, &key);
        key
    }

    fn error(prefix: &TempDir) -> Error {
        Pair::load(prefix.path()).unwrap_err()
    }

    #[test]
    fn loads_all_key_types() {
        for algorithm in [&PKCS_RSA_SHA256, &PKCS_ECDSA_P384_SHA384, &PKCS_ED25519] {
            let prefix = tempfile::tempdir().unwrap();
            write_operator_pair(&prefix, &rcgen::KeyPair::generate_for(algorithm).unwrap());
            assert!(!Pair::load(prefix.path()).unwrap().is_ours());
        }
    }

    #[test]
    fn loads_legacy_openssl_key_formats() {
        for (algorithm, label, inner) in [
            (&PKCS_RSA_SHA256, "RSA PRIVATE KEY", RSA_2048_INNER),
            (&rcgen::PKCS_ECDSA_P256_SHA256, "EC PRIVATE KEY", EC_P256_INNER),
        ] {
            let prefix = tempfile::tempdir().unwrap();
            let key = rcgen::KeyPair::generate_for(algorithm).unwrap();
            write_operator_pair(&prefix, &key);
            let older = rcgen::KeyPair::try_from(&key.serialized_der()[inner..]).unwrap();
            let older = older.serialize_pem().replace("PRIVATE KEY", label);
            fs::write(prefix.path().join("server.key"), older).unwrap();
            let pair = Pair::load(prefix.path()).unwrap();
            assert!(pair.key.issuer().is_ok(), "{label} cannot sign certificates");
        }
    }

    #[test]
    fn loads_the_full_chain_and_requires_the_leafs_key() {
        let prefix = tempfile::tempdir().unwrap();
        let path = prefix.path().join("server.crt");
        ec(&prefix);
        let issuer = fs::read_to_string(&path).unwrap();
        ec(&prefix);
        let own = fs::read_to_string(&path).unwrap();

        fs::write(&path, format!("{own}{issuer}")).unwrap();
        assert_eq!(Pair::load(prefix.path()).unwrap().chain().len(), 2);
        fs::write(&path, format!("{issuer}{own}")).unwrap();
        let message = error(&prefix).to_string();
        assert!(message.contains("server.key") && message.contains("server.crt"), "{message}");
    }

    #[test]
    fn finds_the_matching_key_among_several() {
        let prefix = tempfile::tempdir().unwrap();
        let path = prefix.path().join("server.key");
        let key = ec(&prefix).serialize_pem();
        let other = rcgen::KeyPair::generate().unwrap().serialize_pem();
        for both in [format!("{key}{other}"), format!("{other}{key}")] {
            fs::write(&path, both).unwrap();
            assert!(Pair::load(prefix.path()).is_ok());
        }
        fs::write(&path, other).unwrap();
        assert!(matches!(error(&prefix), Error::Mismatch(..)));
    }

    #[test]
    fn rereads_a_pair_that_was_replaced_between_reads() {
        let prefix = tempfile::tempdir().unwrap();
        let new = tempfile::tempdir().unwrap();
        ec(&prefix);
        let new_key = ec(&new).serialize_pem();
        let expected = Pair::load(new.path()).unwrap().fingerprint();
        let pipe = prefix.path().join("server.key");
        fs::remove_file(&pipe).unwrap();
        mkfifo(&pipe, Mode::S_IRWXU).unwrap();
        let read = thread::scope(|scope| {
            let reader = scope.spawn(|| Pair::load(prefix.path()));
            // Blocks until the reader opens the pipe, by which time it has read the old certificate.
            let mut pipe = OpenOptions::new().write(true).open(&pipe).unwrap();
            for name in ["server.crt", "server.key"] {
                fs::rename(new.path().join(name), prefix.path().join(name)).unwrap();
            }
            pipe.write_all(new_key.as_bytes()).unwrap();
            drop(pipe);
            reader.join().unwrap().unwrap()
        });
        assert_eq!(read.fingerprint(), expected);
    }

    #[test]
    fn missing_and_invalid_files_have_distinct_errors() {
        let prefix = tempfile::tempdir().unwrap();
        let key = prefix.path().join("server.key");
        let certificate = prefix.path().join("server.crt");
        ec(&prefix);
        fs::write(&key, "no key\n").unwrap();
        assert!(matches!(error(&prefix), Error::NoKey(path) if path == key));
        fs::remove_file(&key).unwrap();
        assert!(matches!(error(&prefix), Error::Missing(path) if path == key));
        fs::create_dir(&key).unwrap();
        assert!(matches!(error(&prefix), Error::Read(path, _) if path == key));
        fs::write(&certificate, "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n")
            .unwrap();
        assert!(matches!(error(&prefix), Error::BadCertificate(path, _) if path == certificate));
        fs::write(&certificate, "").unwrap();
        assert!(matches!(error(&prefix), Error::NoCertificate(path) if path == certificate));
        fs::remove_file(&certificate).unwrap();
        assert!(matches!(error(&prefix), Error::Missing(path) if path == certificate));
    }
}
