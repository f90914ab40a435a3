//! Resolution: finds the identifier that a person means by a text.

use std::collections::BTreeSet;

use super::{Outcome, TraceError, reader::Reader};
use crate::{
    Id, IdError, Lookup,
    id::folded,
    index::{Key, Window},
};

/// The one known item that has `text` as its identifier, code or number. Without such an
/// item, the one with a similar code, for which the flag is set.
pub(super) fn item<L: Lookup>(reader: &mut Reader<'_, L>, text: &str) -> Outcome<(Id, bool), L> {
    match Id::parse(text) {
        Ok(id) if is_known(reader, &id)? => return Ok((id, false)),
        // A code such as `A:7` also has the form of a URI.
        Ok(_) | Err(IdError::Form(_)) => {}
        Err(error) => return Err(TraceError::BadIdentifier(error)),
    }
    let mut exact: BTreeSet<_> = Id::of_number(&text.replace(' ', "")).collect();
    exact.extend(Id::of_scan(text));
    let mut similar = BTreeSet::new();
    let wanted = folded(text);
    // A trace file has the full identifier, and needs none of these events.
    let mut events = reader.during(Key::Code(text, false), Window::ALL)?;
    events.extend(reader.during(Key::Code(text, true), Window::ALL)?);
    for event in events {
        for (code, id, _) in event.facts.codes() {
            if code == text {
                exact.insert(id.clone());
            } else if !wanted.is_empty() && folded(&code) == wanted {
                similar.insert(id.clone());
            }
        }
    }
    let mut candidates = Vec::new();
    for id in exact {
        candidates.extend(is_known(reader, &id)?.then_some(id));
    }
    let is_guess = candidates.is_empty();
    if is_guess {
        for id in similar {
            candidates.extend(is_known(reader, &id)?.then_some(id));
        }
    }
    match candidates.as_slice() {
        [] => Err(TraceError::Unknown(text.to_owned())),
        [id] => Ok((id.clone(), is_guess)),
        _ => Err(TraceError::Ambiguous { code: text.to_owned(), candidates }),
    }
}

fn is_known<L: Lookup>(reader: &mut Reader<'_, L>, id: &Id) -> Outcome<bool, L> {
    for key in Key::mentions(id) {
        if reader.first(key)?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}
