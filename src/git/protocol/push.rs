//! The head of a `git-receive-pack` request: the references that are to change. The pack follows
//! it.

use std::io::Read;

use super::limits::{
    MAX_ATOMIC_COMMANDS, MAX_COMMANDS, MAX_PUSH_OPTIONS, MAX_REF_NAME, MAX_SHALLOWS,
};
use super::{Error, Id, Pkt, PktReader, Sideband};

/// The HTTP header with which a client allows the server to put its commit on top of newer ones. As a header it
/// needs no question before.
pub const REBASE_HEADER: &str = "x-config-rebase";
/// The option with which an administrator has an invalid configuration go live. Its value is the reason.
pub const FORCE_INVALID: &str = "force-invalid";
/// The option of a push that has all nodes run the new revision at once.
pub const NOW: &str = "now";
/// The push option that names the waves in which this revision goes out, separated by commas.
pub const WAVES: &str = "waves";
/// The push option that says for how many seconds each wave of this revision is watched.
pub const BAKE: &str = "bake";

/// A request for a push.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PushRequest {
    /// The references to change.
    pub commands: Vec<RefCommand>,
    /// The report that the client wants.
    pub reporting: Reporting,
    /// The side-band format of the answer.
    pub sideband: Sideband,
    /// Either all commands are applied, or none.
    pub atomic: bool,
    /// What the person has given with `git push -o`.
    pub options: Vec<String>,
    /// The client sends options after the commands, perhaps none.
    pub(super) brings_options: bool,
    /// There were more commands than [`MAX_COMMANDS`]. The first ones are there, for a report.
    pub has_too_many: bool,
}

/// One reference to change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefCommand {
    /// The value that the client last saw; zero to create the reference.
    pub old: Id,
    /// The new value; zero to delete the reference.
    pub new: Id,
    /// The full name.
    pub name: String,
}

/// The format of the report on a push.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Reporting {
    /// The client wants no report.
    #[default]
    Silent,
    /// `report-status` or `report-status-v2`. The answer is the same, because this server never
    /// changes a reference in another way than requested.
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
                    // The client has a shallow history. The server checks that no object is missing
                    // in any case.
                    shallows += 1;
                    if shallows > MAX_SHALLOWS {
                        return Err(Error::TooMany {
                            what: "shallow commits",
                            limit: MAX_SHALLOWS,
                        });
                    }
                }
                Some(Pkt::Data(line)) => request.take_command(line)?,
                Some(Pkt::Flush) => break,
                None if request.commands.is_empty() => return Ok((request, lines.into_inner())),
                None => return Err(Error::Truncated),
                Some(other) => return Err(Error::UnexpectedLine(format!("{other:?}"))),
            }
        }
        if request.brings_options {
            request.options = read_options(&mut lines)?;
        }
        Ok((request, lines.into_inner()))
    }

    /// Refuses a request with more commands than its limit allows.
    ///
    /// # Errors
    /// [`Error::TooMany`].
    pub fn check_count(&self) -> Result<(), Error> {
        let (what, limit) = match self.atomic {
            true => ("references that change all or none", MAX_ATOMIC_COMMANDS),
            false => ("references", MAX_COMMANDS),
        };
        match self.has_too_many || self.commands.len() > limit {
            true => Err(Error::TooMany { what, limit }),
            false => Ok(()),
        }
    }

    /// Whether a pack follows. git sends none if all commands delete references.
    pub fn brings_pack(&self) -> bool {
        self.commands.iter().any(|command| !command.new.is_zero())
    }

    fn take_command(&mut self, line: &[u8]) -> Result<(), Error> {
        if self.commands.len() == MAX_COMMANDS {
            self.has_too_many = true;
            return Ok(());
        }
        let mut halves = line.splitn(2, |&byte| byte == 0);
        let command = halves.next().unwrap_or_default();
        if let (true, Some(capabilities)) = (self.commands.is_empty(), halves.next()) {
            self.take_capabilities(capabilities);
        }
        let command = RefCommand::parse(command).ok_or_else(|| Error::unexpected(line))?;
        self.commands.push(command);
        Ok(())
    }

    fn take_capabilities(&mut self, capabilities: &[u8]) {
        for word in capabilities.split(|&byte| byte == b' ') {
            match word {
                b"report-status" | b"report-status-v2" => self.reporting = Reporting::Status,
                b"side-band-64k" => self.sideband = Sideband::Large,
                b"atomic" => self.atomic = true,
                b"push-options" => self.brings_options = true,
                _ => {}
            }
        }
    }
}

/// Reads the section behind the commands, up to its own flush.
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
        // The name is written to the log, where a newline could begin a forged line.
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
    fn commands_capabilities_and_the_start_of_the_pack_are_found() {
        let (old, new) = (Id::ZERO, Id::from_bytes([1; 20]));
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
        assert!(request.atomic && request.brings_pack());
    }

    /// The head of a push with these options, by a client that has said so or not.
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
    fn options_follow_the_commands_if_the_client_says_so() {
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
    fn options_are_bounded_and_have_an_end() {
        let body = with_options("push-options", &["x"; MAX_PUSH_OPTIONS + 1]);
        let error = PushRequest::parse(&body[..]).unwrap_err().to_string();
        assert_eq!(error, "too many push options in one request: the limit is 16");
        let whole = with_options("push-options", &["x"]);
        let options_end = whole.len() - b"0000PACK".len();
        assert!(matches!(PushRequest::parse(&whole[..options_end]), Err(Error::Truncated)));
    }

    #[test]
    fn a_probe_changes_nothing() {
        let (request, _) = PushRequest::parse(&b"0000"[..]).unwrap();
        assert!(request.commands.is_empty());
    }

    #[test]
    fn certificates_and_names_that_are_not_utf8_are_refused() {
        for line in [&b"push-cert\0x"[..], &[b'a'; 20], &[0xff; 90]] {
            let mut body = Vec::new();
            pkt::data(&mut body, line);
            pkt::flush(&mut body);
            assert!(PushRequest::parse(&body[..]).is_err());
        }
    }

    proptest! {
        #[test]
        fn no_input_makes_the_parser_panic(bytes: Vec<u8>) {
            let _ = PushRequest::parse(&bytes[..]);
        }

        #[test]
        fn whatever_options_come_the_pack_is_left(options: Vec<String>) {
            let options: Vec<&str> = options.iter().map(String::as_str).take(MAX_PUSH_OPTIONS).collect();
            let body = with_options("push-options", &options);
            let (request, rest) = PushRequest::parse(&body[..]).unwrap();
            prop_assert_eq!((request.options.len(), rest), (options.len(), &b"PACK"[..]));
        }

        #[test]
        fn no_command_line_makes_the_parser_panic(line in "[0-9a-f]{38,42} [0-9a-f]{38,42} ?[a-z/\\x00]{0,20}") {
            let mut body = Vec::new();
            pkt::line(&mut body, line);
            pkt::flush(&mut body);
            let _ = PushRequest::parse(&body[..]);
        }
    }
}
