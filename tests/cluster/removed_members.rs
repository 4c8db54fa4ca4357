//! Members that were removed from the cluster.

use std::path::PathBuf;
use std::process::Command;

use nix::unistd::{User, geteuid};

use crate::fixture::machines::Machines;
use crate::fixture::{eventually, fails, scratch_dir, succeeds, text};
use crate::member_client::MemberClient;

/// The paths of member requests, each with a plausible body.
const MEMBER_REQUESTS: [(&str, &str); 12] = [
    ("/standing", "null"),
    ("/audit-file", r#"["1.jsonl",1]"#),
    ("/deleted-objects", r#"["west",[]]"#),
    ("/promise", "null"),
    ("/read", "null"),
    ("/v1/propose", INTRUDER),
    ("/v1/vote/0", "null"),
    ("/v1/append/0", "null"),
    ("/v1/snapshot/0", "null"),
    ("/hand-over", "\"m2\""),
    ("/objects", r#"{"subcluster":"default","wants":[],"haves":[]}"#),
    (
        "/host",
        r#"[{"who":"root","from":"m2","credential":"Host","relies_on":[]},{"Remove":{"name":"m0"}}]"#,
    ),
];

const INTRUDER: &str = r#"{"proposal":{"packs":{},"time":0,"request":{"id":{"after":0,"nonce":7},"authority":{"who":"root","from":"m2","credential":"Host","relies_on":[]},"events":[],"command":{"ChangeAccount":{"name":"intruder","from":null,"edit":{"Create":{"id":7,"rights":{"role":"administrator","subclusters":null},"password":{"hash":"$argon2id$v=19$m=19456,t=2,p=1$c2FsdA$aGFzaA","known_to":[],"ancestors":[]},"demotions":0}}}}}}}"#;

fn root(machines: &Machines, number: usize) -> PathBuf {
    machines.all[number].root().to_owned()
}

/// Connects to member `to` using the key of member `number`.
fn connect(machines: &Machines, number: usize, to: usize) -> Result<MemberClient, String> {
    connect_with(&root(machines, number), machines, to)
}

fn connect_with(
    key: &std::path::Path,
    machines: &Machines,
    to: usize,
) -> Result<MemberClient, String> {
    MemberClient::connect(key, machines.all[to].running().address, &root(machines, to))
}

/// Asserts that member `to` rejects every request made with the key of member `number`.
#[track_caller]
fn assert_is_rejected(machines: &Machines, number: usize, to: usize) {
    assert_key_is_rejected(&root(machines, number), machines, to);
}

#[track_caller]
fn assert_key_is_rejected(key: &std::path::Path, machines: &Machines, to: usize) {
    for (path, body) in MEMBER_REQUESTS {
        let response =
            connect_with(key, machines, to).and_then(|mut client| client.request(path, body));
        assert!(
            !matches!(&response, Ok((status, _)) if *status != 403),
            "{path} at {to}: {response:?}"
        );
    }
    let accounts = std::fs::read_to_string(root(machines, to).join("var/ecconfigd/accounts"));
    assert!(!accounts.unwrap().contains("intruder"), "{to}");
}

#[test]
fn unlisted_member_is_rejected_immediately_and_after_restarts() {
    let mut machines = Machines::cluster(3);
    let mut open: Vec<MemberClient> = (0..2).map(|to| connect(&machines, 2, to).unwrap()).collect();
    for connection in &mut open {
        assert_eq!(connection.request("/standing", "0").unwrap().0, 200);
    }
    machines.list(&[0, 1]);
    machines.wait_for_members([0, 1]);
    eventually("open connections are closed", || open.iter().all(MemberClient::is_closed));
    (0..2).for_each(|to| assert_is_rejected(&machines, 2, to));

    // The removed member is still admitted, so it may announce itself.
    let (status, members) = connect(&machines, 2, 0).unwrap().request("/v1/announce", "7").unwrap();
    assert_eq!(status, 200, "{members}");
    let output = text(&machines.ecconfigd(0, &["members"]));
    assert!(output.contains("m2: admitted, but not listed"), "{output}");

    for number in [0, 1] {
        machines.stop(number);
        machines.start(number);
        assert_is_rejected(&machines, 2, number);
    }
    machines.leader();
    (0..2).for_each(|to| assert_is_rejected(&machines, 2, to));
    let server = machines.all[2].running();
    server.wait_for_log("this server was removed from the cluster");
}

/// The new member learns of the removal only through a snapshot.
#[test]
fn new_member_rejects_previously_removed_members() {
    let mut machines = Machines::standalone(4);
    machines.list(&[0, 1, 2]);
    (1..3).for_each(|number| machines.join(number));
    machines.wait_for_members(0..3);
    machines.list(&[0, 1]);
    machines.wait_for_members([0, 1]);
    machines.list(&[0, 1, 3]);
    machines.join(3);
    machines.wait_for_members([0, 1, 3]);
    eventually("the new member has the membership", || {
        machines.curl(3, "/members?consistent").send().status == 200
    });
    assert_is_rejected(&machines, 2, 3);
    succeeds(machines.push(3, "default", "some.conf", "x\n"));
}

/// The other members were introduced to the founder when they joined.
#[test]
fn founding_leader_is_rejected_after_its_removal() {
    let mut machines = Machines::cluster(3);
    machines.list(&[1, 2]);
    eventually("m0 is removed", || {
        let reply = machines.curl(1, "/members").send();
        let members = reply.json()["members"].as_array().cloned().unwrap_or_default();
        members.len() == 2 && members.iter().any(|member| member["role"] == "leader")
    });
    (1..3).for_each(|to| assert_is_rejected(&machines, 0, to));
    for number in [1, 2] {
        machines.stop(number);
        machines.start(number);
        assert_is_rejected(&machines, 0, number);
    }
    eventually("commits are accepted", || {
        machines.push(1, "default", "some.conf", "x\n").status.success()
    });
}

#[test]
fn admitted_but_unlisted_server_may_only_announce_itself() {
    let mut machines = Machines::standalone(2);
    machines.list(&[0]);
    machines.join(1);
    machines.all[1].running().wait_for_log("waiting to join the cluster; check");
    assert_is_rejected(&machines, 1, 0);
    let reply = machines.curl(0, "/members").send().json();
    assert_eq!(reply["admitted"][0]["name"], "m1", "{reply}");
    assert_eq!(reply["admitted"][0]["announced"], true, "{reply}");
    assert_eq!(machines.ecconfigd(0, &["members"]).status.code(), Some(0));
}

#[test]
fn administrator_can_revoke_an_admission() {
    let mut machines = Machines::standalone(2);
    machines.list(&[0]);
    machines.join(1);
    let server = machines.all[0].running();
    assert_eq!(server.curl_as("ecuser", "/members/m1").method("DELETE").status, 403);
    assert_eq!(machines.curl(0, "/members/m7").method("DELETE").status, 404);
    assert_eq!(machines.curl(0, "/members/m0").method("DELETE").status, 409);
    assert_eq!(machines.curl(0, "/members/m1").method("DELETE").status, 200);
    let rejected =
        connect(&machines, 1, 0).and_then(|mut client| client.request("/v1/announce", "7"));
    assert!(rejected.is_err(), "{rejected:?}");
    assert_eq!(machines.curl(0, "/members").send().json()["admitted"].as_array().unwrap().len(), 0);
    machines.list(&[0, 1]);
    machines.join(1);
    machines.wait_for_members([0, 1]);
}

#[test]
fn listed_member_can_be_removed_by_command() {
    let mut machines = Machines::cluster(3);
    let output = fails(machines.ecconfigd(0, &["members", "remove", "m7"]));
    assert!(output.contains("server m7 has not been admitted to this cluster"), "{output}");
    let member = machines.members().into_iter().find(|member| member["name"] == "m2").unwrap();
    let admit = ["members", "admit", "clone", member["key"].as_str().unwrap()];
    let output = fails(machines.ecconfigd(1, &admit));
    assert!(output.contains("this key belongs to member m2"), "{output}");
    let output = succeeds(machines.ecconfigd(1, &["members", "remove", "m2"]));
    assert!(output.contains("Removed m2 from the cluster"), "{output}");
    machines.wait_for_members([0, 1]);
    (0..2).for_each(|to| assert_is_rejected(&machines, 2, to));
    let rejected =
        connect(&machines, 2, 1).and_then(|mut client| client.request("/v1/announce", "7"));
    assert!(rejected.is_err(), "{rejected:?}");
    machines.join(2);
    machines.wait_for_members(0..3);
}

#[test]
fn rejoining_with_a_new_key_revokes_the_old_key() {
    let mut machines = Machines::cluster(3);
    machines.stop(2);
    let certificates = root(&machines, 2).join("var/ecconfigd/apache");
    let stolen = scratch_dir();
    let stolen_certificates = stolen.path().join("var/ecconfigd/apache");
    std::fs::create_dir_all(&stolen_certificates).unwrap();
    for file in ["server.key", "server.crt"] {
        std::fs::rename(certificates.join(file), stolen_certificates.join(file)).unwrap();
    }
    machines.start(2);
    machines.join(2);
    (0..2).for_each(|to| assert_key_is_rejected(stolen.path(), &machines, to));
    machines.wait_for_members(0..3);
    eventually("the member has caught up", || {
        machines.curl(2, "/config/default/boot/?consistent").send().status == 200
    });
    assert_key_is_rejected(stolen.path(), &machines, 2);
}

/// The current leader joined while this member was down.
#[test]
fn returning_member_accepts_an_unknown_leader() {
    let mut machines = Machines::standalone(4);
    machines.list(&[0, 1, 2]);
    (1..3).for_each(|number| machines.join(number));
    machines.wait_for_members(0..3);
    machines.kill(2);
    machines.list(&[0, 1, 2, 3]);
    machines.join(3);
    machines.wait_for_members(0..4);
    machines.list(&[1, 2, 3]);
    eventually("m0 is removed", || {
        let reply = machines.curl(1, "/members").send();
        reply.json()["members"].as_array().is_some_and(|members| members.len() == 3)
    });
    machines.kill(0);
    let body = r#"{"node":"m3"}"#;
    for method in ["PUT", "DELETE"] {
        let reply = machines.curl(1, "/subclusters/default/override").json(method, body);
        assert_eq!(reply.status, 200, "{method}");
    }
    eventually("the new member is the leader", || machines.leader() == 3);
    succeeds(machines.push(3, "default", "some.conf", "while m2 was down\n"));
    machines.start(2);
    eventually("the returning member has caught up", || {
        let reply = machines.curl(2, "/config/default/boot/some.conf?consistent").send();
        reply.status == 200 && reply.text() == "while m2 was down\n"
    });
    machines.kill(1);
    eventually("the returning member votes", || {
        machines.push(3, "default", "some.conf", "with m2\n").status.success()
    });
    assert_is_rejected(&machines, 0, 2);
}

#[test]
fn second_machine_with_a_running_members_name_is_not_admitted() {
    let mut machines = Machines::cluster(3);
    machines.add("m1");
    let output = fails(machines.try_join(3));
    assert!(output.contains("member m1 is already running at"), "{output}");
    succeeds(machines.push(1, "default", "some.conf", "through the real m1\n"));
    machines.kill(2);
    eventually("the cluster tolerates one failure", || {
        machines.push(1, "default", "some.conf", "without m2\n").status.success()
    });
    machines.start(2);
    eventually("all members respond", || {
        let members = machines.members();
        members.len() == 3 && members.iter().all(|member| !member["standing"].is_null())
    });
    machines.kill(1);
    let output = succeeds(machines.try_join(3));
    assert!(output.contains("was admitted to the cluster"), "{output}");
}

#[test]
fn member_is_not_removed_while_the_others_need_its_vote() {
    let mut machines = Machines::cluster(3);
    machines.stop(2);
    let output = fails(machines.ecconfigd(0, &["members", "remove", "m1"]));
    assert!(output.contains("the cluster cannot work without m1"), "{output}");

    for name in ["m2", "m1"] {
        succeeds(machines.ecconfigd(0, &["members", "remove", name]));
    }
    succeeds(machines.push(0, "default", "later.conf", "x\n"));
    let removed = machines.all[1].running();
    removed.wait_for_log("this server was removed from the cluster");
    assert!(!removed.bare("default", &["ls-tree", "boot"]).contains("later.conf"));
}

#[test]
fn leader_of_two_members_can_be_removed() {
    let machines = Machines::cluster(2);
    let follower = machines.follower();
    let leader = &machines.all[1 - follower];
    succeeds(machines.ecconfigd(follower, &["members", "remove", &leader.name]));
    succeeds(machines.push(follower, "default", "some.conf", "x\n"));
    leader.running().wait_for_log("this server was removed from the cluster");
}

fn replace_key(machines: &Machines, number: usize) {
    let user = User::from_uid(geteuid()).unwrap().unwrap().name;
    let renewed = Command::new(env!("CARGO_BIN_EXE_create_ssl_cert"))
        .args(["--new-key", "ecconfigd", "localhost"])
        .arg(machines.all[number].running().state("apache"))
        .arg(&user)
        .output();
    succeeds(renewed.unwrap());
}

/// The second member rejoins from a snapshot that has the old key of the first.
#[test]
fn both_of_two_members_can_replace_their_keys() {
    let mut machines = Machines::cluster(2);
    for (number, other) in [(0, 1), (1, 0)] {
        replace_key(&machines, number);
        succeeds(machines.try_join_through(number, other));
        // A person takes longer to restart the server than that takes to announce itself.
        std::thread::sleep(std::time::Duration::from_secs(4));
        machines.stop(number);
        machines.start(number);
        machines.catch_up(number);
        machines.wait_for_members(0..2);
    }
}

/// If the old log got a vote, the join that follows would discard it, and two members would have no quorum.
#[test]
fn old_log_does_not_take_a_new_admission() {
    let mut machines = Machines::cluster(2);
    let member = machines.members().into_iter().find(|member| member["name"] == "m1").unwrap();
    succeeds(machines.ecconfigd(0, &["members", "remove", "m1"]));
    machines.stop(1);
    succeeds(machines.ecconfigd(0, &["members", "admit", "m1", member["key"].as_str().unwrap()]));

    machines.start(1);
    // It announces itself every second.
    std::thread::sleep(std::time::Duration::from_secs(4));

    let list = machines.curl(0, "/members").send().json();
    assert_eq!(list["admitted"][0]["announced"], false, "{list}");
    machines.join(1);
    machines.wait_for_members(0..2);
}

#[test]
fn only_voter_is_told_how_to_replace_its_key() {
    let mut machines = Machines::standalone(2);
    machines.list(&[0, 1]);
    succeeds(machines.try_join(1));
    machines.stop(1);
    machines.start_with(1, &["--read-replica"]);
    machines.catch_up(1);
    replace_key(&machines, 0);
    let output = fails(machines.try_join_through(0, 1));
    assert!(output.contains("recover --force-new-cluster"), "{output}");
}
