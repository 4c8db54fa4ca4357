//! `/subclusters/NAME/rollout…`: the current rollout and the past ones.

use std::sync::Arc;

use ecconfigd_api::{NodeSample, RolloutOutcome, RolloutStatus, query};
use ecconfigd_control::{App, Caller, Error, included, rollouts};
use ecconfigd_policy::access::Action;

use crate::endpoints::{Call, HandlerResult};
use crate::request::json;

pub(crate) async fn get(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, subcluster: name, .. } = call;
    app.store.get(&name)?;
    Ok(json::ok(&status_for(app, caller, &name).await))
}

/// Executes a command, and responds with the new status.
pub(crate) async fn control(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, subcluster: name, request, .. } = call;
    app.store.get(&name)?;
    let command = json::read(app, caller, request).await?;
    rollouts::execute(app, caller, &name, command).await?;
    Ok(json::ok(&status_for(app, caller, &name).await))
}

/// The status with the revisions that are not stable yet, as far as the caller may see it.
async fn status_for(app: &Arc<App>, caller: &Caller, name: &str) -> RolloutStatus {
    let mut status = rollouts::status(app, name).await;
    if status.queued.or(status.release) != status.stable {
        let worker = app.clone();
        let range = status.clone();
        let read = move || included::revisions(&worker, &range);
        // A command has already been executed, so a busy server must not fail the request.
        status.includes = app.pools.reads.run_for(caller, read).await.unwrap_or_default();
    }
    if let Some(stop) = &mut status.stop {
        rollouts::add_secret_output(app, caller, stop).await;
    }
    restrict(&mut status, &|name| caller.may(app, Action::ReadFiles(name)));
    status
}

/// Responds with the last finished rollouts.
pub(crate) async fn history(call: Call<'_>) -> HandlerResult {
    let Call { app, caller, subcluster: name, .. } = call;
    app.store.get(&name)?;
    let mut records = rollouts::history(app, &name);
    // A reason can quote the nodes of another subcluster.
    for record in records.iter_mut().filter(|record| record.outcome == RolloutOutcome::Stopped) {
        if let Some(other) = &record.stopped_in
            && !caller.may(app, Action::ReadFiles(other))
        {
            record.reason = Some(format!("in {other}: nodes failed"));
        }
    }
    Ok(json::ok(&records))
}

/// Responds with the time series of a rollout with gates, by default the latest one.
pub(crate) async fn traffic(call: Call<'_>) -> HandlerResult {
    let Call { app, subcluster: name, request, .. } = call;
    let query = request.uri().query();
    app.store.get(&name)?;
    let number = |key: &str| {
        let text = query::parameter(query, key).map_err(Error::Problem)?;
        let number = text.map(|text| text.parse::<u64>()).transpose();
        number.map_err(|_| Error::BadRequest(format!("{key}= must be a number").into()))
    };
    let points = rollouts::traffic(app, &name, number("revision")?, number("started")?);
    Ok(json::ok(&points))
}

/// Removes the details that come from subclusters that the caller may not read. The overall state remains.
fn restrict(status: &mut RolloutStatus, may_read: &dyn Fn(&str) -> bool) {
    let count = status.subclusters.len();
    status.subclusters.retain(|other| may_read(&other.subcluster));
    if status.subclusters.len() < count {
        // The combined status copies these from its worst subcluster, which may be one of those removed.
        status.reason = None;
        status.needs_restart = NodeSample::default();
        if let Some(wait) = &mut status.waiting {
            wait.nodes.names.clear();
        }
    }
    if let Some(stop) = &mut status.stop {
        rollouts::restrict_stop(stop, may_read);
        status.reason = Some(stop.reason());
    }
    for other in &mut status.subclusters {
        restrict(other, may_read);
    }
}

#[cfg(test)]
mod tests {
    use ecconfigd_momentum::GLOBAL;
    use serde_json::json;

    use super::*;

    #[test]
    fn restricted_status_has_no_output_from_other_subclusters() {
        let half = json!({ "commit": "1".repeat(40), "revision": 2 });
        let release = json!({ "own": half, "global": half });
        let stop = json!({
            "subcluster": "east", "change": half["commit"], "release": release, "base": release, "time": 1, "failed": 1, "reverts": true,
            "nodes": [{ "node": "mta1", "reason": "secret", "failure": { "output": ["secret"] } }],
        });
        let of = |name| json!({ "subcluster": name, "state": "stopped", "reason": "secret", "stop": stop });
        let mut combined = of(GLOBAL);
        combined["subclusters"] = json!([of("east"), of("west")]);
        let mut status: RolloutStatus = serde_json::from_value(combined).unwrap();
        restrict(&mut status, &|name| name != "east");
        assert!(!json!(status).to_string().contains("secret"));
        assert_eq!(status.subclusters.len(), 1);
        assert_eq!(status.reason.as_deref(), Some("mta1: failed in subcluster east"));
    }

    #[test]
    fn restricted_status_has_no_gate_figures_from_other_subclusters() {
        let half = json!({ "commit": "1".repeat(40), "revision": 2 });
        let release = json!({ "own": half, "global": half });
        let figures = json!({ "nodes": 1, "events": 777, "messages": 777 });
        let result = json!({
            "metric": "deferred", "verdict": "failed", "updated": figures, "others": figures, "baseline": figures,
        });
        let stop = json!({
            "subcluster": "east", "change": half["commit"], "release": release, "base": release, "time": 1, "failed": 0, "reverts": true,
            "nodes": [], "gates": { "wave": 1, "verdict": "failed", "is_enforced": true, "results": [result] },
        });
        let status = json!({ "subcluster": "west", "state": "stopped", "stop": stop });
        let mut status: RolloutStatus = serde_json::from_value(status).unwrap();
        restrict(&mut status, &|name| name != "east");
        assert!(!json!(status).to_string().contains("777"));
        assert_eq!(status.reason.as_deref(), Some("the gates failed"));
    }
}
