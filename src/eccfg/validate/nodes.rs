//! The search path and main file of this node and of the others.

use ecconfigd_api::NodeStatus;
use ecconfigd_evaluate::NodeProfile;
use ecconfigd_momentum::Environment;
use ecconfigd_worktree::WorkingCopy;

use crate::Error;
use crate::agent::report::node_name;
use crate::connection::best_effort::try_nodes;
use crate::session::Session;

/// The variables that determine which files the mail server reads.
const VARIABLES: [&str; 2] = ["EC_CONF_SEARCH_PATH", "CONFFILE"];

/// This node, as its `environment` file describes it. The caller's environment is not the mail server's.
///
/// # Errors
/// If that file or cluster.boot cannot be read.
pub fn own_profile(session: &Session) -> Result<NodeProfile, Error> {
    let [search_path, main_file] =
        own_variables(session)?.map(|it| it.filter(|it| !needs_shell(it)));
    let name = node_name(session)?.unwrap_or_default();
    Ok(NodeProfile::new(&name, search_path.as_deref(), main_file.as_deref()))
}

/// The variables that [`own_profile`] ignores, because only a shell could expand their values.
///
/// # Errors
/// If the `environment` file cannot be read.
pub fn ignored_variables(session: &Session) -> Result<Vec<&'static str>, Error> {
    let variables = VARIABLES.into_iter().zip(own_variables(session)?);
    let ignored = variables.filter(|(_, value)| value.as_deref().is_some_and(needs_shell));
    Ok(ignored.map(|(name, _)| name).collect())
}

fn needs_shell(value: &str) -> bool {
    value.contains(['$', '`'])
}

/// The values of [`VARIABLES`], without the directory of `--root`.
fn own_variables(session: &Session) -> Result<[Option<String>; 2], Error> {
    let file = session.layout.environment();
    let mut variables = Environment::read(&file).map_err(Error::file(&file))?.variables;
    let root = session.layout.root().to_string_lossy();
    let without_root = |value: String| {
        let paths = value.split(':').map(|path| {
            let rest = path.strip_prefix(root.trim_end_matches('/'));
            rest.filter(|rest| rest.starts_with('/')).unwrap_or(path)
        });
        paths.collect::<Vec<_>>().join(":")
    };
    Ok(VARIABLES.map(|name| variables.remove(name).map(without_root)))
}

/// The search path and the main file to report, unless servers would derive them from the reported name.
pub fn custom_profile(own: &NodeProfile, reported_name: &str) -> (Option<String>, Option<String>) {
    let usual = NodeProfile::new(&reported_name.to_ascii_lowercase(), None, None);
    (
        (own.search_path != usual.search_path).then(|| own.search_path.join(":")),
        (own.main_file != usual.main_file).then(|| own.main_file.clone()),
    )
}

/// The nodes of the working copy's subcluster, or `None` if no server responds quickly.
pub fn reported(session: &Session, working_copy: &WorkingCopy) -> Option<Vec<NodeProfile>> {
    try_nodes(session, working_copy, &working_copy.checkouts[0].subcluster).map(profiles)
}

/// The subcluster's nodes that have a mail server. Empty if no server responds quickly.
pub fn mail_servers(session: &Session, working_copy: &WorkingCopy) -> Vec<NodeProfile> {
    let subcluster = &working_copy.checkouts[0].subcluster;
    let mut rows = try_nodes(session, working_copy, subcluster).unwrap_or_default();
    rows.retain(|row| row.reload.is_some());
    profiles(rows)
}

/// One profile for each node, from its latest report.
pub fn profiles(mut rows: Vec<NodeStatus>) -> Vec<NodeProfile> {
    rows.sort_by(|one, other| (&one.node, one.age).cmp(&(&other.node, other.age)));
    rows.dedup_by(|one, other| one.node == other.node);
    let profile = |row: &NodeStatus| {
        NodeProfile::new(&row.node, row.search_path.as_deref(), row.main_file.as_deref())
    };
    rows.iter().map(profile).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_differences_from_the_defaults_are_reported() {
        let custom = |name, path, file| custom_profile(&NodeProfile::new(name, path, file), name);
        let spelled_out =
            "/opt/msys/ecelerity/etc:global/:mta1:/opt/msys/ecelerity/etc/conf/default";
        assert_eq!(custom("mta1", Some(spelled_out), Some("ecelerity.conf")), (None, None));
        assert_eq!(custom("mta1", None, Some("edge.conf")), (None, Some("edge.conf".into())));
        assert_eq!(custom("mta1", Some("/a:/b"), None), (Some("/a:/b".into()), None));
        // Reported names are in lower case, but the directory is not.
        assert!(custom("MTA1", None, None).0.unwrap().contains("/MTA1:"));
    }
}
