//! Error declarations: which declaration withdraws which event.
//!
//! A declaration withdraws the event of its company that has its `eventID`. If the company has no
//! such event, the declaration withdraws the events with its content.

use crate::{
    Entry, Event, Lookup, Order, Scan,
    index::{Cursor, Key, Window},
};

type Found<L> = Result<Vec<(Order, Entry)>, <L as Lookup>::Error>;

/// The events and declarations of all companies that have this `eventID`.
pub fn find_by_id<L: Lookup>(lookup: &L, event_id: &str) -> Found<L> {
    select(lookup, Key::EventId(event_id), Window::ALL, |_, _| true)
}

/// The stored events that a declaration of this company withdraws.
pub fn withdrawn_by<L: Lookup>(lookup: &L, company_id: &str, declaration: &Event) -> Found<L> {
    let named = originals(lookup, company_id, declaration.id())?;
    if !named.is_empty() {
        return Ok(named);
    }
    // Equal content implies equal time and goods, so events need no key for their content.
    let (facts, content) = (&declaration.facts, declaration.content_digest());
    let key = facts.lines.first().map_or(Key::Events, |line| Key::Named(&line.id, line.role));
    let instant = Window { from: Order::first_at(facts.time), until: Order::last_at(facts.time) };
    select(lookup, key, instant, |company, event| {
        company == company_id && !event.is_declaration() && event.content_digest() == content
    })
}

/// The stored declarations that withdraw an event of this company.
pub fn declarations_of<L: Lookup>(lookup: &L, company_id: &str, event: &Event) -> Found<L> {
    let own = |key| select(lookup, key, Window::ALL, |company, _| company == company_id);
    let content = event.content_digest();
    let mut found = own(Key::DeclaredId(event.id()))?;
    for (order, entry) in own(Key::DeclaredContent(&content))? {
        let id = entry.record.event().map_or("", Event::id);
        if id != event.id() && originals(lookup, company_id, id)?.is_empty() {
            found.push((order, entry));
        }
    }
    Ok(found)
}

/// Whether a declaration of the company names this event as a correction.
pub(crate) fn is_corrective<L: Lookup>(
    lookup: &L,
    company_id: &str,
    event_id: &str,
) -> Result<bool, L::Error> {
    let key = Key::Corrective(event_id);
    Ok(!select(lookup, key, Window::ALL, |company, _| company == company_id)?.is_empty())
}

fn originals<L: Lookup>(lookup: &L, company_id: &str, event_id: &str) -> Found<L> {
    select(lookup, Key::EventId(event_id), Window::ALL, |company, event| {
        company == company_id && !event.is_declaration()
    })
}

fn select<L: Lookup>(
    lookup: &L,
    key: Key<'_>,
    window: Window,
    is_wanted: impl Fn(&str, &Event) -> bool,
) -> Found<L> {
    let mut cursor = Cursor::new(lookup, key.digest(), window, Scan::Ascending);
    let mut found = Vec::new();
    while let Some(order) = cursor.advance()? {
        if let Some(entry) = lookup.entry(order.position)?
            && entry.record.event().is_some_and(|event| is_wanted(&entry.company.id, event))
        {
            found.push((order, entry));
        }
    }
    Ok(found)
}
