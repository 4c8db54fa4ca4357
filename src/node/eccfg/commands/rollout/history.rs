//! Formats the table of `eccfg rollout history`.

use ecconfigd_api::{RolloutRecord, WaveRecord};
use ecconfigd_base::time::format_utc;

use super::gates;
use super::status::wrap;
use crate::commands::nodes::{duration, lines};
use crate::output::clean;

const HEADING: [&str; 5] = ["REVISION", "GLOBAL", "STARTED (UTC)", "DURATION", "OUTCOME"];

/// One row per rollout, each followed by its reason, the verdict of its gates and its waves, if it has them.
pub fn table(records: &[RolloutRecord]) -> Vec<String> {
    let rows: Vec<_> =
        [HEADING.map(str::to_owned)].into_iter().chain(records.iter().map(cells)).collect();
    let mut aligned = lines(&rows).into_iter();
    let heading = aligned.next();
    let mut table = Vec::from_iter(heading);
    for (row, record) in aligned.zip(records) {
        table.push(row);
        table.extend(details(record));
    }
    table
}

fn details(record: &RolloutRecord) -> Vec<String> {
    let verdict = record.gates.as_ref();
    // If the gates stopped the rollout, its reason only repeats their figures.
    let reason = record
        .reason
        .as_ref()
        .filter(|reason| verdict.is_none_or(|gates| gates.reason() != **reason));
    let reason = reason.map(|reason| wrap("  ", &clean(reason))).unwrap_or_default();
    let gates = verdict.into_iter().flat_map(gates::record);
    let waves = if record.is_direct { &[] } else { &record.waves[..] };
    reason.into_iter().chain(gates).chain(wave_lines("  wave", waves)).collect()
}

/// The nodes of each wave that had any. `label` precedes the wave's number.
pub fn wave_lines(label: &str, waves: &[WaveRecord]) -> Vec<String> {
    let mut lines = Vec::new();
    for (number, wave) in (1..).zip(waves).filter(|(_, wave)| wave.nodes.count > 0) {
        let prefix = format!("{label} {number} ({}): ", clean(&wave.name));
        lines.extend(wrap(&prefix, &wave.nodes.describe(clean)));
    }
    lines
}

fn cells(record: &RolloutRecord) -> [String; HEADING.len()] {
    [
        record.release.own.revision.to_string(),
        record.release.global.revision.to_string(),
        format_utc("%F %T", i64::try_from(record.started).unwrap_or(i64::MAX)),
        duration(record.ended.saturating_sub(record.started)),
        format!(
            "{}{}",
            <&str>::from(record.outcome),
            if record.is_direct { " (direct)" } else { "" }
        ),
    ]
}
