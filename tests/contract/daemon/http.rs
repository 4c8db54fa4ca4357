//! Health checks need no password, and reveal only the server's state.

use crate::fixture::{Server, fails};

#[test]
fn livez_and_readyz_need_no_password() {
    let server = Server::start();
    for path in ["/livez", "/readyz"] {
        for options in [&[][..], &["--user", "admin:wrong"], &["--head"]] {
            let reply = server.curl_anonymous(path).args(options).send();
            assert_eq!(reply.status, 200, "{path} {options:?}: {reply:?}");
            assert_eq!(reply.header("content-type"), Some("text/plain; charset=utf-8"));
        }
        assert_eq!(server.curl_anonymous(path).send().text(), "ok\n");
    }
}

#[test]
fn all_other_paths_require_a_password() {
    let server = Server::start();
    for path in [
        "/",
        "/config",
        "/config/",
        "/config/default",
        "/config/default/boot/default/ecelerity.conf",
        "/config/default/info/refs?service=git-upload-pack",
        "/config/default.git/info/refs?service=git-receive-pack",
        "/config/nobody-knows",
        "/livez/",
        "/livez/../config/",
        "/LIVEZ",
        "/%6civez",
        "//livez",
        "/nowhere",
        "/config/../etc/passwd",
        "/favicon.ico",
    ] {
        let reply = server.curl_anonymous(path).send();
        assert_eq!(reply.status, 401, "{path}: {reply:?}");
        let challenge = reply.header("www-authenticate").unwrap();
        assert_eq!(challenge, "Basic realm=\"ecconfigd repo\", charset=\"UTF-8\"");
        assert!(reply.header("x-config-revision").is_none(), "{path}: {reply:?}");
        assert_eq!(reply.text(), "a valid username and password are required\n", "{path}");
    }
}

#[test]
fn other_methods_and_authorization_schemes_do_not_bypass_authentication() {
    let server = Server::start();
    for method in ["POST", "PUT", "DELETE", "OPTIONS", "PROPFIND"] {
        let reply = server.curl_anonymous("/config/default/boot/").args(["-X", method]).send();
        assert_eq!(reply.status, 401, "{method}: {reply:?}");
    }
    for header in [
        "authorization:",
        "authorization: Basic",
        "authorization: Basic ====",
        "authorization: Basic YWRtaW4=",
        "authorization: Basic /w==",
        "authorization: Bearer x",
        "authorization: Digest username=\"admin\"",
    ] {
        let reply = server.curl_anonymous("/config/").header(header).send();
        assert_eq!(reply.status, 401, "{header}: {reply:?}");
    }
    fails(
        server.git().at(server.url("/config")).run(&["ls-remote", &server.url("/config/default")]),
    );
}
