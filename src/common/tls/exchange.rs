//! Replaces a pair so that the key and certificate match at every moment.
//!
//! Two files cannot be replaced atomically, so `server.key` briefly holds both the old and the new key, and either
//! certificate matches one of them. The old key comes first, because OpenSSL reads only the first key.

use super::error::Error;
use super::files::PairFiles;
use super::key::PrivateKey;
use super::leaf::LeafCertificate;

/// An atomic replacement of one file's content.
#[derive(Debug, PartialEq)]
enum Step {
    Key(String),
    Certificate(String),
}

/// Replaces the pair with `key` and its PEM `certificate`. A crash at any point leaves a valid pair if there was one
/// before, and otherwise a key that the next run reuses. The caller must hold the lock.
pub(super) fn exchange(
    files: &PairFiles,
    key: &PrivateKey,
    certificate: &str,
) -> Result<(), Error> {
    for step in steps(files, key, certificate)? {
        apply(files, &step)?;
    }
    Ok(())
}

/// The steps that lead from the files' current content to just `key` and `certificate`.
fn steps(files: &PairFiles, key: &PrivateKey, certificate: &str) -> Result<Vec<Step>, Error> {
    let present = match files.keys() {
        Err(Error::NoKey(_)) => Vec::new(),
        other => Error::if_present(other)?.unwrap_or_default(),
    };
    let served = files.chain().ok().and_then(|chain| LeafCertificate::parse(&chain[0]).ok());
    let in_use = served.and_then(|leaf| present.iter().find(|key| leaf.belongs_to(key)));

    let mut steps = Vec::new();
    if !present.contains(key) {
        let old = in_use.map_or("", PrivateKey::pem);
        steps.push(Step::Key(format!("{old}{}", key.pem())));
    }
    steps.push(Step::Certificate(certificate.to_owned()));
    // Other keys can go only now that no certificate needs them. Rewriting also corrects the owner and mode.
    let is_changed = in_use.is_some_and(|old| old != key);
    if is_changed || present.len() > 1 || !files.key_is_owned() {
        steps.push(Step::Key(key.pem().to_owned()));
    }
    Ok(steps)
}

fn apply(files: &PairFiles, step: &Step) -> Result<(), Error> {
    match step {
        Step::Key(pem) => files.replace_key(pem),
        Step::Certificate(pem) => files.replace_certificate(pem),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;
    use std::time::SystemTime;

    use ecconfigd_base::files::Owner;

    use super::super::names::Names;
    use super::super::pair::Pair;
    use super::super::self_signed::issue;
    use super::*;

    fn pair() -> (PrivateKey, String) {
        let key = PrivateKey::generate().unwrap();
        let names = Names::for_machine("mgr.example.com").unwrap();
        let certificate = issue(&names, &key, SystemTime::now()).unwrap();
        (key, certificate)
    }

    fn with_pair(prefix: &Path) -> (PairFiles, PrivateKey) {
        let files = PairFiles::new(prefix, None);
        let (key, certificate) = pair();
        exchange(&files, &key, &certificate).unwrap();
        (files, key)
    }

    #[test]
    fn crash_after_any_step_leaves_a_valid_pair_that_the_next_run_cleans_up() {
        for survived in 0..=3 {
            let prefix = tempfile::tempdir().unwrap();
            let (files, _) = with_pair(prefix.path());
            let (new, certificate) = pair();
            let steps = steps(&files, &new, &certificate).unwrap();
            assert_eq!(steps.len(), 3);
            for step in &steps[..survived] {
                apply(&files, step).unwrap();
            }
            let left = Pair::load(prefix.path()).unwrap();
            assert_eq!(left.key == new, survived >= 2);

            let (newer, certificate) = pair();
            for step in super::steps(&files, &newer, &certificate).unwrap() {
                apply(&files, &step).unwrap();
                Pair::load(prefix.path()).unwrap();
            }
            assert_eq!(files.keys().unwrap(), [newer]);
        }
    }

    #[test]
    fn active_key_is_listed_first_during_rotation() {
        let prefix = tempfile::tempdir().unwrap();
        let (files, old) = with_pair(prefix.path());
        let (new, certificate) = pair();
        apply(&files, &steps(&files, &new, &certificate).unwrap()[0]).unwrap();
        assert_eq!(files.keys().unwrap(), [old, new]);
    }

    #[test]
    fn only_the_certificate_is_written_if_the_key_is_unchanged() {
        let prefix = tempfile::tempdir().unwrap();
        let (files, key) = with_pair(prefix.path());
        let written = vec![Step::Certificate("new".into())];
        assert_eq!(steps(&files, &key, "new").unwrap(), written);
    }

    #[test]
    fn first_run_writes_the_key_before_the_certificate() {
        let prefix = tempfile::tempdir().unwrap();
        let files = PairFiles::new(prefix.path(), None);
        let (key, certificate) = pair();
        let first = steps(&files, &key, &certificate).unwrap();
        let written = [Step::Key(key.pem().to_owned()), Step::Certificate(certificate)];
        assert_eq!(first, written);
    }

    #[test]
    fn partial_files_from_a_killed_run_are_replaced() {
        let prefix = tempfile::tempdir().unwrap();
        let (files, _) = with_pair(prefix.path());
        for name in ["server.key.new", "server.crt.new"] {
            fs::write(prefix.path().join(name), "half").unwrap();
        }
        let (key, certificate) = pair();
        exchange(&files, &key, &certificate).unwrap();
        assert_eq!(fs::read_dir(prefix.path()).unwrap().count(), 2);
    }

    #[test]
    fn symlinked_key_is_rejected_only_when_writing_for_another_user() {
        let prefix = tempfile::tempdir().unwrap();
        let (mut files, key) = with_pair(prefix.path());
        let elsewhere = prefix.path().join("elsewhere");
        fs::rename(&files.key, &elsewhere).unwrap();
        std::os::unix::fs::symlink(&elsewhere, &files.key).unwrap();

        let written = vec![Step::Certificate("new".into())];
        assert_eq!(steps(&files, &key, "new").unwrap(), written);
        files.owner = Some(Owner::of(&fs::metadata(prefix.path()).unwrap()));
        let error = steps(&files, &key, "new").unwrap_err();
        assert!(matches!(error, Error::Link(_)));
    }
}
