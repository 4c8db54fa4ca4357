//! ecconfigd, the configuration server of a mail cluster: git repositories over TLS on port 2027.
//!
//! The map. Each floor calls only those above it in this list:
//!
//! | floor | what it knows |
//! |---|---|
//! | [`layout`], `events` | every path, below one root; the ids of what operators act on |
//! | [`version`], `tunable` | the version and commit of this build; timeouts that tests can change |
//! | `bounded_cache`, `glob` | values that are made again if they are not there; patterns with `*` |
//! | `commit_signature` | which SSH key has signed a commit |
//! | `process`, `print` | what each program gives up at its start; lines that somebody may read or not |
//! | [`metrics`] | what is counted while the server works; `server/metrics` adds what is so now |
//! | `files` | files written atomically and durably, to which account they belong, what is mounted among them |
//! | `libgit2` | the settings of that library |
//! | `pack_intake` | how a pack enters a repository: incoming directory, publication, left-overs |
//! | `pack_format` | packs and their indexes as bytes: read, written and merged without unpacking |
//! | `package_switch` | the script that exchanges the original's programs and the package's |
//! | `audit` | who changed what: the record, and the notes that commands on the host leave |
//! | [`momentum`] | the vendor's files: configuration syntax, cluster.boot, environment, peers; and what a node can check out |
//! | `notify` | events, and how a webhook or a mail takes one. `server/notifications` notices them, and `replication` keeps them until they are sent |
//! | [`protocol`] | git's wire format, without I/O |
//! | `rollout` | decisions alone, while a revision goes out in waves: `rollouts` which node is to run which revision, `plan` the waves and their order, `decide` what happens next |
//! | [`validation`] | whether the configuration of a subcluster is valid: one answer for eccfg and the server |
//! | [`accounts`] | names, roles and hashed passwords |
//! | [`tls`] | certificates: made, served, and, if they were made here, renewed 30 days before their end (`renewal`) |
//! | [`node`] | eccfg: `working_copy` changes files, `remote` asks servers, `watch` waits for revisions (`watch/jitter` spreads the nodes that connect again), `confirmation` has the mail server take a revision or the node go back. Stands beside the floors below, on those above |
//! | [`repository`] | libgit2: quarantine, compare-and-swap, packs, files. Blocks. `repository/push_rules` has what may be pushed: `fast_forward`, and `content`, for files that no node could check out. `repository/checks` asks `validation` about the others. `repository/proposals` has changes that wait for approval |
//! | [`replication`] | the log through which every change goes, on one server or on all of a cluster. Its `mod.rs` tells what is durable before a commit is acknowledged, and `proposal/entry` has the form of an entry |
//! | `backup` | all that a server has in one archive: made, checked, put back |
//! | `import` | Subversion's dumps as commits, and commits as dumps |
//! | `takeover` | what the original has on this host, and what each part of it becomes |
//! | [`server`] | HTTP: connections, routes, who asks (`login_throttle` slows guessing), bounded work, draining. A new address goes into `route`, and `service` calls its function. `console` has the pages for browsers |
//! | [`daemon`] | the process: arguments, log, sockets, what systemd is told, first start, signals, the look at the certificate |
//!
//! Four ways through it:
//!
//! - **A file is read**: `server::accept` → `connection` → `service`, which calls `auth`, `route` and `file` →
//!   [`repository::Subcluster::resolve_revision`] and `read_path`, on handles that stay open.
//! - **A change is committed**: … → `receive_pack` takes the body in (`upload`, spooled to disk) →
//!   `push`: [`protocol::PushRequest`] → [`repository::Quarantine`] → [`repository::judge`()] →
//!   [`replication::Log::propose`] → the entry is on the disk of this server, or of a majority →
//!   [`repository::Store::apply`], the one place where references move → the new
//!   [`repository::Snapshot`] is published → the report. `docs/architecture.md` has every step, what
//!   is on the disk at each, and how to add a route, an entry, a command or a check.
//! - **A node is brought up to date**: `info_refs` and `ls-refs` are answered from the snapshot in
//!   memory; `upload_pack` → [`repository::Subcluster::fetch`] negotiates, and the pack is assembled
//!   from cached *segments*: a base and the changes since, or the changes alone. Equal requests share
//!   one pack. If no segments fit (shallow histories, filters, unusual haves), the objects are selected
//!   by comparing directories with those of the parents, and the pack is spooled before its first byte
//!   is sent.
//! - **A node asks whether there is anything new**: `subclusters` answers from the snapshots, mostly
//!   with 304; with `wait=` when a snapshot is published that makes another answer.
//!
//! Background work on repositories (segments of accepted changes, new bases, consolidation of packs) is
//! done by the thread that [`repository::Store::start_upkeep`] starts.
//!
//! Blocking work runs on threads made for it, through `server::work_pool`, which bounds how much of
//! each kind there is and how many wait for it.

// They panic when the reader has gone: see `ecconfigd_base::print`.
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod daemon;
#[cfg(any(test, fuzzing))]
#[doc(hidden)]
pub mod fuzzing;
