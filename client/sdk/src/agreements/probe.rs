//! Source probe: tests the device and the newest readings of each source before a party signs.
//!
//! Invariant: only a source that would never count, would mix sensors, quantities or units, or is a
//! misspelling of another stream of its device, is refused. Doubt gives a warning.

use std::{collections::BTreeSet, mem, path::Path, time::Duration};

use tokio::time::timeout;
use weft_api::{
    SeriesFilter, TimeQuery,
    content::Decoded,
    derived::{DerivedStream, is_selector},
};
use weft_core::{
    agreement::{Agreement, Status},
    device::DeviceState,
    tx::{ContentType, StreamName},
};
use weft_text::{
    argument::{FIELD, FIELD_UNIT, SENSOR, START_AT_LOADING, TAG, UNCHECKED, UNIT},
    ids::short,
};
use weft_trade::folders;

use super::{
    field::{Selection, in_units},
    recent::{TESTED_MAX, newest_readings},
    rules::{Rules, clean},
    sensors::{Examined, Mix, Sensors, SourceKind, declare_at_sender},
    source::{DefinedSource, GatewaySensor},
    units::{self, CountedValue, SensorUnit},
};
use crate::{Error, ErrorKind, devices::Ledger, private::page::PrivateAccess};

/// Maximum number of fields or streams that a message lists.
const LISTED_MAX: usize = 20;
/// Time for the readings of a private stream, after which the source stays untested.
const OPENING_TIME: Duration = Duration::from_secs(10);

struct Probe<'a> {
    rules: &'a Rules,
    agreement: &'a Agreement,
    index: usize,
    source: &'a DefinedSource,
    selection: Selection,
    sensors: Sensors,
    ledger: &'a Ledger,
    warnings: Vec<String>,
}

/// Reports the result for each source as notes, and returns the warnings. With `is_unchecked`, a
/// refusal is a warning too.
pub(super) async fn probe_sources(
    rules: &Rules,
    agreement: &Agreement,
    sources: &[DefinedSource],
    ledger: &Ledger,
    is_unchecked: bool,
) -> Result<Vec<String>, Error> {
    let mut all = Vec::new();
    let mut examined = Vec::new();
    for (index, source) in sources.iter().enumerate() {
        let selection = Selection::of(rules, &agreement.spec, sources, index);
        let sensors = Sensors::new(SourceKind::of(rules, &agreement.spec, index), &selection.field);
        let warnings = Vec::new();
        let mut probe =
            Probe { rules, agreement, index, source, selection, sensors, ledger, warnings };
        let device = probe.check_device().await;
        let readings = probe.check_readings().await;
        let described = probe.check_described_unit().await;
        probe.check_unit();
        examined.push(mem::take(&mut probe.sensors));
        let units =
            Mix::between(&examined).map_or(Ok(()), |mix| Err(refusal(&mix.cause, &mix.next)));
        for result in [device, readings, described, units] {
            match result {
                Err(failure) if is_unchecked => probe.warn(failure.cause()),
                result => result?,
            }
        }
        all.append(&mut probe.warnings);
    }
    Ok(all)
}

impl Probe<'_> {
    async fn check_device(&mut self) -> Result<(), Error> {
        let Self { agreement, source, ledger, .. } = *self;
        if is_selector(&source.definition) {
            return Err(self.refuse("its selector is not on the ledger", "propose again"));
        }
        let sensor = GatewaySensor::find(source, agreement, ledger).await;
        let own = ledger.claimed_device(&source.account).await?;
        let device = sensor.as_ref().map_or(own.as_ref(), |sensor| sensor.device.as_ref());
        if sensor.as_ref().is_some_and(|sensor| sensor.is_sold) {
            return Err(self.refuse("its device was sold", "select a device of its new owner"));
        }
        if device.is_some_and(|device| device.state != DeviceState::Enabled) {
            return Err(self.refuse("its device is disabled", "run `weft device on`"));
        }
        match sensor {
            Some(sensor) if sensor.reports_to(&agreement.spec) => {
                if !sensor.is_confirmed {
                    self.warn(&format!(
                        "a party claims to own {}, which its gateway has not confirmed; if the \
                         claim is false, nothing is reported: ask the operator of the gateway",
                        sensor.name
                    ));
                }
                self.check_free(&sensor).await?;
            }
            Some(GatewaySensor { name, device, is_confirmed, .. }) => {
                if device.is_some() && !is_confirmed && ledger.rules().confirmed_names {
                    self.warn(&format!(
                        "the owner of {name} names a gateway that has not confirmed the name, so \
                         the readings can be those of another device: ask its operator"
                    ));
                }
                self.warn(&format!(
                    "no party owns {name}, so its readings count only after \
                     `weft device report {name}/STREAM ID` at its gateway"
                ));
            }
            None if self.selection.origin.is_some() => self
                .warn("the field counts only through `weft agree report`, or `weft device report`"),
            None if ledger.node.device(&self.source.account.text(ledger.kind)).await.is_ok() => {
                self.warn(
                    "the device signs for itself, so only its reports count: run `weft agree \
                     report`, or call weft_journal_report in its firmware",
                );
            }
            None => {}
        }
        Ok(())
    }

    /// A gateway reports a stream to one agreement.
    async fn check_free(&self, sensor: &GatewaySensor) -> Result<(), Error> {
        let others = self.ledger.node.agreements_of(&self.source.account).await?;
        let taken = others.iter().find(|other| {
            other.id != self.agreement.id
                && other.status == Status::Active
                && other.spec.sources.contains(&self.source.source())
                && sensor.reports_to(&other.spec)
        });
        let Some(other) = taken else { return Ok(()) };
        let cause = format!("its gateway reports it to agreement {}", short(other.id));
        Err(self.refuse(&cause, &format!("propose again, with {FIELD}")))
    }

    async fn check_readings(&mut self) -> Result<(), Error> {
        let (stream, mut readings) = newest_readings(self.source, self.ledger).await?;
        if readings.is_empty() && !self.selection.field.tags.is_empty() {
            // A private stream has no tags on the ledger, and other sensors show a wrong tag.
            readings = newest_readings(&self.source.of_all_sensors(&stream), self.ledger).await?.1;
        }
        let is_derived = self.selection.origin.is_some();
        let is_sealed = |reading: &Decoded| reading.content_type == ContentType::SEALED_BATCH.0;
        match readings.last().map(is_sealed) {
            None => return self.check_silent(&stream).await,
            Some(true) if is_derived => return self.check_private(&stream).await,
            Some(true) => self.warn(&format!("{stream} is private, and counts only as evidence")),
            Some(false) if is_derived || self.rules.template.is_some() => {
                return self.check_values(&stream, &readings);
            }
            Some(false) => {}
        }
        Ok(())
    }

    fn note_untagged(&self, stream: &str) {
        if self.selection.field.tags.is_empty() {
            let text =
                format!("note: each sensor that sends to {stream} counts; {TAG} selects one");
            self.ledger.notes.note(&clean(&text));
        }
    }

    async fn check_private(&mut self, stream: &str) -> Result<(), Error> {
        self.note_untagged(stream);
        let Some(readings) = self.open_private(stream).await else {
            self.warn(&format!(
                "{stream} is private, so the field is not tested; its values become public"
            ));
            return Ok(());
        };
        self.warn(&format!("{stream} is private; the values of the field become public"));
        self.check_values(stream, &readings)?;
        self.require_declared_tags(stream, &readings)
    }

    /// A declaration announces further sensors. The tags of a private stream are not added by
    /// themselves, because a source publishes them.
    fn require_declared_tags(&self, stream: &str, readings: &[Decoded]) -> Result<(), Error> {
        let kind = SourceKind::of(self.rules, &self.agreement.spec, self.index);
        let is_declared = readings.iter().any(|reading| reading.unmarked_text().is_some());
        if !is_declared || kind == SourceKind::Tickets || !self.selection.field.tags.is_empty() {
            return Ok(());
        }
        let Some(tags) = self.sensors.only().filter(|tags| !tags.is_empty()) else { return Ok(()) };
        let cause = format!("each further sensor that sends to {stream} would count");
        Err(refusal(&cause, &format!("propose with {TAG} {tags}, which becomes public")))
    }

    /// The newest readings of a private stream, if its gateway releases them to the user.
    async fn open_private(&self, stream: &str) -> Option<Vec<Decoded>> {
        let ledger = self.ledger;
        let stream = StreamName::parse(stream).ok()?;
        let issuer = Some(self.source.account.text(ledger.kind));
        let query = TimeQuery { issuer, last: Some(TESTED_MAX), ..TimeQuery::default() };
        let market = folders::of_network(Path::new(""), &ledger.node).await.ok()?;
        let private =
            PrivateAccess { market, ..PrivateAccess::of_key(ledger.resolver().into_key()) };
        let all = SeriesFilter::default();
        let opening = Box::pin(private.readings(&ledger.node, &stream, &query, &all, ledger.notes));
        let mut opened = timeout(OPENING_TIME, opening).await.ok()?.ok()??;
        let readings = opened.next_page(usize::MAX).ok()?.readings;
        (!readings.is_empty()).then(|| readings.into_iter().map(|one| one.decoded).collect())
    }

    /// The streams to which the device of `stream` has sent, if it has any.
    async fn sibling_streams(&self, stream: &str) -> Option<Vec<String>> {
        let pattern = format!("{}/*", stream.split_once('/')?.0).parse().ok()?;
        let issuer = self.source.account.text(self.ledger.kind);
        let mut streams = self.ledger.node.streams(Some(&pattern), None).await.ok()?.streams;
        streams.retain(|stream| {
            DerivedStream::parse(&stream.name).is_none()
                && stream.issuers.iter().any(|one| one.issuer == issuer)
        });
        let names = Vec::from_iter(streams.into_iter().map(|one| one.name));
        (!names.is_empty()).then_some(names)
    }

    async fn check_silent(&mut self, stream: &str) -> Result<(), Error> {
        let named = self.ledger.resolver().sensor_at(&self.source.account).await?;
        if let Some(sensor) = named.filter(|sensor| sensor.gateway.is_some())
            && stream.starts_with(&format!("{}/", sensor.name))
        {
            let next = format!("propose again, with {SENSOR} {stream}");
            return Err(self.refuse("a gateway signs the readings of this device", &next));
        }
        let siblings = self.sibling_streams(stream).await;
        if let Some(meant) = siblings.iter().flatten().find(|name| is_misspelling(stream, name)) {
            let cause = format!("{stream} has no reading, but the device sends to {meant}");
            return Err(refusal(&cause, &format!("propose again, with the stream {meant}")));
        }
        self.warn(&format!("{stream} has no reading yet, so the source is not tested"));
        if let Some(mut names) = siblings {
            names.truncate(LISTED_MAX);
            let names = names.join(", ");
            self.warn(&format!("check the name: the device has sent only to {names}"));
        }
        if self.selection.origin.is_some() {
            self.warn("the values of the field become public, also those of a private device");
            self.note_untagged(stream);
        } else if stream.contains('/') && self.rules.template.is_some() {
            self.ledger.notes.note(&format!(
                "note: a report makes whole readings public, so a gateway that seals them \
                 reports only a source with {FIELD}"
            ));
        }
        Ok(())
    }

    fn check_values(&mut self, stream: &str, readings: &[Decoded]) -> Result<(), Error> {
        let rules = self.rules.of_source(&self.agreement.spec, self.index);
        let number = |reading| (reading, self.selection.number(rules, stream, reading));
        let numbers = readings.iter().rev().map(number);
        let Some((reading, number)) = numbers.min_by_key(|(_, number)| number.is_err()) else {
            return Ok(());
        };
        let number = number.map_err(|cause| {
            let advice = advice(&self.selection, readings);
            self.refuse(&format!("in its newest readings, {cause}"), &advice)
        })?;
        let kind = SourceKind::of(self.rules, &self.agreement.spec, self.index);
        self.sensors = Sensors::of(kind, &self.selection.field, stream, readings);
        if let Some(mix) = self.sensors.mix(Examined::Stream) {
            return Err(refusal(&format!("in {stream}, {}", mix.cause), &mix.next));
        }
        if self.selection.origin.is_none() && has_mixed_objects(readings) {
            let cause =
                format!("{stream} has objects with differing members, so a wrong number can count");
            return Err(refusal(&cause, &field_advice(readings)));
        }
        let unit = self.selection.field.unit.as_deref().unwrap_or_default();
        let text = format!("tested     the newest reading of {stream} counts as {number} {unit}");
        self.ledger.notes.note(clean(&text).trim_end());
        if self.selection.origin.is_none()
            && reading.text.as_ref().is_some_and(|it| it.contains('{'))
        {
            self.warn(&format!(
                "without {FIELD}, each message with one number counts, whatever its name"
            ));
        }
        self.check_limits(number);
        Ok(())
    }

    async fn check_described_unit(&mut self) -> Result<(), Error> {
        let Self { agreement, index, source, ledger, .. } = *self;
        let stream = source.origin(ledger).await?;
        let counted = CountedValue::of(&agreement.spec, index, source);
        let mut known = units::at_site(&source.account, &stream, &counted.field, ledger).await?;
        // Such a source converts nothing, not even a unit that its readings state.
        if counted.field.unit.is_none() {
            match self.sensors.unit().map(str::to_owned) {
                Some(described) => known.push(SensorUnit { described, stated: None }),
                None => self.sensors.add_unit(known.first().map(|it| it.described.clone())),
            }
        }
        let Some(cause) = counted.conflict(&known) else { return Ok(()) };
        let next = format!(
            "propose with the unit of the sensor as {FIELD_UNIT}, or correct its description with \
             `weft value set`"
        );
        Err(refusal(&format!("in {stream}, {cause}"), &next))
    }

    fn check_unit(&mut self) {
        let kind = SourceKind::of(self.rules, &self.agreement.spec, self.index);
        if self.selection.field.unit.is_none()
            && let Some(unit) = self.sensors.unit()
            && kind != SourceKind::Measurements
        {
            self.warn(&format!(
                "without {UNIT} {unit}, a reading in another unit is not converted"
            ));
        }
        if kind == SourceKind::Tickets && self.sensors.is_empty() && self.sensors.unit().is_none() {
            let source = &self.source.definition;
            self.warn(&format!(
                "the unit of {source} is not known, and without {UNIT} no number is converted"
            ));
        }
    }

    fn check_limits(&mut self, number: f64) {
        let spec = &self.agreement.spec;
        let (min, max) = self.rules.template.map(|one| one.limits(&spec.terms)).unwrap_or_default();
        let is_outside = min.is_some_and(|min| number < in_units(min))
            || max.is_some_and(|max| number > in_units(max));
        if is_outside
            && self.rules.of_source(spec, self.index).is_some_and(|one| !one.starts_at_loading)
        {
            self.warn(&format!(
                "{number} is outside of the limits, and the trip starts at the acceptance; \
                 a proposal with {START_AT_LOADING} waits for the seller"
            ));
        }
    }

    fn warn(&mut self, text: &str) {
        self.ledger.notes.note(&format!("warning    {}", clean(text)));
        self.warnings.push(clean(text));
    }

    fn refuse(&self, cause: &str, next: &str) -> Error {
        let cause = format!("the source {} would never count: {cause}", self.source.definition);
        refusal(&cause, next)
    }
}

fn refusal(cause: &str, next: &str) -> Error {
    Error::new(ErrorKind::Refused, clean(cause))
        .next(format!("{}; or add {UNCHECKED}", clean(next)))
}

/// Whether two names differ only by case, by one missing letter, or by two swapped letters. Streams
/// of one series differ by a digit or a replaced letter.
fn is_misspelling(typed: &str, known: &str) -> bool {
    let [one, other] = [typed, known].map(str::to_lowercase);
    let is_replacement = strsim::hamming(&one, &other) == Ok(1);
    typed != known
        && strsim::osa_distance(&one, &other) <= 1
        && !is_replacement
        && one.matches(char::is_numeric).eq(other.matches(char::is_numeric))
}

fn number_names(reading: &Decoded) -> BTreeSet<&str> {
    reading.leaves().filter(|one| one.value.is_some()).map(|one| one.name.as_str()).collect()
}

/// Lists the sensors if none has the tags of `selection`, and else the fields.
fn advice(selection: &Selection, readings: &[Decoded]) -> String {
    let sensors = BTreeSet::from_iter(readings.iter().map(|reading| reading.series().tags));
    if sensors.iter().any(|tags| selection.field.selects(tags)) {
        return field_advice(readings);
    }
    let is_field = |name: &&str| {
        let member = readings.iter().rev().find_map(|reading| reading.member(name));
        member.is_some_and(|member| sensors.iter().all(|tags| tags.get(&member.name).is_none()))
    };
    if let Some(name) = selection.field.tags.iter().map(|(name, _)| name).find(is_field) {
        let declare = declare_at_sender(&format!("--tag-field {name}"));
        return format!("{name} is no tag yet: {declare}, and propose again");
    }
    let sensors = Vec::from_iter(sensors.iter().take(LISTED_MAX).map(|tags| format!("[{tags}]")));
    format!("propose with {TAG} and the tags of one sensor: {}", sensors.join(", "))
}

fn field_advice(readings: &[Decoded]) -> String {
    let fields = readings.iter().flat_map(|reading| reading.series().fields);
    let numbers = fields.filter(|field| field.value.value.is_some());
    let path = |name: String| name.split(" (").next().unwrap_or_default().to_owned();
    let names = BTreeSet::from_iter(numbers.map(|field| path(field.name)));
    let names = Vec::from_iter(names.into_iter().take(LISTED_MAX)).join(", ");
    format!("propose with {FIELD} and one of the numbers [{names}]")
}

/// Whether two JSON objects have numbers under different names.
fn has_mixed_objects(readings: &[Decoded]) -> bool {
    let is_object = |text: &str| text.trim_start().starts_with('{');
    let objects = readings.iter().filter(|one| one.text.as_deref().is_some_and(is_object));
    BTreeSet::from_iter(objects.map(number_names).filter(|names| !names.is_empty())).len() > 1
}

#[cfg(test)]
mod tests {
    use weft_api::content::decode;

    use super::*;

    #[test]
    fn objects_are_mixed_if_the_names_of_their_numbers_differ() {
        for (texts, expected) in [
            ([r#"{"temp":3,"hum":61}"#, r#"{"battery":97}"#], true),
            ([r#"{"temp":3}"#, r#" {"battery":97}"#], true),
            ([r#"{"v":3,"hum":61}"#, r#"{"hum":60,"v":4}"#], false),
            ([r#"{"temp":3}"#, r#"{"state":"online"}"#], false),
            ([r#"{"temp":3}"#, "4"], false),
        ] {
            let readings =
                texts.map(|text| decode("box/env", ContentType::JSON, text.as_bytes(), 0));
            assert_eq!(has_mixed_objects(&readings.concat()), expected, "{texts:?}");
        }
    }

    #[test]
    fn a_further_stream_of_a_series_is_no_misspelling() {
        for typed in ["b/tmp-a", "b/tepm-a", "b/Temp-A", "b/tempp-a", "b/temp-a/", "b/tempa"] {
            assert!(is_misspelling(typed, "b/temp-a"), "{typed}");
        }
        for typed in ["b/temp-a", "b/temp-b", "b/temp-a2", "b/temp", "b/door"] {
            assert!(!is_misspelling(typed, "b/temp-a"), "{typed}");
        }
    }
}
