//! Sensor of a query: the series that the meaning of a name selects, and their rows.

use std::{iter, ops::Range};

use weft_api::{Resolution, StreamSigner};
use weft_core::{address::Address, machine::Archive, time::Time, units::CommitIndex};
use weft_storage::time_index::{IndexError, Row, RowOrder, Series};

use super::indexed::IndexedStore;
use crate::api::{
    http::problem::{ApiResult, Problem},
    services::resolution::{Issuers, Meaning, NameRequest, ResolvedBy, Signer, device_name},
};

/// Maximum number of issuers that one query merges. Each issuer costs a search of the index.
const MERGED_MAX: usize = 1_024;

/// The selected readings of one stream.
pub(super) struct Sensor {
    meaning: Meaning,
    pub(super) series: Vec<SensorSeries>,
    /// Number of issuers whose readings are omitted.
    pub(super) other_issuers: u64,
}

/// The readings of one signer.
#[derive(Clone, Copy)]
pub(super) struct SensorSeries {
    pub(super) series: Series,
    /// For a replaced signer: the first commit that does not count.
    pub(super) end: Option<CommitIndex>,
}

impl Sensor {
    pub(super) fn is_ambiguous(&self) -> bool {
        self.meaning.by == ResolvedBy::Ambiguous
    }

    /// The newest signer that has readings, or else the present signer.
    pub(super) fn issuer(&self) -> Option<Address> {
        let present = self.meaning.signers.first()?.account;
        Some(self.series.first().map_or(present, |first| first.series.issuer))
    }

    pub(super) fn resolution(&self, store: &IndexedStore<'_>) -> Resolution {
        let Meaning { by, device, signers } = &self.meaning;
        let signer =
            |signer: &Signer| StreamSigner::new(signer.account.text(store.kind), signer.until);
        Resolution {
            by: by.name().to_owned(),
            owner: device.as_ref().map(|device| device.owner.text(store.kind)),
            device: device.as_ref().map(|device| device.account.address.text(store.kind)),
            signers: signers.iter().map(signer).collect(),
            other_issuers: self.other_issuers,
        }
    }
}

impl IndexedStore<'_> {
    /// The sensor of a stream that the request has named.
    pub(super) fn sensor(&self, stream: &str, request: &NameRequest) -> ApiResult<Sensor> {
        let sensor = self.find_sensor(stream, request)?;
        sensor.ok_or_else(|| self.resolver().unpublished(device_name(stream), request))
    }

    /// `None` if the named owner has published no device for `stream`.
    pub(super) fn find_sensor(
        &self,
        stream: &str,
        request: &NameRequest,
    ) -> ApiResult<Option<Sensor>> {
        let Some(meaning) = self.resolver().resolve(stream, request)? else { return Ok(None) };
        let mut series = Vec::new();
        if request.issuers == Issuers::All {
            let all = self.index.issuers(stream, MERGED_MAX + 1)?;
            series.extend(all.into_iter().map(|series| SensorSeries { series, end: None }));
        }
        if series.len() > MERGED_MAX {
            let detail =
                format!("more than {MERGED_MAX} accounts post to {stream}; select one issuer");
            return Err(Problem::parameter(detail));
        }
        for signer in &meaning.signers {
            let Some(found) = self.index.series(stream, &signer.account)? else { continue };
            let end = signer.until.map(|until| self.first_commit_after(until)).transpose()?;
            series.push(SensorSeries { series: found, end });
        }
        let mut other_issuers =
            self.index.issuer_count(stream)?.saturating_sub(series.len() as u64);
        if other_issuers > 0 && !series.is_empty() && self.is_sold_by_owner(stream, &meaning)? {
            other_issuers -= 1;
        }
        Ok(Some(Sensor { meaning, series, other_issuers }))
    }

    /// Whether the owner of the device posts the sealed batches of a sale beside its signers. They
    /// repeat the readings of the sensor, so an answer without them omits nothing.
    fn is_sold_by_owner(&self, stream: &str, meaning: &Meaning) -> ApiResult<bool> {
        let Some(device) = &meaning.device else { return Ok(false) };
        if meaning.signers.iter().any(|signer| signer.account == device.owner) {
            return Ok(false);
        }
        let Some(series) = self.index.series(stream, &device.owner)? else { return Ok(false) };
        let series = [SensorSeries { series, end: None }];
        for descending in [true, false] {
            let row = self.rows(&series, &(RowOrder::default()..RowOrder::END), descending).next();
            if row.transpose()?.is_some_and(|row| !self.is_sealed(&row)) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Rows that count, of commits that the store has, merged in order.
    pub(super) fn rows(
        &self,
        series: &[SensorSeries],
        range: &Range<RowOrder>,
        descending: bool,
    ) -> impl Iterator<Item = Result<Row, IndexError>> + use<> {
        let lowest = Archive::new(self.store).lowest();
        let open = |series: &[Series], end: CommitIndex| {
            let is_omitted = move |row: &Row| !(lowest..end).contains(&row.order.position.commit());
            let rows = self.index.rows(series, range, descending);
            rows.filter(move |row| !row.as_ref().is_ok_and(is_omitted)).peekable()
        };
        // A row does not state its series, so each replaced signer needs a scan of its own.
        let whole = series.iter().filter(|one| one.end.is_none()).map(|one| one.series);
        let mut scans = vec![open(&Vec::from_iter(whole), CommitIndex(u64::MAX))];
        scans.extend(series.iter().filter_map(|one| Some(open(&[one.series], one.end?))));
        iter::from_fn(move || {
            let mut next = None::<(RowOrder, usize)>;
            for (number, scan) in scans.iter_mut().enumerate() {
                let order = match scan.peek() {
                    Some(Ok(row)) => row.order,
                    Some(Err(_)) => return scan.next(),
                    None => continue,
                };
                if next.is_none_or(|(best, _)| (order > best) == descending) {
                    next = Some((order, number));
                }
            }
            scans.get_mut(next?.1)?.next()
        })
    }

    /// Searches the stored commits, whose times never decrease.
    pub(super) fn first_commit_after(&self, time: Time) -> Result<CommitIndex, IndexError> {
        let archive = Archive::new(self.store);
        let mut low = archive.lowest().0;
        let mut high = self.index.progress()?.map_or(0, |progress| progress.commit.0 + 1);
        while low < high {
            let middle = low.midpoint(high);
            if archive.record(CommitIndex(middle)).is_some_and(|record| record.time > time) {
                high = middle;
            } else {
                low = middle + 1;
            }
        }
        Ok(CommitIndex(low))
    }
}
