//! The parameters `since` and `until`, in the time zone that `zone` and `offset` describe.

use ecconfigd_base::time::{TimePeriod, TimeZone, parse_past, time_zone};
use ecconfigd_control::Error;
use jiff::Timestamp;
use jiff::tz::Offset;

use crate::html::DateFields;
use crate::parameters::Parameters;

/// The period that a list is limited to, in Unix seconds. Both ends are inclusive.
pub(crate) struct DateFilter {
    pub(crate) since: Option<i64>,
    pub(crate) until: Option<i64>,
    zone_name: String,
}

impl DateFilter {
    /// Blocks.
    ///
    /// # Errors
    /// If a parameter is invalid, or nothing can have happened in the period.
    pub(crate) fn parse(parameters: &Parameters, now: Timestamp) -> Result<Self, Error> {
        let (zone, zone_name) = requested_zone(parameters)?;
        let since = period(parameters.get("since"), now, &zone)?.map(|period| period.first);
        let until = period(parameters.get("until"), now, &zone)?.map(|period| period.last);
        if since.is_some_and(|since| since > now.as_second()) {
            return Err(Error::BadRequest("the first day is in the future".into()));
        }
        if since.zip(until).is_some_and(|(since, until)| since > until) {
            return Err(Error::BadRequest("the first day is after the last day".into()));
        }
        Ok(Self { since, until, zone_name })
    }

    pub(crate) fn fields<'a>(&'a self, parameters: &'a Parameters) -> DateFields<'a> {
        DateFields { parameters, zone_name: &self.zone_name }
    }
}

fn period(text: &str, now: Timestamp, zone: &TimeZone) -> Result<Option<TimePeriod>, Error> {
    if text.trim().is_empty() {
        return Ok(None);
    }
    parse_past(text, now, zone)
        .map(Some)
        .map_err(|error| Error::BadRequest(format!("invalid date {text:?}\n  {error}").into()))
}

/// The zone and its name. The browser's offset, in seconds, stands in for a zone that this host's database lacks.
fn requested_zone(parameters: &Parameters) -> Result<(TimeZone, String), Error> {
    let name = match parameters.get("zone") {
        "" => "UTC",
        name => name,
    };
    if let Some(zone) = time_zone(name) {
        return Ok((zone, name.to_owned()));
    }
    let seconds = parameters.get("offset").parse().ok();
    let offset = seconds
        .and_then(|seconds| Offset::from_seconds(seconds).ok())
        .ok_or_else(|| Error::BadRequest(format!("unknown time zone {name:?}").into()))?;
    Ok((TimeZone::fixed(offset), format!("UTC{offset}")))
}
