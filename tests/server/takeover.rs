//! `ecconfigd takeover`: data, accounts and permissions. tests/system covers the programs and the real Apache.

use std::fs;
use std::path::Path;
use std::process::Output;

use crate::fixture::{Options, Server, Svn, ecconfigd, fails, scratch_dir, succeeds, text};

const SITE: &str = r#"mkdir -p opt/msys/ecelerity/etc var/ecconfigd/{repo,apache}
    echo 'AuthLDAPURL ldap://example.com' >opt/msys/ecelerity/etc/ecconfigd.conf
    cd var/ecconfigd/repo; cp -r $REPO default; cp -r $REPO west
    for u in admin ecuser lists viewer gone; do echo "$u:old:$(printf $u:old:secret | md5sum | cut -c-32)"; done >svn-auth.htdigest
    printf '[groups]\nteam = lists\n[/]\nadmin = rw\n@team = r\nviewer = r\necuser = r\n[west:/boot/lists]\n@team = rw\n' >svn-access
    cd ../apache; openssl req -new -newkey rsa:2048 -nodes -subj /CN=old -keyout server.key -out request
    openssl x509 -in request -req -days 5 -signkey server.key -out server.crt"#;

fn old_site(root: &Path) -> Svn {
    fs::create_dir_all(root).unwrap();
    let svn = Svn::new("default", "");
    svn.run_in(root, SITE);
    svn
}

fn takeover(root: &Path, options: &[&str]) -> Output {
    ecconfigd().arg("--root").arg(root).arg("takeover").args(options).output().unwrap()
}

#[test]
#[ignore = "needs Subversion"]
fn takeover_preserves_passwords_and_svn_access_permissions() {
    let prepare = |root: &Path| {
        old_site(root);
        assert!(
            succeeds(takeover(root, &[])).contains("Kept the key and created a new certificate")
        );
    };
    let mut server = Server::with(Options { prepare: Some(prepare), ..Options::default() });
    let push = |user: &str, subcluster: &str, path: &str| {
        let git = crate::fixture::Git::new(
            format!("https://{user}:secret@{}/config", server.address),
            server.certificate(),
        );
        let clone = git.clone_of(subcluster);
        clone.write(path, format!("# {user}\n"));
        clone.commit("A change");
        clone.git(&["push"])
    };
    let sample = server.curl_anonymous("/config/global/boot/msgc_server.conf");
    assert_eq!(sample.args(["--user", "admin:secret"]).send().status, 404);
    succeeds(push("lists", "west", "lists/a.conf"));
    succeeds(push("admin", "west", "default/a.conf"));
    for (subcluster, path) in
        [("west", "default/a.conf"), ("default", "lists/a.conf"), ("global", "ecconfigd.conf")]
    {
        assert!(fails(push("lists", subcluster, path)).contains("lists is not allowed to change"));
    }
    fails(push("viewer", "west", "lists/a.conf"));
    for login in ["gone:secret", "admin:wrong"] {
        assert_eq!(server.curl_anonymous("/config/").args(["--user", login]).send().status, 401);
    }
    server.stop();
    assert!(
        fails(takeover(&server.root, &["--undo"]))
            .contains("commits made since the takeover in west\n")
    );
    succeeds(takeover(&server.root, &["--finish"]));
    assert!(fails(takeover(&server.root, &["--undo"])).contains("finished"));
}

#[test]
#[ignore = "needs Subversion"]
fn undo_exports_only_stable_revisions() {
    let prepare = |root: &Path| {
        old_site(root);
        succeeds(takeover(root, &[]));
    };
    let mut server = Server::with(Options { prepare: Some(prepare), ..Options::default() });
    let url = format!("https://admin:secret@{}/config", server.address);
    let git = crate::fixture::Git::new(url, server.certificate());
    let west = git.clone_of("west");
    west.push_file("stable.txt", "1\n");
    git.clone_of("global").push_file("ecconfigd.conf", "rollout { freeze = yes }\n");
    west.push_file("frozen.txt", "1\n");
    server.stop();
    let archive = server.root.join("since.tar");
    let printed = text(&takeover(&server.root, &["--undo", "--export", archive.to_str().unwrap()]));
    assert!(printed.contains("omitted revision 3 of subcluster west"), "{printed}");
    let dumps = String::from_utf8_lossy(&fs::read(archive).unwrap()).into_owned();
    assert!(dumps.contains("stable.txt") && !dumps.contains("frozen.txt"), "{dumps}");
}

#[test]
#[ignore = "needs Subversion"]
fn plan_failure_and_undo_leave_the_original_unchanged() {
    let root = scratch_dir();
    let svn = old_site(root.path());
    let root = root.path();
    let sums = || {
        svn.run_in(
            root,
            "find var/ecconfigd -name 'undone-*' -prune -o -type f -exec md5sum {} + | sort",
        )
    };
    let before = sums();
    let plan = succeeds(takeover(root, &["--dry-run"]));
    for printed in [
        "west: 1 revisions",
        "viewer: reader",
        "Administrators after the takeover: admin, lists (svn-access",
        "line 1: LDAP users",
        "account gone, which has no access",
        "MiB free",
    ] {
        assert!(plan.contains(printed), "{plan}");
    }
    svn.run_in(root, "mv var/ecconfigd/repo/west/db/revs/0/1 .");
    assert!(fails(takeover(root, &[])).contains("the original was not modified"));
    svn.run_in(root, "mv 1 var/ecconfigd/repo/west/db/revs/0/");
    // The later cases simulate a takeover that is killed between two renames.
    for killed in [
        ":",
        "rm -r accounts tmp apache",
        "rm -r accounts tmp apache repo; mv apache.original apache",
    ] {
        assert_eq!(sums(), before);
        succeeds(takeover(root, &[]));
        svn.run_in(&root.join("var/ecconfigd"), killed);
        succeeds(takeover(root, &["--undo"]));
    }
    assert_eq!(sums(), before);
}

#[test]
#[ignore = "needs Subversion"]
fn takeover_grants_no_access_that_apache_denied_and_requires_configured_files() {
    let root = scratch_dir();
    let svn = old_site(root.path());
    let root = root.path();
    svn.run_in(root, "echo 'AuthName old' >opt/msys/ecelerity/etc/ecconfigd.conf; cd var/ecconfigd/repo; svnadmin create empty
        sed -i s/lists:old/lists:other/ svn-auth.htdigest; printf '[/boot]\n~@undefined = rw\n' >>svn-access");
    let plan = succeeds(takeover(root, &["--dry-run"]));
    assert_eq!(plan.matches(": administrator").count(), 1, "{plan}");
    assert!(plan.contains("empty: no revisions"), "{plan}");
    svn.run_in(root, "echo 'AuthzSVNAccessFile /nowhere' >>opt/msys/ecelerity/etc/ecconfigd.conf");
    assert!(fails(takeover(root, &["--dry-run"])).contains("/nowhere"));
}

#[test]
#[ignore = "needs Subversion"]
fn undo_requires_the_old_repositories_but_with_force_not_the_new_ones() {
    let root = scratch_dir();
    let svn = old_site(root.path());
    let root = root.path();
    succeeds(takeover(root, &[]));
    svn.run_in(root, "mv var/ecconfigd/repo.original .");
    assert!(fails(takeover(root, &["--undo"])).contains("repo.original"));
    svn.run_in(root, "mv repo.original var/ecconfigd/; rm var/ecconfigd/repo/west/objects/pack/*");
    assert!(fails(takeover(root, &["--undo"])).contains("--force"));
    succeeds(takeover(root, &["--undo", "--force"]));
    svn.run_in(root, "svnadmin verify -q var/ecconfigd/repo/west");
}

#[test]
#[ignore = "needs Subversion"]
fn subcluster_created_during_a_takeover_is_not_lost() {
    let root = scratch_dir();
    let svn = old_site(root.path());
    let root = root.path();
    // The authors file is read after the plan has been computed.
    let printed = svn.run_in(
        root,
        "mkfifo authors; cp -r $REPO var/ecconfigd/repo/late >authors &
        ! $ECCONFIGD --root . takeover --authors authors 2>&1",
    );
    assert!(printed.contains("changed during the takeover"), "{printed}");
    assert!(succeeds(takeover(root, &[])).contains("late: revisions 1 to 1"));
}

#[test]
#[ignore = "needs Subversion"]
fn repositories_of_another_layout_are_skipped_or_imported_from_their_live_directory() {
    let root = scratch_dir();
    let svn = old_site(root.path());
    let root = root.path();
    svn.run_in(root, r"cd var/ecconfigd/repo; printf '[global:/lists]\nlists = rw\n' >>svn-access
        for name in global scripts; do svnadmin create $name; svnmucc -m Add put <(echo) file://$PWD/$name/a.conf; done");
    assert!(fails(takeover(root, &["--skip", "script"])).contains("unknown repository \"script\""));
    assert!(
        fails(takeover(root, &["--admin", "ecuser"]))
            .contains("cannot make ecuser an administrator")
    );
    let printed = succeeds(takeover(
        root,
        &["--skip", "scripts", "--live-dir", "global=/", "--admin", "admin,lists,viewer"],
    ));
    assert!(printed.contains("scripts: skipped"), "{printed}");
    assert!(
        printed.contains(
            r#"writers "lists" { subcluster = "global" accounts = ( "admin" "lists" "viewer" ) }"#
        ),
        "{printed}"
    );
    let files = svn.run_in(
        root,
        "cd var/ecconfigd; ! test -e repo/scripts && git -C repo/global ls-tree --name-only boot",
    );
    assert_eq!(files, "a.conf\necconfigd.conf\n");
}

#[test]
#[ignore = "needs Subversion"]
fn plan_reports_everything_that_would_stop_the_takeover() {
    let root = scratch_dir();
    let svn = old_site(root.path());
    let root = root.path();
    svn.run_in(root, "echo 'EXTRA_ARGS=--log-level=loud' >opt/msys/ecelerity/etc/environment
        echo nonsense >authors; ln -s unmounted var/ecconfigd-takeover; cd var/ecconfigd; mkdir repo.original apache.original
        cd repo; rm west/db/revs/0/1; svnmucc -m Add put <(echo) file://$PWD/default/boot/.git
        svnadmin create scripts; svnmucc -m Add mkdir file://$PWD/scripts/trunk");
    let files = || svn.run_in(root, "find . -printf '%p %T@\\n' | sort");
    let before = files();
    let errors =
        fails(takeover(root, &["--dry-run", "--authors", root.join("authors").to_str().unwrap()]));
    for error in [
        "repo.original already exists",
        "apache.original already exists",
        "ecconfigd-takeover: No such file",
        "authors file, line 1",
        "would not start with EXTRA_ARGS",
        "\"boot/.git\" in the latest revision",
        "scripts: the latest revision has no directory boot",
        "`--live-dir scripts=DIR`",
        "`--skip west`",
    ] {
        assert!(errors.contains(error), "{error}: {errors}");
    }
    assert_eq!(files(), before);
}
