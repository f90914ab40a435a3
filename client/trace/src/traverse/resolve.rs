//! Resolution: finds the identifier that a person means by a text.

use std::collections::BTreeSet;

use super::{Outcome, TraceError, evidence::Evidence, reader::Reader};
use crate::{
    Id, IdError, Lookup,
    index::{Key, Window},
};

/// The one known item that has `text` as its identifier, code or number.
pub(super) fn item<L: Lookup>(reader: &mut Reader<'_, L>, text: &str) -> Outcome<Id, L> {
    match Id::parse(text) {
        Ok(id) if is_known(reader, &id)? => return Ok(id),
        // A code such as `A:7` also has the form of a URI.
        Ok(_) | Err(IdError::Form(_)) => {}
        Err(error) => return Err(TraceError::BadIdentifier(error)),
    }
    let mut possible: BTreeSet<_> = Id::of_number(&text.replace(' ', "")).collect();
    for event in reader.all(Key::Code(text), Window::ALL)? {
        let ids = event.facts.identifiers();
        possible.extend(ids.filter(|id| id.code().as_deref() == Some(text)).cloned());
    }
    // A trace file has the full identifier, and needs none of these events.
    reader.evidence = Evidence::default();
    let mut candidates = Vec::new();
    for id in possible {
        candidates.extend(is_known(reader, &id)?.then_some(id));
    }
    match candidates.as_slice() {
        [] => Err(TraceError::Unknown(text.to_owned())),
        [id] => Ok(id.clone()),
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
