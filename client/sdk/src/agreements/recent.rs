//! Recent readings of a source: those that test it, and those of a sensor that has replaced it.

use std::collections::BTreeSet;

use weft_api::{TimeQuery, content::Decoded, series::Tags};
use weft_core::time::{Span, Time};

use super::source::{DefinedSource, LastOf};
use crate::{Error, devices::Ledger};

/// Number of tested readings. A sensor can send its fields in separate messages.
pub(super) const TESTED_MAX: u32 = 50;
/// Time in which each sensor of a stream is found, however often the others send.
const TESTED_TIME: Span = Span::from_secs(7 * 86_400);
/// Most sensors of a stream that are compared.
const SENSORS_MAX: usize = 1_000;

/// The stream to which the sensor of `source` sends, and its newest readings by time.
pub(super) async fn newest_readings(
    source: &DefinedSource,
    ledger: &Ledger,
) -> Result<(String, Vec<Decoded>), Error> {
    let stream = source.origin(ledger).await?;
    let newest = TimeQuery { last: Some(TESTED_MAX), ..TimeQuery::default() };
    let count = TESTED_MAX as usize;
    let mut readings =
        source.sent_readings(&stream, newest, LastOf::AllSeries, count, ledger).await?;
    if readings.len() >= count {
        let since = Some(ledger.time.before(TESTED_TIME));
        let each = TimeQuery { since, last: Some(1), ..TimeQuery::default() };
        // The newest readings test a source well enough if this further query fails.
        let others = source.sent_readings(&stream, each, LastOf::EachSeries, count, ledger).await;
        let first = readings.first().map(|first| first.time);
        let older = others.into_iter().flatten().filter(|other| Some(other.time) < first);
        readings.splice(..0, older);
    }
    Ok((stream, readings))
}

/// The tags and the newest number of a sensor that began after `last`, the time of the newest
/// reading of the agreed one. A sensor with a changed tag looks like that.
pub(super) async fn successor(
    source: &DefinedSource,
    origin: &str,
    last: Time,
    ledger: &Ledger,
) -> Result<Option<(Tags, f64)>, Error> {
    let Some(agreed) = source.derived().map(|it| it.field).filter(|it| !it.tags.is_empty()) else {
        return Ok(None);
    };
    let all = source.of_all_sensors(origin);
    let field = agreed.clone().with_tags(Tags::default());
    let each = |since, until| TimeQuery { since, until, last: Some(1), ..TimeQuery::default() };
    let later = each(Some(last), None);
    let later = all.sent_readings(origin, later, LastOf::EachSeries, SENSORS_MAX, ledger).await?;
    let others = Vec::from_iter(later.iter().filter_map(|reading| {
        let tags = Some(reading.series().tags).filter(|tags| !agreed.selects(tags))?;
        Some((tags, field.number(origin, reading).ok()?))
    }));
    if others.is_empty() {
        return Ok(None);
    }
    let before = each(Some(last.before(TESTED_TIME)), Some(last));
    let before = all.sent_readings(origin, before, LastOf::EachSeries, SENSORS_MAX, ledger).await?;
    let known = BTreeSet::from_iter(before.iter().map(|reading| reading.series().tags));
    Ok(others.into_iter().rfind(|(tags, _)| !known.contains(tags)))
}
