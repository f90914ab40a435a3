//! Query for series: summarises the selected series of streams per interval.

use std::{collections::BTreeMap, ops::Range, slice, sync::Arc};

use weft_formats::{
    Decoded,
    series::{Selector, Tags},
};

use crate::{
    Block, Column, Interval, Intervals, Row, Series, SeriesError, SeriesPage, Source, Summary,
};

/// Maximum number of intervals of all series of one stream: a year of minutes.
pub const INTERVALS_MAX: usize = 530_000;

/// Number of intervals after which a page ends with the current stream.
const PAGE_INTERVALS: usize = 50_000;

/// Selection of series, of a range and of its intervals.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SeriesQuery {
    /// Tags and fields.
    pub selector: Selector,
    /// Times of the readings.
    pub times: Range<u64>,
    /// `None` for one interval per series.
    pub intervals: Option<Intervals>,
}

impl SeriesQuery {
    /// A query.
    pub const fn new(selector: Selector, times: Range<u64>, intervals: Option<Intervals>) -> Self {
        Self { selector, times, intervals }
    }

    /// Summarises the first of `streams`, which are sorted. A page ends only with a whole stream.
    pub fn page<S: Source + ?Sized>(
        &self,
        source: &S,
        streams: &[String],
    ) -> Result<SeriesPage, S::Error> {
        let mut page = SeriesPage::default();
        let mut count = 0;
        for stream in streams {
            count += self.add_stream(source, stream, &mut page)?;
            if count >= PAGE_INTERVALS && Some(stream) != streams.last() {
                page.next = Some(stream.clone());
                break;
            }
        }
        Ok(page)
    }

    /// Returns the number of the added intervals.
    fn add_stream<S: Source + ?Sized>(
        &self,
        source: &S,
        stream: &str,
        page: &mut SeriesPage,
    ) -> Result<usize, S::Error> {
        let mut by_tags = BTreeMap::<Tags, Summaries>::new();
        let mut count = 0;
        let mut is_truncated = false;
        for group in source.groups(stream, &self.times)? {
            is_truncated |= group.is_overflow();
            if !self.selector.matches_tags(&group.tags) {
                continue;
            }
            is_truncated |= group.is_truncated;
            if !group
                .fields
                .iter()
                .any(|it| it.has_numbers && self.selector.matches_field(&it.name))
            {
                continue;
            }
            let summaries = by_tags.entry(group.tags).or_default();
            for block in source.blocks(&group.key, &self.times, false) {
                count += self.add_block(block?, summaries)?;
                if count > INTERVALS_MAX {
                    return Err(SeriesError::TooManyIntervals(stream.to_owned()).into());
                }
            }
        }
        self.add_series(stream, by_tags, page);
        page.truncated.extend(is_truncated.then(|| stream.to_owned()));
        page.erased.extend(source.erased(stream, &self.times)?);
        Ok(count)
    }

    fn add_series(&self, stream: &str, by_tags: BTreeMap<Tags, Summaries>, page: &mut SeriesPage) {
        for (tags, summaries) in by_tags {
            for ((field, unit), summaries) in summaries {
                let interval = |(start, summary): (u64, Summary)| {
                    let time = if self.intervals.is_some() { start } else { summary.first.id.time };
                    Interval::new(time, &summary)
                };
                let intervals = summaries.into_iter().map(interval).collect();
                let stream = stream.to_owned();
                let tags = tags.clone();
                page.series.push(Series { stream, field, tags, unit, intervals });
            }
        }
    }

    /// Returns the number of new intervals. A block within one interval is not unpacked.
    fn add_block(&self, block: Block, summaries: &mut Summaries) -> Result<usize, SeriesError> {
        let interval = self.around(block.first().time);
        if interval.contains(&block.last().time) {
            return Ok(self.add_summaries(interval.start, &block.summaries(), summaries));
        }
        let rows = block.into_rows()?;
        let mut rest = rows.as_slice();
        let mut count = 0;
        while let Some(first) = rest.first() {
            let interval = self.around(first.id.time);
            let inside;
            (inside, rest) =
                rest.split_at(rest.partition_point(|row| row.id.time < interval.end).max(1));
            count +=
                self.add_summaries(interval.start, &crate::block::summarise(inside), summaries);
        }
        Ok(count)
    }

    fn add_summaries(
        &self,
        start: u64,
        columns: &[(Arc<Column>, Summary)],
        summaries: &mut Summaries,
    ) -> usize {
        let mut count = 0;
        for (column, summary) in columns {
            let Some(field) = column.field.as_ref().filter(|it| self.selector.matches_field(it))
            else {
                continue;
            };
            let series = summaries.entry((field.clone(), column.unit.clone())).or_default();
            series.entry(start).and_modify(|known| known.merge(summary)).or_insert_with(|| {
                count += 1;
                *summary
            });
        }
        count
    }

    fn around(&self, time: u64) -> Range<u64> {
        self.intervals.as_ref().map_or(0..u64::MAX, |intervals| intervals.around(time))
    }
}

/// The result of a query for one stream, from readings in any order. Keeps no reading.
#[derive(Clone, Debug)]
pub struct RunningSeries {
    query: SeriesQuery,
    stream: String,
    by_tags: BTreeMap<Tags, Summaries>,
    readings: u64,
    intervals: usize,
    is_truncated: bool,
}

impl RunningSeries {
    /// Begins without a reading.
    pub fn new(query: SeriesQuery, stream: &str) -> Self {
        let stream = stream.to_owned();
        Self {
            query,
            stream,
            by_tags: BTreeMap::new(),
            readings: 0,
            intervals: 0,
            is_truncated: false,
        }
    }

    /// Adds a reading, if the query selects it. Of equal times, the later call is the newer one.
    pub fn add(&mut self, decoded: &Decoded) -> Result<(), SeriesError> {
        if !self.query.times.contains(&decoded.time) {
            return Ok(());
        }
        self.readings += 1;
        let (tags, row) = Row::of(decoded, self.readings, decoded.time);
        if !self.query.selector.matches_tags(&tags) {
            return Ok(());
        }
        self.is_truncated |= row.is_partial && row.fields().count() < decoded.series().fields.len();
        let columns = crate::block::summarise(slice::from_ref(&row));
        let mut summaries = self.by_tags.remove(&tags).unwrap_or_default();
        let start = self.query.around(decoded.time).start;
        self.intervals += self.query.add_summaries(start, &columns, &mut summaries);
        // Only tags with intervals count towards the limit, so no others may stay.
        if !summaries.is_empty() {
            self.by_tags.insert(tags, summaries);
        }
        if self.intervals > INTERVALS_MAX {
            return Err(SeriesError::TooManyIntervals(self.stream.clone()));
        }
        Ok(())
    }

    /// The page that [`SeriesQuery::page`] gives for these readings.
    pub fn finish(self) -> SeriesPage {
        let mut page = SeriesPage::default();
        self.query.add_series(&self.stream, self.by_tags, &mut page);
        page.truncated.extend(self.is_truncated.then_some(self.stream));
        page
    }
}

/// Summaries by field and unit, and by the start of their interval.
type Summaries = BTreeMap<(String, Option<String>), BTreeMap<u64, Summary>>;
