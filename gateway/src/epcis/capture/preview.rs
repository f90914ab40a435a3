//! Preview of a capture: the state of each event of a document at its company.

use weft_api::{EventPreview, EventState};
use weft_core::tx::StreamName;
use weft_trace::{Event, Lookup as _, Record, declaration_orders, find_original};

use super::{PackedRecords, pending::PendingRecords};
use crate::epcis::{EpcisError, store::TraceStore};

/// Previews the events of `records`. The caller removes the new ones from `pending` again.
pub(super) fn preview(
    store: &TraceStore,
    pending: &mut PendingRecords,
    own: &StreamName,
    records: &PackedRecords,
) -> Result<Vec<EventPreview>, EpcisError> {
    let mut previews = Vec::new();
    for packed in records.iter() {
        let record = packed.unpack()?;
        let Some(event) = record.event() else { continue };
        let original = original_of(store, pending, event)?;
        let stored = original.as_ref().and_then(Record::event).unwrap_or(event);
        let declaration = first_declaration(store, pending, stored)?;
        let state = match &original {
            _ if declaration.is_some() => EventState::Withdrawn,
            Some(_) if stored.content_digest() == event.content_digest() => EventState::Known,
            Some(_) => EventState::Conflict,
            None if pending.add(store, own, &record, u64::MAX)? => EventState::New,
            None => EventState::Known,
        };
        let reason = declaration.as_ref().and_then(|declaration| {
            let json = declaration.event()?.json();
            Some(json.pointer("/errorDeclaration/reason")?.as_str()?.to_owned())
        });
        previews.push(EventPreview { id: stored.id().to_owned(), state, reason });
    }
    Ok(previews)
}

/// The stored or pending event that `event` repeats. A declaration repeats no event.
pub(super) fn original_of(
    store: &TraceStore,
    pending: &PendingRecords,
    event: &Event,
) -> Result<Option<Record>, EpcisError> {
    if event.is_declaration() {
        return Ok(None);
    }
    let own = pending.with_store(store);
    Ok(find_original(&own, &own.company.id, event)?.map(|entry| entry.record))
}

fn first_declaration(
    store: &TraceStore,
    pending: &PendingRecords,
    event: &Event,
) -> Result<Option<Record>, EpcisError> {
    if event.is_declaration() {
        return Ok(None);
    }
    let own = pending.with_store(store);
    let orders = declaration_orders(&own, &own.company.id, event)?;
    let Some(first) = orders.iter().map(|order| order.position).min() else { return Ok(None) };
    Ok(own.entry(first)?.map(|entry| entry.record))
}
