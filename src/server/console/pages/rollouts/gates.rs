//! The verdicts of a rollout's gates, and charts of the traffic that they compare.

use ecconfigd_api::{
    GateMetric, GateResult, GateVerdict, TrafficCounts, TrafficPoint, WaveState, WaveVerdict,
};
use ecconfigd_control::rollouts;
use ecconfigd_validation::counted;

use super::badges::verdict_badge;
use super::shown::ShownRollout;
use crate::html::{
    Card, CardGrid, ChartLabels, ChartPoint, ComparisonChart, HtmlTable, Notice, Page, Paragraph,
    Phrase, Tone,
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
    let mut notes = Vec::new();
    if is_provisional {
        notes.push(Phrase::muted("so far"));
    }
    if !latest.is_enforced {
        notes.push(Phrase::muted("report only"));
    }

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
    card = card.with(Paragraph::muted(compared_nodes(latest)));

    for earlier in status.gates.iter().filter(|verdict| verdict.wave < latest.wave) {
        card = card.with(Paragraph::muted(format!("Wave {}: {}", earlier.wave, earlier.reason())));
    }
    page.add(card);
}

fn compared_nodes(verdict: &WaveVerdict) -> String {
    if verdict.results.is_empty() {
        return "The figures are no longer stored.".to_owned();
    }
    let updated = verdict.results.iter().map(|result| result.updated.nodes).max().unwrap_or(0);
    let others = verdict.results.iter().map(|result| result.others.nodes).max().unwrap_or(0);
    if updated == 0 {
        return String::new();
    }
    format!(
        "In wave {}, the gates compared {} with {}, and with the updated nodes before the change.",
        verdict.wave,
        counted(updated, "updated node"),
        counted(others, "other")
    )
}

fn row(result: &GateResult) -> [Phrase; 5] {
    let estimated = if result.is_estimate { " (estimated)" } else { "" };
    let [updated, others, before] = [result.updated, result.others, result.baseline]
        .map(|sample| sample.summary_of(result.metric));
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
    let overall = merge(metric, series);
    let updated = format_share(Some(overall.updated?));
    let others = format_share(overall.others);

    let first_counted = series.iter().position(|point| {
        point.updated.split(metric).is_some() || point.others.split(metric).is_some()
    })?;
    let series = &series[first_counted..];
    let chunks = series.chunks(series.len().div_ceil(MAX_POINTS));
    let points: Vec<_> = chunks.map(|chunk| merge(metric, chunk)).collect();

    let updated_peak = points.iter().filter_map(|point| point.updated).reduce(f64::max);
    let others_peak = points.iter().filter_map(|point| point.others).reduce(f64::max);
    let title = format!("{} mail", label(metric));
    let description = format!(
        "{title} over time. Updated nodes: {updated} overall, {} at the peak. \
         Other nodes: {others} overall, {} at the peak.",
        format_share(updated_peak),
        format_share(others_peak)
    );
    let labels =
        ChartLabels { updated: format!("Updated: {updated}"), others: format!("Others: {others}") };
    Some(Card::new(title).with(ComparisonChart::new(points, wave_starts, labels, description)))
}

/// One point for several periods, at the time of the last.
fn merge(metric: GateMetric, points: &[TrafficPoint]) -> ChartPoint {
    ChartPoint {
        time: points.last().map_or(0, |last| last.time),
        updated: percent(metric, points.iter().map(|point| point.updated)),
        others: percent(metric, points.iter().map(|point| point.others)),
    }
}

fn format_share(percent: Option<f64>) -> String {
    match percent {
        Some(percent) => format!("{percent:.1} %"),
        None => "no mail".to_owned(),
    }
}

/// The share that a metric measures, over several periods. `None` without mail, or if it is not counted.
fn percent(metric: GateMetric, periods: impl Iterator<Item = TrafficCounts>) -> Option<f64> {
    let mut events = 0.0;
    let mut rest = 0.0;
    for (period_events, period_rest) in periods.filter_map(|counts| counts.split(metric)) {
        events += period_events as f64;
        rest += period_rest as f64;
    }
    (events + rest > 0.0).then(|| 100.0 * events / (events + rest))
}
