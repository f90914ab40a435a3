//! Records of a bill in the market store: one for each open channel, and the sums of ended ones.
//!
//! ```text
//! 0                   optional month in which the bill began, if the store is older
//! 1 | channel 32      `bill::ChannelTally`
//! 2 | month | trade   `bill::Line`
//! ```
//!
//! These records belong to the whole store, and to no scope. Nothing deletes a line.
//!
//! Invariant: the write that deletes a tally adds its ticks to the lines.

use std::{io, path::Path};

use weft_core::{
    codec::{Decode, Encode as _, Reader, encode_option},
    digest::BodyId,
};
use weft_sealed::store::BillRecords;

use super::{MarketStore, StoreError, bill_file};
use crate::bill::{ChannelTally, Entry, Line, Month};

const START: u8 = 0;
const TALLY: u8 = 1;
const LINE: u8 = 2;

const DAMAGED: StoreError = StoreError::Damaged { what: "the bill" };

/// The bill of one store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredBill {
    /// The month in which the bill began, if an earlier version has used the store before.
    pub began: Option<Month>,
    /// The sums of the ended channels.
    pub lines: Vec<Line>,
    /// The channels whose end the store has not seen.
    pub open: Vec<(BodyId, ChannelTally)>,
}

/// The records that the entries of one write change.
#[derive(Default)]
pub(super) struct BillChange {
    pub(super) records: BillRecords,
    pub(super) has_payment: bool,
}

impl StoredBill {
    /// Reads the bill of the store in `dir`, also while another process uses the store. `None` if
    /// only earlier versions have opened it. Blocks.
    pub fn read(dir: &Path) -> Result<Option<Self>, StoreError> {
        let mut records = bill_file::read(dir);
        if records.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::InvalidData) {
            // A loss of power can damage the file, which each open writes anew.
            MarketStore::open(dir)?;
            records = bill_file::read(dir);
        }
        match records {
            Ok(records) => Self::from_records(&records).map(Some),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(StoreError::File { path: bill_file::path(dir), source }),
        }
    }

    fn from_records(records: &BillRecords) -> Result<Self, StoreError> {
        let mut bill = Self::default();
        for (key, value) in records {
            match key.as_slice() {
                [START] => bill.began = Reader::new(value).option("month").map_err(|_| DAMAGED)?,
                [TALLY, channel @ ..] => bill.open.push((decode(channel)?, decode(value)?)),
                [LINE, ..] => bill.lines.push(decode(value)?),
                _ => return Err(DAMAGED),
            }
        }
        Ok(bill)
    }
}

impl BillChange {
    /// The first record of a bill; see [`StoredBill::began`].
    pub(super) fn start(began: Option<Month>) -> Self {
        let mut value = Vec::new();
        encode_option(began.as_ref(), &mut value);
        Self { records: [(vec![START], value)].into(), has_payment: false }
    }

    /// Adds the effect of `entries`. `stored` reads a value, which is empty for a missing record.
    pub(super) fn apply(
        &mut self,
        entries: &[(BodyId, Vec<u8>)],
        stored: impl Fn(&[u8]) -> Result<Vec<u8>, StoreError>,
    ) -> Result<(), StoreError> {
        // A payment has several entries, for which its tally is decoded and encoded once.
        for group in entries.chunk_by(|one, next| one.0 == next.0) {
            let Some((channel, _)) = group.first() else { continue };
            let key = [&[TALLY][..], channel.as_bytes()].concat();
            let mut open: Option<ChannelTally> = self.find(&key, &stored)?;
            for (_, entry) in group {
                let entry: &Entry = &decode(entry)?;
                if let Entry::Opened { trade, .. } = entry {
                    open.get_or_insert_with(|| ChannelTally::new(trade.clone()));
                }
                // The channel has no payment, or only an earlier version has used it.
                let Some(tally) = &mut open else { continue };
                let paid = tally.paid();
                tally.apply(entry);
                if matches!(entry, Entry::Ended(_)) {
                    self.add_lines(tally, &stored)?;
                    self.records.insert(key.clone(), Vec::new());
                    open = None;
                } else {
                    self.has_payment |= tally.paid() > paid;
                }
            }
            if let Some(tally) = open {
                self.records.insert(key, tally.to_bytes());
            }
        }
        Ok(())
    }

    /// Adds the ticks of an ended channel to the sums.
    fn add_lines(
        &mut self,
        tally: &ChannelTally,
        stored: impl Fn(&[u8]) -> Result<Vec<u8>, StoreError>,
    ) -> Result<(), StoreError> {
        for mut line in tally.lines() {
            let mut key = vec![LINE];
            encode_option(line.month.as_ref(), &mut key);
            line.trade.encode(&mut key);
            if let Some(Line { ticks, .. }) = self.find(&key, &stored)? {
                line.ticks.include(ticks);
            }
            self.records.insert(key, line.to_bytes());
        }
        Ok(())
    }

    fn find<T: Decode>(
        &self,
        key: &[u8],
        stored: impl Fn(&[u8]) -> Result<Vec<u8>, StoreError>,
    ) -> Result<Option<T>, StoreError> {
        let value = match self.records.get(key) {
            Some(changed) => changed.clone(),
            None => stored(key)?,
        };
        if value.is_empty() { Ok(None) } else { decode(&value).map(Some) }
    }
}

fn decode<T: Decode>(bytes: &[u8]) -> Result<T, StoreError> {
    T::from_bytes(bytes).map_err(|_| DAMAGED)
}
