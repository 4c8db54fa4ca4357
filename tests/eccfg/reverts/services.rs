//! A node with a service beside its mail server.

use std::fs;
use std::process::Command;

use super::{DIRECT, NO_BAKE, Site, WAVES};
use crate::fixture::machine::ECCFG;
use crate::fixture::{eventually, private_mounts, succeeds, text};

/// It loads its rules into `filter-loaded`, and is dead while `filter-down` exists.
const FILTER: &str = "\
files = filter /etc/filter
reload = cd $ECCFG_ROOT && test ! -e filter-down && cp etc/filter/rules filter-loaded
test = test ! -e $ECCFG_ROOT/filter-down
";
/// Its result differs each time, like that of `postmap`.
const PREPARE: &str = "prepare = { cat filter/rules; date +%N; } >filter/rules.db\n";

impl Site {
    fn with_filter(settings: &str, more: &str) -> Self {
        let site = Self::new(NO_BAKE);
        site.node.add_service("filter");
        let description = site.node.root.join("etc/eccfg/services/filter.conf");
        fs::write(description, format!("{FILTER}{more}")).unwrap();
        site.clone.write("default/filter/rules", "r1\n");
        site.deploy("a2");
        succeeds(site.pull());
        let settings = format!("nodes {{ confirm = 2 }}\n{settings}\n");
        site.server.git().clone_of("global").push_file("ecconfigd.conf", settings + "\n");
        succeeds(site.pull());
        site
    }

    fn filter_loaded(&self) -> String {
        fs::read_to_string(self.node.root.join("filter-loaded")).unwrap().trim().to_owned()
    }

    fn stop_filter(&self) {
        fs::write(self.node.root.join("filter-down"), "").unwrap();
    }
}

#[test]
fn dead_service_does_not_keep_the_mail_server_from_its_revert() {
    let site = Site::with_filter(WAVES, "");
    site.deploy("a3");
    site.stop_filter();

    let printed = text(&site.pull());

    assert_eq!(site.loaded(), "a2 b1", "{printed}");
}

#[test]
fn dead_service_leaves_the_mail_server_on_tested_files_until_it_is_back() {
    let site = Site::with_filter(DIRECT, "");
    site.stop_filter();
    site.clone.write("default/filter/rules", "r2\n");
    site.clone.push_file("a.txt", "a3\n");

    let printed = text(&site.pull());

    assert!(printed.contains("a service failed to reload"), "{printed}");
    assert_eq!(site.loads("a3"), 0, "{printed}");
    assert_eq!(site.node.read("a.txt"), "a2\n", "{printed}");

    fs::remove_file(site.node.root.join("filter-down")).unwrap();
    eventually("both load the change", || {
        site.pull();
        site.loaded() == "a3 b1" && site.filter_loaded() == "r2"
    });
}

#[test]
fn only_the_daemon_that_is_dead_is_restarted() {
    let site = Site::with_filter(DIRECT, "restart = rm $ECCFG_ROOT/filter-down\n");
    site.stop_filter();
    site.clone.push_file("a.txt", "a3\n");

    let printed = text(&site.pull());

    assert_eq!(site.loaded(), "a3 b1", "{printed}");
    assert!(
        printed.contains("Restarting filter.") && !printed.contains("Restarting the"),
        "{printed}"
    );
}

#[test]
fn service_reverts_on_its_own_full_disk_to_the_table_that_has_worked() {
    let Some(wrapper) = private_mounts() else { return };
    if !nix::unistd::geteuid().is_root() {
        return super::skip_test("a description with `prepare` needs root");
    }
    let site = Site::with_filter(WAVES, PREPARE);
    let table = fs::read_to_string(site.node.root.join("etc/filter/rules.db")).unwrap();
    site.clone.write("default/filter/rules", "r2\n");
    site.deploy("a3");
    site.node.ok("rollout abort");

    // The edit has to be saved, and the disk for that is full too.
    let script = r#"
        for disk in etc/filter var/lib/eccfg; do
            cp -a $disk copy && mount -t tmpfs -o size=1m small $disk && cp -a copy/. $disk && rm -r copy || exit
        done
        mv etc/.eccfg.filter etc/filter/.eccfg
        echo edit >>etc/filter/rules.db
        cat /dev/zero >etc/filter/.flood; cat /dev/zero >var/lib/eccfg/flood
        ECCFG_PROBE=off "$0" --root "$PWD" pull --auto
        echo "table: $(cat etc/filter/rules.db)"; grep -l edit etc/filter/.eccfg/saved-*
    "#;
    let mut command = Command::new(&wrapper[0]);
    command.args(&wrapper[1..]).args(["sh", "-c", script, ECCFG]).current_dir(&site.node.root);
    let printed = text(&command.output().unwrap());

    assert_eq!(site.filter_loaded(), "r1", "{printed}");
    assert!(printed.contains(&format!("table: {table}")), "{printed}");
    assert!(printed.contains("-filter-rules.db"), "{printed}");
}

#[test]
fn edited_table_is_drift_and_is_saved_before_it_is_replaced() {
    if !nix::unistd::geteuid().is_root() {
        return super::skip_test("a description with `prepare` needs root");
    }
    let site = Site::with_filter(NO_BAKE, PREPARE);
    fs::write(site.node.root.join("etc/filter/rules.db"), "by hand\n").unwrap();
    assert!(site.node.ok("helper test filter").contains("etc/filter/rules.db"));

    site.clone.write("default/filter/rules", "r2\n");
    site.deploy("a3");

    let mut saved = fs::read_dir(site.node.root.join("var/lib/eccfg/filter/saved")).unwrap();
    let copy = saved.next().unwrap().unwrap().path().join("filter/rules.db");
    assert_eq!(fs::read_to_string(copy).unwrap(), "by hand\n");
    assert_eq!(site.node.ok("helper test filter").trim(), "");
}
