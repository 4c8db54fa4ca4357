//! Clusters of several servers, using the real binaries on one machine.

#[path = "../server/fixture/mod.rs"]
#[allow(dead_code, unused_imports, reason = "shared with the server tests")]
mod fixture;

mod accounts;
mod addresses;
mod all_nodes;
mod as_member;
mod big_change;
mod by_hand;
mod damaged_accounts;
mod damaged_log;
mod damaged_repository;
mod deleted_subclusters;
mod disks;
mod failover;
mod fleet;
mod follow_only;
mod forgotten_nodes;
mod joining;
mod late_member;
mod load;
mod machines;
mod majority;
mod many_nodes;
mod members_only;
mod node_keys;
mod old_copies;
mod orders;
mod pushers;
mod pushes;
mod put_out;
mod recovery;
mod restoring;
mod rolling_restart;
mod rollouts;
mod slow_entry;
mod statements;
mod stopping;
mod stuck;
mod svn_import;
mod vote_only;
