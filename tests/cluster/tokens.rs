//! API tokens are the same on all members.

use serde_json::json;

use crate::fixture::succeeds;
use crate::machines::Machines;

#[test]
fn token_works_and_ends_on_all_members_at_once_and_survives_a_recovery() {
    let mut machines = Machines::cluster(3);
    let (leader, absent) = (machines.leader(), machines.follower());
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
