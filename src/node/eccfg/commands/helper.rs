//! `eccfg helper`: both ends of eccfg-helper.socket, through which a node runs its services' commands as root.
//!
//! The request and the response are JSON, and each ends with its direction of the connection.

use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::Duration;

use ecconfigd_agent::{TREE_VARIABLE, known_name, record_write};
use ecconfigd_base::message::Message;
use ecconfigd_services::{
    HelperRequest, MAX_REQUEST, ManagedService, ServiceFiles, Step, read_sources,
};
use ecconfigd_worktree::WorkingCopyLock;

use crate::Error;
use crate::session::Session;

/// The action with which eccfg-helper@.service starts the other end.
pub const SERVE: &str = "serve";
/// A little less than the agent waits for a command.
const TIMEOUT: Duration = Duration::from_secs(118);

/// The output, or the text of the error.
type Response = Result<String, String>;

pub fn run(session: &Session, action: &str, names: Vec<String>) -> Result<(), Error> {
    let step: Step =
        action.parse().map_err(|_| Error::usage(format!("unknown action {action:?}"), []))?;
    let services = ManagedService::select(&session.layout, &names).map_err(Error::Refused)?;
    if services.is_empty() {
        return Err(Error::refused("this node has no services", ["see `eccfg help adopt`"]));
    }
    let mut sources = ServiceFiles::default();
    if step.needs_files() && services.iter().any(ManagedService::has_files) {
        let tree =
            std::env::var_os(TREE_VARIABLE).map_or(session.layout.working_copy(), PathBuf::from);
        let node = known_name(session.agent())?.unwrap_or_default();
        sources = read_sources(&tree, &node, &services).map_err(Error::Refused)?;
    }

    // An update holds the lock, and knows what it loads. Anybody else may load an edit that no scan will find.
    if matches!(step, Step::Install | Step::Reload | Step::Restart)
        && let Ok(paths) = session.paths()
        && let Ok(Some(lock)) = WorkingCopyLock::try_acquire(&paths)
    {
        record_write(&paths, &lock);
    }

    let request = HelperRequest { step, services: names, sources };
    // With `--root`, eccfg keeps the caller's privileges.
    let output = if session.layout.is_system() {
        send(session, &request)?.map_err(|text| Message::decode(&text))
    } else {
        ecconfigd_services::serve(&session.layout, &request)
    };
    session.output.print_bytes(output.map_err(Error::Refused)?.as_bytes())
}

fn send(session: &Session, request: &HelperRequest) -> Result<Response, Error> {
    let path = session.layout.helper_socket();
    let mut stream = UnixStream::connect(&path).map_err(|error| {
        let hint = match error.kind() {
            io::ErrorKind::PermissionDenied => "run this command as root",
            _ => "to enable the helper, run `systemctl enable --now eccfg-helper.socket`",
        };
        Error::refused(
            Message::new(format!("cannot connect to {}", path.display())).because(error),
            [hint],
        )
    })?;
    let mut exchange = || {
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        stream.write_all(&serde_json::to_vec(request)?)?;
        stream.shutdown(Shutdown::Write)?;
        io::Result::Ok(serde_json::from_str(&io::read_to_string(&stream)?)?)
    };
    exchange().map_err(|error| {
        Error::refused(
            Message::new("no result from the helper").because(error),
            ["to see its log, run `journalctl -u 'eccfg-helper@*'`"],
        )
    })
}

/// Serves the connection on standard input and output. The whole request is read first, so that a slow client holds
/// no lock.
pub fn serve(session: &Session) -> Result<(), Error> {
    let read = || {
        let text = io::read_to_string(io::stdin().take(MAX_REQUEST))?;
        io::Result::Ok(serde_json::from_str(&text)?)
    };
    let request = read()
        .map_err(|error| Error::refused(Message::new("invalid request").because(error), []))?;
    let response: Response =
        ecconfigd_services::serve(&session.layout, &request).map_err(|error| error.text());
    // A client that has given up is not worth a log entry.
    let _ = serde_json::to_writer(io::stdout(), &response);
    Ok(())
}
