//! Reader of one trace: skips withdrawn events, caches, and enforces the limits.

use std::{collections::BTreeMap, rc::Rc, slice};

use serde_json::value::{RawValue, to_raw_value};

use super::{Outcome, TraceError, evidence::Evidence};
use crate::{
    Company, Content, Entry, Id, IndexKey, Lookup, Order, Scan, declaration_orders,
    epcis::Facts,
    index::{Cursor, Key, Window},
    withdrawal::is_corrective,
};

/// Maximum size of the events that one trace reads, in bytes of JSON.
const READ_BYTES_MAX: usize = 128 << 20;
/// Maximum memory of their facts, in bytes. Events with serials need five times their JSON.
const FACTS_BYTES_MAX: u64 = 1 << 30;
/// Maximum work of one trace. A step is one search, or one event or item in its result.
const STEPS_MAX: usize = 4_000_000;

/// Event that is neither withdrawn nor a declaration.
pub(super) struct LiveEvent {
    pub(super) order: Order,
    pub(super) facts: Facts,
    pub(super) company: Company,
    pub(super) proved: bool,
    pub(super) json: Box<RawValue>,
}

pub(super) struct Reader<'a, L> {
    lookup: &'a L,
    events: BTreeMap<u64, Option<Rc<LiveEvent>>>,
    /// Results of scans, since the items of one container ask the same questions.
    scans: BTreeMap<(IndexKey, Window), Vec<Rc<LiveEvent>>>,
    descriptions: BTreeMap<Id, Option<String>>,
    pub(super) evidence: Evidence,
    bytes: usize,
    facts_bytes: u64,
    steps: usize,
}

impl<'a, L: Lookup> Reader<'a, L> {
    pub(super) fn new(lookup: &'a L) -> Self {
        Self {
            lookup,
            events: BTreeMap::new(),
            scans: BTreeMap::new(),
            descriptions: BTreeMap::new(),
            evidence: Evidence::default(),
            bytes: 0,
            facts_bytes: 0,
            steps: 0,
        }
    }

    /// The events of a key within `window`, ascending.
    pub(super) fn all(&mut self, key: Key<'_>, window: Window) -> Outcome<Vec<Rc<LiveEvent>>, L> {
        let key = key.digest();
        if let Some(events) = self.scans.get(&(key, window)).cloned() {
            self.evidence.add(&events);
            return self.charge(1 + events.len()).map(|()| events);
        }
        let mut cursor = Cursor::new(self.lookup, key, window, Scan::Ascending);
        let mut events = Vec::new();
        while let Some(event) = self.next_event(&mut cursor)? {
            events.push(event);
        }
        self.evidence.add(&events);
        self.scans.insert((key, window), events.clone());
        Ok(events)
    }

    /// The first wanted event of a scan.
    pub(super) fn find(
        &mut self,
        key: Key<'_>,
        window: Window,
        scan: Scan,
        is_wanted: &dyn Fn(&LiveEvent) -> bool,
    ) -> Outcome<Option<Rc<LiveEvent>>, L> {
        let mut cursor = Cursor::new(self.lookup, key.digest(), window, scan);
        while let Some(event) = self.next_event(&mut cursor)? {
            if is_wanted(&event) {
                self.evidence.add(slice::from_ref(&event));
                return Ok(Some(event));
            }
        }
        Ok(None)
    }

    /// The earliest event of a key.
    pub(super) fn first(&mut self, key: Key<'_>) -> Outcome<Option<Rc<LiveEvent>>, L> {
        self.find(key, Window::ALL, Scan::Ascending, &|_| true)
    }

    /// The latest description of an identifier, or else that of its product.
    pub(super) fn description(&mut self, id: &Id) -> Outcome<Option<String>, L> {
        if let Some(known) = self.descriptions.get(id) {
            return Ok(known.clone());
        }
        let mut text = self.own_description(id).map_err(TraceError::Store)?;
        if let Some(product) = id.article().filter(|product| text.is_none() && product != id) {
            text = self.description(&product)?;
        }
        self.descriptions.insert(id.clone(), text.clone());
        Ok(text)
    }

    /// The declaration is no evidence, because its copy of the wrong event can name a customer.
    pub(super) fn is_corrective(&self, event: &LiveEvent) -> Outcome<bool, L> {
        is_corrective(self.lookup, &event.company.id, &event.facts.id).map_err(TraceError::Store)
    }

    pub(super) fn charge(&mut self, steps: usize) -> Outcome<(), L> {
        self.steps += steps;
        if self.steps > STEPS_MAX
            || self.bytes > READ_BYTES_MAX
            || self.facts_bytes > FACTS_BYTES_MAX
        {
            return Err(TraceError::TooLarge);
        }
        Ok(())
    }

    fn next_event(&mut self, cursor: &mut Cursor<'_, L>) -> Outcome<Option<Rc<LiveEvent>>, L> {
        loop {
            self.charge(1)?;
            let Some(order) = cursor.advance().map_err(TraceError::Store)? else { return Ok(None) };
            if !self.events.contains_key(&order.position) {
                let event = self.load(order).map_err(TraceError::Store)?;
                self.events.insert(order.position, event.map(Rc::new));
            }
            if let Some(Some(event)) = self.events.get(&order.position) {
                return Ok(Some(event.clone()));
            }
        }
    }

    fn load(&mut self, order: Order) -> Result<Option<LiveEvent>, L::Error> {
        let entry = self.lookup.entry(order.position)?;
        let Some(Entry { record, company, proved, .. }) = entry else { return Ok(None) };
        let Content::Event(event) = record.content else { return Ok(None) };
        let json = to_raw_value(event.json()).expect("a JSON value has a text");
        self.bytes += json.get().len();
        self.facts_bytes += event.facts.memory_bytes();
        let is_live = !event.is_declaration()
            && declaration_orders(self.lookup, &company.id, &event)?.is_empty();
        Ok(is_live.then_some(LiveEvent { order, facts: event.facts, company, proved, json }))
    }

    fn own_description(&mut self, id: &Id) -> Result<Option<String>, L::Error> {
        /// Maximum length in characters, since each row repeats a description. The rest is cut.
        const LENGTH_MAX: usize = 200;
        let key = Key::Description(id).digest();
        let mut cursor = Cursor::new(self.lookup, key, Window::ALL, Scan::Descending);
        while let Some(Order { position, .. }) = cursor.advance()? {
            let content = self.lookup.entry(position)?.map(|entry| entry.record.content);
            if let Some(Content::MasterData(element)) = content {
                self.evidence.master_data.push(position);
                return Ok(element.description().map(|text| format!("{text:.LENGTH_MAX$}")));
            }
        }
        Ok(None)
    }
}
