//! Query by time: one page of the final readings of a stream.

use serde::Serialize;
use weft_api::Resolution;
use weft_core::tx::StreamName;
use weft_storage::time_index::{LedgerPosition, RowOrder};

use super::{
    PAGE_BYTES, PageItem, ReadingPage,
    indexed::{IndexedStore, IssuerList},
    selection::{Selection, format_cursor},
    series::Limit,
    stream_rows::StreamRows,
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
        let selection = self.choose_index(selection, false).await?;
        self.read_indexed(move |store| page(store, stream.as_str(), &request, selection)).await
    }
}

fn page(
    store: &mut IndexedStore<'_>,
    stream: &str,
    request: &NameRequest,
    selection: Selection,
) -> ApiResult<ReadingPage> {
    let mut sensor = store.sensor(stream, request)?;
    let end = LedgerPosition(u64::MAX);
    let mut rows = StreamRows::open(store, stream, sensor.series.clone(), selection.clone(), end)?;
    // An ascending query continues at its cursor, even if new readings move the start of `last`.
    if selection.descending || selection.after.is_none() || selection.is_per_series {
        rows.keep_last(store)?;
    }
    let (entries, mut more) =
        rows.read(store, Limit { rows: selection.limit, bytes: PAGE_BYTES })?;
    let mut readings = Vec::new();
    let mut next = selection.after;
    for entry in &entries {
        if store.is_page_full() {
            more = true;
            break;
        }
        readings.extend(rows.load(store, entry)?.map(PageItem::Final));
        next = Some(entry.order());
    }
    let issuer = sensor.issuer().map(|issuer| issuer.text(store.kind));
    // A grant token does not open the figures of other issuers and earlier owners.
    let issuers = if selection.owned_since.is_some() {
        sensor.other_issuers = 0;
        IssuerList::counted(sensor.series.len() as u64)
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
