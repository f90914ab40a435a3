//! Identity of events: which stored event another one repeats, and which a declaration withdraws.
//!
//! A declaration withdraws the event of its company that has its `eventID`. If the company has no
//! such event, the declaration withdraws the events with its content.

use crate::{
    Entry, Event, IndexKey, Lookup, Order, Record, Scan,
    epcis::PAGE_MEMORY_MAX,
    index::{Cursor, Key, Window},
};

type Found<L> = Result<Vec<(Order, Entry)>, <L as Lookup>::Error>;
type Orders<L> = Result<Vec<Order>, <L as Lookup>::Error>;

/// The events and declarations of all companies that have this `eventID`, up to the memory of one
/// page. A query by `EQ_eventID` continues beyond it.
pub fn find_by_id<L: Lookup>(lookup: &L, event_id: &str) -> Found<L> {
    let key = Key::EventId(event_id).digest();
    let mut cursor = Cursor::new(lookup, key, Window::ALL, Scan::Ascending);
    let mut found = Vec::new();
    let mut memory = 0;
    while memory < PAGE_MEMORY_MAX
        && let Some(order) = cursor.advance()?
    {
        if let Some(entry) = lookup.entry(order.position)? {
            memory += entry.record.memory_bytes();
            found.push((order, entry));
        }
    }
    Ok(found)
}

/// The stored event of this company that has the id of `event`. If `event` came without an id, also
/// an event that came without one and has the same content in another spelling.
pub fn find_original<L: Lookup>(
    lookup: &L,
    company_id: &str,
    event: &Event,
) -> Result<Option<Entry>, L::Error> {
    let mut found = originals(lookup, company_id, event.id())?;
    if found.is_empty() && event.has_derived_id() {
        let key = Key::Content(&event.content_digest());
        found = select(lookup, company_id, key, Window::ALL, &|one| Ok(one.has_derived_id()))?;
    }
    found.first().map_or(Ok(None), |order| lookup.entry(order.position))
}

/// The stored events that a declaration of this company withdraws.
pub fn withdrawn_by<L: Lookup>(lookup: &L, company_id: &str, declaration: &Event) -> Found<L> {
    load(lookup, withdrawn_orders(lookup, company_id, declaration)?)
}

/// As [`withdrawn_by`], without the records, whose memory has no bound.
pub fn withdrawn_orders<L: Lookup>(lookup: &L, company_id: &str, declaration: &Event) -> Orders<L> {
    let named = originals(lookup, company_id, declaration.id())?;
    if !named.is_empty() {
        return Ok(named);
    }
    let key = Key::Content(&declaration.content_digest());
    select(lookup, company_id, key, Window::ALL, &|_| Ok(true))
}

/// The stored declarations that withdraw an event of this company. Omits their records, whose
/// memory has no bound.
pub fn declaration_orders<L: Lookup>(lookup: &L, company_id: &str, event: &Event) -> Orders<L> {
    let by_id = Key::DeclaredId(event.id());
    let mut found = select(lookup, company_id, by_id, Window::ALL, &|_| Ok(true))?;
    // Equal content implies an equal time, and this search costs less than the digest.
    let Window { from, until } = Window::between(event.time(), event.time());
    if lookup.scan(Key::Declarations.digest(), from..=until, Scan::Ascending, 1)?.is_empty() {
        return Ok(found);
    }
    let content = event.content_digest();
    found.extend(select(
        lookup,
        company_id,
        Key::DeclaredContent(&content),
        Window::ALL,
        &|one| Ok(one.id() != event.id() && originals(lookup, company_id, one.id())?.is_empty()),
    )?);
    Ok(found)
}

/// Whether a declaration of the company names this event as a correction.
pub(crate) fn is_corrective<L: Lookup>(
    lookup: &L,
    company_id: &str,
    event_id: &str,
) -> Result<bool, L::Error> {
    let key = Key::Corrective(event_id);
    Ok(!select(lookup, company_id, key, Window::ALL, &|_| Ok(true))?.is_empty())
}

impl Record {
    /// The few of the [`keys`](Self::keys) that the searches for withdrawn events and for their
    /// declarations read.
    pub fn withdrawal_keys(&self) -> Vec<IndexKey> {
        let Some(event) = self.event() else { return Vec::new() };
        let content = event.content_digest();
        let keys: &[_] = match event.is_declaration() {
            true => {
                &[Key::Declarations, Key::DeclaredId(event.id()), Key::DeclaredContent(&content)]
            }
            false => &[Key::EventId(event.id()), Key::Content(&content)],
        };
        keys.iter().map(|key| key.digest()).collect()
    }
}

fn originals<L: Lookup>(lookup: &L, company_id: &str, event_id: &str) -> Orders<L> {
    let key = Key::EventId(event_id);
    select(lookup, company_id, key, Window::ALL, &|event| Ok(!event.is_declaration()))
}

fn select<L: Lookup>(
    lookup: &L,
    company_id: &str,
    key: Key<'_>,
    window: Window,
    is_wanted: &dyn Fn(&Event) -> Result<bool, L::Error>,
) -> Orders<L> {
    let mut cursor = Cursor::new(lookup, key.digest(), window, Scan::Ascending);
    let mut found = Vec::new();
    while let Some(order) = cursor.advance()? {
        if let Some(entry) = lookup.entry(order.position)?
            && let Some(event) = entry.record.event()
            && entry.company.id == company_id
            && is_wanted(event)?
        {
            found.push(order);
        }
    }
    Ok(found)
}

fn load<L: Lookup>(lookup: &L, orders: Vec<Order>) -> Found<L> {
    let mut found = Vec::new();
    for order in orders {
        found.extend(lookup.entry(order.position)?.map(|entry| (order, entry)));
    }
    Ok(found)
}
