//! Newest rows: applies `last` to a stream whose readings are in both sources.

use weft_client::host::series::Tags;
use weft_gateway::live::LiveQuery;
use weft_sdk::{Error, query::newest::NewestRows, site::rows::SiteRow};

use super::{RowQuery, SiteStream, failure, public::PublicPages};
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
    if stream.is_shared {
        return super::shared::newest(site, &stream.name, selection).await;
    }
    let mut private = Vec::new();
    if stream.has_private {
        let page = site.parts()?.live.read(&stream.name, selection.clone()).await;
        private = query.private_rows(site, &stream.name, page.map_err(failure)?.rows).await?;
    }
    let Some(source) = &stream.public else { return Ok(private) };
    if let Some(listed) = &stream.listed
        && is_of_newest_reading(selection)
    {
        let rows = [listed.clone().into()].into_iter().chain(private);
        return Ok(Vec::from_iter(rows.max_by_key(|row: &SiteRow| row.decoded.time)));
    }

    let mut pages = source.pages(&stream.name, selection);
    let mut rows = join(site, &mut pages, &private, selection).await?;
    // The node counts sealed batches as rows without tags, so they can have displaced public ones.
    let untagged = Tags::default();
    if pages.has_sealed && (rows.count() == 0 || rows.has_group(&untagged)) {
        let since = rows.start_of_full(&untagged).or(selection.since);
        let mut pages =
            source.pages(&stream.name, &LiveQuery { since, last: None, ..selection.clone() });
        let further = join(site, &mut pages, &private, selection).await?;
        rows.replace_group(&untagged, further);
    }
    Ok(rows.into_rows().collect())
}

/// Whether `selection` means the one newest reading of the whole stream.
fn is_of_newest_reading(selection: &LiveQuery) -> bool {
    let LiveQuery { since, until, last, per_series, selector, .. } = selection;
    *last == Some(1) && since.is_none() && until.is_none() && !per_series && selector.is_all()
}

/// Of a public and a private row with equal times, the private one counts as the newer.
async fn join(
    site: &Site,
    pages: &mut PublicPages,
    private: &[SiteRow],
    selection: &LiveQuery,
) -> Result<NewestRows<SiteRow>, Error> {
    let rows_max = if selection.rows_max == 0 { ROWS_MAX } else { selection.rows_max };
    let mut rows = NewestRows::new(selection.last);
    while pages.has_more {
        pages.next(site).await?.into_iter().for_each(|row| offer(&mut rows, row, selection));
        if rows.count() > rows_max {
            return Err(Error::usage(format!("more than {rows_max} public readings match"))
                .next("select a range of time in place of the last readings"));
        }
    }
    private.iter().for_each(|row| offer(&mut rows, row.clone(), selection));
    Ok(rows)
}

fn offer(rows: &mut NewestRows<SiteRow>, row: SiteRow, selection: &LiveQuery) {
    let group = if selection.per_series { row.decoded.series().tags } else { Tags::default() };
    rows.offer(group, row.decoded.time, row);
}
