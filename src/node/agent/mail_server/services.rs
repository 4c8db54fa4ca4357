//! The commands of the services that root has adopted, which the helper runs as root.

use std::env;

use ecconfigd_services::{ManagedService, Step};

use super::shell::NodeCommand;
use crate::{Context, Error};

/// What messages call a command that runs the helper.
pub const HELPER: &str = "eccfg helper";

/// The adopted services. A user's checkout has none.
pub fn adopted(context: Context<'_>) -> Result<Vec<ManagedService>, Error> {
    if !context.is_node() {
        return Ok(Vec::new());
    }
    ManagedService::adopted(context.layout).map_err(Error::Refused)
}

/// The command that runs `step` for all services. `None` if none of them has it.
pub fn for_all(context: Context<'_>, step: Step) -> Result<Option<NodeCommand>, Error> {
    let takes_part = adopted(context)?.iter().any(|service| service.takes_part(step));
    takes_part.then(|| helper(context, step, &[])).transpose()
}

/// The command that runs `step` for these services. `None` if none of them has it.
pub fn for_some(
    context: Context<'_>,
    step: Step,
    services: &[&ManagedService],
) -> Result<Option<NodeCommand>, Error> {
    let takes_part = services.iter().any(|service| service.takes_part(step));
    takes_part.then(|| helper(context, step, services)).transpose()
}

fn helper(
    context: Context<'_>,
    step: Step,
    services: &[&ManagedService],
) -> Result<NodeCommand, Error> {
    let mut words = vec!["eccfg".to_owned(), "helper".to_owned(), step.to_string()];
    if !context.layout.is_system() {
        let program = env::current_exe().map_err(Error::file("/proc/self/exe".as_ref()))?;
        words[0] = program.to_string_lossy().into_owned();
        words.extend(["--root".to_owned(), context.layout.root().to_string_lossy().into_owned()]);
    }
    words.extend(services.iter().map(|service| service.name.clone()));
    // Quoting fails only for a NUL, which a path cannot contain.
    let line = shlex::try_join(words.iter().map(String::as_str)).unwrap_or_default();
    Ok(NodeCommand { name: HELPER, line })
}

/// The top-level names that this node uses for its services. An invalid description is reported as the node's failure.
pub fn installed_names(context: Context<'_>) -> Vec<String> {
    adopted(context).unwrap_or_default().iter().flat_map(ManagedService::names).collect()
}
