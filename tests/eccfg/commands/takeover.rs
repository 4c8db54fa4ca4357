//! `eccfg takeover`. tests/system covers the replacement of programs and cron jobs.

use std::fs;

use crate::fixture::machine::Machine;
use crate::fixture::{Server, Svn, succeeds};

const HISTORY: &str = "cd boot/default; mkdir empty; ln -s a.conf link
    for n in b c d; do echo \"# $n\" >$n.conf; done; echo '# $Id$' >k.conf; ci; svn ps svn:keywords Id k.conf; ci";

/// A server, and a node that was checked out with this Subversion client.
fn site(client: &str) -> (Server, Svn, Machine) {
    let server = Server::start();
    let svn = Svn::new("west", HISTORY);
    let global = Svn::new("global", "");
    let machine = Machine::new(&server);
    machine.write_etc("cluster.boot", "cluster_name=west\nrepo=local\n");
    svn.run(&format!("{client} checkout $URL/boot {:?}", machine.conf));
    global.run(&format!("{client} checkout $URL/boot {:?}/global", machine.conf));
    succeeds(server.ecconfigd(&["import-svn", global.path(), "global"], ""));
    (server, svn, machine)
}

fn takeover(machine: &Machine) -> String {
    format!("takeover --fingerprint {} {}", machine.fingerprint, machine.server)
}

fn assert_takeover_preserves_changes(client: &str) {
    let (server, svn, machine) = site(client);
    svn.run("sed -i 1s/1/theirs/ boot/default/a.conf; ci");
    svn.run_in(&machine.conf.join("default"), &format!(
        "echo '# committed' >b.conf; {client} rm d.conf; {client} commit -m Mixed
        echo '# mine' >>a.conf; echo '# new' >new.conf; {client} add new.conf; {client} rm c.conf; echo >unknown"));
    succeeds(server.ecconfigd(&["import-svn", svn.path(), "west"], ""));
    let old_status = || svn.run_in(&machine.conf, &format!("{client} status"));
    let before = old_status();
    let status =
        "M    default/a.conf\nD    default/c.conf\nA    default/new.conf\n?    default/unknown\n";
    assert!(machine.ok(&takeover(&machine)).contains("Took over west at revision 3 of 5."));
    assert_eq!(machine.ok("status"), status);
    machine.ok("pull");
    machine.ok("takeover --undo");
    assert_eq!(old_status(), before);
    machine.ok(&takeover(&machine));
    // Simulate an interruption before the last step.
    fs::rename(machine.etc(".eccfg/conf/subversion/.svn"), machine.conf.join(".svn")).unwrap();
    machine.ok("takeover");
    assert_eq!(machine.ok("status"), status);
    machine.ok("pull");
    let merged = machine.read("default/a.conf");
    assert!(merged.starts_with("# theirs\n") && merged.ends_with("# mine\n"));
    assert!(machine.conf.join("default/empty").is_dir());
    assert_eq!(machine.ok("status"), status);
    assert!(machine.ok("commit --add-all -m Ours").contains("Committed revision 6."));
    machine.ok("takeover --finish");
    assert!(machine.fails(1, "takeover --undo").contains("finished"));
}

#[test]
#[ignore = "needs Subversion"]
fn mixed_revision_working_copy_keeps_its_local_changes() {
    assert_takeover_preserves_changes("svn");
}

fn assert_status_matches_subversion(client: &str) {
    let (server, svn, machine) = site(client);
    svn.run(r"cd boot/default; svn ps svn:executable x b.conf; svn ps svn:externals '^/boot/default/c.conf external' .
        printf '# $Rev::    $\n#\n#\n' >edited; svn add edited; svn ps svn:keywords 'rev Id' edited; ci
        printf '# 1\r\n# 2\n' >~/text; mixed=$URL/boot/default/mixed
        svnmucc -m Add put /dev/null $mixed propset svn:eol-style native $mixed; svnmucc -m Edit put ~/text $mixed");
    svn.run_in(&machine.conf.join("default"), &format!(
        "{client} update ..; chmod -x b.conf; chmod +x c.conf edited; {client} ps svn:executable x d.conf
        echo '# mine' >>edited; {client} cp k.conf copy"));
    svn.run("svn update --ignore-externals; sed -i '1s/$/ theirs/' boot/default/edited; ci");
    succeeds(server.ecconfigd(&["import-svn", svn.path(), "west"], ""));
    machine.warns(&takeover(&machine));
    assert_eq!(
        machine.ok("status"),
        "A    default/copy\nM    default/d.conf\nM    default/edited\n?    default/external\n"
    );
    machine.ok("pull");
    assert_eq!(machine.read("default/edited"), "# $Rev::    $ theirs\n#\n#\n# mine\n");
    assert_eq!(machine.read("default/copy"), "# $Id$\n");
}

#[test]
#[ignore = "needs Subversion"]
fn modes_keywords_and_line_endings_are_not_local_changes() {
    assert_status_matches_subversion("svn");
}

#[test]
#[ignore = "needs the packages svnkit and liblz4-java"]
fn subversion_1_6_working_copy_is_converted() {
    let client = "java -Dsvnkit.wc.17=false -cp '/usr/share/svnkit/*:/usr/share/java/svnkit.jar:/usr/share/java/lz4-java.jar' org.tmatesoft.svn.cli.SVN";
    assert!(site(client).2.read("default/.svn/entries").starts_with("10\n"));
    assert_takeover_preserves_changes(client);
    assert_status_matches_subversion(client);
}

#[test]
#[ignore = "needs Subversion"]
fn diverged_outdated_or_conflicted_working_copy_is_rejected() {
    let (server, svn, machine) = site("svn");
    let other = Svn::new("west", "");
    let before = machine.files();
    for (script, reason) in [
        ("", "but the server's latest is 1"),
        (&HISTORY.replace("# $n", "# other"), "does not match this working copy"),
    ] {
        other.run(script);
        succeeds(server.ecconfigd(&["import-svn", other.path(), "west"], ""));
        assert!(machine.fails(1, &takeover(&machine)).contains(reason));
        assert_eq!(machine.files(), before);
    }
    for command in ["pull", "bootstrap"] {
        assert!(machine.fails(1, command).contains("eccfg takeover"));
    }
    let switch = "svn switch -q --ignore-ancestry";
    svn.run_in(&machine.conf, &format!("{switch} $URL/boot/default/c.conf default/b.conf"));
    assert!(machine.fails(1, &takeover(&machine)).contains("switched paths: default/b.conf"));
    svn.run_in(&machine.conf, &format!("{switch} $URL/boot/default/b.conf default/b.conf"));
    svn.run("echo theirs >boot/default/b.conf; ci");
    svn.run_in(&machine.conf, "echo mine >default/b.conf; svn update --accept postpone");
    assert!(machine.fails(1, &takeover(&machine)).contains("/conf: default/b.conf"));
}
