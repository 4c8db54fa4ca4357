//! Command lines as people type them.

use super::*;

fn read(line: &str) -> CommandWords {
    normalise(["eccfg"].into_iter().chain(line.split(' ')).map(OsString::from).collect()).unwrap()
}

/// The arguments as clap gets them, without the name of the program.
fn normalised(line: &str) -> String {
    read(line).arguments[1..].join(" ".as_ref()).into_string().unwrap()
}

#[test]
fn long_options_may_have_one_hyphen_and_be_short() {
    for (typed, meant) in [
        ("bootstrap -clustername west", "bootstrap --clustername west"),
        ("bootstrap -c west -s", "bootstrap --clustername west --singlenode"),
        ("-wc /tmp/conf pull -man", "--wc /tmp/conf pull --manual"),
        ("commit -mess=why -add-all", "commit --message=why --add-all"),
        ("-working-copy x status", "--wc x status"),
        ("-q status -w x -d", "-q status --wc x --debug"),
        ("pull -a -t --p x", "pull --auto --theirs --password x"),
        ("cat -rev 3 x", "cat --revision 3 x"),
        ("resolve -r", "resolve --revert"),
        ("commit -am -debug", "commit -m -debug"),
        ("commit -a", "commit -a"),
    ] {
        assert_eq!(normalised(typed), meant);
    }
}

#[test]
fn what_is_no_long_option_is_left_alone() {
    for words in [
        "commit -m why -u admin -p pw",
        "-u commit -n5 log",
        "log -n5",
        "commit -uadmin -m because",
        "delete -- -clustername",
        "pull --mine",
        "put - x",
        "commit -m -debug -p -quiet --message -mine",
        "status update",
    ] {
        assert_eq!(normalised(words), words);
    }
}

#[test]
fn letters_that_people_know_never_become_options_that_begin_with_them() {
    for (typed, meant) in [
        ("log -r 3:5", "log -r 3:5"),
        ("log -5 -p", "log -n5 --patch"),
        ("rollback -r 7", "rollback 7"),
        ("rollback -r7", "rollback 7"),
        ("rollback --revision=7", "rollback 7"),
        ("status -r 7", "status -r 7"),
        ("status --r 7", "status --r 7"),
        ("pull -v", "pull --debug"),
        ("subcluster slaves -v", "subcluster slaves --verbose"),
        ("-v", "--version"),
        ("-h", "-h"),
    ] {
        assert_eq!(normalised(typed), meant);
    }
}

#[test]
fn words_of_svn_and_git_are_replaced_and_told() {
    for (typed, meant, remark) in [
        ("update", "pull", "update: pull here"),
        ("-u ci ci -m ci", "-u ci commit -m ci", "ci: commit here"),
        ("help ann", "help blame", "ann: blame here"),
        ("subcluster list", "subcluster clusters", "list: clusters here"),
        ("nodes rm mta2", "nodes forget mta2", "rm: forget here"),
        ("checkout -- a.conf", "restore -- a.conf", "checkout: restore here"),
        ("checkout cm1", "bootstrap cm1", "checkout: bootstrap here"),
        ("version", "--version", "version: --version here"),
        ("fetch", "pull --dry-run", "fetch: pull --dry-run here"),
        ("undelete a.conf", "restore a.conf", "undelete: restore here"),
        ("create list", "subcluster create list", "create: subcluster create here"),
    ] {
        assert_eq!(normalised(typed), meant);
        assert_eq!(read(typed).remarks, [remark]);
    }
    for (typed, advice) in [
        ("push", "push: eccfg commit has sent it already"),
        ("revert -r 12", "revert undoes local changes: eccfg revert-revision"),
        ("revert -c12 a.conf", "revert undoes local changes: eccfg revert-revision"),
    ] {
        let words = ["eccfg"].into_iter().chain(typed.split(' ')).map(OsString::from);
        let error = normalise(words.collect()).unwrap_err();
        assert!(error.to_string().starts_with(advice), "{error}");
    }
}

#[test]
fn every_word_of_svn_in_the_table_is_a_command_here() {
    let mut eccfg = CommandLine::command();
    eccfg.build();
    for word in [
        "update", "up", "st", "stat", "ci", "di", "annotate", "ann", "praise", "list", "checkout",
        "co", "rm", "del", "remove", "resolved",
    ] {
        let meant = other_words::meaning(word, &eccfg);
        assert!(matches!(meant, Some(Meaning::Command(_))), "{word}: {meant:?}");
    }
}
