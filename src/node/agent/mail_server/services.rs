//! The commands of the services that root has adopted. They run before the node's other commands, so a host can have
//! both Momentum and rspamd.

use std::env;

use ecconfigd_services::{ManagedService, Step};

use crate::{Context, Error};

/// What messages call a command line that includes the helper.
const HELPER: &str = "eccfg helper";

/// The adopted services. A user's checkout has none.
pub fn adopted(context: Context<'_>) -> Result<Vec<ManagedService>, Error> {
    if !context.is_node() {
        return Ok(Vec::new());
    }
    ManagedService::adopted(context.layout).map_err(Error::Refused)
}

/// The command line that runs `step` for the services, and then `other`.
pub fn with_services(
    context: Context<'_>,
    step: Step,
    other: Option<String>,
) -> Result<Option<String>, Error> {
    // The helper itself checks the permissions of files, and finds their drift.
    let is_built_in = matches!(step, Step::Check | Step::Test);
    let takes_part =
        |service: &ManagedService| service.has(step) || (is_built_in && service.has_files());
    if !adopted(context)?.iter().any(takes_part) {
        return Ok(other);
    }
    let mut line = format!("{HELPER} {step}");
    if !context.layout.is_system() {
        let program = env::current_exe().map_err(Error::file("/proc/self/exe".as_ref()))?;
        let words = [program.to_string_lossy(), context.layout.root().to_string_lossy()];
        // Quoting fails only for a NUL, which a path cannot contain.
        let [program, root] =
            words.map(|word| shlex::try_quote(&word).unwrap_or_default().into_owned());
        line = format!("{program} helper {step} --root {root}");
    }
    Ok(Some(other.map_or(line.clone(), |other| format!("{line} || exit; {other}"))))
}

/// The separate command lines with which the services, and then the mail server, load their files.
pub fn load_commands(
    context: Context<'_>,
    step: Step,
    own: Option<String>,
) -> Result<Vec<String>, Error> {
    Ok(with_services(context, step, None)?.into_iter().chain(own).collect())
}

/// The name of a command for messages. Its `variable` may be unset if the services are all that it runs.
pub fn command_name<'a>(variable: &'a str, line: &str) -> &'a str {
    if line.contains(HELPER) && !line.contains("|| exit") { HELPER } else { variable }
}

/// The top-level names that this node uses for its services. An invalid description is reported as the node's failure.
pub fn installed_names(context: Context<'_>) -> Vec<String> {
    adopted(context).unwrap_or_default().iter().flat_map(ManagedService::names).collect()
}
