//! `ecconfigd token`: creates, lists and revokes the tokens that let a node register without a password.

use ecconfigd_api::{CreatedJoinToken, JoinTokenRequest, MAX_JOIN_TOKEN_DAYS};
use ecconfigd_base::time::{format_utc, parse_lifetime};
use ecconfigd_base::{audit as records, json, print};
use ecconfigd_control::join_token;
use ecconfigd_state::Command;
use ecconfigd_tls as tls;

use super::local_server;
use crate::daemon::args::Args;
use crate::daemon::failure::Failure;

/// Creates and prints a token for this node. The servers store only its hash.
///
/// # Errors
/// If the node name is invalid, the subcluster does not exist, or the server is unreachable or rejects the token.
pub(crate) fn token(
    args: &Args,
    name: &str,
    subcluster: Option<&str>,
    valid_for: u64,
) -> Result<(), Failure> {
    join_token::node_name(name).map_err(Failure::usage)?;
    let client = local_server::client(args);
    let state = client.state()?;
    let keys = state.node_keys.clone();
    let (node, subcluster) = (name.to_owned(), subcluster.map(str::to_owned));
    let request = JoinTokenRequest { node, subcluster, expires_in: Some(valid_for) };
    let subcluster = join_token::subcluster_of(&keys, &request);
    if !state.has_subcluster(subcluster) {
        return Err(Failure::usage(format!(
            "subcluster {subcluster:?} does not exist\n\
             hint: to choose another one, add `--subcluster NAME`\n\
             hint: to list the subclusters, run `eccfg subcluster clusters` on a node"
        )));
    }
    let fingerprint =
        tls::fingerprint(&args.layout().certificates()).map_err(Failure::unavailable)?;
    let by = records::operator_name().to_owned();
    let (created, change) =
        join_token::prepare(&keys, &request, by, None, client.now()?).map_err(Failure::system)?;
    client.submit(Command::ChangeNodeKeys(change))?;
    json::changed(true);
    let CreatedJoinToken { token, status } = &created;
    let server = local_server::public_address(args);
    // Scripts log standard error, so the token must appear only in the document.
    if json::is_requested() {
        json::print(&serde_json::json!({
            "changed": true, "token": token, "node": name, "subcluster": subcluster, "expires": status.expires,
            "fingerprint": fingerprint.to_string(), "server": server,
        }));
        return Ok(());
    }
    print::line(token);
    print::stderr_line(created.instructions(&server, &fingerprint.to_string()));
    Ok(())
}

/// Lists the tokens that can still be used.
///
/// # Errors
/// If the server is unreachable or has no quorum.
pub(crate) fn list(args: &Args) -> Result<(), Failure> {
    let client = local_server::client(args);
    let keys = client.state()?.node_keys;
    let tokens = join_token::unused(&keys, client.now()?);
    if json::is_requested() {
        json::print(&tokens);
        return Ok(());
    }
    if tokens.is_empty() {
        print::line("There are no unused tokens.");
        return Ok(());
    }
    let mut rows = vec![["NODE", "SUBCLUSTER", "EXPIRES (UTC)", "BY"].map(String::from)];
    rows.extend(tokens.iter().map(|token| {
        let until = format_utc("%F %R", token.expires);
        [&token.node, &token.subcluster, &until, &token.by].map(String::from)
    }));
    let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or_default();
    let [node_width, subcluster_width, time_width] = [0, 1, 2].map(width);
    for [node, subcluster, time, by] in &rows {
        print::line(format_args!(
            "{node:node_width$}  {subcluster:subcluster_width$}  {time:time_width$}  {by}"
        ));
    }
    Ok(())
}

/// Revokes a node's unused tokens, but not its key.
///
/// # Errors
/// If the node has no unused token, which may mean that someone has used it, or the server is unreachable.
pub(crate) fn revoke(args: &Args, name: &str) -> Result<(), Failure> {
    join_token::node_name(name).map_err(Failure::usage)?;
    let client = local_server::client(args);
    let keys = client.state()?.node_keys;
    let change = join_token::revocation(&keys, name, "ecconfigd token list", client.now()?)
        .map_err(Failure::usage)?;
    client.submit(Command::ChangeNodeKeys(change))?;
    json::changed(true);
    print::line(format_args!("Revoked the unused tokens for node {name}."));
    Ok(())
}

/// Parses a lifetime such as `30m`, `1h` or `2d` into seconds.
pub(crate) fn parse_time(text: &str) -> Result<u64, String> {
    parse_lifetime(text, MAX_JOIN_TOKEN_DAYS)
}
