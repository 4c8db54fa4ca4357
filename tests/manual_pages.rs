//! Renders the manual pages with groff.

use std::fs;
use std::process::Command;

#[path = "../examples/documents/commands.rs"]
mod commands;
#[path = "../examples/documents/page.rs"]
mod page;

#[test]
fn manual_pages_render_without_groff_warnings() {
    let dir = tempfile::tempdir().unwrap();
    for (command, handwritten) in commands::all() {
        let file = dir.path().join(command.get_name());
        fs::write(&file, page::page(command, handwritten).unwrap()).unwrap();
        let groff = Command::new("groff").args(["-ww", "-man", "-Tutf8", "-z"]).arg(&file).output();
        assert_eq!(String::from_utf8(groff.expect("this test needs groff").stderr).unwrap(), "");
    }
}
