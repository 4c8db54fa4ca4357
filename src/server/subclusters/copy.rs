//! `POST /subclusters/NAME/copy`: to a new subcluster with all history, or over another one.

use ecconfigd_repository::{self as repository, Subcluster, SubclusterName};
use hyper::{Request, Response, StatusCode};
use serde::Deserialize;

use super::administrator::{Administrator, new_name};
use super::{create, status};
use crate::error::Error;
use crate::json;
use crate::push::Push;
use crate::request_body::RequestBody;
use crate::response::Body;

/// How often a copy is made again because somebody has committed to the destination meanwhile.
const MAX_ATTEMPTS: usize = 5;

/// The body of the request.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with \"to\" and \"history\"")]
struct CopyRequest {
    /// The destination.
    to: String,
    /// Whether the destination gets the whole history and must not exist, or gets the newest files
    /// and must exist.
    history: bool,
}

/// Copies the subcluster `source`.
///
/// # Errors
/// If a subcluster is missing or in the way, or the change could not be committed.
pub(super) async fn post(
    administrator: Administrator,
    source: String,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Error> {
    let CopyRequest { to, history } =
        json::read(&administrator.app, &administrator.caller, request).await?;
    let app = administrator.app.clone();
    let (status, name) = match history {
        true => (StatusCode::CREATED, new_name(&to)?.to_string()),
        false => (StatusCode::OK, to),
    };
    let destination = name.clone();
    let copy = move |administrator: &Administrator| match history {
        true => with_history(administrator, &source, &new_name(&destination)?),
        false => overlay(administrator, &source, &destination),
    };
    administrator.run(copy).await?;
    status::respond(&app, status, &name)
}

fn with_history(
    administrator: &Administrator,
    source: &str,
    name: &SubclusterName,
) -> Result<(), Error> {
    let Administrator { app, caller } = administrator;
    let source = app.store.get(source)?;
    create::require_absent(administrator, name)?;
    let prepared = app.store.prepare_copy(&source, &app.spool_dir)?;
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
    let prepared = destination.prepare_overlay(source, &caller.author(), &app.spool_dir)?;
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
