//! Query by time: one page of the final readings of a stream.

use serde::Serialize;
use weft_core::tx::StreamName;
use weft_storage::time_index::{RowOrder, Series};

use super::{
    PageItem, ReadingPage,
    indexed::{FinalReading, IndexedStore, IssuerList},
    selection::{Issuers, Selection, format_cursor},
};
use crate::api::{
    context::Api,
    http::problem::{ApiResult, Problem},
};

/// Maximum number of issuers that one query merges. Each issuer costs a search of the index.
const MERGED_MAX: usize = 1_024;

/// Fields of the answer to a query by time.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct TimePageFields {
    /// Whether further readings can follow `next`.
    more: bool,
    /// Selected issuer; null for all issuers and for an unknown stream.
    issuer: Option<String>,
    #[serde(flatten)]
    issuers: IssuerList,
}

impl Api {
    pub(super) async fn readings_by_time(
        &self,
        stream: StreamName,
        issuers: Issuers,
        selection: Selection,
    ) -> ApiResult<ReadingPage> {
        if selection.after.is_none() && selection.range.end == RowOrder::END {
            self.await_submissions(Some(stream.id())).await?;
        }
        self.read_indexed(move |store| page(store, stream.as_str(), issuers, selection)).await
    }
}

fn page(
    store: &mut IndexedStore<'_>,
    stream: &str,
    issuers: Issuers,
    mut selection: Selection,
) -> ApiResult<ReadingPage> {
    let series = select_series(store, stream, issuers)?;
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
    let issuer = match issuers {
        Issuers::Default => series.first().map(|series| series.issuer),
        Issuers::One(issuer) => Some(issuer),
        Issuers::All => None,
    };
    let issuer = issuer.map(|issuer| issuer.text(store.kind));
    // A grant token does not open the figures of other issuers and earlier owners.
    let issuers = match selection.owned_since {
        Some(_) => IssuerList::default(),
        None => store.issuers(stream)?,
    };
    Ok(ReadingPage {
        readings,
        next: format_cursor(next),
        pruned_before: store.pruned_before(),
        ignored: Vec::new(),
        by_time: Some(TimePageFields { more, issuer, issuers }),
    })
}

pub(super) fn select_series(
    store: &IndexedStore<'_>,
    stream: &str,
    issuers: Issuers,
) -> ApiResult<Vec<Series>> {
    let series = match issuers {
        Issuers::Default => store.index.issuers(stream, 1)?,
        Issuers::One(issuer) => store.index.series(stream, &issuer)?.into_iter().collect(),
        Issuers::All => store.index.issuers(stream, MERGED_MAX + 1)?,
    };
    if series.len() > MERGED_MAX {
        let detail = format!("more than {MERGED_MAX} accounts post to {stream}; select one issuer");
        return Err(Problem::parameter(detail));
    }
    Ok(series)
}
