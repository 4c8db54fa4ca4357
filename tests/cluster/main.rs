//! Clusters of several servers, using the real binaries on one machine.

#[path = "../fixture/mod.rs"]
#[allow(dead_code, unused_imports, reason = "each suite uses a part")]
mod fixture;

mod accounts;
mod addresses;
mod all_nodes;
mod clocks;
mod damaged_accounts;
mod damaged_log;
mod damaged_repository;
mod deleted_subclusters;
mod disks;
mod failover;
mod fleet;
mod format;
mod joining;
mod joint_push;
mod large_push;
mod late_member;
mod load;
mod manual_changes;
mod many_nodes;
mod member_client;
mod members_only;
mod node_keys;
mod old_copies;
mod overrides;
mod pushers;
mod pushes;
mod quorum;
mod read_replica;
mod recovery;
mod removed_members;
mod removed_nodes;
mod restored_settings;
mod restoring;
mod rolling_restart;
mod rollouts;
mod scheduled;
mod secret_keys;
mod shutdown;
mod slow_entry;
mod status;
mod stuck;
mod svn_import;
mod tokens;
mod witness;
