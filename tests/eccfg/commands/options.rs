//! Behavior common to all commands: global options, abbreviations, aliases and exit codes.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;

use crate::fixture::machine::Machine;
use crate::fixture::{Server, succeeds, text};

#[test]
fn options_can_be_abbreviated_and_have_one_hyphen() {
    let server = Server::start_without_validation();
    let machine = Machine::of(&server);
    for (number, line) in [
        "commit -m why",
        "commit --mess why",
        "commit -message=why",
        "commit --m why",
        "-q commit -mess why",
        "commit -m -why",
        "commit -mess -debug -quiet",
        "commit -uadmin -m why",
        "commit -user admin -m why --del",
    ]
    .into_iter()
    .enumerate()
    {
        machine.write("default/common.conf", format!("{number}\n"));
        machine.ok(line);
        assert_eq!(server.revision("default"), number + 2, "{line}");
    }
    assert_eq!(machine.ok("log -n 3 default").matches("\n-debug\n").count(), 1);
}

#[test]
fn password_option_accepts_every_abbreviation() {
    let server = Server::start();
    let machine = Machine::of(&server);
    for option in ["-p", "--p", "-pass", "--passw", "-password"] {
        let printed = machine.fails(3, &format!("pull {option} -wrong"));
        assert!(printed.contains("admin"), "{printed}");
    }
}

#[test]
fn usage_errors_exit_with_2_and_help_with_0() {
    let server = Server::start();
    let machine = Machine::new(&server);
    for line in ["", "nonsense", "pull --nonsense", "--quiet --debug status", "delete", "pull -m"] {
        machine.fails(2, line);
    }
    for line in ["--help", "-h", "-help", "--version", "-V", "pull --help"] {
        assert!(!machine.ok(line).is_empty(), "{line}");
    }
}

#[test]
fn help_groups_the_commands_and_lists_common_options_last() {
    let server = Server::start();
    let machine = Machine::new(&server);
    for help in [machine.fails(2, ""), machine.ok("help"), machine.ok("-h"), machine.ok("--help")] {
        assert!(
            help.contains("\nMake a change:\n  status ") && !help.contains("overlay"),
            "{help}"
        );
    }
    let help = machine.ok("help --all");
    let position = |text: &str| help.find(text).unwrap_or_else(|| panic!("no {text}: {help}"));
    let parts = [
        "Usage: ",
        "  nodes hold",
        "  subcluster create",
        "\nRarely used",
        "  subcluster slaves",
        "\nCommon options",
        "\nExit status:",
    ];
    assert!(parts.map(position).is_sorted(), "{help}");
    assert!(machine.ok("help settings").contains("\n  freeze = yes, no [default: no]\n"));
    let help = machine.ok("help log");
    assert!(help.find("--oneline").unwrap() < help.find("\nCommon options:\n").unwrap(), "{help}");
}

#[test]
fn svn_commands_work_as_silent_aliases() {
    let server = Server::start_without_validation();
    let machine = Machine::of(&server);
    machine.write("default/common.conf", "changed\n");
    for (alias, expected) in [
        ("st", "M    default/common.conf\n"),
        ("di --stat", "1 file changed"),
        ("ci -m Why", "Committed revision 2."),
        ("up", "OK: default at revision 2"),
        ("subcluster ls", "default global\n"),
    ] {
        assert!(machine.ok(alias).contains(expected), "{alias}");
    }
    assert_eq!(machine.ok("up -q"), "");
    assert_eq!(machine.ok("status -s"), "");
    assert!(machine.fails(2, "pull -r 1").contains("run `eccfg rollback 1`"));
    assert!(machine.fails(2, "show 1:default/common.conf").contains("eccfg cat -r 1 default/com"));
    assert!(machine.fails(2, "status -u").contains("eccfg pull --dry-run"));
    let printed = machine.fails(2, "push");
    assert!(printed.contains("`eccfg commit` sends changes to the server directly"), "{printed}");
    assert!(machine.fails(2, "comit").contains("\nhint: a similar subcommand exists: 'commit'"));
}

#[test]
fn short_r_is_never_an_abbreviation_of_root() {
    let server = Server::start();
    let machine = Machine::of(&server);
    machine.commit_file("new.conf", "new\n");
    machine.ok("rollback --yes -r 1");
    assert!(!machine.has("new.conf"));
    let printed = machine.fails(2, "status -r 1");
    assert!(printed.contains("unexpected argument '-r'"), "{printed}");
}

#[test]
fn closed_pipe_is_ignored_and_full_disk_is_reported() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let mut closed_pipe = machine.eccfg(&["cat", "default/ecelerity.conf"]);
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    assert_eq!(succeeds(closed_pipe.stdout(writer).output().unwrap()), "");
    let mut full = machine.eccfg(&["cat", "default/ecelerity.conf"]);
    full.stdout(std::fs::File::create("/dev/full").unwrap());
    let output = full.output().unwrap();
    assert_eq!(output.status.code(), Some(6));
    assert!(text(&output).contains("No space left on device"), "{}", text(&output));
}

#[test]
fn error_in_the_journal_has_its_priority_and_explains_the_exit_status() {
    let mut server = Server::start();
    let machine = Machine::of(&server);
    server.kill();
    // This is how systemd indicates that standard error is the journal.
    let path = machine.root.join("journal");
    let journal = File::create(&path).unwrap();
    let metadata = journal.metadata().unwrap();
    let stream = format!("{}:{}", metadata.dev(), metadata.ino());
    let status = machine.eccfg(&["pull"]).env("JOURNAL_STREAM", stream).stderr(journal).status();
    assert_eq!(status.unwrap().code(), Some(4));
    let printed = fs::read_to_string(&path).unwrap();
    assert!(printed.lines().all(|line| line.starts_with("<3>")), "{printed}");
    let (message, _) = printed.split_once("\n<3>hint: ").unwrap();
    assert!(
        message.ends_with("\n<3>note: exit status 4: the server is unreachable or failed"),
        "{printed}"
    );
}
