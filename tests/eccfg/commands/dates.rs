//! Dates as filters and as revisions.

use crate::fixture::machine::Machine;
use crate::fixture::{Clone, Server};

/// Imports a revision from noon of this day.
fn import_on(server: &mut Server, day: &str, subcluster: &str, path: &str, content: &str) {
    let clone = server.git().clone_of(subcluster);
    commit_on(&clone, day, path, content);
    server.import_commits(subcluster, &clone);
}

fn commit_on(clone: &Clone, day: &str, path: &str, content: &str) {
    clone.write(path, content);
    clone.commit(&format!("Change on {day}"));
    let mut amend = clone.git.command(&clone.path);
    amend.args(["commit", "--amend", "--no-edit"]);
    amend.env("GIT_COMMITTER_DATE", format!("{day}T12:00:00Z"));
    assert!(amend.output().unwrap().status.success());
}

#[test]
fn a_date_selects_revisions_of_the_subcluster_and_of_global() {
    let mut server = Server::start();
    let main = "default/ecelerity.conf";
    import_on(&mut server, "2020-03-01", "global", "site.conf", "Retry_Interval = 111\n");
    import_on(&mut server, "2020-03-01", "default", main, "include \"site.conf\"\n");
    import_on(
        &mut server,
        "2020-03-03",
        "default",
        main,
        "include \"site.conf\"\nMax_Retries = 7\n",
    );
    import_on(&mut server, "2020-03-05", "global", "site.conf", "Retry_Interval = 222\n");
    let machine = Machine::of(&server);

    assert!(machine.ok("log --oneline --since 2020-03-03 --until 2020-03-03").starts_with("r3 "));
    let nothing = machine.fails(1, "log --since 2020-03-05 --until 2020-03-05");
    assert!(nothing.contains("global has matching revisions"), "{nothing}");
    assert!(machine.ok("log --since 2020-03-05 --subcluster global").contains("on 2020-03-05"));

    let diff = machine.ok("diff -r 2020-03-03");
    assert!(diff.contains("+Max_Retries = 7") && diff.contains("+Retry_Interval = 222"), "{diff}");
    assert!(machine.ok("eval -r '2020-03-04 10:15' retry_interval --format json").contains("111"));
    assert!(machine.fails(1, &format!("cat -r 2019-01-01 {main}")).contains("was no revision at"));

    for line in
        ["show 2020-03-03", "log -p -r 2020-03-02:2020-03-03", "diff -r 2020-03-03:2020-03-03"]
    {
        let printed = machine.ok(line);
        assert!(printed.contains("+Max_Retries = 7") && !printed.contains("+include"), "{printed}");
    }
    machine.fails(1, "log -r 2020-03-04");
    assert!(machine.fails(1, "log -r 2020-03-05").contains("global has matching revisions"));
    assert!(machine.ok("diff -c 2020-03-03").contains("+Max_Retries = 7"));
    assert!(machine.fails(1, "undo --yes 2020-03-04").contains("no revision was committed"));
    assert!(machine.fails(1, "undo --yes 2020-03").contains("2 revisions were committed"));
    machine.ok("undo --yes 2020-03-03");
    assert_eq!(machine.read(main), "include \"site.conf\"\n");
    assert!(machine.run("cherry-pick --yes default:2020-03-03").status.success());
    assert!(machine.read(main).contains("Max_Retries = 7"));
}

#[test]
fn revisions_are_dated_when_the_server_accepted_them() {
    let mut server = Server::start();
    import_on(&mut server, "2020-03-01", "default", "a.txt", "imported\n");
    let clone = server.git().clone_of("default");
    commit_on(&clone, "2020-03-02", "a.txt", "first\n");
    commit_on(&clone, "2020-03-03", "a.txt", "second\n");
    assert!(clone.git(&["push"]).status.success());
    let machine = Machine::of(&server);

    assert!(machine.ok("log --oneline --until 2020-04-01").starts_with("r2 "));
    assert!(!machine.ok("log -r 3:4").contains("| 2020-"));
    assert_eq!(machine.ok("cat -r 2020-04-01 a.txt"), "imported\n");
    let page = server.curl("/console/history?until=2020-04-01").send().text();
    assert!(page.contains("on 2020-03-01") && !page.contains("on 2020-03-02"), "{page}");
    assert!(!machine.ok("rollback --yes 2020-04-01").contains("| 2020-"));
    assert_eq!(machine.read("a.txt"), "imported\n");
}

#[test]
fn undo_by_time_or_head_does_not_miss_a_later_change_to_global() {
    let mut server = Server::start();
    import_on(&mut server, "2020-03-01", "default", "a.txt", "imported\n");
    let machine = Machine::of(&server);
    machine.commit_file("a.txt", "good\n");
    machine.commit_file("global/b.txt", "bad\n");
    machine.commit_file("global/ecconfigd.conf", "# settings\n");

    let preview = machine.run("undo --dry-run HEAD");
    assert!(preview.status.success(), "{preview:?}");
    assert!(String::from_utf8_lossy(&preview.stderr).contains("undo --global 2`"));
    assert!(machine.warns("rollback --yes 2020-04-01").contains("undo --global 2`"));
    assert_eq!(machine.read("a.txt"), "imported\n");
}
