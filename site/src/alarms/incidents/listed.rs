//! Listed incident: the answer of the routes below `/site/v1/incidents`, with its texts for people.

use serde::{Deserialize, Serialize};
use weft_sdk::{Decoded, Error, Tags};
use weft_watch::{
    AlarmCause,
    incidents::{Acknowledgement, Ending, Facts},
};

use super::{
    history::Gathered,
    lookup::{Lookup, has_peak},
};
use crate::{
    site::Site,
    values::{Descriptions, ShownValue},
};

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct IncidentPage {
    /// The newest is first.
    pub incidents: Vec<ListedIncident>,
    /// The `before` of the next page; `None` after the last one.
    pub next: Option<u64>,
}

/// Times are in ms since the Unix epoch.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct ListedIncident {
    pub id: u64,
    /// The sensor and its value, by their shown names.
    pub title: String,
    /// The cause in words, such as `above 8 °C`.
    pub text: String,
    /// `None` for a problem of the site.
    pub rule: Option<String>,
    pub cause: AlarmCause,
    /// `PARTNER/DEVICE` for a shared one.
    pub device: Option<String>,
    pub stream: Option<String>,
    /// `None` once the readings of the incident are gone.
    pub tags: Option<Tags>,
    pub field: Option<String>,
    pub limit: Option<f64>,
    pub open: bool,
    /// For a silence, the time of the last reading.
    pub start: u64,
    /// Whether a release without incidents raised the alarm before `start`.
    pub began_earlier: bool,
    /// Whether the rule was paused at the start.
    pub paused: bool,
    /// The time of the last event, if the event has recurred.
    pub repeated: Option<u64>,
    pub end: Option<u64>,
    pub ending: Option<Ending>,
    /// The worst value, or the state.
    pub peak: Option<ShownReading>,
    /// The present value of an open incident.
    pub newest: Option<ShownReading>,
    /// The oldest is first.
    pub acknowledgements: Vec<Acknowledgement>,
}

#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub struct ShownReading {
    pub time: u64,
    pub value: Option<f64>,
    /// With its unit, or the word for a state.
    pub text: String,
}

/// Adds names, tags and values to the incidents of one request.
pub(super) struct Presenter<'a> {
    lookup: Lookup<'a>,
    descriptions: Descriptions,
}

/// The parts of an incident that come from readings.
#[derive(Default)]
struct Found {
    tags: Option<Tags>,
    peak: Option<Decoded>,
    newest: Option<Decoded>,
}

impl<'a> Presenter<'a> {
    pub(super) fn new(site: &'a Site) -> Self {
        Self { lookup: Lookup::new(site), descriptions: Descriptions::of(site) }
    }

    pub(super) async fn present(&mut self, gathered: Gathered) -> Result<ListedIncident, Error> {
        let Found { tags, peak, newest } = self.find(&gathered).await?;
        let Gathered { facts, is_open, acknowledgements, .. } = gathered;
        let known_tags = tags.clone().unwrap_or_default();
        let stream = facts.stream.as_deref();
        let value = stream.zip(facts.field.as_ref());
        let value =
            value.map(|(stream, field)| self.descriptions.value(stream, &known_tags, field));
        let show =
            |reading: Option<Decoded>| shown(&reading?, facts.field.as_ref()?, value.as_ref()?);
        let peak = show(peak);
        let newest = show(newest);
        let title = match (&value, stream, &facts.rule) {
            (Some(value), ..) => value.title(),
            (None, Some(stream), _) => self.descriptions.sensor(stream, &known_tags),
            (None, None, Some(rule)) => format!("Rule {rule}"),
            (None, None, None) => "Site".to_owned(),
        };
        Ok(ListedIncident {
            id: facts.incident,
            title,
            text: cause_text(&facts, value.as_ref(), peak.as_ref()),
            device: stream.map(|stream| self.descriptions.split(stream).0.to_owned()),
            rule: facts.rule,
            cause: facts.cause,
            stream: facts.stream,
            tags,
            field: facts.field,
            limit: facts.limit,
            open: is_open,
            start: facts.start,
            began_earlier: facts.began_earlier,
            paused: facts.is_paused,
            repeated: facts.repeated,
            end: facts.end,
            ending: facts.ending,
            peak,
            newest,
            acknowledgements: acknowledgements.into_values().collect(),
        })
    }

    async fn find(&mut self, gathered: &Gathered) -> Result<Found, Error> {
        let Gathered { facts, evidence, .. } = gathered;
        let Some(stream) = &facts.stream else { return Ok(Found::default()) };
        let mut found = Found::default();
        let mut readings = gathered.readings;
        if let Some(evidence) = evidence {
            found.tags = Some(evidence.tags.clone());
            if has_peak(facts) {
                readings = self.lookup.locate(facts, evidence).await?;
            }
            if has_peak(facts) && gathered.is_open {
                let field = facts.field.as_ref();
                found.newest = self.lookup.newest(stream, &evidence.tags, field).await?;
            }
        }
        found.peak = self.lookup.follow(stream, readings.peak).await?;
        for reference in [readings.reading, gathered.first_reading] {
            if found.tags.is_none() {
                let reading = self.lookup.follow(stream, reference).await?;
                found.tags = reading.map(|reading| reading.series().tags);
            }
        }
        Ok(found)
    }
}

fn shown(reading: &Decoded, field: &str, value: &ShownValue) -> Option<ShownReading> {
    let series = reading.series();
    let named = series.fields.iter().find(|it| it.name == field)?.value;
    Some(ShownReading { time: reading.time, value: named.value, text: value.text(named) })
}

fn cause_text(facts: &Facts, value: Option<&ShownValue>, peak: Option<&ShownReading>) -> String {
    if let Some(text) = &facts.text {
        return text.clone();
    }
    match (facts.limit.zip(value), peak) {
        (Some((limit, value)), _) => format!("{} {}", facts.cause, value.number(limit)),
        (None, Some(state)) => state.text.clone(),
        (None, None) if facts.cause == AlarmCause::Silence => "silent".to_owned(),
        (None, None) => "in an alarm state".to_owned(),
    }
}
