//! Limits for received packs.

use ecconfigd_git::libgit2::{MAX_OBJECT, MAX_OBJECTS};

/// The limits for one pack. A small pack can inflate to a thousand times its size.
#[derive(Clone, Copy, Debug)]
pub struct PackLimits {
    /// Maximum size of the pack, in bytes.
    pub packed: u64,
    /// Maximum number of objects.
    pub objects: usize,
    /// Maximum size of one object, in bytes.
    pub object: u64,
    /// Maximum total size of the inflated objects, in bytes.
    pub unpacked: u64,
    /// Maximum number of bytes produced while resolving deltas, assuming that no intermediate result is cached.
    pub work: u64,
    /// Maximum total size of the delta bases held in memory, in bytes.
    pub base_memory: u64,
    /// Maximum number of REF_DELTA entries. libgit2 can take quadratic time to resolve them.
    pub ref_deltas: usize,
}

impl PackLimits {
    /// The limits for administrators, and for packs that this server builds.
    pub const ADMINISTRATOR: Self = Self {
        packed: 2 << 30,
        // Ten years of changes have about 100,000. Eight such pushes at once must fit the memory budget.
        objects: 200_000,
        object: MAX_OBJECT as u64,
        unpacked: 8 << 30,
        work: 1 << 40,
        base_memory: 2 * MAX_OBJECT as u64,
        ref_deltas: MAX_OBJECTS,
    };
    /// The limits for node accounts, which push only their running configuration.
    pub const NODE: Self = Self {
        packed: 64 << 20,
        objects: 50_000,
        object: 8 << 20,
        unpacked: 256 << 20,
        work: 1 << 30,
        base_memory: 16 << 20,
        ref_deltas: 4_096,
    };
}

/// Options for receiving a pack.
pub struct ReceiveOptions<'a> {
    /// The limits for the pack.
    pub limits: PackLimits,
    /// Returns false once the client has disconnected. Called frequently.
    pub should_continue: &'a dyn Fn() -> bool,
}

impl ReceiveOptions<'static> {
    /// Options for a pack that this server built for a single change.
    pub(super) const TRUSTED: Self =
        Self { limits: PackLimits::ADMINISTRATOR, should_continue: &|| true };
    /// Options for a pack that may contain an entire history, built by this server or another member.
    pub(crate) const HISTORY: Self = Self {
        limits: PackLimits {
            objects: MAX_OBJECTS,
            unpacked: PackLimits::ADMINISTRATOR.work,
            base_memory: 512 << 20,
            ..PackLimits::ADMINISTRATOR
        },
        should_continue: &|| true,
    };
}
