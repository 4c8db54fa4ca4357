//! The first start creates the passwords and a sample configuration.

use std::fs;

use crate::fixture::first_start::first_start;
use crate::fixture::succeeds;

#[test]
fn initial_passwords_are_listed_one_per_line_and_work() {
    let server = first_start();
    let text = fs::read_to_string(server.state("initial-passwords")).unwrap();
    let lines: Vec<(&str, &str)> = text.lines().map(|line| line.split_once(' ').unwrap()).collect();
    let [("admin", admin), ("ecuser", service)] = lines[..] else { panic!("{text}") };
    assert!(admin.len() >= 20 && service.len() >= 20 && admin != service, "{text}");
    for account in ["admin", "ecuser"] {
        assert_eq!(server.curl_as(account, "/config/").send().status, 200);
    }
}

#[test]
fn sample_configuration_is_present_and_valid() {
    let server = first_start();
    for (subcluster, directory, files) in [
        ("global", "", &["ecconfigd.conf.example", "msgc_server.conf"][..]),
        (
            "default",
            "default",
            &["common.conf", "eccluster.conf", "ecelerity-cluster.conf", "ecelerity.conf"],
        ),
    ] {
        let clone = server.git().clone_of(subcluster);
        let listed = succeeds(clone.git(&["ls-tree", "-r", "--name-only", "HEAD"]));
        let paths: Vec<String> = files
            .iter()
            .map(|file| format!("{directory}/{file}").trim_matches('/').into())
            .collect();
        assert_eq!(listed.lines().collect::<Vec<_>>(), paths);
        for path in paths {
            let content = fs::read(clone.path.join(&path)).unwrap();
            let mut text = String::from_utf8(content).unwrap();
            if path.ends_with(".example") {
                let is_prose = |line: &str| line.starts_with("# ") && !line.starts_with("#  ");
                let lines = text.lines().filter(|line| !is_prose(line));
                text = lines.map(|line| line.replacen('#', "", 1) + "\n").collect();
                ecconfigd_settings::Settings::parse(text.as_bytes()).unwrap();
            }
            let syntax = ecconfigd_momentum::config::parse(&text);
            assert_eq!(syntax.diagnostics, [], "{path}");
            assert!(!syntax.scope.statements.is_empty(), "{path}");
        }
    }
}
