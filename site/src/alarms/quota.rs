//! Quota of a receiver: decides when its next message may leave.
//!
//! Any report can use the **routine** quota, which is a token bucket. Once noise has emptied it,
//! reports wait and share the next message. Only an alarm can use the **reserve**, and a source
//! that has used much of it must leave more to the others, like a queue in a shared switch buffer.
//!
//! Invariant: no 24 hours have more messages than the burst, the refills and the reserve together.

use serde::{Deserialize, Serialize};

const DAY_MS: u64 = 86_400_000;

/// A source can use the reserve while the rest exceeds this multiple of its own use. So one source
/// gets about a ninth, and a source without use always gets the last message.
const RESERVE_FACTOR: usize = 8;

/// The rate that a service accepts.
#[derive(Clone, Copy)]
pub(super) struct Rate {
    /// Minimum time between two messages.
    pub(super) gap_ms: u64,
    pub(super) daily: Option<DailyQuota>,
}

#[derive(Clone, Copy)]
pub(super) struct DailyQuota {
    /// Size of the routine bucket, and the time in which it gains one message.
    pub(super) burst: usize,
    pub(super) refill_ms: u64,
    /// Further messages per day for alarms.
    pub(super) reserve: usize,
    /// Whether the service counts the messages to all pooled receivers together.
    pub(super) is_pooled: bool,
}

/// The part of a quota that pays for a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Charge {
    Routine,
    /// Has the source of the alarm.
    Reserve(String),
}

/// The messages that a receiver has lately accepted. A power cut also restarts the site, so they
/// are stored.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Usage {
    /// Oldest first.
    sent: Vec<(u64, Charge)>,
    pub(super) is_pooled: bool,
}

impl Usage {
    pub(super) const fn is_empty(&self) -> bool {
        self.sent.is_empty()
    }

    pub(super) fn last_time(&self) -> Option<u64> {
        self.sent.last().map(|(time, _)| *time)
    }

    pub(super) fn record(&mut self, rate: Rate, charge: Charge, now: u64) {
        let kept_ms = if rate.daily.is_some() { DAY_MS } else { rate.gap_ms };
        self.sent.push((now, charge));
        self.sent.retain(|(time, _)| is_within(*time, kept_ms, now));
    }

    pub(super) fn is_in_gap(&self, rate: Rate, now: u64) -> bool {
        self.last_time().is_some_and(|time| is_within(time, rate.gap_ms, now))
    }
}

impl DailyQuota {
    /// The charge for a message with alarms of `sources`, or `None` if that message must wait.
    pub(super) fn admit(self, pool: &[&Usage], sources: &[&str], now: u64) -> Option<Charge> {
        let mut routine_times = Vec::new();
        let mut reserved = Vec::new();
        let sent = pool.iter().flat_map(|usage| &usage.sent);
        for (time, charge) in sent.filter(|(time, _)| is_within(*time, DAY_MS, now)) {
            match charge {
                Charge::Routine => routine_times.push(*time),
                Charge::Reserve(source) => reserved.push(source.as_str()),
            }
        }
        if self.has_token(routine_times, now) {
            return Some(Charge::Routine);
        }
        let left = self.reserve.saturating_sub(reserved.len());
        let use_of = |source| reserved.iter().filter(|it| **it == source).count();
        let uses = sources.iter().map(|source| (use_of(*source), *source));
        // The noisiest source pays, so a quiet one keeps its share.
        let (_, source) = uses.filter(|(used, _)| used * RESERVE_FACTOR < left).max()?;
        Some(Charge::Reserve(source.to_owned()))
    }

    fn has_token(self, mut times: Vec<u64>, now: u64) -> bool {
        times.sort_unstable();
        let full_at = times.into_iter().fold(0, |full_at, time| time.max(full_at) + self.refill_ms);
        full_at + self.refill_ms <= now + self.refill_ms * self.burst as u64
    }
}

/// A time after `now` is outside, so a clock that steps back holds no message up.
pub(super) const fn is_within(time: u64, span_ms: u64, now: u64) -> bool {
    time <= now && now - time < span_ms
}
