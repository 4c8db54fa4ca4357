//! Parses the part of a `git-receive-pack` request that precedes the pack: the commands and the push options.

use std::io::Read;

use super::limits::{
    MAX_ATOMIC_COMMANDS, MAX_COMMANDS, MAX_PUSH_OPTIONS, MAX_REF_NAME, MAX_SHALLOWS,
};
use super::{Error, Id, Pkt, PktReader, Sideband};
use crate::refs::RefUpdate;

/// The push option that deploys a configuration despite validation errors. Its value is the reason.
pub const FORCE_INVALID: &str = "force-invalid";
/// The push option that acknowledges risks. Its value is their codes, separated by commas, or `all`.
pub const ALLOW: &str = "allow";
/// The push option that schedules a new proposal. Its value is an RFC 3339 time.
pub const AT: &str = "at";
/// The push option that marks a change as urgent, so that it skips the waves, a freeze and the maintenance windows.
pub const NOW: &str = "now";
/// The push option that ends a stop when the change is committed, like `eccfg rollout retry`.
pub const RETRY: &str = "retry";
/// The push option with which `eccfg commit --retry` names the lost commits whose files it brings back, separated by commas.
pub const RESTORES: &str = "restores";

/// A push request, without its pack.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PushRequest {
    /// The ref updates.
    pub commands: Vec<RefCommand>,
    /// The report that the client wants.
    pub reporting: Reporting,
    /// The side-band format of the response.
    pub sideband: Sideband,
    /// Whether the commands must be applied all or nothing.
    pub atomic: bool,
    /// The values of `git push -o`.
    pub options: Vec<String>,
    /// Whether a possibly empty list of options follows the commands.
    pub(super) has_options: bool,
    /// Whether there were more than [`MAX_COMMANDS`] commands. The first ones are retained for the status report.
    pub has_too_many: bool,
}

/// A reference update that a push requests. git's protocol calls it a command.
pub type RefCommand = RefUpdate;

/// The format of the status report.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Reporting {
    /// The client wants no report.
    #[default]
    Silent,
    /// `report-status` or `report-status-v2`. They are equivalent here, because the server never reports a different
    /// update than the one requested.
    Status,
}

impl PushRequest {
    /// Reads the commands, and returns the rest of the input, which begins with the pack. A request
    /// without commands is valid and changes nothing: git sends one to probe a connection.
    ///
    /// # Errors
    /// If the request is invalid, incomplete or exceeds a limit.
    pub fn parse<R: Read>(input: R) -> Result<(Self, R), Error> {
        let mut lines = PktReader::new(input);
        let mut request = Self::default();
        let mut shallows = 0;
        loop {
            match lines.read()? {
                Some(Pkt::Data(line)) if line.starts_with(b"shallow ") => {
                    // These can be ignored, because connectivity is always checked.
                    shallows += 1;
                    if shallows > MAX_SHALLOWS {
                        return Err(Error::TooMany {
                            what: "shallow commits",
                            limit: MAX_SHALLOWS,
                        });
                    }
                }
                Some(Pkt::Data(line)) => request.parse_command(line)?,
                Some(Pkt::Flush) => break,
                None if request.commands.is_empty() => return Ok((request, lines.into_inner())),
                None => return Err(Error::Truncated),
                Some(other) => return Err(Error::UnexpectedLine(format!("{other:?}"))),
            }
        }
        if request.has_options {
            request.options = read_options(&mut lines)?;
        }
        Ok((request, lines.into_inner()))
    }

    /// Rejects a request with too many commands.
    ///
    /// # Errors
    /// [`Error::TooMany`] if the limit is exceeded.
    pub fn check_count(&self) -> Result<(), Error> {
        let (what, limit) = if self.atomic {
            ("refs with --atomic", MAX_ATOMIC_COMMANDS)
        } else {
            ("refs", MAX_COMMANDS)
        };
        if self.has_too_many || self.commands.len() > limit {
            Err(Error::TooMany { what, limit })
        } else {
            Ok(())
        }
    }

    /// Whether a pack follows. git sends none if every command is a deletion.
    pub fn has_pack(&self) -> bool {
        self.commands.iter().any(|command| !command.new.is_zero())
    }

    fn parse_command(&mut self, line: &[u8]) -> Result<(), Error> {
        if self.commands.len() == MAX_COMMANDS {
            self.has_too_many = true;
            return Ok(());
        }
        let mut halves = line.splitn(2, |&byte| byte == 0);
        let command = halves.next().unwrap_or_default();
        if self.commands.is_empty()
            && let Some(capabilities) = halves.next()
        {
            self.parse_capabilities(capabilities);
        }
        let command = RefCommand::parse(command).ok_or_else(|| Error::unexpected(line))?;
        self.commands.push(command);
        Ok(())
    }

    fn parse_capabilities(&mut self, capabilities: &[u8]) {
        for word in capabilities.split(|&byte| byte == b' ') {
            match word {
                b"report-status" | b"report-status-v2" => self.reporting = Reporting::Status,
                b"side-band-64k" => self.sideband = Sideband::Large,
                b"atomic" => self.atomic = true,
                b"push-options" => self.has_options = true,
                _ => {}
            }
        }
    }
}

/// Reads the options that follow the commands, up to their flush-pkt.
fn read_options(lines: &mut PktReader<impl Read>) -> Result<Vec<String>, Error> {
    let mut options = Vec::new();
    loop {
        match lines.read()? {
            Some(Pkt::Flush) => return Ok(options),
            Some(Pkt::Data(_)) if options.len() == MAX_PUSH_OPTIONS => {
                return Err(Error::TooMany { what: "push options", limit: MAX_PUSH_OPTIONS });
            }
            Some(Pkt::Data(option)) => options.push(String::from_utf8_lossy(option).into_owned()),
            Some(other) => return Err(Error::UnexpectedLine(format!("{other:?}"))),
            None => return Err(Error::Truncated),
        }
    }
}

impl RefCommand {
    fn parse(line: &[u8]) -> Option<Self> {
        let (old, rest) = line.split_at_checked(Id::HEX_LEN)?;
        let (new, name) = rest.strip_prefix(b" ")?.split_at_checked(Id::HEX_LEN)?;
        let name = std::str::from_utf8(name.strip_prefix(b" ")?).ok()?;
        // The name is logged, so a newline could forge a log entry.
        if name.len() > MAX_REF_NAME || name.chars().any(char::is_control) {
            return None;
        }
        Some(Self { old: Id::from_hex(old)?, new: Id::from_hex(new)?, name: name.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::pkt;
    use super::*;

    #[test]
    fn parses_commands_and_capabilities_up_to_the_pack() {
        let old = Id::ZERO;
        let new = Id::from_bytes([1; 20]);
        let mut body = Vec::new();
        let first = format!("{old} {new} refs/heads/boot\0 report-status-v2 side-band-64k atomic");
        pkt::data(&mut body, first.as_bytes());
        pkt::line(&mut body, format_args!("{new} {old} refs/heads/topic"));
        pkt::flush(&mut body);
        body.extend(b"PACK");
        let (request, rest) = PushRequest::parse(&body[..]).unwrap();
        assert_eq!(rest, b"PACK");
        assert_eq!(request.commands[0], RefCommand { old, new, name: "refs/heads/boot".into() });
        assert_eq!(request.commands[1].new, Id::ZERO);
        assert_eq!(request.reporting, Reporting::Status);
        assert_eq!(request.sideband, Sideband::Large);
        assert!(request.atomic && request.has_pack());
    }

    /// Builds a push request with the given capability and options.
    fn with_options(capability: &str, options: &[&str]) -> Vec<u8> {
        let mut body = Vec::new();
        let new = Id::from_bytes([1; 20]);
        pkt::line(&mut body, format_args!("{} {new} refs/heads/boot\0 {capability}", Id::ZERO));
        pkt::flush(&mut body);
        options.iter().for_each(|option| pkt::line(&mut body, option));
        pkt::flush(&mut body);
        body.extend(b"PACK");
        body
    }

    #[test]
    fn options_are_parsed_only_with_the_capability() {
        let body = with_options("push-options", &["force-invalid=a b", "other"]);
        let (request, rest) = PushRequest::parse(&body[..]).unwrap();
        assert_eq!(
            (&request.options[..], rest),
            (&["force-invalid=a b".into(), "other".into()][..], &b"PACK"[..])
        );
        let body = with_options("push-options", &[]);
        let (request, rest) = PushRequest::parse(&body[..]).unwrap();
        assert_eq!((request.options.len(), rest), (0, &b"PACK"[..]));
        let body = with_options("", &[]);
        let (request, rest) = PushRequest::parse(&body[..]).unwrap();
        assert_eq!((request.options.len(), rest), (0, &b"0000PACK"[..]));
    }

    #[test]
    fn options_must_be_limited_and_terminated() {
        let body = with_options("push-options", &["x"; MAX_PUSH_OPTIONS + 1]);
        let error = PushRequest::parse(&body[..]).unwrap_err().to_string();
        assert_eq!(error, "too many push options in one request (limit 16)");
        let complete = with_options("push-options", &["x"]);
        let options_end = complete.len() - b"0000PACK".len();
        assert!(matches!(PushRequest::parse(&complete[..options_end]), Err(Error::Truncated)));
    }

    #[test]
    fn probe_has_no_commands() {
        let (request, _) = PushRequest::parse(&b"0000"[..]).unwrap();
        assert!(request.commands.is_empty());
    }

    #[test]
    fn push_certificates_and_non_utf8_names_are_rejected() {
        for line in [&b"push-cert\0x"[..], &[b'a'; 20], &[0xff; 90]] {
            let mut body = Vec::new();
            pkt::data(&mut body, line);
            pkt::flush(&mut body);
            assert!(PushRequest::parse(&body[..]).is_err());
        }
    }

    proptest! {
        #[test]
        fn arbitrary_input_does_not_panic(bytes: Vec<u8>) {
            let _ = PushRequest::parse(&bytes[..]);
        }

        #[test]
        fn arbitrary_options_leave_the_pack_unread(options: Vec<String>) {
            let options: Vec<&str> = options.iter().map(String::as_str).take(MAX_PUSH_OPTIONS).collect();
            let body = with_options("push-options", &options);
            let (request, rest) = PushRequest::parse(&body[..]).unwrap();
            prop_assert_eq!((request.options.len(), rest), (options.len(), &b"PACK"[..]));
        }

        #[test]
        fn arbitrary_commands_do_not_panic(line in "[0-9a-f]{38,42} [0-9a-f]{38,42} ?[a-z/\\x00]{0,20}") {
            let mut body = Vec::new();
            pkt::line(&mut body, line);
            pkt::flush(&mut body);
            let _ = PushRequest::parse(&body[..]);
        }
    }
}
