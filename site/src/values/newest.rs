//! Newest readings: one for each series of some streams, from the reading service.

use weft_api::content::NamedValue;
use weft_gateway::live::LiveQuery;
use weft_sdk::Error;
use weft_site_api::rows::SiteRow;

use super::sensors::NewestReading;
use crate::{
    readings::{SiteStream, newest},
    site::Site,
};

/// Sets of tags of one stream.
const SERIES_MAX: usize = 100;

/// The newest reading of each stream; for a private one or numbered probes, of each set of tags.
/// Reads no further stream once it has `count` readings.
pub(crate) async fn load(
    site: &Site,
    streams: &[SiteStream],
    count: usize,
) -> Result<Vec<NewestReading>, Error> {
    let of_stream = LiveQuery { last: Some(1), ..LiveQuery::default() };
    let of_series = LiveQuery { per_series: true, rows_max: SERIES_MAX, ..of_stream.clone() };
    let mut found = Vec::new();
    for stream in streams {
        if found.len() >= count {
            break;
        }
        let mut rows = newest(site, stream, &of_stream.clone().into()).await?;
        let has_probes = rows.iter().any(|row| row.decoded.has_declared_probe());
        // Beyond the limits of such a query, the stream keeps its one newest reading.
        if (stream.has_private || stream.is_shared || has_probes)
            && rows.iter().any(|row| !row.decoded.series().tags.is_empty())
            && let Ok(all) = newest(site, stream, &of_series.clone().into()).await
        {
            rows = all;
        }
        found.extend(rows.into_iter().map(convert));
    }
    found.sort_by(|a, b| a.stream.cmp(&b.stream).then(a.tags.cmp(&b.tags)));
    Ok(found)
}

fn convert(SiteRow { decoded, stream, issuer, private, .. }: SiteRow) -> NewestReading {
    let series = decoded.series();
    let values = series.fields.into_iter();
    let values = values.map(|field| NamedValue { name: field.name, ..field.value.clone() });
    let mut reading = NewestReading::new(stream, series.tags, decoded.time, values);
    reading.issuer = if private { None } else { Some(issuer) };
    reading
}
