//! Lookup: finds the reading of an incident by its sensor, and again by a reference without tags.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use weft_gateway::live::LiveQuery;
use weft_sdk::{Decoded, Error, SeriesSelector, Tags};
use weft_site_api::sales::device_of;
use weft_watch::{
    AlarmCause,
    incidents::{Evidence, Facts},
};

use super::history::Readings;
use crate::{
    api::readings::parse_filter,
    readings::{self, Scope, SiteStream, StreamSearch},
    site::Site,
};

/// Maximum number of readings of one stream and one millisecond that a reference tells apart.
const SIMULTANEOUS_MAX: u32 = 20_000;

/// The reading of a stream that has this place among those with its time, in order of arrival.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct ReadingRef {
    time: u64,
    index: usize,
}

/// Serves one request or one batch.
pub(super) struct Lookup<'a> {
    site: &'a Site,
    /// The streams by their first level.
    streams: BTreeMap<String, Vec<SiteStream>>,
    /// The last stream and time that were read, because sensors of one message fail together.
    moment: Option<(String, u64, Vec<Decoded>)>,
}

impl<'a> Lookup<'a> {
    pub(super) const fn new(site: &'a Site) -> Self {
        Self { site, streams: BTreeMap::new(), moment: None }
    }

    /// The references for a step of an incident.
    pub(super) async fn locate(
        &mut self,
        facts: &Facts,
        evidence: &Evidence,
    ) -> Result<Readings, Error> {
        let Some(stream) = &facts.stream else { return Ok(Readings::default()) };
        if let Some(time) = evidence.time
            && let Some(found) = self.reference(facts, &evidence.tags, time).await?
        {
            return Ok(Readings { reading: Some(found), peak: has_peak(facts).then_some(found) });
        }
        let Some(newest) = self.newest(stream, &evidence.tags, facts.field.as_ref()).await? else {
            return Ok(Readings::default());
        };
        let reading = self.reference(facts, &evidence.tags, newest.time).await?;
        Ok(Readings { reading, peak: None })
    }

    /// `None` if the reading is gone.
    pub(super) async fn follow(
        &mut self,
        stream: &str,
        reference: Option<ReadingRef>,
    ) -> Result<Option<Decoded>, Error> {
        let Some(ReadingRef { time, index }) = reference else { return Ok(None) };
        Ok(self.at(stream, time).await?.get(index).cloned())
    }

    pub(super) async fn newest(
        &mut self,
        stream: &str,
        tags: &Tags,
        field: Option<&String>,
    ) -> Result<Option<Decoded>, Error> {
        let selector = SeriesSelector::new(tags.clone(), field.into_iter().cloned().collect());
        let query = LiveQuery { last: Some(1), per_series: true, selector, ..LiveQuery::default() };
        // The selector also takes sensors with further tags.
        Ok(self.read(stream, query).await?.into_iter().rfind(|it| it.series().tags == *tags))
    }

    async fn reference(
        &mut self,
        facts: &Facts,
        tags: &Tags,
        time: u64,
    ) -> Result<Option<ReadingRef>, Error> {
        let Some(stream) = &facts.stream else { return Ok(None) };
        let is_its = |reading: &Decoded| {
            let series = reading.series();
            let has_field = series.fields.iter().any(|it| Some(&it.name) == facts.field.as_ref());
            series.tags == *tags && (has_field || !has_peak(facts))
        };
        let index = self.at(stream, time).await?.iter().position(is_its);
        Ok(index.map(|index| ReadingRef { time, index }))
    }

    async fn at(&mut self, stream: &str, time: u64) -> Result<&[Decoded], Error> {
        if self.moment.as_ref().is_none_or(|it| it.0 != stream || it.1 != time) {
            let query = LiveQuery {
                since: Some(time),
                until: Some(time.saturating_add(1)),
                last: Some(SIMULTANEOUS_MAX),
                ..LiveQuery::default()
            };
            let readings = self.read(stream, query).await?;
            self.moment = Some((stream.to_owned(), time, readings));
        }
        Ok(self.moment.as_ref().map_or(&[][..], |(_, _, readings)| readings))
    }

    async fn read(&mut self, stream: &str, query: LiveQuery) -> Result<Vec<Decoded>, Error> {
        let site = self.site;
        let first = device_of(stream);
        if !self.streams.contains_key(first) {
            let filter = parse_filter(&format!("{first}/#"))?;
            let devices = readings::devices(site, &filter).await?;
            let streams = StreamSearch::new(&filter, &devices, Scope::Devices).run(site).await?;
            self.streams.insert(first.to_owned(), streams);
        }
        let found = self.streams.get(first).into_iter().flatten().find(|it| it.name == stream);
        let Some(found) = found else { return Ok(Vec::new()) };
        let rows = readings::newest(site, found, &query.into()).await?;
        Ok(rows.into_iter().map(|row| row.decoded).collect())
    }
}

/// Whether the incident is about a value.
pub(super) fn has_peak(facts: &Facts) -> bool {
    matches!(facts.cause, AlarmCause::Above | AlarmCause::Below | AlarmCause::State)
}
