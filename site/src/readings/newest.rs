//! Newest rows: applies `last` to a stream whose readings can be private and public.

use weft_gateway::live::LiveQuery;
use weft_sdk::Error;
use weft_site_api::rows::SiteRow;

use super::{RowQuery, SiteStream, failure, local};
use crate::site::Site;

/// Public rows of one stream in one query, unless the query has a lower limit.
const ROWS_MAX: usize = 100_000;

/// The `last` rows of a stream, or of each of its series, the oldest first.
pub(crate) async fn newest(
    site: &Site,
    stream: &SiteStream,
    query: &RowQuery,
) -> Result<Vec<SiteRow>, Error> {
    let selection = &query.selection;
    let mut private = Vec::new();
    if let Some(stream) = &stream.local {
        let page = local(site)?.read(stream, selection.clone()).await.map_err(failure)?;
        private = query.local_rows(site, stream, page.rows).await?;
    }
    let Some(source) = &stream.public else { return Ok(private) };
    if let Some(listed) = &stream.listed
        && is_of_newest_reading(selection)
    {
        let rows = [listed.clone().into()].into_iter().chain(private);
        return Ok(Vec::from_iter(rows.max_by_key(|row: &SiteRow| row.decoded.time)));
    }
    let rows_max = if selection.rows_max == 0 { ROWS_MAX } else { selection.rows_max };
    let public = source.part(site, &stream.name, selection).await?;
    let mut rows = public.newest_with(&private, |row| &row.decoded, rows_max).await?;
    // The ledger has a shared stream under its name at the owner.
    rows.iter_mut().for_each(|row| row.stream.clone_from(&stream.name));
    Ok(rows)
}

/// Whether `selection` means the one newest reading of the whole stream.
fn is_of_newest_reading(selection: &LiveQuery) -> bool {
    let LiveQuery { since, until, last, per_series, selector, .. } = selection;
    *last == Some(1) && since.is_none() && until.is_none() && !per_series && selector.is_all()
}
