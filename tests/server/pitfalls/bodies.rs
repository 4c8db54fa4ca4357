//! Pitfall 3: encodings of request bodies.

use std::process::Output;

use crate::fixture::post::{fetch_v2, lines, push_body};
use crate::fixture::{Clone, Raw, Server, authorization, pack, run_with_input, succeeds, text};

#[test]
fn pitfall_3_git_gzips_long_fetches() {
    let server = Server::start();
    for git in server.gits(&["0", "2"]) {
        let one = git.clone_of("default");
        let other = git.clone_of("default");
        create_commits(&other);
        let head = one.push_file("default/a.conf", one.rev("HEAD"));
        let trace = traced(&other, &["fetch"]).to_lowercase();
        assert!(trace.contains("content-encoding: gzip"), "git did not gzip");
        assert_eq!(other.rev("origin/boot"), head);
    }
}

/// Creates a hundred local commits with one process. They are newer than the shared ones, so git lists them first.
fn create_commits(clone: &Clone) {
    let commit = |number: usize| {
        let from = if number == 0 { "from refs/heads/boot^0\n" } else { "" };
        let committer =
            format!("Editor <editor@example.com> {} +0000", 4_000_000_000u64 + number as u64);
        format!("commit refs/heads/boot\ncommitter {committer}\ndata 4\nHere\n{from}\n")
    };
    let commits: String = (0..100).map(commit).collect();
    let mut command = clone.git.command(&clone.path);
    succeeds(run_with_input(command.args(["fast-import", "--quiet"]), &commits));
}

#[test]
fn pitfall_3_git_sends_large_pushes_chunked_after_a_probe() {
    let server = Server::start();
    for git in server.gits(&["2"]) {
        let clone = git.clone_of("default");
        let mut noise = vec![0; 3 << 20];
        getrandom::fill(&mut noise).unwrap();
        clone.write("large", &noise);
        let commit = clone.commit("Large");
        let trace = traced(&clone, &["push"]).to_lowercase();
        assert!(trace.contains("transfer-encoding: chunked"), "git sent a length");
        assert!(trace.contains("content-length: 4\n"), "git did not probe");
        assert_eq!(server.git().clone_of("default").rev("HEAD"), commit);
    }
}

#[test]
fn pitfall_3_every_combination_of_gzip_and_chunking_is_accepted() {
    let server = Server::start();
    let head = server.git().clone_of("default").rev("HEAD");
    let fetch = fetch_v2([format!("want {head}"), "done".into()]);
    let push = |name: &str| push_body("0".repeat(40), &head, name, &pack::Pack::new().bytes());
    for (number, framing) in [Framing::Length, Framing::Chunks].into_iter().enumerate() {
        for gzip in [false, true] {
            let reply = send(&server, "upload-pack", &fetch, framing, gzip);
            assert!(reply.contains("packfile"), "{framing:?} {gzip}: {reply}");
            let name = format!("refs/heads/x{number}{gzip}");
            let reply = send(&server, "receive-pack", &push(&name), framing, gzip);
            assert!(reply.contains(&format!("ok {name}")), "{framing:?} {gzip}: {reply}");
            // The probe with which git checks its credentials.
            for service in ["upload-pack", "receive-pack"] {
                assert_eq!(send(&server, service, b"0000", framing, gzip), "", "{service}");
            }
        }
    }
}

#[test]
fn pitfall_3_expect_100_continue_gets_100_or_the_final_response() {
    let server = Server::start();
    let body = lines(["command=ls-refs"], "0000");
    let head = format!(
        "POST /config/default/git-upload-pack HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\n\
         Content-Type: application/x-git-upload-pack-request\r\nGit-Protocol: version=2\r\n\
         Content-Length: {}\r\n",
        body.len(),
    );
    let mut raw = Raw::connect(&server);
    raw.send(format!("{head}{}\r\n", authorization(&server, "admin")));
    assert_eq!(raw.reply().unwrap().status, 100);
    raw.send(&body);
    let reply = raw.reply().unwrap();
    assert!(reply.status == 200 && reply.text().contains("refs/heads/boot"), "{reply:?}");

    let mut raw = Raw::connect(&server);
    raw.send(format!("{head}\r\n"));
    assert_eq!(raw.reply().unwrap().status, 401);
}

#[derive(Clone, Copy, Debug)]
enum Framing {
    Length,
    Chunks,
}

/// Sends a body, and returns the response body.
#[track_caller]
fn send(server: &Server, service: &str, body: &[u8], framing: Framing, gzip: bool) -> String {
    let body = if gzip { pack::gzip(body) } else { body.to_owned() };
    let (header, framed) = match framing {
        Framing::Length => (format!("Content-Length: {}", body.len()), body),
        Framing::Chunks => ("Transfer-Encoding: chunked".into(), chunked(&body)),
    };
    let encoding = if gzip { "Content-Encoding: gzip\r\n" } else { "" };
    let mut raw = Raw::connect(server);
    raw.send(format!(
        "POST /config/default/git-{service} HTTP/1.1\r\nHost: x\r\n{}{encoding}{header}\r\n\
         Content-Type: application/x-git-{service}-request\r\nGit-Protocol: version=2\r\n\r\n",
        authorization(server, "admin"),
    ));
    raw.send(framed);
    let reply = raw.reply().unwrap();
    assert_eq!(reply.status, 200, "{reply:?}");
    reply.text()
}

/// The body in chunks of seven bytes.
fn chunked(body: &[u8]) -> Vec<u8> {
    let chunk =
        |bytes: &[u8]| [format!("{:x}\r\n", bytes.len()).as_bytes(), bytes, b"\r\n"].concat();
    body.chunks(7).chain([&[][..]]).flat_map(chunk).collect()
}

/// The trace of what git prints and sends.
#[track_caller]
fn traced(clone: &Clone, arguments: &[&str]) -> String {
    let mut command = clone.git.command(&clone.path);
    let output: Output = command.args(arguments).env("GIT_TRACE_CURL", "1").output().unwrap();
    let trace = text(&output);
    succeeds(output);
    trace
}
