//! Git's smart HTTP protocol: fetches, pushes, and their progress.

mod arrival;
mod fetch;
pub mod push;
pub mod small_packs;

/// How far a transfer has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransferProgress<'a> {
    /// Objects are received from the server.
    Receiving {
        /// Objects received so far.
        objects: usize,
        /// Objects in all.
        total: usize,
        /// Bytes received so far.
        bytes: usize,
    },
    /// Objects are packed for a push.
    Packing {
        /// Objects packed so far.
        objects: usize,
        /// Objects in all.
        total: usize,
    },
    /// A push is sent.
    Sending {
        /// Bytes sent so far.
        bytes: u64,
        /// Bytes in all.
        total: u64,
    },
    /// A message of the server, safe to print on a terminal.
    Server(&'a str),
}
