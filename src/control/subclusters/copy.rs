//! Copying a subcluster: to a new one with all history, or over another one.

use ecconfigd_repository::prepare;
use ecconfigd_repository::{self as repository, Subcluster, SubclusterName};

use super::{Administrator, create, new_name};
use crate::error::Error;
use crate::push::Push;

/// How often a copy is made again because somebody has committed to the destination meanwhile.
const MAX_ATTEMPTS: usize = 5;

/// With `history`, `to` must not exist and gets everything. Without it, `to` must exist and gets the newest files.
///
/// # Errors
/// If a subcluster is missing or in the way, or the change could not be committed.
pub async fn copy(
    administrator: Administrator,
    source: String,
    to: String,
    history: bool,
) -> Result<(), Error> {
    match history {
        true => {
            let name = new_name(&to)?;
            administrator.run(move |it| with_history(it, &source, &name)).await
        }
        false => administrator.run(move |it| overlay(it, &source, &to)).await,
    }
}

fn with_history(
    administrator: &Administrator,
    source: &str,
    name: &SubclusterName,
) -> Result<(), Error> {
    let Administrator { app, caller } = administrator;
    let source = app.store.get(source)?;
    create::require_absent(administrator, name)?;
    let prepared = prepare::copy(&app.store, &source, &app.spool_dir)?;
    create::propose(administrator, name, prepared)?;
    let (who, client, from) = (&caller.account.name, caller.client, source.name());
    tracing::info!(
        account = who,
        %client,
        subcluster = %name,
        "{who} created subcluster {name} from {client}, with the history of {from}",
    );
    Ok(())
}

fn overlay(administrator: &Administrator, source: &str, destination: &str) -> Result<(), Error> {
    let source = administrator.app.store.get(source)?;
    let destination = administrator.app.store.get(destination)?;
    for _ in 1..MAX_ATTEMPTS {
        match overlay_once(administrator, &source, &destination) {
            Err(Error::Repository(repository::Error::Stale { .. })) => {}
            result => return result,
        }
    }
    overlay_once(administrator, &source, &destination)
}

/// Commits the files of one subcluster over those of another. The commit is judged and logged like
/// one that was pushed.
fn overlay_once(
    administrator: &Administrator,
    source: &Subcluster,
    destination: &Subcluster,
) -> Result<(), Error> {
    let Administrator { app, caller } = administrator;
    let prepared = prepare::overlay(destination, source, &caller.author(), &app.spool_dir)?;
    let Some(prepared) = prepared else { return Ok(()) };
    Push { app, subcluster: destination, caller }.commit(&prepared)?;
    let (who, client) = (&caller.account.name, caller.client);
    let (from, name) = (source.name(), destination.name());
    tracing::info!(
        account = who,
        %client,
        subcluster = %name,
        "{who} laid the files of subcluster {from} over those of {name} from {client}",
    );
    Ok(())
}
