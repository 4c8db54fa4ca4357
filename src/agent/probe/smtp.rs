//! The probe's SMTP client. It connects only to this machine, and has no code that sends DATA.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::os::fd::AsRawFd;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use ecconfigd_base::message::shorten;
use ecconfigd_client::Redactor;
use ecconfigd_fleet::probe::{CheckResult, MAX_REPLY_TIMEOUT, ProbeCheck, ProbeRound, ProbeTarget};
use ecconfigd_settings::is_probe_address;
use nix::errno::Errno;
use nix::ifaddrs::getifaddrs;
use nix::sys::socket::{self, AddressFamily, SockFlag, SockType, SockaddrStorage};
use rustls::{ClientConnection, Stream};

/// The name lets a site exclude the probe from its logs and counters.
const EHLO: &str = "EHLO eccfg-probe.invalid";
/// Maximum size of a reply with all of its lines.
const MAX_REPLY: usize = 8 << 10;
/// Maximum length of a quoted reply.
const MAX_QUOTED: usize = 120;
/// Maximum duration of a connection, however promptly each reply arrives.
const MAX_SESSION: Duration = Duration::from_secs(40);
/// The cause of a failure if no reply has arrived in time.
pub const TIMED_OUT: &str = "timed out";

/// Probes all targets in parallel, and waits up to `timeout` for each reply. Replies are redacted before they are
/// shortened.
pub fn run_round(targets: &[ProbeTarget], timeout: Duration, redactor: &Redactor) -> ProbeRound {
    let mut round = ProbeRound::default();
    thread::scope(|scope| {
        let start = |target| {
            thread::Builder::new().spawn_scoped(scope, move || run(target, timeout, redactor))
        };
        let threads: Vec<_> = targets.iter().map(start).collect();
        for (target, thread) in targets.iter().zip(threads) {
            let part = match thread {
                Ok(thread) => thread.join().unwrap_or_else(|panic| resume_unwind(panic)),
                Err(_) => run(target, timeout, redactor),
            };
            round.results.extend(part.results);
            round.rejections += part.rejections;
            round.slowest_reply = round.slowest_reply.max(part.slowest_reply);
        }
    });
    round
}

fn run(target: &ProbeTarget, timeout: Duration, redactor: &Redactor) -> ProbeRound {
    let mut results = Vec::new();
    let mut note = |check: &ProbeCheck, failure| {
        results.push(CheckResult { endpoint: target.endpoint, check: check.clone(), failure });
    };
    let mut client = Client::open(target, timeout, redactor);
    note(&ProbeCheck::Greeting, client.as_ref().err().map(describe));
    if let Ok(opened) = &mut client
        && target.checks.contains(&ProbeCheck::StartTls)
    {
        let result = opened.start_tls(target.endpoint.ip());
        note(&ProbeCheck::StartTls, result.as_ref().err().map(describe));
        // The recipients are separate checks, and a failed handshake leaves the connection unusable.
        if result.is_err() {
            opened.hang_up();
            client = Client::open(target, timeout, redactor);
        }
    }
    let (slowest_reply, rejections) = client.map_or((Duration::ZERO, 0), |mut client| {
        client.check_recipients(target, &mut note);
        // The checks are complete, so the reply does not matter.
        let _ = client.command("QUIT");
        (client.slowest_reply, client.rejections)
    });
    ProbeRound { results, slowest_reply, rejections }
}

fn describe(error: &io::Error) -> String {
    match error.kind() {
        ErrorKind::WouldBlock | ErrorKind::TimedOut => TIMED_OUT.to_owned(),
        ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe => {
            "connection closed".to_owned()
        }
        ErrorKind::ConnectionRefused => "connection refused".to_owned(),
        _ => quotable(error.to_string().as_bytes()),
    }
}

fn quotable(text: &[u8]) -> String {
    let plain = |&byte: &u8| if matches!(byte, b' '..=b'~') { char::from(byte) } else { '?' };
    shorten(&text.trim_ascii().iter().map(plain).collect::<String>(), MAX_QUOTED)
}

struct Reply {
    code: u16,
    /// The last line, safe to print.
    line: String,
}

impl Reply {
    fn require_success(self) -> io::Result<()> {
        match self.code {
            200..300 => Ok(()),
            _ => Err(io::Error::other(self.line)),
        }
    }

    /// Reads single bytes, so that nothing that follows the reply to STARTTLS is taken for encrypted data.
    fn read(stream: &mut dyn Read, redactor: &Redactor) -> io::Result<Self> {
        let (mut line, mut byte) = (Vec::new(), [0]);
        for _ in 0..MAX_REPLY {
            stream.read_exact(&mut byte)?;
            if byte != *b"\n" {
                line.extend(byte);
                continue;
            }
            let code = line.get(..3).and_then(|code| str::from_utf8(code).ok()?.parse().ok());
            let quoted = quotable(&redactor.redact(&line));
            match (code, line.get(3)) {
                (Some(200..600), Some(b'-')) => line.clear(),
                (Some(code @ 200..600), None | Some(b' ' | b'\r')) => {
                    return Ok(Self { code, line: quoted });
                }
                _ => return Err(io::Error::other(format!("invalid reply: {quoted}"))),
            }
        }
        Err(io::Error::other("the reply is too long"))
    }
}

struct Client<'a> {
    redactor: &'a Redactor,
    socket: TimedSocket,
    tls: Option<ClientConnection>,
    timeout: Duration,
    end: Instant,
    slowest_reply: Duration,
    rejections: u64,
}

impl<'a> Client<'a> {
    /// Connects, reads the greeting and sends EHLO.
    fn open(target: &ProbeTarget, timeout: Duration, redactor: &'a Redactor) -> io::Result<Self> {
        let (stream, now) = (connect(target, timeout)?, Instant::now());
        let socket = TimedSocket { stream, deadline: now };
        // postscreen sends the first line at once. Whenever its cache has expired, the last one follows seconds later.
        socket.stream.set_read_timeout(Some(timeout))?;
        socket.stream.peek(&mut [0])?;
        let (slowest_reply, end, tls) = (now.elapsed(), now + MAX_SESSION, None);
        let mut client = Self { redactor, socket, tls, timeout, end, slowest_reply, rejections: 0 };
        client.exchange("", timeout.max(MAX_REPLY_TIMEOUT))?.require_success()?;
        client.command(EHLO)?.require_success()?;
        Ok(client)
    }

    /// Accepts any certificate, because a certificate rarely names the IP address, and nothing secret is sent.
    fn start_tls(&mut self, address: IpAddr) -> io::Result<()> {
        self.command("STARTTLS")?.require_success()?;
        let config = ecconfigd_tls::trust_any_for_inspection().map_err(io::Error::other)?;
        let tls = ClientConnection::new(Arc::new(config), address.into());
        self.tls = Some(tls.map_err(io::Error::other)?);
        self.command(EHLO)?.require_success()
    }

    fn check_recipients(
        &mut self,
        target: &ProbeTarget,
        note: &mut dyn FnMut(&ProbeCheck, Option<String>),
    ) {
        let mut sender = None;
        for check in &target.checks {
            let (ProbeCheck::Accept(to) | ProbeCheck::Reject(to)) = check else { continue };
            let sender =
                sender.get_or_insert_with(|| self.envelope("MAIL FROM", target.sender.as_deref()));
            let recipient = matches!(sender, Ok(Reply { code: 200..300, .. }))
                .then(|| self.envelope("RCPT TO", Some(to)));
            match recipient.as_ref().unwrap_or(sender) {
                Ok(reply) => {
                    note(check, (!check.passes_with(reply.code)).then(|| reply.line.clone()))
                }
                // Silence does not tell whether the mail server would relay.
                Err(_) if matches!(check, ProbeCheck::Reject(_)) => {}
                Err(error) => note(check, Some(describe(error))),
            }
        }
        if sender.is_some() {
            let _ = self.command("RSET");
        }
    }

    /// The address is checked again here, because it comes from a server.
    fn envelope(&mut self, verb: &str, address: Option<&str>) -> io::Result<Reply> {
        if !address.is_none_or(is_probe_address) {
            return Err(io::Error::other("invalid email address in the probe stanza"));
        }
        let reply = self.command(&format!("{verb}:<{}>", address.unwrap_or_default()))?;
        self.rejections += u64::from(reply.code >= 400);
        Ok(reply)
    }

    fn command(&mut self, line: &str) -> io::Result<Reply> {
        self.exchange(&format!("{line}\r\n"), self.timeout)
    }

    fn exchange(&mut self, request: &str, timeout: Duration) -> io::Result<Reply> {
        fn ask(
            stream: &mut (impl Read + Write),
            request: &str,
            redactor: &Redactor,
        ) -> io::Result<Reply> {
            stream.write_all(request.as_bytes())?;
            stream.flush()?;
            Reply::read(stream, redactor)
        }
        let start = Instant::now();
        self.socket.deadline = self.end.min(start + timeout);
        let reply = match &mut self.tls {
            Some(tls) => ask(&mut Stream::new(tls, &mut self.socket), request, self.redactor),
            None => ask(&mut self.socket, request, self.redactor),
        };
        match reply {
            Ok(_) => self.slowest_reply = self.slowest_reply.max(start.elapsed()),
            // A late reply would be taken for that of the next command.
            Err(_) => self.hang_up(),
        }
        reply
    }

    /// Ends the session, so that later commands fail without waiting.
    fn hang_up(&mut self) {
        self.end = Instant::now();
        let _ = self.socket.stream.shutdown(std::net::Shutdown::Both);
    }
}

/// A socket with a deadline, which a peer cannot extend by sending slowly.
struct TimedSocket {
    stream: TcpStream,
    deadline: Instant,
}

impl TimedSocket {
    fn remaining(&self) -> io::Result<Option<Duration>> {
        match self.deadline.saturating_duration_since(Instant::now()) {
            Duration::ZERO => Err(ErrorKind::TimedOut.into()),
            time => Ok(Some(time)),
        }
    }
}

impl Read for TimedSocket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.stream.set_read_timeout(self.remaining()?)?;
        self.stream.read(buffer)
    }
}

impl Write for TimedSocket {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        self.stream.set_write_timeout(self.remaining()?)?;
        self.stream.write(buffer)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn connect(target: &ProbeTarget, timeout: Duration) -> io::Result<TcpStream> {
    for address in [target.endpoint.ip()].into_iter().chain(target.source) {
        if !is_own(address)? {
            return Err(io::Error::other(format!("{address} is not an address of this node")));
        }
    }
    let family = if target.endpoint.is_ipv4() { AddressFamily::Inet } else { AddressFamily::Inet6 };
    let stream =
        TcpStream::from(socket::socket(family, SockType::Stream, SockFlag::SOCK_CLOEXEC, None)?);
    if let Some(source) = target.source {
        socket::bind(stream.as_raw_fd(), &SockaddrStorage::from(SocketAddr::new(source, 0)))?;
    }
    // On Linux, this also limits the time to connect.
    stream.set_write_timeout(Some(timeout))?;
    stream.set_nodelay(true)?;
    match socket::connect(stream.as_raw_fd(), &SockaddrStorage::from(target.endpoint)) {
        Ok(()) => Ok(stream),
        Err(Errno::EINPROGRESS) => Err(ErrorKind::TimedOut.into()),
        Err(error) => Err(error.into()),
    }
}

/// False if the endpoint or the source is known not to be an address of this node right now.
pub fn is_local(target: &ProbeTarget) -> bool {
    [target.endpoint.ip()].into_iter().chain(target.source).all(is_own_address)
}

/// False if the address is known not to be one of this node right now.
pub fn is_own_address(address: IpAddr) -> bool {
    is_own(address).unwrap_or(true)
}

fn is_own(address: IpAddr) -> io::Result<bool> {
    let is_same = |own: SockaddrStorage| match address {
        IpAddr::V4(address) => own.as_sockaddr_in().is_some_and(|own| own.ip() == address),
        IpAddr::V6(address) => own.as_sockaddr_in6().is_some_and(|own| own.ip() == address),
    };
    Ok(address.is_loopback() || getifaddrs()?.filter_map(|it| it.address).any(is_same))
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::net::TcpListener;

    use ecconfigd_api::ProbeRules;
    use ecconfigd_fleet::probe::targets;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(10);

    const SECRET: &str = "hunter2 grün and more words";

    fn rules() -> ProbeRules {
        let (accept, reject) = (vec!["in@example.com".into()], vec!["out@example.net".into()]);
        ProbeRules { accept, reject, ..ProbeRules::default() }
    }

    /// Probes a server that sends these replies, one list for each connection. Returns the failures without the
    /// endpoint, and each client's address followed by its commands.
    fn probe(rules: &ProbeRules, sessions: &[&[&str]]) -> (Vec<String>, Vec<String>) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let targets = targets(rules, &[listener.local_addr().unwrap()]);
        let serve = || {
            let mut heard = Vec::new();
            for replies in sessions {
                let (stream, peer) = listener.accept().unwrap();
                heard.push(peer.ip().to_string());
                let mut lines = BufReader::new(&stream).lines();
                for reply in *replies {
                    let _ = (&stream).write_all(format!("{reply}\r\n").as_bytes());
                    heard.extend(lines.next().and_then(Result::ok));
                }
            }
            heard
        };
        thread::scope(|scope| {
            let server = scope.spawn(serve);
            let failures =
                run_round(&targets, TIMEOUT, &Redactor::new(&[SECRET.into()], &[])).failures();
            let failures = failures.iter().map(|line| line.split_once(": ").unwrap().1.to_owned());
            (failures.collect(), server.join().unwrap())
        })
    }

    #[test]
    fn session_comes_from_the_source_and_sends_no_message() {
        let rules = ProbeRules { source: Some([127, 0, 0, 2].into()), ..rules() };
        let replies = ["220 hi", "250-hi\r\n250 SIZE", "250", "250 ok", "454 later", "250", "221"];
        let (failures, heard) = probe(&rules, &[&replies]);
        assert!(failures.is_empty(), "{failures:?}");
        let recipients = ["RCPT TO:<in@example.com>", "RCPT TO:<out@example.net>"];
        let expected = [&["127.0.0.2", EHLO, "MAIL FROM:<>"], &recipients[..], &["RSET", "QUIT"]];
        assert_eq!(heard, expected.concat());
    }

    #[test]
    fn failures_quote_the_reply() {
        let (failures, _) = probe(&rules(), &[&["220", "250", "250", "554 no\x1b", "250 ok"]]);
        let expected = [
            "recipient in@example.com was not accepted: 554 no?",
            "recipient out@example.net was accepted, but must be rejected: 250 ok",
        ];
        assert_eq!(failures, expected);
        let (failures, _) = probe(&rules(), &[&["220", "250", "530 sender"]]);
        assert_eq!(failures, ["recipient in@example.com was not accepted: 530 sender"]);
    }

    #[test]
    fn recipients_are_checked_although_starttls_fails() {
        let rules = ProbeRules { starttls: true, ..rules() };
        let plain = ["220", "250", "250", "250", "250 open"];
        let (failures, _) = probe(&rules, &[&["220", "250", "454 no TLS"], &plain]);
        assert_eq!(failures[0], "STARTTLS failed: 454 no TLS");
        assert!(failures[1].ends_with("250 open"), "{failures:?}");
    }

    /// Runs one round against a server that handles one connection.
    fn round_with(
        rules: &ProbeRules,
        timeout: Duration,
        serve: impl Fn(TcpStream) + Sync,
    ) -> ProbeRound {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let targets = targets(rules, &[listener.local_addr().unwrap()]);
        thread::scope(|scope| {
            scope.spawn(|| serve(listener.accept().unwrap().0));
            run_round(&targets, timeout, &Redactor::default())
        })
    }

    /// Reads one command for each reply.
    fn answer(stream: impl Read + Write, replies: &[&str]) {
        let mut stream = BufReader::new(stream);
        for reply in replies {
            stream.read_line(&mut String::new()).unwrap();
            stream.get_mut().write_all(format!("{reply}\r\n").as_bytes()).unwrap();
        }
    }

    #[test]
    fn recipients_are_checked_and_counted_after_starttls() {
        let directory = tempfile::tempdir().unwrap();
        let (prefix, now) = (directory.path().join("server"), std::time::SystemTime::now());
        let names = ecconfigd_tls::Names::for_machine("mta1.example.com").unwrap();
        let (pair, _) = ecconfigd_tls::ensure(&prefix, &names, now).unwrap();
        let config = ecconfigd_tls::ServerTls::new(pair).unwrap().config();
        let round = round_with(&ProbeRules { starttls: true, ..rules() }, TIMEOUT, |mut stream| {
            stream.write_all(b"220\r\n").unwrap();
            answer(&stream, &["250", "220 ready"]);
            let mut tls = rustls::ServerConnection::new(config.clone()).unwrap();
            answer(Stream::new(&mut tls, &mut stream), &["250", "250", "250", "554", "250", "221"]);
        });
        assert_eq!((round.failures(), round.results.len(), round.rejections), (vec![], 4, 1));
    }

    #[test]
    fn greeting_that_has_begun_may_take_longer() {
        let timeout = Duration::from_millis(500);
        let round = round_with(&ProbeRules::default(), timeout, |mut stream| {
            stream.write_all(b"220-wait\r\n").unwrap();
            thread::sleep(timeout + timeout / 5);
            stream.write_all(b"220\r\n").unwrap();
            answer(stream, &["250", "221"]);
        });
        assert!(round.failures().is_empty(), "{round:?}");
    }

    #[test]
    fn invalid_and_endless_replies_fail_the_greeting() {
        let endless = "220-more\r\n".repeat(MAX_REPLY);
        for (reply, cause) in [
            ("SSH-2.0", "invalid reply: SSH-2.0"),
            ("421 busy", "421 busy"),
            (&endless, "the reply is too long"),
        ] {
            assert_eq!(probe(&rules(), &[&[reply]]).0, [format!("no SMTP service: {cause}")]);
        }
    }

    #[test]
    fn address_from_a_server_cannot_inject_a_command() {
        let rules = ProbeRules { sender: Some("a@b>\r\nDATA".into()), ..rules() };
        let (failures, heard) = probe(&rules, &[&["220", "250", "250", "221"]]);
        assert!(failures[0].contains("invalid email address"), "{failures:?}");
        assert_eq!(heard, ["127.0.0.1", EHLO, "RSET", "QUIT"]);
    }

    #[test]
    fn silent_server_times_out_and_another_host_is_not_contacted() {
        let silent = TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoints = [silent.local_addr().unwrap(), ([203, 0, 113, 9], 25).into()];
        let failures = run_round(
            &targets(&rules(), &endpoints),
            Duration::from_millis(20),
            &Redactor::default(),
        )
        .failures();
        assert!(failures[0].ends_with("timed out"), "{failures:?}");
        assert!(
            failures[1].ends_with("203.0.113.9 is not an address of this node"),
            "{failures:?}"
        );
    }

    #[test]
    fn reply_is_redacted_before_it_is_escaped_and_shortened() {
        let reply = format!("421 {} {SECRET}", "x".repeat(MAX_QUOTED - 20));
        let (failures, _) = probe(&rules(), &[&[&reply]]);
        assert!(failures[0].ends_with("x ********"), "{failures:?}");
    }
}
