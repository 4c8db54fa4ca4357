//! `eccfg trust`.

use std::net::{TcpListener, TcpStream};
use std::{fs, io, iter, thread};

use crate::fixture::machine::Machine;
use crate::fixture::{Options, Server};

#[test]
fn unknown_key_is_rejected_until_it_is_trusted() {
    let first = Server::start();
    let second = Server::start();
    let machine = Machine::of(&first);
    let moved = Machine::new(&second);
    machine.write_etc("cluster.boot", &format!("cluster_name=default\nrepo={}\n", moved.server));
    let mut pull = machine.eccfg(&["pull"]);
    let output = pull.env("ECCFG_PASSWORD", &moved.password).output().unwrap();
    assert_eq!(output.status.code(), Some(5));
    let printed = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(printed.contains("eccfg trust"), "{printed}");
    let wrong =
        machine.fails(5, &format!("trust --fingerprint {} {}", machine.fingerprint, moved.server));
    assert!(wrong.contains(&moved.fingerprint), "{wrong}");
    let stdout = machine.ok(&format!("trust --fingerprint {} {}", moved.fingerprint, moved.server));
    let kept = format!("Kept the key that was pinned for {}.", machine.server);
    let hint = format!(
        "If another key was stolen, run `eccfg relocate {}` to trust only this cluster.",
        moved.server
    );
    assert_eq!(stdout, format!("{kept}\n{hint}\nThis node now trusts {}.\n", moved.server));
    let mut pull = machine.eccfg(&["pull", "--allow-older"]);
    let output = pull.env("ECCFG_PASSWORD", &moved.password).output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn key_that_was_pinned_under_another_name_is_replaced() {
    let mut stolen = Server::start();
    let machine = Machine::of(&stolen);
    let address = stolen.address;
    let same_address = || Options {
        arguments: vec!["--listen".into(), address.to_string()],
        ..Options::default()
    };
    stolen.kill();
    let mut replacement = Server::with(same_address());
    let fingerprint = Machine::new(&replacement).fingerprint;

    let printed =
        machine.ok(&format!("trust --fingerprint {fingerprint} localhost:{}", address.port()));

    assert!(printed.starts_with("Removed the key"), "{printed}");
    replacement.kill();
    let _impostor = stolen.start_again(same_address());
    machine.fails(5, "pull");
}

#[test]
fn verified_key_is_the_only_one_that_a_command_talks_to() {
    let stolen = Server::start();
    let real = Server::start();
    let machine = Machine::of(&stolen);
    let fingerprint = Machine::new(&real).fingerprint;
    // The attacker passes the verification on to the real server, and takes the later connections.
    let relay = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = relay.local_addr().unwrap();
    let targets = iter::once(real.address).chain(iter::repeat(stolen.address));
    thread::spawn(move || {
        for (client, target) in relay.incoming().flatten().zip(targets) {
            let server = TcpStream::connect(target).unwrap();
            let upstream = (client.try_clone().unwrap(), server.try_clone().unwrap());
            for (mut from, mut to) in [upstream, (server, client)] {
                thread::spawn(move || io::copy(&mut from, &mut to));
            }
        }
    });

    let printed = machine.fails(5, &format!("relocate --fingerprint {fingerprint} {address}"));

    assert!(printed.contains("untrusted key"), "{printed}");
    machine.ok("pull");
}

#[test]
fn certificate_authority_can_be_trusted() {
    let server = Server::start();
    let machine = Machine::new(&server);
    let file = server.certificate();
    machine.ok(&format!("bootstrap --ca-file {} {}", file.display(), machine.server));
    machine.assert_clean();
    // The certificate is valid for this name too, but root has not named it.
    let alias = format!("localhost:{}", server.address.port());
    machine.write_etc("cluster.boot", &format!("cluster_name=default\nrepo={alias}\n"));
    assert!(machine.fails(1, "subcluster master").contains("is not listed in"));
    machine.ok(&format!("trust --ca-file {} {alias}", file.display()));
    machine.ok("subcluster master");
    let printed =
        machine.fails(2, &format!("trust --ca-file x --fingerprint y {}", machine.server));
    assert!(printed.contains("cannot be used with"), "{printed}");
}

#[test]
fn nothing_is_trusted_without_a_terminal_or_fingerprint() {
    let server = Server::start();
    let machine = Machine::new(&server);
    let line = format!("trust mgr.invalid:{}", server.address.port());
    machine.fails(4, &line);
    let printed = machine.fails(5, &format!("bootstrap {}", server.address));
    assert!(printed.contains("--fingerprint"), "{printed}");
    assert!(printed.contains(&machine.fingerprint), "{printed}");
    assert!(!machine.conf.exists());
}

#[test]
fn fingerprint_is_confirmed_on_a_terminal() {
    let server = Server::start();
    let machine = Machine::new(&server);
    let line = format!("bootstrap {}", machine.server);
    let (code, shown) = machine.interact(&line, &[("(y/n) ", "n")]);
    assert_eq!(code, Some(5), "{shown}");
    assert!(shown.contains(&machine.fingerprint) && shown.contains("(y/n)"), "{shown}");
    assert!(!machine.conf.exists());
    let (code, shown) = machine.interact(&line, &[("(y/n) ", "y")]);
    assert_eq!(code, Some(0), "{shown}");
    machine.assert_clean();
    let etc = fs::read_dir(machine.etc(".eccfg")).unwrap().count();
    assert!(etc > 0);
}
