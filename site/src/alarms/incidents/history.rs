//! History of incidents: writes their steps to the journal, and gathers each incident from them.
//!
//! Invariant: a step reaches the journal only after `alarms.json` has it, under an id that a repeat
//! keeps. So a kill neither loses nor doubles an incident.

use std::{collections::BTreeMap, time::Duration};

use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::sleep;
use weft_report::journal::INCIDENT;
use weft_sdk::Error;
use weft_site_api::{credentials::LoginRole, sales::device_of};
use weft_watch::incidents::{Acknowledgement, Action, Evidence, Facts, Record};

use super::{
    IncidentQuery,
    lookup::{Lookup, ReadingRef},
};
use crate::{
    alarms::state::State,
    journal::{self, Entry, JournalQuery},
    site::Site,
};

/// Number of steps in one write, and of entries in one read.
const BATCH: usize = 250;

const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// Pause between two looks at a clock in doubt.
const DOUBT_PAUSE: Duration = Duration::from_millis(250);

/// Failures in a row after which a step is written without its reading.
const FAILURES_MAX: u32 = 12;

/// The member `new` of an entry in the journal.
#[derive(Serialize, Deserialize)]
struct Step {
    /// Orders the steps, whatever the clock did.
    step: u64,
    #[serde(flatten)]
    facts: Facts,
    #[serde(flatten)]
    readings: Readings,
}

/// The readings to which a step points.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Readings {
    /// A reading of the sensor, which has its tags.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) reading: Option<ReadingRef>,
    /// The reading with the peak or the state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) peak: Option<ReadingRef>,
}

/// All that the steps of one incident say.
#[derive(Default)]
pub(super) struct Gathered {
    pub(super) facts: Facts,
    pub(super) is_open: bool,
    /// From the state, if that has the newest step.
    pub(super) evidence: Option<Evidence>,
    /// From the journal: those of the newest step, and the reading of the first one.
    pub(super) readings: Readings,
    pub(super) first_reading: Option<ReadingRef>,
    /// By step.
    pub(super) acknowledgements: BTreeMap<u64, Acknowledgement>,
    /// The step that has supplied `facts`.
    step: u64,
    is_complete: bool,
}

/// The incidents that a query can select, from steps in any order.
struct Gathering<'a> {
    query: &'a IncidentQuery,
    /// The state was read before later incidents began, so they would seem to have ended.
    last_id: u64,
    incidents: BTreeMap<u64, Gathered>,
}

/// Runs until the future is dropped.
pub(in crate::alarms) async fn write(site: &Site) -> ! {
    let mut stored = site.alarms.stored_records.subscribe();
    let mut failures = 0;
    await_certain_time(site).await;
    loop {
        let last = *stored.borrow_and_update();
        let records = {
            let state = site.alarms.state();
            let stored = state.log.waiting().take_while(|record| record.number <= last);
            Vec::from_iter(stored.take(BATCH).cloned())
        };
        let is_idle = records.is_empty() && site.alarms.state().unsent.is_empty();
        if is_idle {
            // The site keeps the sender, so the wait does not fail.
            let _ = stored.changed().await;
        } else if let Err(error) = write_batch(site, &records, failures).await {
            if failures == 0 {
                tracing::warn!(%error, "incidents do not reach the journal; retrying");
            }
            failures = failures.saturating_add(1);
            sleep(RETRY_PAUSE).await;
        } else {
            failures = 0;
        }
    }
}

/// Keeps the steps in the state while their times are in doubt, because no correction reaches the
/// journal. A doubt only begins at a start.
async fn await_certain_time(site: &Site) {
    let alarms = &site.alarms;
    let mut doubted_shift_ms = None;
    let queue = loop {
        if let Some(queue) = alarms.queue.get() {
            // Asked last, so that the values before it are those of the clock in doubt.
            let now = alarms.now();
            let shift_ms = queue.clock_shift_ms();
            if !queue.is_time_in_doubt() {
                break queue;
            }
            doubted_shift_ms = Some(shift_ms);
            alarms.state().follow_doubt(now, true);
        }
        sleep(DOUBT_PAUSE).await;
    };
    let now = alarms.now();
    // A step finds its reading by the millisecond, so both must move by exactly the same time.
    if let Some(before_ms) = doubted_shift_ms {
        let step_ms = queue.clock_shift_ms().saturating_sub(before_ms);
        alarms.state().follow_doubt(now.saturating_sub_signed(step_ms), true);
    }
    alarms.state().follow_doubt(now, false);
    // A repeat after a kill must have the same times, or the journal would take it as a new entry.
    while alarms.save().await.is_err() {
        sleep(RETRY_PAUSE).await;
    }
}

/// Writes the waiting entries that are no steps. After an error, [`write()`] keeps trying.
pub(in crate::alarms) async fn write_unsent(site: &Site) -> Result<(), Error> {
    write_batch(site, &[], 0).await
}

/// The newest `count` incidents that `query` selects, the newest first.
pub(super) async fn gather(
    site: &Site,
    query: &IncidentQuery,
    count: usize,
) -> Result<Vec<Gathered>, Error> {
    // The state first, because a step moves from there to the journal.
    let mut gathering = Gathering::begin(query, &site.alarms.state());
    let mut page = JournalQuery {
        since: query.since,
        device: query.device.clone().filter(|device| !device.contains('/')),
        kinds: vec![INCIDENT.to_owned()],
        limit: BATCH,
        ..JournalQuery::default()
    };
    let mut is_done = count == 0 || gathering.has_all_open();
    while !is_done {
        let read = journal::read(site, &page, LoginRole::Viewer).await?;
        read.entries.into_iter().for_each(|listed| gathering.add_entry(listed.entry));
        page.until = read.next;
        is_done = read.next.is_none() || gathering.has_all_open() || gathering.has_newest(count);
    }
    Ok(gathering.finish(count))
}

async fn write_batch(site: &Site, records: &[Record], failures: u32) -> Result<(), Error> {
    let mut lookup = Lookup::new(site);
    let mut entries = Vec::new();
    for record in records {
        let readings = match &record.evidence {
            Some(evidence) => lookup.locate(&record.facts, evidence).await,
            None => Ok(Readings::default()),
        };
        let readings =
            if failures < FAILURES_MAX { readings? } else { readings.unwrap_or_default() };
        let stream = record.facts.stream.as_deref();
        let own = stream.filter(|stream| site.received.copies.device_of(stream).is_none());
        let device = own.map(|stream| device_of(stream).to_owned());
        entries.push(Entry { device, ..entry_of(record, readings) });
    }
    let _turn = site.alarms.hold_history().await;
    let unsent = site.alarms.state().unsent.clone();
    let count = unsent.len();
    entries.extend(unsent);
    journal::write(site, entries).await?;
    site.alarms.state().unsent.drain(..count);
    site.alarms.state().log.confirm(records.last().map_or(0, |record| record.number));
    site.alarms.save().await
}

fn entry_of(record: &Record, readings: Readings) -> Entry {
    let Record { number, time, action, facts, acknowledgement, .. } = record;
    Entry {
        id: format!("incident-{}-{number}", facts.incident),
        time: *time,
        by: acknowledgement.as_ref().map(|it| it.by.clone()),
        kind: INCIDENT.to_owned(),
        action: action.name().to_owned(),
        subject: facts.rule.clone().unwrap_or("site".to_owned()),
        new: Some(json!(Step { step: *number, facts: facts.clone(), readings })),
        note: acknowledgement.as_ref().and_then(|it| it.note.clone()),
        ..Entry::default()
    }
}

impl<'a> Gathering<'a> {
    fn begin(query: &'a IncidentQuery, state: &State) -> Self {
        let mut gathering =
            Self { query, last_id: state.log.last_id(), incidents: BTreeMap::new() };
        for open in state.open_incidents().filter(|open| query.admits(&open.incident.facts)) {
            let facts = open.incident.facts.clone();
            let evidence = open.evidence();
            let gathered =
                Gathered { facts, is_open: true, evidence, step: u64::MAX, ..Gathered::default() };
            gathering.incidents.insert(gathered.facts.incident, gathered);
        }
        for record in state.log.waiting() {
            let step = Step {
                step: record.number,
                facts: record.facts.clone(),
                readings: Readings::default(),
            };
            let acknowledgement = record.acknowledgement.clone();
            gathering.add(record.action, step, acknowledgement, record.evidence.as_ref());
        }
        gathering
    }

    fn add_entry(&mut self, entry: Entry) {
        let Entry { time, by, action, new, note, .. } = entry;
        let Ok(action) = serde_json::from_value(action.into()) else { return };
        let Some(Ok(step)) = new.map(serde_json::from_value) else { return };
        self.add(action, step, by.map(|by| Acknowledgement { time, by, note }), None);
    }

    fn add(
        &mut self,
        action: Action,
        Step { step, facts, readings }: Step,
        acknowledgement: Option<Acknowledgement>,
        evidence: Option<&Evidence>,
    ) {
        let id = facts.incident;
        let is_unwanted = self.query.open == Some(true) && !self.incidents.contains_key(&id);
        if is_unwanted || id > self.last_id || !self.query.admits(&facts) {
            return;
        }
        let gathered = self.incidents.entry(id).or_default();
        if let Some(acknowledgement) = acknowledgement {
            gathered.acknowledgements.insert(step, acknowledgement);
            if gathered.step == 0 {
                gathered.facts = facts;
            }
            return;
        }
        if action == Action::Opened {
            gathered.is_complete = true;
            gathered.first_reading = gathered.first_reading.or(readings.reading);
        }
        if step > gathered.step {
            gathered.step = step;
            gathered.facts = facts;
            gathered.readings = readings;
            gathered.evidence = evidence.cloned();
        }
    }

    /// Whether the query is for open incidents, and no older entry can belong to one.
    fn has_all_open(&self) -> bool {
        self.query.open == Some(true) && self.incidents.values().all(|it| it.is_complete)
    }

    /// Whether older entries cannot change the newest `count` incidents.
    fn has_newest(&self, count: usize) -> bool {
        let complete = self.incidents.values().filter(|it| it.is_complete);
        complete.filter(|it| self.query.selects(it)).count() >= count
    }

    fn finish(self, count: usize) -> Vec<Gathered> {
        let newest_first = self.incidents.into_values().rev();
        newest_first.filter(|it| self.query.selects(it)).take(count).collect()
    }
}

impl IncidentQuery {
    /// The part of the selection that each step of an incident decides alike.
    fn admits(&self, facts: &Facts) -> bool {
        let id = facts.incident;
        let is_of = |device: &String| {
            let rest = facts.stream.as_ref().and_then(|stream| stream.strip_prefix(device));
            rest.is_some_and(|rest| rest.starts_with('/'))
        };
        self.ids.as_ref().is_none_or(|ids| ids.contains(&id))
            && self.before.is_none_or(|before| id < before)
            // An id is the time of its alarm.
            && self.since.is_none_or(|since| id >= since)
            && self.device.as_ref().is_none_or(is_of)
            && (self.rule.is_none() || self.rule == facts.rule)
    }

    fn selects(&self, incident: &Gathered) -> bool {
        let has = |search: &String| {
            let search = search.to_lowercase();
            let Facts { rule, stream, field, text, .. } = &incident.facts;
            let statements = incident.acknowledgements.values();
            let mut texts = [rule, stream, field, text]
                .into_iter()
                .flatten()
                .chain(statements.flat_map(|it| it.note.iter().chain([&it.by])));
            texts.any(|text| text.to_lowercase().contains(&search))
        };
        self.open.is_none_or(|is_open| is_open == incident.is_open)
            && self.search.as_ref().is_none_or(has)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use weft_watch::incidents::Ending;

    use super::*;

    fn record(number: u64, incident: u64, action: Action) -> Record {
        let stream = Some("freezer/t".to_owned());
        let mut facts = Facts { incident, stream, start: incident, ..Facts::default() };
        if action == Action::Closed {
            facts.end = Some(number);
            facts.ending = Some(Ending::Recovered);
        }
        let note = Some(format!("Note {number}"));
        let statement = Acknowledgement { time: number, by: "night".to_owned(), note };
        let acknowledgement = (action == Action::Acknowledged).then_some(statement);
        Record { number, time: number, action, facts, evidence: None, acknowledgement }
    }

    fn records() -> Vec<Record> {
        use Action::{Acknowledged, Closed, Opened, Repeated};
        let steps = [
            (10, Opened),
            (10, Repeated),
            (20, Opened),
            (10, Acknowledged),
            (20, Closed),
            (10, Closed),
            (10, Acknowledged),
        ];
        (1..).zip(steps).map(|(number, (id, action))| record(number, id, action)).collect()
    }

    fn gathered(query: &IncidentQuery, records: &[Record]) -> Vec<(u64, Option<u64>, usize)> {
        let mut gathering = Gathering { query, last_id: 20, incidents: BTreeMap::new() };
        records.iter().for_each(|it| gathering.add_entry(entry_of(it, Readings::default())));
        let found = gathering.finish(9).into_iter();
        found.map(|it| (it.facts.incident, it.facts.end, it.acknowledgements.len())).collect()
    }

    proptest! {
        #[test]
        fn order_and_repeats_of_entries_change_no_incident(
            shuffled in Just([records(), records()].concat()).prop_shuffle(),
        ) {
            let all = gathered(&IncidentQuery::default(), &shuffled);
            prop_assert_eq!(all, [(20, Some(5), 0), (10, Some(6), 2)]);
        }
    }

    #[test]
    fn a_query_selects_by_note_device_and_page() {
        for (query, expected) in [
            (json!({ "search": "NOTE 7" }), &[10][..]),
            (json!({ "device": "freezer" }), &[20, 10]),
            (json!({ "device": "freeze" }), &[]),
            (json!({ "before": 20 }), &[10]),
            (json!({ "since": 11 }), &[20]),
            (json!({ "open": true }), &[]),
        ] {
            let found = gathered(&serde_json::from_value(query.clone()).unwrap(), &records());
            assert_eq!(Vec::from_iter(found.iter().map(|it| it.0)), expected, "{query}");
        }
    }
}
