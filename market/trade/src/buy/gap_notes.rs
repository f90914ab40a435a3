//! Notes about gaps: states missing chunks as times, with their likely cause, once per run.

use std::{ops::Range, sync::Arc, time::Duration};

use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};
use tokio::time::timeout;
use weft_core::{market::objects::Listing, time::Time};
use weft_market::purchase::{ChunkSet, Gap, GapCause, Held, Omission, measured_times};
use weft_sealed::dial::Dial;
use weft_text::{Notes, format::date};

use super::{bought_file::BoughtFile, driver::locate_gap};

/// Time for the seller's answers about one gap. A seller waits longer for the next payment.
const LOCATE_TIME: Duration = Duration::from_secs(10);

/// The text of a note, and the field of its JSON form.
pub(super) struct GapNote {
    pub(super) text: String,
    pub(super) field: (&'static str, Value),
}

/// Words the gaps of one purchase. Clones share the reported chunks.
#[derive(Clone)]
pub(super) struct GapNotes {
    dial: Arc<dyn Dial>,
    /// The start of a subscription.
    since: Option<Time>,
    reported: Arc<Mutex<ChunkSet>>,
}

impl GapNotes {
    pub(super) fn new(dial: Arc<dyn Dial>, since: Option<Time>) -> Self {
        Self { dial, since, reported: Arc::default() }
    }

    /// The notes for those of `chunks` that have had none. `seller` is `None` for an offer that has
    /// ended. `cause` applies unless the seller's answers show another one. Cancel safe.
    pub(super) async fn describe(
        &self,
        seller: Option<&Listing>,
        file: Option<&BoughtFile>,
        chunks: Range<u64>,
        cause: &str,
    ) -> Vec<GapNote> {
        let parts = self.reported().absent(chunks.clone());
        let mut notes = Vec::new();
        for part in parts {
            for mut gap in self.locate(seller, part).await {
                if let (None, Some(file)) = (gap.since, file) {
                    gap.since = last_time_before(file, &gap);
                }
                notes.push(GapNote::of(&gap, cause));
            }
        }
        self.reported().insert(chunks);
        notes
    }

    /// The notes for the chunks that a purchase of `listing` passes at its start.
    pub(super) async fn describe_omissions(
        &self,
        listing: &Listing,
        file: &BoughtFile,
        held: &Held,
        first: u64,
    ) -> Vec<GapNote> {
        let mut notes = Vec::new();
        for omission in held.omissions(first) {
            let Omission { chunks, cause } = omission.clone();
            if !omission.is_gap() {
                let field = ("code", json!("not_compared"));
                notes.push(GapNote { text: format!("note: {omission}"), field });
            } else if held.can_locate(&omission) {
                let cause = cause.to_string();
                notes.extend(self.describe(Some(listing), Some(file), chunks, &cause).await);
            } else {
                notes.push(GapNote::of(&Gap::unplaced(chunks), &cause.to_string()));
            }
        }
        notes
    }

    /// A gap is reported in each case, if need be without its times.
    async fn locate(&self, seller: Option<&Listing>, chunks: Range<u64>) -> Vec<Gap> {
        if let Some(listing) = seller {
            let search = Box::pin(locate_gap(chunks.clone(), self.since, listing, &*self.dial));
            if let Ok(Some(gaps)) = timeout(LOCATE_TIME, search).await {
                return gaps;
            }
        }
        vec![Gap::unplaced(chunks)]
    }

    fn reported(&self) -> MutexGuard<'_, ChunkSet> {
        self.reported.lock()
    }
}

impl GapNote {
    /// `cause` applies to a gap without one.
    pub(super) fn of(gap: &Gap, cause: &str) -> Self {
        let first = gap.chunks.start;
        let last = gap.chunks.end.saturating_sub(1);
        let cause = gap.cause.map_or_else(|| cause.to_owned(), |cause| cause.to_string());
        let mut value = json!({ "first": first, "last": last });
        for (name, time) in [("since", gap.since), ("until", gap.until)] {
            if let (Some(time), Some(fields)) = (time, value.as_object_mut()) {
                fields.insert(name.to_owned(), time.as_millis().into());
            }
        }
        let subject = match [gap.since, gap.until].map(|time| time.map(|it| date(it.as_millis()))) {
            [Some(since), Some(until)] if since == until => format!("readings of {since}"),
            [Some(since), Some(until)] => format!("readings between {since} and {until}"),
            [Some(since), None] => format!("readings after {since}"),
            [None, Some(until)] => format!("readings before {until}"),
            [None, None] => format!("chunks {first} to {last}"),
        };
        if gap.cause == Some(GapCause::BeforeStart) {
            let text = format!("note: {subject} are not bought: {cause}");
            return Self { text, field: ("code", json!("before_start")) };
        }
        Self { text: format!("gap: {subject} are missing: {cause}"), field: ("gap", value) }
    }

    pub(super) fn report(self, notes: Notes) {
        notes.note_with(&self.text, &[self.field]);
    }
}

/// Reports missing `chunks`. The JSON form of the note has their first and last number.
pub fn report_gap(notes: Notes, chunks: &Range<u64>, cause: &str) {
    GapNote::of(&Gap::unplaced(chunks.clone()), cause).report(notes);
}

/// The time of the last bought reading before `gap`, for a seller that no longer has that reading.
fn last_time_before(file: &BoughtFile, gap: &Gap) -> Option<Time> {
    let mut previous = None;
    let read = file.read(|chunk| {
        let is_nearer = previous.as_ref().is_none_or(|(sequence, _)| *sequence < chunk.sequence);
        if chunk.sequence < gap.chunks.start && is_nearer {
            previous = Some((chunk.sequence, chunk.readings));
        }
        Ok(())
    });
    let (_, readings) = read.ok().and(previous)?;
    let time = *measured_times(&readings)?.end();
    gap.until.is_none_or(|until| time <= until).then_some(time)
}
