//! The probe's SMTP client. It connects only to this machine, and has no code that sends DATA.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream};
use std::os::fd::AsRawFd;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use ecconfigd_base::message::shorten;
use ecconfigd_base::time::unix_now;
use ecconfigd_client::Redactor;
use ecconfigd_fleet::probe::{
    CheckOutcome, CheckResult, MAX_REPLY_TIMEOUT, ProbeCheck, ProbeRound, ProbeTarget, Refusal,
    RefusalTopic, TIMED_OUT,
};
use ecconfigd_settings::{is_helo_name, is_probe_address};
use nix::errno::Errno;
use nix::ifaddrs::getifaddrs;
use nix::sys::socket::{self, AddressFamily, SockFlag, SockType, SockaddrStorage};
use nix::unistd::gethostname;
use rustls::{ClientConnection, Stream};

use super::certificate;

/// Maximum size of a reply with all of its lines.
const MAX_REPLY: usize = 8 << 10;
/// Maximum length of a quoted reply.
const MAX_QUOTED: usize = 120;
/// Maximum duration of a connection, however promptly each reply arrives.
const MAX_SESSION: Duration = Duration::from_secs(40);
const NOT_ADVERTISED: &str = "not advertised";
/// A reserved domain that exists in the DNS.
const OUTSIDE_RECIPIENT: &str = "eccfg-probe@example.net";
/// Stands in if the mail server refuses that domain for its null MX record, or cannot look it up. Not every mail server
/// supports an address literal, but none needs the DNS for it.
const OUTSIDE_LITERAL: &str = "eccfg-probe@[192.0.2.1]";
/// Each address costs a session, and a node can have hundreds.
const MAX_RELAY_SOURCES: usize = 4;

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
            round.merge(match thread {
                Ok(thread) => thread.join().unwrap_or_else(|panic| resume_unwind(panic)),
                // A node that cannot start threads is probed one target after the other.
                Err(_) => run(target, timeout, redactor),
            });
        }
    });
    round
}

/// Probes one target. The relay check has a session of its own for each source, until one is denied.
fn run(target: &ProbeTarget, timeout: Duration, redactor: &Redactor) -> ProbeRound {
    let mut session = target.clone();
    session.checks.retain(|check| *check != ProbeCheck::Relay);
    let mut round = run_session(&session, timeout, redactor);
    // More sessions with a mail server that hangs would only delay the revert.
    let is_stuck = round.results.iter().any(CheckResult::has_timed_out);
    if is_stuck || !target.checks.contains(&ProbeCheck::Relay) {
        return round;
    }

    // The default source is usually trusted, so it is accepted even if all outside mail is refused.
    session
        .checks
        .retain(|check| matches!(check, ProbeCheck::Accept(_)) && target.source.is_none());
    // An outside client meets more rules than a trusted one, and a new rule may be slow without being broken.
    let timeout = if session.checks.is_empty() { timeout } else { timeout.max(MAX_REPLY_TIMEOUT) };
    session.checks.push(ProbeCheck::Relay);
    let mut best: Option<CheckResult> = None;
    for source in relay_sources(target) {
        session.source = Some(source);
        let mut attempt = run_session(&session, timeout, redactor);
        let mut results = std::mem::take(&mut attempt.results);
        let result = results.pop_if(|result| result.check == ProbeCheck::Relay);
        note_outside_results(&mut round, &session.checks, &results);
        round.merge(attempt);
        // The source without a reply may be the one that is not trusted, so the others prove nothing.
        let Some(result) = result else { return round };
        let is_denied = result.outcome == CheckOutcome::Passed;
        // The check fails only if every source is accepted.
        best = if result.has_failed() { best.or(Some(result)) } else { Some(result) };
        if is_denied {
            break;
        }
    }
    round.results.extend(best);
    round
}

/// Adds to `round` what the `results` of a session from an untrusted address show. A failure from any address stays.
fn note_outside_results(round: &mut ProbeRound, checks: &[ProbeCheck], results: &[CheckResult]) {
    for check in checks {
        let ProbeCheck::Accept(to) = check else { continue };
        // A refused greeting or EHLO stands in for the replies to the recipients.
        let refused_greeting = results.first().filter(|greeting| greeting.has_failed());
        let result = results.iter().find(|result| result.check == *check).or(refused_greeting);
        let Some(outside) = result.and_then(|result| result.for_outsiders(to)) else { continue };
        match round.results.iter_mut().find(|earlier| earlier.check == outside.check) {
            Some(earlier) if earlier.has_failed() => {}
            Some(earlier) => *earlier = outside,
            None => round.results.push(outside),
        }
    }
}

/// The node's IPv4 addresses that may not be trusted. By default, Postfix trusts those of the interfaces but not
/// 127.0.0.2. With Debian's main.cf or Momentum's sample configuration, it is the other way around.
fn relay_sources(target: &ProbeTarget) -> Vec<IpAddr> {
    let interfaces = getifaddrs().into_iter().flatten();
    let own = interfaces.filter_map(|interface| Some(interface.address?.as_sockaddr_in()?.ip()));
    let mut sources = Vec::from_iter(target.source);
    sources.push(Ipv4Addr::new(127, 0, 0, 2).into());
    sources.extend(own.filter(|address| !address.is_loopback()).map(IpAddr::V4));
    sources.truncate(MAX_RELAY_SOURCES);
    sources
}

/// Runs one session. If the mail server rejects the host name in EHLO, repeats that with the address.
fn run_session(target: &ProbeTarget, timeout: Duration, redactor: &Redactor) -> ProbeRound {
    let run_as =
        |helo| Session { target, helo, timeout, redactor, round: ProbeRound::default() }.run();
    let host_name = gethostname().unwrap_or_default().to_string_lossy().into_owned();
    let name = target.helo.clone().unwrap_or(host_name);
    let mut earlier_rejections = 0;
    // The name is checked again here, because it can come from a server.
    if is_helo_name(&name) {
        let round = run_as(name);
        let is_name_rejected =
            round.results.iter().any(|result| result.refusal.topic == RefusalTopic::Helo);
        // A name that the site has configured is never replaced.
        if target.helo.is_some() || !is_name_rejected {
            return round;
        }
        earlier_rejections = round.rejections;
    }

    // A host without a name in the DNS identifies itself by its address (RFC 5321, section 4.1.4).
    let mut round = run_as(match target.source.unwrap_or(target.endpoint.ip()) {
        IpAddr::V4(address) => format!("[{address}]"),
        IpAddr::V6(address) => format!("[IPv6:{address}]"),
    });
    round.rejections += earlier_rejections;
    round
}

/// The checks of one target.
struct Session<'a> {
    target: &'a ProbeTarget,
    helo: String,
    timeout: Duration,
    redactor: &'a Redactor,
    round: ProbeRound,
}

impl<'a> Session<'a> {
    /// Connects, and runs the checks in the order of an SMTP session. Without a greeting, the others are left out.
    fn run(mut self) -> ProbeRound {
        let client = match self.open() {
            Ok(client) => client,
            Err(error) => {
                let reply = error.get_ref().and_then(|cause| cause.downcast_ref::<Reply>());
                let refusal = reply.map(|reply| reply.refusal).unwrap_or_default();
                self.round.rejections += u64::from(refusal.topic == RefusalTopic::Helo);
                let outcome = CheckOutcome::Failed(describe(&error));
                self.note_reply(ProbeCheck::Greeting, outcome, refusal);
                return self.round;
            }
        };
        self.note(ProbeCheck::Greeting, CheckOutcome::Passed);
        let Some(mut client) = self.check_extensions(client) else { return self.round };
        self.check_recipients(&mut client);
        // The checks are complete, so the reply does not matter.
        let _ = client.command("QUIT");
        self.round.slowest_reply = client.slowest_reply;
        self.round
    }

    fn open(&self) -> io::Result<Client<'a>> {
        Client::open(self.target, &self.helo, self.timeout, self.redactor)
    }

    fn note(&mut self, check: ProbeCheck, outcome: CheckOutcome) {
        self.note_reply(check, outcome, Refusal::default());
    }

    fn note_reply(&mut self, check: ProbeCheck, outcome: CheckOutcome, refusal: Refusal) {
        let endpoint = self.target.endpoint;
        self.round.results.push(CheckResult { endpoint, check, outcome, refusal });
    }

    /// Records that an extension is not advertised, if the target requires it.
    fn fail_if_required(&mut self, check: ProbeCheck) {
        if self.target.checks.contains(&check) {
            self.note(check, CheckOutcome::Failed(NOT_ADVERTISED.to_owned()));
        }
    }

    /// Checks STARTTLS, the certificate and AUTH. Returns the connection for the recipients.
    fn check_extensions(&mut self, mut client: Client<'a>) -> Option<Client<'a>> {
        // Read first, because STARTTLS replaces the list of extensions.
        let has_plain_auth = client.offers("AUTH");
        if client.tls.is_some() || !client.offers("STARTTLS") {
            self.fail_if_required(ProbeCheck::StartTls);
        } else if let Err(error) = client.start_tls(self.target.endpoint.ip()) {
            self.note_failed_starttls(&error);
            // The recipients are separate checks, and a failed handshake leaves the connection unusable.
            client.hang_up();
            return self.open().ok();
        } else {
            self.note(ProbeCheck::StartTls, CheckOutcome::Passed);
        }
        self.check_certificate(&client);
        if has_plain_auth || client.offers("AUTH") {
            self.note(ProbeCheck::Auth, CheckOutcome::Passed);
        } else {
            self.fail_if_required(ProbeCheck::Auth);
        }
        Some(client)
    }

    /// Records a failed STARTTLS. An error of the TLS library counts as "not tested" unless the target requires
    /// STARTTLS.
    fn note_failed_starttls(&mut self, error: &io::Error) {
        self.round.rejections += 1;
        // Other clients may support a protocol version or a key that this one does not.
        let is_own_limit = error.get_ref().is_some_and(|cause| cause.is::<rustls::Error>());
        let outcome = if is_own_limit && !self.target.checks.contains(&ProbeCheck::StartTls) {
            CheckOutcome::NotTested(describe(error))
        } else {
            CheckOutcome::Failed(describe(error))
        };
        self.note(ProbeCheck::StartTls, outcome);
    }

    /// On an encrypted connection, checks the certificate, and keeps it for comparison with later rounds.
    fn check_certificate(&mut self, client: &Client<'_>) {
        let Some(tls) = &client.tls else { return };
        let Some(certificate) = tls.peer_certificates().and_then(certificate::describe) else {
            return self
                .note(ProbeCheck::Certificate, CheckOutcome::Failed("it is malformed".to_owned()));
        };
        let outcome = match certificate.defect(self.target.certificate.as_ref(), unix_now()) {
            Some(defect) => CheckOutcome::Failed(quotable(defect.as_bytes())),
            None => CheckOutcome::Passed,
        };
        self.note(ProbeCheck::Certificate, outcome);
        self.round.certificates.insert(self.target.endpoint, certificate);
    }

    /// Sends RCPT TO for each address that the mail server must accept or reject, and records whether it does.
    fn check_recipients(&mut self, client: &mut Client<'_>) {
        // All recipients share one MAIL FROM. If that fails, its reply stands in for theirs.
        let mut sender_reply = None;
        for check in &self.target.checks {
            let to = match check {
                ProbeCheck::Accept(to) | ProbeCheck::Reject(to) => to,
                ProbeCheck::Relay => OUTSIDE_RECIPIENT,
                _ => continue,
            };
            let sender_reply = sender_reply.get_or_insert_with(|| {
                client.send_address("MAIL FROM", self.target.sender.as_deref())
            });
            let is_sender_accepted = matches!(sender_reply, Ok(Reply { code: 200..300, .. }));
            let reply = if is_sender_accepted {
                &client.send_address("RCPT TO", Some(to)).and_then(|reply| {
                    if *check == ProbeCheck::Relay && reply.refusal.topic == RefusalTopic::Domain {
                        return client.send_address("RCPT TO", Some(OUTSIDE_LITERAL));
                    }
                    Ok(reply)
                })
            } else {
                &*sender_reply
            };
            match reply {
                Ok(reply) => {
                    let outcome =
                        check.outcome(reply.code, &reply.line, reply.refusal, is_sender_accepted);
                    self.note_reply(check.clone(), outcome, reply.refusal);
                }
                // Silence does not tell whether the mail server would relay.
                Err(_) if check.expects_rejection() => {}
                Err(error) => self.note(check.clone(), CheckOutcome::Failed(describe(error))),
            }
        }
        if sender_reply.is_some() {
            let _ = client.command("RSET");
        }
        self.round.rejections += client.rejections;
    }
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

#[derive(Debug, thiserror::Error)]
#[error("{line}")]
struct Reply {
    code: u16,
    /// The first line with that code, safe to print. Further lines are usually a footer.
    line: String,
    refusal: Refusal,
    /// The first word of each line but the first, in upper case. After EHLO, these are the extensions.
    keywords: Vec<Vec<u8>>,
}

impl Reply {
    fn require_success(self) -> io::Result<Self> {
        match self.code {
            200..300 => Ok(self),
            _ => Err(io::Error::other(self)),
        }
    }

    /// Reads single bytes, so that nothing that follows the reply to STARTTLS is taken for encrypted data.
    fn read(stream: &mut dyn Read, helo: &str, redactor: &Redactor) -> io::Result<Self> {
        let mut lines = Vec::new();
        let mut line = Vec::new();
        let mut byte = [0];
        for _ in 0..MAX_REPLY {
            stream.read_exact(&mut byte)?;
            if byte != *b"\n" {
                line.extend(byte);
                continue;
            }
            // Three digits, a hyphen if more lines follow or else a space, and the text (RFC 5321, section 4.2).
            let code = line.get(..3).and_then(|code| str::from_utf8(code).ok()?.parse().ok());
            match (code, line.get(3)) {
                (Some(200..600), Some(b'-')) => {
                    line[3] = b' ';
                    lines.push(std::mem::take(&mut line));
                }
                (Some(code @ 200..600), None | Some(b' ' | b'\r')) => {
                    // The greeting of postscreen begins with another code.
                    lines.retain(|earlier: &Vec<u8>| earlier[..3] == line[..3]);
                    lines.push(line);
                    return Ok(Self::of_lines(code, &lines, helo, redactor));
                }
                _ => {
                    let quoted = quotable(&redactor.redact(&line));
                    return Err(io::Error::other(format!("invalid reply: {quoted}")));
                }
            }
        }
        Err(io::Error::other("the reply is too long"))
    }

    fn of_lines(code: u16, lines: &[Vec<u8>], helo: &str, redactor: &Redactor) -> Self {
        let texts = Vec::from_iter(lines.iter().map(|line| line.get(4..).unwrap_or_default()));
        let keywords =
            texts[1..].iter().filter_map(|text| text.split(|byte| b" =\r".contains(byte)).next());
        Self {
            code,
            line: quotable(&redactor.redact(&lines[0])),
            refusal: Refusal::of(code, &String::from_utf8_lossy(&texts.join(&b'\n')), helo),
            keywords: keywords.map(<[u8]>::to_ascii_uppercase).collect(),
        }
    }
}

struct Client<'a> {
    redactor: &'a Redactor,
    helo: String,
    socket: TimedSocket,
    tls: Option<ClientConnection>,
    /// From the last reply to EHLO.
    extensions: Vec<Vec<u8>>,
    timeout: Duration,
    /// The deadline of the entire session.
    end: Instant,
    slowest_reply: Duration,
    rejections: u64,
}

impl<'a> Client<'a> {
    /// Connects, reads the greeting and sends EHLO.
    fn open(
        target: &ProbeTarget,
        helo: &str,
        timeout: Duration,
        redactor: &'a Redactor,
    ) -> io::Result<Self> {
        let stream = connect(target, timeout)?;
        let now = Instant::now();
        let mut tls = None;
        let mut greeting_timeout = timeout;
        if target.is_tls {
            tls = Some(tls_connection(target.endpoint.ip())?);
        } else {
            // postscreen sends the first line at once. Whenever its cache has expired, the last one follows seconds later.
            stream.set_read_timeout(Some(timeout))?;
            stream.peek(&mut [0])?;
            greeting_timeout = timeout.max(MAX_REPLY_TIMEOUT);
        }
        let mut client = Self {
            redactor,
            helo: helo.to_owned(),
            socket: TimedSocket { stream, deadline: now },
            tls,
            extensions: Vec::new(),
            timeout,
            end: now + MAX_SESSION,
            slowest_reply: now.elapsed(),
            rejections: 0,
        };

        // The greeting is a reply without a request.
        client.exchange("", greeting_timeout)?.require_success()?;
        client.send_ehlo()?;
        Ok(client)
    }

    fn send_ehlo(&mut self) -> io::Result<()> {
        self.extensions = self.command(&format!("EHLO {}", self.helo))?.require_success()?.keywords;
        Ok(())
    }

    fn offers(&self, extension: &str) -> bool {
        self.extensions.iter().any(|offered| offered == extension.as_bytes())
    }

    fn start_tls(&mut self, address: IpAddr) -> io::Result<()> {
        self.command("STARTTLS")?.require_success()?;
        self.tls = Some(tls_connection(address)?);
        self.send_ehlo()
    }

    /// Sends `MAIL FROM` or `RCPT TO`, with `<>` for `None`. The address is checked again here, because it comes
    /// from a server.
    fn send_address(&mut self, verb: &str, address: Option<&str>) -> io::Result<Reply> {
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

    /// Sends `request` and reads one reply, within `timeout` and the deadline of the session. An error ends the
    /// session.
    fn exchange(&mut self, request: &str, timeout: Duration) -> io::Result<Reply> {
        fn ask(
            stream: &mut (impl Read + Write),
            request: &str,
            helo: &str,
            redactor: &Redactor,
        ) -> io::Result<Reply> {
            stream.write_all(request.as_bytes())?;
            stream.flush()?;
            Reply::read(stream, helo, redactor)
        }
        let start = Instant::now();
        self.socket.deadline = self.end.min(start + timeout);
        let reply = match &mut self.tls {
            Some(tls) => {
                ask(&mut Stream::new(tls, &mut self.socket), request, &self.helo, self.redactor)
            }
            None => ask(&mut self.socket, request, &self.helo, self.redactor),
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

/// Accepts any certificate, because that is a separate check, and nothing secret is sent.
fn tls_connection(address: IpAddr) -> io::Result<ClientConnection> {
    let config = ecconfigd_tls::trust_any_for_inspection().map_err(io::Error::other)?;
    ClientConnection::new(Arc::new(config), address.into()).map_err(io::Error::other)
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

/// Connects to the target from its source address. The socket is set up by hand, because [`TcpStream`] cannot bind
/// before it connects.
fn connect(target: &ProbeTarget, timeout: Duration) -> io::Result<TcpStream> {
    // The endpoints come from a server, which must not be able to point the node at another machine.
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
    Ok(address.is_loopback()
        || getifaddrs()?.filter_map(|interface| interface.address).any(is_same))
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::net::TcpListener;

    use ecconfigd_api::ProbeRules;
    use ecconfigd_fleet::probe::ProbeBaseline;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(10);

    const SECRET: &str = "hunter2 grün and more words";

    fn rules() -> ProbeRules {
        let accept = vec!["in@example.com".into()];
        let reject = vec!["out@example.net".into()];
        ProbeRules {
            accept,
            reject,
            helo: Some("probe.example.com".into()),
            ..ProbeRules::default()
        }
    }

    const EHLO: &str = "EHLO probe.example.com";

    fn targets(rules: &ProbeRules, endpoints: &[SocketAddr]) -> Vec<ProbeTarget> {
        let rules = ProbeRules { endpoints: endpoints.to_vec(), ..rules.clone() };
        let mut targets = ecconfigd_fleet::probe::targets(&rules, &[]);
        for target in &mut targets {
            target.checks.retain(|check| *check != ProbeCheck::Relay);
        }
        targets
    }

    fn problems(round: &ProbeRound) -> Vec<String> {
        round.problems().map(ToString::to_string).collect()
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
                problems(&run_round(&targets, TIMEOUT, &Redactor::new(&[SECRET.into()], &[])));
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
        let expected = [
            "recipient in@example.com was not accepted: 530 sender",
            "relaying to out@example.net not tested: 530 sender",
        ];
        assert_eq!(failures, expected);
    }

    #[test]
    fn rejected_host_name_is_replaced_by_the_address_unless_the_stanza_sets_a_name() {
        let rejection = "450 Helo command rejected";
        let rejecting = ["220", "250", "250", rejection, rejection, "250", "221"];
        let (failures, _) = probe(&rules(), &[&rejecting]);
        assert!(failures[1].starts_with("relaying to out@example.net not tested"), "{failures:?}");

        let relaying = ["220", "250", "250", "250", "250 open", "250", "221"];
        let (failures, heard) =
            probe(&ProbeRules { helo: None, ..rules() }, &[&rejecting, &relaying]);
        assert_eq!(heard[1], format!("EHLO {}", gethostname().unwrap().display()));
        assert_eq!(heard[8], "EHLO [127.0.0.1]");
        assert!(failures[0].ends_with("must be rejected: 250 open"), "{failures:?}");
    }

    #[test]
    fn reason_before_a_footer_is_read_and_quoted() {
        let refusal = "504-5.5.2 <relay1>: Helo command rejected\r\n504 5.5.2 Ask the relay team.";
        let refusing = ["220", "250", "250", "250", refusal, "250", "221"];
        let (failures, _) = probe(&rules(), &[&refusing]);
        let expected = "not tested: 504 5.5.2 <relay1>: Helo command rejected (to use another";
        assert!(failures[0].contains(expected), "{failures:?}");

        let (failures, _) = probe(&rules(), &[&["220-wait\r\n521 blocked"]]);
        assert_eq!(failures, ["no SMTP service: 521 blocked"]);
    }

    #[test]
    fn recipients_are_checked_although_starttls_fails() {
        let plain = ["220", "250", "250", "250", "250 open"];
        let (failures, _) =
            probe(&rules(), &[&["220", "250-hi\r\n250 starttls", "454 no TLS"], &plain]);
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
        let prefix = directory.path().join("server");
        let now = std::time::SystemTime::now();
        let names = ecconfigd_tls::Names::for_machine("mta1.example.com").unwrap();
        let (pair, _) = ecconfigd_tls::ensure(&prefix, &names, now).unwrap();
        let config = ecconfigd_tls::ServerTls::new(pair).unwrap().config();
        let round = round_with(&rules(), TIMEOUT, |mut stream| {
            stream.write_all(b"220\r\n").unwrap();
            answer(&stream, &["250-hi\r\n250 STARTTLS", "220 ready"]);
            let mut tls = rustls::ServerConnection::new(config.clone()).unwrap();
            answer(
                Stream::new(&mut tls, &mut stream),
                &["250-hi\r\n250 AUTH PLAIN", "250", "250", "554", "250", "221"],
            );
        });
        assert_eq!((problems(&round), round.rejections), (vec![], 1));
        let checks = Vec::from_iter(round.results.iter().map(|result| result.check.clone()));
        assert_eq!(checks[1..4], [ProbeCheck::StartTls, ProbeCheck::Certificate, ProbeCheck::Auth]);
        let certificate = round.certificates.values().next().unwrap();
        assert!(
            certificate.is_self_signed && certificate.names.contains(&"mta1.example.com".into())
        );
    }

    #[test]
    fn relay_check_fails_only_if_every_source_is_accepted() {
        // The second of the sources gets `reply`, and all others are trusted.
        let outcome = |reply: &'static str| {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let rules = ProbeRules { source: Some([127, 0, 0, 1].into()), ..rules() };
            let mut targets = targets(&rules, &[listener.local_addr().unwrap()]);
            targets[0].checks = vec![ProbeCheck::Relay];
            thread::spawn(move || {
                while let Ok((mut stream, peer)) = listener.accept() {
                    let reply = if peer.ip().to_string() == "127.0.0.2" { reply } else { "250" };
                    let _ = write!(stream, "220\r\n250\r\n250\r\n{reply}\r\n250\r\n221\r\n");
                    let _ = stream.read_to_end(&mut Vec::new());
                }
            });
            let results = run_round(&targets, TIMEOUT, &Redactor::default()).results;
            results.into_iter().find(|result| result.check == ProbeCheck::Relay)
        };
        let outcome = |reply| outcome(reply).map(|result| result.outcome);
        assert_eq!(outcome("550 relaying denied"), Some(CheckOutcome::Passed));
        assert_eq!(outcome("450 later"), Some(CheckOutcome::NotTested("450 later".into())));
        assert_eq!(outcome("250"), Some(CheckOutcome::Failed("250".into())));
        assert_eq!(outcome("nonsense"), None);
        // A rule about the recipient's domain hides neither an open relay nor a closed one.
        let open = outcome("556 5.1.10 null MX\r\n250");
        assert_eq!(open, Some(CheckOutcome::Failed("250".into())));
        let closed = outcome("450 4.1.2 Domain not found\r\n550 relaying denied");
        assert_eq!(closed, Some(CheckOutcome::Passed));
    }

    #[test]
    fn recipient_fails_if_outside_clients_are_refused_early_or_late() {
        let timeout = Duration::from_secs(1);
        // Outside clients get `first` at once, and `rest` after the timeout.
        let problems_with = |first: &'static str, rest: &'static str| {
            let listener = TcpListener::bind("127.0.0.1:0").unwrap();
            let rules = ProbeRules { reject: Vec::new(), ..rules() };
            let mut targets = targets(&rules, &[listener.local_addr().unwrap()]);
            targets[0].checks.push(ProbeCheck::Relay);
            let serve = move |mut stream: TcpStream, peer: SocketAddr| {
                if peer.ip() == Ipv4Addr::LOCALHOST {
                    stream.write_all(b"220\r\n250\r\n250\r\n250\r\n250\r\n221\r\n")?;
                } else {
                    stream.write_all(first.as_bytes())?;
                    thread::sleep(timeout * 2);
                    write!(stream, "{rest}550 relaying denied\r\n250\r\n221\r\n")?;
                }
                stream.read_to_end(&mut Vec::new())
            };
            thread::spawn(move || {
                while let Ok((stream, peer)) = listener.accept() {
                    thread::spawn(move || serve(stream, peer));
                }
            });
            let round = run_round(&targets, timeout, &Redactor::default());
            let baseline = ProbeBaseline::new(&rules, targets, &round);
            assert!(
                baseline.targets[0].checks.contains(&ProbeCheck::Accept(rules.accept[0].clone()))
            );
            problems(&round).concat()
        };
        let before_rcpt = "220\r\n250\r\n250\r\n";
        assert_eq!(problems_with(before_rcpt, "250\r\n"), "");
        assert!(
            problems_with(before_rcpt, "451 4.3.5 late\r\n").ends_with("outside: 451 4.3.5 late")
        );
        assert!(problems_with("451 4.3.5 early\r\n", "").ends_with("outside: 451 4.3.5 early"));
        assert!(problems_with("", "451 4.3.5 both\r\n").ends_with("outside: 451 4.3.5 both"));
        assert_eq!(problems_with("450 4.7.25 no host name\r\n", ""), "");
    }

    #[test]
    fn rejected_ehlo_is_counted() {
        let round = round_with(&rules(), TIMEOUT, |mut stream| {
            stream.write_all(b"220\r\n").unwrap();
            answer(stream, &["504 Helo command rejected"]);
        });
        assert_eq!(round.rejections, 1);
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
        assert!(problems(&round).is_empty(), "{round:?}");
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
        let round = run_round(
            &targets(&rules(), &endpoints),
            Duration::from_millis(20),
            &Redactor::default(),
        );
        let failures = problems(&round);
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
