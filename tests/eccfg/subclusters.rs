//! Subcluster heads and generic API requests.

use ecconfigd_base::message::ToMessage;
use ecconfigd_client::Error;
use hyper::Method;
use serde_json::{Value, json};

use crate::fake_server::{FakeServer, response};
use crate::fixture::Server;
use crate::fixture::node::{Node, quiet, tip};

#[test]
fn heads_are_fetched_in_one_request() {
    let server = Server::start();
    server.git().clone_of("default").push_file("default/a.conf", "new\n");
    let node = Node::of(&server);
    let heads = node.connect(&server).subclusters(&["default", "global"]).unwrap();
    let default = heads.iter().find(|head| head.name == "default").unwrap();
    assert_eq!((default.revision, default.commit), (Some(2), Some(tip(&server, "boot").into())));
    assert_eq!((default.conflict, &default.error), (false, &None));
    assert_eq!(heads.len(), 2);
    assert_eq!(server.log().matches("GET /subclusters from").count(), 1);
    let all = node.connect(&server).subclusters(&[]).unwrap();
    assert_eq!(all, heads);
}

#[test]
fn missing_subcluster_is_not_found() {
    let server = Server::start();
    let node = Node::of(&server);
    let mut remote = node.connect(&server);
    for name in ["nowhere", "a b/../c?d&name=default", "ü"] {
        let error = remote.subclusters(&["default", name]).unwrap_err();
        assert!(matches!(&error, Error::NotFound(_)), "{name}: {error}");
    }
}

#[test]
fn api_requests_send_and_receive_json() {
    let fake = FakeServer::new(|_, connection| {
        let Some(request) = connection.request() else { return };
        assert!(request.ends_with(b"\r\n\r\n{\"from\":\"west\"}"));
        connection.send(&response("201 Created", &[], "application/json", r#"{"name":"east"}"#));
        connection.request();
        connection.send(b"HTTP/1.1 204 No Content\r\n\r\n");
        connection.request();
    });
    let mut remote = fake.node().connect_to(&fake.address);
    let body = json!({"from": "west"});
    let created: Value = remote.send(Method::PUT, "/subclusters/east", &body).unwrap();
    assert_eq!(created, json!({"name": "east"}));
    assert!(remote.call::<Value>(Method::DELETE, "/subclusters/east/override").unwrap().is_null());
    let requests = fake.requests();
    assert!(requests[0].starts_with("PUT /subclusters/east HTTP/1.1\r\n"), "{requests:?}");
    assert!(requests[0].contains("content-type: application/json\r\n"), "{requests:?}");
    assert!(requests[1].starts_with("DELETE /subclusters/east/override "), "{requests:?}");
    assert!(!requests[1].contains("content-"), "{requests:?}");
}

#[test]
fn every_request_reports_a_subcluster_in_conflict() {
    let server = Server::start();
    let node = Node::of(&server);
    let mut remote = node.connect(&server);
    let old = tip(&server, "boot");
    let repository = &node.repository;
    remote.fetch("default", repository, old, &[], &mut quiet).unwrap();
    let new = node.commit(&[old], "default/a.conf", "mine\n");
    remote.call::<Value>(Method::PUT, "/subclusters/default/conflict").unwrap();
    assert!(remote.subclusters(&["default"]).unwrap()[0].conflict);
    for error in [
        remote.fetch("default", repository, old, &[], &mut quiet).unwrap_err(),
        remote.push("default", repository, "boot", Some(old), new, &mut quiet).unwrap_err(),
        remote.branch("default", "running").unwrap_err(),
    ] {
        assert!(matches!(&error, Error::Conflict(_)), "{error:?}");
        assert!(error.to_message().text().contains("eccfg subcluster resolve default"), "{error}");
    }
}
