//! Link model of the relay: MTU, loss, a bottleneck with a tail-drop queue, and jitter, in this
//! order.
//!
//! The model has no clock and no socket. Sizes are those of UDP payloads.
//!
//! Invariants: the datagrams of one direction keep their order. The same seed and the same
//! datagrams give the same result.

#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, ops::RangeInclusive, time::Duration};

use serde::{Deserialize, Serialize};
use weft_cli::failure::Failure;
use weft_sim_kernel::random::{Dice, Seed};

/// Largest UDP payload on Ethernet with IPv4.
const MTU_BYTES: usize = 1_472;

const QUEUE_MS_DEFAULT: u32 = 50;

/// Impairments of all links, besides their delay.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, clap::Args)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Conditions {
    /// Share of lost datagrams, such as 0.01 or 1%
    #[arg(long, value_name = "SHARE", default_value_t = 0.0, value_parser = parse_share)]
    pub(crate) loss: f64,
    /// Mean number of datagrams that are lost in a row [default: independent losses]
    #[arg(long, value_name = "N")]
    pub(crate) loss_burst: Option<f64>,
    /// Longest additional delay of a datagram, in ms; datagrams keep their order
    #[arg(long, value_name = "MS", default_value_t = 0)]
    pub(crate) jitter_ms: u32,
    /// Bottleneck in each direction of each link, in Mbit/s [default: none]
    #[arg(long, value_name = "MBIT", value_parser = parse_mbit)]
    pub(crate) link_mbit: Option<f64>,
    /// Bottleneck that all links from one validator share, in Mbit/s [default: none]
    #[arg(long, value_name = "MBIT", value_parser = parse_mbit)]
    pub(crate) uplink_mbit: Option<f64>,
    /// Length of the queue of a bottleneck, in ms; a full queue drops datagrams [default: 50]
    #[arg(long, value_name = "MS")]
    pub(crate) queue_ms: Option<u32>,
}

fn parse_share(text: &str) -> Result<f64, &'static str> {
    let (number, whole) = text.strip_suffix('%').map_or((text, 1.0), |number| (number, 100.0));
    let number = number.trim().parse::<f64>().map_err(|_| "write a share such as 0.02 or 2%")?;
    Ok(number / whole)
}

fn parse_mbit(text: &str) -> Result<f64, &'static str> {
    let text = text.to_ascii_lowercase();
    let number = text.trim_end_matches("/s").trim_end_matches("mbit").trim();
    number.parse().map_err(|_| "write the rate in Mbit/s, such as 0.5 or 10mbit")
}

impl Conditions {
    /// Refuses values out of range, and settings without effect.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        check_range("--loss", Some(self.loss), &(0.0..=0.5))?;
        check_range("--loss-burst", self.loss_burst, &(2.0..=1_000.0))?;
        check_range("--jitter-ms", Some(self.jitter_ms.into()), &(0.0..=500.0))?;
        check_range("--link-mbit", self.link_mbit, &(0.1..=1_000.0))?;
        check_range("--uplink-mbit", self.uplink_mbit, &(0.1..=1_000.0))?;
        check_range("--queue-ms", self.queue_ms.map(f64::from), &(1.0..=5_000.0))?;
        let (cause, step) = if self.link_mbit.is_some() && self.uplink_mbit.is_some() {
            ("a link has only one bottleneck", "pass either --link-mbit or --uplink-mbit")
        } else if self.queue_ms.is_some() && self.mbit().is_none() {
            ("--queue-ms has no effect without a bottleneck", "add --link-mbit or --uplink-mbit")
        } else if self.loss_burst.is_some() && self.loss <= 0.0 {
            ("--loss-burst has no effect without loss", "add --loss, such as --loss 0.01")
        } else {
            return Ok(());
        };
        Err(Failure::usage(cause).next(step))
    }

    /// Whether the seed has an effect.
    pub(crate) fn is_random(&self) -> bool {
        self.loss > 0.0 || self.jitter_ms > 0
    }

    /// Length of the queue in ms, if there is a bottleneck.
    pub(crate) fn effective_queue_ms(&self) -> Option<u32> {
        self.mbit().map(|_| self.queue_ms.unwrap_or(QUEUE_MS_DEFAULT))
    }

    /// The impairments in words; empty without any.
    pub(crate) fn describe(&self) -> Vec<String> {
        let percent = (self.loss * 1e6).round() / 1e4;
        let bursts = self.loss_burst.map(|mean| format!(" in bursts of {mean}"));
        let parts = [
            (self.loss > 0.0).then(|| format!("{percent} % loss{}", bursts.unwrap_or_default())),
            (self.jitter_ms > 0).then(|| format!("jitter {} ms", self.jitter_ms)),
            self.link_mbit.map(|mbit| format!("links of {mbit} Mbit/s")),
            self.uplink_mbit.map(|mbit| format!("uplinks of {mbit} Mbit/s")),
            self.effective_queue_ms().map(|ms| format!("queue {ms} ms")),
        ];
        parts.into_iter().flatten().collect()
    }

    fn mbit(&self) -> Option<f64> {
        self.link_mbit.or(self.uplink_mbit)
    }

    /// Probability of a loss, given the fate of the previous datagram (Gilbert model).
    fn loss_probability(&self, follows_loss: bool) -> f64 {
        match self.loss_burst {
            None => self.loss,
            Some(mean) if follows_loss => 1.0 - 1.0 / mean,
            Some(mean) => self.loss / (1.0 - self.loss) / mean,
        }
    }
}

fn check_range(flag: &str, value: Option<f64>, range: &RangeInclusive<f64>) -> Result<(), Failure> {
    match value {
        Some(value) if !range.contains(&value) => Err(Failure::usage(format!(
            "{flag} {value} is out of range"
        ))
        .next(format!("pass a value from {} to {}", range.start(), range.end()))),
        _ => Ok(()),
    }
}

/// Bytes of all directions, by their fate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_field_names, reason = "the names are JSON fields with their unit")]
pub(crate) struct Traffic {
    pub(crate) passed_bytes: u64,
    /// Lost at random.
    pub(crate) lost_bytes: u64,
    /// Dropped by a full queue.
    pub(crate) dropped_bytes: u64,
    /// Larger than the MTU.
    pub(crate) oversized_bytes: u64,
}

impl Traffic {
    /// Share of the bytes that reached a bottleneck and were dropped there.
    pub(crate) fn dropped_share(&self) -> f64 {
        self.dropped_bytes as f64 / (self.passed_bytes + self.dropped_bytes).max(1) as f64
    }
}

/// One direction of a link.
struct Direction {
    dice: Dice,
    is_losing: bool,
    last_arrival: Duration,
}

#[derive(Default)]
struct Bottleneck {
    /// Time at which the queue is empty.
    free_at: Duration,
    /// Sending time of all accepted datagrams.
    busy: Duration,
}

/// State of all links. Times count from the creation of the model.
pub(super) struct LinkModel {
    conditions: Conditions,
    seed: Seed,
    /// By sender and receiver.
    directions: BTreeMap<[usize; 2], Direction>,
    /// By sender and receiver; an uplink has no receiver.
    bottlenecks: BTreeMap<(usize, Option<usize>), Bottleneck>,
    traffic: Traffic,
}

impl LinkModel {
    pub(super) fn new(conditions: Conditions, seed: u64) -> Self {
        let (directions, bottlenecks, traffic) = Default::default();
        Self { conditions, seed: Seed::new(seed), directions, bottlenecks, traffic }
    }

    /// Takes a datagram at the time `now`. Returns its arrival time without the delay of the link,
    /// or `None` if the datagram does not arrive.
    pub(super) fn send(
        &mut self,
        route: [usize; 2],
        now: Duration,
        bytes: usize,
    ) -> Option<Duration> {
        let conditions = self.conditions;
        let [from, to] = route;
        let size = bytes as u64;
        if bytes > MTU_BYTES {
            self.traffic.oversized_bytes += size;
            return None;
        }
        let direction = self.directions.entry(route).or_insert_with(|| Direction {
            dice: self.seed.dice(&format!("link from {from}"), to as u64),
            is_losing: false,
            last_arrival: Duration::ZERO,
        });
        let probability = conditions.loss_probability(direction.is_losing);
        direction.is_losing = uniform(&mut direction.dice) < probability;
        if direction.is_losing {
            self.traffic.lost_bytes += size;
            return None;
        }
        let mut departure = now;
        if let Some((mbit, queue_ms)) = conditions.mbit().zip(conditions.effective_queue_ms()) {
            let key = (from, conditions.link_mbit.map(|_| to));
            let bottleneck = self.bottlenecks.entry(key).or_default();
            if bottleneck.free_at > now + Duration::from_millis(queue_ms.into()) {
                self.traffic.dropped_bytes += size;
                return None;
            }
            let sending = Duration::from_secs_f64(size as f64 * 8.0 / (mbit * 1e6));
            departure = bottleneck.free_at.max(now) + sending;
            bottleneck.free_at = departure;
            bottleneck.busy += sending;
        }
        let jitter_max = Duration::from_millis(conditions.jitter_ms.into());
        let jitter = jitter_max.mul_f64(uniform(&mut direction.dice));
        direction.last_arrival = direction.last_arrival.max(departure + jitter);
        self.traffic.passed_bytes += size;
        Some(direction.last_arrival)
    }

    pub(super) const fn traffic(&self) -> Traffic {
        self.traffic
    }

    /// Mean share of the time until `now` in which a bottleneck sent; `None` without bottlenecks.
    pub(super) fn link_use(&self, now: Duration) -> Option<f64> {
        let sent = |one: &Bottleneck| one.busy.saturating_sub(one.free_at.saturating_sub(now));
        let busy: Duration = self.bottlenecks.values().map(sent).sum();
        let available = now.as_secs_f64() * self.bottlenecks.len() as f64;
        (available > 0.0).then(|| busy.as_secs_f64() / available)
    }
}

/// A uniform number from 0 to below 1.
pub(super) fn uniform(dice: &mut Dice) -> f64 {
    const STEPS: u64 = 1 << 52;
    dice.below(STEPS) as f64 / STEPS as f64
}
