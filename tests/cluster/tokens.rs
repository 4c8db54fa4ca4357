//! API tokens are the same on all members.

use nix::sys::signal::Signal;
use serde_json::json;

use crate::fixture::machines::Machines;
use crate::fixture::{Git, fails, succeeds};

#[test]
fn token_works_and_ends_on_all_members_at_once_and_survives_a_recovery() {
    let mut machines = Machines::cluster(3);
    let leader = machines.leader();
    let absent = machines.follower();
    let create = |machines: &Machines, name| {
        let created = machines.curl(leader, "/tokens").json("POST", json!({ "name": name })).json();
        created["token"].as_str().unwrap().to_owned()
    };
    let request = |machines: &Machines, number: usize, token: &str, method| {
        let curl = machines.all[number].running().curl_anonymous("/tokens/self");
        curl.header(&format!("Authorization: Bearer {token}")).method(method)
    };
    let [first, second, kept] = ["first", "second", "kept"].map(|name| create(&machines, name));
    let statuses = |token| [0, 1, 2].map(|number| request(&machines, number, token, "GET").status);
    assert_eq!(statuses(&kept), [200; 3]);
    assert_eq!(request(&machines, leader, &first, "DELETE").json()["missed"], json!([]));
    assert_eq!(statuses(&first), [401; 3]);

    machines.kill(absent);
    let missed = request(&machines, leader, &second, "DELETE").json()["missed"].take();
    assert_eq!(missed.as_array().unwrap().len(), 1);

    (0..3).filter(|number| *number != absent).for_each(|number| machines.kill(number));
    succeeds(machines.ecconfigd(leader, &["recover", "--force-new-cluster"]));
    machines.start(leader);
    let status = |token| request(&machines, leader, token, "GET").status;
    assert_eq!([status(&kept), status(&second)], [200, 401]);
}

#[test]
fn member_that_missed_a_revocation_cannot_commit_with_the_token() {
    let mut machines = Machines::cluster(3);
    let late = machines.follower();
    let other = (late + 1) % 3;
    let token = machines.curl(late, "/tokens").json("POST", json!({ "name": "ci" })).json();
    let server = machines.all[late].running();
    let url = format!("https://x:{}@{}/config", token["token"].as_str().unwrap(), server.address);
    let clone = Git::new(url, server.certificate()).clone_of("default");
    clone.write("notes.txt", "intruder\n");
    clone.commit("Intrude");
    machines.stop(late);
    assert_eq!(
        machines
            .curl(other, &format!("/tokens/{}", token["id"].as_str().unwrap()))
            .method("DELETE")
            .status,
        200
    );

    let signal_others = |machines: &Machines, signal| {
        (0..3)
            .filter(|number| *number != late)
            .for_each(|number| machines.all[number].running().signal(signal));
    };
    signal_others(&machines, Signal::SIGSTOP);
    machines.start(late);
    let printed = std::thread::scope(|scope| {
        let push = scope.spawn(|| clone.git(&["push", "origin", "HEAD:boot"]));
        machines.all[late].running().wait_for_log("submitting a request by token admin/ci");
        signal_others(&machines, Signal::SIGCONT);
        fails(push.join().unwrap())
    });
    assert!(printed.contains("no longer valid"), "{printed}");
    assert_eq!(
        machines.curl(other, "/config/default/boot/notes.txt?consistent").send().status,
        404
    );
}
