//! Changes to keys and certificates, and to the options that name them.

use ecconfigd_evaluate::NodeProfile;
use ecconfigd_momentum::include_path::WORKING_COPY;

use crate::site::risks::introduced;
use crate::tests::TestFiles;
use crate::tests::keys::{Identity, RSA_CERTIFICATE, certificate_until, pem, rsa_key};

const LISTENER: &str = r#"ESMTP_Listener {
    TLS_Certificate = "@/certs/mail"
    Listen ":25" { TLS_Key = "@/private/mx" }
}"#;
const CERTIFICATE: &str = "default/certs/mail";
const KEY: &str = "default/private/mx";
const MISMATCH: &str = "\"default/certs/mail\" does not match TLS_Key \"default/private/mx\"";

/// In the text, `@` stands for the directory `default`.
fn configured(files: &TestFiles, text: &str) -> TestFiles {
    let text = text.replace('@', &format!("{WORKING_COPY}/default"));
    files.clone().with(&[("default/ecelerity.conf", &text)])
}

fn site(text: &str, identity: &Identity) -> TestFiles {
    configured(&TestFiles::new(&[(CERTIFICATE, &identity.certificate), (KEY, &identity.key)]), text)
}

/// Checks that the change gets one warning for each of the `expected` texts.
#[track_caller]
fn expect(before: &TestFiles, after: &TestFiles, expected: &[&str]) {
    let mut warnings = Vec::new();
    for found in introduced(&before.site(), &after.site()).diagnostics {
        let diagnostic = found.diagnostic;
        if ["wrong-key", "expired-certificate"].contains(&diagnostic.code.name()) {
            warnings.push(format!("{}: {}", diagnostic.message, diagnostic.help.unwrap()));
        }
    }
    assert_eq!(warnings.len(), expected.len(), "{warnings:#?}");
    for (warning, expected) in warnings.iter().zip(expected) {
        assert!(warning.contains(expected), "{warning}");
    }
}

#[track_caller]
fn expect_edit(before: &TestFiles, files: &[(&str, &str)], expected: &[&str]) {
    expect(before, &before.clone().with(files), expected);
}

#[test]
fn renewal_is_silent_and_half_a_rotation_is_not() {
    let old = Identity::new();
    let new = Identity::new();
    let before = site(LISTENER, &old);
    expect(&TestFiles::default(), &before, &[]);
    expect_edit(&before, &[(CERTIFICATE, &certificate_until(&old.key, 3001))], &[]);
    expect_edit(&before, &[(CERTIFICATE, &new.certificate), (KEY, &new.key)], &[]);
    expect_edit(&before, &[(CERTIFICATE, RSA_CERTIFICATE), (KEY, &rsa_key())], &[]);
    expect_edit(&before, &[(CERTIFICATE, &new.certificate)], &[MISMATCH]);
    expect_edit(&before, &[(KEY, &new.key)], &[MISMATCH]);
    let expired = certificate_until(&old.key, 2001);
    expect_edit(&before, &[(CERTIFICATE, &expired)], &["expired on 2001-01-01"]);
}

#[test]
fn only_new_and_unacknowledged_problems_are_reported() {
    let working = site(LISTENER, &Identity::new());
    let broken = working.clone().with(&[(KEY, &Identity::new().key)]);
    expect(&broken, &configured(&broken, &format!("Max_Retries = 3\n{LISTENER}")), &[]);
    expect_edit(&broken, &[(KEY, &Identity::new().key)], &[MISMATCH]);
    for line in ["TLS_Certificate", "Listen \""] {
        let text = LISTENER.replace(line, &format!("# eccfg: allow wrong-key\n{line}"));
        expect(&working, &configured(&broken, &text), &[]);
    }
}

#[test]
fn file_must_hold_what_its_option_needs() {
    let identity = Identity::new();
    let before = site(LISTENER, &identity);
    let swapped = [(CERTIFICATE, &*identity.key), (KEY, &*identity.certificate)];
    expect_edit(&before, &swapped, &["private key instead of a cert", "certificate instead of a"]);
    expect_edit(&before, &[(KEY, "\n")], &["TLS_Key \"default/private/mx\" is empty"]);
    expect_edit(&before, &[(CERTIFICATE, &pem("CERTIFICATE REQUEST", "AAAA"))], &["request"]);
    expect_edit(&before, &[("default/unused.key", "\n"), ("default/unused.crt", "\n")], &[]);

    let authorities = |path| configured(&before, &format!("TLS_CA = \"@/{path}\""));
    expect(&before, &authorities("certs/mail"), &[]);
    expect(&before, &authorities("private/mx"), &["certificates cannot be verified"]);
}

#[test]
fn each_scope_pairs_its_effective_files() {
    let other = Identity::new();
    let before = site("", &Identity::new()).with(&[
        ("default/b.crt", &other.certificate),
        ("default/b.key", &other.key),
        ("default/b.pem", &other.combined()),
    ]);
    let check = |text: &str, expected: &[&str]| {
        let global = "TLS_Certificate = \"@/certs/mail\"\nTLS_Key = \"@/private/mx\"";
        expect(&before, &configured(&before, &format!("{global}\n{text}")), expected);
    };
    let mismatch = ["\"default/b.crt\" does not match TLS_Key \"default/private/mx\""];
    check(r#"Binding "a" { TLS_Certificate = "@/b.crt" }"#, &mismatch);
    check(r#"Binding_Group "g" { TLS_Certificate = "@/b.crt" Binding "a" { } }"#, &mismatch);
    check(r#"ESMTP_Listener { TLS_Certificate = "@/b.crt" Listen ":25" { } }"#, &mismatch);
    for harmless in [
        r#"Binding "a" { TLS_Certificate = "@/b.crt" TLS_Key = "@/b.key" }"#,
        r#"Binding "a" { TLS_Certificate = "@/b.pem" }"#,
        r#"Binding "a" { TLS_Certificate = "none" TLS_Key = "@/b.key" }"#,
        r#"Binding "a" { TLS_Certificate = "@/b.crt" TLS_Key = "/etc/pki/b.key" }"#,
        r#"Binding_Group "g" { TLS_Certificate = "@/b.crt" Binding "a" { TLS_Key = "@/b.key" } }"#,
        r#"ESMTP_Listener { TLS_Certificate = "@/b.crt" Listen ":25" { TLS_Key = "@/b.key" } }"#,
    ] {
        check(harmless, &[]);
    }
}

#[test]
fn certificate_without_key_option_needs_its_own_key() {
    let identity = Identity::new();
    let text = LISTENER.replace("TLS_Key = \"@/private/mx\"", "");
    let before = site(&text, &identity).with(&[(CERTIFICATE, &identity.combined())]);
    expect(&TestFiles::default(), &before, &[]);
    expect_edit(&before, &[(CERTIFICATE, &identity.certificate)], &["TLS_Key is not set"]);
    let mixed = identity.certificate.clone() + &Identity::new().key;
    expect_edit(&before, &[(CERTIFICATE, &mixed)], &["the private key in the same file"]);

    let with_gap = site(&format!("include \"/etc/tls.conf\"\n{text}"), &identity);
    expect(&before, &with_gap, &[]);
}

#[test]
fn each_node_pairs_its_own_files() {
    let nodes = ["mta1", "mta2"].map(|name| NodeProfile::new(name, None, None));
    let before = site(&LISTENER.replace("@/", ""), &Identity::new()).with_nodes(nodes.into());
    let own = Identity::new();
    let certificate = ("mta2/certs/mail", &*own.certificate);
    expect_edit(&before, &[certificate, ("mta2/private/mx", &own.key)], &[]);
    expect_edit(&before, &[certificate], &["affects mta2;"]);
}

#[test]
fn secret_is_checked_without_describing_it() {
    const SECRET: &str = "default/private/mx.age";
    let identity = Identity::new();
    let before = site(LISTENER, &identity).with(&[(KEY, ""), (SECRET, &identity.key)]);
    expect(&TestFiles::default(), &before, &[]);
    assert!(before.site().is_analyzed(SECRET));
    expect_edit(&before, &[(SECRET, &Identity::new().key)], &[MISMATCH]);
    for content in ["\n", "password\n", &pem("PUBLIC KEY", "AAAA")] {
        expect_edit(&before, &[(SECRET, content)], &["is a secret without a usable private key"]);
    }
    expect_edit(&before, &[(SECRET, "A placeholder")], &[]);
}

#[test]
fn certificate_that_no_option_names_is_checked_with_the_key_beside_it() {
    let messages = |certificate: &str, key: &str| {
        let files = TestFiles::new(&[
            ("default/postfix/mx.crt", certificate),
            ("default/postfix/mx.key", key),
        ]);
        let report = crate::validate_all(&files.site(), &Default::default());
        let warnings = report
            .diagnostics
            .into_iter()
            .filter(|found| found.diagnostic.code.name() != "unread-file");
        Vec::from_iter(warnings.map(|found| found.diagnostic.message)).join("; ")
    };
    let own = Identity::new();
    assert_eq!(messages(&own.certificate, &own.key), "");
    assert!(
        messages(&own.certificate, &Identity::new().key).contains("does not match the private key")
    );
    assert!(messages(&certificate_until(&own.key, 2001), &own.key).contains("expired on 2001"));
    assert!(messages(&own.certificate[..100], &own.key).contains("truncated"));
}

#[test]
fn signing_keys_must_be_rsa_keys() {
    let text = r#"opendkim "signer" {
        selector = "s1"
        key = "@/dkim/%{d}/%{s}"
        dkim_domain "a.test" { selector = "s2" }
    }"#;
    let key = rsa_key();
    let files =
        TestFiles::new(&[("default/dkim/a.test/s2", &key), ("default/dkim/b.test/s1", &key)]);
    let before = configured(&files, text);
    expect(&TestFiles::default(), &before, &[]);
    let record = "v=DKIM1; p=AAAA";
    let curve = Identity::of(&rcgen::PKCS_ED25519).key;
    expect_edit(&before, &[("default/dkim/a.test/s2", &curve)], &["RSA key, so dkim_domain"]);
    expect_edit(
        &before,
        &[("default/dkim/b.test/s1", record), ("default/dkim/c.test/s1.age", "\n")],
        &["b.test/s1\" contains a DNS record", "c.test/s1\" is a secret"],
    );
    for unused in ["a.test/s1", "b.test/s1.txt", "b.test/s3"] {
        expect_edit(&before, &[(&format!("default/dkim/{unused}"), record)], &[]);
    }

    // The modulus starts in the first line of the key.
    let other = key.replacen("jisr2Le6", "jisr2Le7", 1);
    expect_edit(
        &before,
        &[("default/dkim/a.test/s2", &other)],
        &["another key under the same selector"],
    );

    let rotated = configured(&before, &text.replace("s2", "s3"));
    expect(&before, &rotated.clone().with(&[("default/dkim/a.test/s3", &key)]), &[]);
    expect(&before, &rotated.with(&[("default/dkim/a.test/s3", record)]), &["DNS record"]);
}

#[test]
fn files_beside_a_signing_key_are_not_keys() {
    let public = pem("PUBLIC KEY", "AAAA");
    let before = configured(&TestFiles::default(), r#"opendkim "signer" { key = "@/dkim/%{d}" }"#)
        .with(&[("default/dkim/a.test", &rsa_key())]);
    expect_edit(
        &before,
        &[("default/dkim/a.test.pub", &public), ("default/dkim/README", "x")],
        &[],
    );
    expect_edit(&before, &[("default/dkim/a.test", &public)], &["contains a public key"]);
}
