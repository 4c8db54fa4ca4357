//! `eccfg takeover` of working copies in the Subversion 1.6 format, without running Subversion. The entries have the
//! fields that SVNKit writes, except those that eccfg does not read.

use md5::{Digest, Md5};

use crate::fixture::machine::Machine;
use crate::fixture::{Server, SvnDump, succeeds};

const URL: &str = "https://manager:2027/config/west/boot";

/// A server that has imported `west` and an empty `global`, and a machine without a working copy.
fn site(west: SvnDump) -> (Server, Machine) {
    let server = Server::start();
    succeeds(west.import(&server, &["west"]));
    succeeds(SvnDump::new(&["boot"]).import(&server, &["global"]));
    let machine = Machine::new(&server);
    (server, machine)
}

/// Writes the `.svn/entries` of a directory. Each entry is given as `NUMBER=VALUE` for its fields: 0 name,
/// 1 kind, 2 revision, 3 URL, 5 schedule, 7 checksum, 19 copied, 35 file external.
fn write_entries(machine: &Machine, directory: &str, own: &str, entries: &[&str]) {
    let own = format!("1=dir 2=1 3={URL}/{directory} {own}");
    let mut text = "10\n".to_owned();
    for entry in [&*own].iter().chain(entries) {
        let mut fields = Vec::new();
        for (number, value) in entry.split(' ').filter_map(|field| field.split_once('=')) {
            let number: usize = number.parse().unwrap();
            fields.resize(fields.len().max(number + 1), "");
            fields[number] = value.trim_end_matches('/');
        }
        text += &format!("{}\n\x0c\n", fields.join("\n"));
    }
    machine.write(&format!("./{directory}/.svn/entries"), text);
}

/// The entry of a file that the repository stores with this text.
fn file(name: &str, text: &str, more: &str) -> String {
    let checksum: String = Md5::digest(text).iter().map(|byte| format!("{byte:02x}")).collect();
    format!("0={name} 1=file 7={checksum} {more}")
}

fn takeover(machine: &Machine) -> String {
    format!("takeover --fingerprint {} {}", machine.fingerprint, machine.server)
}

#[test]
fn file_externals_and_changes_inside_scheduled_copies_are_kept() {
    let dump = SvnDump::new(&["boot", "boot/default", "boot/global", "boot/old"]);
    let dump = ["default/a", "default/b", "old/a", "old/b"]
        .iter()
        .fold(dump, |dump, path| dump.add(&format!("boot/{path}"), "1\n", &[]));
    let (_server, machine) = site(dump);
    let copy = "5=add 19=copied";
    let replacement = "5=replace 19=copied";
    let external = "35=HEAD:HEAD:/boot/default/a";
    write_entries(
        &machine,
        "",
        "",
        &[
            "0=default 1=dir",
            "0=global 1=dir",
            &format!("0=new 1=dir {copy}"),
            &format!("0=old 1=dir {replacement}"),
        ],
    );
    write_entries(&machine, "global", "", &[]);
    write_entries(
        &machine,
        "default",
        "",
        &[
            &file("a", "1\n", ""),
            &file("b", "other\n", replacement),
            &file("external", "1\n", &format!("3={URL}/default/a {external}")),
        ],
    );
    write_entries(
        &machine,
        "new",
        copy,
        &[
            &file("copied", "1\n", "19=copied"),
            &file("deleted", "1\n", "5=delete"),
            &file("external", "1\n", &format!("19=copied {external}")),
            &file("recopied", "1\n", replacement),
            "0=replaced 1=file 5=replace",
            "0=sub 1=dir 5=delete",
        ],
    );
    write_entries(&machine, "new/sub", "5=delete", &[&file("a", "1\n", "5=delete")]);
    write_entries(
        &machine,
        "old",
        replacement,
        &[&file("a", "other\n", "19=copied"), &file("c", "1\n", "5=delete")],
    );
    machine.write("default/a", "1\n");
    for path in [
        "default/b",
        "default/external",
        "new/copied",
        "new/external",
        "new/recopied",
        "new/replaced",
        "old/a",
    ] {
        machine.write(path, "other\n");
    }
    machine.ok(&takeover(&machine));
    assert_eq!(
        machine.ok("status").lines().collect::<Vec<_>>(),
        [
            "M    default/b",
            "?    default/external",
            "A    new/copied",
            "?    new/external",
            "A    new/recopied",
            "A    new/replaced",
            "M    old/a",
            "D    old/b"
        ]
    );
    assert!(!machine.files().iter().any(|path| path.contains(".svn")));
}

#[test]
fn switched_path_and_different_history_have_distinct_errors() {
    let (_server, machine) = site(SvnDump::new(&["boot"]).add("boot/a", "1\n", &[]));
    machine.write("a", "2\n");
    for (more, reason) in [
        (&*format!("3={URL}/b"), "has switched paths: a"),
        ("", "does not match this working copy"),
    ] {
        write_entries(&machine, "", "", &[&file("a", "2\n", more)]);
        assert!(machine.fails(1, &takeover(&machine)).contains(reason), "{reason}");
    }
}

#[test]
fn modified_files_match_svn_status() {
    let executable = ("svn:executable", "*");
    let id = ("svn:keywords", "Id");
    let native = ("svn:eol-style", "native");
    // The name, the properties, the text in the repository and the text on disk.
    let files: [(&str, &[_], &str, &str); 10] = [
        ("chmod-minus", &[executable], "1\n", "1\n"),
        ("chmod-plus", &[], "1\n", "1\n"),
        ("propset", &[], "1\n", "1\n"),
        ("script", &[], "#!/bin/sh\n", "#!/bin/sh\n"),
        ("converted", &[native], "1\r\n2\n", "1\n2\n"),
        ("saved-on-windows", &[native], "1\n", "1\r\n"),
        ("keyword", &[id], "$Id$\n", "$Id: keyword 1 $\n"),
        ("stored-expanded", &[id], "$Id: old $\n", "$Id: stored-expanded 1 $\n"),
        ("not-a-keyword", &[], "$Id$\n", "$Id: mine $\n"),
        ("edited", &[id, native], "$Id$\n1\n2\n", "$Id: edited 1 $\r\n1\r\nmine\r\n"),
    ];
    let dump = files.iter().fold(SvnDump::new(&["boot"]), |dump, (name, properties, stored, _)| {
        dump.add(&format!("boot/{name}"), stored, properties)
    });
    let (_server, machine) = site(dump.revision().edit("boot/edited", "# $Id$\n1\n2\n"));
    let entries = files.map(|(name, properties, stored, on_disk)| {
        machine.write(name, on_disk);
        machine.write(&format!(".svn/text-base/{name}.svn-base"), stored);
        machine.write(
            &format!(".svn/prop-base/{name}.svn-base"),
            SvnDump::properties(properties) + "END\n",
        );
        file(name, stored, "")
    });
    write_entries(&machine, "", "", &entries.each_ref().map(String::as_str));
    machine.write(".svn/props/propset.svn-work", SvnDump::properties(&[executable]) + "END\n");
    for (name, mode) in [("chmod-minus", 0o640), ("chmod-plus", 0o770), ("propset", 0o755)] {
        machine.chmod(name, mode);
    }
    machine.chmod("script", 0o755);
    let warned = machine.warns(&takeover(&machine));
    assert!(
        warned.contains(": chmod-minus, chmod-plus\n")
            && warned.contains("in the repository: script\n")
    );
    assert_eq!(machine.mode("script"), 0o755);
    assert_eq!(
        machine.ok("status"),
        "M    edited\nM    not-a-keyword\nM    propset\nM    script\n"
    );
    assert_eq!(["chmod-minus", "chmod-plus"].map(|name| machine.mode(name)), [0o750, 0o660]);
    machine.ok("pull");
    assert_eq!(machine.read("edited"), "# $Id$\n1\nmine\n");
}

#[test]
fn node_without_global_is_warned_about_incoming_files() {
    let server = Server::start_without_validation();
    succeeds(SvnDump::new(&["boot"]).import(&server, &["west"]));
    let machine = Machine::new(&server);
    write_entries(&machine, "", "", &[]);
    assert!(machine.warns(&takeover(&machine)).contains("adds global/msgc_server.conf"));
}

#[test]
fn nonstandard_live_directory_requires_live_dir() {
    let (_server, machine) = site(SvnDump::new(&["boot"]));
    write_entries(&machine, "", "3=https://manager/config/west/my%20site/conf", &[]);
    assert!(machine.fails(1, &takeover(&machine)).contains("--live-dir DIR"));
    let printed = machine.ok(&format!("{} --live-dir 'my site/conf'", takeover(&machine)));
    assert!(printed.contains("Took over west"), "{printed}");
}
