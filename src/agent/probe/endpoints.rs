//! Where the probe connects: to the endpoints in `ECCFG_PROBE`, else to those of the stanza, else to the listeners.

use std::fs;
use std::net::SocketAddr;

use ecconfigd_api::{ProbeRules, ReleaseId};
use ecconfigd_base::files;
use ecconfigd_base::time::timed;
use ecconfigd_settings::{MAX_PROBE_ENDPOINTS, probe_endpoint};
use ecconfigd_worktree::WorkingCopy;

use crate::assignment::commits_of;
use crate::mail_server::console::is_manager;
use crate::node::profile::own_profile;
use crate::node::site::CommittedFiles;
use crate::{Context, Error};

const VARIABLE: &str = "ECCFG_PROBE";
/// Caches the listeners of one release, in the state directory.
const CACHE: &str = "listeners.json";

/// The value of `ECCFG_PROBE`, if it is set. `off` is an empty list.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct EndpointOverride(Option<Vec<SocketAddr>>);

impl EndpointOverride {
    /// # Errors
    /// If the value or the `environment` file is invalid.
    pub fn of(context: Context<'_>) -> Result<Self, Error> {
        let value = context.variable(VARIABLE)?.unwrap_or_default();
        // The listeners in the files are those of the mail servers.
        if value.trim().is_empty() && is_manager(context) {
            return Ok(Self(Some(Vec::new())));
        }
        Self::parse(&value).ok_or_else(|| {
            Error::refused(
                format!(
                    "invalid value {value:?} for {VARIABLE}\n\
                     note: expected `off`, or up to {MAX_PROBE_ENDPOINTS} endpoints such as 127.0.0.1:25 or [::1]:587"
                ),
                [],
            )
        })
    }

    fn parse(value: &str) -> Option<Self> {
        let words: Vec<&str> = value.split([' ', '\t', ',']).filter(|it| !it.is_empty()).collect();
        Some(Self(match words[..] {
            [] => None,
            ["off"] => Some(Vec::new()),
            _ if words.len() > MAX_PROBE_ENDPOINTS => return None,
            _ => Some(words.into_iter().map(probe_endpoint).collect::<Option<_>>()?),
        }))
    }

    pub fn is_off(&self) -> bool {
        self.0.as_ref().is_some_and(Vec::is_empty)
    }

    /// The endpoints to probe, or `None` for the node's listeners.
    pub fn endpoints<'a>(&'a self, rules: &'a ProbeRules) -> Option<&'a [SocketAddr]> {
        self.0.as_deref().or(Some(&rules.endpoints[..]).filter(|it| !it.is_empty()))
    }
}

/// This node's ESMTP listeners in the committed files of a release.
///
/// # Errors
/// If a repository or the node's settings cannot be read.
pub fn listeners(
    context: Context<'_>,
    working_copy: &WorkingCopy,
    release: ReleaseId,
) -> Result<Vec<SocketAddr>, Error> {
    let file = working_copy.paths.state.join(CACHE);
    let cached: Option<(ReleaseId, Vec<SocketAddr>)> =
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
    fn variable_replaces_the_endpoints_of_the_stanza() {
        let rules =
            ProbeRules { endpoints: vec![([127, 0, 0, 1], 25).into()], ..Default::default() };
        let ports = |value| {
            let own = EndpointOverride::parse(value)?;
            Some(Vec::from_iter(own.endpoints(&rules)?.iter().map(SocketAddr::port)))
        };
        assert_eq!(ports(" "), Some(vec![25]));
        assert_eq!(ports("127.0.0.1:26, [::1]:27"), Some(vec![26, 27]));
        assert_eq!(ports("off"), Some(vec![]));
        for invalid in ["localhost:25", "127.0.0.1", "127.0.0.1:0", "off 127.0.0.1:25"] {
            assert_eq!(EndpointOverride::parse(invalid), None, "{invalid}");
        }
    }
}
