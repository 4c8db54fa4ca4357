//! Every URL of the API. A test in `server/routes/action/` fails if this list and the server's routes differ.

use serde_json::{Value, json};

use super::{Document, TEXT};
use crate::*;

const COMMIT: &str = "0123456789abcdef0123456789abcdef01234567";

pub(super) fn path_parameter(name: &str) -> Value {
    let (description, example) = match name {
        "subcluster" => ("The name of a subcluster, or `global`.", "default"),
        "branch" => ("A branch or tag. `boot` is the live configuration.", "boot"),
        "path" => ("A path, which may contain slashes.", "default/ecelerity.conf"),
        "proposal" => ("The name of a proposal.", "3f2a91c"),
        "recipient" => ("The public half of a key.", "age1example"),
        "node" => ("The name of a node.", "mta1"),
        "member" => ("The host name of a server.", "cm2"),
        "account" => ("The name of an account.", "netops"),
        "token" => ("The ID of a token, or `self` for the one that the request uses.", "self"),
        _ => panic!("the path parameter {name} has no description"),
    };
    json!({
        "in": "path", "name": name, "required": true, "description": description,
        "schema": { "type": "string", "minLength": 1 }, "example": example,
    })
}

pub(super) fn add_all(api: &mut Document) {
    for add in [files, subclusters, changes, rollouts, secrets, nodes, members, accounts, server] {
        add(api);
    }
}

#[rustfmt::skip]
fn files(api: &mut Document) {
    const LIST: &str = "A listing. It is HTML unless the request accepts JSON.";
    api.add("redirectToRepositories", "GET /config", "Redirect to the list of repositories")
        .returns_other(308, "The list is at `/config/`.", &[])
        .returns_other(200, "The list, for a client that follows redirects.", &["*/*"]);
    api.add("listRepositories", "GET /config/", "List the repositories")
        .returns::<Vec<IndexEntry>>(200, LIST)
        .returns_other(200, LIST, &["text/html"]);
    api.add("getFile", "GET /config/{subcluster}/{branch}/{path}", "Read a file or list a directory")
        .description("With `Accept: application/json`, a directory is an array of `IndexEntry`.")
        .query::<String>("r", "A revision number, or a commit ID of at least seven digits.")
        .returns_other(200, "The content. The header `X-Config-Revision` has its revision.", &["*/*"])
        .returns_other(206, "The requested range.", &["*/*"])
        .returns_other(304, "The file has not changed.", &[])
        .returns_other(308, "The path is a directory, whose URL ends with a slash.", &[])
        .errors(&[416]);
    api.add("saveNodeFile", "PUT /config/{subcluster}/running/{node}/{path}", "Save a node's running file")
        .binary_body("application/octet-stream")
        .returns::<SavedCommit>(200, "The file is saved.");
    api.add("gitAdvertise", "GET /config/{subcluster}/info/refs", "List references for git")
        .required_query::<String>("service", "`git-upload-pack` or `git-receive-pack`.", json!("git-upload-pack"))
        .returns_other(200, "See gitprotocol-http(5).", &[
            "application/x-git-upload-pack-advertisement",
            "application/x-git-receive-pack-advertisement",
        ]);
    api.add("gitFetch", "POST /config/{subcluster}/git-upload-pack", "Fetch with git")
        .binary_body("application/x-git-upload-pack-request")
        .returns_other(200, "See gitprotocol-http(5).", &["application/x-git-upload-pack-result"]);
    api.add("gitPush", "POST /config/{subcluster}/git-receive-pack", "Push with git")
        .binary_body("application/x-git-receive-pack-request")
        .returns_other(200, "See gitprotocol-http(5).", &["application/x-git-receive-pack-result"]);
    api.add("searchFiles", "GET /search", "Search the committed files")
        .description("Case is ignored. Keys, passwords, secrets and binary files are not searched.")
        .required_query::<String>("pattern", "An extended regular expression.", json!("include"))
        .query::<String>("subcluster", "Only this subcluster.")
        .query::<Vec<String>>("path", "Only these files, directories or glob patterns. Each must match a file.")
        .flag("fixed", "The pattern is plain text.")
        .flag("word", "Match only whole words.")
        .flag("files", "List each matching file once, without lines.")
        .returns::<SearchResults>(200, "The matches in the subclusters that the caller may read.")
        .errors(&[404]);
    api.add("evaluate", "GET /subclusters/{subcluster}/eval", "Find effective values")
        .query::<Vec<String>>("word", "The arguments of `eccfg eval`.")
        .query::<String>("node", "Only this node.")
        .query::<u64>("r", "The subcluster's revision. The default is the newest.")
        .query::<u64>("global_r", "The revision of `global`. The default is the newest.")
        .returns::<Inspection>(200, "The values.");
    api.add("listUsedFiles", "GET /subclusters/{subcluster}/files", "List the files that a node reads")
        .query::<String>("node", "The node.")
        .flag("unused", "List the files that no node uses instead.")
        .query::<u64>("r", "The subcluster's revision. The default is the newest.")
        .query::<u64>("global_r", "The revision of `global`. The default is the newest.")
        .returns::<Inspection>(200, "The files.");
}

#[rustfmt::skip]
fn subclusters(api: &mut Document) {
    const LIST: &str = "The subclusters. With `Accept: text/event-stream`, the list after each change.";
    api.add("listSubclusters", "GET /subclusters", "List the subclusters, or wait for a change")
        .query::<Vec<String>>("name", "Only these subclusters.")
        .query::<u32>("wait", "With `If-None-Match`, how many seconds to wait for a change, up to 300.")
        .returns::<Vec<SubclusterHead>>(200, LIST)
        .returns_other(200, LIST, &["text/event-stream"])
        .returns_other(304, "Nothing has changed.", &[])
        .errors(&[404]);
    api.add("reportNode", "POST /subclusters", "Submit a node's report and poll")
        .description("The body is a `NodeReport`. An invalid one is ignored, so that the node can still pull.")
        .query::<Vec<String>>("name", "The node's subclusters.")
        .query::<u32>("wait", "With `If-None-Match`, how many seconds to wait for a change, up to 300.")
        .lenient_body::<NodeReport>()
        .query::<String>("rollouts", "Requests the assignment of this node.")
        .returns::<Vec<SubclusterHead>>(200, "The subclusters.")
        .returns_other(304, "Nothing has changed.", &[]);
    api.add("getSubcluster", "GET /subclusters/{subcluster}", "Show a subcluster's newest revision")
        .query::<Vec<ObjectIdSchema>>("commit", "The commits for `pushed_by`, `approved_by` and `forced`.")
        .returns::<SubclusterHead>(200, "The subcluster.");
    for (id, request, summary) in [
        ("createSubcluster", "PUT /subclusters/{subcluster}", "Create a subcluster from the templates"),
        ("createWithoutTemplates", "PUT /subclusters/{subcluster}/without-templates", "Create a subcluster without files"),
        ("createEmpty", "PUT /subclusters/{subcluster}/empty", "Create a subcluster without revisions"),
        ("undeleteSubcluster", "PUT /subclusters/{subcluster}/undelete", "Restore a deleted subcluster"),
    ] {
        api.add(id, request, summary).returns::<SubclusterHead>(201, "The new subcluster.");
    }
    api.add("deleteSubcluster", "DELETE /subclusters/{subcluster}", "Delete a subcluster")
        .returns::<SubclusterDeletion>(200, "The subcluster is deleted.");
    api.add("copySubcluster", "POST /subclusters/{subcluster}/copy", "Copy a subcluster")
        .body::<CopyRequest>(json!({ "to": "west", "history": true }))
        .returns::<SubclusterHead>(200, "The existing destination.")
        .returns::<SubclusterHead>(201, "The new destination.");
    api.add("setConflict", "PUT /subclusters/{subcluster}/conflict", "Put a subcluster in CONFLICT")
        .returns::<SubclusterHead>(200, "The subcluster.");
    api.add("clearConflict", "DELETE /subclusters/{subcluster}/conflict", "Verify a subcluster and clear CONFLICT")
        .returns::<SubclusterHead>(200, "The subcluster.");
    api.add("getLeader", "GET /subclusters/{subcluster}/leader", "Show the member that accepts commits")
        .returns::<Leader>(200, "The leader.");
    api.add("listFollowers", "GET /subclusters/{subcluster}/followers", "List the other members")
        .returns::<Followers>(200, "The followers.");
    for (id, request, summary) in [
        ("pinLeader", "PUT /subclusters/{subcluster}/override", "Pin a subcluster to a member"),
        ("unpinLeader", "DELETE /subclusters/{subcluster}/override", "Remove the override"),
    ] {
        api.add(id, request, summary)
            .body::<OverrideRequest>(json!({ "node": "cm1" }))
            .returns::<Leader>(200, "The leader.");
    }
}

#[rustfmt::skip]
fn changes(api: &mut Document) {
    api.add("selectChanges", "GET /subclusters/{subcluster}/selection", "List the revisions that an undo would cover")
        .description("Give exactly one of the parameters.")
        .query::<u64>("revision", "Selects the change that has this revision.")
        .query::<u64>("after", "Selects all changes after this revision.")
        .query::<String>("stop", "Selects the changes that the stop with this ID holds back.")
        .returns::<SelectedChanges>(200, "The revisions of the changes, in each repository.");
    api.add("commit", "POST /subclusters/{subcluster}/commits", "Commit file changes, an undo or a cherry-pick")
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
        .returns::<CommitResponse>(201, "The change was committed, proposed or scheduled.");
    api.add("listChanges", "GET /changes", "List the changes that wait")
        .query::<String>("subcluster", "Only the changes that wait in this subcluster.")
        .query::<String>("id", "Only the changes with this ID, with their patches.")
        .returns::<ChangeList>(200, "The changes of the subclusters that the caller may read.")
        .errors(&[404]);
    api.add("listProposals", "GET /subclusters/{subcluster}/proposals", "List the proposals")
        .returns::<Vec<ProposalStatus>>(200, "The open proposals, without patches.");
    api.add("getProposal", "GET /subclusters/{subcluster}/proposals/{proposal}", "Show a waiting change")
        .returns::<ProposalStatus>(200, "The proposal with its patch.");
    api.add("approveProposal", "POST /subclusters/{subcluster}/proposals/{proposal}", "Approve a proposal")
        .body::<ApprovalRequest>(json!({ "commit": COMMIT }))
        .returns::<ProposalStatus>(200, "The proposal, with `revision` if it is now live.");
    api.add("rejectProposal", "DELETE /subclusters/{subcluster}/proposals/{proposal}", "Reject or cancel a change")
        .query::<String>("reason", "Why, in at most 200 characters. It is shown, audited and notified.")
        .returns::<Done>(200, "The proposal is rejected.");
    api.add("listScheduled", "GET /subclusters/{subcluster}/scheduled", "List the scheduled changes")
        .returns::<Vec<ProposalStatus>>(200, "The changes, without patches.");
    api.add("explainAccess", "GET /subclusters/{subcluster}/access", "Explain whether an account may change a file")
        .required_query::<String>("account", "Only administrators can name another account.", json!("admin"))
        .required_query::<String>("path", "The file.", json!("default/ecelerity.conf"))
        .returns::<AccessExplanation>(200, "The verdict and the rules that decide it.");
}

#[rustfmt::skip]
fn rollouts(api: &mut Document) {
    api.add("getRollout", "GET /subclusters/{subcluster}/rollout", "Show the rollout")
        .returns::<RolloutStatus>(200, "The status. For `global`, it combines all subclusters.");
    api.add("controlRollout", "POST /subclusters/{subcluster}/rollout", "Control the rollout, or hold a node")
        .body::<RolloutRequest>(json!({ "command": "hold", "node": "mta1" }))
        .returns::<RolloutStatus>(200, "The new status.");
    api.add("listRollouts", "GET /subclusters/{subcluster}/rollout/history", "List the finished rollouts")
        .returns::<Vec<RolloutRecord>>(200, "The last rollouts, newest first.");
    api.add("getRolloutTraffic", "GET /subclusters/{subcluster}/rollout/traffic", "Show the mail traffic of a rollout")
        .query::<u64>("revision", "Selects an earlier rollout by its revision.")
        .query::<u64>("started", "Selects an earlier rollout by its start, in Unix time.")
        .returns::<Vec<TrafficPoint>>(200, "The time series of the latest rollout with gates.");
}

#[rustfmt::skip]
fn secrets(api: &mut Document) {
    api.add("getRecipient", "GET /subclusters/{subcluster}/recipient", "Show the public key for secrets")
        .returns_other(200, "The key, for `age --recipients-file`.", &[TEXT]);
    api.add("listSecretKeys", "GET /subclusters/{subcluster}/secret-keys", "List the keys for secrets")
        .returns::<Vec<SecretKeyStatus>>(200, "The keys, the current one first.");
    api.add("createSecretKey", "POST /subclusters/{subcluster}/secret-keys", "Create a new current key")
        .body::<SecretKeyRequest>(json!({ "replaces": null }))
        .returns::<SecretKeyStatus>(201, "The new key.");
    api.add("destroySecretKey", "DELETE /subclusters/{subcluster}/secret-keys/{recipient}", "Destroy an old key")
        .returns::<Done>(200, "The key is destroyed.");
    api.add("readSecrets", "POST /subclusters/{subcluster}/secrets", "Decrypt secrets")
        .body::<SecretsRequest>(json!({ "commit": COMMIT, "paths": ["dkim/a.key"] }))
        .returns::<SecretsResponse>(200, "The plaintexts.");
    api.add("compareSecrets", "POST /subclusters/{subcluster}/secrets/compare", "Compare the secrets of two revisions")
        .body::<SecretComparisonRequest>(json!({ "commit": COMMIT, "other": "west", "other_commit": COMMIT }))
        .returns::<SecretComparison>(200, "The secrets that are equal.");
}

#[rustfmt::skip]
fn nodes(api: &mut Document) {
    api.add("listNodes", "GET /nodes", "List the nodes")
        .query::<String>("subcluster", "Only this subcluster.")
        .returns::<Vec<NodeStatus>>(200, "The latest reports. `X-Silent-Members` names the members that did not respond.")
        .errors(&[404]);
    api.add("removeNode", "DELETE /nodes/{node}", "Remove a node and revoke its key")
        .returns::<NodeRemoval>(200, "The node is removed.");
    api.add("listNodeKeys", "GET /node-keys", "List the nodes that have keys")
        .returns::<Vec<RegisteredKey>>(200, "The keys.");
    api.add("registerNodeKey", "PUT /nodes/{node}/key", "Register the connection's key for a node")
        .description("The connection must use the ALPN protocol `ecconfigd-node/1` and a client certificate.")
        .query::<String>("subcluster", "The node's subcluster.")
        .query::<String>("replaces", "The ID of the node's current key, or `any`.")
        .returns::<Done>(200, "The key is registered.");
    api.add("revokeNodeKey", "DELETE /nodes/{node}/key", "Revoke a node's key and join tokens")
        .returns::<NodeRevocation>(200, "The key is revoked.");
    api.add("listJoinTokens", "GET /join-tokens", "List the unused join tokens")
        .returns::<Vec<JoinTokenStatus>>(200, "The tokens.");
    api.add("createJoinToken", "POST /join-tokens", "Create a token with which one node can join")
        .body::<JoinTokenRequest>(json!({ "node": "mta2", "subcluster": "default" }))
        .returns::<CreatedJoinToken>(201, "The token, which is not shown again.");
    api.add("revokeJoinTokens", "DELETE /join-tokens/{node}", "Revoke a node's unused join tokens")
        .returns::<Done>(200, "The tokens are revoked.");
}

#[rustfmt::skip]
fn members(api: &mut Document) {
    api.add("listMembers", "GET /members", "List the servers of the cluster")
        .returns::<MemberList>(200, "Both lists are empty on a standalone server.");
    api.add("admitMember", "POST /members", "Admit a server")
        .body::<AdmitRequest>(json!({ "name": "cm2", "key": "sha256//BASE64" }))
        .returns::<serde_json::Map<String, Value>>(200, "What `eccfg join` needs. The format is internal.");
    api.add("removeMember", "DELETE /members/{member}", "Remove a server")
        .returns::<()>(200, "The server is removed.");
}

#[rustfmt::skip]
fn accounts(api: &mut Document) {
    let password = || json!({ "password": "a long passphrase of your own" });
    api.add("changeOwnPassword", "PUT /password", "Change the caller's password")
        .body::<PasswordRequest>(password())
        .returns::<Done>(200, "The password is changed.");
    api.add("listAccounts", "GET /accounts", "List the accounts")
        .returns::<Vec<AccountStatus>>(200, "The accounts.");
    api.add("createAccount", "POST /accounts", "Create an account")
        .body::<NewAccountRequest>(json!({ "name": "netops", "role": "reader", "password": password()["password"] }))
        .returns::<AccountUpdate>(201, "The new account.");
    api.add("setRole", "PUT /accounts/{account}/role", "Change an account's role")
        .body::<AccountRoleRequest>(json!({ "role": "reader" }))
        .returns::<AccountUpdate>(200, "The account.");
    api.add("setPassword", "PUT /accounts/{account}/password", "Reset an account's password")
        .body::<PasswordResetRequest>(password())
        .returns::<AccountUpdate>(200, "The account.");
    api.add("getAccountImpact", "GET /accounts/{account}/impact", "Show what removing an account would end")
        .returns::<RevocationImpact>(200, "What depends on the account.");
    api.add("removeAccount", "DELETE /accounts/{account}", "Remove an account")
        .query::<bool>(REVOKE_NODES, "Also revokes the keys of the nodes that the account has registered.")
        .returns::<AccountUpdate>(200, "The account is removed.");
    api.add("searchAuditLog", "GET /audit", "Search the audit log")
        .query::<i64>("since", "The earliest time, in Unix seconds.")
        .query::<i64>("until", "The latest time, in Unix seconds.")
        .query::<String>("account", "An account, including its tokens, or a Unix user.")
        .query::<String>("subcluster", "The name of a subcluster.")
        .query::<AuditAction>("action", "The kind of action.")
        .query::<u64>("before", "Selects only lower serial numbers, to continue after a full page.")
        .query::<u64>("count", "How many records to return. The default is 100, and the maximum 10,000.")
        .returns::<AuditPage>(200, "The newest records that match.");
    api.add("listTokens", "GET /tokens", "List API tokens")
        .returns::<Vec<TokenStatus>>(200, "The tokens.");
    api.add("createToken", "POST /tokens", "Create an API token")
        .body::<TokenRequest>(json!({ "name": "ci", "subclusters": ["default"], "expires_in": 86400 }))
        .returns::<CreatedToken>(201, "The token, which is not shown again.");
    api.add("getToken", "GET /tokens/{token}", "Show an API token")
        .returns::<TokenStatus>(200, "The token, without its secret.");
    api.add("getTokenImpact", "GET /tokens/{token}/impact", "Show what revoking an API token would end")
        .returns::<RevocationImpact>(200, "What depends on the token.");
    api.add("revokeToken", "DELETE /tokens/{token}", "Revoke an API token")
        .description("A token that deletes itself only expires, so that it can still be revoked with what it has created.")
        .query::<bool>(REVOKE_NODES, "Also revokes the keys of the nodes that the token has registered.")
        .returns::<TokenRevocation>(200, "The token is revoked.");
}

#[rustfmt::skip]
fn server(api: &mut Document) {
    api.add("checkLive", "GET /livez", "Check that the process runs")
        .public()
        .returns_other(200, "`ok`", &[TEXT]);
    api.add("checkReady", "GET /readyz", "Check that the server can serve reads and accept changes")
        .public()
        .returns_other(200, "`ok`, followed by any warnings.", &[TEXT])
        .returns_other(503, "Why the server is not ready.", &[TEXT]);
    api.add("getMetrics", "GET /metrics", "Read the metrics")
        .returns_other(200, "The metrics for Prometheus.", &["application/openmetrics-text", TEXT]);
    api.add("getOpenApi", "GET /openapi.json", "Read this document")
        .returns::<serde_json::Map<String, Value>>(200, "The OpenAPI document.");
}
