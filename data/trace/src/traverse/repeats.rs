//! Repeats: events of one company that state the same thing.
//!
//! A capture stores no second spelling of an event. Earlier releases did, and a source can run one.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash, Hasher as _},
    rc::Rc,
};

use super::reader::LiveEvent;
use crate::{Company, Event, epcis::Facts};

/// The contents of the events without an own id that a trace has read.
#[derive(Default)]
pub(super) struct Respellings {
    /// By likeness: the first event, until a second one makes its content worth a digest.
    first: BTreeMap<u64, Option<Rc<LiveEvent>>>,
    contents: BTreeSet<(String, [u8; 32])>,
}

impl Respellings {
    /// Notes an event. Returns whether it is another spelling of an earlier one.
    pub(super) fn is_repeat(&mut self, event: &Rc<LiveEvent>) -> bool {
        let Some(first) = self.first.get_mut(&event.likeness) else {
            self.first.insert(event.likeness, Some(event.clone()));
            return false;
        };
        self.contents.extend(first.take().and_then(|first| content(&first)));
        content(event).is_some_and(|content| !self.contents.insert(content))
    }
}

/// A hash of the company and of the facts without the id. A collision only adds a doubt.
pub(super) fn likeness(company: &Company, facts: &Facts) -> u64 {
    let lines = facts
        .lines
        .iter()
        .map(|line| hash((&line.id, line.role as u8, line.quantity.map(f64::to_bits), &line.unit)));
    let documents = facts.documents.iter().map(|document| hash(&document.id));
    // A sum is equal for each order of the lists.
    let lists = lines.chain(documents).fold(0, u64::wrapping_add);
    let places = (facts.location(), &facts.source, &facts.destination);
    let deed = (facts.action as u8, &facts.step, &facts.parent, &facts.process);
    hash((&company.id, facts.time, deed, places, lists))
}

pub(super) fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

fn content(event: &LiveEvent) -> Option<(String, [u8; 32])> {
    let parsed = Event::parse(event.json.get()).filter(|parsed| parsed.has_derived_id())?;
    Some((event.company.id.clone(), parsed.content_digest()))
}
