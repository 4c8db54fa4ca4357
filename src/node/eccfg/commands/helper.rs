//! `eccfg helper`: runs an action as root through eccfg-helper.socket. `packaging/run-helper` is the other end.

use std::io::{self, ErrorKind, IsTerminal, Read, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use ecconfigd_base::message::Message;

use crate::Error;
use crate::session::Session;

/// Longer than the other end lets the helper run, so that its result arrives.
const TIMEOUT: Duration = Duration::from_secs(118);
/// More than the other end sends.
const MAX_RESPONSE: u64 = 1 << 20;

pub fn run(session: &Session, action: &str) -> Result<(), Error> {
    if action.contains('\n') {
        return Err(Error::refused(format!("invalid action {action:?}"), []));
    }
    let path = session.layout.helper_socket();
    let stream = UnixStream::connect(&path).map_err(|error| {
        Error::refused(
            format!("cannot connect to {}: {error}", path.display()),
            ["to enable the helper, run `systemctl enable --now eccfg-helper.socket`"],
        )
    })?;
    let result = if io::stdin().is_terminal() {
        exchange(stream, action, io::empty())
    } else {
        exchange(stream, action, io::stdin().lock())
    };
    let (status, output) = result.map_err(|error| {
        Error::refused(
            format!("no result from the helper: {error}"),
            ["to see its log, run `journalctl -u 'eccfg-helper@*'`"],
        )
    })?;
    if status == 0 {
        return session.output.print_bytes(&output);
    }
    let summary = format!("helper action {action:?} exited with status {status}");
    Err(Error::Refused(Message::new(summary).quote([String::from_utf8_lossy(&output)])))
}

/// Sends the request, and returns the helper's exit status and output.
fn exchange(mut stream: UnixStream, action: &str, input: impl Read) -> io::Result<(u8, Vec<u8>)> {
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    // If the other end rejects the request before it has read all of it, its response gives the reason.
    let unless_closed = |result: io::Result<()>| match result {
        Err(error)
            if matches!(error.kind(), ErrorKind::BrokenPipe | ErrorKind::ConnectionReset) =>
        {
            Ok(())
        }
        result => result,
    };
    let mut request = action.as_bytes().chain(&b"\n"[..]).chain(input);
    unless_closed(io::copy(&mut request, &mut stream).and_then(|_| stream.flush()))?;
    stream.shutdown(Shutdown::Write)?;
    let mut response = Vec::new();
    unless_closed(stream.take(MAX_RESPONSE).read_to_end(&mut response).map(drop))?;
    let parsed = response.iter().position(|&byte| byte == b'\n').and_then(|end| {
        let status = str::from_utf8(&response[..end]).ok()?.parse().ok()?;
        Some((status, response[end + 1..].to_vec()))
    });
    parsed.ok_or_else(|| io::Error::other("the connection was closed without an exit status"))
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    fn result_of(response: &'static str) -> io::Result<(u8, Vec<u8>)> {
        let (client, mut server) = UnixStream::pair().unwrap();
        let server = thread::spawn(move || {
            assert_eq!(io::read_to_string(&server).unwrap(), "reload\ninput");
            server.write_all(response.as_bytes()).unwrap();
        });
        let result = exchange(client, "reload", &b"input"[..]);
        server.join().unwrap();
        result
    }

    #[test]
    fn status_comes_from_the_first_line_only() {
        assert_eq!(result_of("0\n").unwrap(), (0, Vec::new()));
        assert_eq!(result_of("3\n0\nfailed\n").unwrap(), (3, b"0\nfailed\n".to_vec()));
    }

    #[test]
    fn response_without_a_status_is_a_failure() {
        for response in ["", "0", "\n", "ok\n0\n"] {
            assert!(result_of(response).is_err(), "{response:?}");
        }
    }

    #[test]
    fn early_rejection_is_not_hidden_by_the_failed_write() {
        let (client, mut server) = UnixStream::pair().unwrap();
        server.write_all(b"126\ntoo large\n").unwrap();
        drop(server);
        let result = exchange(client, "check", io::repeat(b'x'));
        assert_eq!(result.unwrap(), (126, b"too large\n".to_vec()));
    }
}
