//! Decides which commit signatures are trusted.

use ecconfigd_git::commit_signature::{CommitSignature, fingerprint};
use ecconfigd_git::protocol::Id;
use ecconfigd_settings::Settings;
use ssh_key::public::KeyData;

use crate::PolicyRejection;

/// Rejects a commit that is not signed by a configured signer.
pub(crate) fn check(
    settings: &Settings,
    commit: Id,
    signature: &CommitSignature,
) -> Result<(), PolicyRejection> {
    match signature {
        CommitSignature::By(key) if signer(settings, key).is_some() => Ok(()),
        CommitSignature::By(key) => {
            Err(PolicyRejection::UnknownSigner { commit, fingerprint: fingerprint(key) })
        }
        CommitSignature::Invalid => Err(PolicyRejection::BadSignature { commit }),
        CommitSignature::Missing => Err(PolicyRejection::Unsigned { commit }),
    }
}

/// Formats a signature for logs, such as `by postmaster, SHA256:…`. Returns `None` for an unsigned commit.
pub fn describe(settings: &Settings, signature: &CommitSignature) -> Option<String> {
    match signature {
        CommitSignature::Missing => None,
        CommitSignature::Invalid => Some("INVALID".to_owned()),
        CommitSignature::By(key) => Some(format!(
            "by {}, {}",
            signer(settings, key).unwrap_or("an unknown key"),
            fingerprint(key)
        )),
    }
}

pub(crate) fn signer<'a>(settings: &'a Settings, key: &KeyData) -> Option<&'a str> {
    settings
        .signers
        .iter()
        .find(|(_, signer)| signer.keys.contains(key))
        .map(|(name, _)| name.as_str())
}
