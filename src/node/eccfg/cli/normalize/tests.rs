//! Tests of option abbreviations and command aliases.

use ecconfigd_base::message::ToMessage;

use super::*;

fn read(line: &str) -> Vec<OsString> {
    normalize(["eccfg"].into_iter().chain(line.split(' ')).map(OsString::from).collect()).unwrap()
}

/// The normalized arguments, without the program name.
fn normalized(line: &str) -> String {
    read(line)[1..].join(" ".as_ref()).into_string().unwrap()
}

#[test]
fn long_options_can_be_abbreviated_and_have_one_hyphen() {
    for (typed, expected) in [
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
        assert_eq!(normalized(typed), expected);
    }
}

#[test]
fn short_options_and_values_are_unchanged() {
    for words in [
        "commit -m why -u admin -p pw",
        "-u commit -n5 log",
        "log -n5",
        "commit -uadmin -m because",
        "delete -- -clustername",
        "pull --mine",
        "put - x",
        "commit -m -debug -p -quiet",
        "commit --message -mine",
        "status update",
    ] {
        assert_eq!(normalized(words), words);
    }
}

#[test]
fn short_options_of_svn_and_git_are_not_treated_as_abbreviations() {
    for (typed, expected) in [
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
        assert_eq!(normalized(typed), expected);
    }
}

#[test]
fn svn_and_git_commands_are_replaced_or_explained() {
    for (typed, expected) in [
        ("update", "pull"),
        ("-u ci ci -m ci", "-u ci commit -m ci"),
        ("help ann", "help blame"),
        ("help version", "help version"),
        ("subcluster list", "subcluster clusters"),
        ("nodes rm mta2", "nodes remove mta2"),
        ("checkout -- a.conf", "restore -- a.conf"),
        ("co west", "checkout west"),
        ("version", "--version"),
        ("fetch", "pull --dry-run"),
        ("undelete a.conf", "restore a.conf"),
        ("create list", "subcluster create list"),
    ] {
        assert_eq!(normalized(typed), expected);
    }
    for (typed, hints) in [
        ("push", "unknown command \"push\"\nnote: `eccfg commit` sends changes"),
        ("checkout -clustername west cm1", &checkout_of_node().text()),
        ("revert -r 12", &revert_with_revision().text()),
        ("revert -c12 a.conf", &revert_with_revision().text()),
    ] {
        let words = ["eccfg"].into_iter().chain(typed.split(' ')).map(OsString::from);
        let error = normalize(words.collect()).unwrap_err();
        assert!(error.to_message().text().starts_with(hints), "{error}");
    }
}

#[test]
fn common_svn_commands_have_an_equivalent() {
    let mut eccfg = CommandLine::command();
    eccfg.build();
    for word in [
        "update", "up", "st", "stat", "ci", "di", "annotate", "ann", "praise", "list", "co", "rm",
        "del", "remove", "resolved",
    ] {
        let target = aliases::lookup(word, &eccfg);
        assert!(matches!(target, Some(AliasTarget::Command(_))), "{word}: {target:?}");
    }
}
