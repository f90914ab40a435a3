//! Query by time: one page of the final readings of a stream.

use serde::Serialize;
use weft_core::tx::StreamName;
use weft_storage::time_index::RowOrder;

use super::{
    PageItem, ReadingPage,
    indexed::{FinalReading, IndexedStore, IssuerList},
    selection::{Selection, format_cursor},
    sensor::Resolution,
};
use crate::api::{context::Api, http::problem::ApiResult, services::resolution::NameRequest};

/// Fields of the answer to a query by time.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct TimePageFields {
    /// Whether further readings can follow `next`.
    more: bool,
    /// Selected issuer; null for all issuers, an ambiguous name and an unknown stream. After a
    /// change of the signer, the readings also have the other issuers of `resolution`.
    issuer: Option<String>,
    /// The sensor that the name means.
    resolution: Resolution,
    #[serde(flatten)]
    issuers: IssuerList,
}

impl Api {
    pub(super) async fn readings_by_time(
        &self,
        stream: StreamName,
        request: NameRequest,
        selection: Selection,
    ) -> ApiResult<ReadingPage> {
        if selection.after.is_none() && selection.range.end == RowOrder::END {
            self.await_submissions(Some(stream.id())).await?;
        }
        self.read_indexed(move |store| page(store, stream.as_str(), &request, selection)).await
    }
}

fn page(
    store: &mut IndexedStore<'_>,
    stream: &str,
    request: &NameRequest,
    mut selection: Selection,
) -> ApiResult<ReadingPage> {
    let mut sensor = store.sensor(stream, request)?;
    let series = sensor.series.clone();
    // An ascending query continues at its cursor, even if new readings move the start of `last`.
    if let Some(last) = selection.last.filter(|_| selection.descending || selection.after.is_none())
    {
        for row in store.rows(&series, &selection.range, true).take(last) {
            selection.range.start = row?.order;
        }
    }
    let (mut readings, mut next, descending) = (Vec::new(), selection.after, selection.descending);
    let mut rows = store.rows(&series, &selection.remainder(next), descending);
    let more = loop {
        let Some(row) = rows.next().transpose()? else { break false };
        if readings.len() == selection.limit || store.is_page_full() {
            break true;
        }
        let is_open = |one: &FinalReading| selection.owned_since < Some(one.committed());
        readings.extend(store.reading(&row)?.filter(is_open).map(PageItem::Final));
        next = Some(row.order);
        if selection.every_ms.is_some() {
            rows = store.rows(&series, &selection.remainder(next), descending);
        }
    };
    let issuer = sensor.issuer().map(|issuer| issuer.text(store.kind));
    // A grant token does not open the figures of other issuers and earlier owners.
    let issuers = if selection.owned_since.is_some() {
        sensor.other_issuers = 0;
        IssuerList::default()
    } else {
        store.issuers(stream)?
    };
    let resolution = sensor.resolution(store);
    Ok(ReadingPage {
        readings,
        next: format_cursor(next),
        pruned_before: store.pruned_before(),
        ignored: Vec::new(),
        by_time: Some(TimePageFields { more, issuer, resolution, issuers }),
    })
}
