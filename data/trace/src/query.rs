//! Event queries of the EPCIS REST binding, page by page in the order of events.
//!
//! Queries return withdrawn events and their declarations, as the standard demands.
//!
//! An event passes a filter on a field if any of its values matches.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::ops::Range;

use data_encoding::HEXLOWER;

use crate::epcis::{Fields as _, Line, PAGE_MEMORY_MAX, Role};
use crate::id::Pattern;
use crate::index::{Cursor, Key, Window};
use crate::vocabulary::word;
use crate::{Entry, Event, Id, IdError, IndexKey, Lookup, Order, Scan, parse_time};

/// Maximum number of events in a page. A larger `perPage` has no further effect.
const PAGE_EVENTS_MAX: usize = 1_000;
/// Maximum number of events that one page examines. The page then ends early, with a token.
const EXAMINED_MAX: usize = 200_000;
/// Maximum number of values of a filter. A query with more is refused.
const VALUES_MAX: usize = 1_000;

/// Filters that an event must all pass, and the place of a page.
#[derive(Clone, Debug)]
pub struct Query {
    filters: Vec<Filter>,
    event_ms: Range<i64>,
    record_ms: Range<i64>,
    start: Order,
    per_page: usize,
}

/// Part of the result of a query.
#[derive(Clone, Debug)]
pub struct Page {
    /// The events.
    pub entries: Vec<Entry>,
    /// The `nextPageToken`, unless this is the last page.
    pub next: Option<String>,
}

/// Error in a parameter of a query.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("query parameter {name:?}: {reason}")]
pub struct QueryError {
    name: String,
    reason: String,
}

impl Query {
    /// Parses decoded parameters. A bar or a repeated parameter separates values.
    pub fn parse(
        pairs: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<str>)>,
    ) -> Result<Self, QueryError> {
        let pairs: Vec<_> = pairs.into_iter().collect();
        let mut parameters = BTreeMap::<_, Vec<_>>::new();
        for (name, values) in &pairs {
            // The standard treats an empty parameter as omitted.
            for value in values.as_ref().split('|').filter(|value| !value.is_empty()) {
                parameters.entry(name.as_ref()).or_default().push(value);
            }
        }
        let mut query = Self {
            filters: Vec::new(),
            event_ms: i64::MIN..i64::MAX,
            record_ms: i64::MIN..i64::MAX,
            start: Order::MIN,
            per_page: PAGE_EVENTS_MAX,
        };
        for (name, values) in parameters {
            query.add(name, &values).map_err(|reason| QueryError::new(name, reason))?;
        }
        Ok(query)
    }

    /// Restricts the query to events that name `id` as goods or as the parent.
    pub fn of_epc(mut self, id: &str) -> Result<Self, QueryError> {
        let filter = Filter::goods(true, |_| true, &[id]);
        self.filters.push(filter.map_err(|error| QueryError::new("epc", error))?);
        Ok(self)
    }

    /// Reads one page.
    pub fn run<L: Lookup>(&self, lookup: &L) -> Result<Page, L::Error> {
        let from = self.start.max(Order::first_at(self.event_ms.start));
        let window = Window { from, until: Order::first_at(self.event_ms.end) };
        let narrowest = self.filters.iter().filter_map(Filter::keys).min();
        let keys = narrowest.map_or_else(|| vec![Key::Events.digest()], |(_, keys)| keys);
        let open = |key| Cursor::new(lookup, key, window, Scan::Ascending);
        let mut cursors: Vec<_> = keys.into_iter().map(open).collect();
        let mut heads = BTreeSet::new();
        for (index, cursor) in cursors.iter_mut().enumerate() {
            heads.extend(cursor.advance()?.map(|order| (order, index)));
        }

        let mut entries = Vec::new();
        let mut previous = None;
        let mut examined = 0;
        let mut memory = 0;
        while let Some((order, index)) = heads.pop_first() {
            let cursor = cursors.get_mut(index).expect("each head has a cursor");
            heads.extend(cursor.advance()?.map(|order| (order, index)));
            if previous.replace(order) == Some(order) || !self.record_ms.contains(&order.recorded) {
                continue;
            }
            let Some(entry) = lookup.entry(order.position)? else { continue };
            let passes = |event| self.filters.iter().all(|filter| filter.matches(event));
            let is_match = entry.record.event().is_some_and(passes);
            let is_full = entries.len() == self.per_page || memory >= PAGE_MEMORY_MAX;
            if examined == EXAMINED_MAX || (is_match && is_full) {
                return Ok(Page { entries, next: Some(HEXLOWER.encode(&order.to_bytes())) });
            }
            examined += 1;
            if is_match {
                memory += entry.record.memory_bytes();
                entries.push(entry);
            }
        }
        Ok(Page { entries, next: None })
    }

    fn add(&mut self, name: &str, values: &[&str]) -> Result<(), String> {
        if values.len() > VALUES_MAX {
            return Err(format!("more than {VALUES_MAX} values; split the query"));
        }
        let value = values.join("|");
        let expected = |form: &str| format!("must be {form}, not {value:?}");
        // The `+` of an offset arrives as a space if the client did not escape it.
        let time = parse_time(&value).or_else(|| parse_time(&value.replace(' ', "+")));
        let time = time.ok_or_else(|| expected("a time such as 2026-06-01T14:00:00Z"));
        let is_action = |one: &&str| matches!(*one, "ADD" | "OBSERVE" | "DELETE");
        let range =
            if name.ends_with("eventTime") { &mut self.event_ms } else { &mut self.record_ms };
        match name {
            "GE_eventTime" | "GE_recordTime" => range.start = time?,
            "LT_eventTime" | "LT_recordTime" => range.end = range.end.min(time?),
            "LE_eventTime" | "LE_recordTime" => range.end = range.end.min(time? + 1),
            "perPage" => {
                let count = value.parse().ok().filter(|count| *count > 0);
                self.per_page = PAGE_EVENTS_MAX.min(count.ok_or(expected("a number from 1"))?);
            }
            "nextPageToken" => {
                let bytes = HEXLOWER.decode(value.as_bytes()).unwrap_or_default().try_into();
                self.start = Order::from_bytes(bytes.or(Err(expected("the token of a page")))?);
            }
            "EXISTS_errorDeclaration" => {
                let exists: bool =
                    value.to_lowercase().parse().or(Err(expected("true or false")))?;
                self.filters.extend(exists.then_some(Filter::Declaration));
            }
            "EQ_action" if !values.iter().all(is_action) => {
                return Err(expected("ADD, OBSERVE or DELETE"));
            }
            _ => {
                let filter = Filter::parse(name, values);
                let filter = filter.ok_or("not supported; omit it and filter the result")?;
                self.filters.push(filter.map_err(|error| error.to_string())?);
            }
        }
        Ok(())
    }
}

impl QueryError {
    fn new(name: &str, reason: impl Display) -> Self {
        Self { name: name.to_owned(), reason: reason.to_string() }
    }
}

#[derive(Clone, Debug)]
enum Filter {
    /// Name of a field, and its allowed values.
    Text(&'static str, Vec<String>),
    BusinessLocation(Vec<Id>),
    ReadPoint(Vec<Id>),
    Goods {
        parent: bool,
        lines: fn(&Line) -> bool,
        patterns: Vec<Pattern>,
    },
    Declaration,
}

impl Filter {
    /// Parses an `EQ_` or `MATCH_` parameter, or `eventType`. `None` for another name.
    fn parse(name: &str, values: &[&str]) -> Option<Result<Self, IdError>> {
        let text = |field| Ok(Self::Text(field, values.iter().map(|&one| one.into()).collect()));
        let ids = || values.iter().map(|one| Id::parse(one)).collect::<Result<_, _>>();
        let goods = |parent, lines| Self::goods(parent, lines, values);
        Some(match name {
            "eventType" | "eventTypes" => text("type"),
            "EQ_action" => text("action"),
            "EQ_bizStep" => text("bizStep"),
            "EQ_disposition" => text("disposition"),
            "EQ_eventID" => text("eventID"),
            "EQ_transformationID" => text("transformationID"),
            "EQ_bizLocation" => ids().map(Self::BusinessLocation),
            "EQ_readPoint" => ids().map(Self::ReadPoint),
            "MATCH_parentID" => goods(true, |_| false),
            "MATCH_anyEPC" => goods(true, |one| !one.is_counted),
            "MATCH_epc" => goods(false, |one| !one.is_counted && one.role == Role::Subject),
            "MATCH_inputEPC" => goods(false, |one| !one.is_counted && one.role == Role::Input),
            "MATCH_outputEPC" => goods(false, |one| !one.is_counted && one.role == Role::Output),
            "MATCH_anyEPCClass" => goods(false, |one| one.is_counted),
            "MATCH_epcClass" => goods(false, |one| one.is_counted && one.role == Role::Subject),
            "MATCH_inputEPCClass" => goods(false, |one| one.is_counted && one.role == Role::Input),
            "MATCH_outputEPCClass" => {
                goods(false, |one| one.is_counted && one.role == Role::Output)
            }
            _ => return None,
        })
    }

    fn goods(parent: bool, lines: fn(&Line) -> bool, values: &[&str]) -> Result<Self, IdError> {
        let patterns = values.iter().map(|one| Pattern::parse(one)).collect::<Result<_, _>>()?;
        Ok(Self::Goods { parent, lines, patterns })
    }

    fn matches(&self, event: &Event) -> bool {
        let facts = &event.facts;
        match self {
            Self::Text(field, values) => event
                .json()
                .text(field)
                .is_some_and(|actual| values.iter().any(|value| word(value) == word(actual))),
            Self::BusinessLocation(ids) => {
                facts.business_location.iter().any(|id| ids.contains(id))
            }
            Self::ReadPoint(ids) => facts.read_point.iter().any(|id| ids.contains(id)),
            Self::Goods { parent, lines, patterns } => {
                let goods = facts.lines.iter().filter(|line| lines(line)).map(|line| &line.id);
                let mut ids = goods.chain(facts.parent.iter().filter(|_| *parent));
                ids.any(|id| patterns.iter().any(|pattern| pattern.matches(id)))
            }
            Self::Declaration => event.is_declaration(),
        }
    }

    /// Keys that together have all matching events, with a rank that is low for few events.
    fn keys(&self) -> Option<(u8, Vec<IndexKey>)> {
        let (rank, keys): (u8, Vec<_>) = match self {
            Self::Text("eventID", ids) => (0, ids.iter().map(|id| Key::EventId(id)).collect()),
            Self::Text("transformationID", ids) => {
                let sides = |id| [Role::Input, Role::Output].map(|role| Key::Process(id, role));
                (1, ids.iter().map(String::as_str).flat_map(sides).collect())
            }
            Self::Goods { patterns, .. } => {
                let mut keys = Vec::new();
                for pattern in patterns {
                    let Pattern::Exact(id) = pattern else { return None };
                    keys.extend(Key::mentions(id));
                }
                (2, keys)
            }
            Self::BusinessLocation(ids) | Self::ReadPoint(ids) => {
                (3, ids.iter().map(Key::Location).collect())
            }
            Self::Text(..) | Self::Declaration => return None,
        };
        Some((rank, keys.into_iter().map(Key::digest).collect()))
    }
}
