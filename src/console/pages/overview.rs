//! The overview: whether anything needs attention, and if so, what and where.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::SystemTime;

use ecconfigd_api::{NodeState, RolloutPhase, RolloutStatus};
use ecconfigd_control::Error;
use ecconfigd_control::fleet::{self, StateCounts};
use ecconfigd_momentum::GLOBAL;
use ecconfigd_repository::browse;
use ecconfigd_repository::{RevisionInfo, Snapshot};
use ecconfigd_validation::counted;

use super::cluster::member_table;
use super::phrases::{self, ago, node_link, revision_link};
use super::proposal::url_of;
use crate::html::{HtmlTable, Page, Paragraph, Phrase};
use crate::parameters::url;
use crate::visit::Visit;

/// Maximum number of failed nodes listed, and of proposals per subcluster.
const NAMED: usize = 5;
/// How many recent changes are listed.
const LAST_CHANGES: usize = 8;
/// A certificate needs attention this many days before it expires. The server renews its own certificates earlier.
const CERTIFICATE_DAYS: i64 = 28;

/// The location of a problem, its description, and the suggested next step.
type Issue = [Phrase; 3];

pub(super) fn page(visit: &Visit) -> Result<Page, Error> {
    let (rows, names) = (visit.fleet(), visit.app.store.names());
    let counts = fleet::counts(&rows);
    let mut issues = server_issues(visit);
    let machines = rows.chunk_by(|one, next| std::ptr::eq(one.received, next.received));
    let failed = machines
        .filter_map(|rows| rows.iter().find(|row| row.state() == NodeState::Failed))
        .take(NAMED);
    issues.extend(
        failed
            .map(|row| [node_link(row.node()), row.reason().into(), phrases::culprit(visit, row)]),
    );
    let (mut lines, mut newest) = (Vec::new(), Vec::new());
    for name in names.iter().map(|name| name.as_str()) {
        let Some(Ok(subcluster)) = visit.app.store.get_if_open(name) else {
            issues.push([
                name.into(),
                "Its repository cannot be read.".into(),
                typed("journalctl -u ecconfigd"),
            ]);
            continue;
        };
        let (snapshot, counts) =
            (subcluster.snapshot(), counts.get(name).copied().unwrap_or_default());
        let rollout = visit.rollout(name);
        issues.extend(subcluster_issues(name, &snapshot, &rollout, counts));
        let Some(facts) =
            snapshot.head.and_then(|head| browse::revision_info(&subcluster, head.revision).ok())
        else {
            continue;
        };
        let files = Phrase::link(name, url("files", &[("s", &name)]));
        lines.push([
            files,
            revision_link(name, facts.number),
            visit.app.author(name, &facts).into(),
            ago(facts.time),
            phrases::rollout(&rollout),
            bar(name, counts),
        ]);
        newest.push((name, facts));
    }
    let mut page = Page::live("Overview");
    match issues.is_empty() {
        true => page.add(Paragraph::marked("fine", "No problems found.")),
        false => page.section("Needs attention", HtmlTable::new(["Where", "What", "Next"], issues)),
    }
    phrases::warn_of_unreachable_members(visit, &mut page);
    page.section(
        "Subclusters",
        HtmlTable::new(["Subcluster", "Revision", "Author", "When", "Rollout", "Nodes"], lines),
    );
    page.section("Recent changes", phrases::revisions(visit, last_changes(visit, newest)));
    page.section("Members", member_table(visit));
    Ok(page)
}

fn server_issues(visit: &Visit) -> Vec<Issue> {
    let (log, pair) = (&visit.app.log, visit.app.tls.pair());
    let own = log
        .impairment()
        .filter(|_| visit.members.is_empty())
        .map(|it| (log.members().own_name(), it.to_string()));
    let members = visit.members.iter().filter_map(|it| Some((&*it.name, it.problem()?))).chain(own);
    let mut issues: Vec<Issue> = members
        .map(|(name, what)| [name.into(), what.into(), typed("systemctl status ecconfigd")])
        .collect();
    if pair.days_left(SystemTime::now()) <= CERTIFICATE_DAYS {
        let what = format!("The certificate expires on {}.", pair.expiry_date());
        issues.push([
            log.members().own_name().into(),
            what.into(),
            "Install a new one in /var/ecconfigd/apache.".into(),
        ]);
    }
    let outbox = log.state().outbox.clone();
    let tried = outbox.notifications().filter(|(_, it)| it.is_finished || it.failure.is_some());
    let last: BTreeMap<_, _> = tried.map(|(_, it)| (&it.receiver, it)).collect();
    let active = visit.app.settings();
    if let Some(problem) = &active.problem {
        issues.push(["global".into(), problem.to_string().into(), typed("ecconfigd check global")]);
    }
    let receivers = &active.settings.receivers;
    let failures =
        receivers.iter().filter_map(|it| Some((&it.name, last.get(&it.name)?.failure.as_ref()?)));
    for (receiver, reason) in failures {
        let next = Phrase::link("Show notifications", url("notifications", &[]));
        issues.push([
            receiver.clone().into(),
            format!("Delivery is failing ({reason}).").into(),
            next,
        ]);
    }
    issues
}

fn subcluster_issues(
    name: &str,
    snapshot: &Snapshot,
    rollout: &RolloutStatus,
    counts: StateCounts,
) -> Vec<Issue> {
    let mut issues = Vec::new();
    let mut add = |what: String, next| issues.push([name.into(), what.into(), next]);
    if let Some(author) = &snapshot.overrides.conflict {
        add(
            format!(
                "{} put this subcluster into CONFLICT, which blocks pulls and commits.",
                author.who
            ),
            typed(&format!("eccfg subcluster resolve {name}")),
        );
    }
    let RolloutStatus { state, reason, stop, subclusters, .. } = rollout;
    // A stop or pause that affects several subclusters is listed where it originates.
    let is_origin = stop.as_ref().map_or(subclusters.is_empty(), |stop| stop.subcluster == name);
    if let (RolloutPhase::Stopped | RolloutPhase::Paused | RolloutPhase::Blocked, Some(head)) =
        (state, snapshot.head)
        && is_origin
    {
        add(
            format!(
                "The rollout is {}, so no more nodes receive this revision. {}",
                <&str>::from(state),
                reason.as_deref().unwrap_or_default()
            ),
            revision_link(name, head.revision),
        );
    }
    for (state, count) in present(counts).filter(|(it, _)| *it < NodeState::Held) {
        // Every node is also in `global`.
        if name != GLOBAL || state == NodeState::Behind {
            let list = url("nodes", &[("s", &name), ("state", &state.word())]);
            add(
                format!("{} {}", counted(count, "node"), state.word()),
                Phrase::link("List them", list),
            );
        }
    }
    for proposal in snapshot.proposals().take(NAMED) {
        let by = proposal.proposed_by.join(" and ");
        add(
            match snapshot
                .schedule(&proposal.name)
                .map(|it| ecconfigd_base::time::utc(it.schedule.at))
            {
                Some(at) => format!("A change by {by} is scheduled for {at}."),
                None => format!("A proposal by {by} is awaiting approval."),
            },
            Phrase::link(format_args!("Review {}", proposal.name), url_of(name, &proposal.name)),
        );
    }
    issues
}

fn present(counts: StateCounts) -> impl Iterator<Item = (NodeState, usize)> {
    NodeState::ALL.iter().copied().zip(counts).filter(|(_, count)| *count > 0)
}

fn bar(name: &str, counts: StateCounts) -> Phrase {
    let parts: Vec<_> = present(counts).map(|(state, count)| (state.word(), count)).collect();
    let words: Vec<String> = parts.iter().map(|(word, count)| format!("{count} {word}")).collect();
    match parts.is_empty() {
        true => "none yet".into(),
        false => Phrase::link(words.join(", "), url("nodes", &[("s", &name)])).with_bar(&parts),
    }
}

/// Merges the histories newest first, so that only the revisions shown are read.
fn last_changes<'a>(
    visit: &Visit,
    mut next: Vec<(&'a str, RevisionInfo)>,
) -> Vec<(&'a str, RevisionInfo)> {
    let mut last = Vec::new();
    while last.len() < LAST_CHANGES && !next.is_empty() {
        next.sort_by_key(|(_, facts)| Reverse((facts.time, facts.number)));
        let (name, facts) = next.remove(0);
        next.extend(
            visit
                .app
                .store
                .get(name)
                .and_then(|it| browse::revision_info(&it, facts.number - 1))
                .map(|before| (name, before)),
        );
        last.push((name, facts));
    }
    last
}

fn typed(command: &str) -> Phrase {
    Phrase::marked("typed", command)
}
