use ecconfigd_git::refs::{Author, BOOT};

use super::*;
use crate::tests::fixtures::{api_token, create_refs, password, proposal, send, with_accounts};
use crate::{
    ChangeOptions, Command, Credential, Operation, Overrides, RefTransaction, SubclusterChange,
};

const TIME: i64 = 1_000;

fn id(byte: u8) -> Id {
    Id::from_bytes([byte; 20])
}

fn site() -> State {
    let mut state = with_accounts(&["admin", "postmaster"]);
    state.set_subcluster("global", &Default::default(), Overrides::default());
    state
}

fn command(moves: Vec<(&str, Vec<RefCommand>)>, transition: ChangeTransition) -> Command {
    let mut changes = Vec::new();
    for (subcluster, updates) in moves {
        changes.push(SubclusterChange {
            subcluster: subcluster.into(),
            change: Operation::Move(RefTransaction { updates, ..RefTransaction::default() }),
            author: Author { who: "admin".into(), from: "here".into(), when: 0 },
        });
    }
    Command::ChangeSubclusters {
        changes,
        member: "m0".into(),
        changes_rules: false,
        options: None,
        transitions: vec![transition],
    }
}

fn push_of(state: &State, subclusters: &[&str], commit: u8, push: ProposalPush) -> Command {
    let mut moves = Vec::new();
    for subcluster in subclusters {
        let update = |prefix, new| {
            let name = format!("{prefix}{}", push.name);
            RefCommand { old: state.value_of(subcluster, &name), name, new }
        };
        moves.push((*subcluster, vec![update(PROPOSALS, id(commit)), update(CANCELLED, Id::ZERO)]));
    }
    command(moves, ChangeTransition::Push(push.into()))
}

fn named(name: &str) -> ProposalPush {
    ProposalPush { name: name.into(), ..ProposalPush::default() }
}

fn step_of(state: &State, name: &str, step: TransitionStep) -> Command {
    let record = state.changes.named("west", name).unwrap();
    let mut moves = Vec::new();
    for part in &record.change.parts {
        let mut updates = record.branch_updates(state, &part.subcluster, &step);
        if step == TransitionStep::Commit {
            let old = state.value_of(&part.subcluster, BOOT);
            updates.push(RefCommand { name: BOOT.into(), old, new: part.commit });
        }
        moves.push((part.subcluster.as_str(), updates));
    }
    command(moves, record.transition(step))
}

fn send_as(state: &mut State, account: &str, command: Command) -> Result<(), Rejection> {
    let credential = password(state, account);
    send(state, &credential, command, TIME)
}

fn push(state: &mut State, subclusters: &[&str], commit: u8, pushed: ProposalPush) {
    let command = push_of(state, subclusters, commit, pushed);
    send_as(state, "admin", command).unwrap();
}

fn step(state: &mut State, name: &str, step: TransitionStep) {
    let command = step_of(state, name, step);
    send_as(state, "postmaster", command).unwrap();
}

fn approval() -> TransitionStep {
    TransitionStep::Approve { account: "postmaster".into(), binding: "digest".into() }
}

fn cancellation() -> TransitionStep {
    TransitionStep::Cancel { reason: "not needed".into(), is_deployed: false }
}

#[test]
fn only_one_of_two_racing_transitions_succeeds() {
    let mut before = site();
    push(&mut before, &["west"], 1, named("a"));
    let ends = [TransitionStep::Commit, cancellation()].map(|step| step_of(&before, "a", step));
    let mut winners = ends.to_vec();
    winners.push(push_of(&before, &["west"], 2, named("a")));
    let mut losers = winners.clone();
    losers.push(step_of(&before, "a", approval()));
    for winner in &winners {
        for loser in &losers {
            let mut state = before.clone();
            send_as(&mut state, "admin", winner.clone()).unwrap();
            let result = send_as(&mut state, "admin", loser.clone());
            assert!(matches!(result, Err(Rejection::StaleRef { .. })), "{winner:?} {loser:?}");
        }
    }
}

#[test]
fn decision_does_not_apply_to_the_same_commit_with_other_conditions() {
    let state = &mut site();
    push(state, &["west"], 1, named("a"));
    let late = [TransitionStep::Commit, approval()].map(|step| step_of(state, "a", step));
    step(state, "a", cancellation());
    push(state, &["west"], 1, ProposalPush { at: Some(TIME), ..named("a") });
    for command in late {
        assert!(matches!(send_as(state, "admin", command), Err(Rejection::StaleRef { .. })));
    }
}

#[test]
fn push_supersedes_approvals_and_keeps_the_earlier_authors() {
    let state = &mut site();
    push(state, &["west"], 1, named("a"));
    step(state, "a", approval());
    let update = push_of(state, &["west"], 2, named("a"));
    send_as(state, "postmaster", update).unwrap();
    let record = state.changes.named("west", "a").unwrap();
    assert_eq!(record.conditions.approvals, [("postmaster".to_owned(), None)].into());
    assert_eq!(record.proposed_by(), ["admin", "postmaster"]);
    assert_eq!(record.change.credential, password(state, "postmaster"));
}

#[test]
fn committed_record_names_the_author_instead_of_the_approver() {
    let state = &mut site();
    let options = ChangeOptions { now: true, ..ChangeOptions::default() };
    push(state, &["global", "west"], 1, ProposalPush { options, ..named("a") });
    assert!(state.changes.named("global", "a").unwrap().change.options.now);
    assert!(state.changes.listed_in("global").is_empty());
    step(state, "a", TransitionStep::Commit);
    assert!(state.changes.waiting.is_empty());
    let committed = state.changes.ending_at("global", id(1)).unwrap();
    assert_eq!(committed.credential, password(state, "admin"));
}

#[test]
fn branch_cannot_move_without_its_record_or_its_other_half() {
    let state = &mut site();
    for prefix in [PROPOSALS, CANCELLED] {
        send_as(state, "admin", create_refs(vec![format!("{prefix}a")])).unwrap_err();
    }
    push(state, &["west", "global"], 1, named("joint"));
    push(state, &["west"], 1, ProposalPush { at: Some(TIME), ..named("scheduled") });
    let record = state.changes.named("west", "joint").unwrap();
    let updates = record.branch_updates(state, "west", &TransitionStep::Commit);
    let one_half = command(vec![("west", updates)], record.transition(TransitionStep::Commit));
    let joint = push_of(state, &["west"], 2, named("joint"));
    let scheduled = push_of(state, &["west"], 2, named("scheduled"));
    let mut rejection = |command| send_as(state, "admin", command).unwrap_err();
    assert!(matches!(rejection(one_half), Rejection::StaleRef { .. }));
    assert!(matches!(rejection(joint), Rejection::JointProposal { .. }));
    assert!(matches!(rejection(scheduled), Rejection::ImmutableSchedule(_)));
}

#[test]
fn cancelled_change_keeps_its_commit_until_it_expires_or_its_name_is_used() {
    let state = &mut site();
    for name in ["a", "b"] {
        push(state, &["west", "global"], 1, named(name));
        step(state, name, cancellation());
        assert_eq!(state.value_of("global", &format!("{CANCELLED}{name}")), id(1));
    }
    let expected = Cancellation { time: TIME, reason: "not needed".into() };
    assert_eq!(state.changes.named("west", "a").unwrap().cancellation(), Some(&expected));
    step(state, "a", TransitionStep::Expire);
    push(state, &["west"], 2, named("b"));
    let [left, new] = state.waiting_changes()[..] else { panic!("{:?}", state.changes) };
    assert_eq!(left.subcluster(), "global");
    assert_ne!(left.cancellation(), Some(&expected));
    assert!(new.is_open());
}

#[test]
fn push_that_has_not_seen_a_cancellation_is_rejected() {
    let state = &mut site();
    push(state, &["west"], 1, named("a"));
    step(state, "a", cancellation());
    let create = RefCommand { name: format!("{PROPOSALS}a"), old: Id::ZERO, new: id(2) };
    let late = command(vec![("west", vec![create])], ChangeTransition::Push(named("a").into()));
    assert!(matches!(send_as(state, "admin", late), Err(Rejection::StaleRef { .. })));
}

#[test]
fn successor_learns_that_its_predecessor_was_committed() {
    let state = &mut site();
    push(state, &["west"], 1, ProposalPush { at: Some(1), ..named("open") });
    let predecessor = Predecessor {
        subcluster: "west".into(),
        name: "open".into(),
        version: state.changes.named("west", "open").unwrap().version,
        commit: id(1),
        is_deployed: false,
    };
    let later = |name| ProposalPush { builds_on: vec![predecessor.clone()], ..named(name) };
    push(state, &["west"], 2, later("close"));
    step(state, "open", TransitionStep::Commit);
    assert!(state.changes.named("west", "close").unwrap().conditions.builds_on[0].is_deployed);
    let late = push_of(state, &["west"], 3, later("late"));
    assert_eq!(send_as(state, "admin", late), Err(Rejection::PredecessorEnded("open".into())));
}

#[test]
fn change_that_differs_in_an_adopted_repository_has_no_proposer() {
    let state = &mut site();
    push(state, &["west", "global"], 1, named("moved"));
    push(state, &["west"], 1, named("deleted"));
    push(state, &["west"], 1, named("intact"));
    step(state, "moved", approval());
    let branches = [("moved", 2), ("added", 2), ("intact", 1)];
    let refs = branches.map(|(name, commit)| (format!("{PROPOSALS}{name}"), id(commit))).into();
    state.adopt_repository("west", &refs, Overrides::default(), TIME);
    let changes = state.waiting_changes();
    let proposers = changes.iter().map(|change| (change.name.as_str(), change.proposed_by().len()));
    let expected = [("moved", 0), ("added", 0), ("intact", 1), ("moved", 0)];
    assert_eq!(proposers.collect::<Vec<_>>(), expected);
    assert!(changes.iter().all(|change| change.conditions.approvals.is_empty()));
}

#[test]
fn half_in_global_cannot_be_committed_after_its_subcluster_is_deleted() {
    let state = &mut site();
    push(state, &["west", "global"], 1, named("a"));
    let deletion = Command::DeleteSubcluster { subcluster: "west".into() };
    send_as(state, "admin", deletion).unwrap();
    let [left] = state.waiting_changes()[..] else { panic!("{:?}", state.changes) };
    assert_eq!((left.subcluster(), &left.account), ("global", &None));
}

#[test]
fn budget_spans_the_tokens_of_an_account_and_blocks_nothing_else() {
    let state = &mut site();
    state.api_tokens.0.insert("ci".into(), api_token(state, "admin", "ci"));
    for number in 0..MAX_WAITING {
        send(state, &Credential::ApiToken("ci".into()), proposal(&number.to_string()), 0).unwrap();
    }
    let rejection = send_as(state, "admin", proposal("more")).unwrap_err();
    assert!(matches!(rejection, Rejection::TooManyWaiting { .. }));
    send_as(state, "postmaster", proposal("more")).unwrap();
    send_as(state, "admin", create_refs(vec![BOOT.into()])).unwrap();
}

#[test]
fn cancelled_changes_have_a_budget_too() {
    let state = &mut site();
    for name in (0..MAX_RETAINED).map(|number| number.to_string()) {
        push(state, &["west"], 1, named(&name));
        step(state, &name, cancellation());
        state.take_changed_rows().unwrap();
    }
    let result = send_as(state, "admin", proposal("more"));
    assert!(matches!(result, Err(Rejection::TooManyCancelled { .. })));
}
