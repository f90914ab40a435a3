//! Live follower: returns private readings in the order of their arrival, each once.
//!
//! A follower gets the announcements of the writer. After a reconnect, or if it is too slow for
//! them, the follower reads the stores.
//!
//! Invariant: each wanted reading up to the position was returned, and none after it.

use std::{
    collections::{BTreeMap, VecDeque},
    ops::Range,
    sync::Arc,
};

use tokio::{
    sync::broadcast::{Receiver, error::RecvError},
    task::JoinHandle,
};
use weft_formats::signed::MessageCopy;
use weft_sealed::access::PrivateStream;

use super::{
    LiveError, LiveReading, LiveReadings, StreamFilter,
    catch_up::{self, Page},
};
use crate::{
    queue::{Arrival, Content},
    upload::MessageId,
};

/// Maximum number of announcements that share one read of the erasures.
const GROUP_MAX: usize = 64;

/// The private readings of some streams, from a position on.
pub struct LiveFollower {
    live: LiveReadings,
    filter: StreamFilter,
    arrivals: Receiver<Arrival>,
    position: u64,
    /// The position after the `ready` readings.
    loaded: u64,
    ready: VecDeque<LiveReading>,
    /// Whether announcements after `loaded` are missing.
    is_behind: bool,
    /// A task, so that a cancelled call loses no work.
    loading: Option<JoinHandle<Result<Checked, LiveError>>>,
}

/// The readings of a page that a reader may see.
struct Checked {
    readings: VecDeque<LiveReading>,
    end: u64,
    /// Whether the stores have further messages without an announcement.
    has_more: bool,
}

impl LiveFollower {
    pub(super) fn open(
        live: LiveReadings,
        after: Option<u64>,
        filter: StreamFilter,
    ) -> Result<Self, LiveError> {
        let queue = live.queue()?;
        let arrivals = queue.arrivals.subscribe();
        let end = queue.arrivals.end();
        // A restored queue can end before the position of a reader.
        let position = after.map_or(end, |after| after.min(end));
        Ok(Self {
            live,
            filter,
            arrivals,
            position,
            loaded: position,
            ready: VecDeque::new(),
            is_behind: position < end,
            loading: None,
        })
    }

    /// The position after which a new follower continues this one.
    pub const fn position(&self) -> u64 {
        self.position
    }

    /// The signed message of a reading, if that message has arrived recently.
    pub(crate) fn copy_of(&self, reading: &LiveReading) -> Option<MessageCopy> {
        let id = MessageId(reading.message.checked_sub(1)?);
        let queue = self.live.queue().ok()?;
        queue.store().ok()?.recent_message(id)
    }

    /// Whether messages have arrived that [`Self::next`] has not passed yet.
    pub fn has_backlog(&self) -> bool {
        !self.ready.is_empty() || self.is_behind || !self.arrivals.is_empty()
    }

    /// Waits for the next reading. Cancel safe. After an error, a further call misses nothing.
    pub async fn next(&mut self) -> Result<Arc<LiveReading>, LiveError> {
        loop {
            if let Some(reading) = self.next_or_progress().await? {
                return Ok(Arc::new(reading));
            }
        }
    }

    /// As [`Self::next`]; `None` if the position has passed readings that are not wanted.
    pub(crate) async fn next_or_progress(&mut self) -> Result<Option<LiveReading>, LiveError> {
        loop {
            if let Some(reading) = self.ready.pop_front() {
                self.position = if self.ready.is_empty() { self.loaded } else { reading.message };
                return Ok(Some(reading));
            }
            if self.position < self.loaded {
                self.position = self.loaded;
                return Ok(None);
            }
            if let Some(task) = &mut self.loading {
                let result = task.await.unwrap_or(Err(LiveError::Stopped));
                self.loading = None;
                let Checked { readings, end, has_more } =
                    result.inspect_err(|_| self.is_behind = true)?;
                self.ready = readings;
                self.loaded = end;
                self.is_behind |= has_more;
            } else if self.is_behind {
                let numbers = self.loaded..self.live.queue()?.arrivals.end();
                self.is_behind = false;
                if !numbers.is_empty() {
                    let read = read_missed(self.live.clone(), numbers, self.filter.clone());
                    self.loading = Some(tokio::spawn(read));
                }
            } else {
                self.receive().await?;
            }
        }
    }

    /// Waits for an announcement, and takes those that follow it at once.
    async fn receive(&mut self) -> Result<(), LiveError> {
        let mut stop = self.live.0.context.stop.clone();
        let first = tokio::select! {
            first = self.arrivals.recv() => first,
            _ = stop.wait_for(|is_set| *is_set) => Err(RecvError::Closed),
        };
        let mut arrival = match first {
            Ok(arrival) => Some(arrival),
            Err(RecvError::Lagged(_)) => None,
            Err(RecvError::Closed) => return Err(LiveError::Stopped),
        };
        let mut page = Page { readings: Vec::new(), end: self.loaded };
        loop {
            let Some(Arrival::Message(entry)) = arrival else {
                self.is_behind = true;
                break;
            };
            if entry.id.0 >= page.end {
                page.end = entry.id.0 + 1;
                if let Content::Private { stream, .. } = &entry.content
                    && (self.filter)(stream.as_str())
                {
                    page.readings.extend(self.live.unproved(Arc::unwrap_or_clone(entry), 0));
                }
            }
            if page.readings.len() >= GROUP_MAX || self.arrivals.is_empty() {
                break;
            }
            arrival = self.arrivals.try_recv().ok();
        }
        if page.readings.is_empty() {
            self.loaded = page.end;
        } else {
            self.loading = Some(tokio::spawn(check(self.live.clone(), page)));
        }
        Ok(())
    }
}

impl Drop for LiveFollower {
    fn drop(&mut self) {
        self.loading.iter().for_each(JoinHandle::abort);
    }
}

async fn read_missed(
    live: LiveReadings,
    numbers: Range<u64>,
    filter: StreamFilter,
) -> Result<Checked, LiveError> {
    let end = numbers.end;
    let page =
        live.with_reader(move |reader| Ok(catch_up::read(reader, &numbers, &filter)?)).await?;
    let checked = check(live, page.unwrap_or(Page { readings: Vec::new(), end })).await?;
    Ok(Checked { has_more: checked.end < end, ..checked })
}

/// Drops the readings that are erased, or that belong to an earlier claim of their name.
async fn check(live: LiveReadings, page: Page) -> Result<Checked, LiveError> {
    let mut claimed = BTreeMap::<_, Option<PrivateStream>>::new();
    for (_, LiveReading { stream, .. }) in &page.readings {
        claimed.entry(stream.clone()).or_insert_with(|| live.claimed(stream.as_str()));
    }
    let streams = Vec::from_iter(claimed.into_values().flatten());
    let mut filters = Vec::new();
    if let Some(store) = live.store().await? {
        let found = store.erasure_filters(streams.clone()).await;
        filters = found.map_err(|error| LiveError::Unavailable(error.to_string()))?;
    }
    let filters =
        streams.into_iter().zip(filters).map(|(it, filter)| (it.name, (it.device, filter)));
    let filters = BTreeMap::from_iter(filters);
    let visible =
        page.readings.into_iter().filter(|(device, LiveReading { stream, reading, .. })| {
            filters
                .get(stream)
                .is_some_and(|(claim, filter)| claim == device && filter.allows(reading))
        });
    let readings = visible.map(|(_, reading)| reading).collect();
    Ok(Checked { readings, end: page.end, has_more: false })
}
