//! Queries systemd about `ecconfigd.socket`, for commands and for a manually started server.

use std::net::SocketAddr;
use std::process::Command;

use ecconfigd_base::layout::Layout;

/// The hint shown when the active unit holds the port or the lock that the user needs.
pub(crate) const STOP_HINT: &str = "first run `systemctl stop ecconfigd.socket ecconfigd.service`";

/// The unit's first address, which the administrator may have changed.
pub(crate) fn address() -> Option<SocketAddr> {
    first_address(&property("Listen")?)
}

/// Whether systemd holds the unit's port.
pub(crate) fn is_active() -> bool {
    property("ActiveState").is_some_and(|state| state.trim() == "ActiveState=active")
}

/// Returns a property of the unit as `NAME=VALUE` lines, because systemd 219 has no `--value`.
fn property(name: &str) -> Option<String> {
    if !Layout::new("/").has_systemd() {
        return None;
    }
    // systemctl has no short timeout of its own.
    let mut command = Command::new("timeout");
    command.args(["5", "systemctl", "show", "--property", name, "ecconfigd.socket"]);
    String::from_utf8(command.output().ok()?.stdout).ok()
}

fn first_address(output: &str) -> Option<SocketAddr> {
    output.split(['=', ' ', '\n']).find_map(|word| word.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_the_first_address_in_the_output_of_old_and_new_systemd() {
        for output in [
            "Listen=[::]:2028 (Stream)\nListen=192.0.2.1:2029 (Stream)\n",
            "ListenStream=[::]:2028\n",
        ] {
            assert_eq!(first_address(output), "[::]:2028".parse().ok());
        }
        assert_eq!(first_address("Listen=/run/ecconfigd (Stream)\n"), None);
    }
}
