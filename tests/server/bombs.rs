//! Pack bombs pushed by a node account are rejected before they are unpacked, and never block administrators.

use std::time::{Duration, Instant};

use git2::{ObjectType, Oid};

use crate::fixture::pack::{BLOB, Pack, delta, zlib};
use crate::fixture::post::{post, push_body, request_type};
use crate::fixture::{Raw, Reply, Server, authorization, eventually, scaled};

const BASE: usize = 65_536;
/// A one-byte delta instruction that copies 64 KiB.
const COPY: u8 = 0x80;

#[test]
fn node_pushes_are_limited_by_unpacked_size() {
    let server = Server::start();
    let blob = vec![b'b'; BASE];
    let id = Oid::hash_object(ObjectType::Blob, &blob).unwrap();
    let repeat_base = |times: usize, last: u8| {
        let instructions = [&vec![COPY; times][..], &[1, last]].concat();
        delta(BASE, BASE * times + 1, &instructions)
    };
    let many = |count: u8, times: usize| {
        let pack = Pack::new().object(BLOB, &blob);
        (0..count).fold(pack, |pack, last| pack.ref_delta(id, &repeat_base(times, last))).bytes()
    };
    let zeros = vec![0; 33 << 20];
    for (case, pack, expected) in [
        ("one delta of 118 MB", many(1, 1800), "object is too large"),
        ("forty of 7 MB", many(40, 110), "pack is too large when unpacked (limit 268435456"),
        ("zeros", Pack::new().object(BLOB, &zeros).bytes(), "object is too large"),
        ("a chain", chain(300), "pack is too expensive to unpack (limit 1073741824"),
        ("ref deltas", ref_delta_chain(4_097), "too many ref deltas"),
        ("a million objects", Pack::new().claiming(1_000_000), "too many objects (limit 50000"),
    ] {
        let start = Instant::now();
        let output = push(&server, "ecuser", &pack).text();
        assert!(output.contains(expected), "{case}: {output}");
        assert!(start.elapsed() < Duration::from_secs(20), "{case} took {:?}", start.elapsed());
    }
    // Administrators may push entire histories. Five of these objects exceed both of a node's size limits.
    let output = push(&server, "admin", &many(scaled(5, 9), 1000)).text();
    assert!(!output.contains("limit") && !output.contains("corrupt pack"), "{output}");
}

#[test]
fn deltas_that_produce_the_same_object_are_rejected() {
    let server = Server::start();
    let clone = server.git().clone_of("default");
    let blob = vec![b'b'; BASE];
    let id = Oid::hash_object(ObjectType::Blob, &blob).unwrap();
    let same = delta(BASE, BASE, &[COPY]);
    let twice = delta(BASE, 2 * BASE, &[COPY, COPY]);
    let pack = || Pack::new().object(BLOB, &blob);
    // Two deltas of a thin pack that are each other's base.
    let one = "0123456789abcdef\n";
    let other = "0123456789abcdef\nand more\n";
    clone.write("one", one);
    clone.push_file("other", other);
    let id_of = |text: &str| Oid::hash_object(ObjectType::Blob, text.as_bytes()).unwrap();
    let to_other = delta(17, 26, &[&[0x90, 17, 9][..], b"and more\n"].concat());
    let from_other = delta(26, 9, &[0x91, 17, 9]);
    for (case, pack) in [
        ("one delta twice", pack().ref_delta(id, &twice).ref_delta(id, &twice)),
        ("an object and a delta", pack().ref_delta(id, &same)),
        (
            "an external base and a delta",
            Pack::new().ref_delta(id_of(other), &from_other).ref_delta(id_of(one), &to_other),
        ),
    ] {
        for account in ["ecuser", "admin"] {
            let output = push(&server, account, &pack.bytes()).text();
            assert!(output.contains("corrupt pack: duplicate object"), "{case}: {output}");
        }
    }
}

#[test]
fn endless_empty_deflate_blocks_are_rejected() {
    let server = Server::start();
    // Empty deflate blocks, followed by one byte.
    let empty = [&[0x78, 1][..], &[0, 0, 0, 0xff, 0xff].repeat(4 << 20), &[1, 1, 0, 0xfe, 0xff, 1]];
    let pack = Pack::new().raw(BLOB, 1, &empty.concat()).bytes();
    let output = push(&server, "ecuser", &pack).text();
    assert!(output.contains("compressed object is larger than its content"), "{output}");
}

#[test]
fn expensive_pushes_do_not_block_administrators_and_stop_on_disconnect() {
    let server = Server::start();
    // Each push is close to a node's work limit.
    let pack = chain(40);
    let clients: Vec<Raw> = (0..40)
        .map(|_| {
            let mut raw = Raw::connect(&server);
            raw.send(raw_request(&server, "ecuser", &pack));
            raw
        })
        .collect();
    let start = Instant::now();
    assert_eq!(server.curl("/subclusters/meanwhile").method("PUT").status, 201);
    let elapsed = start.elapsed();
    assert!(elapsed < Duration::from_secs(10), "an administrator waited for {elapsed:?}");
    drop(clients);
    eventually("all pushes have finished", || {
        let objects = server.repository("default").join("objects");
        let names = std::fs::read_dir(objects).unwrap().map(|entry| entry.unwrap().file_name());
        names.into_iter().all(|name| !name.to_str().unwrap().starts_with("incoming-"))
    });
}

/// A delta chain of 1 MiB objects.
fn chain(length: usize) -> Vec<u8> {
    const SIZE: usize = 1_048_577;
    let content = vec![0; SIZE];
    let mut pack = Pack::new().raw(BLOB, SIZE, &zlib(&content));
    let mut before = pack.length();
    for number in 0..length {
        // Copy all but the last four bytes, which differ in each object.
        let last = (number as u32).to_be_bytes();
        let keep = SIZE - 4;
        let copy = [0xf0, keep as u8, (keep >> 8) as u8, (keep >> 16) as u8];
        let next = delta(SIZE, SIZE, &[&copy[..], &[4], &last].concat());
        let entry = pack.length();
        pack = pack.large_ofs_delta(before, &next);
        before = pack.length() - entry;
    }
    pack.bytes()
}

/// A chain of small ref deltas, each stored before its base.
fn ref_delta_chain(count: usize) -> Vec<u8> {
    let content = |number: usize| format!("{number:08}");
    let id =
        |number: usize| Oid::hash_object(ObjectType::Blob, content(number).as_bytes()).unwrap();
    let pack = Pack::new().object(BLOB, content(0).as_bytes());
    let numbers = (1..=count).rev();
    let deltas = numbers.fold(pack, |pack, number| {
        let instructions = [&[8][..], content(number).as_bytes()].concat();
        pack.ref_delta(id(number - 1), &delta(8, 8, &instructions))
    });
    deltas.bytes()
}

fn push(server: &Server, account: &str, pack: &[u8]) -> Reply {
    let curl = server.curl_as(account, "/config/default/git-receive-pack");
    post(curl, &request_type("receive-pack"), body(pack))
}

fn body(pack: &[u8]) -> Vec<u8> {
    push_body("0".repeat(40), "1".repeat(40), "refs/heads/running", pack)
}

/// The same push as a raw HTTP request.
fn raw_request(server: &Server, account: &str, pack: &[u8]) -> Vec<u8> {
    let body = body(pack);
    let head = format!(
        "POST /config/default/git-receive-pack HTTP/1.1\r\nHost: x\r\n{}Content-Type: {}\r\n\
         Content-Length: {}\r\n\r\n",
        authorization(server, account),
        request_type("receive-pack"),
        body.len(),
    );
    [head.into_bytes(), body].concat()
}
