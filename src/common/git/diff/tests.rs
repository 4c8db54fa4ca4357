use git2::Repository;

use super::builder::{MAX_NOTES, MAX_PATCH};
use super::*;
use crate::tree_files::{FILE, LINK};

const REVIEWER: Audience = Audience::Reviewer { is_masked: false };

/// Shows changes from a regular file with the content `old`.
fn show(old: &[u8], files: &[(&str, &[u8], u32)], audience: Audience) -> Diff {
    let dir = tempfile::tempdir().unwrap();
    let repository = Repository::init_bare(dir.path()).unwrap();
    let blob = |content| Id::from(repository.blob(content).unwrap());
    let mut builder = DiffBuilder::new(audience);
    for &(path, new, mode) in files {
        let old = Some((blob(old), FILE));
        let new = Some((blob(new), mode));
        builder.add(&repository, "", &PatchEntry { path: path.into(), old, new }, None).unwrap();
    }
    builder.finish()
}

fn codes(patch: &Diff) -> String {
    patch.notes.iter().map(|note| note.code.name()).collect::<Vec<_>>().join(" ")
}

#[test]
fn ordinary_change_is_a_unified_diff_without_warnings() {
    let patch = show(b"a\nb\n", &[("f", "a\n\tü".as_bytes(), FILE)], REVIEWER);
    let expected = "diff --git a/f b/f\n--- a/f\n+++ b/f\n@@ -1,2 +1,2 @@\n a\n-b\n+\tü\n\\ No newline at end of file\n";
    assert_eq!((&*patch.text(), !patch.hides_content, &*codes(&patch)), (expected, true, ""));
}

#[test]
fn everything_that_is_not_shown_as_it_is_gets_a_warning() {
    let large = vec![b'a'; MAX_PATCH + 1];
    let cases: [(&str, &[u8], u32, &str, &str); 13] = [
        ("f", b"#\0\nopen\n", FILE, "nul", "+#<U+0000>\n+open\n"),
        ("f", b"a\xff\n", FILE, "encoding", "+a<0xFF>\n"),
        ("f", b"a\r\x1b[2K\r\n", FILE, "control", "+a<U+000D><U+001B>[2K<U+000D>\n"),
        ("f", "a\u{202e}\u{200b}\n".as_bytes(), FILE, "control", "+a<U+202E><U+200B>\n"),
        ("f", &[0; 100], FILE, "binary", "File f is a binary file"),
        ("f", &large, FILE, "too-large", "File f is too large"),
        ("f", b"old\n", 0o100755, "mode", "old mode 100644\nnew mode 100755\n"),
        ("f", b"other", LINK, "symlink", "+other\n"),
        ("d/.gitattributes", b"* -diff\n", FILE, "attributes", "+* -diff\n"),
        ("f\n+a", b"a\n", FILE, "name", "+++ b/f<U+000A>+a\n"),
        ("f.age", b"age-encryption.org/v1\n", FILE, "secret", "is an encrypted secret"),
        ("f.age", b"open\n", FILE, "", "+open\n"),
        ("f", b"age-encryption.org/v1\n", FILE, "", "+age-"),
    ];
    for (path, new, mode, code, shown) in cases {
        let patch = show(b"old\n", &[(path, new, mode)], REVIEWER);
        assert!(codes(&patch) == code && patch.text().contains(shown), "{patch:?}");
        assert_eq!(
            !patch.hides_content,
            ["", "mode", "symlink", "attributes", "name"].contains(&code)
        );
    }
}

#[test]
fn changed_secret_stands_out_among_reencrypted_ones() {
    let dir = tempfile::tempdir().unwrap();
    let repository = Repository::init_bare(dir.path()).unwrap();
    let version = |content, mode| Some((Id::from(repository.blob(content).unwrap()), mode));
    let mut builder = DiffBuilder::new(REVIEWER);
    let mut add = |path: &str, mode, change| {
        let old = version(b"old", FILE);
        let entry = PatchEntry { path: path.into(), old, new: version(b"new", mode) };
        builder.add(&repository, "", &entry, Some(change)).unwrap();
    };
    for _ in 0..MAX_NOTES {
        add("a.age", FILE, SecretChange::OnlyEncryption);
    }
    add("b.age", 0o100755, SecretChange::OnlyEncryption);
    add("c.age", FILE, SecretChange::Plaintext);
    let patch = builder.finish();
    assert_eq!(codes(&patch), "mode secret-changed secret-reencrypted");
    assert!(patch.notes[2].message.ends_with(": 201"), "{patch:?}");
}

#[test]
fn binary_version_does_not_hide_the_text_that_replaces_it() {
    let patch = show(&[0; 100], &[("f", b"open\n", FILE)], REVIEWER);
    assert!(codes(&patch) == "binary" && patch.text().ends_with("+open\n"), "{patch:?}");
}

#[test]
fn files_beyond_the_size_limit_are_named() {
    let long = format!("{}\n", "a".repeat(63)).repeat(MAX_PATCH / 64);
    let patch = show(b"", &[("a", long.as_bytes(), FILE), ("b", b"open\n", FILE)], REVIEWER);
    let paths: Vec<_> = patch.notes.iter().map(|note| note.path.as_deref()).collect();
    assert_eq!((paths, !patch.hides_content), (vec![Some("a"), Some("b"), None], false));
}

#[test]
fn change_to_a_masked_value_is_visible_and_gets_a_note() {
    let audience = Audience::Reviewer { is_masked: true };
    let patch = show(b"password = one\n", &[("f", b"password = two\n", FILE)], audience);
    assert_eq!(codes(&patch), "masked");
    assert!(patch.text().ends_with("@@\n-password = ********\n+password = **changed**\n"));
}

#[test]
fn change_in_the_middle_of_a_key_is_visible_but_masked() {
    let [old, new] = ["Old", "New"].map(|changed| {
        let line =
            |number| format!("Line{number:02}{:x<58}\n", if number == 9 { changed } else { "" });
        let body: String = (0..20).map(line).collect();
        format!("-----BEGIN PRIVATE KEY-----\n{body}-----END PRIVATE KEY-----\n")
    });
    let patch = Diff::of_texts("key", &old, &new).unwrap().text();
    assert!(patch.contains("-********\n+**changed**\n") && !patch.contains("Line"), "{patch}");
}

#[test]
fn reader_gets_nothing_that_may_be_confidential() {
    let files: [(&str, &[u8], u32); 2] = [("a.age", b"hidden\n", FILE), ("b", b"\0hidden\n", FILE)];
    let patch = show(b"", &files, Audience::Reader);
    assert!(codes(&patch) == "secret binary" && !patch.text().contains("hidden"), "{patch:?}");
}

/// A node recognizes its secrets only as they are.
#[test]
fn bytes_are_not_escaped() {
    let patch = Diff::of_texts("f", "", "a\u{a0}b\n").unwrap();
    assert!(patch.to_bytes().ends_with("+a\u{a0}b\n".as_bytes()));
}

proptest::proptest! {
    #[test]
    fn masking_hides_no_line_and_every_masked_line_is_noted(
        old in "(pwd = |[ab\"#\r\n]){0,30}",
        new in "(pwd = |[ab\"#\r\n]){0,30}",
    ) {
        let [plain, masked] = [REVIEWER, Audience::Reviewer { is_masked: true }]
            .map(|audience| show(old.as_bytes(), &[("f", new.as_bytes(), FILE)], audience));
        assert_eq!(plain.files[0].hunks.is_empty(), old == new);
        assert_eq!(plain.text().lines().count(), masked.text().lines().count());
        assert_eq!(plain.text() != masked.text(), codes(&masked).contains("masked"));
    }
}
