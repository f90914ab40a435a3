//! Follower: returns final readings in ledger order, each with a cursor for every node.

use std::{
    collections::{BTreeMap, VecDeque},
    fmt,
    str::FromStr,
};

use serde::{Serialize, Serializer};
use weft_api::{
    FeedEvent, FinalFeed, FinalReadings, LedgerCursor,
    content::{
        Decoded,
        history::HistoryPosition,
        signed::{MessageCopy, Route, SeenReadings},
    },
};
use weft_core::{tx::StreamName, units::CommitIndex};
use weft_readings::private::OpenedReading;

use super::Client;
use crate::{
    Error, SeriesSelector, Share,
    private::{
        lookup::gateway_of,
        opener::{BatchOpener, SealedRecord},
    },
    query::{Selector, is_sealed, issuers::FollowFilter},
};

/// The readings that a follower returns. The default selects new readings of one sensor.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct FollowOptions {
    /// Continues after this reading.
    pub after: Option<FollowCursor>,
    /// An address, a label, a device, or [`ALL_ISSUERS`](crate::ALL_ISSUERS).
    pub issuer: Option<String>,
    /// Opens a private stream of another machine. One call with the share is enough.
    pub share: Option<Share>,
    /// Selects only the readings of these series.
    pub series: SeriesSelector,
}

impl FollowOptions {
    /// Continues after a reading.
    pub fn after(cursor: FollowCursor) -> Self {
        Self { after: Some(cursor), ..Self::default() }
    }
}

/// The place of a reading in the ledger. Its text is `COMMIT.LEAF.ROW`, or `0` before all readings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FollowCursor {
    place: LedgerCursor,
}

/// A reading of a [`Follower`].
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct FollowedReading {
    /// Time, content and values.
    #[serde(flatten)]
    pub decoded: Decoded,
    /// The name of the stream.
    pub stream: String,
    /// The address of the issuer.
    pub issuer: String,
    /// The id of the transaction.
    pub id: String,
    /// The id of its body, for [`Client::proof`].
    pub body: String,
    /// The cursor with which a later follower continues, at any node of the network.
    pub cursor: FollowCursor,
}

/// An event of a [`Follower`], for a caller that also acts on the absence of readings.
#[doc(hidden)]
#[derive(Debug)]
pub enum FollowEvent {
    /// A reading, with the index and the ledger time of its commit.
    Reading { reading: Box<FollowedReading>, commit: u64, committed: u64 },
    /// No reading up to this commit is left.
    Complete(u64),
    /// The connection was lost for this cause. The follower resumes without a gap.
    Cut(String),
}

/// Returns each reading once as it becomes final. Outlasts lost nodes.
pub struct Follower {
    client: Client,
    feed: FinalFeed,
    filter: FollowFilter,
    series: SeriesSelector,
    after: Option<FollowCursor>,
    ready: VecDeque<FollowEvent>,
    opener: BatchOpener,
    /// An admitted transaction that a cancelled call has not queued.
    admitted: Option<FinalReadings>,
    /// An account whose sealed batches are left out, because their readings arrive another way.
    pub(super) skips_sealed_of: Option<String>,
    pub(super) seen: SeenReadings,
}

impl Client {
    /// Follows a stream or a pattern. The follower misses no reading that is final later.
    ///
    /// Names mean the same sensors as in [`Client::read`], also after a change of their signer.
    ///
    /// The key of the owner, or one with a Grant, opens private streams. Other sealed streams are
    /// skipped with a note. A share without a Grant in force fails with the code `sealed`.
    pub async fn follow(&self, stream: &str, options: &FollowOptions) -> Result<Follower, Error> {
        let node = &self.node;
        let selector = Selector::new(node, stream, options.issuer.as_deref(), self.key()).await?;
        StreamName::parse(&selector.name).map_err(Error::usage)?;
        let first = match options.after {
            Some(cursor) => cursor.place.feed_position(),
            None => {
                HistoryPosition::end_of(CommitIndex(node.status().await?.finality.committed)).next()
            }
        };
        let pattern = selector.pattern(false, self.notes).await;
        let mut filter = FollowFilter::new(selector, pattern);
        filter.begin().await?;
        let feed = node.final_feed(filter.single(), filter.feed_issuer(), first).await?;
        let opener = self.opener(&mut filter, options.share.clone()).await?;
        Ok(Follower {
            client: self.clone(),
            feed,
            filter,
            series: options.series.clone(),
            after: options.after,
            ready: VecDeque::new(),
            opener,
            admitted: None,
            skips_sealed_of: None,
            seen: SeenReadings::default(),
        })
    }

    /// Opens the sealed batches of the streams that `filter` selects.
    #[doc(hidden)]
    pub async fn opener(
        &self,
        filter: &mut FollowFilter,
        share: Option<Share>,
    ) -> Result<BatchOpener, Error> {
        let mut opener = BatchOpener::new(&self.node, self.settings.key.clone(), share, self.notes);
        opener.registry = self.registry_path();
        let selector = &filter.selector;
        let owner = selector.issuer.as_ref().and_then(|issuer| issuer.owner.as_deref());
        let gateway = gateway_of(&self.node, &opener.registry, owner, &selector.name).await?;
        opener.signer = gateway.as_deref().or(selector.signer()).map(str::to_owned);
        filter.gateway = gateway;
        if let Some(stream) = filter.single() {
            opener.require_access(&stream).await?;
        }
        Ok(opener)
    }
}

impl Follower {
    /// Waits for the next reading.
    pub async fn next(&mut self) -> Result<FollowedReading, Error> {
        loop {
            match self.next_event().await? {
                FollowEvent::Reading { reading, .. } => return Ok(*reading),
                FollowEvent::Complete(_) => {}
                FollowEvent::Cut(cause) => self.client.notes.note(&format!("waiting: {cause}")),
            }
        }
    }

    /// Waits for the next reading, for progress in the ledger, or for a lost connection.
    #[doc(hidden)]
    pub async fn next_event(&mut self) -> Result<FollowEvent, Error> {
        loop {
            self.open_admitted().await?;
            if let Some(event) = self.ready.pop_front() {
                return Ok(event);
            }
            match self.feed.next_or_progress().await? {
                Some(FeedEvent::Cut(cause)) => return Ok(FollowEvent::Cut(cause.to_string())),
                Some(FeedEvent::Readings(readings)) if self.admits(&readings).await => {
                    self.admitted = Some(readings);
                }
                Some(FeedEvent::Readings(_)) | None => {
                    return Ok(FollowEvent::Complete(self.feed.complete_commit()));
                }
            }
        }
    }

    async fn admits(&mut self, readings: &FinalReadings) -> bool {
        let FinalReadings { stream, issuer, committed, decoded, .. } = readings;
        let is_batch = decoded.iter().all(is_sealed) && self.filter.admits_batch(stream, issuer);
        self.filter.selector.covers(stream)
            && (is_batch || self.filter.admit(stream, issuer, *committed, self.client.notes).await)
    }

    /// Queues the admitted readings, or in place of a sealed batch those of its chunk.
    async fn open_admitted(&mut self) -> Result<(), Error> {
        let mut signed = BTreeMap::new();
        if let Some(FinalReadings { stream, issuer, body, decoded: rows, .. }) = &mut self.admitted
            && let [decoded] = rows.as_slice()
            && is_sealed(decoded)
            && self.skips_sealed_of.as_ref() != Some(issuer)
        {
            let record = SealedRecord { stream, issuer, body: *body, decoded };
            let opened = self.opener.open(record).await?;
            signed.extend(opened.iter().filter_map(|one| Some((one.item, one.copy?))));
            *rows = opened.iter().flat_map(OpenedReading::decode).collect();
        }
        if let Some(readings) = self.admitted.take() {
            self.queue(readings, &signed);
        }
        Ok(())
    }

    /// `signed` has the messages of an opened chunk, by item. A skipped row keeps its cursor.
    fn queue(&mut self, readings: FinalReadings, signed: &BTreeMap<u16, MessageCopy>) {
        let on_ledger = MessageCopy::parse(Route::Ledger, &readings.issuer, readings.sequence());
        let first = LedgerCursor::first_of(&readings);
        let FinalReadings { stream, issuer, id, body, decoded, commit, committed, .. } = readings;
        for (row, decoded) in (0..).zip(decoded) {
            let cursor = FollowCursor { place: LedgerCursor { row, ..first } };
            let copy = signed.get(&decoded.item).copied().or(on_ledger);
            if Some(cursor) > self.after
                && !is_sealed(&decoded)
                && self.series.matches(&decoded)
                && self.seen.admit(copy, &stream, &decoded)
            {
                let reading = Box::new(FollowedReading {
                    decoded,
                    stream: stream.clone(),
                    issuer: issuer.clone(),
                    id: id.to_string(),
                    body: body.to_string(),
                    cursor,
                });
                self.ready.push_back(FollowEvent::Reading { reading, commit, committed });
            }
        }
    }
}

impl FollowCursor {
    /// The place after all readings of a commit.
    #[doc(hidden)]
    pub const fn end_of(commit: u64) -> Self {
        // The genesis has no readings, and a feed reads each of its positions as the start.
        let number = if commit == 0 { 0 } else { u32::MAX };
        Self { place: LedgerCursor { commit, number, row: 0 } }
    }
}

impl Serialize for FollowCursor {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl fmt::Display for FollowCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.place.commit, self.place.number, self.place.row)
    }
}

impl FromStr for FollowCursor {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parse = |text: &str| {
            let (position, row) = if text == "0" { ("0.0", "0") } else { text.rsplit_once('.')? };
            let (commit, leaf) = position.split_once('.')?;
            // Each row beyond the last one means the end of the transaction.
            let row = u32::try_from(row.parse::<u64>().ok()?).unwrap_or(u32::MAX);
            Some(LedgerCursor { commit: commit.parse().ok()?, number: leaf.parse().ok()?, row })
        };
        parse(text.trim()).map(|place| Self { place }).ok_or_else(|| {
            format!("invalid cursor {text:?}; pass the cursor of a followed reading, or \"0\"")
        })
    }
}
