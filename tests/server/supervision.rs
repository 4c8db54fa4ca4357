//! A background task that fails stops the server, so that systemd restarts it.

use std::fs;
use std::path::Path;

use crate::fixture::{Options, Server};

#[test]
fn panicking_task_exits_with_a_status_that_systemd_restarts() {
    // systemd never passes zero, which makes the watchdog's timer panic.
    let environment = vec![("WATCHDOG_USEC".into(), "0".into())];
    let mut server = Server::with(Options { environment, ..Options::default() });
    assert_eq!(server.wait().code(), Some(70));
    let log = server.log();
    assert!(log.contains("ERROR background task \"watchdog\" panicked: `period` must be"), "{log}");
    let unit = include_str!("../../systemd/ecconfigd.service");
    let permanent = unit.lines().find(|line| line.starts_with("RestartPreventExitStatus="));
    assert!(!permanent.unwrap().contains("70"));
}

#[test]
fn graceful_shutdown_is_not_a_task_failure() {
    let mut server = Server::start();
    server.git().clone_of("default").push_file("default/a.conf", "a\n");
    assert!(server.stop().success());
    assert!(!server.log().contains("background task"), "{}", server.log());
}

#[test]
fn every_detached_task_and_named_thread_is_supervised_or_exempted() {
    let mut found = Vec::new();
    for name in ["common/base", "daemon", "server"] {
        find_spawns(&Path::new("src").join(name), &mut found);
    }
    assert!(found.len() > 30, "{found:#?}");
    found.retain(|call| !call.contains("supervisor::") && !call.contains("// Not supervised: "));
    assert!(found.is_empty(), "wrap these with ecconfigd_base::supervisor: {found:#?}");
}

/// Collects the calls of `spawn` whose handle is dropped, each with its file and its comment.
fn find_spawns(path: &Path, found: &mut Vec<String>) {
    if path.ends_with("tests") || path.ends_with("tests.rs") {
        return;
    }
    if let Ok(entries) = fs::read_dir(path) {
        return entries.for_each(|entry| find_spawns(&entry.unwrap().path(), found));
    }
    let text = fs::read_to_string(path).unwrap_or_default();
    let code = text.split("\nmod tests {").next().unwrap();
    for (at, _) in code.match_indices("spawn(") {
        let mut depth = 0;
        let end = at
            + code[at..]
                .find(|c| {
                    depth += i32::from(c == '(') - i32::from(c == ')');
                    c == ')' && depth == 0
                })
                .unwrap();
        let statement = code[..at].rsplit([';', '{', '}']).next().unwrap();
        let callee: String = statement
            .lines()
            .filter(|line| !line.trim_start().starts_with("//"))
            .flat_map(str::split_whitespace)
            .collect();
        let is_task = ["tokio::", "task::", "thread::", "runtime."]
            .iter()
            .any(|prefix| callee.ends_with(prefix));
        let is_dropped =
            code[end..].starts_with(");") && (!callee.contains('=') || callee.starts_with("let_="));
        if is_task && is_dropped || callee.contains("thread::Builder::new().name(") {
            found.push(format!("{}: {statement}{}", path.display(), &code[at..end]));
        }
    }
}
