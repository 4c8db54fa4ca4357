//! The routes. `table` defines them, `url` finds the one for a URL, and `dispatch` authorizes a request and calls its
//! handler. The other modules are the handlers.

mod accounts;
mod audit;
mod changes;
pub(crate) mod dispatch;
pub(crate) mod files;
mod git;
pub(crate) mod health;
pub(crate) mod members;
pub(crate) mod node_keys;
mod nodes;
mod saved_files;
mod search;
pub(crate) mod subclusters;
mod table;
#[cfg(test)]
mod tests;
mod tokens;
pub(crate) mod url;

use std::pin::Pin;
use std::sync::Arc;

use ecconfigd_control::{App, Error};
use ecconfigd_http::response::{Body, JSON, full, new_response};
use ecconfigd_policy::access::Action;
use ecconfigd_repository::Subcluster;
use hyper::{Method, Response, StatusCode};

use self::dispatch::Call;
use self::url::{ParsedUrl, UrlKind};

/// The OpenAPI document, which `tests/openapi.rs` generates from the table.
const OPENAPI: &str = include_str!("../../../../docs/openapi.json");

/// A path, and what each method does with it.
struct Route {
    /// `{name}` matches up to the next slash. `{*name}` also matches slashes, and only plain text can follow it. A path
    /// has at most one placeholder besides `{subcluster}`.
    path: &'static str,
    kind: UrlKind,
    /// Whether a request with an unsafe method first waits for every acknowledged change, so that it does not decide from
    /// an outdated state. A push need not, because it names the old value of everything that it changes. Nor need a POST
    /// that polls, fetches or reads secrets.
    catches_up: bool,
    /// Whether a witness serves GET requests for this path.
    on_witness: bool,
    /// In the order of the `Allow` header.
    operations: &'static [Operation],
}

impl Route {
    const DEFAULT: Self = Self {
        path: "",
        kind: UrlKind::Plain,
        catches_up: true,
        on_witness: false,
        operations: &[],
    };

    /// The operation for a method, or [`Error::BadMethod`].
    fn operation(&self, method: &Method) -> Result<&'static Operation, Error> {
        let found = self.operations.iter().find(|operation| operation.method.includes(method));
        found.ok_or_else(|| Error::BadMethod(self.allow_header()))
    }

    fn allow_header(&self) -> String {
        let mut names = Vec::new();
        for operation in self.operations {
            names.push(operation.method.name());
            if operation.method == Methods::Get {
                names.push("HEAD");
            }
        }
        names.join(", ")
    }

    fn is_in_repository(&self) -> bool {
        self.path.starts_with("/config/{subcluster}")
    }
}

/// What one method of a route does.
struct Operation {
    method: Methods,
    /// What the caller must be authorized for. A handler authorizes a second action if the body or the cluster's state
    /// calls for one.
    action: fn(&ParsedUrl) -> Action<'_>,
    handler: RouteHandler,
    /// Only tests have this, which keeps the code for the schemas out of the program.
    #[cfg(test)]
    openapi: fn(tests::openapi::OpenApiEntry<'_>) -> tests::openapi::OpenApiEntry<'_>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Methods {
    /// GET and HEAD.
    Get,
    Post,
    Put,
    Delete,
    /// Every method. It is documented as GET.
    Any,
}

impl Methods {
    fn includes(self, method: &Method) -> bool {
        match self {
            Self::Get => matches!(*method, Method::GET | Method::HEAD),
            Self::Post => method == Method::POST,
            Self::Put => method == Method::PUT,
            Self::Delete => method == Method::DELETE,
            Self::Any => true,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Get | Self::Any => "GET",
            Self::Post => "POST",
            Self::Put => "PUT",
            Self::Delete => "DELETE",
        }
    }
}

pub(crate) type HandlerResult = Result<Response<Body>, Error>;
type HandlerFuture<'a> = Pin<Box<dyn Future<Output = HandlerResult> + Send + 'a>>;

/// What responds to an authorized request. A poll, a cached file and an advertisement come from memory, and have
/// variants of their own so that they allocate no future.
#[derive(Clone, Copy)]
pub(crate) enum RouteHandler {
    /// The usual kind. Unboxed, its future would add to the memory of every waiting node.
    Boxed(fn(Call<'_>) -> HandlerFuture<'_>),
    /// Like `Boxed`, and also gets the repository that the URL names.
    Repository(fn(Call<'_>, Arc<Subcluster>) -> HandlerFuture<'_>),
    /// Needs no caller.
    Health(fn(&App) -> Response<Body>),
    /// `metrics::get`, which needs no caller.
    Metrics,
    /// `StatusQuery::handle`, for [`UrlKind::Poll`].
    Poll,
    /// `files::get`, for [`UrlKind::File`].
    File,
    /// `info_refs::get`, for [`UrlKind::Advertisement`].
    Advertisement,
}

async fn openapi_document(_: Call<'_>) -> HandlerResult {
    Ok(new_response(StatusCode::OK, JSON, full(OPENAPI)))
}
