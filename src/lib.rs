//! ecconfigd, the configuration server of a mail cluster: git repositories over TLS on port 2027.
//!
//! ```text
//!            ecconfigd                                  eccfg
//!  +---------------------------+             +--------------------------+
//!  | daemon                    |             | node                     |
//!  +---------------------------+ HTTPS 2027  |   eccfg                  |
//!  | server                    | <---------- |   agent  client          |
//!  |   routes  console         |             |   worktree  services     |
//!  |   control  backup         |             |                          |
//!  |   subversion  notify      |             |                          |
//!  |   replication  state*     |             |                          |
//!  |   changes  repository     |             |                          |
//!  |   http                    |             |                          |
//!  +---------------------------+-------------+--------------------------+
//!  | checker   validation  evaluate                                     |
//!  +--------------------------------------------------------------------+
//!  | common    api*  settings*  policy*  fleet*                         |
//!  |           momentum  git  tls  secrets  accounts  base              |
//!  +--------------------------------------------------------------------+
//!                                                                  * pure
//! ```
//!
//! `server` and `node` do not depend on each other. Both use `checker`, which reads a configuration as the mail server
//! does, and all three use `common`. `daemon` stands above the groups, because its commands on the host reuse `eccfg` and
//! `client`.
//!
//! Each directory `src/GROUP/NAME` is a crate named `ecconfigd-NAME`, whose first comment states its purpose and its
//! invariant. A crate depends only on its own layer and those below, in this order: programs, interfaces, services,
//! storage, decisions, foundations. A *pure* crate does no I/O and reads no clock. `tests/architecture.rs` reads this
//! table and enforces these rules, and `docs/architecture.md` follows a push and a pull through the crates.
//!
//! | group | crate | layer | purpose |
//! |---|---|---|---|
//! | | `daemon` | programs | this package: arguments, socket activation, sd_notify, the journal, commands on the host |
//! | `server` | `routes` | interfaces | the HTTP API, authentication and metrics: parses a request, calls `control`, formats the response |
//! | | `console` | interfaces | the web console, which calls the same `control` functions |
//! | | `control` | services | use cases: push, approve, roll out, register a node, save a file, notify |
//! | | `backup` | services | creates, verifies and restores archives of a server |
//! | | `subversion` | services | import, export and takeover from the original server |
//! | | `replication` | storage | the raft log, its write-ahead log, transport, membership and repair |
//! | | `changes` | storage | push rules, checks, proposals, secrets, and the commits that the server creates |
//! | | `repository` | storage | bare git repositories: quarantine, segments, fetch, repack |
//! | | `state` (pure) | decisions | the replicated state, and how each command changes it |
//! | | `notify` | decisions | delivers an event by webhook or mail |
//! | | `http` | foundations | connections, admission control, quotas, long-poll parking, draining; independent of routes |
//! | `node` | `eccfg` | programs | the command on the nodes and for users: arguments, credentials, commits, output |
//! | | `agent` | interfaces | keeps a node up to date: pull, watch, check, confirm, probe, revert |
//! | | `client` | interfaces | the typed HTTP and git client, trust and pinning |
//! | | `services` | storage | installs the files of Postfix and other daemons, as root |
//! | | `worktree` | storage | a node's working copy: scan, merge, swap, recover |
//! | `checker` | `evaluate` | decisions | builds each node's configuration as the mail server does; the option table |
//! | | `validation` | decisions | checks of the mail server's configuration |
//! | `common` | `api` (pure) | decisions | request, response, report and event types, and error codes |
//! | | `settings` (pure) | decisions | `global/ecconfigd.conf` as one type |
//! | | `policy` (pure) | decisions | who may do what: roles, writers, approvals |
//! | | `fleet` (pure) | decisions | the state of a node, and the waves of a rollout |
//! | | `momentum` | foundations | the vendor's syntax and files |
//! | | `git` | foundations | wire protocol, pack format, libgit2 settings |
//! | | `tls` | foundations | certificates, their renewal, and pinned keys |
//! | | `secrets` | foundations | encrypts and decrypts files in the age format |
//! | | `accounts` | foundations | names, roles and password hashes |
//! | | `base` | foundations | paths, atomic files, time, backoff, supervision, metrics |

// These macros panic on a closed pipe: see `ecconfigd_base::print`.
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod daemon;
#[cfg(any(test, fuzzing))]
#[doc(hidden)]
pub mod fuzzing;
