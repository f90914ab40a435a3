//! Notes of the seller: a site has no terminal, so they reach the owner through its API.

use std::sync::Arc;

use weft_client::host::machine_time;
use weft_sdk::{Notes, market::LAPSE_WARNING};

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
        if let Some((_, rest)) = text.split_once(LAPSE_WARNING) {
            let (cause, _) = rest.split_once("; ").unwrap_or((rest, ""));
            let text = format!("{stream}: {LAPSE_WARNING}{cause}; keep outages below a day");
            // The log has the warning, and the status shows a full disk.
            let _ = self.sales.update(|stored| {
                stored.add_lapse(Lapse { time, text });
                Ok(())
            });
        } else if warning.is_some() || text.starts_with("note: ") {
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
