//! Views of the alarms with a limited size: the open ones of the site, and the rules of a device.

use std::collections::BTreeSet;

use serde::Serialize;
use weft_client::host::StreamOrigin;
use weft_sdk::{Tags, site::sales::device_of};
use weft_watch::{OpenAlarm, Rules};

use super::definition::ListedRule;
use crate::site::Site;

/// Open alarms, and rules, of one view. The others are only counted, or left out.
const ALARMS_MAX: usize = 12;
const RULES_MAX: usize = 100;

#[derive(Default, Serialize)]
pub(crate) struct OpenAlarms {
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
struct AlarmWithConditions {
    #[serde(flatten)]
    alarm: OpenAlarm,
    /// `PARTNER/DEVICE` for a shared one.
    device: String,
    when: Rules,
}

/// The range of a series that raises no alarm.
#[derive(Default, Serialize)]
pub(crate) struct Limits {
    min: Option<f64>,
    max: Option<f64>,
}

/// The open alarms of the streams that begin with `prefix`.
pub(crate) fn open_alarms(site: &Site, prefix: &str) -> OpenAlarms {
    let state = site.alarms.state();
    let mut open = OpenAlarms::default();
    for rule in state.rules() {
        for alarm in rule.monitor.open_alarms().filter(|it| it.sensor.stream.starts_with(prefix)) {
            open.count += 1;
            let stream = &alarm.sensor.stream;
            let device = match site.received.copies.device_of(stream) {
                Some(shared) => shared.full_name(),
                None => device_of(stream).to_owned(),
            };
            open.devices.insert(device.clone());
            open.series.insert((stream.clone(), alarm.sensor.tags.clone()));
            if open.first.len() < ALARMS_MAX {
                open.first.push(AlarmWithConditions {
                    alarm,
                    device,
                    when: rule.definition.when.clone(),
                });
            }
        }
    }
    open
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
