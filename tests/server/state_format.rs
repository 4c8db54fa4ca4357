//! Data in another format is rejected with exit code 78, and left exactly as it is.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use ecconfigd_base::state_format::{NEWEST_FORMAT, OLDEST_FORMAT};
use flate2::Crc;
use redb::{Database, ReadableTable, TableDefinition};

use crate::fixture::{Options, Server, ecconfigd, succeeds, text};

const START: &str = "--listen 127.0.0.1:0";
const RECOVER: &str = "recover --force-new-cluster";

/// The content of every file below a directory. Directories have none.
fn contents(directory: &Path) -> BTreeMap<PathBuf, Option<Vec<u8>>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(contents(&path));
        }
        let content = fs::read(&path).ok();
        found.insert(path, content);
    }
    found
}

/// Asserts that a command exits with code 78 and changes nothing in `directory`. Returns its output.
#[track_caller]
fn rejection(server: &Server, command: &str, directory: &Path) -> String {
    let before = contents(directory);
    let mut program = ecconfigd();
    program.arg("--root").arg(&server.root).args(command.split(' ')).current_dir(&server.root);
    let output = program.output().unwrap();
    assert_eq!(output.status.code(), Some(78), "{command}: {}", text(&output));
    assert!(before == contents(directory), "{command} changed {}", directory.display());
    text(&output)
}

/// A stopped server with two revisions in `default`, and its backup in `backup.tar`.
fn stopped_server() -> Server {
    let mut server = Server::start();
    server.git().clone_of("default").push_file("a.conf", "# kept\n");
    let backup = server.root.join("backup.tar");
    succeeds(server.ecconfigd(&["backup", backup.to_str().unwrap()], ""));
    assert!(server.stop().success());
    server
}

#[test]
fn no_command_changes_a_state_directory_in_another_format() {
    let server = stopped_server();
    let file = server.state("format");
    assert_eq!(fs::read_to_string(&file).unwrap(), format!("{NEWEST_FORMAT}\n"));
    for (content, expected) in [
        (Some((NEWEST_FORMAT + 1).to_string()), "newer ecconfigd"),
        (Some((OLDEST_FORMAT - 1).to_string()), "older format"),
        (Some(String::new()), "cannot read the format number"),
        (None, "cannot read the format number"),
    ] {
        match content {
            Some(content) => fs::write(&file, content).unwrap(),
            None => fs::remove_file(&file).unwrap(),
        }
        for command in [
            START,
            RECOVER,
            "restore backup.tar",
            "backup other.tar",
            "passwd admin",
            "users add auditor",
            "users delete ecuser",
            "import-svn west dump",
            "takeover",
        ] {
            let printed = rejection(&server, command, &server.state(""));
            assert!(printed.contains(expected), "{command}: {printed}");
        }
    }
}

#[test]
fn other_programs_do_not_write_to_an_older_state_directory() {
    let leader = Server::start();
    let server = stopped_server();
    fs::write(server.state("format"), (OLDEST_FORMAT - 1).to_string()).unwrap();
    let before = contents(&server.state(""));

    let mut renew = Command::new(env!("CARGO_BIN_EXE_create_ssl_cert"));
    renew.args(["ecconfigd", "localhost"]).arg(server.state("apache"));
    assert_eq!(renew.output().unwrap().status.code(), Some(78));

    let fingerprint = ecconfigd_tls::fingerprint(&leader.state("apache")).unwrap().to_string();
    let mut join = Command::new(env!("CARGO_BIN_EXE_eccfg"));
    join.arg("--root").arg(&server.root).args(["-u", "admin", "-p", &leader.password("admin")]);
    join.args(["join", "--fingerprint", &fingerprint, &leader.address.to_string()]);
    let output = join.output().unwrap();
    assert!(!output.status.success() && text(&output).contains("older format"), "{output:?}");
    assert!(before == contents(&server.state("")));
}

#[test]
fn hint_repairs_a_lost_format_number() {
    let server = stopped_server();
    fs::remove_file(server.state("format")).unwrap();
    let printed = rejection(&server, RECOVER, &server.state(""));
    let hint = printed.split('`').nth(1).unwrap();
    succeeds(Command::new("sh").args(["-c", hint]).output().unwrap());
    let server = server.start_again(Options::default());
    assert_eq!(server.revision("default"), 2);
}

#[test]
fn format_is_known_without_the_cluster_directory_and_in_an_unpacked_backup() {
    let server = stopped_server();
    fs::remove_dir_all(server.state("cluster")).unwrap();
    succeeds(server.ecconfigd(&["recover", "--force-new-cluster"], ""));
    let mut server = server.start_again(Options::default());
    assert!(server.stop().success());

    fs::remove_dir_all(server.state("")).unwrap();
    let mut tar = Command::new("tar");
    tar.args(["-xf", "backup.tar", "-C", "var", "ecconfigd"]).current_dir(&server.root);
    succeeds(tar.output().unwrap());
    assert!(server.state("format").exists());
    assert_eq!(server.start_again(Options::default()).revision("default"), 2);
}

#[test]
fn backup_in_another_format_is_not_restored() {
    let server = stopped_server();
    fs::remove_dir_all(server.state("")).unwrap();
    let backups = server.root.join("backups");
    fs::create_dir(&backups).unwrap();
    for (format, expected) in
        [(OLDEST_FORMAT - 1, "older format"), (NEWEST_FORMAT + 1, "newer ecconfigd")]
    {
        let header = format!(r#"{{"format": {format}, "program": "99.0.0"}}"#);
        let mut entry = tar::Header::new_ustar();
        entry.set_size(header.len() as u64);
        let mut archive = tar::Builder::new(Vec::new());
        archive.append_data(&mut entry, "ecconfigd-backup/format.json", header.as_bytes()).unwrap();
        fs::write(backups.join("other.tar"), archive.into_inner().unwrap()).unwrap();
        for command in ["restore backups/other.tar", "verify backups/other.tar"] {
            let printed = rejection(&server, command, &backups);
            assert!(printed.contains(expected) && printed.contains("are plain git"), "{printed}");
        }
    }
    succeeds(server.ecconfigd(&["restore", server.root.join("backup.tar").to_str().unwrap()], ""));
}

fn crc32(bytes: &[u8]) -> u32 {
    let mut crc = Crc::new();
    crc.update(bytes);
    crc.sum()
}

#[track_caller]
fn assert_log_is_rejected(server: &Server) {
    for command in [START, RECOVER] {
        let printed = rejection(server, command, &server.state("cluster"));
        assert!(printed.contains("newer ecconfigd") && !printed.contains("damaged"), "{printed}");
    }
}

#[test]
fn unknown_entry_in_the_write_ahead_log_of_a_killed_server_is_not_damage() {
    const KNOWN: &[u8] = b"ChangeSubclusters";
    let mut server = Server::start();
    server.kill();
    let path = server.state("cluster/journal-1");
    let mut wal = fs::read(&path).unwrap();
    let name = wal.windows(KNOWN.len()).position(|bytes| bytes == KNOWN).unwrap();
    wal[name..name + KNOWN.len()].copy_from_slice(b"ChangeOtherThings");
    // See src/server/replication/log/wal_record.rs.
    let start = wal[..name].windows(8).rposition(|bytes| bytes == b"ecclog1\n").unwrap();
    let record = &mut wal[start..];
    let length = u32::from_le_bytes(record[16..20].try_into().unwrap()) as usize;
    let checksum = crc32(&record[12..length]);
    record[8..12].copy_from_slice(&checksum.to_le_bytes());
    fs::write(path, wal).unwrap();
    assert_log_is_rejected(&server);
}

#[test]
fn unknown_entry_in_the_database_is_not_damage() {
    let server = stopped_server();
    let path = server.state("cluster/log");
    let database = Database::open(&path).unwrap();
    let write = database.begin_write().unwrap();
    let mut log = write.open_table(TableDefinition::<u64, &[u8]>::new("log")).unwrap();
    let index = log.last().unwrap().unwrap().0.value() + 1;
    let id = format!(r#"{{"leader_id":{{"term":1,"node_id":1}},"index":{index}}}"#);
    let fields = format!(r#"{{"log_id":{id},"payload":{{"Normal":{{"command":"Later"}}}}"#);
    let entry = format!(r#"{fields},"crc32":"{:08x}"}}"#, crc32(fields.as_bytes()));
    log.insert(index, entry.as_bytes()).unwrap();
    drop(log);
    write.commit().unwrap();
    let as_after_a_crash = fs::read(&path).unwrap();
    drop(database);
    assert_log_is_rejected(&server);
    fs::write(&path, as_after_a_crash).unwrap();
    assert_log_is_rejected(&server);
}

#[test]
fn unknown_row_or_table_of_the_state_is_not_damage() {
    let server = stopped_server();
    let path = server.state("cluster/log");
    let original = fs::read(&path).unwrap();
    for table in ["accounts", "later"] {
        let database = Database::open(&path).unwrap();
        let write = database.begin_write().unwrap();
        let mut rows = write.open_table(TableDefinition::<&str, &[u8]>::new(table)).unwrap();
        rows.insert("auditor", br#"{"role":"later","hash":""}"#.as_slice()).unwrap();
        drop(rows);
        write.commit().unwrap();
        drop(database);
        assert_log_is_rejected(&server);
        fs::write(&path, &original).unwrap();
    }
}
