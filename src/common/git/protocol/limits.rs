//! Per-request limits. They are far above what git sends, but low enough that no request can overload the server.

/// Maximum length of a pkt-line in bytes, including its length prefix (`LARGE_PACKET_MAX` in git's pkt-line.h).
pub const MAX_PKT: usize = 65520;
/// Maximum number of wants in a fetch.
pub const MAX_WANTS: usize = 65_536;
/// Maximum number of haves in a single fetch request.
pub const MAX_HAVES: usize = 65_536;
/// Maximum number of shallow commits that a client may send.
pub const MAX_SHALLOWS: usize = 65_536;
/// Maximum number of refs in a push. It is high enough to push a repository with a tag for every day.
pub const MAX_COMMANDS: usize = 16_384;
/// Maximum number of refs in an atomic push, where each ref holds a file descriptor open.
pub const MAX_ATOMIC_COMMANDS: usize = 1_024;
/// Maximum number of push options (`git push -o`).
pub const MAX_PUSH_OPTIONS: usize = 16;
/// Maximum number of prefixes in an `ls-refs` request. If there are more, the server ignores them and sends all refs,
/// as git does (`TOO_MANY_PREFIXES` in ls-refs.c).
pub const MAX_REF_PREFIXES: usize = 65_536;
/// Maximum number of `deepen-not` refs in a shallow fetch.
pub const MAX_DEEPEN_NOT: usize = 256;
/// Maximum length of a ref name, in bytes. This is libgit2's limit (`GIT_REFNAME_MAX` in refs.h), and the name must
/// also fit in a pkt-line of the response.
pub const MAX_REF_NAME: usize = 1_024;
