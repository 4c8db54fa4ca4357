//! The checks of the traffic counters and the SMTP probe.

use ecconfigd_api::ProbeRules;
use ecconfigd_fleet::probe::rules_for;
use ecconfigd_fleet::traffic::{CounterFormat, CounterReading};
use ecconfigd_momentum::assumptions::{DoctorCheck, STATS_PATH, STATS_SCRIPT, SUMMARY_WARNING};
use ecconfigd_validation::{LoadSummary, counted, smtp_listeners};

use super::console::runs_summary;
use super::masking::mask_arguments;
use super::{DoctorResult, Examination};
use crate::Error;
use crate::mail_server::shell::NodeCommand;
use crate::mail_server::traffic::{self, CounterSource};
use crate::probe::{NodeProbe, installed_listeners, survey};

/// Tests that the traffic counters can be read, are complete, and do not come from the console, which is dangerous
/// to poll. A command that visibly uses the console is not even run.
pub fn check_counters(examination: &Examination<'_>) -> DoctorResult {
    let check = DoctorCheck::Counters;
    let stats_listener = || LoadSummary::of(examination.site.as_ref()?).stats_listener;
    let Some(source) = CounterSource::of(examination.context, stats_listener) else {
        return DoctorResult::unknown(check, "this node has no traffic counters");
    };
    let polls_console = DoctorResult::failed(
        check,
        format!("{} polls the console", traffic::VARIABLE),
        format!("unset it; to get counters from {STATS_PATH}, load the script {STATS_SCRIPT}"),
    );
    let polls_console = polls_console.with_output(SUMMARY_WARNING);
    if let CounterSource::Command(NodeCommand { line, .. }) = &source
        && runs_summary(line)
    {
        return polls_console;
    }

    let fix = match source {
        CounterSource::Command(_) => format!("correct {}", traffic::VARIABLE),
        CounterSource::Stats(_) => {
            format!(
                "allow it without a password on Momentum 4.4.1 or later with \
                 Supercharger, or remove {STATS_SCRIPT}"
            )
        }
    };
    let text = source.fetch(examination.context, traffic::TIMEOUT);

    // The output of a site's own command can be anything, so it stays out of the bundle.
    if let (CounterSource::Stats(_), Ok(text)) = (&source, &text) {
        examination.record_answer(
            &source.to_string(),
            "succeeded",
            examination.masker.mask(&String::from_utf8_lossy(text)),
        );
    }
    let reading = match text.and_then(|text| source.parse(&text)) {
        Ok(reading) if reading.format == CounterFormat::Console => return polls_console,
        Ok(reading) => reading,
        Err(mut error) => {
            if let CounterSource::Command(NodeCommand { line, .. }) = &source {
                error =
                    String::from_utf8_lossy(&mask_arguments(line, error.as_bytes())).into_owned();
            }
            return DoctorResult::failed(check, "cannot read the counters", fix)
                .with_output(&error);
        }
    };
    check_completeness(&source, &reading)
}

/// Tests that a reading has all five message counts.
fn check_completeness(source: &CounterSource, reading: &CounterReading) -> DoctorResult {
    let check = DoctorCheck::Counters;
    let totals = &reading.totals;
    let counts = [
        ("received", totals.received),
        ("rejected", totals.rejected),
        ("delivered", totals.delivered),
        ("deferred", totals.deferred),
        ("failed", totals.failed),
    ];
    let missing: Vec<&str> =
        counts.iter().filter(|(_, count)| count.is_none()).map(|(name, _)| *name).collect();
    if missing.is_empty() {
        return DoctorResult::passed(check, format!("{source} has all counters"));
    }
    let summary = format!("{source} has no count of {} messages", missing.join(" or "));
    DoctorResult::failed(
        check,
        summary,
        format!("set {} to a command that prints all counters", traffic::VARIABLE),
    )
}

/// Runs the SMTP probe once. Sets `relay_fix` if it cannot detect an open relay.
pub fn check_probe(
    examination: &Examination<'_>,
    relay_fix: &mut Option<String>,
) -> Result<DoctorResult, Error> {
    let check = DoctorCheck::Probe;
    let stanza = rules_for(&examination.settings, &examination.subcluster, true);
    let own = NodeProbe::of(examination.context)?;
    let Some(rules) = own.apply(&stanza.unwrap_or_default()) else {
        return Ok(DoctorResult::unknown(check, "turned off on this node"));
    };
    let in_files = || Some(smtp_listeners(examination.site.as_ref()?.configuration()));
    // Listeners that cannot be listed are not probed.
    *relay_fix = Some("correct ECCFG_LISTENERS".to_owned());
    let listeners = installed_listeners(examination.context)?.or_else(in_files);
    let found = survey(examination.context, &rules, &listeners.unwrap_or_default());
    *relay_fix = found.relay_fix.map(|fix| examination.masker.mask(&fix));

    let endpoints = counted(found.endpoints, "endpoint");
    Ok(if found.endpoints == 0 {
        DoctorResult::unknown(check, "no SMTP listener is on an address of this node")
    } else if found.failures.is_empty() {
        DoctorResult::passed(check, format!("all checks pass at {endpoints}"))
    } else if found.is_only_silent && rules == ProbeRules::default() {
        let summary = "a listener is silent, as it would be behind a proxy";
        DoctorResult::unknown(check, summary).with_details(found.failures)
    } else {
        let summary = "some checks already fail, so they cannot revert a bad update";
        let fix = "repair the listener, or choose other endpoints in the probe stanza \
                   or with ECCFG_PROBE";
        DoctorResult::failed(check, summary, fix).with_details(found.failures)
    })
}
