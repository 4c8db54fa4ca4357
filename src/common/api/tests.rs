//! The files in `golden/` are one sample of each format, so that an accidental change is noticed.

use ecconfigd_base::message::Message;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use strum::VariantArray;

use crate::*;

fn golden(file: &str, name: &str) -> Value {
    serde_json::from_str::<Value>(file).unwrap()[name].clone()
}

fn response(name: &str) -> Value {
    golden(include_str!("golden/responses.json"), name)
}

#[track_caller]
fn assert_round_trip<T: Serialize + DeserializeOwned>(read: &Value, written: &Value) {
    let value: T = serde_json::from_value(read.clone()).unwrap();
    assert_eq!(serde_json::to_value(value).unwrap(), *written);
}

#[test]
fn responses_keep_their_format_and_tolerate_unknown_fields() {
    fn check<T: Serialize + DeserializeOwned>(name: &str) {
        let mut later = response(name);
        assert_round_trip::<T>(&later, &later);
        later["later"] = json!({ "field": [1] });
        assert_round_trip::<T>(&later, &response(name));
    }
    check::<SubclusterHead>("head");
    check::<SubclusterHead>("assigned head");
    check::<SubclusterDeletion>("deletion");
    check::<Leader>("leader");
    check::<Followers>("followers");
    check::<SubclusterHead>("head with assignment");
    check::<RolloutStatus>("rollout of a release");
    check::<RolloutRecord>("rollout record");
    check::<AgentReport>("agent report");
    check::<ProposalStatus>("proposal");
    check::<SavedCommit>("saved");
    check::<IndexEntry>("index entry");
    check::<NodeStatus>("node");
    check::<NodeRemoval>("removal");
    check::<RegisteredKey>("key");
    check::<MemberList>("members");
    check::<Event>("event");
    check::<NodeReport>("report");
    check::<Done>("done");
}

#[test]
fn requests_keep_their_format_and_reject_unknown_fields() {
    fn check<T: Serialize + DeserializeOwned>(name: &str) {
        let mut request = golden(include_str!("golden/requests.json"), name);
        assert_round_trip::<T>(&request, &request);
        request["later"] = json!(true);
        assert!(serde_json::from_value::<T>(request).is_err(), "{name}");
    }
    check::<AdmitRequest>("admit");
    check::<ApprovalRequest>("approve");
    check::<CopyRequest>("copy");
    check::<OverrideRequest>("override");
    check::<PasswordRequest>("password");
    check::<RolloutRequest>("rollout");
    check::<RolloutRequest>("rollout of a release");
}

#[test]
fn states_keep_their_names_and_unknown_ones_are_tolerated() {
    assert_eq!(json!(NodeState::ALL), response("node states"));
    assert_eq!(json!(NodeState::ALL.map(NodeState::word)), response("node states"));
    assert!(NodeState::ALL.iter().enumerate().all(|(index, state)| *state as usize == index));
    assert_round_trip::<Vec<RolloutPhase>>(&response("phases"), &response("phases"));
    let later = json!("later");
    let unknown = json!("unknown");
    assert_round_trip::<NodeState>(&later, &unknown);
    assert_round_trip::<RolloutPhase>(&later, &unknown);
    assert_round_trip::<MemberRole>(&later, &unknown);
}

#[test]
fn unknown_audit_actions_and_token_permissions_are_shown_but_not_granted() {
    let record = json!({
        "serial": 1, "when": 0, "who": "admin", "account": null, "credential": "password",
        "from": "192.0.2.1", "action": "later", "subcluster": null, "what": "changed something",
    });
    assert_round_trip::<AuditRecord>(&record, &record);
    let token = json!({
        "id": "1", "name": "ci", "account": "admin", "created_by": null, "valid": true,
        "login": false, "permissions": ["later"], "role": "reader", "subclusters": [],
        "created": 0, "expires": 1, "last_used": null,
    });
    assert_round_trip::<TokenStatus>(&token, &token);
    let request = json!({ "name": "ci", "permissions": ["later"] });
    assert!(serde_json::from_value::<TokenRequest>(request).is_err());
}

#[test]
fn a_problem_keeps_its_format() {
    let missing = Problem::new(ErrorCode::NoSuchSubcluster, "subcluster \"west\" does not exist");
    let missing = Problem { subcluster: Some("west".into()), ..missing };
    assert_eq!(json!(missing.document()), response("problem"));
    let body = response("problem").to_string();
    assert_eq!(Problem::from_response(404, PROBLEM_JSON, body.as_bytes()), missing);
}

#[test]
fn a_multi_line_error_becomes_a_one_line_detail_and_hints() {
    let text = "cannot commit\ndisk full\nnote: nothing was changed\nhint: run `df`";
    let message = Message::new("cannot commit")
        .detail("disk full")
        .note("nothing was changed")
        .hint("run `df`");
    let problem = Problem::new(ErrorCode::DiskFull, message);
    let detail = "cannot commit: disk full (nothing was changed)";
    assert_eq!(problem.detail, detail);
    assert_eq!(json!(problem.document())["hints"], json!(["run `df`"]));
    assert_eq!(problem.to_git_reason(), format!("disk-full: {detail}"));
    assert_eq!(problem.render(), format!("error: {detail}\nhint: run `df`"));
    assert_eq!(Problem::new(problem.code, &problem), problem);
    let decoded = Problem::from_response(507, "text/plain", format!("error: {text}\n").as_bytes());
    assert_eq!((decoded.detail, decoded.hints), (problem.detail, problem.hints));
}

#[test]
fn hints_from_the_network_are_bounded() {
    let body = json!({ "hints": ["one\nhint: forged", "word ".repeat(1000), "three"] }).to_string();
    let hints = Problem::from_response(400, PROBLEM_JSON, body.as_bytes()).hints;
    assert_eq!((hints.len(), hints[0].as_str()), (2, "one"));
    assert!(hints[1].len() <= 500);
}

#[test]
fn any_error_response_can_be_decoded() {
    for (media_type, body, detail) in [
        (PROBLEM_JSON, r#"{"code": "later", "status": 200, "detail": "why", "more": 1}"#, "why"),
        (PROBLEM_JSON, r#"{"code": "stale", "det"#, ""),
        ("text/plain", "why", "why"),
        ("text/html", "<h1>Bad Gateway</h1>", ""),
    ] {
        let expected = Problem { status: 502, detail: detail.into(), ..Problem::default() };
        assert_eq!(Problem::from_response(502, media_type, body.as_bytes()), expected);
    }
}

#[test]
fn push_rejection_code_does_not_depend_on_the_detail() {
    for &code in ErrorCode::VARIANTS {
        for detail in ["why", "fetch first", "approval-required: a file name", ""] {
            let problem = Problem::new(code, detail);
            assert_eq!(Problem::from_git_reason(&problem.to_git_reason()), problem);
        }
    }
    assert_eq!(Problem::new(ErrorCode::Rejected, "why").to_git_reason(), "rejected: why");
    assert_eq!(Problem::fetch_first().to_git_reason(), "fetch first");
    for reason in ["later: why", "approval is needed"] {
        let problem = Problem::from_git_reason(reason);
        assert_eq!((problem.code, &*problem.detail), (ErrorCode::Unknown, reason));
    }
}

#[test]
fn push_notices_keep_their_wording() {
    let notice = PushNotice { revision: 47 };
    assert_eq!(notice.to_string(), "Committed revision 47.");
    assert_eq!(PushNotice::parse("Committed revision 47."), Some(notice));
    assert_eq!(PushNotice::parse("Committed revision 47 of global."), None);
}

#[test]
fn the_documentation_lists_exactly_the_error_codes() {
    let (_, chapter) = include_str!("../../../docs/http.md").split_once("## Errors").unwrap();
    let (_, table) = chapter.split_once("| code | status | meaning |\n|---|---|---|\n").unwrap();
    let listed: Vec<&str> = table.lines().take_while(|line| !line.is_empty()).collect();
    let codes = ErrorCode::VARIANTS.iter().filter(|code| **code != ErrorCode::Unknown);
    let row = |code: &ErrorCode| {
        assert_eq!(json!(code), json!(code.to_string()));
        format!("| `{code}` | {} | {} |", code.status(), code.title())
    };
    assert_eq!(listed, codes.map(row).collect::<Vec<_>>());
}
