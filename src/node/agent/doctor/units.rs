//! The checks of the systemd units, and of what can work inside them.

use ecconfigd_momentum::assumptions::DoctorCheck;

use super::{DoctorResult, Examination};
use crate::Error;
use crate::mail_server::health::HEALTH_TIMEOUT;
use crate::mail_server::shell::configured_command;

/// The commands that no other check runs, because they would change or burden the mail server.
const UNTESTED_COMMANDS: &str =
    "ECCFG_RELOAD ECCFG_RESTART ECCFG_HOOK ECCFG_PROBE_COMMAND ECCFG_RUNNING";

/// Tests that a unit keeps this node up to date.
pub fn check_updates(examination: &Examination<'_>) -> DoctorResult {
    let check = DoctorCheck::Updates;
    // One enabled unit is enough. With `--root`, systemctl does not need D-Bus, which the host may lack.
    let line = "systemctl --root=/ is-enabled eccfg-pull.timer eccfg-watch.service";
    let output = examination.run(line, &examination.command(line, HEALTH_TIMEOUT));
    if output.is_ok_and(|output| output.status.success()) {
        return DoctorResult::passed(check, "the pull timer or the watch is enabled");
    }
    let summary = "neither the pull timer nor the watch is enabled, so this node gets no updates";
    let fix = "run `systemctl unmask eccfg-watch && systemctl enable --now eccfg-watch`";
    DoctorResult::failed(check, summary, fix)
}

/// Tests that none of [`UNTESTED_COMMANDS`] needs the privileges that `NoNewPrivileges=` denies.
pub fn check_commands(examination: &Examination<'_>) -> Result<DoctorResult, Error> {
    let check = DoctorCheck::Commands;
    let fix = "describe a service instead, as in /usr/share/doc/ecconfigd/services.md";
    for variable in UNTESTED_COMMANDS.split(' ') {
        let line = configured_command(examination.context, variable)?
            .map(|command| command.line)
            .unwrap_or_default();
        if let Some(name) = privileged_program(&line) {
            let summary = format!("{variable} runs {name}, which cannot work in eccfg's units");
            return Ok(DoctorResult::failed(check, summary, fix));
        }
    }
    Ok(DoctorResult::passed(check, "no command runs sudo, su or pkexec"))
}

/// The first program in a shell command that switches users.
fn privileged_program(line: &str) -> Option<&str> {
    line.split(|character: char| character.is_whitespace() || ";&|()`'\"\\".contains(character))
        .filter_map(|word| word.rsplit('/').next())
        .find(|name| ["sudo", "su", "pkexec"].contains(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn programs_that_switch_users_are_found_anywhere_in_a_command() {
        for (line, expected) in [
            ("sudo systemctl restart ecelerity", Some("sudo")),
            ("cd /;/usr/bin/sudo -n true", Some("sudo")),
            ("timeout 60 sh -c 'su root -c reload'", Some("su")),
            ("true&&x=$(pkexec reload)", Some("pkexec")),
            ("eccfg helper restart", None),
            ("/opt/su/bin/resume --no-sudo sudoers", None),
        ] {
            assert_eq!(privileged_program(line), expected, "{line}");
        }
    }
}
