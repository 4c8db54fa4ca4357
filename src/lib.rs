//! ecconfigd, the configuration server of a mail cluster: git repositories over TLS on port 2027.
//!
//! Each directory in `src/` except `bin` and `daemon` is a crate named `ecconfigd-NAME`, whose first comment states its
//! purpose and its invariant. A crate depends only on its own layer and the layers below. A *pure* crate does no I/O
//! and reads no clock. `tests/architecture.rs` reads this table and enforces both rules, and `docs/architecture.md`
//! follows a push and a pull through the crates.
//!
//! | layer | crate | purpose |
//! |---|---|---|
//! | programs | `daemon` | this package: arguments, socket activation, sd_notify, the journal, commands on the host |
//! | | `eccfg` | the command on the nodes and for users: arguments, credentials, commits, output |
//! | interfaces | `routes` | the HTTP API, authentication and metrics: parses a request, calls `control`, formats the response |
//! | | `console` | the web console, which calls the same `control` functions |
//! | | `agent` | keeps a node up to date: pull, watch, check, confirm, probe, revert |
//! | | `client` | the typed HTTP and git client, trust and pinning |
//! | services | `control` | use cases: push, approve, roll out, register a node, save a file, notify |
//! | | `backup` | creates, verifies and restores archives of a server |
//! | | `subversion` | import, export and takeover from the original server |
//! | storage | `replication` | the raft log, its write-ahead log, transport, membership and repair |
//! | | `changes` | push rules, checks, proposals, secrets, and the commits that the server creates |
//! | | `repository` | bare git repositories: quarantine, segments, fetch, repack |
//! | | `worktree` | a node's working copy: scan, merge, swap, recover |
//! | decisions | `api` (pure) | request, response, report and event types, and error codes |
//! | | `settings` (pure) | `global/ecconfigd.conf` as one type |
//! | | `policy` (pure) | who may do what: roles, writers, approvals |
//! | | `fleet` (pure) | the state of a node, and the waves of a rollout |
//! | | `state` (pure) | the replicated state, and how each command changes it |
//! | | `evaluate` | builds each node's configuration as the mail server does; the option table |
//! | | `validation` | checks of the mail server's configuration |
//! | | `notify` | delivers an event by webhook or mail |
//! | foundations | `momentum` | the vendor's syntax and files |
//! | | `git` | wire protocol, pack format, libgit2 settings |
//! | | `http` | connections, admission control, quotas, long-poll parking, draining; independent of routes |
//! | | `tls` | certificates, their renewal, and pinned keys |
//! | | `secrets` | encrypts and decrypts files in the age format |
//! | | `accounts` | names, roles and password hashes |
//! | | `base` | paths, atomic files, time, backoff, supervision, metrics |

// These macros panic on a closed pipe: see `ecconfigd_base::print`.
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod daemon;
#[cfg(any(test, fuzzing))]
#[doc(hidden)]
pub mod fuzzing;
