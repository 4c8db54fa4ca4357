//! `GET /subclusters/NAME/access?account=NAME&path=PATH`: whether an account may change a file, and why.

use ecconfigd_api::query::parameter;
use ecconfigd_changes::{ClusterFacts, active_settings};
use ecconfigd_control::Error;
use ecconfigd_policy::access::Action;
use ecconfigd_policy::explain;

use crate::endpoints::url::is_plain_path;
use crate::endpoints::{Call, HandlerResult};
use crate::request::json;

/// Responds with the explanation.
pub(crate) async fn get(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, subcluster: name, request, .. } = call;
    let query = request.uri().query();
    let (Some(account), Some(path)) = (parameter(query, "account")?, parameter(query, "path")?)
    else {
        return Err(Error::BadRequest("the parameters account and path are required".into()));
    };
    if !is_plain_path(&path) {
        return Err(Error::BadRequest("the path must be relative to the subcluster".into()));
    }

    // The explanation reveals whether the account exists, and its role.
    if account != caller.account().name {
        caller.authorize(app, Action::ReadAccounts).await?;
    }
    app.store.get(&name)?;

    let shared = app.clone();
    let work = move || {
        let rights = shared.accounts.get(&account).map(|account| account.rights);
        let administrators = shared.settings_administrators();
        active_settings(&shared.store).map(|active| {
            explain(&active, &administrators, &account, rights.as_ref(), &name, &path)
        })
    };
    Ok(json::ok(&app.pools.reads.run_for(caller, work).await??))
}
