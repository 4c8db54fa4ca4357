//! `ecconfigd token`, which lets one node register without a password.

use std::time::Duration;

use ecconfigd_base::time::unix_now;
use ecconfigd_base::{audit as records, print};
use ecconfigd_control::join_token;
use ecconfigd_momentum::is_node_name;
use ecconfigd_replication::{self as replication, NodeKeyChange};

use super::{audit, local_server, members};
use crate::daemon::args::Args;
use crate::daemon::failure::Failure;

/// The maximum lifetime of a token.
const MAX_TIME: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// Creates and prints a token for this node. The servers store only its hash.
///
/// # Errors
/// If the node name is invalid, or the server is unreachable or rejects the token.
pub(crate) fn token(args: &Args, node: &str, valid_for: Duration) -> Result<(), Failure> {
    if !is_node_name(node) {
        return Err(Failure::usage(format!("invalid node name {node:?}")));
    }
    let token = join_token::generate()
        .map_err(|error| Failure::system(format!("cannot generate a random token: {error}")))?;
    let now = unix_now();
    let change = NodeKeyChange::AddToken {
        hash: join_token::hash(&token),
        node: node.to_ascii_lowercase(),
        by: records::operator_name().to_owned(),
        when: now,
        until: now + valid_for.as_secs().cast_signed(),
    };
    let address = local_server::address(args);
    let added = replication::change_node_key(&args.layout(), address, change);
    added
        .map_err(|error| members::unreachable_server(address, &error))?
        .map_err(Failure::unavailable)?;
    audit::note(&args.layout(), format!("created a token for node {node}"));
    print::line(token);
    Ok(())
}

/// Parses a duration such as `30m`, `1h` or `2d`.
pub(crate) fn parse_time(text: &str) -> Result<Duration, String> {
    let usage = || "expected a number followed by s, m, h or d, such as 30m or 1h".to_owned();
    let (number, unit) = text.split_at_checked(text.len().saturating_sub(1)).ok_or_else(usage)?;
    let seconds = match unit {
        "s" => 1,
        "m" => 60,
        "h" => 60 * 60,
        "d" => 24 * 60 * 60,
        _ => return Err(usage()),
    };
    let number: u32 = number.parse().map_err(|_| usage())?;
    let time = Duration::from_secs(u64::from(number) * seconds);
    match time.is_zero() || time > MAX_TIME {
        true => Err("must be between 1s and 30d".into()),
        false => Ok(time),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duration_needs_a_unit_and_is_limited() {
        assert_eq!(parse_time("90s"), Ok(Duration::from_secs(90)));
        assert_eq!(parse_time("1h"), Ok(Duration::from_secs(3600)));
        assert_eq!(parse_time("30d"), Ok(MAX_TIME));
        for invalid in ["", "h", "1", "1w", "-1h", "0m", "31d", "1é", "99999999999d"] {
            assert!(parse_time(invalid).is_err(), "{invalid}");
        }
    }
}
