//! Filters on the fields of an event. An event passes a filter if any of its values matches.

use crate::{
    Event, Id, IdError, IndexKey,
    epcis::{Fields as _, Line, Role},
    id::Pattern,
    index::Key,
    vocabulary::word,
};

#[derive(Clone, Debug)]
pub(super) enum Filter {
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
    pub(super) fn parse(name: &str, values: &[&str]) -> Option<Result<Self, IdError>> {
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

    pub(super) fn goods(
        parent: bool,
        lines: fn(&Line) -> bool,
        values: &[&str],
    ) -> Result<Self, IdError> {
        let patterns = values.iter().map(|one| Pattern::parse(one)).collect::<Result<_, _>>()?;
        Ok(Self::Goods { parent, lines, patterns })
    }

    pub(super) fn matches(&self, event: &Event) -> bool {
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
    pub(super) fn keys(&self) -> Option<(u8, Vec<IndexKey>)> {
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
