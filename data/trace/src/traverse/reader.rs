//! Reader of one trace: skips withdrawn and respelled events, caches, and enforces the limits.

use std::{cell::OnceCell, collections::BTreeMap, rc::Rc, slice};

use serde_json::value::{RawValue, to_raw_value};

use super::{
    Outcome, TraceError,
    evidence::Evidence,
    repeats::{self, Respellings},
    restatements::Circumstances,
};
use crate::{
    Company, Content, Entry, Id, IndexKey, Lookup, Order, Scan, declaration_orders,
    epcis::Facts,
    index::{Cursor, Key, Window},
    time::{DAY_MS_MAX, MINUTE_MS},
    withdrawal::is_corrective,
    withdrawn_orders,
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
    /// Equal for events of one company that state the same goods, time and places.
    pub(super) likeness: u64,
    circumstances: OnceCell<Circumstances>,
}

impl LiveEvent {
    /// The times at which the event can have happened.
    pub(super) const fn span(&self) -> Window {
        Window::between(self.facts.time, self.facts.latest)
    }

    pub(super) fn circumstances(&self) -> &Circumstances {
        self.circumstances.get_or_init(|| Circumstances::of(&self.facts))
    }
}

pub(super) struct Reader<'a, L> {
    lookup: &'a L,
    events: BTreeMap<u64, Option<Rc<LiveEvent>>>,
    /// Results of scans, since the items of one container ask the same questions.
    scans: BTreeMap<(IndexKey, Window), Vec<Rc<LiveEvent>>>,
    descriptions: BTreeMap<Id, Option<String>>,
    respellings: Respellings,
    /// Many stores have neither, which saves several searches for each event.
    has_declarations: bool,
    has_whole_days: bool,
    /// The declarations that the searches have met, and that withdraw no event.
    pub(super) unmatched: Vec<(Company, Facts)>,
    /// The consignments that the searches have met. Only a sample returns them.
    pub(super) consignments: Vec<Rc<LiveEvent>>,
    pub(super) evidence: Evidence,
    bytes: usize,
    facts_bytes: u64,
    steps: usize,
}

impl<'a, L: Lookup> Reader<'a, L> {
    pub(super) fn new(lookup: &'a L) -> Outcome<Self, L> {
        let has = |key| {
            let found = lookup.scan(key, Order::MIN..=Order::MAX, Scan::Ascending, 1);
            found.map(|found| !found.is_empty()).map_err(TraceError::Store)
        };
        Ok(Self {
            lookup,
            events: BTreeMap::new(),
            scans: BTreeMap::new(),
            descriptions: BTreeMap::new(),
            respellings: Respellings::default(),
            has_declarations: has(Key::Declarations.digest())?,
            has_whole_days: has(Key::Events.digest().of_whole_days())?,
            unmatched: Vec::new(),
            consignments: Vec::new(),
            evidence: Evidence::default(),
            bytes: 0,
            facts_bytes: 0,
            steps: 0,
        })
    }

    /// The events of a key within `window`, ascending.
    pub(super) fn all(&mut self, key: Key<'_>, window: Window) -> Outcome<Vec<Rc<LiveEvent>>, L> {
        let events = self.scan(key.digest(), window)?;
        self.evidence.add(&events);
        Ok(events)
    }

    /// The events of a key that can have happened within `window`, ascending. The caller adds
    /// those that it uses to the evidence.
    pub(super) fn during(
        &mut self,
        key: Key<'_>,
        window: Window,
    ) -> Outcome<Vec<Rc<LiveEvent>>, L> {
        let key = key.digest();
        let from = window.from.time;
        let minute = from.saturating_sub(MINUTE_MS - 1);
        let mut events = Vec::new();
        if self.has_whole_days && minute > i64::MIN {
            let day = Window::between(from.saturating_sub(DAY_MS_MAX), minute - 1);
            events = self.scan(key.of_whole_days(), day)?;
        }
        events.extend(self.scan(key, Window { from: Order::first_at(minute), ..window })?);
        events.retain(|event| event.facts.latest >= from);
        Ok(events)
    }

    /// The first `limit` events of a key within `window`, which are no evidence.
    pub(super) fn sample(
        &mut self,
        key: Key<'_>,
        window: Window,
        limit: usize,
    ) -> Outcome<Vec<Rc<LiveEvent>>, L> {
        let mut cursor = Cursor::new(self.lookup, key.digest(), window, Scan::Ascending);
        let mut events = Vec::new();
        while events.len() < limit
            && let Some(event) = self.next_event(&mut cursor)?
        {
            events.push(event);
        }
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
            if !event.facts.is_consignment() && is_wanted(&event) {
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
        if !self.has_declarations {
            return Ok(false);
        }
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

    fn scan(&mut self, key: IndexKey, window: Window) -> Outcome<Vec<Rc<LiveEvent>>, L> {
        if let Some(events) = self.scans.get(&(key, window)).cloned() {
            return self.charge(1 + events.len()).map(|()| events);
        }
        let mut cursor = Cursor::new(self.lookup, key, window, Scan::Ascending);
        let mut events = Vec::new();
        while let Some(event) = self.next_event(&mut cursor)? {
            events.extend((!event.facts.is_consignment()).then_some(event));
        }
        self.scans.insert((key, window), events.clone());
        Ok(events)
    }

    fn next_event(&mut self, cursor: &mut Cursor<'_, L>) -> Outcome<Option<Rc<LiveEvent>>, L> {
        loop {
            self.charge(1)?;
            let Some(order) = cursor.advance().map_err(TraceError::Store)? else { return Ok(None) };
            if !self.events.contains_key(&order.position) && !cursor.is_in_order_at(order.time) {
                // The first spelling of an event counts, so the earlier ones are read first.
                self.scan(
                    cursor.key(),
                    Window { from: Order::first_at(order.time), until: order },
                )?;
            }
            if !self.events.contains_key(&order.position) {
                let event = self.load(order).map_err(TraceError::Store)?;
                self.events.insert(order.position, event);
            }
            if let Some(Some(event)) = self.events.get(&order.position) {
                return Ok(Some(event.clone()));
            }
        }
    }

    fn load(&mut self, order: Order) -> Result<Option<Rc<LiveEvent>>, L::Error> {
        let entry = self.lookup.entry(order.position)?;
        let Some(Entry { record, company, proved, .. }) = entry else { return Ok(None) };
        let Content::Event(event) = record.content else { return Ok(None) };
        let json = to_raw_value(event.json()).expect("a JSON value has a text");
        self.bytes += json.get().len();
        self.facts_bytes += event.facts.memory_bytes();
        if event.is_declaration() {
            if withdrawn_orders(self.lookup, &company.id, &event)?.is_empty() {
                self.unmatched.push((company, event.facts));
            }
            return Ok(None);
        }
        if self.has_declarations
            && !declaration_orders(self.lookup, &company.id, &event)?.is_empty()
        {
            return Ok(None);
        }
        let likeness = repeats::likeness(&company, &event.facts);
        let facts = event.facts;
        let circumstances = OnceCell::new();
        let live =
            Rc::new(LiveEvent { order, facts, company, proved, json, likeness, circumstances });
        self.consignments.extend(live.facts.is_consignment().then(|| live.clone()));
        Ok((!self.respellings.is_repeat(&live)).then_some(live))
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
