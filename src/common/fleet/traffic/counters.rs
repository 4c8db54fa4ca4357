//! Parses the mail server's counters: Momentum's `/stats/summary`, its console command `summary`, or the lines that
//! `ECCFG_METRICS` prints.

use std::collections::BTreeMap;

use ecconfigd_api::{GateMetric, TrafficCounts};
use ecconfigd_momentum::assumptions::{
    CounterNames, STATS_DEFERRED, STATS_FIELDS, SUMMARY_DELAYED, SUMMARY_LABELS,
};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// Maximum size of the output, in bytes.
const MAX_OUTPUT: usize = 64 << 10;
/// Maximum length of `epoch`, in bytes.
const MAX_EPOCH: usize = 200;

/// The mail server's counters at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CounterReading {
    /// The messages since the counters started.
    pub totals: TrafficCounts,
    /// The number of queued messages.
    pub queue: Option<u64>,
    /// The number of messages that wait for a retry.
    pub delayed: Option<u64>,
    /// Changes when the counters start over.
    pub epoch: Option<String>,
    /// The seconds since the counters started.
    pub age: Option<u64>,
    /// For each gate, a typical reply since the previous reading.
    #[serde(skip)]
    pub replies: BTreeMap<GateMetric, String>,
    /// The format that the reading had.
    pub format: CounterFormat,
}

/// How counters are printed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CounterFormat {
    /// Lines such as `received 120`.
    #[default]
    Plain,
    /// The JSON object of Momentum's `/stats/summary`.
    Stats,
    /// The output of Momentum's console command `summary`, which is dangerous to poll.
    Console,
}

/// Why output is not a reading. It never quotes the output, which may contain anything.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum CounterError {
    /// The output exceeds the limit.
    #[error("more than {} kB of output", MAX_OUTPUT >> 10)]
    TooLong,
    /// The output starts like a JSON object, but is none.
    #[error("invalid JSON")]
    InvalidJson,
    /// No line has a known name.
    #[error("no counters, such as \"received 120\"")]
    Empty,
    /// The value of this name is malformed.
    #[error("an invalid value for \"{0}\"")]
    Invalid(String),
    /// This name appears on several lines.
    #[error("more than one value for \"{0}\"")]
    Repeated(String),
}

impl CounterReading {
    /// Parses any [`CounterFormat`]. Unknown names are ignored.
    pub fn parse(output: &[u8]) -> Result<Self, CounterError> {
        if output.len() > MAX_OUTPUT {
            return Err(CounterError::TooLong);
        }
        let text = String::from_utf8_lossy(output);
        let reading = if text.trim_start().starts_with('{') {
            Self::of_json(&text)?
        } else {
            Self::of_lines(&text)?
        };
        let is_empty = reading.totals == TrafficCounts::default()
            && reading.queue.is_none()
            && reading.delayed.is_none();
        if is_empty { Err(CounterError::Empty) } else { Ok(reading) }
    }

    /// Parses the JSON object of Momentum's `/stats/summary`.
    fn of_json(text: &str) -> Result<Self, CounterError> {
        let fields: Map<String, Value> =
            serde_json::from_str(text).map_err(|_| CounterError::InvalidJson)?;
        let mut reading = Self { format: CounterFormat::Stats, ..Self::default() };
        for (name, value) in &fields {
            if name == STATS_DEFERRED {
                set_once(&mut reading.totals.deferred, name, value.as_u64())?;
            } else {
                reading.read_momentum_counter(&STATS_FIELDS, name, value.as_u64())?;
            }
        }
        Ok(reading)
    }

    /// Parses plain lines such as `received 120`, and the `Label: value` lines of Momentum's console.
    fn of_lines(text: &str) -> Result<Self, CounterError> {
        let mut reading = Self::default();
        for line in text.lines().map(str::trim) {
            // Only Momentum's labels are capitalized, and they have several words.
            if line.starts_with(char::is_uppercase) {
                let (label, value) = line.split_once(':').unwrap_or_default();
                reading.read_console_line(
                    label.trim_end(),
                    value.trim_end_matches("seconds").trim().parse().ok(),
                )?;
            } else {
                let is_separator =
                    |letter: char| letter.is_whitespace() || matches!(letter, ':' | '=');
                let (name, value) = line.split_once(is_separator).unwrap_or((line, ""));
                reading.read_plain_line(name, value.trim_start_matches(is_separator))?;
            }
        }
        Ok(reading)
    }

    /// Stores the value of a line such as `received 120`. Unknown names are ignored.
    fn read_plain_line(&mut self, name: &str, value: &str) -> Result<(), CounterError> {
        let field = match name {
            "received" => &mut self.totals.received,
            "rejected" => &mut self.totals.rejected,
            "delivered" => &mut self.totals.delivered,
            "deferred" => &mut self.totals.deferred,
            "failed" => &mut self.totals.failed,
            "queue" => &mut self.queue,
            "epoch" => {
                let epoch = (value.len() <= MAX_EPOCH).then(|| value.to_owned());
                return set_once(&mut self.epoch, name, epoch);
            }
            _ => {
                self.read_reply_line(name, value);
                return Ok(());
            }
        };
        set_once(field, name, value.parse().ok())
    }

    /// Reads a line such as `deferred_reply 451 try again later`.
    fn read_reply_line(&mut self, name: &str, text: &str) {
        let metric = match name {
            "rejected_reply" => GateMetric::Rejected,
            "deferred_reply" => GateMetric::Deferred,
            "failed_reply" => GateMetric::Failed,
            "backlog_reply" => GateMetric::Backlog,
            "unaccounted_reply" => GateMetric::Unaccounted,
            _ => return,
        };
        if !text.is_empty() {
            self.replies.insert(metric, text.to_owned());
        }
    }

    /// Stores the value of a line of Momentum's `summary`. `value` is `None` if it is not a number.
    fn read_console_line(&mut self, label: &str, value: Option<u64>) -> Result<(), CounterError> {
        // This one label identifies the output as that of the console.
        if label == SUMMARY_LABELS.rejected {
            self.format = CounterFormat::Console;
        }
        if label == SUMMARY_DELAYED {
            return set_once(&mut self.delayed, label, value);
        }
        self.read_momentum_counter(&SUMMARY_LABELS, label, value)
    }

    /// Stores `value` in the field that `name` stands for, according to the `names` of one of Momentum's formats.
    /// Unknown names are ignored. `value` is `None` if it is not a number, which is an error for a counter.
    fn read_momentum_counter(
        &mut self,
        names: &CounterNames,
        name: &str,
        value: Option<u64>,
    ) -> Result<(), CounterError> {
        // Momentum reports the time since it started and since its counters were reset. They count from the later
        // event.
        if names.ages.contains(&name)
            && let Some(age) = value
            && self.age.is_none_or(|youngest| age < youngest)
        {
            self.age = Some(age);
        }
        let fields = [
            (names.received, &mut self.totals.received),
            (names.rejected, &mut self.totals.rejected),
            (names.delivered, &mut self.totals.delivered),
            (names.failed, &mut self.totals.failed),
            (names.queue, &mut self.queue),
        ];
        match fields.into_iter().find(|(known, _)| *known == name) {
            Some((_, field)) => set_once(field, name, value),
            None => Ok(()),
        }
    }

    /// Whether deferrals have to be estimated from the growth of the delayed queue.
    pub(super) fn estimates_deferrals(&self) -> bool {
        self.totals.deferred.is_none() && self.delayed.is_some()
    }

    /// The messages since an earlier reading. `None` if the counters have started over.
    pub(super) fn since(&self, earlier: &Self) -> Option<TrafficCounts> {
        let now = self.totals;
        let before = earlier.totals;
        let mut has_started_over =
            self.epoch != earlier.epoch || (self.age.is_some() && self.age < earlier.age);
        // A counter that has decreased also shows that the counters have started over.
        let mut growth = |now: Option<u64>, before: Option<u64>| {
            let growth = now?.checked_sub(before?);
            has_started_over |= growth.is_none();
            growth
        };
        let mut counts = TrafficCounts {
            received: growth(now.received, before.received),
            rejected: growth(now.rejected, before.rejected),
            delivered: growth(now.delivered, before.delivered),
            deferred: growth(now.deferred, before.deferred),
            failed: growth(now.failed, before.failed),
        };
        if has_started_over {
            return None;
        }

        // Unlike a counter, the queue can shrink without a reset.
        if self.estimates_deferrals()
            && let (Some(delayed), Some(delayed_before)) = (self.delayed, earlier.delayed)
        {
            counts.deferred = Some(delayed.saturating_sub(delayed_before));
        }
        Some(counts)
    }
}

fn set_once<T>(field: &mut Option<T>, name: &str, value: Option<T>) -> Result<(), CounterError> {
    let value = value.ok_or_else(|| CounterError::Invalid(name.to_owned()))?;
    match field.replace(value) {
        Some(_) => Err(CounterError::Repeated(name.to_owned())),
        None => Ok(()),
    }
}
