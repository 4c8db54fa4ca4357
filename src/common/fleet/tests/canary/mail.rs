//! The mail of a site. Nothing here knows how the analysis works.
//!
//! The figures are assumptions, not measurements. `docs/canary-analysis.md` lists them: keep it in step.

use ecconfigd_api::TrafficCounts;
use ecconfigd_fleet::traffic::CounterReading;

use crate::random::Random;

/// No simulated rollout lasts longer, in seconds.
const END: f64 = 4000.0;
/// How long a delivery takes.
const DELIVERY_SECONDS: f64 = 1.0;
/// A node delivers at most this multiple of its average volume, so a large mailing fills its queue.
const CAPACITY: f64 = 5.0;

/// A period in which something is higher than usual.
#[derive(Clone, Copy)]
pub(crate) struct Burst {
    pub start: f64,
    pub end: f64,
    pub size: f64,
}

/// Bursts at random times, `gap` seconds apart on average. Half last over 20 s, and one in 20 over 100 s.
fn bursts(random: &mut Random, gap: f64, (low, high): (f64, f64)) -> Vec<Burst> {
    let mut bursts = Vec::new();
    let mut start = random.exponential(gap) - 300.0;
    while start < END {
        let end = start + 20.0 * random.normal().exp();
        bursts.push(Burst { start, end, size: random.uniform(low, high) });
        start += random.exponential(gap);
    }
    bursts
}

/// The mean of the bursts' sum over a period.
fn mean(bursts: &[Burst], from: f64, to: f64) -> f64 {
    let area = |burst: &Burst| burst.size * (burst.end.min(to) - burst.start.max(from)).max(0.0);
    bursts.iter().map(area).sum::<f64>() / (to - from)
}

/// A factor whose logarithm wanders around zero: an Ornstein-Uhlenbeck process.
struct Drift {
    value: f64,
    spread: f64,
    memory: f64,
}

impl Drift {
    fn new(random: &mut Random, spread: f64, memory: f64) -> Self {
        Self { value: spread * random.normal(), spread, memory }
    }

    /// The factor after some more seconds. Its mean is 1.
    fn step(&mut self, random: &mut Random, seconds: f64) -> f64 {
        let kept = (-seconds / self.memory).exp();
        self.value = self.value * kept + self.spread * (1.0 - kept * kept).sqrt() * random.normal();
        (self.value - self.spread * self.spread / 2.0).exp()
    }
}

/// What all nodes have in common.
pub(crate) struct Weather {
    /// Factors on the volume and on the shares, for every 10 s.
    factors: Vec<(f64, f64)>,
    /// Deferrals by a provider. Their sizes are those on a fully exposed node.
    pub deferrals: Vec<Burst>,
}

impl Weather {
    pub fn new(random: &mut Random) -> Self {
        let mut volume = Drift::new(random, 0.3, 300.0);
        let mut shares = Drift::new(random, 0.2, 600.0);
        let factors =
            (0..END as usize / 10).map(|_| (volume.step(random, 10.0), shares.step(random, 10.0)));
        Self { factors: factors.collect(), deferrals: bursts(random, 1800.0, (0.1, 0.8)) }
    }
}

/// What a release does to a node.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Damage {
    None,
    /// Defers this share of the mail in addition.
    Defers(f64),
    Rejects(f64),
    Bounces(f64),
    /// Keeps this share in the queue, without an attempt to deliver it.
    Holds(f64),
    Discards(f64),
    StopsReceiving,
    StopsDelivering,
}

/// One value for each way in which mail can go wrong.
#[derive(Clone, Copy, Default)]
pub(crate) struct Shares<T = f64> {
    pub rejected: T,
    pub deferred: T,
    pub bounced: T,
}

#[derive(Default)]
struct Totals {
    received: u64,
    rejected: u64,
    delivered: u64,
    deferred: u64,
    failed: u64,
}

/// One mail server.
pub(crate) struct MailModel {
    random: Random,
    /// Messages per second, on average.
    pub volume: f64,
    /// The usual shares that are rejected, deferred and bounced.
    pub shares: Shares,
    /// The part of its mail that goes to the provider.
    pub exposure: f64,
    /// It notices changes at the provider this many seconds late.
    delay: f64,
    /// Messages come in groups of this size, which share their fate.
    group: u64,
    volume_drift: Drift,
    share_drifts: Shares<Drift>,
    mailings: Vec<Burst>,
    spam: Vec<Burst>,
    throttling: Vec<Burst>,
    /// Whether it is Momentum, which has no counter of deferrals. Otherwise it is Postfix.
    is_momentum: bool,
    /// Whether the traffic is Poisson with constant shares, as in a test with a load generator.
    pub is_steady: bool,
    /// The release's effect, and when it begins.
    pub effect: (Damage, f64),
    time: f64,
    next_queue_run: f64,
    /// Groups that wait for a retry.
    backlog: Option<u64>,
    /// Groups that wait for their first attempt.
    active: u64,
    /// Groups that the release keeps in the queue.
    held: u64,
    totals: Totals,
}

impl MailModel {
    /// `burst_gap` is the mean time between its bursts of deferrals, and between those of rejections.
    pub fn new(mut random: Random, least_volume: f64, burst_gap: f64, is_momentum: bool) -> Self {
        Self {
            volume: least_volume * random.log_uniform(1.0, 20.0),
            shares: Shares {
                rejected: 0.02 * random.log_uniform(1.0, 20.0),
                deferred: 0.005 * random.log_uniform(1.0, 20.0),
                bounced: 0.002 * random.log_uniform(1.0, 20.0),
            },
            exposure: random.log_uniform(0.25, 1.0),
            delay: random.uniform(0.0, 5.0),
            group: random.pick(&[1, 1, 2, 4]),
            volume_drift: Drift::new(&mut random, 0.6, 60.0),
            share_drifts: Shares {
                rejected: Drift::new(&mut random, 0.3, 600.0),
                deferred: Drift::new(&mut random, 0.3, 600.0),
                bounced: Drift::new(&mut random, 0.3, 600.0),
            },
            mailings: bursts(&mut random, 900.0, (2.0, 9.0)),
            spam: bursts(&mut random, burst_gap, (0.05, 0.5)),
            throttling: bursts(&mut random, burst_gap, (0.05, 0.5)),
            is_momentum,
            is_steady: false,
            effect: (Damage::None, 0.0),
            time: 0.0,
            next_queue_run: random.uniform(0.0, 300.0),
            backlog: None,
            active: 0,
            held: 0,
            totals: Totals::default(),
            random,
        }
    }

    /// Handles the mail until `now`, and reads the counters.
    pub fn read(&mut self, now: f64, weather: &Weather) -> CounterReading {
        while self.time < now {
            self.advance(now.min(self.time + 10.0), weather);
        }
        let delayed = self.backlog.map(|groups| groups * self.group);
        CounterReading {
            totals: TrafficCounts {
                received: Some(self.totals.received),
                rejected: Some(self.totals.rejected),
                delivered: Some(self.totals.delivered),
                deferred: (!self.is_momentum).then_some(self.totals.deferred),
                failed: Some(self.totals.failed),
            },
            queue: delayed.map(|delayed| delayed + (self.active + self.held) * self.group),
            delayed: delayed.filter(|_| self.is_momentum),
            ..CounterReading::default()
        }
    }

    fn advance(&mut self, to: f64, weather: &Weather) {
        let from = std::mem::replace(&mut self.time, to);
        let seconds = to - from;
        let random = &mut self.random;
        let mut volume = self.volume;
        let mut shares = self.shares;
        let add = |share: &mut f64, more: f64| *share += (1.0 - *share) * more.min(1.0);
        if self.is_steady {
            self.group = 1;
        } else {
            let common = weather.factors[from as usize / 10];
            volume *= common.0
                * self.volume_drift.step(random, seconds)
                * (1.0 + mean(&self.mailings, from, to));
            for (share, drift) in [
                (&mut shares.rejected, &mut self.share_drifts.rejected),
                (&mut shares.deferred, &mut self.share_drifts.deferred),
                (&mut shares.bounced, &mut self.share_drifts.bounced),
            ] {
                let odds = *share / (1.0 - *share) * common.1 * drift.step(random, seconds);
                *share = odds / (1.0 + odds);
            }
            add(&mut shares.rejected, mean(&self.spam, from, to));
            add(&mut shares.deferred, mean(&self.throttling, from, to));
        }
        add(
            &mut shares.deferred,
            self.exposure * mean(&weather.deferrals, from - self.delay, to - self.delay),
        );
        let (effect, effect_start) = self.effect;
        let active = ((to - effect_start) / seconds).clamp(0.0, 1.0);
        match effect {
            Damage::Rejects(share) => add(&mut shares.rejected, share * active),
            Damage::Defers(share) => add(&mut shares.deferred, share * active),
            Damage::Bounces(share) => add(&mut shares.bounced, share * active),
            Damage::StopsReceiving => volume *= 1.0 - active,
            Damage::None | Damage::StopsDelivering | Damage::Holds(_) | Damage::Discards(_) => {}
        }

        let offered = random.poisson(volume * seconds / self.group as f64);
        let rejected = random.binomial(offered, shares.rejected);
        let received = offered - rejected;

        // Momentum retries each message after about 20 minutes, and Postfix its whole queue every 5. Half of the
        // retries are deferred again. The queue starts at its equilibrium.
        let wait = if self.is_momentum { 2400.0 } else { 450.0 };
        let inflow =
            self.volume * (1.0 - self.shares.rejected) * self.shares.deferred / self.group as f64;
        let backlog = self.backlog.get_or_insert((inflow * wait) as u64);
        let mut retried = 0;
        if self.is_momentum {
            retried = random.binomial(*backlog, seconds / 1200.0);
        } else if to >= self.next_queue_run {
            retried = *backlog;
            self.next_queue_run += 300.0;
        }
        let mut arrived = received;
        if let Damage::Holds(share) | Damage::Discards(share) = effect {
            let affected = random.binomial(received, share * active);
            arrived -= affected;
            if matches!(effect, Damage::Holds(_)) {
                self.held += affected;
            }
        }
        let in_transit = random.binomial(arrived, (DELIVERY_SECONDS / seconds).min(1.0));
        let capacity = (CAPACITY * self.volume * seconds / self.group as f64).ceil() as u64;
        let mut fresh = (self.active + arrived - in_transit).min(capacity);
        self.active = self.active + arrived - fresh;
        if effect == Damage::StopsDelivering {
            fresh = random.binomial(fresh, 1.0 - active);
            retried = random.binomial(retried, 1.0 - active);
        }
        let deferred = random.binomial(fresh, shares.deferred)
            + random.binomial(retried, shares.deferred.max(0.5));
        *backlog = *backlog + deferred - retried;
        let finished = fresh + retried - deferred;
        let failed = random.binomial(finished, shares.bounced);

        self.totals.received += received * self.group;
        self.totals.rejected += rejected * self.group;
        self.totals.delivered += (finished - failed) * self.group;
        self.totals.deferred += deferred * self.group;
        self.totals.failed += failed * self.group;
    }
}
