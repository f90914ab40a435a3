//! Queries by time on a private stream: selects and sorts the opened readings as a node would.
//!
//! A gateway releases chunks in the order of arrival, so a query receives all of them first.
//!
//! Invariant: a batch is proved and located once, however the times of the batches overlap.

use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

use weft_api::{
    BodyPosition, FinalReading, NodeClient, SeriesFilter, TimeQuery,
    content::{
        CLOCK_AHEAD_MAX, Decoded,
        signed::{Demand, Mark},
    },
    machine_time,
    series::Tags,
};
use weft_core::{address::NetworkKind, digest::BodyId, time::Time, tx::StreamName};
use weft_readings::{
    private::{ChunkReader, OpenedReading, PostedBatch, Share, StreamAccess, access_error},
    signatures::require,
};
use weft_sealed::access::{AccessClientError, Denial};
use weft_text::argument::{SINCE, UNTIL};
use weft_trade::buy::BoughtFile;

use super::{access::AccessSearch, lookup, share::SharedPlace, sorted::SortedReadings};
use crate::{
    Error, ErrorKind, Notes,
    devices::names::default_registry,
    query::{
        ALL_ISSUERS,
        bought::BoughtReadings,
        newest::{NewestRows, group_of},
    },
    signatures::{AcceptedDemands, add_mark},
};

/// Readings that a query selects in memory: those of `last`, and bought ones.
const READINGS_MAX: usize = 500_000;

/// Time before the end of the range in which a query for the newest readings searches first, in ms.
const RECENT_MS: u64 = 3_600_000;

/// Usual limit of the time from a reading to the commit of its batch, in ms.
const COMMIT_MS: u64 = 60_000;

/// The means to open private streams.
#[derive(Clone, Debug)]
pub struct PrivateAccess {
    pub share: Option<Share>,
    /// Whether the query selects the sealed batches on the ledger.
    pub sealed: bool,
    /// `None` for the default key file.
    pub key: Option<PathBuf>,
    /// The registry or the gateway that knows the private devices of the user.
    pub registry: PathBuf,
    /// Whether a batch without a proof fails the query, in place of a note.
    pub requires_proofs: bool,
    /// The signatures of their sensor that all readings need.
    pub demand: Option<Demand>,
    /// The demands with which the user's site has accepted shares. `demand` replaces them.
    pub(crate) accepted: Option<Arc<AcceptedDemands>>,
    /// The folders with bought readings.
    pub market: Vec<PathBuf>,
    /// The owner in a name of the form `OWNER/DEVICE/STREAM`.
    pub owner: Option<String>,
    /// Where a site reads the device of a partner. Replaces the search by name.
    pub place: Option<SharedPlace>,
}

/// The rows that a query selects, by time and then by arrival.
struct Selection<T> {
    query: TimeQuery,
    rows: NewestRows<T>,
}

/// Gives the rows of one stream their ledger positions, and sorts them.
struct Locator<'a> {
    node: &'a NodeClient,
    stream: &'a StreamName,
    kind: NetworkKind,
    demand: Option<Demand>,
    /// The batches of the rows so far.
    positions: BTreeMap<BodyId, BodyPosition>,
    sorted: SortedReadings,
}

impl PrivateAccess {
    /// The defaults, for a user who has only a key.
    pub(crate) fn of_key(key: Option<PathBuf>) -> Self {
        Self {
            share: None,
            sealed: false,
            key,
            registry: default_registry(),
            requires_proofs: false,
            demand: None,
            accepted: None,
            market: Vec::new(),
            owner: None,
            place: None,
        }
    }

    /// `None` if `stream` is no private stream that the user may read.
    pub(crate) async fn find(
        &self,
        node: &NodeClient,
        stream: &StreamName,
        signer: Option<&str>,
        notes: Notes,
    ) -> Result<Option<StreamAccess>, Error> {
        let key = self.key.as_deref();
        let share = self.share.as_ref();
        let search = AccessSearch { node, registry: &self.registry, key, share, notes };
        match &self.place {
            Some(place) => search.open(stream, place.clone().into(), true).await,
            None => {
                let owner = self.owner.as_deref();
                let gateway = lookup::gateway_of(node, &self.registry, owner, stream.as_str());
                let gateway = gateway.await?;
                search.find_signed_by(stream, gateway.as_deref().or(signer)).await
            }
        }
    }

    /// Whether `stream` can be a private stream that the user may read. Opens no session.
    pub(crate) async fn may_open(
        &self,
        node: &NodeClient,
        stream: &StreamName,
        signer: Option<&str>,
    ) -> bool {
        let key = self.key.as_deref();
        let share = self.share.as_ref();
        let notes = Notes::NONE;
        let search = AccessSearch { node, registry: &self.registry, key, share, notes };
        let owner = self.owner.as_deref();
        let gateway = lookup::gateway_of(node, &self.registry, owner, stream.as_str()).await;
        let Ok(gateway) = gateway else { return true };
        self.place.is_some()
            || search.knows(stream, gateway.as_deref().or(signer)).await
            || !BoughtFile::find(&self.market, stream.as_str()).is_empty()
    }

    /// The address of the shared device that the short name `stream` means in a query.
    pub(crate) async fn shared_device(
        &self,
        node: &NodeClient,
        stream: &StreamName,
    ) -> Result<Option<String>, Error> {
        if self.sealed {
            return Ok(None);
        }
        let key = self.key.as_deref();
        let share = self.share.as_ref();
        let notes = Notes::NONE;
        let search = AccessSearch { node, registry: &self.registry, key, share, notes };
        search.shared_device(stream).await
    }

    /// The bought readings of `stream`.
    pub(crate) async fn bought(
        &self,
        node: &NodeClient,
        stream: &StreamName,
        query: &TimeQuery,
    ) -> Result<Option<BoughtReadings>, Error> {
        if self.sealed {
            return Ok(None);
        }
        let owner = self.owner.as_deref();
        let bought = BoughtReadings::find(node, &self.market, stream, query, owner).await?;
        if let Some(bought) = &bought
            && query.issuer.is_none()
            && lookup::hides_seller(&self.registry, stream, &bought.issuer).await?
        {
            return Ok(None);
        }
        Ok(bought)
    }

    async fn bought_readings(
        &self,
        node: &NodeClient,
        stream: &StreamName,
        query: &TimeQuery,
        filter: &SeriesFilter,
        notes: Notes,
    ) -> Result<Option<SortedReadings>, Error> {
        let Some(bought) = self.bought(node, stream, query).await? else { return Ok(None) };
        let mut selection = Selection::new(query.clone());
        bought.read(notes, |body, row, mark| match group_of(filter, &row) {
            Some(group) => selection.offer(group, row.time, (body, row, mark)),
            None => Ok(()),
        })?;
        let rows = Vec::from_iter(selection.rows.into_rows());
        if self.requires_proofs {
            bought.prove(node, &rows.iter().map(|(body, ..)| *body).collect()).await?;
        }
        let mut locator = self.locator(node, stream, bought.issuer).await?;
        for (body, row, mark) in rows {
            locator.add(body, row, mark).await?;
        }
        Ok(Some(locator.sorted))
    }

    /// The chunks that can have readings of `query`; `None` if the node must answer the query.
    pub(crate) async fn chunks(
        &self,
        node: &NodeClient,
        stream: &StreamName,
        query: &TimeQuery,
        notes: Notes,
    ) -> Result<Option<ChunkReader>, Error> {
        let Some(access) = self.find_for(node, stream, query, notes).await? else {
            return Ok(None);
        };
        let kind = node.kind().await?;
        let first = first_chunk(node, kind, &access, query.since.unwrap_or_default()).await;
        let mut reader = self.open(&access, first.unwrap_or(0), query, kind).await?;
        if let Some(reader) = &mut reader {
            reader.set_window(query);
        }
        Ok(reader)
    }

    async fn find_for(
        &self,
        node: &NodeClient,
        stream: &StreamName,
        query: &TimeQuery,
        notes: Notes,
    ) -> Result<Option<StreamAccess>, Error> {
        if self.sealed || query.after.is_some() || query.issuer.as_deref() == Some(ALL_ISSUERS) {
            return Ok(None);
        }
        self.find(node, stream, query.issuer.as_deref(), notes).await
    }

    /// `None` if the gateway has no such stream, or if `query` selects another issuer and owner.
    async fn open(
        &self,
        access: &StreamAccess,
        first: u64,
        query: &TimeQuery,
        kind: NetworkKind,
    ) -> Result<Option<ChunkReader>, Error> {
        let mut reader = match access.read(first, false).await {
            Err(AccessClientError::Denied(Denial::NoStream)) => return Ok(None),
            reader => reader.map_err(access_error)?,
        };
        if let Some(accepted) = &self.accepted
            && self.demand.is_none()
            && self.share.is_none()
        {
            reader.selection = accepted.of_device(&access.device.id.text(kind)).await?;
        }
        let is_other = query.issuer.as_ref().is_some_and(|it| *it != reader.issuer().text(kind));
        let is_named = self.owner.as_ref().is_some_and(|it| *it == access.device.owner.text(kind));
        Ok((self.share.is_some() || is_named || !is_other).then_some(reader))
    }

    /// All readings of `query`; `None` if the node must answer the query.
    pub(crate) async fn readings(
        &self,
        node: &NodeClient,
        stream: &StreamName,
        query: &TimeQuery,
        filter: &SeriesFilter,
        notes: Notes,
    ) -> Result<Option<SortedReadings>, Error> {
        let Some(access) = self.find_for(node, stream, query, notes).await? else {
            return self.bought_readings(node, stream, query, filter, notes).await;
        };
        let kind = node.kind().await?;
        let since = query.since.unwrap_or_default();
        let end = query.at.or(query.until).unwrap_or_else(machine_time);
        let recent =
            query.last.map(|_| Time::from_millis(end.as_millis().saturating_sub(RECENT_MS)));
        let mut start = recent.unwrap_or_default().max(since);
        loop {
            let first = first_chunk(node, kind, &access, start).await.unwrap_or(0);
            start = if first == 0 { since } else { start };
            let Some(mut reader) = self.open(&access, first, query, kind).await? else {
                return Ok(None);
            };
            let mut locator = self.locator(node, stream, reader.issuer().text(kind)).await?;
            locator.sorted.device = Some(reader.device);
            if query.last.is_none() {
                self.receive_range(&mut reader, query, filter, &mut locator).await?;
                return Ok(Some(locator.sorted));
            }
            let mut selection = Selection::new(TimeQuery { since: Some(start), ..query.clone() });
            selection.receive(&mut reader, filter).await?;
            if start == since || selection.rows.is_full() {
                for (posted, row, mark) in selection.rows.into_rows() {
                    if !locator.positions.contains_key(&posted.body) {
                        self.prove(&mut reader, &posted).await?;
                    }
                    locator.add(posted.body, row, mark).await?;
                }
                return Ok(Some(locator.sorted));
            }
            start = since;
        }
    }

    async fn receive_range(
        &self,
        reader: &mut ChunkReader,
        query: &TimeQuery,
        filter: &SeriesFilter,
        locator: &mut Locator<'_>,
    ) -> Result<(), Error> {
        reader.set_window(query);
        while let Some((posted, readings)) = reader.next().await? {
            let mut rows = Vec::from_iter(marked_rows(&readings));
            rows.retain(|(row, _)| is_in_range(query, row.time) && filter.selector.matches(row));
            if !rows.is_empty() {
                self.prove(reader, &posted).await?;
            }
            for (row, mark) in rows {
                locator.add(posted.body, row, mark).await?;
            }
            // No later chunk has this batch.
            locator.positions.clear();
        }
        Ok(())
    }

    async fn locator<'a>(
        &self,
        node: &'a NodeClient,
        stream: &'a StreamName,
        issuer: String,
    ) -> Result<Locator<'a>, Error> {
        Ok(Locator {
            node,
            stream,
            kind: node.kind().await?,
            demand: self.demand,
            positions: BTreeMap::new(),
            sorted: SortedReadings::new(issuer),
        })
    }

    async fn prove(&self, reader: &mut ChunkReader, posted: &PostedBatch) -> Result<(), Error> {
        let is_proved = reader.prove(posted).await?;
        if !is_proved && self.requires_proofs { Err(unproved(posted)) } else { Ok(()) }
    }
}

/// A chunk before which all readings are older than `since`: a gateway refuses a time that is far
/// ahead of the arrival. `None` if the node shows no such batch.
async fn first_chunk(
    node: &NodeClient,
    kind: NetworkKind,
    access: &StreamAccess,
    since: Time,
) -> Option<u64> {
    let before = since.as_millis().checked_sub(CLOCK_AHEAD_MAX.as_millis())?;
    let gateway = node.name_of(&access.device.id.text(kind)).await.ok()??.signer;
    let at = Some(Time::from_millis(before.checked_sub(COMMIT_MS)?));
    let issuer = Some(gateway.text(kind));
    let query = TimeQuery { at, issuer, ..TimeQuery::default() };
    let posted =
        node.readings_by_time(access.stream.as_str(), &query).await.ok()?.readings.pop()?;
    // The chunks of each owner count from 0.
    (access.device.since.as_millis()..before)
        .contains(&posted.committed)
        .then_some(posted.decoded.sealed_batch()?.chunk)
}

impl<T> Selection<T> {
    const fn new(query: TimeQuery) -> Self {
        Self { rows: NewestRows::new(query.last), query }
    }

    fn offer(&mut self, group: Tags, time_ms: u64, row: T) -> Result<(), Error> {
        if !is_in_range(&self.query, time_ms) {
            return Ok(());
        }
        self.rows.offer(group, time_ms, row);
        if self.rows.count() > READINGS_MAX {
            return Err(Error::usage(format!(
                "the query selects more than {READINGS_MAX} bought or newest readings"
            ))
            .next(format!("split it with {SINCE} and {UNTIL}")));
        }
        Ok(())
    }
}

impl Selection<(Arc<PostedBatch>, Decoded, Mark)> {
    async fn receive(
        &mut self,
        reader: &mut ChunkReader,
        filter: &SeriesFilter,
    ) -> Result<(), Error> {
        reader.set_window(&self.query);
        while let Some((posted, readings)) = reader.next().await? {
            let posted = Arc::new(posted);
            for (row, mark) in marked_rows(&readings) {
                if let Some(group) = group_of(filter, &row) {
                    self.offer(group, row.time, (posted.clone(), row, mark))?;
                }
            }
        }
        Ok(())
    }
}

impl Locator<'_> {
    /// Adds a row of the batch in `body`.
    async fn add(&mut self, body: BodyId, row: Decoded, mark: Mark) -> Result<(), Error> {
        let stream = self.stream.as_str();
        require(self.demand, stream, mark)?;
        let issuer = &self.sorted.issuer;
        let mut reading = match self.positions.get(&body) {
            Some(known) => FinalReading::at(*known, row, stream.to_owned(), issuer.clone()),
            None => self.node.locate_reading(row, stream, issuer, body).await?,
        };
        self.positions.insert(body, reading.position());
        add_mark(&mut reading, mark, self.kind);
        self.sorted.push(reading)
    }
}

fn marked_rows(readings: &[OpenedReading]) -> impl Iterator<Item = (Decoded, Mark)> {
    readings.iter().flat_map(|reading| reading.decode().into_iter().map(|row| (row, reading.mark)))
}

fn is_in_range(query: &TimeQuery, time_ms: u64) -> bool {
    let time = Time::from_millis(time_ms);
    query.since.is_none_or(|since| since <= time)
        && query.until.is_none_or(|until| time < until)
        && query.at.is_none_or(|at| time <= at)
}

fn unproved(posted: &PostedBatch) -> Error {
    let body = posted.body;
    if posted.is_cut {
        let cause = format!(
            "batch {body} cannot be proved: some of its readings are erased, or earlier than the \
             grant allows"
        );
        return Error::new(ErrorKind::NotProven, cause)
            .next("select a range without that batch, or omit --committee");
    }
    Error::new(ErrorKind::NotProven, format!("the node has no proof of batch {body}"))
        .next("ask an archive node, with a token for the stream")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readings_in_any_order_are_selected_by_time_and_then_by_arrival() {
        let select = |[since, until, at]: [Option<u64>; 3], last| {
            let [since, until, at] = [since, until, at].map(|time| time.map(Time::from_millis));
            let mut selection =
                Selection::new(TimeQuery { at, since, until, last, ..TimeQuery::default() });
            for (time, row) in [(30, 'd'), (20, 'b'), (40, 'e'), (20, 'c'), (10, 'a')] {
                selection.offer(Tags::default(), time, row).unwrap();
            }
            String::from_iter(selection.rows.into_rows())
        };
        assert_eq!(select([None; 3], None), "abcde");
        assert_eq!(select([None; 3], Some(3)), "cde");
        assert_eq!(select([Some(20), Some(40), None], None), "bcd");
        assert_eq!(select([None, None, Some(20)], Some(1)), "c");
    }
}
