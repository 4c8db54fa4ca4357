//! Dates as filters and as revisions.

use crate::fixture::Server;
use crate::machine::Machine;

/// Pushes a commit that claims to be from noon of this day.
fn push_on(server: &Server, day: &str, subcluster: &str, path: &str, content: &str) {
    let clone = server.git().clone_of(subcluster);
    clone.write(path, content);
    clone.commit(&format!("Change on {day}"));
    let mut amend = server.git().command(&clone.path);
    amend.args(["commit", "--amend", "--no-edit"]);
    amend.env("GIT_COMMITTER_DATE", format!("{day}T12:00:00Z"));
    assert!(amend.output().unwrap().status.success());
    assert!(clone.git(&["push"]).status.success());
}

#[test]
fn a_date_selects_revisions_of_the_subcluster_and_of_global() {
    let server = Server::start();
    let main = "default/ecelerity.conf";
    push_on(&server, "2020-03-01", "global", "site.conf", "Retry_Interval = 111\n");
    push_on(&server, "2020-03-01", "default", main, "include \"site.conf\"\n");
    push_on(&server, "2020-03-03", "default", main, "include \"site.conf\"\nMax_Retries = 7\n");
    push_on(&server, "2020-03-05", "global", "site.conf", "Retry_Interval = 222\n");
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
    assert!(
        machine.fails(1, "revert-revision --yes 2020-03-04").contains("no revision was committed")
    );
    assert!(
        machine.fails(1, "revert-revision --yes 2020-03").contains("2 revisions were committed")
    );
    machine.ok("revert-revision --yes 2020-03-03");
    assert_eq!(machine.read(main), "include \"site.conf\"\n");
    assert!(machine.run("cherry-pick --yes default:2020-03-03").status.success());
    assert!(machine.read(main).contains("Max_Retries = 7"));
}
