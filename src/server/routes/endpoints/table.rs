//! Every route of the API: its path and, for each method, its action, handler and OpenAPI entry.

#[cfg(test)]
use ecconfigd_api::*;
use ecconfigd_control::subclusters::InitialContent::{NoFiles, NoHistory, Templates};
use ecconfigd_policy::access::Action;
#[cfg(test)]
use serde_json::{Value, json};

use super::Methods::{Any, Delete, Get, Post, Put};
use super::git::{info_refs, receive_pack, upload_pack};
use super::subclusters::{
    access, commits, inspect, leader, lifecycle, proposals, rollout, secrets, status,
};
#[cfg(test)]
use super::tests::openapi::{COMMIT, PASSWORD, TEXT};
use super::url::{ParsedUrl, UrlKind};
use super::{
    Operation, Route, RouteHandler, accounts, audit, changes, files, health, members, node_keys,
    nodes, saved_files, search, tokens,
};

pub(super) fn all() -> impl Iterator<Item = &'static Route> {
    AUTHENTICATED.iter().chain(PUBLIC)
}

/// The action of a list whose query may select one subcluster. Otherwise the list omits what the caller may not read.
fn read_selected(url: &ParsedUrl) -> Action<'_> {
    match &url.subcluster {
        Some(name) => Action::ReadFiles(name),
        None => Action::ReadStatus,
    }
}

/// The routes that are tried before authentication, in case the policy allows their actions to an anonymous client.
#[rustfmt::skip]
pub(super) static PUBLIC: &[Route] = &[
    Route {
        path: "/livez",
        operations: &[Operation {
            method: Any,
            action: |_| Action::ReadPublic,
            handler: RouteHandler::Health(health::live),
            #[cfg(test)]
            openapi: |entry| entry.named("checkLive", "Check that the process runs")
                .public()
                .returns_other(200, "`ok`", &[TEXT]),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/readyz",
        operations: &[Operation {
            method: Any,
            action: |_| Action::ReadPublic,
            handler: RouteHandler::Health(health::ready),
            #[cfg(test)]
            openapi: |entry| entry.named("checkReady", "Check that the server can serve reads and accept changes")
                .public()
                .returns_other(200, "`ok`, followed by any warnings.", &[TEXT])
                .returns_other(503, "Why the server is not ready.", &[TEXT]),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/metrics",
        on_witness: true,
        operations: &[Operation {
            method: Get,
            action: |_| Action::ReadMetrics,
            handler: RouteHandler::Metrics,
            #[cfg(test)]
            openapi: |entry| entry.named("getMetrics", "Read the metrics")
                .returns_other(200, "The metrics for Prometheus.", &["application/openmetrics-text", TEXT]),
        }],
        ..Route::DEFAULT
    },
];

/// The routes that always need authentication. The first one that matches a URL applies.
#[rustfmt::skip]
static AUTHENTICATED: &[Route] = &[
    // Polls and fetches come first, because they are nearly all requests.
    Route {
        path: "/subclusters",
        kind: UrlKind::Poll,
        catches_up: false,
        operations: &[Operation {
            method: Get,
            action: |_| Action::ReadStatus,
            handler: RouteHandler::Poll,
            #[cfg(test)]
            openapi: |entry| entry.named("listSubclusters", "List the subclusters, or wait for a change")
                .query::<Vec<String>>("name", "Only these subclusters.")
                .query::<u32>("wait", "With `If-None-Match`, how many seconds to wait for a change, up to 300.")
                .returns::<Vec<SubclusterHead>>(200, "The subclusters. With `Accept: text/event-stream`, the list after each change.")
                .also_as(200, "text/event-stream")
                .returns_other(304, "Nothing has changed.", &[])
                .errors(&[404]),
        }, Operation {
            method: Post,
            action: |_| Action::ReadStatus,
            handler: RouteHandler::Poll,
            #[cfg(test)]
            openapi: |entry| entry.named("reportNode", "Submit a node's report and poll")
                .description("The body is a `NodeReport`. An invalid one is ignored, so that the node can still pull.")
                .query::<Vec<String>>("name", "The node's subclusters.")
                .query::<u32>("wait", "With `If-None-Match`, how many seconds to wait for a change, up to 300.")
                .lenient_body::<NodeReport>()
                .query::<String>("rollouts", "Requests the assignment of this node. Fails on a server without a leader.")
                .flag("join", "With `rollouts`: first adds the node to the current wave.")
                .flag("manual", "With `rollouts`: lets the node go first if it may, and returns `pull_wait`.")
                .flag("stable", "With `rollouts`: assigns the stable release, even without a leader.")
                .returns::<Vec<SubclusterHead>>(200, "The subclusters.")
                .returns_other(304, "Nothing has changed.", &[]),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/config/{subcluster}/git-upload-pack",
        catches_up: false,
        operations: &[Operation {
            method: Post,
            action: |url| Action::ReadFiles(url.subcluster()),
            handler: RouteHandler::Repository(|call, subcluster| Box::pin(upload_pack::post(call, subcluster))),
            #[cfg(test)]
            openapi: |entry| entry.named("gitFetch", "Fetch with git")
                .binary_body("application/x-git-upload-pack-request")
                .returns_other(200, "See gitprotocol-http(5).", &["application/x-git-upload-pack-result"]),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/config/{subcluster}/info/refs",
        kind: UrlKind::Advertisement,
        operations: &[Operation {
            method: Get,
            action: info_refs::action,
            handler: RouteHandler::Advertisement,
            #[cfg(test)]
            openapi: |entry| entry.named("gitAdvertise", "List references for git")
                .required_query::<String>("service", "`git-upload-pack` or `git-receive-pack`.", json!("git-upload-pack"))
                .returns_other(200, "See gitprotocol-http(5).", &[
                    "application/x-git-upload-pack-advertisement",
                    "application/x-git-receive-pack-advertisement",
                ]),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/config/{subcluster}/git-receive-pack",
        catches_up: false,
        operations: &[Operation {
            method: Post,
            action: |url| Action::Push(url.subcluster()),
            handler: RouteHandler::Repository(|call, subcluster| Box::pin(receive_pack::post(call, subcluster))),
            #[cfg(test)]
            openapi: |entry| entry.named("gitPush", "Push with git")
                .binary_body("application/x-git-receive-pack-request")
                .returns_other(200, "See gitprotocol-http(5).", &["application/x-git-receive-pack-result"]),
        }],
        ..Route::DEFAULT
    },

    // Files
    Route {
        path: "/config",
        operations: &[Operation {
            method: Any,
            action: |_| Action::ReadStatus,
            handler: RouteHandler::Boxed(|call| Box::pin(files::redirect_to_list(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("redirectToRepositories", "Redirect to the list of repositories")
                .returns_other(308, "The list is at `/config/`.", &[])
                .returns_other(200, "The list, for a client that follows redirects.", &["*/*"]),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/config/",
        operations: &[Operation {
            method: Get,
            action: |_| Action::ReadStatus,
            handler: RouteHandler::Boxed(|call| Box::pin(files::list_repositories(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("listRepositories", "List the repositories")
                .returns::<Vec<IndexEntry>>(200, "A listing. It is HTML unless the request accepts JSON.")
                .also_as(200, "text/html"),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/config/{subcluster}/running/{*path}",
        kind: UrlKind::SavedFile,
        catches_up: false,
        operations: &[Operation {
            method: Put,
            action: |url| Action::Push(url.subcluster()),
            handler: RouteHandler::Repository(|call, subcluster| Box::pin(saved_files::put(call, subcluster))),
            #[cfg(test)]
            openapi: |entry| entry.named("saveNodeFile", "Save a node's running file")
                .documented_as("/config/{subcluster}/running/{node}/{path}")
                .query::<String>("message", "Why the file is saved, for the history.")
                .binary_body("application/octet-stream")
                .returns::<SavedCommit>(200, "The file is saved."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/config/{subcluster}{*path}",
        kind: UrlKind::File,
        operations: &[Operation {
            method: Get,
            action: |url| Action::ReadFiles(url.subcluster()),
            handler: RouteHandler::File,
            #[cfg(test)]
            openapi: |entry| entry.named("getFile", "Read a file or list a directory")
                .documented_as("/config/{subcluster}/{branch}/{path}")
                .description("With `Accept: application/json`, a directory is an array of `IndexEntry`.")
                .query::<String>("r", "A revision number, or a commit ID of at least seven digits.")
                .returns_other(200, "The content. The header `X-Config-Revision` has its revision.", &["*/*"])
                .returns_other(206, "The requested range.", &["*/*"])
                .returns_other(304, "The file has not changed.", &[])
                .returns_other(308, "The path is a directory, whose URL ends with a slash.", &[])
                .errors(&[416]),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/search",
        kind: UrlKind::Filtered(|query| Ok(search::parse(query)?.subcluster)),
        operations: &[Operation {
            method: Get,
            action: read_selected,
            handler: RouteHandler::Boxed(|call| Box::pin(search::get(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("searchFiles", "Search the committed files")
                .description("Case is ignored. Keys, passwords, secrets and binary files are not searched.")
                .required_query::<String>("pattern", "An extended regular expression.", json!("include"))
                .query::<String>("subcluster", "Only this subcluster.")
                .query::<Vec<String>>("path", "Only these files, directories or glob patterns. Each must match a file.")
                .flag("fixed", "The pattern is plain text.")
                .flag("word", "Match only whole words.")
                .flag("files", "List each matching file once, without lines.")
                .returns::<SearchResults>(200, "The matches in the subclusters that the caller may read.")
                .errors(&[404]),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/subclusters/{subcluster}/eval",
        operations: &[Operation {
            method: Get,
            action: |url| Action::ReadFiles(url.subcluster()),
            handler: RouteHandler::Boxed(|call| Box::pin(inspect::values(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("evaluate", "Find effective values")
                .query::<Vec<String>>("word", "The arguments of `eccfg eval`.")
                .query::<String>("node", "Only this node.")
                .query::<u64>("r", "The subcluster's revision. The default is the newest.")
                .query::<u64>("global_r", "The revision of `global`. The default is the newest.")
                .returns::<Inspection>(200, "The values."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/subclusters/{subcluster}/files",
        operations: &[Operation {
            method: Get,
            action: |url| Action::ReadFiles(url.subcluster()),
            handler: RouteHandler::Boxed(|call| Box::pin(inspect::files(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("listUsedFiles", "List the files that a node reads")
                .query::<String>("node", "The node.")
                .flag("unused", "List the files that no node uses instead.")
                .query::<u64>("r", "The subcluster's revision. The default is the newest.")
                .query::<u64>("global_r", "The revision of `global`. The default is the newest.")
                .returns::<Inspection>(200, "The files."),
        }],
        ..Route::DEFAULT
    },

    // Subclusters
    Route {
        path: "/subclusters/{subcluster}",
        operations: &[Operation {
            method: Get,
            action: |_| Action::ReadStatus,
            handler: RouteHandler::Boxed(|call| Box::pin(status::get(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("getSubcluster", "Show a subcluster's newest revision")
                .query::<Vec<ObjectIdSchema>>("commit", "The commits for `pushed_by`, `approved_by` and `forced`.")
                .query::<bool>("accepted", "Also list when the changes were accepted.")
                .returns::<SubclusterHead>(200, "The subcluster."),
        }, Operation {
            method: Put,
            action: |_| Action::CreateSubcluster,
            handler: RouteHandler::Boxed(|call| Box::pin(lifecycle::create(call, Templates))),
            #[cfg(test)]
            openapi: |entry| entry.named("createSubcluster", "Create a subcluster from the templates")
                .returns::<SubclusterHead>(201, "The new subcluster."),
        }, Operation {
            method: Delete,
            action: |_| Action::DeleteSubcluster,
            handler: RouteHandler::Boxed(|call| Box::pin(lifecycle::delete(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("deleteSubcluster", "Delete a subcluster")
                .returns::<SubclusterDeletion>(200, "The subcluster is deleted."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/subclusters/{subcluster}/without-templates",
        operations: &[Operation {
            method: Put,
            action: |_| Action::CreateSubcluster,
            handler: RouteHandler::Boxed(|call| Box::pin(lifecycle::create(call, NoFiles))),
            #[cfg(test)]
            openapi: |entry| entry.named("createWithoutTemplates", "Create a subcluster without files")
                .returns::<SubclusterHead>(201, "The new subcluster."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/subclusters/{subcluster}/empty",
        operations: &[Operation {
            method: Put,
            action: |_| Action::CreateSubcluster,
            handler: RouteHandler::Boxed(|call| Box::pin(lifecycle::create(call, NoHistory))),
            #[cfg(test)]
            openapi: |entry| entry.named("createEmpty", "Create a subcluster without revisions")
                .returns::<SubclusterHead>(201, "The new subcluster."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/subclusters/{subcluster}/undelete",
        operations: &[Operation {
            method: Put,
            action: |_| Action::CreateSubcluster,
            handler: RouteHandler::Boxed(|call| Box::pin(lifecycle::undelete(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("undeleteSubcluster", "Restore a deleted subcluster")
                .returns::<SubclusterHead>(201, "The new subcluster."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/subclusters/{subcluster}/copy",
        operations: &[Operation {
            method: Post,
            action: |_| Action::Commit,
            handler: RouteHandler::Boxed(|call| Box::pin(lifecycle::copy(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("copySubcluster", "Create a subcluster with the history of another")
                .body::<CopyRequest>(json!({ "to": "west" }))
                .returns::<SubclusterHead>(201, "The new destination."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/subclusters/{subcluster}/conflict",
        operations: &[Operation {
            method: Put,
            action: |_| Action::SetOverride,
            handler: RouteHandler::Boxed(|call| Box::pin(lifecycle::enter_conflict(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("setConflict", "Put a subcluster in CONFLICT")
                .returns::<SubclusterHead>(200, "The subcluster."),
        }, Operation {
            method: Delete,
            action: |url| Action::ClearOverride(url.subcluster()),
            handler: RouteHandler::Boxed(|call| Box::pin(lifecycle::resolve_conflict(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("clearConflict", "Verify a subcluster and clear CONFLICT")
                .returns::<SubclusterHead>(200, "The subcluster."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/subclusters/{subcluster}/leader",
        operations: &[Operation {
            method: Get,
            action: |_| Action::ReadStatus,
            handler: RouteHandler::Boxed(|call| Box::pin(leader::get(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("getLeader", "Show the member that accepts commits")
                .returns::<Leader>(200, "The leader."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/subclusters/{subcluster}/followers",
        operations: &[Operation {
            method: Get,
            action: |_| Action::ReadStatus,
            handler: RouteHandler::Boxed(|call| Box::pin(leader::followers(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("listFollowers", "List the other members")
                .returns::<Followers>(200, "The followers."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/subclusters/{subcluster}/override",
        operations: &[Operation {
            method: Put,
            action: |_| Action::SetOverride,
            handler: RouteHandler::Boxed(|call| Box::pin(leader::pin(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("pinLeader", "Pin a subcluster to a member")
                .body::<OverrideRequest>(json!({ "node": "cm1" }))
                .returns::<Leader>(200, "The leader."),
        }, Operation {
            method: Delete,
            action: |url| Action::ClearOverride(url.subcluster()),
            handler: RouteHandler::Boxed(|call| Box::pin(leader::unpin(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("unpinLeader", "Remove the override")
                .body::<OverrideRequest>(json!({ "node": "cm1" }))
                .returns::<Leader>(200, "The leader."),
        }],
        ..Route::DEFAULT
    },

    // Changes
    Route {
        path: "/subclusters/{subcluster}/effect",
        operations: &[Operation {
            method: Get,
            action: |url| Action::ReadFiles(url.subcluster()),
            handler: RouteHandler::Boxed(|call| Box::pin(commits::effect(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("getEffect", "Find out whether a revision is still in effect")
                .query::<u64>("revision", "The revision. Required.")
                .query::<u64>("at", "The same or a later revision, in which to look for its change. Required.")
                .returns::<RevisionEffect>(200, "What is left of it."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/subclusters/{subcluster}/undo",
        operations: &[Operation {
            method: Get,
            action: |url| Action::ReadFiles(url.subcluster()),
            handler: RouteHandler::Boxed(|call| Box::pin(commits::undo_target(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("findUndo", "Find the changes to undo by default")
                .description("These are the stopped changes, or else the newest one. The request fails if that is in doubt.")
                .query::<String>("id", "Instead, find the committed change that had this name as a proposal.")
                .returns::<Option<UndoTarget>>(200, "How to name the changes in a commit request; null for an unknown ID."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/subclusters/{subcluster}/preview",
        operations: &[Operation {
            method: Post,
            action: |_| Action::Commit,
            handler: RouteHandler::Boxed(|call| Box::pin(commits::preview(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("previewPush", "Show what a push would do")
                .description("This is for eccfg, which sends git packs. Other programs send a commit request with `dry_run`.")
                .binary_body(ecconfigd_git::protocol::JOINT_PUSH_TYPE)
                .returns::<CommitResponse>(200, "What would happen."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/subclusters/{subcluster}/commits",
        operations: &[Operation {
            method: Post,
            action: |_| Action::Commit,
            handler: RouteHandler::Boxed(|call| Box::pin(commits::post(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("commit", "Commit file changes, an undo, a cherry-pick or a copy")
                .description(
                    "The change is authorized, validated and rolled out like a push, and becomes a proposal if it needs \
                     approval. The request fails with `stale` if `expected_revision` is not the newest revision. Repeating a \
                     request with `changes` returns the earlier result.",
                )
                .body::<CommitRequest>(json!({
                    "expected_revision": 1,
                    "message": "Limit the retries",
                    "changes": [{ "action": "write", "path": "default/limits.conf", "content": "Max_Retries = 8\n" }],
                    "dry_run": true,
                }))
                .returns::<CommitResponse>(200, "Nothing was changed: a dry run, a repeated request, or equal files.")
                .returns::<CommitResponse>(201, "The change was committed, proposed or scheduled."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/changes",
        kind: UrlKind::Filtered(|query| Ok(changes::parse(query)?.subcluster)),
        operations: &[Operation {
            method: Get,
            action: read_selected,
            handler: RouteHandler::Boxed(|call| Box::pin(changes::get(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("listChanges", "List the changes that wait")
                .query::<String>("subcluster", "Only the changes that wait in this subcluster.")
                .query::<String>("id", "Only the changes with this ID, with their patches.")
                .returns::<ChangeList>(200, "The changes of the subclusters that the caller may read.")
                .errors(&[404]),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/subclusters/{subcluster}/proposals",
        operations: &[Operation {
            method: Get,
            action: |_| Action::ReadStatus,
            handler: RouteHandler::Boxed(|call| Box::pin(proposals::list(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("listProposals", "List the proposals")
                .returns::<Vec<ProposalStatus>>(200, "The open proposals, without patches."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/subclusters/{subcluster}/proposals/{*proposal}",
        kind: UrlKind::Proposal,
        operations: &[Operation {
            method: Get,
            action: |url| Action::ReadFiles(url.subcluster()),
            handler: RouteHandler::Boxed(|call| Box::pin(proposals::get(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("getProposal", "Show a waiting change")
                .returns::<ProposalStatus>(200, "The proposal with its patch."),
        }, Operation {
            method: Post,
            action: |_| Action::ReviewProposal,
            handler: RouteHandler::Boxed(|call| Box::pin(proposals::approve(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("approveProposal", "Approve a proposal")
                .body::<ApprovalRequest>(json!({ "commit": COMMIT }))
                .returns::<ProposalStatus>(200, "The proposal, with `revision` if it is now live."),
        }, Operation {
            method: Delete,
            action: |_| Action::RejectProposal,
            handler: RouteHandler::Boxed(|call| Box::pin(proposals::reject(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("rejectProposal", "Reject or cancel a change")
                .query::<String>("reason", "Why, in at most 200 characters. It is shown, audited and notified.")
                .returns::<Done>(200, "The proposal is rejected."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/subclusters/{subcluster}/access",
        operations: &[Operation {
            method: Get,
            action: |_| Action::ExplainAccess,
            handler: RouteHandler::Boxed(|call| Box::pin(access::get(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("explainAccess", "Explain whether an account may change a file")
                .required_query::<String>("account", "Only administrators can name another account.", json!("admin"))
                .required_query::<String>("path", "The file.", json!("default/ecelerity.conf"))
                .returns::<AccessExplanation>(200, "The verdict and the rules that decide it."),
        }],
        ..Route::DEFAULT
    },

    // Rollouts
    Route {
        path: "/subclusters/{subcluster}/rollout",
        operations: &[Operation {
            method: Get,
            action: |url| Action::ReadFiles(url.subcluster()),
            handler: RouteHandler::Boxed(|call| Box::pin(rollout::get(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("getRollout", "Show the rollout")
                .returns::<RolloutStatus>(200, "The status. For `global`, it combines all subclusters."),
        }, Operation {
            method: Post,
            action: |_| Action::StopRollout,
            handler: RouteHandler::Boxed(|call| Box::pin(rollout::control(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("controlRollout", "Control the rollout, or hold a node")
                .body::<RolloutRequest>(json!({ "command": "hold", "node": "mta1" }))
                .returns::<RolloutStatus>(200, "The new status."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/subclusters/{subcluster}/rollout/history",
        operations: &[Operation {
            method: Get,
            action: |url| Action::ReadFiles(url.subcluster()),
            handler: RouteHandler::Boxed(|call| Box::pin(rollout::history(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("listRollouts", "List the finished rollouts")
                .returns::<Vec<RolloutRecord>>(200, "The last rollouts, newest first."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/subclusters/{subcluster}/rollout/traffic",
        operations: &[Operation {
            method: Get,
            action: |url| Action::ReadFiles(url.subcluster()),
            handler: RouteHandler::Boxed(|call| Box::pin(rollout::traffic(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("getRolloutTraffic", "Show the mail traffic of a rollout")
                .query::<u64>("revision", "Selects an earlier rollout by its revision.")
                .query::<u64>("started", "Selects an earlier rollout by its start, in Unix time.")
                .returns::<Vec<TrafficPoint>>(200, "The time series of the latest rollout with gates."),
        }],
        ..Route::DEFAULT
    },

    // Secrets
    Route {
        path: "/subclusters/{subcluster}/recipient",
        operations: &[Operation {
            method: Get,
            action: |_| Action::ReadSecretKeys,
            handler: RouteHandler::Boxed(|call| Box::pin(secrets::recipient(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("getRecipient", "Show the public key for secrets")
                .returns_other(200, "The key, for `age --recipients-file`.", &[TEXT]),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/subclusters/{subcluster}/secret-keys",
        operations: &[Operation {
            method: Get,
            // The list names files that need an old key.
            action: |url| Action::ReadFiles(url.subcluster()),
            handler: RouteHandler::Boxed(|call| Box::pin(secrets::list_keys(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("listSecretKeys", "List the keys for secrets")
                .returns::<Vec<SecretKeyStatus>>(200, "The keys, the current one first."),
        }, Operation {
            method: Post,
            action: |url| Action::ChangeSecretKeys(url.subcluster()),
            handler: RouteHandler::Boxed(|call| Box::pin(secrets::create_key(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("createSecretKey", "Create a new current key")
                .body::<SecretKeyRequest>(json!({ "replaces": null }))
                .returns::<SecretKeyStatus>(201, "The new key."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/subclusters/{subcluster}/secret-keys/{*recipient}",
        operations: &[Operation {
            method: Delete,
            action: |url| Action::ChangeSecretKeys(url.subcluster()),
            handler: RouteHandler::Boxed(|call| Box::pin(secrets::destroy_key(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("destroySecretKey", "Destroy an old key")
                .returns::<Done>(200, "The key is destroyed."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/subclusters/{subcluster}/secrets",
        catches_up: false,
        operations: &[Operation {
            method: Post,
            action: |url| Action::ReadSecrets(url.subcluster()),
            handler: RouteHandler::Boxed(|call| Box::pin(secrets::read(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("readSecrets", "Decrypt secrets")
                .body::<SecretsRequest>(json!({ "commit": COMMIT, "paths": ["dkim/a.key"] }))
                .returns::<SecretsResponse>(200, "The plaintexts."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/subclusters/{subcluster}/secrets/compare",
        operations: &[Operation {
            method: Post,
            action: |_| Action::Commit,
            handler: RouteHandler::Boxed(|call| Box::pin(secrets::compare(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("compareSecrets", "Compare the secrets of two revisions")
                .body::<SecretComparisonRequest>(json!({ "commit": COMMIT, "other": "west", "other_commit": COMMIT }))
                .returns::<SecretComparison>(200, "The secrets that are equal."),
        }],
        ..Route::DEFAULT
    },

    // Nodes
    Route {
        path: "/nodes",
        kind: UrlKind::Filtered(nodes::selected_subcluster),
        operations: &[Operation {
            method: Get,
            action: |_| Action::ReadStatus,
            handler: RouteHandler::Boxed(|call| Box::pin(nodes::get(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("listNodes", "List the nodes")
                .query::<String>("subcluster", "Only this subcluster.")
                .returns::<Vec<NodeStatus>>(200, "The latest reports. `X-Silent-Members` names the members that did not respond.")
                .errors(&[404]),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/nodes/{*node}/key",
        kind: UrlKind::NodeKey,
        operations: &[Operation {
            method: Put,
            action: node_keys::registration_action,
            handler: RouteHandler::Boxed(|call| Box::pin(node_keys::register(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("registerNodeKey", "Register the connection's key for a node")
                .description("The connection must use the ALPN protocol `ecconfigd-node/1` and a client certificate.")
                .query::<String>("subcluster", "The node's subcluster.")
                .query::<String>("replaces", "The ID of the node's current key, or `any`.")
                .returns::<Done>(200, "The key is registered."),
        }, Operation {
            method: Delete,
            action: |_| Action::RemoveNode,
            handler: RouteHandler::Boxed(|call| Box::pin(node_keys::revoke(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("revokeNodeKey", "Revoke a node's key and join tokens")
                .returns::<NodeRevocation>(200, "The key is revoked."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/nodes/{*node}",
        operations: &[Operation {
            method: Delete,
            action: |_| Action::RemoveNode,
            handler: RouteHandler::Boxed(|call| Box::pin(nodes::remove(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("removeNode", "Remove a node and revoke its key")
                .returns::<NodeRemoval>(200, "The node is removed."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/node-keys",
        operations: &[Operation {
            method: Get,
            action: |_| Action::ReadStatus,
            handler: RouteHandler::Boxed(|call| Box::pin(node_keys::list(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("listNodeKeys", "List the nodes that have keys")
                .returns::<Vec<RegisteredKey>>(200, "The keys."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/join-tokens",
        operations: &[Operation {
            method: Get,
            action: |_| Action::ManageJoinTokens,
            handler: RouteHandler::Boxed(|call| Box::pin(tokens::list_for_nodes(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("listJoinTokens", "List the unused join tokens")
                .returns::<Vec<JoinTokenStatus>>(200, "The tokens."),
        }, Operation {
            method: Post,
            action: |_| Action::ManageJoinTokens,
            handler: RouteHandler::Boxed(|call| Box::pin(tokens::create_for_node(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("createJoinToken", "Create a token with which one node can join")
                .body::<JoinTokenRequest>(json!({ "node": "mta2", "subcluster": "default" }))
                .returns::<CreatedJoinToken>(201, "The token, which is not shown again."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/join-tokens/{*node}",
        operations: &[Operation {
            method: Delete,
            action: |_| Action::ManageJoinTokens,
            handler: RouteHandler::Boxed(|call| Box::pin(tokens::revoke_for_node(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("revokeJoinTokens", "Revoke a node's unused join tokens")
                .returns::<Done>(200, "The tokens are revoked."),
        }],
        ..Route::DEFAULT
    },

    // Members
    Route {
        path: "/members",
        on_witness: true,
        operations: &[Operation {
            method: Get,
            action: |_| Action::ReadStatus,
            handler: RouteHandler::Boxed(|call| Box::pin(members::list(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("listMembers", "List the servers of the cluster")
                .returns::<MemberList>(200, "Both lists are empty on a standalone server."),
        }, Operation {
            method: Post,
            action: |_| Action::ChangeMembers,
            handler: RouteHandler::Boxed(|call| Box::pin(members::admit(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("admitMember", "Admit a server")
                .body::<AdmitRequest>(json!({ "name": "cm2", "key": "sha256//BASE64" }))
                .returns::<serde_json::Map<String, Value>>(200, "What `eccfg join` needs. The format is internal."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/members/{*member}",
        operations: &[Operation {
            method: Delete,
            action: |_| Action::ChangeMembers,
            handler: RouteHandler::Boxed(|call| Box::pin(members::remove(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("removeMember", "Remove a server")
                .returns::<()>(200, "The server is removed."),
        }],
        ..Route::DEFAULT
    },

    // Accounts and API tokens
    Route {
        path: "/password",
        operations: &[Operation {
            method: Put,
            action: |_| Action::ChangePassword,
            handler: RouteHandler::Boxed(|call| Box::pin(accounts::change_own_password(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("changeOwnPassword", "Change the caller's password")
                .body::<PasswordRequest>(json!({ "password": PASSWORD }))
                .returns::<Done>(200, "The password is changed."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/accounts",
        operations: &[Operation {
            method: Get,
            action: |_| Action::ReadAccounts,
            handler: RouteHandler::Boxed(|call| Box::pin(accounts::list(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("listAccounts", "List the accounts")
                .returns::<Vec<AccountStatus>>(200, "The accounts."),
        }, Operation {
            method: Post,
            action: |_| Action::ManageAccounts,
            handler: RouteHandler::Boxed(|call| Box::pin(accounts::create(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("createAccount", "Create an account")
                .body::<NewAccountRequest>(json!({ "name": "netops", "role": "reader", "password": PASSWORD }))
                .returns::<AccountUpdate>(201, "The new account."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/accounts/{account}",
        operations: &[Operation {
            method: Delete,
            action: |_| Action::ManageAccounts,
            handler: RouteHandler::Boxed(|call| Box::pin(accounts::remove(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("removeAccount", "Remove an account")
                .query::<bool>(REVOKE_NODES, "Also revokes the keys of the nodes that the account has registered.")
                .returns::<AccountUpdate>(200, "The account is removed."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/accounts/{account}/role",
        operations: &[Operation {
            method: Put,
            action: |_| Action::ManageAccounts,
            handler: RouteHandler::Boxed(|call| Box::pin(accounts::set_role(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("setRole", "Change an account's role")
                .body::<AccountRoleRequest>(json!({ "role": "reader" }))
                .returns::<AccountUpdate>(200, "The account."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/accounts/{account}/password",
        operations: &[Operation {
            method: Put,
            action: |_| Action::ManageAccounts,
            handler: RouteHandler::Boxed(|call| Box::pin(accounts::set_password(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("setPassword", "Reset an account's password")
                .body::<PasswordResetRequest>(json!({ "password": PASSWORD }))
                .returns::<AccountUpdate>(200, "The account."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/accounts/{account}/impact",
        operations: &[Operation {
            method: Get,
            action: |_| Action::ManageAccounts,
            handler: RouteHandler::Boxed(|call| Box::pin(accounts::impact(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("getAccountImpact", "Show what removing an account would end")
                .returns::<RevocationImpact>(200, "What depends on the account."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/audit",
        operations: &[Operation {
            method: Get,
            action: |_| Action::ReadAudit,
            handler: RouteHandler::Boxed(|call| Box::pin(audit::get(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("searchAuditLog", "Search the audit log")
                .query::<i64>("since", "The earliest time, in Unix seconds.")
                .query::<i64>("until", "The latest time, in Unix seconds.")
                .query::<String>("account", "An account, including its tokens, or a Unix user.")
                .query::<String>("subcluster", "The name of a subcluster.")
                .query::<AuditAction>("action", "The kind of action.")
                .query::<u64>("before", "Selects only lower serial numbers, to continue after a full page.")
                .query::<u64>("count", "How many records to return. The default is 100, and the maximum 10,000.")
                .returns::<AuditPage>(200, "The newest records that match."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/tokens",
        operations: &[Operation {
            method: Get,
            action: |_| Action::ReadOwnTokens,
            handler: RouteHandler::Boxed(|call| Box::pin(tokens::list(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("listTokens", "List API tokens")
                .returns::<Vec<TokenStatus>>(200, "The tokens."),
        }, Operation {
            method: Post,
            action: |_| Action::ChangeOwnTokens,
            handler: RouteHandler::Boxed(|call| Box::pin(tokens::create(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("createToken", "Create an API token")
                .body::<TokenRequest>(json!({ "name": "ci", "subclusters": ["default"], "expires_in": 86400 }))
                .returns::<CreatedToken>(201, "The token, which is not shown again."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/tokens/{*token}/impact",
        operations: &[Operation {
            method: Get,
            action: |_| Action::ReadOwnTokens,
            handler: RouteHandler::Boxed(|call| Box::pin(tokens::impact(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("getTokenImpact", "Show what revoking an API token would end")
                .returns::<RevocationImpact>(200, "What depends on the token."),
        }],
        ..Route::DEFAULT
    },
    Route {
        path: "/tokens/{*token}",
        operations: &[Operation {
            method: Get,
            action: |_| Action::ReadOwnTokens,
            handler: RouteHandler::Boxed(|call| Box::pin(tokens::get(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("getToken", "Show an API token")
                .returns::<TokenStatus>(200, "The token, without its secret."),
        }, Operation {
            method: Delete,
            action: |_| Action::ReadOwnTokens,
            handler: RouteHandler::Boxed(|call| Box::pin(tokens::revoke(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("revokeToken", "Revoke an API token")
                .description("A token that deletes itself only expires, so that it can still be revoked with what it has created.")
                .query::<bool>(REVOKE_NODES, "Also revokes the keys of the nodes that the token has registered.")
                .returns::<TokenRevocation>(200, "The token is revoked."),
        }],
        ..Route::DEFAULT
    },

    // The API itself
    Route {
        path: "/openapi.json",
        operations: &[Operation {
            method: Get,
            action: |_| Action::ReadStatus,
            handler: RouteHandler::Boxed(|call| Box::pin(super::openapi_document(call))),
            #[cfg(test)]
            openapi: |entry| entry.named("getOpenApi", "Read this document")
                .returns::<serde_json::Map<String, Value>>(200, "The OpenAPI document."),
        }],
        ..Route::DEFAULT
    },
];
