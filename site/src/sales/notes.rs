//! Notes of the seller: a site has no terminal, so they reach the owner through its API.

use std::sync::Arc;

use weft_api::machine_time;
use weft_core::tx::StreamName;
use weft_sdk::Notes;
use weft_trade::sell;

use super::{Sales, stored::Lapse};

/// Maximum number of kept notes of one start. The log has the others.
const NOTES_MAX: usize = 8;

/// The receiver for the seller's client.
pub(super) const NOTES: Notes = Notes::to(&|note| handle_note(note.text));

tokio::task_local! {
    static SUBJECT: Subject;
}

struct Subject {
    sales: Arc<Sales>,
    stream: Option<String>,
}

/// Runs `work`, whose notes are about `stream`, or else about the whole seller.
pub(super) fn about<F: Future>(
    sales: &Arc<Sales>,
    stream: Option<&str>,
    work: F,
) -> impl Future<Output = F::Output> + use<F> {
    SUBJECT.scope(Subject { sales: sales.clone(), stream: stream.map(str::to_owned) }, work)
}

/// Stores a lapse, because the seller reports it only once.
pub(super) fn keep_lapse(sales: &Sales, stream: &StreamName, lapse: sell::Lapse) {
    let text = format!("{stream}: {lapse}; keep outages below a day");
    tracing::warn!(warning = text, "warning of the seller");
    // The log has the warning, and the status shows a full disk.
    let _ = sales.update(|stored| {
        stored.add_lapse(Lapse { time: machine_time().as_millis(), text });
        Ok(())
    });
}

fn handle_note(text: &str) {
    match text.strip_prefix("warning: ") {
        Some(warning) => tracing::warn!(warning, "warning of the seller"),
        None => tracing::debug!(note = text, "note of the seller"),
    }
    // The tasks of the library have no subject.
    let _ = SUBJECT.try_with(|subject| subject.keep(text));
}

impl Subject {
    fn keep(&self, text: &str) {
        let time = machine_time().as_millis();
        let warning = text.strip_prefix("warning: ").map(str::to_owned);
        let Some(stream) = &self.stream else {
            return self
                .sales
                .progress
                .send_modify(|it| it.warning = warning.or(it.warning.take()));
        };
        if warning.is_some() || text.starts_with("note: ") {
            self.sales.report(stream, |progress| {
                if progress.offer.is_none() {
                    progress.notes.push(text.to_owned());
                    progress.notes.truncate(NOTES_MAX);
                } else if let Some(warning) = warning {
                    progress.trouble = Some((time, warning));
                }
            });
        }
    }
}
