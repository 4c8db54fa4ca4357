//! Changes to protected files go live only when other administrators have approved them.

use serde_json::json;

use crate::fixture::approvals::{SECOND, propose, site};
use crate::fixture::{checked_json, succeeds};

#[test]
fn commit_becomes_a_proposal_that_only_another_administrator_can_approve() {
    let (server, node) = site("approval { paths = ( \"relay/*\" ) }");
    node.commit_file("free.txt", "free\n");
    node.write("relay/a.txt", "new \x1b[2J\n");
    let name = &propose(&node, "commit --add-all -m 'New relay'")[0];
    let table = node.ok("changes");
    assert!(table.contains("default     unapproved  admin  New relay\n"), "{table}");
    assert!(table.ends_with(&format!("{name}: has 0 of 1 approvals\n")), "{table}");
    let proposals = node.ok("proposals");
    assert!(proposals.contains("New relay") && !proposals.contains("free.txt"), "{proposals}");
    let listed = checked_json("eccfg proposals", &node.ok("proposals --format json"));
    assert!(
        node.fails(1, &node.reviewed(&format!("approve {name}"))).contains("admin is an author")
    );
    let by_node = server.curl_as("ecuser", &format!("/subclusters/default/proposals/{name}"));
    assert_eq!(by_node.json("POST", json!({ "commit": listed[0]["commit"] })).status, 403);
    let approve = format!("{SECOND} approve {name}");
    let (code, shown) = node.interact(&approve, &[("Approve this proposal? (y/n) ", "n")]);
    assert!(code == Some(1) && shown.contains("+new ") && !shown.contains("\x1b[2J"), "{shown}");
    // The name alone does not say what was reviewed, because the author can replace the proposal.
    let refusal = node.fails(1, &format!("{approve} --yes --quiet"));
    assert!(refusal.contains("+new "), "{refusal}");
    assert_eq!(server.revision("default"), 2);

    let (_, hint) = refusal.split_once("run `eccfg approve ").unwrap();
    let approved = node.run(&format!("{SECOND} approve {}", hint.split('`').next().unwrap()));
    assert!(String::from_utf8_lossy(&approved.stderr).contains("relay/a.txt contains control"));
    assert!(succeeds(approved).ends_with("Committed revision 3 of default.\n"));
    assert_eq!(server.bare("default", &["branch"]), "* boot\n");
    server.wait_for_log(&format!("admin created proposal {name} for default"));
    server.wait_for_log(&format!("approved proposal {name} for default"));
    node.ok("pull");
    node.assert_clean();
    assert!(node.ok("log -l 1").contains("| admin, approved by second |"));
}
