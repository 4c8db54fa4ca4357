//! Turns on a new node's updates. Where systemd runs, the cron jobs do nothing.

use ecconfigd_base::message::Message;
use ecconfigd_base::package_switch::SwitchStep;
use nix::unistd::geteuid;

use crate::Error;
use crate::cli::args::EccfgCommand;
use crate::session::Session;

const WATCH: &str = "eccfg-watch.service";
const PULL_TIMER: &str = "eccfg-pull.timer";
const SAVE_TIMER: &str = "eccfg-put-running.timer";

/// Prepares root's step if this command sets up the machine's own working copy.
pub fn prepare(session: &Session, command: &EccfgCommand) -> Result<Option<SwitchStep>, Error> {
    let layout = &session.layout;
    let has_copy = layout.working_copy().join(".git").exists();
    let sets_up_node = match command {
        EccfgCommand::Bootstrap(options) => !(options.if_missing && has_copy),
        EccfgCommand::Takeover(options) => !options.undo && !options.finish,
        _ => false,
    };
    let is_own_copy = session.options.working_copy.is_none();
    if !(sets_up_node && is_own_copy && layout.has_systemd() && geteuid().is_root()) {
        return Ok(None);
    }
    let report = if session.output.is_quiet { "true" } else { "echo" };
    // A node that already has the timer keeps it.
    let commands = format!(
        "is_masked() {{ systemctl is-enabled $1 | grep -q ^masked; }}
        updates={WATCH}
        if systemctl --quiet is-enabled {PULL_TIMER} || is_masked {WATCH}; then
            updates={PULL_TIMER}
        fi
        for unit in $updates {SAVE_TIMER}; do
            is_masked $unit && continue
            systemctl --quiet enable --now $unit && {report} Enabled $unit. || exit
        done"
    );
    SwitchStep::spawn(&commands).map(Some).map_err(|error| Error::refused(error, []))
}

/// A failure is only a warning, because the node is set up, and another bootstrap would be rejected.
pub fn enable(session: &Session, step: Option<SwitchStep>) {
    if step.is_some_and(|step| step.run().is_err()) {
        let warning = Message::new("cannot enable the units, so this node gets no updates");
        session
            .output
            .warn(warning.hint(format!("run `systemctl enable --now {WATCH} {SAVE_TIMER}`")));
    }
}
