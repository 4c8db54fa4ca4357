//! A change is checked only in the files that it affects, which must hide no finding.

use std::sync::LazyLock;

use ecconfigd_settings::ValidationSettings;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use super::TestFiles;
use super::keys::Identity;
use crate::change::validate_files;
use crate::site::FileChecks;

const PATHS: &[&str] = &[
    "default/ecelerity.conf",
    "default/eccluster.conf",
    "default/a.conf",
    "default/b",
    "global/a.conf",
    "mta1/b",
];
const STATEMENTS: &[&str] = &[
    "include \"a.conf\"",
    "include \"b\"",
    "Domain \"x.test\" { include \"a.conf\" }",
    "Binding \"x\" { include \"b\" }",
    "SpoolBase = \"/var/spool/mail\"",
    "Max_Retriez = 5",
    "TLS_Certificate = \"mail.crt\"",
    "Domain \"unclosed\" {",
    "[section]",
];

/// A path and its new content, which is empty if the file is removed.
fn edit() -> impl Strategy<Value = (&'static str, String)> {
    static IDENTITIES: LazyLock<[Identity; 2]> =
        LazyLock::new(|| [Identity::new(), Identity::new()]);
    let text = vec(select(STATEMENTS), 0..3).prop_map(|statements| statements.join("\n"));
    let mut key_files = Vec::new();
    for identity in &*IDENTITIES {
        key_files.push(("default/mail.crt", identity.certificate.clone()));
        key_files.push(("default/mail.key", identity.key.clone()));
    }
    prop_oneof![5 => (select(PATHS), text), 1 => select(key_files)]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn findings_equal_those_of_checking_every_file(edits in vec(edit(), 1..30)) {
        let policy = ValidationSettings::default();
        let mut files = TestFiles::default();
        for (path, text) in edits {
            let before = files.site();
            files = files.with(&[(path, &text)]);
            let after = files.site();
            let old = FileChecks::new(&before);
            let new = FileChecks::new(&after);
            let all: Vec<&str> = after.files.keys().map(String::as_str).collect();
            prop_assert_eq!(
                validate_files(&old, &new, &new.affected_since(&old), &policy),
                validate_files(&old, &new, &all, &policy)
            );
        }
    }
}
