"""Bugs in the node's decisions, each of which breaks a guarantee of docs/nodes.md."""

from mutation import Mutation

WITH_RESTART = "--test node_search one_change_with_a_restart_command"
MANUAL = "--test node_search one_change_without_a_restart_command"
SEVERAL = "--test node_search several_changes"
FIRST_CONTACT = "--test node_search first_contact"
WAVES = "--test node_search waves_the_probe"
UNDO = "--test node_search undo_of_another_change"
TWO_DAEMONS = "--test node_search two_daemons"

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
        "(tree, _)| tree));\n        trees.sort_by_key(",
        "(tree, _)| tree));\n        trees.retain(|tree| !self.is_rejected(*tree));\n        trees.sort_by_key(",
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
        "node/run.rs",
        "if self.memory.is_watching() && !self.mode.only_records {",
        "if self.memory.is_settled() && !self.mode.only_records {",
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
    # Any new release counts as a return to the stable one, so the probe never reverts.
    "never-probed": Mutation(
        WAVES, "node/load.rs", "if is_leaving && tree.release == memory.assignment.stable {", "if !is_leaving {"
    ),
    # A node tries the candidate of a wave before the servers know that it has fetched it.
    "no-report-of-fetch": Mutation(
        WAVES, "node/run.rs", "run.needs_poll = fetched.assignment.is_in_wave;", "run.needs_poll = false;"
    ),
    # A dead mail server is not restarted for a snapshot.
    "snapshot-needs-no-restart": Mutation(
        WITH_RESTART,
        "node/load.rs",
        "let is_worth_it = !loading.trial.is_new || loading.was_failing.contains(&daemon);",
        "let is_worth_it = loading.trial.is_new;",
    ),
    # The working daemons load a new release first, and keep it once the dead one has failed.
    "dead-daemon-goes-last": Mutation(
        TWO_DAEMONS, "node/load.rs", "for group in [failing, working] {", "for group in [working, failing] {"
    ),
    # The files for a dead service stay where the mail server would read them.
    "files-stay-for-dead-service": Mutation(
        TWO_DAEMONS, "node/trial.rs", "None if is_dead && !result.is_in_use =>", "None if is_dead =>"
    ),
    # An undo of anything clears all failures.
    "undo-forgets-all": Mutation(
        UNDO, "node/memory.rs", "!has_change(strike.tree) || strike.tree.position() > first_working", "false"
    ),
    # An outage rejects good files until a retry.
    "outage-is-blamed": Mutation(WITH_RESTART, "node/decide.rs", "        self.excuse_outage();\n", ""),
}
