//! Descriptions for buyers: the title and the text of an offer name the sensor and its values.
//!
//! Buyers of each release show and search these two, so they need no further format.
//!
//! Invariant: an offer states only the descriptions of fields that its stream has.

use std::{collections::BTreeSet, time::Duration};

use tokio::time::sleep;
use weft_core::{time::Backoff, tx::Title};
use weft_sdk::{Error, SellOptions};

use super::{Descriptions, api::Description, newest, sensors::NewestReading};
use crate::{api::values::find_streams, site::Site};

/// Maximum length of the text with the owner's own one, in bytes. The profile needs the rest.
const TEXT_BYTES_MAX: usize = 600;

/// Kept readings of one stream. Later fields and series are then not described.
const SEEN_MAX: usize = 256;

/// First and longest pause between two looks for a described field that a stream has not had yet.
const FIELD_PAUSE_MIN: Duration = Duration::from_secs(5);
const FIELD_PAUSE_MAX: Duration = Duration::from_secs(600);

/// The parts of the descriptions that an offer of `stream` can state.
pub(crate) fn published(all: &[Description], stream: &str) -> Vec<Description> {
    let of_stream = all.iter().filter(|it| weft_site_api::sales::matches(&it.stream, stream));
    let public = of_stream.map(|it| Description {
        sensor: it.sensor.clone(),
        name: it.name.clone(),
        unit: it.unit.clone(),
        words: it.words.clone(),
        ..it.selector()
    });
    public.filter(|it| *it != it.selector()).collect()
}

/// Returns when the offer of `stream` should state something else than `stated`.
pub(crate) async fn await_change(site: &Site, stream: &str, stated: &[Description]) {
    let mut changes = site.values.stored.changes();
    while published(&super::own_descriptions(site), stream) == stated {
        if changes.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

/// Adds those of the newest readings of `stream` to `seen` that have a further field or series.
pub(crate) async fn look(
    site: &Site,
    stream: &str,
    seen: &mut Vec<NewestReading>,
) -> Result<(), Error> {
    for reading in newest::load(site, &find_streams(site, stream).await?, 1).await? {
        let of_series = || seen.iter().filter(|earlier| earlier.tags == reading.tags);
        let is_known = |name: &str| of_series().any(|earlier| has_field(earlier, name));
        let is_new =
            of_series().count() == 0 || reading.values.iter().any(|it| !is_known(&it.name));
        if is_new && seen.len() < SEEN_MAX {
            seen.push(reading);
        }
    }
    Ok(())
}

/// Returns when `stream` has a described field that the readings in `seen` have lacked.
pub(crate) async fn await_field(
    site: &Site,
    stream: &str,
    stated: &[Description],
    seen: &mut Vec<NewestReading>,
) {
    let lacking = |seen: &[NewestReading]| {
        let fields = stated.iter().filter_map(|it| it.field.as_deref());
        fields.filter(|name| !seen.iter().any(|reading| has_field(reading, name))).count()
    };
    let before = lacking(seen);
    if before == 0 {
        return std::future::pending().await;
    }
    let mut backoff = Backoff::new(FIELD_PAUSE_MIN, FIELD_PAUSE_MAX);
    while lacking(seen) == before {
        sleep(backoff.next_pause()).await;
        if let Err(error) = look(site, stream, seen).await {
            tracing::debug!(stream, %error, "the offer keeps its description");
        }
    }
}

fn has_field(reading: &NewestReading, name: &str) -> bool {
    reading.values.iter().any(|value| value.name == name)
}

/// Adds `stated` to the options of a sale, for the fields of the stream's `readings`.
pub(crate) fn describe(
    options: &mut SellOptions,
    stated: Vec<Description>,
    readings: &[NewestReading],
) {
    let descriptions = Descriptions::new(stated);
    let mut sensors = BTreeSet::new();
    let mut sentences = BTreeSet::new();
    for NewestReading { stream, tags, values, .. } in readings {
        sensors.insert(descriptions.of_sensor(stream, tags, |it| it.sensor.clone()));
        for value in values {
            let shown = descriptions.value(stream, tags, &value.name);
            let plain = Descriptions::default().value(stream, tags, &value.name);
            let mut parts = Vec::from_iter((shown.name != plain.name).then_some(shown.name));
            if shown.unit != plain.unit {
                parts.extend(shown.unit.map(|unit| format!("in {unit}")));
            }
            parts.extend(shown.words.iter().map(|(state, word)| format!("{state} = {word}")));
            if !parts.is_empty() {
                let place = if readings.len() > 1 && is_by_tags(&descriptions, stream) {
                    format!(" ({tags})")
                } else {
                    String::new()
                };
                sentences.insert(format!("{}{place}: {}.", value.name, parts.join(", ")));
            }
        }
    }
    if options.title.is_none() && sensors.len() == 1 {
        options.title = sensors.pop_first().flatten().filter(|name| Title::parse(name).is_ok());
    }
    let mut text = options.description.take().unwrap_or_default();
    for sentence in sentences {
        if text.len() + sentence.len() < TEXT_BYTES_MAX {
            let space = if text.is_empty() { "" } else { " " };
            text = format!("{text}{space}{sentence}");
        }
    }
    options.description = (!text.is_empty()).then_some(text);
}

/// Whether the series of `stream` can differ in the description of a field.
fn is_by_tags(descriptions: &Descriptions, stream: &str) -> bool {
    descriptions.of_stream(stream).any(|it| it.field.is_some() && !it.tags.is_empty())
}
