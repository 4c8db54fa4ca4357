//! API tokens, and join tokens that are created remotely.

use std::io::{BufRead, BufReader, Read};
use std::process::{Command, Output, Stdio};

use serde_json::{Value, json};

use crate::fixture::{Curl, Report, Server, eventually, fails, scratch_dir, succeeds, text};

fn create(server: &Server, request: Value) -> String {
    server.curl("/tokens").json("POST", request).json()["token"].as_str().unwrap().to_owned()
}

fn bearer(server: &Server, token: &str, path: &str) -> Curl {
    server.curl_anonymous(path).header(&format!("Authorization: Bearer {token}"))
}

#[test]
fn token_for_one_subcluster_deploys_it_and_can_do_nothing_else() {
    let server = Server::start();
    server.curl("/subclusters/west").method("PUT").json();
    Report::of("mta1").send(&server);
    let token = create(&server, json!({ "name": "ci", "subclusters": ["west"] }));
    let curl = |path: &str| bearer(&server, &token, path);
    let git = server.git().at(format!("https://anyone:{token}@{}/config", server.address));

    let commit = git.clone_of("west").push_file("a.conf", "a\n");
    let status = curl(&format!("/subclusters/west?commit={commit}")).send().json();
    assert_eq!(status["pushed_by"][&commit], "token admin/ci");
    server.wait_for_log("token admin/ci committed revision 2 of west");
    let global = git.clone_of("global");
    global.write("a.conf", "a\n");
    global.commit("Change all subclusters");
    assert!(fails(global.git(&["push"])).contains("the token is limited to west"));

    for path in ["/config/", "/subclusters", "/nodes", "/subclusters/global/rollout"] {
        let reply = curl(path).send();
        let is_hidden = !reply.text().contains("default") && !reply.text().contains("mta1");
        assert!(reply.status == 200 && is_hidden, "{path}: {reply:?}");
    }
    for path in
        ["/config/default/boot/", "/subclusters?name=default", "/subclusters/none", "/metrics"]
    {
        let reply = curl(path).send();
        assert_eq!((reply.status, reply.header("x-config-revision")), (403, None), "{path}");
    }
    for to in ["default", "global"] {
        let (path, body) = server.copy_request("west", to, false);
        let copy = curl(&path).json("POST", body);
        assert_eq!(copy.status, 403, "{copy:?}");
    }
    let pause = curl("/subclusters/global/rollout").json(
        "POST",
        json!({ "command": "pause", "release": { "own": commit, "global": commit } }),
    );
    assert_eq!(pause.status, 403, "{pause:?}");
    for (method, path) in
        [("POST", "/tokens"), ("PUT", "/password"), ("POST", "/subclusters/west/proposals/a")]
    {
        assert_eq!(curl(path).json(method, "{}").problem()["code"], "password-required", "{path}");
    }
    let console = server.curl_anonymous("/console/").args(["--user", &format!("admin:{token}")]);
    assert_eq!(console.send().status, 403);

    eventually("the use is recorded", || curl("/tokens/self").send().json()["last_used"].is_i64());
    let mut stream = curl("/subclusters").header("Accept: text/event-stream").command();
    let mut stream = stream.arg("--no-buffer").stdout(Stdio::piped()).spawn().unwrap();
    let mut events = BufReader::new(stream.stdout.take().unwrap());
    assert!(events.by_ref().lines().any(|line| line.unwrap().starts_with("data:")));
    assert_eq!(curl("/tokens/self").method("DELETE").json()["missed"], json!([]));
    assert!(stream.wait().unwrap().success(), "the stream ends before curl's timeout");
    assert_eq!(curl("/subclusters").send().status, 401);
    server.wait_for_log("failed login for an API token");
    server.wait_for_log("revoked token admin/ci");
    assert_eq!(server.curl(&format!("/config/{token}/boot")).send().status, 404);
    assert!(!server.log().contains(&token));
}

#[test]
fn token_follows_the_role_of_its_account_and_ends_with_its_password() {
    let server = Server::start();
    let password = "correct horse battery staple";
    let add = || server.ecconfigd(&["users", "add", "--role", "administrator", "netops"], password);
    let netops = |path| server.curl_anonymous(path).args(["--user", &format!("netops:{password}")]);
    succeeds(add());
    let created = netops("/tokens").json("POST", json!({ "name": "ci" })).json();
    let own = || bearer(&server, created["token"].as_str().unwrap(), "/tokens/self").send();
    assert_eq!(netops("/tokens").json("POST", json!({ "name": "ci" })).status, 409);
    assert_eq!(own().json()["role"], "administrator");
    succeeds(server.ecconfigd(&["users", "set-role", "netops", "reader"], ""));
    eventually("the token is demoted", || own().json()["role"] == "reader");

    create(&server, json!({ "name": "other" }));
    let listed = [server.curl("/tokens"), netops("/tokens")].map(|curl| curl.send().json());
    assert_eq!(listed.each_ref().map(|list| list.as_array().unwrap().len()), [2, 1]);
    let other = format!("/tokens/{}", listed[0][0]["id"].as_str().unwrap());
    assert_eq!(netops(&other).method("DELETE").status, 404);
    for invalid in [
        json!({ "name": "a", "role": "administrator" }),
        json!({ "name": "a b" }),
        json!({ "name": "a", "expires_in": u64::MAX }),
    ] {
        assert_eq!(netops("/tokens").json("POST", &invalid).status, 400, "{invalid}");
    }

    succeeds(server.ecconfigd(&["users", "delete", "netops"], ""));
    succeeds(add());
    eventually("the new account is in use", || netops("/tokens").send().text().contains("other"));
    assert_eq!(own().status, 401);
}

#[test]
fn token_from_the_command_line_adds_a_node_but_cannot_take_one_from_another_subcluster() {
    let server = Server::start();
    server.curl("/subclusters/west").method("PUT").json();
    let roots = [(); 4].map(|()| scratch_dir());
    let fingerprint = ecconfigd_tls::fingerprint(&server.state("apache")).unwrap().to_string();
    let address = server.address.to_string();
    let password = server.password("admin");
    let eccfg = |root: usize, variables: &[(&str, &str)], line: &str| -> Output {
        let mut command = Command::new(env!("CARGO_BIN_EXE_eccfg"));
        command.arg("--root").arg(roots[root].path()).args(line.split(' ')).stdin(Stdio::null());
        command
            .env("ECCFG_RELOAD", "true")
            .env("ECCFG_PROBE", "off")
            .envs(variables.iter().copied())
            .output()
            .unwrap()
    };
    let remote = [("ECCFG_SERVER", &*address), ("ECCFG_FINGERPRINT", &fingerprint)];
    let admin =
        [&remote[..], &[("ECCFG_USERNAME", "admin"), ("ECCFG_PASSWORD", &password)]].concat();
    let created = eccfg(0, &admin, "token create ci --subcluster west --allow register-nodes");
    assert!(text(&created).contains("ECCFG_FINGERPRINT=sha256//"), "{}", text(&created));
    let token = succeeds(created);
    let ci = [&remote[..], &[("ECCFG_TOKEN", token.trim())]].concat();
    let bootstrap = |root, created: &Output| {
        let printed = text(created);
        let (token, line) =
            printed.split_once("ECCFG_TOKEN=").unwrap().1.split_once(" eccfg ").unwrap();
        eccfg(root, &[("ECCFG_TOKEN", token)], line.trim())
    };

    assert!(fails(eccfg(0, &ci, "token create --node mta1")).contains("limited to west"));
    let early = eccfg(0, &ci, "token create --node mta1 --subcluster west");
    succeeds(eccfg(
        1,
        &admin[2..],
        &format!("bootstrap --node-name mta1 --fingerprint {fingerprint} {address}"),
    ));
    assert!(fails(bootstrap(2, &early)).contains("the token is invalid"));
    assert!(
        fails(eccfg(0, &ci, "token create --node mta1 --subcluster west"))
            .contains("limited to west")
    );
    succeeds(eccfg(0, &ci, "token create --node mta2 --subcluster west"));
    assert!(succeeds(eccfg(0, &ci, "token list --nodes")).contains("token admin/ci"));
    succeeds(eccfg(0, &ci, "token revoke --node mta2"));
    succeeds(bootstrap(2, &eccfg(0, &ci, "token create --node mta2 --subcluster west")));

    let unused = eccfg(0, &ci, "token create --node mta3 --subcluster west");
    assert!(succeeds(eccfg(0, &admin, "token list")).contains("\nci "));
    succeeds(eccfg(0, &admin, "token revoke ci"));
    fails(eccfg(0, &ci, "token list"));
    succeeds(eccfg(0, &admin, "token create ci --subcluster west"));
    assert!(fails(bootstrap(3, &unused)).contains("the token is invalid"));
}

#[test]
fn diagnostics_for_global_quote_only_the_subclusters_that_the_token_may_read() {
    let server = Server::start();
    server.git().clone_of("global").push_file("shared.conf", "# For all\n");
    let main = "include \"shared.conf\" # Confidential\n";
    server.git().clone_of("default").push_file("default/ecelerity.conf", main);
    let delete = json!({ "action": "delete", "path": "shared.conf" });
    let request =
        json!({ "expected_revision": 2, "message": "a", "dry_run": true, "changes": [delete] });
    for names in [&["global"][..], &["global", "default"]] {
        let token = create(&server, json!({ "name": names.join("-"), "subclusters": names }));
        let reply = bearer(&server, &token, "/subclusters/global/commits").json("POST", &request);
        assert!(reply.text().contains("subcluster default"), "{reply:?}");
        assert_eq!(reply.text().contains("Confidential"), names.len() == 2, "{reply:?}");
    }
}

#[test]
fn token_cannot_revoke_another_token() {
    let server = Server::start();
    let attacker = create(&server, json!({ "name": "stolen" }));
    let victim = create(&server, json!({ "name": "ci" }));
    let listed = server.curl("/tokens").send().json();
    let entry = listed.as_array().unwrap().iter().find(|token| token["name"] == "ci").unwrap();
    let path = format!("/tokens/{}", entry["id"].as_str().unwrap());

    let reply = bearer(&server, &attacker, &path).method("DELETE");

    assert_eq!(reply.problem()["code"], "password-required");
    assert_eq!(bearer(&server, &victim, "/subclusters").send().status, 200);
}

#[test]
fn login_token_cannot_make_a_deletion_final() {
    let server = Server::start();
    let token = create(&server, json!({ "name": "laptop", "login": true }));
    let west = || bearer(&server, &token, "/subclusters/west");
    west().method("PUT").json();
    let destruction =
        bearer(&server, &token, "/subclusters/west/secret-keys/age1").method("DELETE");
    assert_eq!(destruction.problem()["code"], "password-required");
    assert!(west().method("DELETE").status < 300);

    assert_eq!(west().method("PUT").problem()["code"], "password-required");
    server.curl("/subclusters/west").method("PUT").json();
}
