//! Rows for the guests of a site: values with their texts, which `/v1/series` leaves out.
//!
//! Invariant: each read has the session of a Grant, so it gets what `/v1/series` would open, and
//! leaves the same access receipts.

use std::{ops::Range, sync::Arc};

use weft_formats::NamedValue;
use weft_series::{Row, Source, Tags};

use super::HostedReader;
use crate::{
    live::LiveError,
    private::{PrivateSeries, QueryError},
};

/// Rows that are searched for the value from before a period.
const LOOK_BACK_ROWS: usize = 256;

/// Reads final private readings for a [`HostedReader`].
#[derive(Clone)]
pub struct HostedRows(pub(crate) Arc<PrivateSeries>);

/// The selection of [`HostedRows::newest`].
pub struct NewestQuery {
    /// The start of the names of the streams.
    pub prefix: String,
    /// Streams that are left out, unless the reader has no others.
    pub is_minor: fn(&str) -> bool,
    /// The most series to return.
    pub series_max: usize,
}

/// The newest reading with one set of tags.
pub struct NewestRow {
    /// The name of the stream.
    pub stream: String,
    /// The tags that select the series.
    pub tags: Tags,
    /// The fields of the reading.
    pub values: Vec<NamedValue>,
    /// The time of the reading, in milliseconds since 1970.
    pub time: u64,
}

/// One series in a period.
pub struct FieldQuery {
    /// The name of the stream.
    pub stream: String,
    /// The tags that select the series.
    pub tags: Tags,
    /// The name of the field.
    pub field: String,
    /// The times of the readings, in milliseconds since 1970.
    pub period: Range<u64>,
}

/// The receiver of [`HostedRows::visit`].
pub trait FieldVisitor: Send + 'static {
    /// Gets the start of each erased span, before any value.
    fn erase_from(&mut self, start: u64);
    /// Gets the last value before the period, and then those of the period by time.
    fn add(&mut self, time: u64, value: &NamedValue);
}

impl HostedRows {
    /// Returns the newest reading of each series that `reader` may see.
    pub async fn newest(
        &self,
        reader: HostedReader,
        query: NewestQuery,
    ) -> Result<Vec<NewestRow>, LiveError> {
        let session = self.0.open_for(reader).await?;
        Ok(self.0.read(session, move |source| newest(source, &query)).await??)
    }

    /// Passes the values of one series to a visitor.
    pub async fn visit<V: FieldVisitor>(
        &self,
        reader: HostedReader,
        query: FieldQuery,
        visitor: V,
    ) -> Result<V, LiveError> {
        let session = self.0.open_for(reader).await?;
        Ok(self.0.read(session, move |source| visit(source, &query, visitor)).await??)
    }
}

fn newest(
    source: &impl Source<Error = QueryError>,
    query: &NewestQuery,
) -> Result<Vec<NewestRow>, QueryError> {
    let mut streams = source.streams(&query.prefix)?;
    if !streams.iter().all(|stream| (query.is_minor)(stream)) {
        streams.retain(|stream| !(query.is_minor)(stream));
    }
    let always = 0..u64::MAX;
    let mut found = Vec::new();
    for stream in streams {
        for group in source.groups(&stream, &always)? {
            if found.len() >= query.series_max {
                return Ok(found);
            }
            let newest = source.rows(&group.key, &always, true).next().transpose()?;
            let Some(newest) = newest else { continue };
            found.push(NewestRow {
                stream: stream.clone(),
                tags: group.tags,
                values: values_of(&newest).collect(),
                time: newest.id.time,
            });
        }
    }
    Ok(found)
}

fn visit<V: FieldVisitor>(
    source: &impl Source<Error = QueryError>,
    FieldQuery { stream, tags, field, period }: &FieldQuery,
    mut visitor: V,
) -> Result<V, QueryError> {
    let groups = source.groups(stream, &(0..period.end))?;
    let Some(group) = groups.iter().find(|group| group.tags == *tags) else { return Ok(visitor) };
    let value_of = |row: &Row| values_of(row).find(|value| value.name == *field);
    for span in source.erased(stream, &(0..period.end))? {
        visitor.erase_from(span.since);
    }
    for row in source.rows(&group.key, &(0..period.start), true).take(LOOK_BACK_ROWS) {
        let row = row?;
        if let Some(value) = value_of(&row) {
            visitor.add(row.id.time, &value);
            break;
        }
    }
    for row in source.rows(&group.key, period, false) {
        let row = row?;
        value_of(&row).iter().for_each(|value| visitor.add(row.id.time, value));
    }
    Ok(visitor)
}

fn values_of(row: &Row) -> impl Iterator<Item = NamedValue> {
    row.fields().map(|(field, cell)| NamedValue {
        name: field.to_owned(),
        value: cell.value,
        text: cell.text.as_deref().map(str::to_owned),
        unit: cell.column.unit.clone(),
    })
}
