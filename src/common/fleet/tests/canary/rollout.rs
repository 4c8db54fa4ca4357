//! One rollout: the nodes keep their real history and report it, and the analysis looks at the reports.

use ecconfigd_api::{GateVerdict, TrafficReport};
use ecconfigd_fleet::canary::{GateThresholds, NodeSeries, analyze, overall_verdict};
use ecconfigd_fleet::traffic::TrafficHistory;

use crate::mail::{Burst, Damage, MailModel, Shares, Weather};
use crate::random::Random;

/// The default of `gate_wait`.
const WAIT: f64 = 300.0;

/// The conditions of a rollout. Whatever they leave open is drawn from the seed.
#[derive(Clone, Copy)]
pub(crate) struct Experiment {
    pub effect: Damage,
    /// The effect begins this many seconds after the reload.
    pub onset: f64,
    /// The mean time between the bursts of one kind on one node.
    pub burst_gap: f64,
    /// A provider fails during the rollout, and the nodes' exposures differ by up to this factor.
    pub outage: Option<f64>,
    /// The first node gets this many messages in an average bake time.
    pub canary_messages: Option<f64>,
    /// With `canary_messages`, the share that the first node normally defers.
    pub usual_deferrals: f64,
    /// Five nodes with two messages per second, no deferrals, a baseline of 5 to 60 s and a bake time of 40 s.
    pub is_trial: bool,
    pub max_nodes: f64,
    pub thresholds: GateThresholds,
}

/// How a rollout has ended.
#[derive(Default)]
pub(crate) struct SimulatedRollout {
    /// The wave in which a gate failed, from 0, and the seconds since that wave began.
    pub stop: Option<(usize, f64)>,
    pub bake: f64,
    /// Whether a wave was still inconclusive when its wait ended.
    pub was_held: bool,
}

struct Node {
    server: MailModel,
    history: TrafficHistory,
    /// It runs once a minute instead of `eccfg watch`.
    has_timer: bool,
    next_reading: f64,
    reloads_at: f64,
    is_updated: bool,
    /// Reports with the time of their arrival, which the servers take for the time at which they were sent.
    in_transit: Option<(TrafficReport, f64)>,
    report: (TrafficReport, f64),
}

fn millis(seconds: f64) -> u64 {
    1_800_000_000_000 + (seconds * 1000.0) as u64
}

impl Node {
    fn read(&mut self, time: f64, weather: &Weather) {
        self.history.record(millis(time), Ok(self.server.read(time, weather)));
    }

    /// `interval` is the one that the rollout requests.
    fn run_until(
        &mut self,
        now: f64,
        interval: Option<f64>,
        weather: &Weather,
        random: &mut Random,
    ) {
        loop {
            let reloads = !self.is_updated && self.reloads_at <= self.next_reading;
            let mut time = if reloads { self.reloads_at } else { self.next_reading };
            if time > now {
                break;
            }
            self.read(time, weather);
            if reloads {
                self.history.begin_reload();
                time += 1.0;
                self.history.end_reload(millis(time));
                self.read(time, weather);
                self.is_updated = true;
            }
            let period = if self.has_timer { 60.0 } else { interval.unwrap_or(10.0).min(10.0) };
            self.next_reading = time + period + random.uniform(0.0, 0.2);
            let is_due = interval.is_some_and(|interval| time - self.report.1 >= interval - 3.0);
            if is_due && self.in_transit.is_none() && !random.chance(0.02) {
                let report = self.history.series(millis(time));
                self.in_transit = Some((report, time + random.uniform(0.0, 3.0)));
            }
        }
        if let Some(report) = self.in_transit.take_if(|(_, arrival)| *arrival <= now) {
            self.report = report;
        }
    }

    fn series(&self, now: f64) -> NodeSeries<'_> {
        NodeSeries { report: &self.report.0, age: now as u32 - self.report.1 as u32 }
    }
}

fn draw_nodes(scenario: &Experiment, bake: f64, random: &mut Random) -> Vec<Node> {
    let count =
        if scenario.is_trial { 5.0 } else { random.log_uniform(3.0, scenario.max_nodes + 1.0) };
    let least_volume = random.log_uniform(0.5, 5.0);
    let is_momentum = random.chance(0.33);
    let timers = random.pick(&[0.0, 0.0, 0.0, 0.3]);
    let draw = |index| {
        let is_momentum = is_momentum && !scenario.is_trial;
        let mut server =
            MailModel::new(Random(random.next()), least_volume, scenario.burst_gap, is_momentum);
        if let Some(factor) = scenario.outage {
            server.exposure = random.log_uniform(1.0 / factor, 1.0);
        }
        if scenario.is_trial {
            server.volume = 2.0;
            server.shares = Shares::default();
            server.is_steady = true;
        } else if let Some(messages) = scenario.canary_messages.filter(|_| index == 0) {
            server.volume = messages / bake / (1.0 - server.shares.rejected);
            server.shares.deferred = scenario.usual_deferrals;
        }
        Node {
            server,
            history: TrafficHistory::default(),
            has_timer: !scenario.is_trial && random.chance(timers),
            next_reading: random.uniform(0.0, 1.0),
            reloads_at: f64::INFINITY,
            is_updated: false,
            in_transit: None,
            report: (TrafficReport::default(), 0.0),
        }
    };
    (0..count as usize).map(draw).collect()
}

/// Runs the waves of one node, 25 %, 50 % and 100 %. With an effect, only the first one runs.
pub fn run(scenario: &Experiment, seed: u64) -> SimulatedRollout {
    let random = &mut Random(Random(seed).next());
    let (bake, mut now) = if scenario.is_trial {
        (40.0, random.uniform(5.0, 60.0))
    } else {
        (random.pick(&[40.0, 120.0, 300.0]), random.log_uniform(60.0, 1200.0))
    };
    let mut weather = Weather::new(random);
    if scenario.is_trial {
        weather.deferrals.clear();
    }
    if scenario.outage.is_some() {
        let start = now + random.uniform(-30.0, 3.0 * bake);
        weather.deferrals.push(Burst {
            start,
            end: start + random.log_uniform(60.0, 1200.0),
            size: 1.0,
        });
    }
    let mut nodes = draw_nodes(scenario, bake, random);
    for node in &mut nodes {
        node.run_until(now, None, &weather, random);
        node.next_reading = node.next_reading.max(now);
    }

    let count = nodes.len();
    let mut ends = vec![0, 1, count.div_ceil(4), count.div_ceil(2), count];
    ends.dedup();
    ends.truncate(if scenario.effect == Damage::None { 5 } else { 2 });
    let interval = (bake / 15.0).floor();
    let mut outcome = SimulatedRollout { bake, ..SimulatedRollout::default() };
    for (wave, bounds) in ends.windows(2).enumerate() {
        let first = bounds[0];
        let end = bounds[1];
        let began = now;
        let mut bake_ends = now;
        for node in &mut nodes[first..end] {
            node.reloads_at =
                if node.has_timer { node.next_reading } else { now + random.uniform(1.0, 4.0) };
            node.server.effect = (scenario.effect, node.reloads_at + scenario.onset);
            bake_ends = bake_ends.max(node.reloads_at + 1.0 + bake);
        }
        loop {
            now += interval.min(5.0);
            for node in &mut nodes {
                node.run_until(now, Some(interval), &weather, random);
            }
            let series = |nodes| Vec::from_iter(<[Node]>::iter(nodes).map(|node| node.series(now)));
            let others = series(if end < count { &nodes[end..] } else { &nodes[..first] });
            let results =
                analyze(&series(&nodes[first..end]), &others, &scenario.thresholds, bake as u32);
            match overall_verdict(&results) {
                GateVerdict::Failed => {
                    return SimulatedRollout { stop: Some((wave, now - began)), ..outcome };
                }
                GateVerdict::Passed if now >= bake_ends => break,
                GateVerdict::Inconclusive if now >= bake_ends + WAIT => {
                    outcome.was_held = true;
                    break;
                }
                _ => {}
            }
        }
    }
    outcome
}
