"""Bugs in the node's decisions, each of which breaks a guarantee of docs/nodes.md."""

from mutation import Mutation

WITH_RESTART = "--test node_search one_change_with_a_restart_command"
MANUAL = "--test node_search one_change_without_a_restart_command"
SEVERAL = "--test node_search several_changes"
FIRST_CONTACT = "--test node_search first_contact"

MUTATIONS = {
    # The node keeps only the release before the current one, so two late failures in a row leave no way back.
    "one-way-back": Mutation(
        SEVERAL, "node/trial.rs", "const MAX_SNAPSHOTS: usize = 6;", "const MAX_SNAPSHOTS: usize = 2;"
    ),
    # After a stop, the stable release counts as proven, even on a node that has skipped it.
    "stable-needs-no-trial": Mutation(
        SEVERAL,
        "node/trial.rs",
        "        if outcome == TrialOutcome::Passed {\n",
        "        if outcome == TrialOutcome::Passed || (trial.is_new && tree.release == self.assignment.stable) {\n",
    ),
    # A snapshot that has failed once is never tried again, although an outage may have failed it.
    "bad-is-final": Mutation(
        WITH_RESTART,
        "node/decide.rs",
        "        trees.sort_by_key(",
        "        trees.retain(|tree| !self.is_rejected(*tree));\n        trees.sort_by_key(",
    ),
    # The newest snapshot that has worked wins, even if it is withdrawn.
    "newest-good": Mutation(
        WITH_RESTART,
        "node/decide.rs",
        "self.ways_back().into_iter().find(|tree| self.is_acceptable(*tree))",
        "self.snapshots().map(|(tree, _)| tree).find(|tree| !self.is_rejected(*tree))",
    ),
    # Every outage reverts the files, however long they have worked.
    "always-revert": Mutation(
        WITH_RESTART,
        "node/decide.rs",
        "Phase::Watching { .. } if self.health",
        "Phase::Watching { .. } | Phase::Idle if self.health",
    ),
    # A trial rejects files although the mail server was already unhealthy.
    "blame-always": Mutation(
        WITH_RESTART, "node/trial.rs", "let has_strike = was_healthy && ", "let has_strike = "
    ),
    # The previous files are built when they are needed, which takes a server and disk space.
    "revert-needs-disk": Mutation(
        WITH_RESTART,
        "node/decide.rs",
        "        let mut trees = self.ways_back();\n",
        "        let mut trees = self.ways_back();\n        trees.retain(|_| facts.build != BuildAbility::Impossible);\n",
        whole_system="reverts need no server and no space",
    ),
    # A trial is recorded only after its load, so a crash leaves files that count as loaded.
    "record-afterward": Mutation(
        WITH_RESTART,
        "node/trial.rs",
        "        self.phase = Phase::Loading(round);\n        self.record_placed",
        "        self.record_placed",
    ),
    # A mail server that refuses the files passes, because it is still healthy with the previous ones.
    "health-is-enough": Mutation(
        WITH_RESTART,
        "node/trial.rs",
        "        if outcome == TrialOutcome::Passed {\n",
        "        if self.health.is_passing() {\n",
    ),
    # A mail server that a load has killed gets the next release, with which it may not start.
    "dead-gets-next": Mutation(
        SEVERAL,
        "node/trial.rs",
        "Some(killer) if is_dead => self.blame_for_death(killer),",
        "Some(_) if is_dead => Phase::Waiting { keeps: None },",
    ),
    # A retry from the servers replaces the snapshot of a dead mail server before anybody has started it.
    "retry-reaches-dead": Mutation(
        MANUAL,
        "node/memory.rs",
        "self.assignment.retries {\n            self.forget_failures();",
        "self.assignment.retries {\n            self.retry_here();",
    ),
    # Once a person has started the snapshot, the round goes on, and kills the mail server again.
    "start-resumes-round": Mutation(
        MANUAL,
        "node/decide.rs",
        "            NodeAction::Try(self.current)\n",
        "            let other = self.snapshots().map(|(tree, _)| tree).find(|tree| !self.is_withdrawn(*tree));\n"
        "            NodeAction::Try(other.unwrap_or(self.current))\n",
    ),
    # A kill that needs a person counts like any other failure, so two more releases can repeat it.
    "kill-counts-once": Mutation(
        SEVERAL,
        "node/trial.rs",
        "self.add_strike(killer, StrikeLevel::Fatal);",
        "self.add_strike(killer, StrikeLevel::Rejected);",
    ),
    # Every new release is tried, however many have failed.
    "no-limit": Mutation(
        SEVERAL, "node/memory.rs", "const MAX_REJECTED_RELEASES: usize = 3;", "const MAX_REJECTED_RELEASES: usize = 99;"
    ),
    # An outage loads a withdrawn release in every round.
    "withdrawn-every-round": Mutation(WITH_RESTART, "node/trial.rs", "            round.tried.push(tree);\n", ""),
    # The files of the bootstrap are a snapshot, although no mail server has run them.
    "checkout-is-snapshot": Mutation(
        FIRST_CONTACT,
        "node/memory.rs",
        "snapshots: Vec::new(),",
        "snapshots: vec![TreeSnapshot { tree: live, copy: live.files, is_confirmed: false }],",
    ),
    # The packaged templates are loaded like any release.
    "templates-are-wanted": Mutation(
        FIRST_CONTACT, "node/decide.rs", "Some(tree.files) && !is_re", "Some(tree.files) && false && !is_re"
    ),
    # The files that the bootstrap finds are no snapshot, so a bad first commit has no way back.
    "files-are-no-snapshot": Mutation(
        FIRST_CONTACT,
        "node/memory.rs",
        "Self { snapshots, phase: Phase::Idle,",
        "Self { snapshots: snapshots[..0].to_vec(), phase: Phase::Idle,",
    ),
}
