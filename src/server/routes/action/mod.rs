//! The action that each request needs authorization for. `service` dispatches only requests that have one.
//!
//! No match for an action has a wildcard, so a new route does not compile until it has an action.

use ecconfigd_control::Error;
use ecconfigd_git::protocol::Service;
use ecconfigd_policy::access::Action;
use hyper::Method;

use super::subclusters::{SubclusterResource, SubclustersRoute};
use super::tokens::TokensRoute;
use super::{PublicRoute, Resource, Route, saved_files};

#[cfg(test)]
mod tests;

impl PublicRoute {
    pub(crate) fn action(&self) -> Action<'static> {
        match self {
            Self::Live | Self::Ready => Action::ReadPublic,
            Self::Metrics => Action::ReadMetrics,
        }
    }
}

impl Route {
    /// The subclusters that the URL names. The caller needs [`Action::SeeSubcluster`] for each.
    pub(crate) fn subclusters(&self) -> &[String] {
        match self {
            Self::Subcluster { name, .. } | Self::Subclusters(SubclustersRoute::One(name, _)) => {
                std::slice::from_ref(name)
            }
            Self::Subclusters(SubclustersRoute::Status(query)) => &query.names,
            Self::Changes(query) => query.subcluster.as_slice(),
            Self::Search(query) => query.subcluster.as_slice(),
            Self::Nodes(query) => query.subcluster.as_slice(),
            _ => &[],
        }
    }

    /// Whether the server decides what to change by reading its state, which must therefore be current. A push is not such a
    /// request, because it names the old value of everything that it changes.
    pub(crate) fn needs_current_state(&self, method: &Method) -> bool {
        match self {
            Self::Subcluster { .. }
            | Self::Subclusters(
                SubclustersRoute::Status(_) | SubclustersRoute::One(_, SubclusterResource::Secrets),
            ) => false,
            _ => !method.is_safe() && self.action(method).is_ok(),
        }
    }

    /// The action that every request with this method needs. A handler authorizes a second action if the body or the
    /// cluster's state calls for one.
    ///
    /// # Errors
    /// [`Error::BadMethod`] if the route does not support the method.
    pub(crate) fn action(&self, method: &Method) -> Result<Action<'_>, Error> {
        let get = |action| only("GET, HEAD", method, action);
        match self {
            Self::ToList => Ok(Action::ReadStatus),
            Self::List | Self::Nodes(_) | Self::NodeKeys => get(Action::ReadStatus),
            Self::Changes(query) => {
                get(query.subcluster.as_deref().map_or(Action::ReadStatus, Action::ReadFiles))
            }
            Self::Search(query) => {
                get(query.subcluster.as_deref().map_or(Action::ReadStatus, Action::ReadFiles))
            }
            Self::Audit => get(Action::ReadAudit),
            Self::OpenApi => get(Action::ReadStatus),
            Self::Metrics => get(Action::ReadMetrics),
            Self::Password => only("PUT", method, Action::ChangePassword),
            Self::Accounts => match *method {
                Method::GET | Method::HEAD => Ok(Action::ReadAccounts),
                _ => only("GET, HEAD, POST", method, Action::ManageAccounts),
            },
            Self::Account(_) => only("DELETE", method, Action::ManageAccounts),
            Self::AccountImpact(_) => get(Action::ManageAccounts),
            Self::AccountRole(_) | Self::AccountPassword(_) => {
                only("PUT", method, Action::ManageAccounts)
            }
            Self::Node(_) => only("DELETE", method, Action::RemoveNode),
            Self::NodeKey(wanted) => match *method {
                Method::PUT => Ok(Action::RegisterNode(wanted.own_subcluster())),
                _ => only("PUT, DELETE", method, Action::RemoveNode),
            },
            Self::Members => match *method {
                Method::GET | Method::HEAD => Ok(Action::ReadStatus),
                _ => only("GET, HEAD, POST", method, Action::ChangeMembers),
            },
            Self::Tokens(TokensRoute::List) => match *method {
                Method::POST => Ok(Action::ChangeOwnTokens),
                _ => only("GET, HEAD, POST", method, Action::ReadOwnTokens),
            },
            Self::Tokens(TokensRoute::One(_)) => {
                only("GET, HEAD, DELETE", method, Action::ReadOwnTokens)
            }
            Self::Tokens(TokensRoute::Impact(_)) => get(Action::ReadOwnTokens),
            Self::Tokens(TokensRoute::JoinList) => {
                only("GET, HEAD, POST", method, Action::ManageJoinTokens)
            }
            Self::Tokens(TokensRoute::JoinOf(_)) => {
                only("DELETE", method, Action::ManageJoinTokens)
            }
            Self::Member(_) => only("DELETE", method, Action::ChangeMembers),
            Self::Subclusters(SubclustersRoute::Status(_)) => {
                only("GET, HEAD, POST", method, Action::ReadStatus)
            }
            Self::Subclusters(SubclustersRoute::One(name, resource)) => {
                of_subcluster(name, resource, method)
            }
            Self::Subcluster { name, resource } => of_repository(name, resource, method),
        }
    }
}

fn of_subcluster<'a>(
    name: &'a str,
    resource: &SubclusterResource,
    method: &Method,
) -> Result<Action<'a>, Error> {
    let get = |action| only("GET, HEAD", method, action);
    match resource {
        SubclusterResource::Status => match *method {
            Method::GET | Method::HEAD => Ok(Action::ReadStatus),
            Method::PUT => Ok(Action::CreateSubcluster),
            _ => only("GET, HEAD, PUT, DELETE", method, Action::DeleteSubcluster),
        },
        SubclusterResource::WithoutTemplates
        | SubclusterResource::Empty
        | SubclusterResource::Undelete => only("PUT", method, Action::CreateSubcluster),
        SubclusterResource::Copy => only("POST", method, Action::Commit),
        SubclusterResource::Commits => only("POST", method, Action::Commit),
        SubclusterResource::Selection => get(Action::ReadFiles(name)),
        SubclusterResource::Conflict | SubclusterResource::Override => match *method {
            Method::PUT => Ok(Action::SetOverride),
            _ => only("PUT, DELETE", method, Action::ClearOverride(name)),
        },
        SubclusterResource::Leader
        | SubclusterResource::Followers
        | SubclusterResource::Proposals => get(Action::ReadStatus),
        SubclusterResource::Rollout => match *method {
            Method::GET | Method::HEAD => Ok(Action::ReadFiles(name)),
            _ => only("GET, HEAD, POST", method, Action::StopRollout),
        },
        SubclusterResource::SecretKeys => match *method {
            // The list names files that need an old key.
            Method::GET | Method::HEAD => Ok(Action::ReadFiles(name)),
            _ => only("GET, HEAD, POST", method, Action::ChangeSecretKeys(name)),
        },
        SubclusterResource::SecretKey(_) => only("DELETE", method, Action::ChangeSecretKeys(name)),
        SubclusterResource::Recipient => get(Action::ReadSecretKeys),
        SubclusterResource::Secrets => only("POST", method, Action::ReadSecrets(name)),
        SubclusterResource::SecretComparison => only("POST", method, Action::Commit),
        SubclusterResource::Access => get(Action::ExplainAccess),
        SubclusterResource::Eval | SubclusterResource::Files => get(Action::ReadFiles(name)),
        SubclusterResource::RolloutHistory | SubclusterResource::RolloutTraffic => {
            get(Action::ReadFiles(name))
        }
        // The reason for a cancellation can quote files.
        SubclusterResource::Scheduled => get(Action::ReadFiles(name)),
        SubclusterResource::Proposal(_) => match *method {
            Method::GET | Method::HEAD => Ok(Action::ReadFiles(name)),
            Method::DELETE => Ok(Action::RejectProposal),
            _ => only("GET, HEAD, POST, DELETE", method, Action::ReviewProposal),
        },
    }
}

fn of_repository<'a>(
    name: &'a str,
    resource: &Resource,
    method: &Method,
) -> Result<Action<'a>, Error> {
    let of_service = |service: &Service| match service {
        Service::UploadPack => Action::ReadFiles(name),
        Service::ReceivePack => Action::Push(name),
    };
    match resource {
        Resource::InfoRefs(service) => only("GET, HEAD", method, of_service(service)),
        Resource::Rpc(service) => only("POST", method, of_service(service)),
        Resource::File { path, slash: false, revision: None }
            if *method == Method::PUT && path.starts_with(saved_files::BRANCH) =>
        {
            Ok(Action::Push(name))
        }
        Resource::File { .. } => only("GET, HEAD", method, Action::ReadFiles(name)),
    }
}

/// Returns `action` if the method is among `allowed`, the value of the route's `Allow` header.
fn only<'a>(
    allowed: &'static str,
    method: &Method,
    action: Action<'a>,
) -> Result<Action<'a>, Error> {
    if allowed.split(',').any(|name| name.trim_ascii_start() == method.as_str()) {
        Ok(action)
    } else {
        Err(Error::BadMethod(allowed))
    }
}
