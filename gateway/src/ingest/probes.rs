//! Numbered probes: notices the sensors that share a topic, so that their `id` becomes a tag.
//!
//! Invariant: a restart changes no series, because the queue store keeps each finding. After a
//! purge, a sender with tags needs one reading before the restart.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, OnceLock, Weak},
};

use parking_lot::Mutex;
use weft_core::tx::ContentType;
use weft_formats::series::{Declaration, DeclarationError, ProbeReading, ProbeSearch};
use weft_registry::InputSettings;

use super::Ingest;
use crate::{
    device::Mishap,
    queue::{CurrentStore, Store, StoreError},
    upload::{Upload, UploadKind, delivery_key},
};

/// Maximum number of searches, which then all begin again, and of findings, beyond which an id
/// stays a field.
const SENDERS_MAX: usize = 10_000;

/// The digest of a stream and a set of tags.
type Sender = [u8; 32];

#[derive(Default)]
pub(crate) struct Probes {
    state: Mutex<State>,
    queue: OnceLock<Weak<CurrentStore>>,
}

#[derive(Default)]
struct State {
    searches: BTreeMap<Sender, ProbeSearch>,
    numbered: BTreeSet<Sender>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Finding {
    OneSensor,
    NewProbes,
    Probes,
}

impl Probes {
    /// Continues with the findings that `queue` has kept, and stores further ones there.
    pub(crate) fn restore(&self, queue: &Arc<CurrentStore>) -> Result<(), StoreError> {
        self.state.lock().numbered = queue.store()?.numbered_senders()?;
        self.queue.get_or_init(|| Arc::downgrade(queue));
        Ok(())
    }

    fn examine(&self, stream: &str, reading: &ProbeReading) -> Finding {
        let sender = delivery_key(&[stream.as_bytes(), reading.tags.to_string().as_bytes()]);
        let mut state = self.state.lock();
        let State { searches, numbered } = &mut *state;
        if searches.len() >= SENDERS_MAX && !searches.contains_key(&sender) {
            searches.clear();
        }
        let was_numbered = numbered.contains(&sender);
        let begin = if was_numbered { ProbeSearch::found } else { ProbeSearch::default };
        let search = searches.entry(sender).or_insert_with(begin);
        search.add(reading);
        let add = |store: &Store| store.add_numbered(&sender, !reading.tags.is_empty());
        match (was_numbered, search.is_found()) {
            (true, true) => {
                // A purge can have removed the record.
                self.store(add);
                Finding::Probes
            }
            (false, true) if numbered.len() < SENDERS_MAX => {
                numbered.insert(sender);
                self.store(add);
                Finding::NewProbes
            }
            (true, false) => {
                numbered.remove(&sender);
                self.store(|store| store.remove_numbered(&sender));
                Finding::OneSensor
            }
            (false, _) => Finding::OneSensor,
        }
    }

    /// Blocks if the record changes, which is rare. After a failure, the next start searches again.
    fn store(&self, change: impl FnOnce(&Store) -> Result<(), StoreError>) {
        let Some(queue) = self.queue.get().and_then(Weak::upgrade) else { return };
        // A closed queue refuses the reading anyway.
        let Ok(store) = queue.store() else { return };
        if let Err(error) = change(&store) {
            tracing::warn!(%error, "after a restart, probes can share a series for a while");
        }
    }
}

impl Ingest {
    /// Adds the series mark to a reading: the declaration of its device, or the id of its probe.
    pub(super) fn mark(
        &self,
        upload: &Upload<'_>,
        input: Option<&InputSettings>,
        stream: &str,
        content_type: ContentType,
        bytes: &mut Vec<u8>,
    ) -> Result<(), DeclarationError> {
        let declared = input.map(InputSettings::declaration).unwrap_or_default();
        // A point has tags of its own, and an empty list is the owner's word that there are none.
        let is_searched = !matches!(upload.kind, UploadKind::Point { .. })
            && !input.is_some_and(|it| it.tag_fields.as_ref().is_some_and(Vec::is_empty))
            && ProbeReading::can_be_in(bytes);
        let mut tags = Vec::new();
        if is_searched
            && let now = self.clock.payload_time().as_millis()
            && let [decoded] = weft_formats::decode(stream, content_type, bytes, now).as_slice()
            && !declared.tags.iter().any(|path| decoded.member(path).is_some())
            && let Some(reading) = ProbeReading::of(decoded)
        {
            let finding = self.probes.examine(stream, &reading);
            if finding == Finding::NewProbes {
                self.problems.note(&upload.device, Mishap::Probes);
            }
            if finding != Finding::OneSensor {
                tags.push(reading.member);
            }
        }
        let declaration =
            if tags.is_empty() { declared } else { Declaration { tags: &tags, ..declared } };
        declaration.mark(stream, content_type, bytes, self.size_limit(&upload.device).payload)
    }
}
