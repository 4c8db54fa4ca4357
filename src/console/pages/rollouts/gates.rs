//! The verdicts of a rollout's gates, and charts of the traffic that they compare.

use ecconfigd_api::{
    GateMetric, GateResult, GateVerdict, TrafficCounts, TrafficPoint, WaveState, WaveVerdict,
};
use ecconfigd_control::rollouts;
use ecconfigd_validation::counted;

use super::badges::verdict_badge;
use super::shown::ShownRollout;
use crate::html::{
    Card, CardGrid, ChartPoint, ComparisonChart, HtmlTable, Notice, Page, Paragraph, Phrase, Tone,
};
use crate::visit::Visit;

/// Maximum number of points in a line. More would show noise, and hide the dashes.
const MAX_POINTS: usize = 30;

/// Adds the figures of the latest verdict, and a line for each earlier one.
pub(super) fn add_results(shown: &ShownRollout, page: &mut Page) {
    let status = &shown.status;
    let cause = status.stop.as_ref().and_then(|stop| stop.gates.as_deref());
    let Some(latest) = cause.or(status.gates.last()) else { return };
    let state = status.plan.get(latest.wave.wrapping_sub(1)).map(|wave| wave.state);
    let is_provisional = matches!(state, Some(WaveState::Updating | WaveState::Baking))
        && latest.verdict != GateVerdict::Failed;
    let notes = [(is_provisional, "so far"), (!latest.is_enforced, "report only")];
    let notes =
        notes.into_iter().filter(|(applies, _)| *applies).map(|(_, note)| Phrase::muted(note));
    // A rollout that has ended keeps only its worst verdict, so `passed` holds for all waves.
    let heading = if shown.record.is_some() && latest.verdict == GateVerdict::Passed {
        "Gates".to_owned()
    } else {
        format!("Gates in wave {}", latest.wave)
    };
    let mut card =
        Card::new(heading).action(verdict_badge(latest.verdict)).action(Phrase::join(", ", notes));
    // The cause of a stop is already on the page.
    if cause.is_none() && latest.verdict == GateVerdict::Failed {
        card = card.with(Notice::new(Tone::Bad, latest.causes().join("; ")));
    }
    card = if latest.lacks_counters() {
        card.with(Paragraph::of("The updated nodes have not reported any counters."))
    } else {
        card.with(HtmlTable::new(
            ["Gate", "Updated", "Others", "Before", "Result"],
            latest.results.iter().map(row),
        ))
    };
    let nodes = |of: fn(&GateResult) -> usize| latest.results.iter().map(of).max().unwrap_or(0);
    card = card.with(Paragraph::muted(match nodes(|it| it.updated.nodes) {
        _ if latest.results.is_empty() => "The figures are no longer stored.".to_owned(),
        0 => String::new(),
        updated => format!(
            "In wave {}, the gates compared {} with {}, and with the updated nodes before the change.",
            latest.wave, counted(updated, "updated node"), counted(nodes(|it| it.others.nodes), "other")
        ),
    }));
    let line = |it: &WaveVerdict| Paragraph::muted(format!("Wave {}: {}", it.wave, it.reason()));
    let earlier = status.gates.iter().filter(|verdict| verdict.wave < latest.wave);
    page.add(earlier.map(line).fold(card, Card::with));
}

fn row(result: &GateResult) -> [Phrase; 5] {
    let estimated = if result.is_estimate { " (estimated)" } else { "" };
    let [updated, others, before] =
        [result.updated, result.others, result.baseline].map(|it| it.summary_of(result.metric));
    let name = format!("{}{estimated}", label(result.metric));
    [
        name.into(),
        Phrase::strong(updated),
        others.into(),
        before.into(),
        verdict_badge(result.verdict),
    ]
}

fn label(metric: GateMetric) -> &'static str {
    match metric {
        GateMetric::Rejected => "Rejected",
        GateMetric::Deferred => "Deferred",
        GateMetric::Failed => "Failed",
        GateMetric::Received => "Received",
        GateMetric::Delivered => "Delivered",
        GateMetric::Backlog => "Backlog",
        GateMetric::Unaccounted => "Unaccounted",
        GateMetric::Unknown => "Unknown",
    }
}

/// Adds a chart for each share that the updated nodes have supplied counts for.
pub(super) fn add_charts(visit: &Visit, shown: &ShownRollout, page: &mut Page) {
    let Some(started) = shown.status.started else { return };
    let name = &shown.status.subcluster;
    let revision = shown.release.own.revision;
    let series = rollouts::traffic(&visit.app, name, Some(revision), Some(started));
    let metrics = [GateMetric::Deferred, GateMetric::Failed, GateMetric::Rejected];
    page.add(CardGrid::new(
        metrics.into_iter().filter_map(|metric| chart(metric, &series, &shown.wave_starts)),
    ));
}

fn chart(metric: GateMetric, series: &[TrafficPoint], wave_starts: &[u64]) -> Option<Card> {
    let point = |points: &[TrafficPoint]| ChartPoint {
        time: points.last().map_or(0, |last| last.time),
        updated: percent(metric, points.iter().map(|point| point.updated)),
        others: percent(metric, points.iter().map(|point| point.others)),
    };
    let overall = point(series);
    overall.updated?;
    let is_empty =
        |it: &&TrafficPoint| it.updated.split(metric).or(it.others.split(metric)).is_none();
    let series = &series[series.iter().take_while(is_empty).count()..];
    let points = Vec::from_iter(series.chunks(series.len().div_ceil(MAX_POINTS)).map(point));
    let shown =
        |share: Option<f64>| share.map_or_else(|| "no mail".to_owned(), |it| format!("{it:.1} %"));
    let peak =
        |of: fn(&ChartPoint) -> Option<f64>| shown(points.iter().filter_map(of).reduce(f64::max));
    let title = format!("{} mail", label(metric));
    let updated = shown(overall.updated);
    let others = shown(overall.others);
    let description = format!(
        "{title} over time. Updated nodes: {updated} overall, {} at the peak. Other nodes: {others} overall, {} at the peak.",
        peak(|point| point.updated),
        peak(|point| point.others),
    );
    let labels = [format!("Updated: {updated}"), format!("Others: {others}")];
    Some(Card::new(title).with(ComparisonChart::new(points, wave_starts, labels, description)))
}

/// The share that a metric measures, over several periods. `None` without mail, or if it is not counted.
fn percent(metric: GateMetric, periods: impl Iterator<Item = TrafficCounts>) -> Option<f64> {
    let counts = periods.filter_map(|counts| counts.split(metric));
    let (events, rest) =
        counts.fold((0.0, 0.0), |sum, it| (sum.0 + it.0 as f64, sum.1 + it.1 as f64));
    (events + rest > 0.0).then(|| 100.0 * events / (events + rest))
}
