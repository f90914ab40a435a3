//! Feed of the alarms: passes the new and the newest readings of the reading service to the rules.

use std::collections::BTreeMap;

use weft_api::StreamOrigin;
use weft_gateway::{hosted::QueueHandle, live::LiveQuery};
use weft_registry::DeviceRecord;
use weft_sdk::Error;
use weft_watch::{Event, Finding, Report, SERIES_MAX, Sample, selectors_per_field};

use super::{AlarmStore, definition::Definition};
use crate::{
    readings::{
        self, RowQuery, Scope, StreamSearch,
        follow::{self, Consumer, Followed, Message, Place, Positions},
    },
    site::Site,
    values::{
        self, Descriptions,
        words::{NamedStates, Selected},
    },
};

/// Runs until the future is dropped.
pub(super) async fn follow(site: &Site) -> ! {
    follow::follow(site, &*site.alarms).await
}

impl AlarmStore {
    fn is_from_earlier_run(&self, after: Place) -> bool {
        let first_new = self.queue.get().map_or(0, QueueHandle::first_new_message);
        matches!(after, Place::Local(StreamOrigin::Own, next) if next <= first_new)
    }
}

impl Consumer for AlarmStore {
    fn positions(&self) -> Positions {
        self.state().positions
    }

    fn handle(&self, event: Followed) {
        let mut state = self.state();
        match event {
            Followed::Step { message, after } => {
                if let Some(message) = &message {
                    let stream = message.stream();
                    let decode = || message.decode();
                    match (message, message.origin()) {
                        (Message::Public(_), _) => state.handle_message(stream, None, decode),
                        (_, StreamOrigin::Own) if self.is_from_earlier_run(after) => {
                            state.handle_earlier_message(stream, self.now(), decode)
                        }
                        (_, StreamOrigin::Own) => {
                            state.handle_message(stream, Some(self.now()), decode)
                        }
                        (_, StreamOrigin::Shared) => {
                            state.handle_shared_message(stream, self.now(), decode)
                        }
                    }
                }
                state.positions.advance(after);
                if let Place::Ledger(_) = after {
                    state.health.handle_commit(self.now());
                }
            }
            Followed::Gap { after } => {
                let finding = Finding::Gap { since: state.health.last_commit };
                state.report_to_all(Report { event: Event::Notice, time: self.now(), finding });
                state.positions.advance(after);
            }
            Followed::PrivateFailure(error) => state.health.handle_feed_failure(error.cause()),
        }
    }
}

/// Lets the rules continue at `commit`, if their place belongs to an abandoned history.
pub(crate) async fn rewind(site: &Site, commit: u64) -> Result<(), Error> {
    if !site.alarms.has_rules() {
        return Ok(());
    }
    site.alarms.state().positions.rewind(commit);
    site.alarms.save().await
}

/// The devices that are not removed, and whose streams the rule can match.
pub(super) async fn devices(site: &Site, rule: &Definition) -> Result<Vec<DeviceRecord>, Error> {
    let mut devices = readings::devices(site, &rule.filter()?).await?;
    devices.retain(|device| !device.removed);
    Ok(devices)
}

/// Gives a rule the states for which `named` now stands, because readings lack the shown words.
pub(super) async fn translate_words(
    site: &Site,
    definition: &mut Definition,
    named: &mut NamedStates,
    devices: &[DeviceRecord],
) -> Result<(), Error> {
    let descriptions = Descriptions::of(site);
    if !descriptions.has_any_word(named) {
        return Ok(());
    }
    let filter = definition.filter()?;
    let selector = definition.selector();
    let streams = StreamSearch::new(&filter, devices, Scope::Devices).run(site).await?;
    let mut selected = Vec::new();
    for reading in values::newest::load(site, &streams, SERIES_MAX).await? {
        for value in &reading.values {
            if selector.matches_tags(&reading.tags) && selector.matches_field(&value.name) {
                let shown = descriptions.value(&reading.stream, &reading.tags, &value.name);
                selected.push(Selected::new(shown, Some(value)));
            }
        }
    }
    // A description can precede the first reading, which the rule must not miss.
    let described = descriptions.with_words(&filter, &selector).into_iter();
    named.add_described(&mut selected, described.map(|shown| Selected::new(shown, None)));
    let when = &mut definition.when;
    if when.is.is_empty() {
        named.translate("--is-not", &selected)?;
        when.is_not = named.sent();
    } else {
        named.translate("--is", &selected)?;
        when.is = named.sent();
    }
    definition.check()
}

/// The newest reading of each series of a rule. Each field has at most one sensor more than a rule
/// takes.
pub(super) async fn newest(
    site: &Site,
    definition: &Definition,
    devices: &[DeviceRecord],
) -> Result<Vec<Sample>, Error> {
    let filter = definition.filter()?;
    let streams = StreamSearch::new(&filter, devices, Scope::Devices).run(site).await?;
    let mut all = Vec::new();
    for selector in selectors_per_field(&definition.selector()) {
        let query = RowQuery::from(LiveQuery {
            last: Some(1),
            per_series: true,
            selector: selector.clone(),
            ..LiveQuery::default()
        });
        let mut samples = BTreeMap::new();
        for stream in &streams {
            for row in readings::newest(site, stream, &query).await? {
                let series = row.decoded.series();
                let time = row.decoded.time;
                let sample = Sample::new(&row.stream, time, &series, &selector, &definition.when);
                let Some(mut sample) = sample else { continue };
                sample.arrived = if row.private { Some(site.alarms.now()) } else { None };
                // The rows of a stream come oldest first.
                if samples.len() <= SERIES_MAX || samples.contains_key(&sample.sensor) {
                    samples.insert(sample.sensor.clone(), sample);
                }
            }
        }
        all.extend(samples.into_values());
    }
    Ok(all)
}
