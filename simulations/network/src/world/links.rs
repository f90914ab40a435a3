//! Link model: distance, jitter, loss and bandwidth. `transport` sends packets over these links.
//!
//! **Loss** hits single packets or bursts. The transport repeats them, so no frame is lost.
//!
//! **Duplication and reordering** of packets never reach a node, because QUIC hides both. Streams
//! can still overtake each other by jitter and loss, and peers can send a message twice.
//!
//! **Bandwidth** is a queue. Packets pass first through the uplink that all connections of a node
//! share, and then through the line of their connection, if these are limited.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use weft_core::time::Span;

use crate::{
    kernel::random::{Dice, Seed},
    world::{
        costs::{Micros, micros},
        transport::{Bottleneck, Line, Medium, Path, Sender, Transport},
    },
};

/// Parameters of all links.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Links {
    /// One-way delay, drawn once per pair from this range. Ignored with [`Self::regions`].
    pub delay: [Span; 2],
    /// Maximum additional delay per frame, uniform.
    pub jitter: Span,
    /// Mean additional delay per frame, exponential: few frames are very late.
    pub tail: Span,
    /// Bandwidth of a connection per direction, in bytes per millisecond, if limited.
    pub bytes_per_ms: Option<u64>,
    /// Upload bandwidth of a node, in bytes per millisecond, if limited.
    pub uplink_bytes_per_ms: Option<u64>,
    /// Lost packets per million.
    pub loss_ppm: u64,
    /// Maximum number of bytes in flight to one peer, without answers: the send queue and both flow
    /// control windows of a node. Above it, the sender closes the connection to the slow peer. 8
    /// MiB, as by the defaults of `weft-net`.
    pub backlog_bytes_max: usize,
    /// Regions of the nodes. Not part of a plan.
    #[serde(skip)]
    pub regions: Option<Regions>,
}

impl Default for Links {
    /// A continental network: 10 to 40 ms one way.
    fn default() -> Self {
        Self {
            delay: [Span::from_millis(10), Span::from_millis(40)],
            jitter: Span::from_millis(5),
            tail: Span::from_millis(0),
            bytes_per_ms: None,
            uplink_bytes_per_ms: None,
            loss_ppm: 0,
            backlog_bytes_max: 8 << 20,
            regions: None,
        }
    }
}

/// Regions with a round trip between each two.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Regions {
    names: Vec<String>,
    /// Round trips in milliseconds, one row per region.
    rtt: Vec<Vec<u64>>,
    /// Regions of the first nodes; further nodes are assigned round robin.
    placement: Vec<usize>,
}

impl Regions {
    /// Regions with these names and round trips in milliseconds; the diagonal is the round trip
    /// within a region.
    ///
    /// # Errors
    /// A table that is not square.
    pub fn new(names: Vec<String>, rtt: Vec<Vec<u64>>) -> Result<Self, String> {
        let count = names.len();
        if count == 0 || rtt.len() != count {
            return Err(format!("{count} regions, but {} rows", rtt.len()));
        }
        for (name, row) in names.iter().zip(&rtt) {
            if row.len() != count {
                return Err(format!("{name} has {} round trips, not {count}", row.len()));
            }
        }
        Ok(Self { names, rtt, placement: Vec::new() })
    }

    /// Parses a table: a line of names, then one line per region with its name and its round trips
    /// in whole milliseconds, separated by commas. Lines that start with `#` are comments.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut lines = text.lines().map(str::trim);
        let mut next = || lines.by_ref().find(|line| !line.is_empty() && !line.starts_with('#'));
        let cells = |line: &str| -> Vec<String> {
            line.split(',').map(|cell| cell.trim().to_owned()).collect()
        };
        let head = cells(next().ok_or("an empty table")?);
        let names: Vec<String> = head.into_iter().filter(|name| !name.is_empty()).collect();
        let mut rows = Vec::new();
        for name in &names {
            let row = cells(next().ok_or_else(|| format!("no row for {name}"))?);
            let (first, rest) = row.split_first().ok_or("an empty row")?;
            if first != name {
                return Err(format!("the row of {name} is called {first}"));
            }
            let number = |cell: &String| {
                cell.parse::<u64>().map_err(|_| format!("{cell:?} in the row of {name}"))
            };
            rows.push(rest.iter().map(number).collect::<Result<_, _>>()?);
        }
        Self::new(names, rows)
    }

    /// Ten cloud regions. Not measured: 1.5 times the great-circle distance, at 200 km per
    /// millisecond in glass, in both directions.
    ///
    /// # Panics
    /// Never: the table is a constant.
    pub fn ten() -> Self {
        Self::parse(TEN).expect("a table without a mistake")
    }

    /// Assigns node n to the region with the number `placement[n]`.
    #[must_use]
    pub fn placed(mut self, placement: Vec<usize>) -> Self {
        self.placement = placement;
        self
    }

    /// Names of the regions.
    pub fn names(&self) -> &[String] {
        &self.names
    }

    /// Number of the region of a node.
    pub fn region_of(&self, node: usize) -> usize {
        let count = self.names.len().max(1);
        self.placement.get(node).copied().unwrap_or(node) % count
    }

    /// Round trip between two nodes, in milliseconds.
    fn between(&self, a: usize, b: usize) -> u64 {
        let row = self.rtt.get(self.region_of(a));
        row.and_then(|row| row.get(self.region_of(b))).copied().unwrap_or_default()
    }
}

/// Table of [`Regions::ten`].
const TEN: &str = "
virginia, oregon, sao-paulo, ireland, frankfurt, cape-town, mumbai, singapore, tokyo, sydney
virginia, 2, 53, 115, 82, 98, 191, 193, 233, 163, 235
oregon, 53, 2, 160, 110, 124, 244, 190, 199, 120, 188
sao-paulo, 115, 160, 2, 141, 147, 95, 207, 240, 278, 200
ireland, 82, 110, 141, 2, 16, 150, 114, 168, 144, 258
frankfurt, 98, 124, 147, 16, 2, 141, 98, 154, 140, 247
cape-town, 191, 244, 95, 150, 141, 2, 124, 145, 221, 165
mumbai, 193, 190, 207, 114, 98, 124, 2, 59, 101, 152
singapore, 233, 199, 240, 168, 154, 145, 59, 2, 80, 95
tokyo, 163, 120, 278, 144, 140, 221, 101, 80, 2, 117
sydney, 235, 188, 200, 258, 247, 165, 152, 95, 117, 2
";

/// State of all links.
#[derive(Debug)]
pub(crate) struct LinkModel {
    links: Links,
    /// One-way delays in microseconds, by pair.
    delays: BTreeMap<[usize; 2], u64>,
    /// Uplinks, by node.
    uplinks: BTreeMap<usize, Bottleneck>,
    medium: Medium,
    has_window: bool,
    pub(crate) window_budget_bytes: u64,
    dice: Dice,
    tails: Dice,
}

impl LinkModel {
    pub(crate) fn new(links: Links, transport: &Transport, seed: Seed) -> Self {
        let rates = [links.uplink_bytes_per_ms, links.bytes_per_ms];
        let streams = ["loss", "acknowledgements"].map(|label| seed.dice(label, 0));
        Self {
            medium: Medium::new(rates, links.loss_ppm, links.jitter, transport, streams),
            links,
            delays: BTreeMap::new(),
            uplinks: BTreeMap::new(),
            has_window: transport.window,
            window_budget_bytes: transport.window_budget_bytes,
            dice: seed.dice("network", 0),
            tails: seed.dice("tail", 0),
        }
    }

    pub(crate) const fn backlog_bytes_max(&self) -> usize {
        self.links.backlog_bytes_max
    }

    /// One-way delay between two nodes without jitter, in microseconds.
    fn delay_us(&mut self, a: usize, b: usize) -> u64 {
        if let Some(regions) = &self.links.regions {
            return regions.between(a, b) * 500;
        }
        let [low, high] = self.links.delay;
        let dice = &mut self.dice;
        let pair = [a.min(b), a.max(b)];
        *self.delays.entry(pair).or_insert_with(|| micros(dice.span(low, high)))
    }

    /// Round trip between two nodes without jitter.
    pub(crate) fn round_trip(&mut self, a: usize, b: usize) -> Span {
        Span::from_millis((2 * self.delay_us(a, b)).div_ceil(1_000))
    }

    /// A sender for a new connection between two nodes.
    pub(crate) fn sender<T>(&mut self, now: Micros, a: usize, b: usize) -> Sender<T> {
        let round_trip_us = 2 * self.delay_us(a, b) + micros(self.links.jitter);
        Sender::new(now, round_trip_us, self.has_window)
    }

    /// The path over `line` at `now`; `reverse` is the line of the other direction.
    pub(crate) fn path<'a>(
        &'a mut self,
        now: Micros,
        [from, to]: [usize; 2],
        line: &'a mut Line,
        reverse: Line,
    ) -> Path<'a> {
        let delay_us = self.delay_us(from, to);
        let uplink_us = self.uplinks.get(&to).map_or(0, |uplink| uplink.wait_us(now));
        let reverse_wait_us = uplink_us.max(reverse.bottleneck.wait_us(now));
        self.medium.path(self.uplinks.entry(from).or_default(), line, delay_us, reverse_wait_us)
    }

    /// Travel time of a frame after it has passed all queues, in microseconds.
    pub(crate) fn travels_us(&mut self, from: usize, to: usize) -> u64 {
        let jitter = micros(self.dice.span(Span::default(), self.links.jitter));
        let delay = self.delay_us(from, to);
        let tail = match micros(self.links.tail) {
            0 => 0,
            mean => self.tails.exponential(mean),
        };
        delay + jitter + tail
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn model(links: Links) -> LinkModel {
        LinkModel::new(links, &Transport::default(), Seed::new(1))
    }

    fn quiet() -> Links {
        let jitter = Span::default();
        Links { delay: [Span::from_millis(10); 2], jitter, ..Links::default() }
    }

    #[test]
    fn regions_define_the_round_trips() {
        let regions = Regions::ten().placed(vec![3, 8]);
        assert_eq!(regions.names()[regions.region_of(1)], "tokyo");
        assert_eq!(regions.region_of(12), 2);
        let mut model = model(Links { regions: Some(regions), ..quiet() });
        assert_eq!(model.round_trip(0, 1), Span::from_millis(144));
        assert_eq!(model.round_trip(1, 0), Span::from_millis(144));
        assert_eq!(model.travels_us(0, 1), 72_000);
        for wrong in ["", "a,b\na,1\nb,1,2", "a\nb,1", "a\na,x"] {
            assert!(Regions::parse(wrong).is_err(), "{wrong:?}");
        }
        let ten = Regions::ten();
        let symmetric = |a: usize, b: usize| ten.between(a, b) == ten.between(b, a);
        assert!((0..100).all(|pair| symmetric(pair / 10, pair % 10)));
    }
}
