//! Git's smart HTTP protocol: fetches, pushes, and their progress.

mod fetch;
mod incoming_pack;
pub mod joint_push;
pub mod push;
pub mod small_packs;

/// A progress update from a fetch or push.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransferProgress<'a> {
    /// Receiving objects from the server.
    Receiving {
        /// Objects received so far.
        objects: usize,
        /// Total number of objects.
        total: usize,
        /// Bytes received so far.
        bytes: usize,
    },
    /// Packing objects for a push.
    Packing {
        /// Objects packed so far.
        objects: usize,
        /// Total number of objects.
        total: usize,
    },
    /// Sending a push.
    Sending {
        /// Bytes sent so far.
        bytes: u64,
        /// Total number of bytes.
        total: u64,
    },
    /// A message from the server, safe to print on a terminal.
    Server(&'a str),
}
