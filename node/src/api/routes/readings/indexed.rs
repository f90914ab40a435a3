//! Indexed reads: waits for the time index, and loads the readings that its rows refer to.

use std::{collections::HashMap, fmt::Display, sync::Arc, time::Duration};

use axum::http::StatusCode;
use serde::Serialize;
use tokio::time::timeout;
use weft_api::{BodyPosition, FinalReading, IssuerSummary, codes};
use weft_core::{
    address::{Address, NetworkKind},
    digest::{StreamId, TxId},
    machine::{Archive, SubmitRefusal},
    units::{CommitIndex, Position},
};
use weft_formats::{BodyItems, CommitClock, Decoded};
use weft_storage::{
    Store,
    time_index::{IndexError, LedgerPosition, Row, RowOrder, Series, TimeIndex},
};

use super::{PAGE_BYTES, selection::Selection};
use crate::{
    api::context::{Api, FinalityWait, Wait},
    api::http::params::Cursor,
    api::http::problem::{ApiResult, Problem},
    api::services::final_bodies::{FinalBodies, FinalBody},
    api::services::members::read_body,
    api::services::pruned::pruned_before,
    api::services::resolution::Resolver,
    pipeline::indexer::{Coverage, NameIndex, confirmation_time, rules_at},
};

/// Longest wait of a query for the index, and for the finality of a submission.
const PATIENCE: Duration = Duration::from_secs(2);

/// Number of commits by which the series index can be behind while a query still waits for it.
const BEHIND_MAX: u64 = 2_000;

/// Number of newest transactions among which a query looks for a submission that is not final.
const RECENT: usize = 64;

/// Maximum number of issuers that an answer lists per stream.
const ISSUERS_LISTED: usize = 16;

/// The fields that all rows of one item share.
#[derive(Clone)]
struct ReadingOrigin {
    position: BodyPosition,
    stream: String,
    issuer: String,
}

impl ReadingOrigin {
    fn into_reading(self, decoded: Decoded) -> FinalReading {
        FinalReading::at(self.position, decoded, self.stream, self.issuer)
    }
}

/// Accounts that post to a stream. For a grant token, none is listed and only the signers of
/// its device count.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct IssuerList {
    /// The first 16 issuers, in the order of their first posts.
    pub(super) issuers: Vec<IssuerSummary>,
    /// Number of issuers; 0 for an unknown stream.
    pub(super) issuer_count: u64,
}

impl IssuerList {
    pub(super) const fn counted(issuer_count: u64) -> Self {
        Self { issuers: Vec::new(), issuer_count }
    }
}

impl Api {
    /// Waits briefly until the newest submission to this node is final and indexed, so that a
    /// client reads the reading that it has just posted.
    pub(super) async fn await_submissions(&self, stream: Option<StreamId>) -> ApiResult<()> {
        self.await_finality(stream).await?;
        let last = self.status.borrow().anchor.index;
        let coverage =
            self.index.times.wait_for(|coverage| coverage.indexed >= last, PATIENCE).await;
        coverage.map(drop).map_err(index_failure)
    }

    async fn await_finality(&self, stream: Option<StreamId>) -> ApiResult<()> {
        let is_pending = self.status.borrow().unordered > 0;
        let wait = FinalityWait::begin(self, is_pending.then_some(Wait::Committed));
        let Some(mut finality) = wait else { return Ok(()) };
        let newest = self.read(move |store| {
            let after = store.next_position().0.checked_sub(RECENT as u64 + 1).map(Position);
            let recent = match stream {
                Some(stream) => store.readings(&stream, after, RECENT),
                None => store.newest(RECENT),
            };
            recent.into_iter().filter(|entry| entry.is_own).max_by_key(|entry| entry.position)
        });
        let Some(entry) = newest.await? else { return Ok(()) };
        let outcome = timeout(PATIENCE, self.await_outcome(entry.body, &mut finality)).await;
        // After a timeout, the query answers with the readings that are final.
        outcome.map_or(Ok(()), |outcome| outcome.map(drop))
    }

    /// Reads the store and an index that contains all commits so far.
    pub(super) async fn read_indexed<T: Send + 'static>(
        &self,
        read: impl FnOnce(&mut IndexedStore<'_>) -> ApiResult<T> + Send + 'static,
    ) -> ApiResult<T> {
        self.await_times(PATIENCE).await?;
        self.read_index_as_is(read).await
    }

    /// Returns the last commit that the time index has completely.
    pub(super) async fn await_times(&self, patience: Duration) -> ApiResult<CommitIndex> {
        let status = self.status.borrow().clone();
        if status.sync.is_some() {
            return Err(SubmitRefusal::Behind.into());
        }
        let last = status.anchor.index;
        let coverage = self.index.times.wait_for(|it| it.examined >= last, patience).await;
        let coverage = coverage.map_err(index_failure)?;
        require_commit("time", coverage.examined, last).map(|()| coverage.indexed)
    }

    /// Waits until the series index has all that the time index has.
    pub(super) async fn await_series(&self) -> ApiResult<()> {
        let last = self.await_times(PATIENCE).await?;
        let is_decided = |it: &Coverage| it.indexed >= last || it.indexed.0 + BEHIND_MAX < last.0;
        let coverage = self.index.series.wait_for(is_decided, PATIENCE).await;
        require_commit("series", coverage.map_err(index_failure)?.indexed, last)
    }

    /// Selects the series index where it is needed or better. While that index is built, the time
    /// index answers all that it can.
    pub(super) async fn choose_index(
        &self,
        selection: Selection,
        is_wide_table: bool,
    ) -> ApiResult<Selection> {
        let uses_series = if selection.needs_series() {
            self.await_series().await.map(|()| true)?
        } else {
            (is_wide_table || selection.every_ms.is_some()) && self.await_series().await.is_ok()
        };
        Ok(Selection { uses_series, ..selection })
    }

    /// Reads the store and the index, without waiting for the newest commits.
    pub(super) async fn read_index_as_is<T: Send + 'static>(
        &self,
        read: impl FnOnce(&mut IndexedStore<'_>) -> ApiResult<T> + Send + 'static,
    ) -> ApiResult<T> {
        let index = self.index.index.clone();
        let kind = self.genesis.kind;
        let names = self.index.names.clone();
        let site_owner = self.site_owner.get().copied();
        let bodies = self.final_bodies.clone();
        let answer = self.read(move |store| {
            read(&mut IndexedStore {
                store,
                index: &index,
                names,
                site_owner,
                kind,
                version_1_end: index.version_1_end()?,
                bodies: &bodies,
                packs: HashMap::new(),
                bytes: 0,
            })
        });
        answer.await?
    }
}

/// Store and index for one page.
pub(super) struct IndexedStore<'a> {
    pub(super) store: &'a dyn Store,
    pub(super) index: &'a TimeIndex,
    names: Arc<NameIndex>,
    site_owner: Option<Address>,
    pub(super) kind: NetworkKind,
    version_1_end: LedgerPosition,
    bodies: &'a FinalBodies,
    /// Items of this page that have several rows, such as SenML packs.
    packs: HashMap<(u64, u16), (ReadingOrigin, Vec<Decoded>)>,
    /// Size of the transactions that this page has read from the store, and of its decoded items.
    bytes: usize,
}

impl IndexedStore<'_> {
    pub(super) fn resolver(&self) -> Resolver<'_> {
        Resolver {
            archive: Archive::new(self.store),
            index: self.index,
            names: &self.names,
            kind: self.kind,
            site_owner: self.site_owner,
        }
    }

    /// Loads the reading of a row. `None` if the store pruned the reading meanwhile.
    pub(super) fn reading(&mut self, row: &Row) -> ApiResult<Option<FinalReading>> {
        let reading = self.load(row);
        let commit = row.order.position.commit();
        if reading.is_none() && commit >= Archive::new(self.store).lowest() {
            return Err(index_failure(format!("the store lacks a reading of commit {commit}")));
        }
        Ok(reading)
    }

    /// Counts bytes that this page has read elsewhere.
    pub(super) const fn count(&mut self, bytes: usize) {
        self.bytes += bytes;
    }

    pub(super) const fn is_page_full(&self) -> bool {
        self.bytes > PAGE_BYTES
    }

    pub(super) fn pruned_before(&self) -> Option<u64> {
        pruned_before(self.store)
    }

    pub(super) fn issuers(&self, stream: &str) -> ApiResult<IssuerList> {
        let summary = |series: Series| {
            let issuer = series.issuer.text(self.kind);
            IssuerSummary::new(issuer, series.rows, series.first, series.last)
        };
        Ok(IssuerList {
            issuers: self.index.issuers(stream, ISSUERS_LISTED)?.into_iter().map(summary).collect(),
            issuer_count: self.index.issuer_count(stream)?,
        })
    }

    /// The error for an ambiguous name, in an answer that has no place for a list.
    pub(super) fn ambiguity(&self, stream: &str) -> ApiResult<Problem> {
        let IssuerList { issuers, issuer_count } = self.issuers(stream)?;
        let candidates = Vec::from_iter(issuers.into_iter().map(|one| one.issuer)).join(", ");
        let detail = format!(
            "{stream} is ambiguous: {issuer_count} accounts post to it, and no owner has published \
             the name; set issuer to all, or to one of {candidates}"
        );
        Ok(Problem::new(StatusCode::CONFLICT, codes::AMBIGUOUS, detail))
    }

    fn load(&mut self, row: &Row) -> Option<FinalReading> {
        let RowOrder { position, item, part, .. } = row.order;
        let key = (position.0, item);
        if !self.packs.contains_key(&key) {
            let (origin, mut rows) = self.decode_item(row)?;
            if rows.len() == 1 {
                return Some(origin.into_reading(rows.pop()?));
            }
            self.packs.insert(key, (origin, rows));
        }
        let (origin, rows) = self.packs.get(&key)?;
        let at = rows.binary_search_by_key(&part, |one| one.part).ok()?;
        Some(origin.clone().into_reading(rows.get(at)?.clone()))
    }

    /// Decodes the item of a row, and no other item of its transaction.
    fn decode_item(&mut self, row: &Row) -> Option<(ReadingOrigin, Vec<Decoded>)> {
        let RowOrder { position, item, .. } = row.order;
        let bodies = self.bodies;
        let body = bodies.find_or_load(position, || self.read_final_body(row))?;
        let FinalBody { entry, record, issuer, rules, items } = &*body;
        let confirmed = || confirmation_time(self.store, record);
        let clock = CommitClock { committed: record.time, confirmed: &confirmed };
        let (reading, rows) = items.decode_final(item, *rules, clock)?;
        self.bytes += rows.iter().map(Decoded::memory_bytes).sum::<usize>();
        let origin = ReadingOrigin {
            stream: reading.data.stream.to_string(),
            issuer: issuer.clone(),
            position: BodyPosition {
                id: entry.id.member(reading.member),
                body: entry.body.member(reading.member),
                cursor: Cursor::of(entry.position).into(),
                sequence: items.body().sequence.0,
                commit: position.commit().0,
                leaf: position.leaf(),
                committed: record.time.as_millis(),
            },
        };
        Some((origin, rows))
    }

    /// The transaction that has a row.
    fn transaction_of(&self, row: &Row) -> Option<TxId> {
        let position = row.order.position;
        let archive = Archive::new(self.store);
        Some(match row.tx {
            TxId::ZERO => archive.leaves(position.commit())?.get(position.leaf() as usize)?.tx,
            stated => stated,
        })
    }

    /// Whether the transaction of a row has only sealed batches.
    pub(super) fn is_sealed(&self, row: &Row) -> bool {
        let entry = self.transaction_of(row).and_then(|tx| self.store.entry(&tx));
        let body = entry.and_then(|entry| read_body(self.store, &entry.body));
        body.is_some_and(|body| body.readings().all(|it| it.data.sealed_batch().is_some()))
    }

    fn read_final_body(&mut self, row: &Row) -> Option<FinalBody> {
        let position = row.order.position;
        let archive = Archive::new(self.store);
        let entry = self.store.entry(&self.transaction_of(row)?)?;
        let body = read_body(self.store, &entry.body)?;
        let record = archive.record(position.commit())?;
        let confirmed = || confirmation_time(self.store, &record);
        let clock = CommitClock { committed: record.time, confirmed: &confirmed };
        let rules = rules_at(position, self.version_1_end, &body, clock);
        self.bytes += entry.bytes as usize;
        let issuer = body.issuer.text(self.kind);
        Some(FinalBody { entry, record, issuer, rules, items: BodyItems::new(body) })
    }
}

impl From<IndexError> for Problem {
    fn from(error: IndexError) -> Self {
        index_failure(error)
    }
}

fn require_commit(index: &str, indexed: CommitIndex, last: CommitIndex) -> ApiResult<()> {
    if indexed >= last {
        return Ok(());
    }
    let detail =
        format!("the node builds its {index} index: commit {indexed} of {last}; retry later");
    Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, codes::INDEXING, detail)
        .retry_after(PATIENCE))
}

pub(super) fn index_failure(cause: impl Display) -> Problem {
    let detail = format!(
        "{cause}; ask another node. To rebuild the index, the operator stops this node, removes \
         store/index from its data directory, and starts the node"
    );
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "index", detail)
}
