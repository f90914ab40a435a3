//! Sensors: groups the newest readings of a device, and decides which values Home shows.
//!
//! Invariant: owners, partners and guests get the same names and groups, from this one place.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use weft_api::content::NamedValue;
use weft_sdk::Tags;

use super::{
    Descriptions, ShownValue,
    api::{ListedValue, ValueKind},
    guess::{self, Rank},
};
use crate::alarms::views::Limits;

/// Values of a reading, and characters of each text. The rest is cut off.
const VALUES_MAX: usize = 64;
const TEXT_CHARS_MAX: usize = 200;

/// Values of a sensor that Home shows without a description: prominent ones, or else any.
const PROMINENT_SHOWN: usize = 4;
const OTHERS_SHOWN: usize = 2;

/// The newest reading of a series.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct NewestReading {
    pub(crate) stream: String,
    /// The signer of a public reading; `None` for a private one.
    pub(crate) issuer: Option<String>,
    pub(crate) time: u64,
    /// By the clock of the site, because that of a browser can be wrong.
    age_ms: u64,
    pub(crate) tags: Tags,
    /// The fields, under the names that series and alarms have. At most 64, with 200 characters of
    /// each text.
    pub(crate) values: Vec<NamedValue>,
    /// For a single device: the limits of each value, in the same order.
    pub(crate) limits: Vec<Limits>,
    /// How to show each value, in the same order.
    pub(super) shown: Vec<Presentation>,
    /// The name of the sensor within its device; `None` for the device itself.
    pub(super) sensor: Option<String>,
    /// The name that the sensor would have without a description.
    default_sensor: Option<String>,
    overdue: bool,
    pub(crate) has_alarm: bool,
    /// The age from which it is overdue without a description. A recent reading needs none.
    #[serde(skip)]
    pub(super) usual_limit_ms: Option<u64>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct Presentation {
    title: String,
    name: String,
    unit: Option<String>,
    pub(super) kind: ValueKind,
    words: BTreeMap<String, String>,
    pub(super) text: String,
    home: bool,
    /// Values with a lower order come first.
    order: usize,
    #[serde(skip)]
    pub(super) described: ShownValue,
}

impl NewestReading {
    pub(crate) fn new(
        stream: String,
        tags: Tags,
        time: u64,
        values: impl IntoIterator<Item = NamedValue>,
    ) -> Self {
        let abridge = |mut value: NamedValue| {
            value.text = value.text.map(|text| text.chars().take(TEXT_CHARS_MAX).collect());
            value
        };
        Self {
            stream,
            issuer: None,
            time,
            age_ms: 0,
            tags,
            values: values.into_iter().take(VALUES_MAX).map(abridge).collect(),
            limits: Vec::new(),
            shown: Vec::new(),
            sensor: None,
            default_sensor: None,
            overdue: false,
            has_alarm: false,
            usual_limit_ms: None,
        }
    }

    pub(crate) fn listed(&self) -> impl Iterator<Item = ListedValue> {
        self.values.iter().zip(&self.shown).map(|(value, shown)| ListedValue {
            stream: self.stream.clone(),
            field: value.name.clone(),
            tags: self.tags.clone(),
            sensor: shown.described.sensor.clone(),
            name: shown.name.clone(),
            unit: shown.unit.clone(),
            kind: shown.kind,
            text: shown.text.clone(),
            time: self.time,
            home: shown.home,
            overdue: self.overdue,
        })
    }

    /// The fields that are not about the sender or the message.
    fn measurements(&self) -> impl Iterator<Item = &str> {
        let values = self.values.iter().filter(|value| Rank::of(value) != Rank::Diagnostic);
        values.map(|value| value.name.as_str())
    }
}

/// Describes the newest readings of one device. `now` is in ms.
pub(crate) fn describe(descriptions: &Descriptions, readings: &mut [NewestReading], now: u64) {
    let defaults = default_sensors(descriptions, readings);
    for (reading, default) in readings.iter_mut().zip(defaults) {
        let NewestReading { stream, tags, values, .. } = &*reading;
        let named = descriptions.of_sensor(stream, tags, |it| it.sensor.clone());
        let limit = descriptions.overdue_after_ms(stream, tags);
        let present = |value| Presentation::new(descriptions, reading, value);
        reading.shown = values.iter().map(present).collect();
        reading.sensor = named.or_else(|| default.clone());
        reading.default_sensor = default;
        reading.age_ms = now.saturating_sub(reading.time);
        let limit = limit.or(reading.usual_limit_ms);
        reading.overdue = limit.is_some_and(|limit| limit > 0 && reading.age_ms > limit);
    }
    let sensors = BTreeSet::from_iter(readings.iter().map(|reading| reading.sensor.clone()));
    for sensor in sensors {
        choose_for_home(readings.iter_mut().filter(|it| it.sensor == sensor).collect());
    }
}

impl Presentation {
    fn new(descriptions: &Descriptions, reading: &NewestReading, value: &NamedValue) -> Self {
        let described = descriptions.value(&reading.stream, &reading.tags, &value.name);
        Self {
            title: described.title(),
            name: described.name.clone(),
            unit: described.unit_of(value),
            kind: described.kind_of(value),
            words: described.words.clone(),
            text: described.text(value),
            home: false,
            order: Rank::of(value).order(),
            described,
        }
    }
}

/// The default of a value depends on no other description, so hiding one brings no other one up.
fn choose_for_home(readings: Vec<&mut NewestReading>) {
    let values = readings.iter().flat_map(|reading| &reading.values);
    let mut ranked = Vec::from_iter(values.map(|value| (Rank::of(value), value.name.clone())));
    ranked.sort();
    ranked.dedup();
    let (worst, count) = match ranked.first() {
        Some((Rank::Prominent(_), _)) => (Rank::Prominent(usize::MAX), PROMINENT_SHOWN),
        Some((Rank::Diagnostic, _)) => (Rank::Diagnostic, OTHERS_SHOWN),
        _ => (Rank::Text, OTHERS_SHOWN),
    };
    ranked.retain(|(rank, _)| *rank <= worst);
    ranked.truncate(count);
    for reading in readings {
        for (value, shown) in reading.values.iter().zip(&mut reading.shown) {
            let is_usual = ranked.iter().any(|(_, field)| *field == value.name);
            let is_named = shown.described.is_described && Rank::of(value) != Rank::Diagnostic;
            let is_telling = is_usual || is_named || guess::is_low_battery(value);
            shown.home = shown.described.home.unwrap_or(is_telling);
        }
    }
}

/// A device has several sensors if it reports the same field from several places.
fn default_sensors(descriptions: &Descriptions, readings: &[NewestReading]) -> Vec<Option<String>> {
    let places = Vec::from_iter(readings.iter().map(|it| place_of(descriptions, it, readings)));
    let mut places_of_fields = BTreeMap::<&str, BTreeSet<_>>::new();
    for (reading, place) in readings.iter().zip(&places) {
        for field in reading.measurements() {
            places_of_fields.entry(field).or_default().insert(place);
        }
    }
    let twins = places_of_fields.into_values().filter(|places| places.len() > 1);
    let mut sensors = BTreeSet::from_iter(twins.flatten());
    for (reading, place) in readings.iter().zip(&places) {
        if guess::is_behind_zigbee(&reading.stream) {
            sensors.insert(place);
        }
    }
    sensors.retain(|place| !place.is_empty());
    // The start that all places share tells none of them apart.
    let first = sensors.first().map_or(&[][..], |place| place.as_slice());
    let is_shared =
        |at: &usize| sensors.iter().all(|it| it.len() > at + 1 && it.get(*at) == first.get(*at));
    let shared = (0..first.len()).take_while(is_shared).count();
    let name = |place: &Vec<&str>| Some(sensors.get(&place)?.get(shared..)?.join("/"));
    places.iter().map(name).collect()
}

/// The levels of a reading's topic that can name a sensor, and the tags that differ in its stream.
fn place_of<'a>(
    descriptions: &Descriptions,
    reading: &'a NewestReading,
    all: &[NewestReading],
) -> Vec<&'a str> {
    let fields = Vec::from_iter(reading.values.iter().map(|value| value.name.as_str()));
    let mut place = guess::place(descriptions.split(&reading.stream), &fields);
    for (name, value) in reading.tags.iter() {
        if all.iter().any(|it| it.stream == reading.stream && it.tags.get(name) != Some(value)) {
            place.push(value);
        }
    }
    place
}
