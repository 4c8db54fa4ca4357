//! The validation of TLS keys that are secrets.

use ecconfigd_momentum::include_path::WORKING_COPY;

use crate::fixture::machine::Machine;
use crate::fixture::secrets::encrypt;
use crate::fixture::{Server, run_with_input, succeeds, text};

const MISMATCH: &str = "warning[wrong-key]: TLS_Certificate \"default/mail.crt\" does not match";

fn identity() -> rcgen::CertifiedKey<rcgen::KeyPair> {
    rcgen::generate_simple_self_signed(["mail.example.com".to_owned()]).unwrap()
}

#[test]
fn committer_is_warned_about_a_secret_key_that_does_not_fit() {
    let server = Server::start();
    let node = Machine::named(&server, "mta1");
    let add_key = |key: &rcgen::KeyPair| {
        let mut command = node.eccfg(&["secret", "add", "--from", "-", "default/private"]);
        succeeds(run_with_input(&mut command, key.serialize_pem()));
    };
    let commit = || {
        let output = node.run("commit --yes -m change");
        assert!(output.status.success(), "{}", text(&output));
        text(&output)
    };
    let first = identity();
    let configuration = format!(
        "TLS_Certificate = \"{WORKING_COPY}/default/mail.crt\"\n\
         TLS_Key = \"{WORKING_COPY}/default/private\"\n"
    );
    node.write("default/ecelerity.conf", &configuration);
    node.write("default/mail.crt", first.cert.pem());
    node.ok("add default/ecelerity.conf default/mail.crt");
    add_key(&first.signing_key);
    assert!(!commit().contains("wrong-key"));

    // The node has the plaintext, so both it and the server find the problem.
    let second = identity();
    add_key(&second.signing_key);
    assert!(text(&node.run("check")).contains(MISMATCH));
    assert_eq!(commit().matches(MISMATCH).count(), 1);
    node.write("default/mail.crt", second.cert.pem());
    assert!(!commit().contains("wrong-key"));

    // Only the server can read a secret that was encrypted elsewhere.
    let recipient = node.ok("secret recipient");
    let encrypted = |plaintext: &str| encrypt(recipient.trim(), plaintext);
    node.write("default/private.age", encrypted(&first.signing_key.serialize_pem()));
    assert!(!text(&node.run("check")).contains("wrong-key"));
    assert_eq!(commit().matches(MISMATCH).count(), 1);

    let clone = server.git().clone_of("default");
    clone.write("default/private.age", encrypted("hunter2"));
    succeeds(clone.git(&["commit", "--all", "--message", "change"]));
    let pushed = text(&clone.git(&["push", "-o", "allow=wrong-key"]));
    assert!(pushed.contains("is a secret without a usable private key"), "{pushed}");
    assert!(!pushed.contains("hunter2"), "{pushed}");

    // A joint commit, whose secret needs the key of `global`.
    succeeds(node.run("pull"));
    let recipient = node.ok("secret recipient --global");
    node.write("global/shared.age", encrypt(recipient.trim(), first.signing_key.serialize_pem()));
    node.ok("add global/shared.age");
    node.write("default/ecelerity.conf", configuration.replace("default/private", "global/shared"));
    assert_eq!(commit().matches(MISMATCH).count(), 1);
}
