//! Preview of a capture: asks the gateway which events of the files are new, known or withdrawn.
//!
//! Invariant: after `capture --withdraw`, the same rows are new events again. An event that was
//! withdrawn in another way stays withdrawn.

use std::collections::BTreeSet;

use serde_json::json;
use weft_api::{EpcisClient, EventPreview, EventState};
use weft_trace::{Record, derived_id, format_time};

use super::company::{self, requests};
use crate::{
    failure::{Exit, Failure},
    output::Output,
    print::trace::{counted, section},
    time::now_ms,
};

/// The reason in the declarations of `capture --withdraw`.
pub(super) const CAPTURE_WITHDRAWN: &str = "urn:weft:reason:capture_withdrawn";

/// Number of events that the text lists. The JSON has all.
const LISTED_MAX: usize = 50;
/// Most withdrawals of one row as part of its capture. A row with more is refused.
const WITHDRAWALS_MAX: usize = 100;

/// The answer of the gateway for the records of a capture.
pub(super) struct Preview {
    /// The state of each record; `None` for master data.
    pub(super) states: Vec<Option<EventPreview>>,
    /// The ids that events of a withdrawn capture got.
    pub(super) renewed: BTreeSet<String>,
}

impl Preview {
    /// Gives each event of a withdrawn capture its next id.
    pub(super) async fn ask(client: &EpcisClient, records: &mut [Record]) -> Result<Self, Failure> {
        let mut states = vec![None; records.len()];
        let mut ids = BTreeSet::new();
        let mut open = Vec::from_iter(records.iter_mut().zip(&mut states));
        open.retain(|(record, _)| record.event().is_some());
        for _ in 0..=WITHDRAWALS_MAX {
            let events = Vec::from_iter(open.iter().map(|(record, _)| Record::clone(record)));
            let answers = states_of(client, &events).await?;
            let mut renewed = Vec::new();
            for ((record, state), answer) in open.into_iter().zip(answers) {
                if answer.reason.as_deref() == Some(CAPTURE_WITHDRAWN) {
                    let id = derived_id(format!("{} again", answer.id).as_bytes());
                    *record = record.with_id(&id).map_err(Failure::usage)?;
                    ids.insert(id);
                    renewed.push((record, state));
                } else {
                    *state = Some(answer);
                }
            }
            if renewed.is_empty() {
                return Ok(Self { states, renewed: ids });
            }
            open = renewed;
        }
        Err(Failure::new(Exit::Refused, format!("an event was withdrawn {WITHDRAWALS_MAX} times"))
            .next("change one of its values"))
    }

    /// The records in one of `states`, with their stored ids.
    pub(super) fn select<'a>(
        &'a self,
        records: &'a [Record],
        states: &'a [EventState],
    ) -> impl Iterator<Item = (&'a Record, &'a EventPreview)> {
        let events = records
            .iter()
            .zip(&self.states)
            .filter_map(|(one, state)| Some((one, state.as_ref()?)));
        events.filter(|(_, preview)| states.contains(&preview.state))
    }

    pub(super) fn count(&self, state: EventState) -> usize {
        self.states.iter().flatten().filter(|preview| preview.state == state).count()
    }

    /// Shows the events that a capture would store, or that a withdrawal would withdraw.
    pub(super) fn show(
        &self,
        company: &str,
        records: &[Record],
        is_withdrawal: bool,
        output: Output,
    ) -> Result<(), Failure> {
        use EventState::{Conflict, Known, New, Withdrawn};
        let events =
            self.select(records, &[New, Known, Withdrawn, Conflict]).map(|(record, one)| {
                let event = record.event().map(|event| event.json());
                json!({ "id": one.id, "state": one.state, "event": event })
            });
        let [new, known, withdrawn] = [New, Known, Withdrawn].map(|state| self.count(state));
        let value = json!({
            "company": company, "new": new, "known": known, "withdrawn": withdrawn,
            "preview": Vec::from_iter(events),
        });
        output.show(&value, || {
            let (title, state) = if is_withdrawal { ("withdraw", [Known]) } else { ("new", [New]) };
            let mut lines = self.select(records, &state).filter_map(|(record, _)| {
                let event = record.event()?;
                Some(format!("{}  {}", format_time(event.time()), event.summary()))
            });
            let mut listed = Vec::from_iter(lines.by_ref().take(LISTED_MAX));
            listed.extend(
                Some(lines.count()).filter(|more| *more > 0).map(|more| format!("and {more} more")),
            );
            let events = counted(new + known + withdrawn, "event", "events");
            section(title, listed)
                + &format!(
                    "preview   {events} of {company}: {new} new, {known} known, {withdrawn} \
                     withdrawn; nothing has changed"
                )
        })
    }
}

async fn states_of(client: &EpcisClient, events: &[Record]) -> Result<Vec<EventPreview>, Failure> {
    let mut states = Vec::new();
    for request in requests(events) {
        let document = weft_trace::document(request, now_ms().cast_signed());
        let answer = company::patiently(async || client.preview(&document).await).await;
        states.extend(answer.map_err(company::failure)?);
    }
    if states.len() != events.len() {
        let cause = format!("the gateway previewed {} of {} events", states.len(), events.len());
        return Err(Failure::failed(cause).next("check the address of the company"));
    }
    Ok(states)
}
