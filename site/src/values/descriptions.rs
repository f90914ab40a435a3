//! Descriptions: finds the properties of a value, and writes the value for people.
//!
//! Invariant: each property comes from the most specific description that has it. The owner's
//! descriptions precede those of a partner, which reach only that partner's devices.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use weft_api::{StreamFilter, content::NamedValue, series::Selector};
use weft_registry::Profiles;
use weft_sdk::Tags;
use weft_site_api::sales::device_of;
use weft_watch::has_state;

use super::{
    api::{Description, ValueKind},
    guess,
};
use crate::site::Site;

/// The descriptions of a site at one moment.
#[derive(Default)]
pub(crate) struct Descriptions {
    /// The most specific one first.
    entries: Vec<Entry>,
    /// The shown names, by the name of the device.
    devices: BTreeMap<String, String>,
    /// The partners that share a device with the site.
    partners: BTreeSet<String>,
}

struct Entry {
    /// The partner that has sent the description. Its streams lack that first level.
    author: Option<String>,
    /// `None` for the name of one stream.
    pattern: Option<StreamFilter>,
    selector: Selector,
    description: Description,
}

/// One value, as people see it.
#[derive(Clone, Debug)]
pub(crate) struct ShownValue {
    pub(crate) sensor: String,
    pub(crate) name: String,
    pub(crate) unit: Option<String>,
    pub(super) field: String,
    /// Whether a description has its name or its unit.
    pub(super) is_described: bool,
    pub(super) kind: Option<ValueKind>,
    pub(super) words: BTreeMap<String, String>,
    pub(super) home: Option<bool>,
    pub(super) switch: Option<String>,
}

impl Descriptions {
    pub(crate) fn of(site: &Site) -> Self {
        Self::with_own(site, super::own_descriptions(site))
    }

    /// The descriptions that the site has if its owner's are `own`.
    pub(super) fn with_own(site: &Site, own: Vec<Description>) -> Self {
        let mut all = Self::new(own);
        // A damaged file costs only the shown names.
        let profiles = Profiles::load(&site.plan.registry).unwrap_or_default().devices;
        for (device, profile) in profiles {
            all.devices.extend(profile.shown_name.map(|shown| (device.to_string(), shown)));
        }
        let received = site.values.partners.get();
        for device in site.received.copies.devices() {
            let stated = received.of(&device);
            if all.partners.insert(device.partner.clone())
                && let Some(stated) = stated
            {
                all.add(Some(&device.partner), stated.descriptions.clone());
            }
            if let Some(shown) = stated.and_then(|stated| stated.devices.get(&device.name)) {
                all.devices.insert(device.full_name(), format!("{shown} ({})", device.partner));
            }
        }
        all
    }

    pub(super) fn new(own: Vec<Description>) -> Self {
        let mut all = Self::default();
        all.add(None, own);
        all
    }

    /// Adds descriptions that yield to all earlier ones.
    pub(super) fn add(&mut self, author: Option<&str>, descriptions: Vec<Description>) {
        let entries = descriptions.into_iter().map(|description| Entry {
            author: author.map(str::to_owned),
            pattern: description.stream.parse().ok().filter(StreamFilter::has_wildcard),
            selector: Selector::new(
                description.tags.clone(),
                Vec::from_iter(description.field.clone()),
            ),
            description,
        });
        let mut entries = Vec::from_iter(entries);
        entries.sort_by_key(|entry| Reverse(entry.specificity()));
        self.entries.append(&mut entries);
        self.partners.extend(author.map(str::to_owned));
    }

    /// Whether any state is shown as one of these names.
    pub(crate) fn has_any_word(&self, named: &super::words::NamedStates) -> bool {
        let mut shown = self.entries.iter().flat_map(|entry| entry.description.words.values());
        shown.any(|shown| named.names().any(|name| super::words::is_same(shown, name)))
    }

    /// The values with words that are described for a selection, also before their first reading.
    pub(crate) fn with_words(&self, filter: &StreamFilter, selector: &Selector) -> Vec<ShownValue> {
        let mut values = Vec::new();
        for Entry { author, description, .. } in &self.entries {
            let described = match author {
                Some(partner) => format!("{partner}/{}", description.stream),
                None => description.stream.clone(),
            };
            // Either one can be a pattern, which here stands for the streams that it matches.
            let stream = if filter.matches(&described) {
                described
            } else {
                common_pattern(&described, filter.as_str()).unwrap_or_else(|| filter.to_string())
            };
            let mut tags = description.tags.clone();
            selector.tags.iter().for_each(|(name, value)| tags.insert(name, value));
            let bare = stream.rsplit('/').next().unwrap_or_default();
            let field = description.field.as_deref().unwrap_or(bare);
            if !description.words.is_empty() && selector.matches_field(field) {
                values.push(self.value(&stream, &tags, field));
            }
        }
        values.retain(|value| !value.words.is_empty());
        values
    }

    /// The shown name of a device, if it has one.
    pub(crate) fn shown_name(&self, device: &str) -> Option<&str> {
        self.devices.get(device).map(String::as_str)
    }

    pub(crate) fn device(&self, name: &str) -> String {
        self.shown_name(name).unwrap_or(name).to_owned()
    }

    pub(crate) fn sensor(&self, stream: &str, tags: &Tags) -> String {
        self.sensor_at(stream, tags, &guess::place(self.split(stream), &[]))
    }

    pub(crate) fn value(&self, stream: &str, tags: &Tags, field: &str) -> ShownValue {
        let is_bare = guess::is_bare(stream, field);
        let entries = self.entries_of(stream).filter(|entry| {
            entry.selector.matches_tags(tags) && entry.selector.matches_field(field)
        });
        let all = Vec::from_iter(entries.map(|entry| &entry.description));
        let own = || all.iter().filter(|it| is_bare || it.field.is_some());
        let (name, sent_unit) = guess::split_unit(field);
        let kind_of = |it: &&Description| {
            if it.words.is_empty() { it.kind } else { Some(ValueKind::State) }
        };
        ShownValue {
            sensor: self.sensor_at(stream, tags, &guess::place(self.split(stream), &[field])),
            name: own().find_map(|it| it.name.clone()).unwrap_or_else(|| name.to_owned()),
            unit: self.unit(stream, tags, field).or(sent_unit.map(guess::symbol)),
            field: field.to_owned(),
            is_described: own().any(|it| it.name.is_some() || it.unit.is_some()),
            kind: own().find_map(kind_of),
            words: own().map(|it| &it.words).find(|it| !it.is_empty()).cloned().unwrap_or_default(),
            home: all.iter().find_map(|it| it.home),
            switch: own().find_map(|it| it.switch.clone()),
        }
    }

    pub(super) fn has_units(&self) -> bool {
        self.entries.iter().any(|entry| entry.description.unit.is_some())
    }

    /// The unit of a value, if a description has one.
    pub(super) fn unit(&self, stream: &str, tags: &Tags, field: &str) -> Option<String> {
        let is_bare = guess::is_bare(stream, field);
        let mut entries = self.entries_of(stream).filter(|entry| {
            entry.selector.matches_tags(tags)
                && entry.selector.matches_field(field)
                && (is_bare || entry.description.field.is_some())
        });
        entries.find_map(|entry| entry.description.unit.clone())
    }

    /// The descriptions that can apply to a value of `stream`, the most specific one first.
    pub(crate) fn of_stream(&self, stream: &str) -> impl Iterator<Item = &Description> {
        self.entries_of(stream).map(|entry| &entry.description)
    }

    /// The silence from which its owner calls a sensor overdue; 0 for never.
    pub(crate) fn overdue_after_ms(&self, stream: &str, tags: &Tags) -> Option<u64> {
        self.of_sensor(stream, tags, |it| it.overdue_after_ms)
    }

    /// A property of the sensor with these tags.
    pub(super) fn of_sensor<T>(
        &self,
        stream: &str,
        tags: &Tags,
        property: impl Fn(&Description) -> Option<T>,
    ) -> Option<T> {
        let entries = self.entries_of(stream).filter(|entry| entry.selector.matches_tags(tags));
        entries.map(|entry| &entry.description).find_map(property)
    }

    /// The device of a stream, and the rest of its name.
    pub(crate) fn split<'a>(&self, stream: &'a str) -> (&'a str, &'a str) {
        let slashes = usize::from(self.partner_of(stream).is_some());
        let Some((end, _)) = stream.match_indices('/').nth(slashes) else { return (stream, "") };
        let (device, rest) = stream.split_at(end);
        (device, rest.strip_prefix('/').unwrap_or(rest))
    }

    fn sensor_at(&self, stream: &str, tags: &Tags, place: &[&str]) -> String {
        if let Some(name) = self.of_sensor(stream, tags, |it| it.sensor.clone()) {
            // No partner's name can pose as a sensor of this site.
            return match self.partner_of(stream) {
                Some(partner) => format!("{name} ({partner})"),
                None => name,
            };
        }
        let mut parts = vec![self.device(self.split(stream).0), place.join("/")];
        parts.push(Vec::from_iter(tags.iter().map(|(_, value)| value)).join(" "));
        parts.retain(|part| !part.is_empty());
        parts.join(" · ")
    }

    fn partner_of<'a>(&self, stream: &'a str) -> Option<&'a str> {
        let first = device_of(stream);
        self.partners.contains(first).then_some(first)
    }

    fn entries_of(&self, stream: &str) -> impl Iterator<Item = &Entry> {
        let partner = self.partner_of(stream);
        self.entries.iter().filter(move |entry| match (&entry.author, partner) {
            (None, None) => entry.matches(stream),
            // A pattern for all devices means the own ones.
            (None, Some(partner)) => {
                device_of(&entry.description.stream) == partner && entry.matches(stream)
            }
            (Some(author), Some(partner)) if author == partner => {
                stream.split_once('/').is_some_and(|(_, name)| entry.matches(name))
            }
            (Some(_), _) => false,
        })
    }
}

/// The narrower one of each level of two patterns; `None` if a level has no narrower one.
pub(super) fn common_pattern(one: &str, other: &str) -> Option<String> {
    let covers = |wide: &str, level| wide.parse().is_ok_and(|it: StreamFilter| it.matches(level));
    let mut ones = one.split('/');
    let mut others = other.split('/');
    let mut levels = Vec::new();
    loop {
        match (ones.next(), others.next()) {
            (None, None) => break,
            (Some("#"), level) => break levels.extend(level.into_iter().chain(others)),
            (level, Some("#")) => break levels.extend(level.into_iter().chain(ones)),
            (Some(wide), Some(level)) if covers(wide, level) => levels.push(level),
            (Some(level), Some(wide)) if covers(wide, level) => levels.push(level),
            _ => return None,
        }
    }
    Some(levels.join("/"))
}

impl Entry {
    fn matches(&self, stream: &str) -> bool {
        self.description.stream == stream
            || self.pattern.as_ref().is_some_and(|pattern| pattern.matches(stream))
    }

    /// A name precedes each pattern. Then count the tags, the length of the pattern, and a field.
    fn specificity(&self) -> (bool, usize, usize, bool) {
        let Description { stream, tags, field, .. } = &self.description;
        (self.pattern.is_none(), tags.iter().count(), stream.len(), field.is_some())
    }
}

impl ShownValue {
    /// Names the value among all those of the site.
    pub(crate) fn title(&self) -> String {
        format!("{}: {}", self.sensor, self.name)
    }

    /// A number with its unit, or the word for a state.
    pub(crate) fn text(&self, value: &NamedValue) -> String {
        if self.kind_of(value) == ValueKind::State {
            return self.word(value);
        }
        let digits = match (&value.text, value.value) {
            (_, None) => return value.to_string(),
            (Some(digits), Some(_)) => digits.clone(),
            (None, Some(number)) => guess::without_noise(number).to_string(),
        };
        match self.unit_of(value) {
            Some(unit) => format!("{digits} {unit}"),
            None => digits,
        }
    }

    /// As [`Self::text`], for a limit or a peak.
    pub(crate) fn number(&self, number: f64) -> String {
        self.text(&NamedValue { value: Some(number), ..NamedValue::default() })
    }

    /// The word for a state in any of its spellings, such as `true` or `1`.
    pub(crate) fn state(&self, state: &str) -> String {
        self.word(&NamedValue { text: Some(state.to_owned()), ..NamedValue::default() })
    }

    pub(super) fn kind_of(&self, value: &NamedValue) -> ValueKind {
        match self.kind {
            Some(kind) => kind,
            None if self.unit.is_some() => ValueKind::Number,
            None => guess::kind(&self.field, value),
        }
    }

    pub(super) fn unit_of(&self, value: &NamedValue) -> Option<String> {
        self.unit.clone().or_else(|| value.unit.as_deref().map(guess::symbol))
    }

    fn word(&self, value: &NamedValue) -> String {
        if let Some((_, word)) = self.words.iter().find(|(state, _)| has_state(value, state)) {
            return word.clone();
        }
        let sent = value.to_string();
        let is_flag = self.kind == Some(ValueKind::State) || guess::is_flag(&self.field);
        match sent.as_str() {
            "1" | "true" if is_flag && self.words.is_empty() => "yes".to_owned(),
            "0" | "false" if is_flag && self.words.is_empty() => "no".to_owned(),
            _ => sent,
        }
    }
}
