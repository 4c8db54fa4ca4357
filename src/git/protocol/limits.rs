//! Limits for one request. They are far above what git's own clients send, and low enough that no
//! request can harm the server.

/// Maximum length of a packet line in bytes, including the four digits of its length
/// (`LARGE_PACKET_MAX` in git's pkt-line.h).
pub const MAX_PKT: usize = 65520;
/// Maximum number of wants in a fetch.
pub const MAX_WANTS: usize = 65_536;
/// Maximum number of haves in one request of a fetch.
pub const MAX_HAVES: usize = 65_536;
/// Maximum number of shallow commits that a client may send.
pub const MAX_SHALLOWS: usize = 65_536;
/// Maximum number of references in a push. Repositories with a tag for each day are moved here as a whole.
pub const MAX_COMMANDS: usize = 16_384;
/// The same of a push whose references change all or none: each takes an open file.
pub const MAX_ATOMIC_COMMANDS: usize = 1_024;
/// Maximum number of options in a push (`git push -o`), each of which is a packet line.
pub const MAX_PUSH_OPTIONS: usize = 16;
/// Maximum number of prefixes in an `ls-refs`. Like git, the server ignores all prefixes if there
/// are more, and sends all references (`TOO_MANY_PREFIXES` in git's ls-refs.c).
pub const MAX_REF_PREFIXES: usize = 65_536;
/// Maximum number of references that a shallow fetch may exclude with `deepen-not`.
pub const MAX_DEEPEN_NOT: usize = 256;
/// Maximum length of a filter, in bytes.
pub const MAX_FILTER: usize = 1_024;
/// Maximum length of the name of a reference, in bytes. Neither git nor libgit2 supports longer
/// names (`GIT_REFNAME_MAX` in libgit2's refs.h), and a name that is part of an answer must fit
/// into a packet line.
pub const MAX_REF_NAME: usize = 1_024;
