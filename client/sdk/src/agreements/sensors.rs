//! Sensors of a source: finds readings of several sensors or quantities, and names what differs.
//!
//! Invariant: proposals, acceptances, alerts and files of readings use this one rule.

use std::{
    collections::{BTreeMap, BTreeSet},
    ptr,
};

use weft_api::{
    content::{Decoded, NamedValue, unit},
    derived::Field,
    series::Tags,
};
use weft_core::agreement::Spec;
use weft_templates::{Record as _, ValidRange, metered};
use weft_text::argument::{FIELD, TAG, UNIT};

use super::{
    field::{counted_unit, in_units},
    register::{Alternation, RegisterLog, Replacement},
    rules::{Rules, clean},
    term_values::parse_thousandths,
    terms::Terms,
};

/// Most names of tags, and most values of each, that are compared.
const COMPARED_MAX: usize = 64;
/// Most values of a tag that a message lists.
const LISTED_MAX: usize = 5;

/// The rating of terms that name none: that of engine hours, in thousandths per hour.
const ENGINE_HOURS_RATED: i64 = 1_020;

/// The tag that can also number the messages of one sensor, unless further tags come with it.
const DOUBTFUL_TAG: &str = "id";

/// The meaning that a template gives to the numbers of a source.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SourceKind {
    /// Any number is possible.
    #[default]
    Measurements,
    /// The numbers rise, apart from those outside of the valid range, which is in thousandths.
    /// A rise of up to `rated` thousandths per hour is billed.
    Register { min: i64, max: i64, rated: i64 },
    /// The loads of a haul, which can have numbers, and are compared with those of another source.
    Tickets,
}

/// The place of examined readings, which decides how the user declares a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Examined {
    File,
    Stream,
}

/// The tags, units and numbers of the readings that a source would count.
#[derive(Debug, Default)]
pub struct Sensors {
    kind: SourceKind,
    count: u64,
    /// The values of each tag, and the number of readings that have the tag.
    tags: BTreeMap<String, (BTreeSet<String>, u64)>,
    /// The tags of the first reading that has any.
    example: Tags,
    /// The path that counts by position, and the own name of a record at that position.
    position: Option<(String, String)>,
    /// The texts in the list that has a counted position, by their member.
    labels: BTreeMap<String, RecordLabels>,
    /// The first unit, and the first one that differs from it.
    unit: Option<String>,
    other_unit: Option<String>,
    register: RegisterLog,
}

/// The texts that one member has in the records of a list.
#[derive(Debug, Default)]
struct RecordLabels {
    at_position: BTreeSet<String>,
    elsewhere: BTreeSet<String>,
    /// Whether all records of a list had the same text, as for a status.
    was_uniform: bool,
    has_numbers: bool,
    /// Length of the longest list.
    records: usize,
}

/// The cause for which a source is not one quantity of one sensor, and the next step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mix {
    pub cause: String,
    pub next: String,
}

impl SourceKind {
    /// The kind of the source `index` of an agreement.
    pub fn of(rules: &Rules, spec: &Spec, index: usize) -> Self {
        let options = spec.terms.get(metered::Terms::BYTES..);
        let range = options.and_then(ValidRange::from_bytes).filter(|it| it.min < it.max);
        let (min, max) = range.map(|range| (range.min, range.max)).unzip();
        let terms = spec.terms.get(..metered::Terms::BYTES).and_then(metered::Terms::from_bytes);
        let rated = terms.map(|terms| terms.rated.into());
        match rules.template.map(|template| template.name) {
            Some("haul") => Self::Tickets,
            // The engine hours beside a torque.
            Some("metered") if index > 0 => Self::register(None, None, rated),
            Some("metered") if spec.sources.len() == 1 => Self::register(min, max, rated),
            _ => Self::Measurements,
        }
    }

    /// The same for terms that are not encoded yet.
    pub fn of_terms(terms: &Terms, index: usize) -> Self {
        let limit = |name: &str| parse_thousandths(terms.values.get(name)?.first()?).ok();
        match terms.template.as_str() {
            "haul" => Self::Tickets,
            "metered" if index > 0 => Self::register(None, None, None),
            "metered" if !terms.values.contains_key("band") => {
                Self::register(limit("min"), limit("max"), limit("rated"))
            }
            _ => Self::Measurements,
        }
    }

    fn register(min: Option<i64>, max: Option<i64>, rated: Option<i64>) -> Self {
        let rated = rated.unwrap_or(ENGINE_HOURS_RATED);
        Self::Register { min: min.unwrap_or(0), max: max.unwrap_or(i64::MAX), rated }
    }
}

impl Mix {
    /// `None` unless `sources` are compared with each other, and count in different units.
    pub fn between(sources: &[Sensors]) -> Option<Self> {
        let compared = sources.iter().filter(|source| source.kind == SourceKind::Tickets);
        let mut units = compared.filter_map(|source| source.unit.as_deref());
        let first = units.next()?;
        Some(Self::of_units("sources", first, units.find(|other| !is_same_unit(first, other))?))
    }

    fn of_units(subject: &str, one: &str, other: &str) -> Self {
        Self {
            cause: clean(&format!(
                "the {subject} have different units, {one} and {other}, and the terms have none"
            )),
            next: clean(&format!("name the unit to which they are converted, as in {UNIT} {one}")),
        }
    }
}

impl Sensors {
    /// A source with `field`, before its first reading.
    pub fn new(kind: SourceKind, field: &Field) -> Self {
        Self { kind, unit: field.unit.clone(), ..Self::default() }
    }

    /// The sensors of those `readings` of `stream` that have a number in `field`.
    pub(super) fn of(kind: SourceKind, field: &Field, stream: &str, readings: &[Decoded]) -> Self {
        let mut sensors = Self::new(kind, field);
        for reading in readings {
            let Ok(number) = field.number(stream, reading) else { continue };
            sensors.add(&reading.series().tags);
            sensors.add_position(field, stream, reading);
            sensors.add_unit(counted_unit(field, stream, reading));
            sensors.add_number(reading.time, number, Some(reading));
        }
        sensors
    }

    /// Whether no reading was added.
    pub(super) const fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The unit in which the readings count, if that unit is known.
    pub fn unit(&self) -> Option<&str> {
        self.unit.as_deref()
    }

    /// Adds the unit in which one reading counts.
    pub fn add_unit(&mut self, unit: Option<String>) {
        match &self.unit {
            None => self.unit = unit,
            Some(first) if self.other_unit.is_none() => {
                self.other_unit = unit.filter(|unit| !is_same_unit(first, unit));
            }
            Some(_) => {}
        }
    }

    /// Adds the number that counts at `time`, with the payload from which it comes.
    pub fn add_number(&mut self, time: u64, number: f64, payload: Option<&Decoded>) {
        if let SourceKind::Register { min, max, .. } = self.kind
            && (in_units(min)..=in_units(max)).contains(&number)
        {
            self.register.add(time, number, payload.into_iter().flat_map(Decoded::leaves));
        }
    }

    /// Adds the tags of one reading.
    pub fn add(&mut self, tags: &Tags) {
        self.count += 1;
        if self.example.is_empty() {
            self.example.clone_from(tags);
        }
        for (name, value) in tags.iter() {
            if self.tags.len() < COMPARED_MAX || self.tags.contains_key(name) {
                let (values, count) = self.tags.entry(name.to_owned()).or_default();
                *count += 1;
                if values.len() < COMPARED_MAX {
                    values.insert(value.to_owned());
                }
            }
        }
    }

    /// Notes whether `field` selects a record of a list by its position, which can shift.
    pub fn add_position(&mut self, field: &Field, stream: &str, reading: &Decoded) {
        let parts = field.path.split(['.', '/', '[', ']', '$', '\'', '"']);
        let parts = Vec::from_iter(parts.filter(|part| !part.is_empty()));
        if !parts.iter().any(|part| part.parse::<u32>().is_ok()) {
            return;
        }
        let Some(found) = field.find(stream, reading) else { return };
        let named = reading.series().fields.into_iter().find(|one| ptr::eq(one.value, found));
        match named.filter(|one| one.name != reading.label(found)) {
            Some(named) if found.name == field.path || found.name.contains(&parts.join(".")) => {
                self.position = Some((field.path.clone(), named.name));
            }
            Some(_) => {}
            None => self.add_labels(found, reading),
        }
    }

    /// Adds the texts of the records beside the unnamed one that has the value `counted`.
    fn add_labels(&mut self, counted: &NamedValue, reading: &Decoded) {
        let Some((list, position, counted)) = split_position(&counted.name) else { return };
        let mut members = BTreeMap::<_, Vec<_>>::new();
        for value in reading.leaves() {
            if let Some((own_list, at, member)) = split_position(&value.name)
                && !value.text.as_deref().is_some_and(is_date)
                && member != counted
                && own_list == list
            {
                members.entry(member).or_default().push((at, value.to_string()));
            }
        }
        for (member, texts) in members {
            if self.labels.len() >= COMPARED_MAX && !self.labels.contains_key(member) {
                continue;
            }
            let labels = self.labels.entry(member.to_owned()).or_default();
            let distinct = BTreeSet::from_iter(texts.iter().map(|(_, text)| text));
            labels.was_uniform |= texts.len() > 1 && distinct.len() == 1;
            labels.records = labels.records.max(texts.len());
            for (at, text) in texts {
                labels.has_numbers |= text.parse::<f64>().is_ok();
                let seen =
                    if at == position { &mut labels.at_position } else { &mut labels.elsewhere };
                if seen.len() < COMPARED_MAX {
                    seen.insert(text);
                }
            }
        }
    }

    /// The tags that all readings share, if they are of one sensor.
    pub(super) fn only(&self) -> Option<Tags> {
        let is_doubtful = self.count == 1 && self.tags.keys().eq([DOUBTFUL_TAG]);
        let tags = if is_doubtful { Tags::default() } else { self.example.clone() };
        self.named_mix().is_none().then_some(tags)
    }

    /// `None` for one quantity of one sensor.
    pub fn mix(&self, examined: Examined) -> Option<Mix> {
        self.named_mix().or_else(|| self.doubt(examined))
    }

    /// As [`Self::mix`], for readings that are billed. A meter that was replaced before a proposal
    /// does no harm.
    pub fn billed_mix(&self, examined: Examined) -> Option<Mix> {
        self.mix(examined).or_else(|| self.replacement())
    }

    fn replacement(&self) -> Option<Mix> {
        let SourceKind::Register { rated, .. } = self.kind else { return None };
        let Replacement { leap: [from, to], member, values: [old, new] } =
            self.register.replacement(in_units(rated))?;
        let cause = format!(
            "the meter seems to be replaced: {member} changes from {old:?} to {new:?}, and the \
             step from {from} to {to} counts as consumption"
        );
        let example = Tags::from_iter([(member, old)]);
        let next = format!("give each meter its own agreement, as with {TAG} {example}");
        Some(Mix { cause: clean(&cause), next: clean(&next) })
    }

    /// A mix that no tag and no name of a record shows.
    pub(super) fn doubt(&self, examined: Examined) -> Option<Mix> {
        let units =
            || Some(Mix::of_units("readings", self.unit.as_ref()?, self.other_unit.as_ref()?));
        self.shifted_records(examined).or_else(units).or_else(|| self.alternation(examined))
    }

    fn shifted_records(&self, examined: Examined) -> Option<Mix> {
        let (member, labels) = self.labels.iter().find(|(_, labels)| {
            let RecordLabels { at_position, elsewhere, was_uniform, has_numbers, records } = labels;
            // Numbers that name records only change their places. Measurements get new values.
            let is_measured = *has_numbers && at_position.union(elsewhere).count() > *records;
            !is_measured
                && !was_uniform
                && at_position.len() > 1
                && !at_position.is_disjoint(elsewhere)
        })?;
        let values = listed(labels.at_position.iter());
        let option = format!("--name-field {member}");
        let declare = match examined {
            Examined::File => format!("add {option}"),
            Examined::Stream => declare_at_sender(&option),
        };
        Some(Mix {
            cause: clean(&format!("the field is a position in a list, whose {member} is {values}")),
            next: clean(&format!("{declare}, and write the name of the record in {FIELD}")),
        })
    }

    fn alternation(&self, examined: Examined) -> Option<Mix> {
        let Alternation { fall: [from, to], member } = self.register.alternation()?;
        let cause =
            format!("the register alternates between several meters, as from {from} to {to}");
        let Some((name, values)) = member else {
            return Some(Mix { cause, next: "give each meter its own stream or file".to_owned() });
        };
        let example = Tags::from_iter([(name, values.first()?.as_str())]);
        let select = format!("select one, as in {TAG} {example}");
        let next = match examined {
            Examined::File => select,
            Examined::Stream => {
                format!("{}, and {select}", declare_at_sender(&format!("--tag-field {name}")))
            }
        };
        let cause = format!("{cause}: {name} is {}", listed(values.iter()));
        Some(Mix { cause: clean(&cause), next: clean(&next) })
    }

    /// A mix that tags or the names of records show.
    fn named_mix(&self) -> Option<Mix> {
        let has_tickets = self.kind == SourceKind::Tickets;
        if let Some((path, name)) = &self.position {
            return Some(Mix {
                cause: clean(&format!(
                    "{path} is a position in a list, which can get another value"
                )),
                next: clean(&format!("name the record, as in {FIELD} {name}")),
            });
        }
        let differing = Vec::from_iter(self.tags.iter().filter(|(name, (values, count))| {
            (values.len() > 1 || *count < self.count) && !(has_tickets && *name == DOUBTFUL_TAG)
        }));
        if differing.is_empty() {
            return None;
        }
        let differences = differing.iter().map(|(name, (values, count))| {
            let missing = if *count < self.count { " or missing" } else { "" };
            format!("{name} is {}{missing}", listed(values.iter()))
        });
        let differences = Vec::from_iter(differences).join("; ");
        Some(Mix {
            cause: clean(&format!("the readings are of several sensors: {differences}")),
            next: clean(&format!("select one, as in {TAG} {}", self.example)),
        })
    }
}

/// The step that gives later readings of a stream the declaration `option`.
pub(super) fn declare_at_sender(option: &str) -> String {
    format!("add {option} to `weft device set DEVICE` or `weft post`, wait for a new reading")
}

fn listed<'a>(values: impl ExactSizeIterator<Item = &'a String>) -> String {
    let more = (values.len() > LISTED_MAX).then(|| "others".to_owned());
    let first = values.take(LISTED_MAX).map(|value| format!("{value:?}"));
    Vec::from_iter(first.chain(more)).join(" or ")
}

/// Two spellings of one unit are the same. The case of an unknown unit makes no difference.
pub(super) fn is_same_unit(one: &str, other: &str) -> bool {
    match unit::convert(1.0, one, other) {
        Ok(converted) => (converted - 1.0).abs() < f64::EPSILON,
        Err(_) => one.eq_ignore_ascii_case(other),
    }
}

/// Splits a path into the innermost list, the position of the record, and the member.
fn split_position(path: &str) -> Option<(&str, u32, &str)> {
    path.rmatch_indices('.').find_map(|(at, _)| {
        let (list, position) = path.get(..at)?.rsplit_once('.')?;
        Some((list, position.parse().ok()?, path.get(at + 1..)?))
    })
}

/// A date moves through a list of the last readings, and names no quantity.
fn is_date(text: &str) -> bool {
    matches!(text.as_bytes(), [b'2', b'0', _, _, b'-', _, _, b'-', ..])
}

#[cfg(test)]
mod tests {
    use weft_api::content::decode;

    use super::*;
    use weft_text::measurement::guess;

    fn sensors(path: &str, texts: &[&str]) -> Sensors {
        let decoded =
            texts.iter().flat_map(|it| decode("a/b", guess(it.as_bytes()), it.as_bytes(), 0));
        Sensors::of(
            SourceKind::Register { min: 0, max: 60_000_000, rated: 100_000 },
            &Field::new(path, None, None),
            "a/b",
            &Vec::from_iter(decoded),
        )
    }

    #[test]
    fn only_readings_with_the_field_are_compared() {
        let texts = ["b,room=a,floor=1 t=3", "b,room=b,floor=1 hum=50", "b,room=a,floor=1 t=4"];
        assert_eq!(sensors("t", &texts).only().unwrap().to_string(), "floor=1,room=a");
        let mixed =
            sensors("t", &[&texts[..], &["b,room=b,floor=1 t=21", "b,floor=1 t=2"]].concat());
        let cause = mixed.mix(Examined::Stream).unwrap().cause;
        assert!(cause.ends_with(r#"sensors: room is "a" or "b" or missing"#), "{cause}");
        assert_eq!(mixed.only(), None);
    }

    #[test]
    fn a_mix_without_tags_names_the_option_that_ends_it() {
        let list = |kinds: [&str; 2]| {
            let [first, second] = kinds.map(|kind| format!(r#"{{"kind":"{kind}","v":1}}"#));
            format!(r#"{{"all":[{first},{second}]}}"#)
        };
        let [usual, swapped, uniform] = [["E", "P"], ["P", "E"], ["E", "E"]].map(list);
        for (path, texts, option) in [
            ("v", &["no=1&v=10", "no=2&v=90", "no=1&v=11"][..], Some("--tag-field no")),
            ("v", &["no=1&v=10", "no=2&v=90", "no=1&v=10"], Some("--tag-field no")),
            ("v", &["is=ok&v=10", "is=error&v=65535", "is=ok&v=11"], None),
            ("all.0.v", &[&list(["1", "2"]), &list(["2", "1"])], Some("--name-field kind")),
            ("all.0.v", &[&list(["2", "1"]), &list(["3", "2"])], None),
            ("v", &["v=1&u=kWh", "v=2000&u=Wh"], Some("converted")),
            ("v", &["v=1&u=l", "v=2&u=L", "v=3"], None),
            ("all[0].v", &[&usual, &swapped], Some("--name-field kind")),
            ("all.0.v", &[&usual, &usual], None),
            ("all.0.v", &[&usual, &swapped, &uniform], None),
        ] {
            let mix = sensors(path, texts).mix(Examined::Stream);
            assert_eq!(mix.is_some(), option.is_some(), "{texts:?}");
            assert!(mix.zip(option).is_none_or(|(mix, option)| mix.next.contains(option)));
        }
    }

    #[test]
    fn only_the_sources_of_a_haul_need_one_unit() {
        let between = |kind, texts: [&str; 2]| {
            Mix::between(&texts.map(|text| Sensors { kind, ..sensors("v", &[text]) }))
        };
        assert!(between(SourceKind::Tickets, ["v=1&u=l", "v=1&u=m3"]).is_some());
        assert_eq!(between(SourceKind::Tickets, ["v=1&u=m³", "v=1&u=m3"]), None);
        assert_eq!(between(SourceKind::Measurements, ["v=1&u=l", "v=1&u=m3"]), None);
    }

    #[test]
    fn an_id_can_be_the_number_of_a_ticket() {
        let texts = [r#"{"id":"T-1","qty":130}"#, r#"{"id":"T-2","qty":77}"#];
        assert!(sensors("qty", &texts).mix(Examined::Stream).is_some());
        assert_eq!(
            Sensors { kind: SourceKind::Tickets, ..sensors("qty", &texts) }.mix(Examined::Stream),
            None
        );
        assert_eq!(sensors("qty", &texts[..1]).only(), Some(Tags::default()));
        let meter = sensors("m3", &[r#"{"meter":"iperl","id":"04700011","m3":41}"#]);
        assert_eq!(meter.only().unwrap().to_string(), "id=04700011,meter=iperl");
    }

    #[test]
    fn a_named_record_is_not_selected_by_its_position() {
        let text = r#"{"all":[{"value_type":"dust","value":9},{"value_type":"temp","value":4}]}"#;
        let next = sensors("all.1.value", &[text]).mix(Examined::Stream).unwrap().next;
        assert!(next.ends_with("all.temp.value"), "{next}");
        for path in ["all[1].value", "/all/1/value", "$.all.1"] {
            assert!(sensors(path, &[text]).mix(Examined::Stream).is_some(), "{path}");
        }
        assert_eq!(sensors("temp", &[text]).mix(Examined::Stream), None);
        assert_eq!(sensors("t.1", &[r#"{"t":[3,4]}"#]).mix(Examined::Stream), None);
    }
}
