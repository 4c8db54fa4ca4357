//! Working copies on mount points, behind links and in other unusual locations.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::process::Command;

use ecconfigd_base::skip::skip_test;

use crate::fixture::machine::{ECCFG, Machine};
use crate::fixture::{Server, private_mounts, succeeds, text};

#[test]
fn mount_point_is_rejected_with_advice() {
    let Some(wrapper) = private_mounts() else { return };
    let server = Server::start();
    let machine = Machine::of(&server);
    server.git().clone_of("default").push_file("new.conf", "new\n");
    let script = "mount --bind \"$1\" \"$1\" || exit 99; exec \"$2\" --root \"$3\" pull -u admin";
    let output = Command::new(&wrapper[0])
        .args(&wrapper[1..])
        .args(["sh", "-c", script, "sh"])
        .args([machine.conf.as_path(), ECCFG.as_ref(), &machine.root])
        .env("ECCFG_PASSWORD", &machine.password)
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(1), "{}", text(&output));
    assert!(text(&output).contains("mount its parent directory instead"), "{}", text(&output));
    machine.ok("pull");
}

#[test]
fn hint_fixes_a_working_copy_in_a_container_image() {
    let Some(wrapper) = private_mounts() else { return };
    let server = Server::start();
    let machine = Machine::of(&server);
    let clone = server.git().clone_of("default");
    clone.write("one.conf", "new\n");
    clone.push_file("two.conf", "new\n");
    let script = r#"
        mount -t tmpfs none /mnt && mkdir /mnt/upper /mnt/work || exit 99
        layers="lowerdir=$1,upperdir=/mnt/upper,workdir=/mnt/work,$3"
        mount -t overlay -o "$layers" none "$1" || exit 99
        output=$("$2" --root "$1" pull -u admin 2>&1) && exit 98
        echo "$output"
        eval "$(echo "$output" | sed -n 's/^hint: .*`\(.*\)`$/\1/p')" && "$2" --root "$1" pull -u admin"#;
    let output = Command::new(&wrapper[0])
        .args(&wrapper[1..])
        .args(["sh", "-c", script, "sh"])
        .args([machine.root.as_path(), ECCFG.as_ref()])
        // Both disable directory redirects. An overlay in a user namespace needs `userxattr` to remove directories.
        .arg(if nix::unistd::geteuid().is_root() { "redirect_dir=off" } else { "userxattr" })
        .env("ECCFG_PASSWORD", &machine.password)
        .env("ECCFG_RELOAD", "true")
        .env("ECCFG_PROBE", "off")
        .output()
        .unwrap();
    if output.status.code() == Some(99) {
        return skip_test("overlay file systems are unavailable");
    }
    assert!(output.status.success(), "{}", text(&output));
    assert!(text(&output).contains("is part of a container image"), "{}", text(&output));
}

#[test]
fn working_copy_still_works_after_being_moved() {
    let server = Server::start();
    let mut machine = Machine::of(&server);
    machine.write("new.conf", "new\n");
    let location = machine.root.with_file_name("an \u{f6} place");
    fs::rename(&machine.root, &location).unwrap();
    (machine.conf, machine.root) = (location.join("opt/msys/ecelerity/etc/conf"), location);
    assert_eq!(machine.ok("status"), "?    new.conf\n");
    assert_eq!(machine.git(".", &["status", "--porcelain"]), "?? new.conf\n");
    machine.ok("commit --add-all -m Moved");
    machine.assert_clean();
    server.git().clone_of("default").push_file("default/common.conf", "# changed\n");
    machine.ok("pull");
    machine.assert_clean();
}

/// Runs the backticked command in hint number `index`, which must be a shell command.
#[track_caller]
fn run_hint(output: &str, index: usize) {
    let hint = output.lines().filter(|line| line.starts_with("hint: ")).nth(index).expect(output);
    let command = hint.split('`').nth(1).expect(hint);
    succeeds(Command::new("sh").args(["-c", command]).output().unwrap());
}

#[test]
fn broken_link_is_reported_and_the_hint_fixes_it() {
    let server = Server::start();
    let machine = Machine::new(&server);
    fs::create_dir_all(machine.conf.parent().unwrap()).unwrap();
    symlink("nowhere", &machine.conf).unwrap();
    let bootstrap = format!("bootstrap --fingerprint {} {}", machine.fingerprint, machine.server);
    let printed = machine.fails(1, &bootstrap);
    assert!(printed.contains("conf is a broken symbolic link"), "{printed}");
    assert!(machine.conf.is_symlink());
    run_hint(&printed, 0);
    succeeds(machine.run(&bootstrap));
}

#[test]
fn stale_git_locks_do_not_block_commands() {
    let server = Server::start();
    let machine = Machine::of(&server);
    for part in ["subcluster.git", "global.git"] {
        let repository = machine.etc(".eccfg/conf").join(part);
        for lock in ["worktrees/a/index.lock", "worktrees/a/HEAD.lock", "config.lock"] {
            File::create(repository.join(lock)).unwrap();
        }
        File::create(repository.join("refs/remotes/origin/boot.lock")).unwrap();
    }
    server.git().clone_of("default").push_file("new.conf", "new\n");
    machine.ok("pull");
    machine.write("new.conf", "newer\n");
    assert!(machine.ok("commit -m Why").contains("Committed revision"));
}

#[test]
fn non_directory_at_global_is_reported_and_the_hints_fix_it() {
    let server = Server::start();
    for link in [true, false] {
        let machine = Machine::of(&server);
        let global = machine.conf.join("global");
        fs::rename(&global, machine.root.join("mine")).unwrap();
        if link {
            symlink(machine.root.join("mine"), &global).unwrap()
        } else {
            fs::write(&global, "a file\n").unwrap()
        }
        server.git().clone_of("default").push_file("new.conf", "new\n");
        let printed = machine.fails(1, "pull");
        assert!(printed.contains("global is not a directory"), "{printed}");
        assert_eq!(global.is_symlink(), link);
        assert_eq!(global.is_file(), !link);
        run_hint(&printed, 0);
        let restore =
            printed.split("`eccfg ").nth(1).and_then(|rest| rest.split('`').next()).unwrap();
        succeeds(machine.run(restore));
        succeeds(machine.run("pull"));
        assert_eq!(machine.ok("status"), "");
    }
}

#[test]
fn global_may_contain_a_directory_named_global() {
    let server = Server::start();
    server.git().clone_of("global").push_file("global/a.conf", "a\n");
    let both = Machine::of(&server);
    let global_only = Machine::new(&server);
    assert_eq!(both.read("global/global/a.conf"), "a\n");
    both.write("global/global/b.conf", "b\n");
    assert_eq!(both.ok("status"), "?    global/global/b.conf\n");
    global_only.bootstrap("--clustername global");
    assert_eq!(global_only.read("global/a.conf"), "a\n");
}

#[test]
fn only_one_of_two_concurrent_bootstraps_succeeds() {
    let server = Server::start();
    let machine = Machine::new(&server);
    let arguments = ["bootstrap", "--fingerprint", &machine.fingerprint, &machine.server];
    let start = || {
        machine
            .eccfg(&arguments)
            .stdout(std::process::Stdio::piped())
            .stderr(std::process::Stdio::piped())
            .spawn()
            .unwrap()
    };
    let outputs = [start(), start()].map(|child| child.wait_with_output().unwrap());
    let done = outputs.iter().filter(|output| output.status.success()).count();
    let printed = outputs.each_ref().map(text).join("\n");
    assert_eq!(done, 1, "{printed}");
    assert!(printed.contains("a working copy already exists in"), "{printed}");
    assert_eq!(machine.ok("status"), "");
}

#[test]
fn missing_objects_are_reported_and_repaired_by_the_next_update() {
    let server = Server::start();
    let machine = Machine::of(&server);
    let pack = machine.etc(".eccfg/conf/subcluster.git/objects/pack");
    fs::remove_dir_all(&pack).unwrap();
    fs::create_dir(&pack).unwrap();
    for command in ["status", "diff", "log", "commit -m Why"] {
        let printed = machine.fails(6, command);
        assert!(
            printed.contains("damaged") && printed.contains("run `eccfg bootstrap SERVER`"),
            "{printed}"
        );
    }
    server.git().clone_of("default").push_file("new.conf", "new\n");
    machine.ok("pull");
    assert_eq!(machine.ok("status"), "");
}
