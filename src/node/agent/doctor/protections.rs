//! Lists the protections that are off. That is a choice of the site, and so never a failed check.

use ecconfigd_accounts::SERVICE;
use ecconfigd_base::layout::Layout;
use ecconfigd_momentum::assumptions::{STATS_PATH, STATS_SCRIPT};
use ecconfigd_settings::SETTINGS_FILE;
use ecconfigd_validation::LoadSummary;
use serde::Serialize;

use super::Examination;
use crate::mail_server::check::{self, check_commands};
use crate::mail_server::daemons::{Daemons, RESTART_VARIABLE};
use crate::mail_server::reload;
use crate::mail_server::traffic::{self, CounterSource};

/// A protection that this node does not have.
#[derive(Clone, Debug, Serialize)]
pub struct DisabledProtection {
    /// One word, such as `restart`.
    pub name: &'static str,
    /// What can happen without it.
    pub consequence: &'static str,
    /// How to turn it on, as a phrase that starts with a verb.
    pub fix: String,
}

/// The missing protection, if a configuration server has run on this host as the mail server's user.
pub fn shared_server_user(layout: &Layout) -> Option<DisabledProtection> {
    let is_server = layout.is_system() && layout.state_format().exists();
    (is_server && layout.server_user() == SERVICE).then(|| DisabledProtection {
        name: "server-user",
        consequence: "a break-in at a mail server on this host reaches all keys and secrets",
        fix: "see \"Give the server its own user\" in /usr/share/doc/ecconfigd/install.md".into(),
    })
}

/// The protections that are off on this node. `carries_mail` is false on the cluster manager, to which the
/// counters, the probe and the restart do not apply. `relay_fix` is set if the probe cannot detect an open relay.
pub fn disabled(
    examination: &Examination<'_>,
    carries_mail: bool,
    relay_fix: Option<String>,
) -> Vec<DisabledProtection> {
    let Examination { context, settings, subcluster, site, .. } = examination;
    let context = *context;
    let mut disabled = Vec::new();
    let mut add = |name, consequence, fix: String| {
        disabled.push(DisabledProtection { name, consequence, fix })
    };
    if settings.validation.of(subcluster).is_off() {
        add(
            "validation",
            "the servers accept any commit",
            format!("remove `off` from `validation` in {SETTINGS_FILE}"),
        );
    }
    if check_commands(context).is_ok_and(|commands| commands.is_empty()) {
        add(
            "check",
            "new files are loaded without a check on this node",
            format!("set {}", check::VARIABLE),
        );
    }
    if matches!(reload::is_enabled(context), Ok(false)) {
        let fix = match reload::reload_command(context) {
            Ok(None) => format!("run `eccfg adopt SERVICE`, or set {}", reload::VARIABLE),
            _ => "allow reload_config_on_update in cluster.boot".to_owned(),
        };
        add("reload", "updates are neither loaded nor reverted on this node", fix);
    }
    if !carries_mail {
        return disabled;
    }
    if CounterSource::of(context, || LoadSummary::of(site.as_ref()?).stats_listener).is_none() {
        let mut fix = format!("set {}", traffic::VARIABLE);
        if examination.has_console() {
            fix = format!("load the script {STATS_SCRIPT} for {STATS_PATH}, or {fix}");
        }
        add("counters", "gates cannot see this node's mail", fix);
    }
    if let Some(fix) = relay_fix {
        add("relay", "a change that opens a relay may not be reverted", fix);
    }
    let needs_person = |daemons: Daemons<'_>| {
        daemons.abilities().is_empty()
            || daemons.abilities().iter().any(|daemon| !daemon.can_restart)
    };
    if Daemons::of(context).is_ok_and(needs_person) {
        let mut fix =
            format!("set {RESTART_VARIABLE}, or `restart` in the description of a service");
        if examination.has_console() {
            fix = "run `eccfg adopt momentum`".to_owned();
        }
        add("restart", "a mail server that a change kills stays down", fix);
    }
    disabled.extend(shared_server_user(context.layout));
    disabled
}
