//! Counter: starts the count of each new stream before the gateway posts its first reading.
//!
//! Invariants: a stream that ever had a count gets no further one by itself, so an end by the owner
//! holds. Counts never take the last of the owner's money. Without a count, readings still arrive.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    time::Duration,
};

use futures_util::future::BoxFuture;
use parking_lot::{Mutex, MutexGuard};
use tokio::{
    sync::Mutex as AsyncMutex,
    time::{Instant, sleep},
};
use weft_core::tx::StreamName;
use weft_gateway::hosted::StreamCounter;
use weft_node::NodeHandle;
use weft_report::journal::{OWNER_STREAM, SITE_STREAM};
use weft_sdk::{ChangeResult, Client, CountOptions, Error, ErrorKind};

use crate::site::stalled_since;

/// Maximum streams of a device that get a count by themselves.
pub(crate) const STREAMS_PER_DEVICE: usize = 1_000;

/// Streams of a device that get a count as long as [`BALANCE_KEPT`] remains.
pub(crate) const FIRST_STREAMS: usize = 32;

/// Further streams get one only while the balance is this multiple of the bonds of all counts.
/// Otherwise a few devices with endless topics could lock all of the owner's money.
const BALANCE_PER_BOND: u64 = 3;

/// Balance that counts leave to the owner, for the bonds of devices and shares.
const BALANCE_KEPT: u64 = 1_000_000;

/// The bond of a count, in multiples of the network's dust.
pub(crate) const BOND_IN_DUST: u64 = 10;

/// Pause while the node or the ledger cannot start a count.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Tries after refusals. A command of 0.3.0 can take the sequence of a start.
const TRIES: u32 = 3;

const LOW_BALANCE: &str = "insufficient";

/// Pause after a lack of money or a refusal, in which streams pass without a count.
const GIVE_UP_TIME: Duration = Duration::from_secs(600);

/// Maximum names of uncounted streams that are kept for a warning.
const EXAMPLES_MAX: usize = 5;

pub(crate) struct Counter {
    client: Client,
    node: NodeHandle,
    options: CountOptions,
    state: Mutex<State>,
    /// Held while counts start.
    turn: AsyncMutex<()>,
}

#[derive(Default)]
struct State {
    /// The streams with a running or an ended count, by device; `None` until they are read.
    counted: Option<BTreeMap<String, BTreeSet<String>>>,
    paused_until: Option<Instant>,
    /// The devices for whose next count the money was lacking.
    refused_until: BTreeMap<String, Instant>,
    uncounted: BTreeSet<String>,
}

/// The money for new counts.
#[derive(Clone, Copy)]
struct Funds {
    balance: u64,
    bond: u64,
}

impl Counter {
    pub(crate) fn new(
        client: Client,
        node: NodeHandle,
        gateway: String,
        gateway_key: &Path,
    ) -> Self {
        let mut options = CountOptions::default();
        options.issuer = Some(gateway);
        options.issuer_key = Some(gateway_key.to_owned());
        Self { client, node, options, state: Mutex::default(), turn: AsyncMutex::new(()) }
    }

    /// A warning if streams have passed without a count.
    pub(crate) fn warning(&self) -> Option<String> {
        let names = Vec::from_iter(self.state().uncounted.iter().cloned()).join(", ");
        (!names.is_empty()).then(|| {
            format!(
                "streams such as {names} are not counted, so no span of them can be proved \
                 complete: a device has more than {STREAMS_PER_DEVICE} streams, or the balance is \
                 low; count one with `weft count start STREAM`"
            )
        })
    }

    /// Notes counts that the owner has started.
    pub(crate) fn note_counted<'a>(&self, streams: impl IntoIterator<Item = &'a str>) {
        let state = &mut *self.state();
        for stream in streams {
            state.uncounted.remove(stream);
            if let Some(counted) = &mut state.counted {
                counted.entry(device_of(stream).to_owned()).or_default().insert(stream.to_owned());
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    async fn count(&self, streams: &[StreamName]) {
        // A stream without a device is one of the gateway itself.
        let streams = streams.iter().map(StreamName::as_str).filter(|name| name.contains('/'));
        let streams = BTreeSet::from_iter(streams);
        if !self.state().may_start(&streams) {
            return;
        }
        let _turn = self.turn.lock().await;
        let mut refusals = 0;
        while let Err(error) = self.start(&streams).await {
            let is_open = error.result() == Some(ChangeResult::Open);
            refusals += u32::from(error.kind() != ErrorKind::Unreachable && !is_open);
            if refusals == TRIES || error.code() == Some(LOW_BALANCE) {
                tracing::warn!(%error, "new streams get no count for ten minutes");
                let mut state = self.state();
                state.paused_until = Some(Instant::now() + GIVE_UP_TIME);
                state.may_start(&streams);
                return;
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn start(&self, streams: &BTreeSet<&str>) -> Result<(), Error> {
        let node = self.client.node();
        let network = node.network().await?;
        // Each try would leave a transaction, and no reading can become final meanwhile.
        if !network.config.rules().counted_streams || stalled_since(&self.node).is_some() {
            return Err(Error::new(ErrorKind::Unreachable, "the ledger cannot count yet"));
        }
        if self.state().counted.is_none() {
            let counts = self.client.counts(None, &self.options).await?;
            self.state().counted = Some(BTreeMap::new());
            self.note_counted(counts.iter().map(|count| count.stream.as_str()));
        }
        let bond = network.config.decoded().params.dust.0.saturating_mul(BOND_IN_DUST);
        let balance = self.client.balance().await?;
        let new = self.state().select(streams, Funds { balance, bond });
        if new.is_empty() {
            return Ok(());
        }
        self.client.count_streams(&new, &self.options).await?;
        self.note_counted(new);
        Ok(())
    }
}

impl State {
    /// Whether one of `streams` can get a count now. Notes those that cannot, and lack one.
    fn may_start(&mut self, streams: &BTreeSet<&str>) -> bool {
        let is_paused = self.paused_until.is_some_and(|until| Instant::now() < until);
        if self.counted.is_none() {
            return !is_paused;
        }
        let mut may_start = false;
        for stream in self.lacking(streams) {
            let has_room = self.number_of(device_of(stream)) < STREAMS_PER_DEVICE;
            let is_refused = self
                .refused_until
                .get(device_of(stream))
                .is_some_and(|until| Instant::now() < *until);
            if is_paused || is_refused || !has_room {
                self.note_uncounted(stream);
            } else {
                may_start = true;
            }
        }
        may_start
    }

    /// Returns those of `streams` that get a count now, and notes the others that lack one.
    fn select<'a>(&mut self, streams: &BTreeSet<&'a str>, funds: Funds) -> Vec<&'a str> {
        let present = self.counted.iter().flatten().map(|(_, all)| all.len()).sum::<usize>();
        let mut numbers = BTreeMap::new();
        let mut new = Vec::new();
        for stream in self.lacking(streams) {
            let device = device_of(stream);
            let number = numbers.entry(device).or_insert_with(|| self.number_of(device));
            let bonds = |counts: usize| funds.bond.saturating_mul(counts as u64);
            let kept = match *number {
                ..FIRST_STREAMS => BALANCE_KEPT,
                _ => bonds(present + new.len() + 1).saturating_mul(BALANCE_PER_BOND),
            };
            let needed = bonds(new.len() + 1).saturating_add(kept.max(BALANCE_KEPT));
            if *number < STREAMS_PER_DEVICE && needed <= funds.balance {
                *number += 1;
                new.push(stream);
            } else {
                self.refused_until.insert(device.to_owned(), Instant::now() + GIVE_UP_TIME);
                self.note_uncounted(stream);
            }
        }
        new
    }

    fn lacking<'a>(&self, streams: &BTreeSet<&'a str>) -> Vec<&'a str> {
        // A node finds the bonds of the gateway's counts only through the name of a device. Before
        // the first one, the bonds of the journal would look like lost money.
        let counted = self.counted.iter().flat_map(BTreeMap::keys).map(String::as_str);
        let mut all = counted.chain(streams.iter().copied());
        if all.all(|name| [SITE_STREAM, OWNER_STREAM].contains(&name)) {
            return Vec::new();
        }
        let has_count = |stream: &str| {
            let known = self.counted.as_ref().and_then(|all| all.get(device_of(stream)));
            known.is_some_and(|known| known.contains(stream))
        };
        streams.iter().copied().filter(|stream| !has_count(stream)).collect()
    }

    fn number_of(&self, device: &str) -> usize {
        self.counted.as_ref().and_then(|all| all.get(device)).map_or(0, BTreeSet::len)
    }

    fn note_uncounted(&mut self, stream: &str) {
        if self.uncounted.len() < EXAMPLES_MAX && self.uncounted.insert(stream.into()) {
            tracing::warn!(stream, "a stream gets no count; `weft doctor` names the cause");
        }
    }
}

impl StreamCounter for Counter {
    fn prepare<'a>(&'a self, streams: &'a [StreamName]) -> BoxFuture<'a, ()> {
        Box::pin(self.count(streams))
    }
}

/// The group within which [`STREAMS_PER_DEVICE`] applies. The journal has a stream for each device.
fn device_of(stream: &str) -> &str {
    if stream.starts_with(weft_report::journal::PREFIX) {
        return stream;
    }
    stream.split_once('/').map_or(stream, |(device, _)| device)
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOND: u64 = 10_000;

    /// The numbers of new counts for a hub with 2,000 new topics, and for a probe with one.
    fn select(state: &mut State, balance: u64) -> [usize; 2] {
        let known = BTreeMap::from([("hub".to_owned(), BTreeSet::from(["hub/old".to_owned()]))]);
        state.counted = Some(known);
        let topics = Vec::from_iter((0..2_000).map(|number| format!("hub/{number}")));
        let streams = topics.iter().map(String::as_str).chain(["hub/old", "probe/temp"]).collect();
        let new = state.select(&streams, Funds { balance, bond: BOND });
        assert!(!new.contains(&"hub/old"));
        ["hub/", "probe/"].map(|device| new.iter().filter(|it| it.starts_with(device)).count())
    }

    #[test]
    fn the_journal_is_counted_from_the_first_stream_of_a_device_on() {
        let state = State::default();
        assert!(state.lacking(&BTreeSet::from([OWNER_STREAM])).is_empty());
        let both = [OWNER_STREAM, "probe/temp"];
        assert_eq!(state.lacking(&BTreeSet::from(both)), both);
    }

    #[test]
    fn a_device_with_endless_topics_gets_a_limited_number_of_counts() {
        let mut state = State::default();
        assert_eq!(select(&mut state, 100_000_000), [STREAMS_PER_DEVICE - 1, 1]);
        assert_eq!(state.uncounted.len(), EXAMPLES_MAX);

        let streams = BTreeSet::from(["other/temp"]);
        assert!(state.may_start(&streams));
        state.paused_until = Some(Instant::now() + GIVE_UP_TIME);
        assert!(!state.may_start(&streams));
    }

    #[test]
    fn many_topics_leave_the_money_to_the_owner_and_to_other_devices() {
        let mut state = State::default();
        assert_eq!(select(&mut state, 403 * BOND), [100, 1]);
        assert!(!state.may_start(&BTreeSet::from(["hub/new"])));
        assert!(state.may_start(&BTreeSet::from(["other/temp"])));
        assert_eq!(select(&mut State::default(), BALANCE_KEPT + 2 * BOND), [2, 0]);
    }
}
