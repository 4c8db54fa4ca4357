//! Where the probe connects: to the endpoints in the stanza and in `ECCFG_PROBE`, or else to the listeners.

use std::fs;
use std::net::SocketAddr;
use std::time::Duration;

use ecconfigd_api::{FailureStage, ProbeRules, ReleaseId, SmtpListener};
use ecconfigd_base::files;
use ecconfigd_base::message::Message;
use ecconfigd_base::time::timed;
use ecconfigd_fleet::probe::parse_listeners;
use ecconfigd_settings::{MAX_PROBE_ENDPOINTS, probe_endpoint};
use ecconfigd_worktree::WorkingCopy;

use crate::assignment::commits_of;
use crate::mail_server::console::is_manager;
use crate::mail_server::services;
use crate::mail_server::shell::configured_command;
use crate::node::profile::own_profile;
use crate::node::site::CommittedFiles;
use crate::{Context, Error};
use ecconfigd_services::Step;

const VARIABLE: &str = "ECCFG_PROBE";
/// The command that prints the listeners of the installed configuration, for a mail server other than Momentum.
const LISTENERS_VARIABLE: &str = "ECCFG_LISTENERS";
const LISTENERS_TIMEOUT: Duration = Duration::from_secs(5);
/// Caches the listeners of one release, in the state directory.
const CACHE: &str = "listeners.json";

/// What `ECCFG_PROBE` and the node's role mean for the probe.
#[derive(Debug, Default, PartialEq, Eq)]
pub enum NodeProbe {
    /// The node is a cluster manager. The listeners in its files are those of the mail servers.
    #[default]
    NoMailServer,
    Off,
    /// Holds the endpoints that this node adds to those of the stanza.
    On(Vec<SocketAddr>),
}

impl NodeProbe {
    /// Reads `ECCFG_PROBE`. A cluster manager is probed only if that names endpoints.
    pub fn of(context: Context<'_>) -> Result<Self, Error> {
        let value = context.variable(VARIABLE)?.unwrap_or_default();
        if value.trim().is_empty() && is_manager(context) {
            return Ok(Self::NoMailServer);
        }
        Self::parse(&value).ok_or_else(|| {
            Error::refused(
                Message::new(format!("invalid value {value:?} for {VARIABLE}")).note(format!(
                    "expected `off`, or up to {MAX_PROBE_ENDPOINTS} endpoints such as \
                     127.0.0.1:25 or [::1]:587"
                )),
                [],
            )
        })
    }

    fn parse(value: &str) -> Option<Self> {
        let words: Vec<&str> =
            value.split([' ', '\t', ',']).filter(|word| !word.is_empty()).collect();
        match words[..] {
            ["off"] => Some(Self::Off),
            _ if words.len() > MAX_PROBE_ENDPOINTS => None,
            _ => words.into_iter().map(probe_endpoint).collect::<Option<_>>().map(Self::On),
        }
    }

    /// The rules on this node, or `None` if it runs no probe.
    pub fn apply(&self, stanza: &ProbeRules) -> Option<ProbeRules> {
        let Self::On(own) = self else { return None };
        Some(ProbeRules { endpoints: [&stanza.endpoints[..], own].concat(), ..stanza.clone() })
    }
}

/// The listeners that the services and `ECCFG_LISTENERS` print, or `None` without such a command.
///
/// # Errors
/// If the command fails, or prints something else.
pub fn installed_listeners(context: Context<'_>) -> Result<Option<Vec<SmtpListener>>, Error> {
    let own = configured_command(context, LISTENERS_VARIABLE)?;
    let refuse =
        |cause: String| Error::refused(format!("{LISTENERS_VARIABLE} failed: {cause}"), []);
    let mut found: Option<Vec<_>> = None;
    for command in services::for_all(context, Step::Listeners)?.into_iter().chain(own) {
        let output = (command.shell(context, LISTENERS_TIMEOUT))
            .run(|output| output.status.success())
            .map_err(|failure| refuse(failure.at_stage(FailureStage::Probe).truncated().cause()))?;
        let listeners = parse_listeners(&String::from_utf8_lossy(&output.stdout));
        found.get_or_insert_default().extend(listeners.map_err(|error| refuse(error.to_string()))?);
    }
    Ok(found)
}

/// This node's ESMTP listeners in the committed files of a release.
pub fn committed_listeners(
    context: Context<'_>,
    working_copy: &WorkingCopy,
    release: ReleaseId,
) -> Result<Vec<SmtpListener>, Error> {
    let file = working_copy.paths.state.join(CACHE);
    let cached: Option<(ReleaseId, Vec<SmtpListener>)> =
        fs::read(&file).ok().and_then(|text| serde_json::from_slice(&text).ok());
    if let Some((_, listeners)) = cached.filter(|(cached, _)| *cached == release) {
        return Ok(listeners);
    }
    let commits = commits_of(working_copy, release);
    let listeners = timed("find the SMTP listeners", || {
        CommittedFiles::at(working_copy, &commits)?.listeners(&own_profile(context)?)
    })?;
    let text = serde_json::json!([release, listeners]).to_string();
    if let Err(error) = files::replace(&file, &text, 0o644, None) {
        tracing::debug!("cannot write {}: {error}", file.display());
    }
    Ok(listeners)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variable_adds_to_the_endpoints_of_the_stanza() {
        let rules =
            ProbeRules { endpoints: vec![([127, 0, 0, 1], 25).into()], ..Default::default() };
        let ports = |value| {
            let own = NodeProbe::parse(value).unwrap().apply(&rules)?;
            Some(Vec::from_iter(own.endpoints.iter().map(SocketAddr::port)))
        };
        assert_eq!(ports(" "), Some(vec![25]));
        assert_eq!(ports("127.0.0.1:26, [::1]:27"), Some(vec![25, 26, 27]));
        assert_eq!(ports("off"), None);
        for invalid in ["localhost:25", "127.0.0.1", "127.0.0.1:0", "off 127.0.0.1:25"] {
            assert_eq!(NodeProbe::parse(invalid), None, "{invalid}");
        }
    }
}
