//! A pull preserves ACLs and other extended attributes.

use std::path::Path;

use ecconfigd_base::skip::skip_test;

use crate::fixture::Server;
use crate::fixture::machine::Machine;

const NOTE: &str = "user.note";
const ACL: &str = "system.posix_acl_access";
const DEFAULT_ACL: &str = "system.posix_acl_default";

/// Read and write for the owner, read for user 12345 and the group, nothing for others. The format (Linux's
/// posix_acl_xattr.h) is a version, then the tag, permissions and ID of each entry.
fn access_control_list() -> Vec<u8> {
    const NO_ID: u32 = u32::MAX;
    let entries: [(u16, u16, u32); 5] =
        [(1, 6, NO_ID), (2, 4, 12345), (4, 4, NO_ID), (0x10, 4, NO_ID), (0x20, 0, NO_ID)];
    let mut list = 2_u32.to_le_bytes().to_vec();
    for (tag, permissions, id) in entries {
        list.extend(tag.to_le_bytes());
        list.extend(permissions.to_le_bytes());
        list.extend(id.to_le_bytes());
    }
    list
}

#[test]
fn attributes_are_preserved_and_inherited() {
    let server = Server::start_without_validation();
    let machine = Machine::of(&server);
    let directory = machine.conf.join("default");
    let file = "default/common.conf";
    let changed = machine.conf.join(file);
    if xattr::set(&changed, ACL, &access_control_list()).is_err() {
        skip_test("this file system does not support ACLs");
        return;
    }
    xattr::set(&changed, NOTE, b"asked for by the auditors").unwrap();
    xattr::set(&directory, DEFAULT_ACL, &access_control_list()).unwrap();
    let clone = server.git().clone_of("default");
    clone.push_file(file, "changed\n");
    clone.push_file("default/new.conf", "new\n");
    machine.ok("pull");

    let get = |path: &Path, name| xattr::get(path, name).unwrap();
    assert_eq!(machine.read(file), "changed\n");
    assert_eq!(get(&changed, ACL), Some(access_control_list()));
    assert_eq!(get(&changed, NOTE).as_deref(), Some(&b"asked for by the auditors"[..]));
    assert_eq!(get(&directory, DEFAULT_ACL), Some(access_control_list()));
    assert_eq!(get(&machine.conf.join("default/new.conf"), ACL), Some(access_control_list()));
    let unchanged = machine.conf.join("default/ecelerity.conf");
    assert_eq!(get(&unchanged, ACL), None);
}
