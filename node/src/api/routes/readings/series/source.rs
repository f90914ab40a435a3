//! Source of a node: the series that the reader of one request may see.

use std::{cell::RefCell, collections::BTreeSet, iter, ops::Range};

use weft_api::omits_journal;
use weft_core::{address::Address, machine::Archive, time::Time, units::Sequence};
use weft_series::{Blocks, KeptSequences, RowId, SeriesGroup, Source};
use weft_storage::time_index::LedgerPosition;

use super::blocks::{GroupKey, LISTED_MAX, SensorBlocks};
use crate::api::{
    http::{
        params::stream_name,
        problem::{ApiResult, Problem},
    },
    routes::readings::{indexed::IndexedStore, sensor::Sensor},
    services::{
        reader::Reader,
        resolution::{Meaning, NameRequest},
    },
};

/// Each stream name means the sensor that the request selects.
pub(super) struct NodeSource<'a> {
    store: &'a IndexedStore<'a>,
    blocks: SensorBlocks<'a>,
    pub(super) reader: &'a Reader,
    pub(super) request: &'a NameRequest,
    ambiguous: RefCell<BTreeSet<String>>,
}

impl<'a> NodeSource<'a> {
    /// The caller has restricted the `request` of a grant token to its device.
    pub(super) fn new(
        store: &'a IndexedStore<'a>,
        reader: &'a Reader,
        request: &'a NameRequest,
    ) -> Self {
        let blocks = SensorBlocks::new(store);
        Self { store, blocks, reader, request, ambiguous: RefCell::default() }
    }

    /// The streams that had no groups so far, because their names are ambiguous.
    pub(super) fn ambiguous(&self) -> Vec<String> {
        self.ambiguous.borrow().iter().cloned().collect()
    }

    /// Ledger time before which the node has no readings.
    pub(super) fn pruned_before(&self) -> Option<u64> {
        self.store.pruned_before()
    }

    /// Fails if a name is ambiguous, or if the selected owner has not published it.
    pub(super) fn require_sensor(&self, stream: &str) -> ApiResult<()> {
        if self.store.sensor(stream, self.request)?.is_ambiguous() {
            return Err(self.store.ambiguity(stream)?);
        }
        Ok(())
    }

    /// The meaning of a valid stream name; `None` if the named owner has not published it.
    pub(super) fn resolve(
        &self,
        stream: &str,
        request: &NameRequest,
    ) -> ApiResult<Option<Meaning>> {
        self.store.resolver().resolve(stream, request)
    }

    /// The groups of the sensor that `request` selects.
    pub(super) fn groups_for(
        &self,
        stream: &str,
        request: &NameRequest,
    ) -> ApiResult<Vec<SeriesGroup<GroupKey>>> {
        let Ok(grant) = self.reader.require_query(stream) else { return Ok(Vec::new()) };
        self.groups_since(stream, request, grant.map(|grant| grant.since))
    }

    /// As [`Self::groups_for`], for a caller that has checked the rights of the reader.
    pub(super) fn groups_since(
        &self,
        stream: &str,
        request: &NameRequest,
        since: Option<Time>,
    ) -> ApiResult<Vec<SeriesGroup<GroupKey>>> {
        let Some(sensor) = self.find_sensor(stream, request)? else { return Ok(Vec::new()) };
        if sensor.is_ambiguous() {
            self.ambiguous.borrow_mut().insert(stream.to_owned());
        }
        self.blocks.groups(stream, &sensor.series, since)
    }

    /// The positions of the transactions of `issuer` that have one of the `kept` sequences.
    pub(super) fn positions_of(
        &self,
        issuer: &Address,
        kept: &KeptSequences,
    ) -> ApiResult<BTreeSet<u64>> {
        let archive = Archive::new(self.store.store);
        let mut positions = BTreeSet::new();
        let Some(account) = archive.account(issuer) else { return Ok(positions) };
        let mut start = 0;
        for unused in account.gaps().chain(iter::once(account.next().0..u64::MAX)) {
            for sequence in kept.within(start..unused.start) {
                self.blocks.check_time()?;
                if let Some(tx) = archive.consumer(issuer, Sequence(sequence))
                    && let Some(place) = archive.place(&tx)
                {
                    positions.insert(LedgerPosition::new(place.index, place.number).0);
                }
            }
            start = unused.end;
        }
        Ok(positions)
    }

    fn find_sensor(&self, stream: &str, request: &NameRequest) -> ApiResult<Option<Sensor>> {
        // No key of the index has a text that is no stream name.
        stream_name(stream).map_or(Ok(None), |_| self.store.find_sensor(stream, request))
    }

    fn is_listed(&self, stream: &str) -> ApiResult<bool> {
        // A grant token does not open the names of other issuers and earlier owners.
        match self.reader {
            Reader::Grant(_) => Ok(!self.groups(stream, &(0..u64::MAX))?.is_empty()),
            reader => Ok(reader.reads(stream)),
        }
    }
}

impl Source for NodeSource<'_> {
    type Key = GroupKey;
    type Error = Problem;

    fn streams(&self, prefix: &str) -> ApiResult<Vec<String>> {
        let mut streams = Vec::new();
        for name in self.store.index.streams(prefix, "") {
            let name = name?;
            self.blocks.check_time()?;
            if !omits_journal(prefix, &name) && self.is_listed(&name)? {
                streams.push(name);
            }
            if streams.len() > LISTED_MAX {
                let detail = format!("more than {LISTED_MAX} streams match; select fewer streams");
                return Err(Problem::parameter(detail));
            }
        }
        Ok(streams)
    }

    fn require_name(&self, stream: &str) -> ApiResult<()> {
        if stream_name(stream).is_err() {
            return Err(Problem::parameter(format!(
                "{stream:?} is no stream name; to select an owner, set the database to its address"
            )));
        }
        self.reader.require_query(stream)?;
        match self.find_sensor(stream, self.request)? {
            Some(sensor) if sensor.is_ambiguous() => Err(Problem::parameter(format!(
                "{stream} is ambiguous: several accounts post to it, and no owner has published \
                 the name; set the database to the address of its owner or issuer"
            ))),
            _ => Ok(()),
        }
    }

    fn groups(&self, stream: &str, _: &Range<u64>) -> ApiResult<Vec<SeriesGroup<GroupKey>>> {
        self.groups_for(stream, self.request)
    }

    fn check_time(&self) -> ApiResult<()> {
        self.blocks.check_time()
    }

    fn blocks(&self, key: &GroupKey, times: &Range<u64>, descending: bool) -> Blocks<'_, Problem> {
        self.blocks.blocks(key, RowId::at(times.start)..RowId::at(times.end), descending)
    }
}
