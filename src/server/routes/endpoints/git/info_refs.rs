//! `GET NAME/info/refs?service=…`: lists a subcluster's references from memory.

use ecconfigd_control::Error;
use ecconfigd_git::protocol::{Service, Version, advertise, advertise_v2};
use ecconfigd_http::response::{Body, full};
use ecconfigd_policy::access::Action;
use ecconfigd_repository::{BOOT, Subcluster};
use hyper::Response;
use hyper::header::HeaderMap;

use crate::endpoints::git;
use crate::endpoints::url::{ParsedUrl, UrlDetails};

/// The action of the fetch or the push that follows.
pub(crate) fn action(url: &ParsedUrl) -> Action<'_> {
    match url.details {
        UrlDetails::Advertisement(Service::UploadPack) => Action::ReadFiles(url.subcluster()),
        _ => Action::Push(url.subcluster()),
    }
}

/// Lists the references for a fetch or a push.
///
/// # Errors
/// If the subcluster is in CONFLICT.
pub(crate) fn get(
    subcluster: &Subcluster,
    service: Service,
    headers: &HeaderMap,
    sees_running: bool,
) -> Result<Response<Body>, Error> {
    subcluster.check_not_in_conflict()?;
    let body = match (service, git::version(headers)) {
        (Service::UploadPack, Version::V2) => advertise_v2(),
        // Protocol version 2 does not cover pushes, so git's own servers fall back to version 0.
        (service, version) => {
            let version = if version == Version::V1 { Version::V1 } else { Version::V0 };
            // A push needs the old value of the branch, which does not let the client fetch it.
            let sees_running = sees_running || service == Service::ReceivePack;
            advertise(service, version, BOOT, subcluster.snapshot().advertised(sees_running))
        }
    };
    Ok(git::service_response(service, "advertisement", full(body)))
}
