//! Limits for received packs.

use ecconfigd_git::libgit2::{MAX_OBJECT, MAX_OBJECTS};

/// The limits for one pack. A small pack can have a thousand times its size as content.
#[derive(Clone, Copy, Debug)]
pub struct PackLimits {
    /// Maximum size of the pack, in bytes.
    pub packed: u64,
    /// Maximum number of objects.
    pub objects: usize,
    /// Maximum size of one object, in bytes.
    pub object: u64,
    /// Maximum size of all objects together, in bytes.
    pub unpacked: u64,
    /// Maximum number of bytes that must be produced to resolve all deltas, if every delta is
    /// resolved from its first base again.
    pub work: u64,
    /// Maximum size of the content that is held in memory because deltas depend on it, in bytes.
    pub held: u64,
    /// Maximum number of deltas that refer to their base by id. To sort them, libgit2 may look at
    /// each of them as often as there are such deltas.
    pub named_bases: usize,
}

impl PackLimits {
    /// The limits for administrators, and for packs that this server builds.
    pub const ADMINISTRATOR: Self = Self {
        packed: 2 << 30,
        objects: MAX_OBJECTS,
        object: MAX_OBJECT as u64,
        unpacked: 8 << 30,
        work: 1 << 40,
        held: 512 << 20,
        named_bases: MAX_OBJECTS,
    };
    /// The limits for the accounts of nodes, which push only their running configuration.
    pub const NODE: Self = Self {
        packed: 64 << 20,
        objects: 50_000,
        object: 8 << 20,
        unpacked: 256 << 20,
        work: 1 << 30,
        held: 16 << 20,
        named_bases: 4_096,
    };
    /// The limits for a pack that is indexed in memory. They are below those of every account.
    pub const IN_MEMORY: Self = Self {
        packed: 24 << 10,
        objects: 256,
        object: 128 << 10,
        unpacked: 128 << 10,
        work: 1 << 20,
        held: 96 << 10,
        named_bases: 256,
    };
}

/// How a pack is received.
pub struct ReceiveOptions<'a> {
    /// The limits for the pack.
    pub limits: PackLimits,
    /// Whether the client still waits for the result. Called often.
    pub should_continue: &'a dyn Fn() -> bool,
}

impl ReceiveOptions<'static> {
    /// For the pack of a change that this server has built.
    pub(super) const TRUSTED: Self =
        Self { limits: PackLimits::ADMINISTRATOR, should_continue: &|| true };
    /// For a pack of this server or another member that may have all versions of all files.
    pub(crate) const HISTORY: Self = Self {
        limits: PackLimits {
            unpacked: PackLimits::ADMINISTRATOR.work,
            ..PackLimits::ADMINISTRATOR
        },
        should_continue: &|| true,
    };
}
