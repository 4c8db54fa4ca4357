//! `eccfg token`: API tokens, and the join tokens of new nodes.

use ecconfigd_api::{
    CreatedToken, JoinTokenRequest, JoinTokenStatus, TokenRequest, TokenRevocation, TokenStatus,
};
use ecconfigd_base::json;
use ecconfigd_base::time::format_utc;
use ecconfigd_client::{Remote, sanitize};
use ecconfigd_tls::KeyId;

use super::nodes::lines;
use crate::Error;
use crate::cli::args::{TokenCreateOptions, TokensCommand};
use crate::login::LoginAs;
use crate::session::Session;

pub fn run(session: &Session, command: TokensCommand) -> Result<(), Error> {
    match command {
        TokensCommand::Create(options) => match options.node.clone() {
            Some(node) => create_for_node(session, node, options),
            None => create(session, options),
        },
        TokensCommand::List { nodes: false } => list(session),
        TokensCommand::List { nodes: true } => list_for_nodes(session),
        TokensCommand::Revoke { node: Some(node), .. } => revoke_for_node(session, &node),
        TokensCommand::Revoke { name, .. } => revoke(session, &name.unwrap_or_default()),
    }
}

fn create(session: &Session, options: TokenCreateOptions) -> Result<(), Error> {
    let (mut remote, _) = session.connect_to_any(LoginAs::Password)?;
    let created = remote.tokens().create(&TokenRequest {
        name: options.name.unwrap_or_default(),
        role: options.role.map(|role| role.to_string()),
        subclusters: options.subclusters,
        expires_in: options.expires,
    })?;
    // Unlike the certificate, the key stays the same when the certificate is renewed.
    let fingerprint = KeyId::of(remote.certificate())
        .map_or_else(|_| remote.fingerprint().to_string(), |key| key.to_string());
    let server = public_address(&remote);
    if json::is_requested() {
        print_change(&created, [("server", server), ("fingerprint", fingerprint)]);
        return Ok(());
    }
    let CreatedToken { token, status } = &created;
    session.output.print(clean(token));
    let [name, account, role] = [&status.name, &status.account, &status.role].map(|it| clean(it));
    let scope = match status.subclusters.len() {
        0 => "all subclusters".to_owned(),
        _ => clean(&status.subclusters.join(", ")),
    };
    explain(
        session,
        &format!(
            "Created token {name} for {account} ({role} of {scope}), valid until {} UTC.\n\
             It cannot be shown again. To use it, set these variables for eccfg:\n    \
             ECCFG_SERVER={server}\n    \
             ECCFG_FINGERPRINT={fingerprint}\n    \
             ECCFG_TOKEN=(the token; store it as a secret)\n\
             git accepts it as the password. To revoke it, run `eccfg token revoke {name}`.",
            format_utc("%F %R", status.expires),
        ),
    );
    Ok(())
}

fn create_for_node(
    session: &Session,
    node: String,
    mut options: TokenCreateOptions,
) -> Result<(), Error> {
    if options.subclusters.len() > 1 {
        return Err(Error::usage("a node joins only one subcluster", ["pass `--subcluster` once"]));
    }
    let (mut remote, _) = session.connect_to_any(LoginAs::Caller)?;
    let (subcluster, expires_in) = (options.subclusters.pop(), options.expires);
    let created =
        remote.tokens().create_for_node(&JoinTokenRequest { node, subcluster, expires_in })?;
    let (server, fingerprint) = (public_address(&remote), remote.fingerprint().to_string());
    if json::is_requested() {
        let command = created.bootstrap_command(&server, &fingerprint);
        let fields = [("server", server), ("fingerprint", fingerprint), ("command", command)];
        print_change(&created, fields);
        return Ok(());
    }
    session.output.print(clean(&created.token));
    explain(session, &created.instructions(&server, &fingerprint));
    Ok(())
}

/// The server's address for other machines.
fn public_address(remote: &Remote) -> String {
    let mut address = remote.address().clone();
    // A server that was reached by a loopback address on another port may be behind a tunnel.
    if address.is_loopback()
        && address.port.is_none_or(|port| port == ecconfigd_momentum::DEFAULT_PORT)
        && let Ok(name) = nix::unistd::gethostname()
    {
        address.host = name.to_string_lossy().into_owned();
    }
    address.to_string()
}

/// Prints instructions on standard error, so that a script can capture the token alone.
fn explain(session: &Session, text: &str) {
    if !session.output.is_quiet {
        session.output.error_text(&ecconfigd_base::print::for_terminal(text.as_bytes()));
    }
}

fn print_change<const N: usize>(response: &impl serde::Serialize, fields: [(&str, String); N]) {
    let mut document = serde_json::json!(response);
    document["changed"] = true.into();
    fields.into_iter().for_each(|(name, value)| document[name] = value.into());
    json::print(&document);
}

fn clean(text: &str) -> String {
    sanitize(text.as_bytes())
}

fn list(session: &Session) -> Result<(), Error> {
    let (mut remote, _) = session.connect_to_any(LoginAs::Caller)?;
    let tokens = remote.tokens().list()?;
    let row = |token: &TokenStatus| {
        let is_own = token.account == session.author();
        vec![
            if is_own { token.name.clone() } else { full_name(token) },
            token.role.clone(),
            if token.subclusters.is_empty() { "(all)".into() } else { token.subclusters.join(",") },
            format_utc("%F", token.expires),
            token.last_used.map_or("never".into(), |time| format_utc("%F %R", time)),
        ]
    };
    let heading = ["NAME", "ROLE", "SUBCLUSTERS", "EXPIRES", "LAST USED (UTC)"];
    print_table(session, &tokens, &heading, row, "There are no API tokens.");
    Ok(())
}

fn list_for_nodes(session: &Session) -> Result<(), Error> {
    let (mut remote, _) = session.connect_to_any(LoginAs::Caller)?;
    let row = |JoinTokenStatus { node, subcluster, by, expires }: &JoinTokenStatus| {
        vec![node.clone(), subcluster.clone(), format_utc("%F %R", *expires), by.clone()]
    };
    let heading = ["NODE", "SUBCLUSTER", "EXPIRES (UTC)", "BY"];
    let tokens = remote.tokens().list_for_nodes()?;
    print_table(session, &tokens, &heading, row, "There are no unused join tokens.");
    Ok(())
}

fn print_table<T: serde::Serialize>(
    session: &Session,
    items: &[T],
    heading: &[&str],
    row: impl Fn(&T) -> Vec<String>,
    if_empty: &str,
) {
    if json::is_requested() {
        return json::print(&items);
    }
    if items.is_empty() {
        return session.output.info(if_empty);
    }
    let mut rows = vec![Vec::from_iter(heading.iter().map(|title| (*title).to_owned()))];
    rows.extend(items.iter().map(|item| row(item).iter().map(|cell| clean(cell)).collect()));
    lines(&rows).iter().for_each(|line| session.output.print(line.trim_end()));
}

fn full_name(token: &TokenStatus) -> String {
    format!("{}/{}", token.account, token.name)
}

fn revoke(session: &Session, name: &str) -> Result<(), Error> {
    let (mut remote, _) = session.connect_to_any(LoginAs::Password)?;
    let tokens = remote.tokens().list()?;
    let own = format!("{}/{name}", session.author());
    let is_meant =
        |token: &&TokenStatus| token.id == name || [&*own, name].contains(&&*full_name(token));
    let Some(token) = tokens.iter().find(is_meant) else {
        let hint = match tokens.iter().find(|token| token.name == name).map(full_name) {
            Some(other) => format!(
                "to revoke that of another account, run `eccfg token revoke {}`",
                clean(&other)
            ),
            None => "to list the tokens, run `eccfg token list`".to_owned(),
        };
        // The argument may be the secret itself.
        let name = ecconfigd_momentum::masking::mask(name);
        return Err(Error::refused(format!("you have no token named {name}"), [&hint]));
    };
    let TokenRevocation { status, missed } = remote.tokens().revoke(&token.id)?;
    json::changed(true);
    json::set("token", &status);
    json::set("missed", &missed);
    let name = clean(&full_name(&status));
    if missed.is_empty() {
        session.output.info(format_args!("Revoked token {name} on all servers."));
        return Ok(());
    }
    Err(Error::refused(
        format!(
            "token {name} was revoked, but {} did not confirm it\n\
             note: a server that is running but cut off accepts the token for reading until it reconnects",
            clean(&missed.join(", ")),
        ),
        ["to see the state of the servers, run `ecconfigd members` on one of them"],
    ))
}

fn revoke_for_node(session: &Session, node: &str) -> Result<(), Error> {
    let (mut remote, _) = session.connect_to_any(LoginAs::Caller)?;
    remote.tokens().revoke_for_node(node)?;
    json::changed(true);
    session.output.info(format_args!("Revoked the unused tokens for node {node}."));
    Ok(())
}
