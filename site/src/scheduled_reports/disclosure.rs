//! Disclosure: decides whether the proof of a report may leave the site in an e-mail.
//!
//! Invariant: an e-mail has readings only of the sensors that are values of its schedule. A proof
//! cannot leave out a reading, so a report whose proof has another sensor goes without it.

use weft_api::content::foreign;
use weft_report::{Report, log::Log};
use weft_sdk::Tags;

use super::{
    coverage::Match,
    state::{BoundValue, Delivery, Schedule},
};

impl Schedule {
    /// Examines the proof itself, because no search finds a sensor that the selection rules out.
    pub(super) fn may_send_proof(&self, bound: &BoundValue, report: &Report) -> bool {
        // The values have the tags that the stored readings have.
        let log = Log { declares_probes: false, ..report.log().clone() };
        log.rows().all(|row| {
            let series = row.decoded.series();
            let has_number = series.fields.iter().any(|field| field.value.value.is_some());
            // A probe has also sent readings before its id became a tag.
            self.may_send(bound, &series.tags, has_number)
                || series.probe_tags().is_some_and(|tags| self.may_send(bound, &tags, has_number))
        })
    }

    /// Tells the owner of a stream that has one of `sensors` beside its values.
    pub(super) fn note_on_proofs(&self, sensors: &[Match]) -> Option<String> {
        if !self.sends_mail() {
            return None;
        }
        let has_other = |bound: &&BoundValue| {
            let mut own = sensors.iter().filter(|it| it.stream == bound.value.stream);
            own.any(|it| !self.may_send(bound, &it.tags, !it.numbers.is_empty()))
        };
        let stream = foreign::name(&self.values.iter().find(has_other)?.value.stream);
        Some(format!(
            "note: e-mails have the reports of {stream} without their proof, because that would \
             reveal other sensors of the stream"
        ))
    }

    /// Makes the periods due again whose proofs have waited for a sensor that is now included.
    pub(super) fn repeat_unproved(&mut self) {
        let has = |all: &[BoundValue], stream: &str| all.iter().any(|it| it.value.stream == stream);
        let Self { values, left_out, excluded, deliveries, .. } = self;
        for Delivery { progress, .. } in deliveries {
            progress.unproved.retain(|stream, _| has(values, stream) && !has(excluded, stream));
            let settled = progress.unproved.iter().filter(|(stream, _)| !has(left_out, stream));
            if let Some(start) = settled.map(|(_, start)| *start).min() {
                progress.rewind(start);
            }
        }
    }

    /// Whether a reading with `tags` in the stream of `bound` may be mailed.
    fn may_send(&self, bound: &BoundValue, tags: &Tags, has_number: bool) -> bool {
        let is_its = |it: &BoundValue| it.is_of(bound.device.as_deref(), &bound.value.stream, tags);
        // A message such as `offline` is of the stream itself, and could never become a value.
        let is_status = tags.is_empty() && !has_number;
        (is_status || self.values.iter().any(is_its))
            && !self.left_out.iter().chain(&self.excluded).any(is_its)
    }
}
