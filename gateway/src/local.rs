//! Local readings: the rows, series and feeds that a site has outside the ledger, for one reader.
//!
//! ```text
//! live     queue and private store: the own devices  --+--> rows, series, follow
//! shared   the copies: the devices of partners       --+
//! ```
//!
//! Invariant: the rights are checked where a reader finds a stream or a message. Only that check
//! constructs a [`LocalStream`], which each read of rows needs.
//!
//! A follower returns the new messages of the own devices, or of the shared ones, by arrival.
//!
//! Each origin has its own follower and position, so neither delays the other.
//!
//! Invariant: no follower gets imported history, because it has no place in the order of arrival.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::spawn_blocking;
use tokio::time::sleep;
use weft_api::{ReadRights, StreamFilter, StreamOrigin, StreamPattern};
use weft_formats::Decoded;
use weft_formats::signed::{MessageCopy, Route};
use weft_registry::parse_address;
use weft_series::{FurtherError, FurtherSeries, KeptSequences, SeriesPage, SeriesQuery};

use crate::live::{
    LiveError, LiveFollower, LiveOutline, LivePage, LivePart, LiveQuery, LiveReading, LiveReadings,
    LiveRow, LoadedPart, series_failure,
};
use crate::shared::{SharedCopies, SharedDevice, SharedFollower, SharedReading};

/// Pause after a failed read of the copies.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// The readings that one reader may see. Cheap to clone.
#[derive(Clone)]
pub struct LocalReadings {
    pub(crate) own: LiveReadings,
    copies: SharedCopies,
    rights: ReadRights,
}

/// A stream that its reader may read.
#[derive(Clone, Debug)]
pub struct LocalStream {
    name: String,
    shared: Option<Arc<SharedDevice>>,
}

impl LocalStream {
    /// `DEVICE/..`, or `PARTNER/DEVICE/..`.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The company whose device has the stream.
    pub const fn origin(&self) -> StreamOrigin {
        if self.shared.is_some() { StreamOrigin::Shared } else { StreamOrigin::Own }
    }

    /// The device of the partner; `None` for an own stream.
    pub fn shared(&self) -> Option<&SharedDevice> {
        self.shared.as_deref()
    }
}

impl LocalReadings {
    /// Restricts both sources to `rights`.
    pub const fn new(own: LiveReadings, copies: SharedCopies, rights: ReadRights) -> Self {
        Self { own, copies, rights }
    }

    /// Returns the series of all streams, for the node. It applies the rights of each request.
    pub fn series_for_node(own: &LiveReadings, copies: &SharedCopies) -> Arc<dyn FurtherSeries> {
        copies.series_with(own.series())
    }

    /// Returns the streams that `filter` selects, sorted by name.
    pub async fn streams(&self, filter: &StreamFilter) -> Result<Vec<LocalStream>, LiveError> {
        let mut streams = self.own_streams(&filter.covering()).await?;
        streams.retain(|stream| filter.matches(&stream.name));
        for name in self.copies.streams(filter).await? {
            if self.rights.opens(&name, StreamOrigin::Shared)
                && let Some(device) = self.copies.device_of(&name)
            {
                streams.push(LocalStream { name, shared: Some(device) });
            }
        }
        // The sort is stable, so an own device keeps its name.
        streams.sort_by(|a, b| a.name.cmp(&b.name));
        streams.dedup_by(|later, first| later.name == first.name);
        Ok(streams)
    }

    /// Returns the streams of the own devices that `pattern` selects, sorted by name.
    pub(crate) async fn own_streams(
        &self,
        pattern: &StreamPattern,
    ) -> Result<Vec<LocalStream>, LiveError> {
        let names = self.own.streams(pattern.prefix()).await?;
        let streams = names.iter().filter(|name| pattern.matches(name));
        Ok(streams.filter_map(|name| self.own_stream(name)).collect())
    }

    /// Returns an own stream, which need not exist; `None` if the reader may not read it.
    pub(crate) fn own_stream(&self, name: &str) -> Option<LocalStream> {
        if !self.rights.opens(name, StreamOrigin::Own) {
            return None;
        }
        Some(LocalStream { name: name.to_owned(), shared: None })
    }

    /// Returns the selected rows at once. A range of any size needs [`Self::outline`].
    pub async fn read(
        &self,
        stream: &LocalStream,
        query: LiveQuery,
    ) -> Result<LivePage, LiveError> {
        match stream.shared {
            Some(_) => self.copies.read(&stream.name, query).await,
            None => self.own.read(&stream.name, query).await,
        }
    }

    /// As [`LiveReadings::outline`]. A copy has no queue.
    pub async fn outline(
        &self,
        stream: &LocalStream,
        query: &LiveQuery,
        visit_queued: impl FnMut(LiveRow) -> Result<(), LiveError> + Send + 'static,
    ) -> Result<LiveOutline, LiveError> {
        match stream.shared {
            Some(_) => self.copies.outline(&stream.name, query).await,
            None => self.own.outline(&stream.name, query, visit_queued).await,
        }
    }

    /// Opens the first page of a part from the outline of `stream`.
    pub async fn load(
        &self,
        stream: &LocalStream,
        part: LivePart,
        query: &LiveQuery,
    ) -> Result<LoadedPart, LiveError> {
        match stream.shared {
            Some(_) => self.copies.load(&stream.name, part, query).await,
            None => self.own.load(part, query).await,
        }
    }

    /// The messages of `issuer` that the site has for `stream`. A reader who also gets the ledger
    /// skips them there.
    pub async fn kept_sequences(
        &self,
        stream: &str,
        issuer: &str,
    ) -> Result<KeptSequences, LiveError> {
        self.kept_from(stream, issuer, 0).await
    }

    /// The result can lack the sequences below `first`, so that a new message costs no history.
    async fn kept_from(
        &self,
        stream: &str,
        issuer: &str,
        first: u64,
    ) -> Result<KeptSequences, LiveError> {
        let Ok(issuer) = parse_address(issuer) else { return Ok(KeptSequences::default()) };
        if self.copies.device_of(stream).is_some() {
            return self.copies.kept_sequences(stream, issuer).await;
        }
        Ok(self.own.kept_sequences(stream, issuer, first)?)
    }

    /// Whether a new message of the ledger is one of [`Self::kept_sequences`]. False after a
    /// failure, because a repeat harms a follower less than a gap does.
    pub async fn is_disclosed(&self, stream: &str, issuer: &str, sequence: u64) -> bool {
        self.kept_from(stream, issuer, sequence).await.is_ok_and(|kept| kept.contains(sequence))
    }

    /// A message of the ledger, if the site can still get it in private. A follower then needs its
    /// [seen readings](weft_formats::signed::SeenReadings).
    pub fn ledger_copy(&self, stream: &str, issuer: &str, sequence: u64) -> Option<MessageCopy> {
        if !self.own.is_private(stream) && self.copies.device_of(stream).is_none() {
            return None;
        }
        MessageCopy::parse(Route::Ledger, issuer, sequence)
    }

    /// Returns a page of the series of the streams that `filter` selects, after the name `after`.
    pub async fn series_page(
        &self,
        filter: &StreamFilter,
        after: Option<&str>,
        query: SeriesQuery,
    ) -> Result<SeriesPage, FurtherError> {
        let streams = self.streams(filter).await.map_err(series_failure)?;
        let mut names = Vec::from_iter(streams.into_iter().map(|stream| stream.name));
        names.retain(|name| Some(name.as_str()) > after);
        let series = Self::series_for_node(&self.own, &self.copies);
        let turn = self.own.take_turn().await.map_err(series_failure)?;
        let task = spawn_blocking(move || {
            let _turn = turn;
            query.page(&*series.source()?, &names)
        });
        task.await.map_err(|_| series_failure(LiveError::Stopped))?
    }

    /// Follows the streams of `origin` that the reader `wants`, from a
    /// [position](LocalFollower::position) or from now on.
    pub async fn follow(
        &self,
        origin: StreamOrigin,
        from: Option<u64>,
        wants: impl Fn(&str) -> bool + Send + Sync + 'static,
    ) -> Result<LocalFollower, LiveError> {
        let rights = self.rights.clone();
        let filter = Arc::new(move |stream: &str| rights.opens(stream, origin) && wants(stream));
        Ok(LocalFollower(match origin {
            StreamOrigin::Own => Source::Own(self.own.follow(from, filter).await?),
            StreamOrigin::Shared => Source::Shared(self.copies.follow(from, filter)),
        }))
    }
}

/// The messages of one origin that a reader may see, from a position on.
pub struct LocalFollower(Source);

enum Source {
    Own(LiveFollower),
    Shared(SharedFollower),
}

/// One message of a device.
#[derive(Clone, Debug)]
pub enum LocalMessage {
    /// A private message of an own device.
    Own(LiveReading),
    /// A message that a partner shares.
    Shared(SharedReading),
}

impl LocalFollower {
    /// The origin of all its messages.
    pub const fn origin(&self) -> StreamOrigin {
        match self.0 {
            Source::Own(_) => StreamOrigin::Own,
            Source::Shared(_) => StreamOrigin::Shared,
        }
    }

    /// The position at which a new follower continues this one.
    pub const fn position(&self) -> u64 {
        match &self.0 {
            Source::Own(follower) => follower.position(),
            Source::Shared(follower) => follower.position(),
        }
    }

    /// The signed message that a result of [`Self::next`] belongs to, if that is known.
    pub fn copy_of(&self, message: &LocalMessage) -> Option<MessageCopy> {
        match (&self.0, message) {
            (Source::Own(follower), LocalMessage::Own(reading)) => follower.copy_of(reading),
            (Source::Shared(_), LocalMessage::Own(_)) => None,
            (_, LocalMessage::Shared(reading)) => reading.signed,
        }
    }

    /// Whether a pause saves work now: the own messages that arrive meanwhile share one read.
    pub fn can_gather(&self) -> bool {
        matches!(&self.0, Source::Own(follower) if !follower.has_backlog())
    }

    /// Waits for the next message; `None` if the position has passed messages that are not wanted.
    /// Cancel safe. Waits for a failed copy, so that its reader keeps the own devices.
    pub async fn next(&mut self) -> Result<Option<LocalMessage>, LiveError> {
        let follower = match &mut self.0 {
            Source::Own(own) => return Ok(own.next_or_progress().await?.map(LocalMessage::Own)),
            Source::Shared(follower) => follower,
        };
        let mut logged = None;
        loop {
            match follower.next().await {
                Ok(reading) => return Ok(reading.map(LocalMessage::Shared)),
                Err(error) if logged.as_ref() == Some(&error) => {}
                Err(error) => {
                    tracing::warn!(%error, "a reader waits for shared readings");
                    logged = Some(error);
                }
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}

impl LocalMessage {
    /// `DEVICE/..`, or `PARTNER/DEVICE/..`.
    pub fn stream(&self) -> &str {
        match self {
            Self::Own(reading) => reading.stream.as_str(),
            Self::Shared(reading) => &reading.stream,
        }
    }

    /// The company whose device has sent the message.
    pub const fn origin(&self) -> StreamOrigin {
        match self {
            Self::Own(_) => StreamOrigin::Own,
            Self::Shared(_) => StreamOrigin::Shared,
        }
    }

    /// Whether the batch of the message is final.
    pub const fn is_proved(&self) -> bool {
        match self {
            Self::Own(reading) => reading.is_proved,
            Self::Shared(reading) => reading.is_proved,
        }
    }

    /// Returns one result per time of a SenML pack, and per point of line protocol.
    pub fn decode(&self) -> Vec<Decoded> {
        match self {
            Self::Own(reading) => reading.decode(),
            Self::Shared(reading) => reading.decode(),
        }
    }
}
