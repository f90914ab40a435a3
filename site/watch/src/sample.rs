//! Sample: the part of a reading that one set of rules examines.

use weft_formats::{
    Decoded, NamedValue,
    series::{ProbeReading, Selector, SeriesValues, Tags},
};

use crate::{report::Sensor, rules::Rules};

#[derive(Clone, Debug)]
pub struct Sample {
    pub sensor: Sensor,
    pub time: u64,
    /// The selected values that the rules can use, by field.
    pub(crate) values: Vec<(String, NamedValue)>,
    /// The fields of the reading that the user has named.
    pub(crate) named: Vec<NamedField>,
    /// Whether the reading shows that the sensor works. Errors in place of values do not.
    pub(crate) is_usable: bool,
    /// The time of this machine, for a reading that did not come through the ledger.
    pub arrived: Option<u64>,
    /// The last time before a restart, for a reading that was stored by then.
    pub stored_by: Option<u64>,
    /// The tags that the reading would have if its `id` were known to name a probe.
    pub(crate) probe: Option<Tags>,
    /// Its evidence on whether the `id` does so.
    pub(crate) evidence: Option<Box<ProbeReading>>,
}

#[derive(Clone, Debug)]
pub(crate) struct NamedField {
    /// As the user wrote it. The full name can lose its unit together with the value.
    pub(crate) name: String,
    pub(crate) is_usable: bool,
}

impl Sample {
    /// `None` if `selector` selects no series of the reading.
    pub fn new(
        stream: &str,
        time: u64,
        series: &SeriesValues<'_>,
        selector: &Selector,
        rules: &Rules,
    ) -> Option<Self> {
        if !selector.matches_tags(&series.tags) {
            return None;
        }
        let has_names = !selector.fields.is_empty();
        let probe = series.probe_tags();
        // A limit is not meant for the id beside a measured number, unless the rule names it.
        let is_id = |name: &str| probe.as_ref().is_some_and(|tags| tags.get(name).is_some());
        let skips_id = !has_names
            && !rules.has_states()
            && series.fields.iter().any(|it| it.value.value.is_some() && !is_id(&it.name));
        let selected = series.fields.iter().filter(|field| {
            selector.matches_field(&field.name) && !(skips_id && is_id(&field.name))
        });
        let usable = selected.clone().filter(|field| rules.accepts(field.value));
        let values = Vec::from_iter(usable.map(|field| (field.name.clone(), field.value.clone())));
        let mut named = Vec::new();
        for name in &selector.fields {
            let single = Selector::new(Tags::default(), vec![name.clone()]);
            if selected.clone().any(|field| single.matches_field(&field.name)) {
                let is_usable = values.iter().any(|(field, _)| single.matches_field(field));
                named.push(NamedField { name: name.clone(), is_usable });
            }
        }
        if has_names && named.is_empty() {
            return None;
        }
        let needs_value = has_names || rules.checks() > 0;
        let is_usable = !needs_value || !values.is_empty();
        let sensor = Sensor { stream: stream.to_owned(), tags: series.tags.clone() };
        Some(Self {
            sensor,
            time,
            values,
            named,
            is_usable,
            arrived: None,
            stored_by: None,
            probe,
            evidence: None,
        })
    }

    /// Lets a monitor search the arriving `reading` of this sample for probes.
    #[must_use]
    pub fn with_evidence(mut self, reading: &Decoded) -> Self {
        if self.probe.is_some() {
            self.evidence = ProbeReading::of(reading).map(Box::new);
        }
        self
    }

    /// Whether the reading has the field that the user has named `name`.
    pub fn has_field(&self, name: &str) -> bool {
        self.named.iter().any(|field| field.name == name)
    }
}

/// One selector per named field, because the newest reading of a sensor can lack some of them.
pub fn selectors_per_field(selector: &Selector) -> Vec<Selector> {
    if selector.fields.is_empty() {
        return vec![selector.clone()];
    }
    let single = |field: &String| Selector::new(selector.tags.clone(), vec![field.clone()]);
    selector.fields.iter().map(single).collect()
}
