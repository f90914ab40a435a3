//! Received readings and their delays, for all buyers.

use std::{
    hash::{DefaultHasher, Hash as _, Hasher as _},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::time::Instant;
use weft_cli::time::now_ms;
use weft_market::buyer::{EndReason, Event};
use weft_trade::buy::{BuyerSession, BuyerSessionEvent};

use crate::stats::Latencies;

/// Results of all buyers.
#[derive(Clone)]
pub(crate) struct Tally {
    buyers: Vec<Buyer>,
    /// Time from a reading's timestamp to its arrival. Correct only if seller and buyers
    /// share a clock.
    delays: Latencies,
    /// Arrival of the first and the last reading.
    span: Option<(Instant, Instant)>,
    /// Failed and lost connections.
    apart: u64,
    /// Written batches and syncs to disk.
    pub(super) writes: (u64, u64),
}

/// Result of one buyer.
#[derive(Clone, Debug)]
struct Buyer {
    next: u64,
    readings: u64,
    ticks: u32,
    /// Hash of the contents of all readings, in their order.
    contents: DefaultHasher,
    /// Reason why the buyer is not complete.
    flaw: Option<String>,
}

impl Tally {
    /// No results yet. The buyers start with chunk `first`.
    pub(super) fn new(buyers: usize, first: u64) -> Self {
        let contents = DefaultHasher::new();
        let none = Buyer { next: first, readings: 0, ticks: 0, contents, flaw: None };
        Self {
            buyers: vec![none; buyers],
            delays: Latencies::default(),
            span: None,
            apart: 0,
            writes: (0, 0),
        }
    }

    fn add(&mut self, number: usize, event: BuyerSessionEvent) {
        let Some(buyer) = self.buyers.get_mut(number) else { return };
        match event {
            BuyerSessionEvent::Apart { .. } => self.apart += 1,
            BuyerSessionEvent::Event(Event::Readings { sequence, index, chunk, .. }) => {
                if sequence != buyer.next {
                    buyer.flaw = Some(format!("got chunk {sequence} instead of {}", buyer.next));
                }
                buyer.next = sequence.saturating_add(1);
                buyer.readings += chunk.without_blinding().len() as u64;
                buyer.ticks = buyer.ticks.max(index);
                let now = now_ms();
                for reading in chunk.without_blinding() {
                    reading.bytes.hash(&mut buyer.contents);
                    let delay_ms = now.saturating_sub(reading.time.as_millis());
                    self.delays.record(Duration::from_millis(delay_ms));
                }
                let first = self.span.map_or_else(Instant::now, |(first, _)| first);
                self.span = Some((first, Instant::now()));
            }
            BuyerSessionEvent::Event(
                Event::Ended(EndReason::Stopped) | Event::Began { .. } | Event::Paid { .. },
            ) => {}
            BuyerSessionEvent::Event(Event::Waiting(_)) => {}
            BuyerSessionEvent::Event(Event::Gap { from, to }) => {
                buyer.flaw = Some(format!("chunks {from} to {to} are missing"));
            }
            BuyerSessionEvent::Event(Event::Ended(end)) => buyer.flaw = Some(end.to_string()),
        }
    }

    /// Fails with the cause unless each buyer has exactly the readings `sold`, in their order.
    pub(crate) fn check_readings(&self, sold: &[String]) -> Result<(), String> {
        if let Some(flaw) = self.flaw() {
            return Err(format!("a buyer has failed: {flaw}"));
        }
        let mut expected = DefaultHasher::new();
        sold.iter().for_each(|reading| reading.as_bytes().hash(&mut expected));
        match self.buyers.iter().find(|buyer| buyer.contents.finish() != expected.finish()) {
            Some(Buyer { readings, .. }) => {
                Err(format!("the {readings} readings of a buyer are not the {} sold", sold.len()))
            }
            None => Ok(()),
        }
    }

    fn complete(&self, wanted: u64) -> usize {
        let is_complete = |buyer: &&Buyer| buyer.flaw.is_none() && buyer.readings >= wanted;
        self.buyers.iter().filter(is_complete).count()
    }

    fn ticks(&self) -> u64 {
        self.buyers.iter().map(|buyer| u64::from(buyer.ticks)).sum()
    }

    fn seconds(&self) -> f64 {
        self.span.map_or(0.0, |(first, last)| last.duration_since(first).as_secs_f64())
    }

    fn ticks_per_second(&self) -> f64 {
        (self.ticks() as f64 / self.seconds().max(0.001)).round()
    }

    /// Percentile of the delays, in ms.
    fn delay(&self, part: f64) -> u64 {
        self.delays.us(part) / 1_000
    }

    /// Reason of the first incomplete buyer with one.
    fn flaw(&self) -> Option<&str> {
        self.buyers.iter().find_map(|buyer| buyer.flaw.as_deref())
    }

    /// Result as JSON. `wanted`: requested readings per buyer.
    pub(super) fn value(&self, wanted: u64) -> Value {
        let readings: u64 = self.buyers.iter().map(|buyer| buyer.readings).sum();
        json!({
            "buyers": self.buyers.len(), "complete": self.complete(wanted), "flaw": self.flaw(),
            "readings": readings, "ticks": self.ticks(), "seconds": self.seconds(),
            "ticks_per_s": self.ticks_per_second(), "apart": self.apart,
            "delay_p50_ms": self.delay(0.5), "delay_p99_ms": self.delay(0.99),
            "writes": self.writes.0, "syncs": self.writes.1,
        })
    }

    /// Result as text.
    pub(super) fn text(&self, wanted: u64) -> String {
        let flaw = self.flaw().map_or(String::new(), |flaw| format!("error     {flaw}\n"));
        format!(
            "buyers    {} of {} complete\n{flaw}paid      {} ticks in {:.1} s, {:.1} per second\n\
             delay     p50 {} ms, p99 {} ms\n\
             syncs     {} for {} writes\nlost      {} connections\n",
            self.complete(wanted),
            self.buyers.len(),
            self.ticks(),
            self.seconds(),
            self.ticks_per_second(),
            self.delay(0.5),
            self.delay(0.99),
            self.writes.1,
            self.writes.0,
            self.apart,
        )
    }
}

/// Runs buyer `number` until its end.
pub(super) async fn take(number: usize, mut session: BuyerSession, tally: Arc<Mutex<Tally>>) {
    while let Some(event) = session.next().await {
        let mut tally = tally.lock();
        match event {
            Ok(event) => tally.add(number, event),
            Err(error) => {
                if let Some(buyer) = tally.buyers.get_mut(number) {
                    buyer.flaw = Some(error.to_string());
                }
            }
        }
    }
}
