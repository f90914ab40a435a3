//! Views of the alarms with a limited size: the open ones of the site, and the rules of a device.

use std::collections::BTreeSet;

use serde::Serialize;
use weft_api::StreamOrigin;
use weft_sdk::Tags;
use weft_site_api::sales::device_of;
use weft_watch::{AlarmCause, OpenAlarm, Rules, Sensor};

use super::definition::{ListedAlarm, ListedRule};
use crate::{site::Site, values::Descriptions};

/// Open alarms, and rules, of one view. The others are only counted, or left out.
const ALARMS_MAX: usize = 12;
const RULES_MAX: usize = 100;

#[derive(Default, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct OpenAlarms {
    /// At most 12, the most urgent first.
    first: Vec<AlarmWithConditions>,
    count: usize,
    /// The devices of all open alarms.
    #[serde(skip)]
    pub(crate) devices: BTreeSet<String>,
    /// Their streams and tags.
    #[serde(skip)]
    pub(crate) series: BTreeSet<(String, Tags)>,
}

#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct AlarmWithConditions {
    #[serde(flatten)]
    listed: ListedAlarm,
    /// `PARTNER/DEVICE` for a shared one.
    device: String,
    when: Rules,
    /// The sensor and its value by their shown names, and the cause in words.
    title: String,
    text: String,
    /// Whether the value is good again, but not for long enough yet.
    recovering: bool,
}

/// The range of a series that raises no alarm.
#[derive(Default, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct Limits {
    min: Option<f64>,
    max: Option<f64>,
}

/// The open alarms of the streams that begin with `prefix`, the most urgent ones first.
pub(crate) fn open_alarms(site: &Site, prefix: &str) -> OpenAlarms {
    let mut all = Vec::new();
    for rule in site.alarms.state().rules() {
        for listed in rule.open_alarms().filter(|it| it.alarm.sensor.stream.starts_with(prefix)) {
            let stream = &listed.alarm.sensor.stream;
            let device = match site.received.copies.device_of(stream) {
                Some(shared) => shared.full_name(),
                None => device_of(stream).to_owned(),
            };
            all.push(AlarmWithConditions {
                recovering: rule.monitor.is_recovering(&listed.alarm),
                listed,
                device,
                when: rule.definition.when.clone(),
                title: String::new(),
                text: String::new(),
            });
        }
    }
    let count = all.len();
    let devices = all.iter().map(|it| it.device.clone()).collect();
    let sensors = all.iter().map(|it| &it.listed.alarm.sensor);
    let series = sensors.map(|it| (it.stream.clone(), it.tags.clone())).collect();
    all.sort_by_key(|it| {
        (it.listed.acknowledged_by.is_some(), it.listed.alarm.cause == AlarmCause::Silence)
    });
    all.truncate(ALARMS_MAX);
    if count > 0 {
        let descriptions = Descriptions::of(site);
        all.iter_mut().for_each(|alarm| alarm.describe(&descriptions));
    }
    OpenAlarms { first: all, count, devices, series }
}

impl AlarmWithConditions {
    fn describe(&mut self, descriptions: &Descriptions) {
        let OpenAlarm { sensor: Sensor { stream, tags }, field, cause } = &self.listed.alarm;
        let value = descriptions.value(stream, tags, field.as_deref().unwrap_or_default());
        self.title =
            if field.is_some() { value.title() } else { descriptions.sensor(stream, tags) };
        let words = |states: &[String]| Vec::from_iter(states.iter().map(|it| value.state(it)));
        self.text = match (*cause, &self.when) {
            (AlarmCause::Above, Rules { above: Some(limit), .. })
            | (AlarmCause::Below, Rules { below: Some(limit), .. }) => {
                format!("{cause} {}", value.number(*limit))
            }
            (AlarmCause::State, Rules { is, .. }) if !is.is_empty() => words(is).join(" or "),
            (AlarmCause::State, Rules { is_not, .. }) => {
                format!("not {}", words(is_not).join(" or "))
            }
            (AlarmCause::Clock, _) => "on a wrong clock".to_owned(),
            _ => "silent".to_owned(),
        };
    }
}

/// The rules that name the device of `prefix`, or match one of its `streams`. Each one counts only
/// the open alarms of that device.
pub(crate) fn rules_of(site: &Site, prefix: &str, streams: &[&str]) -> Vec<ListedRule> {
    let is_shared = site.received.copies.device_of(prefix).is_some();
    let state = site.alarms.state();
    let matching = state.rules().iter().filter(|rule| {
        let rule = &rule.definition;
        if is_shared && !StreamOrigin::Shared.is_selectable_by(&rule.stream, prefix) {
            return false;
        }
        rule.stream.starts_with(prefix)
            || rule.filter().is_ok_and(|filter| {
                filter.has_wildcard() && streams.iter().any(|stream| filter.matches(stream))
            })
    });
    let listed = matching.take(RULES_MAX).map(|rule| {
        let own = rule.monitor.open_alarms().filter(|it| it.sensor.stream.starts_with(prefix));
        ListedRule { open: Vec::new(), open_count: own.count(), ..state.listed(rule) }
    });
    listed.collect()
}

/// The narrowest limits that `rules` set for one series.
pub(crate) fn limits_of(rules: &[ListedRule], stream: &str, tags: &Tags, field: &str) -> Limits {
    let mut limits = Limits::default();
    for ListedRule { rule, .. } in rules {
        let selector = rule.selector();
        if selector.matches_field(field)
            && selector.matches_tags(tags)
            && rule.filter().is_ok_and(|filter| filter.matches(stream))
        {
            limits.min = limits.min.into_iter().chain(rule.when.below).reduce(f64::max);
            limits.max = limits.max.into_iter().chain(rule.when.above).reduce(f64::min);
        }
    }
    limits
}
