//! Certificates that have expired, and private keys that belong to another one.

use std::collections::HashMap;

use ecconfigd_base::time::{format_utc, unix_now};
use ecconfigd_momentum::config::{Code, Diagnostic};

use super::Site;
use super::findings::SiteFindings;
use crate::foreign::ExaminedCertificate;

/// Reports them. A key belongs to the certificate in the same file, or to that in the file with the same
/// name and another ending.
pub(super) fn find(site: &Site, findings: &mut SiteFindings<'_>) {
    let now = unix_now();
    let mut certificates: HashMap<&str, (usize, &ExaminedCertificate)> = HashMap::new();
    let files = || {
        let paths = site.tree.paths().iter().enumerate();
        paths.filter_map(|(file, path)| {
            let stem = path.rsplit_once('.').map_or(path.as_str(), |(stem, _)| stem);
            Some((file, stem, site.examined(file)?.certificates.as_deref()?))
        })
    };
    for (file, stem, found) in files() {
        let Some(certificate) = &found.certificate else { continue };
        certificates.insert(stem, (file, certificate));
        if certificate.end < now {
            let warning = Diagnostic::warning(
                certificate.span,
                Code::ExpiredCertificate,
                format!("this certificate expired on {}", format_utc("%F", certificate.end)),
            );
            findings.add(file, None, warning.with_help("replace it by a new one"));
        }
    }
    for (file, stem, found) in files() {
        let Some((span, key)) = found.private_key else { continue };
        let own = found.certificate.as_ref().map(|certificate| (file, certificate));
        let Some((other, certificate)) = own.or_else(|| certificates.get(stem).copied()) else {
            continue;
        };
        if certificate.key != key {
            let message = match file == other {
                true => "this key does not belong to the certificate in this file".to_owned(),
                false => format!(
                    "this key does not belong to the certificate {}",
                    site.tree.paths()[other]
                ),
            };
            let warning = Diagnostic::warning(span, Code::WrongKey, message);
            findings.add(
                file,
                None,
                warning.with_help("put the key and its certificate there together"),
            );
        }
    }
}
