//! Index keys: one for each question that a trace or a query asks.
//!
//! The keys separate the roles of an identifier. So a trace finds the place of a crate at a time
//! with one seek, however often the crate was used.

use weft_core::digest::Hasher;

use super::Order;
use crate::{
    Content, Event, Id, Record,
    epcis::{Action, Facts, Kind, Relation, Role, uuid},
    id::folded,
};

/// Version of [`Record::keys`]. A store rebuilds an index of another version.
pub const INDEX_VERSION: u8 = 3;

/// Digest of an identifier and its role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct IndexKey(pub [u8; 16]);

/// Set of records.
#[derive(Clone, Copy)]
pub(crate) enum Key<'a> {
    /// All events.
    Events,
    EventId(&'a str),
    /// Events with this content digest, without declarations.
    Content(&'a [u8; 32]),
    /// Events that name a lot, serial or local identifier with this code, or with a similar one,
    /// or a lot whose code mentions this code.
    /// The flag selects the inputs of transformations, or else all other roles.
    Code(&'a str, bool),
    /// The part of `Code` with this global article, or with none. GS1 serials have no such key.
    ArticleCode(Option<&'a Id>, &'a str, bool),
    /// Events with this read point or business location.
    Location(&'a Id),
    /// Events that name the identifier in this role. A parent is a subject, unless the event adds
    /// or removes single children.
    Named(&'a Id, Role),
    /// Events of a `transformationID` that have goods in this role.
    Process(&'a str, Role),
    /// Commissionings and transformations that create the goods.
    Origin(&'a Id),
    /// Events that make a serial a member of a lot, under the serial and under the lot.
    Membership(&'a Id),
    /// Events that name this child and a parent.
    Child(&'a Id, Relation),
    /// Events that put this serial into a parent, and thus out of any other.
    Placed(&'a Id, Relation),
    /// Events that name this parent and children.
    Parent(&'a Id, Relation),
    /// Events that remove all children of this parent.
    Emptied(&'a Id, Relation),
    /// All declarations.
    Declarations,
    /// Declarations with this event id.
    DeclaredId(&'a str),
    /// Declarations with this content digest.
    DeclaredContent(&'a [u8; 32]),
    /// Declarations that name this corrective event.
    Corrective(&'a str),
    /// Master data with a description.
    Description(&'a Id),
}

impl<'a> Key<'a> {
    /// The keys that together have all events that name `id` as goods or as a parent.
    pub(crate) const fn mentions(id: &'a Id) -> [Self; 6] {
        [
            Self::Named(id, Role::Subject),
            Self::Named(id, Role::Output),
            Self::Named(id, Role::Input),
            Self::Parent(id, Relation::Aggregation),
            Self::Parent(id, Relation::Association),
            Self::Membership(id),
        ]
    }

    pub(crate) fn digest(self) -> IndexKey {
        let of = |id: &'a Id| id.key().as_bytes();
        let text: String;
        let (tag, value): ([u8; 2], &[u8]) = match self {
            Self::Events => ([0, 0], &[]),
            Self::EventId(id) => ([1, 0], id.as_bytes()),
            Self::Code(code, is_input) => {
                text = folded(code);
                ([2, is_input.into()], text.as_bytes())
            }
            Self::ArticleCode(article, code, is_input) => {
                text = format!("{} {}", folded(code), article.map_or("", Id::key));
                ([18, is_input.into()], text.as_bytes())
            }
            Self::Location(id) => ([3, 0], of(id)),
            Self::Named(id, role) => ([4, role as u8], of(id)),
            Self::Process(id, role) => {
                text = uuid(id).map_or_else(|| id.to_owned(), str::to_ascii_lowercase);
                ([5, role as u8], text.as_bytes())
            }
            Self::Origin(id) => ([6, 0], of(id)),
            Self::Membership(id) => ([7, 0], of(id)),
            Self::Child(id, relation) => ([8, relation as u8], of(id)),
            Self::Placed(id, relation) => ([9, relation as u8], of(id)),
            Self::Parent(id, relation) => ([10, relation as u8], of(id)),
            Self::Emptied(id, relation) => ([11, relation as u8], of(id)),
            Self::DeclaredId(id) => ([12, 0], id.as_bytes()),
            Self::DeclaredContent(digest) => ([13, 0], digest),
            Self::Corrective(id) => ([14, 0], id.as_bytes()),
            Self::Description(id) => ([15, 0], of(id)),
            Self::Content(digest) => ([16, 0], digest),
            Self::Declarations => ([17, 0], &[]),
        };
        let digest = Hasher::personal(b"weft.tix").chain(&tag).chain(value).finish();
        IndexKey(*digest.first_chunk().expect("a digest has 32 bytes"))
    }
}

impl IndexKey {
    /// The key of those events of this key whose time stands for a whole day. Such an event sorts
    /// at its midnight, so a search finds it here without reading all events of a day.
    pub(crate) fn of_whole_days(self) -> Self {
        Self(self.0.map(|byte| !byte))
    }
}

impl Record {
    /// The distinct keys under which a store lists the record.
    pub fn keys(&self) -> Vec<IndexKey> {
        let mut keys = Vec::new();
        let mut add = |key: Key<'_>| keys.push(key.digest());
        match &self.content {
            Content::Event(event) => {
                add_event_keys(event, &mut add);
                add_goods_keys(&event.facts, &mut add);
                add_parent_keys(&event.facts, &mut add);
            }
            Content::MasterData(element) if element.description().is_some() => {
                add(Key::Description(&element.id));
            }
            Content::MasterData(_) => {}
        }
        if self.event().is_some_and(|event| event.facts.is_whole_day()) {
            keys.extend(keys.clone().into_iter().map(IndexKey::of_whole_days));
        }
        keys.sort_unstable();
        keys.dedup();
        keys
    }

    /// The sort key of the record. Master data sorts by its capture.
    pub fn order(&self, recorded_ms: i64, position: u64) -> Order {
        Order {
            time: self.event().map_or(recorded_ms, Event::time),
            recorded: recorded_ms,
            position,
        }
    }
}

fn add_event_keys(event: &Event, add: &mut impl FnMut(Key<'_>)) {
    add(Key::Events);
    add(Key::EventId(event.id()));
    for location in event.facts.business_location.iter().chain(&event.facts.read_point) {
        add(Key::Location(location));
    }
    if event.is_declaration() {
        add(Key::Declarations);
        add(Key::DeclaredId(event.id()));
        add(Key::DeclaredContent(&event.content_digest()));
        event.corrective_ids().for_each(|id| add(Key::Corrective(id)));
    } else {
        add(Key::Content(&event.content_digest()));
    }
}

fn add_goods_keys(facts: &Facts, add: &mut impl FnMut(Key<'_>)) {
    for (code, id, is_input) in facts.codes() {
        let article = (!id.is_gs1_serial()).then(|| id.global_article());
        for code in id.mentions().iter().map(String::as_str).chain([code.as_ref()]) {
            add(Key::Code(code, is_input));
            if let Some(article) = &article {
                add(Key::ArticleCode(article.as_ref(), code, is_input));
            }
        }
    }
    for line in &facts.lines {
        add(Key::Named(&line.id, line.role));
        if let Some(product) = line.is_completed.then(|| line.id.article()).flatten() {
            add(Key::Named(&product, line.role));
        }
        if let Some(process) = &facts.process {
            add(Key::Process(process, line.role));
        }
        if facts.is_creation() || line.role == Role::Output {
            add(Key::Origin(&line.id));
        }
        if let Some(lot) = &line.lot {
            add(Key::Membership(lot));
            add(Key::Membership(&line.id));
        }
    }
}

fn add_parent_keys(facts: &Facts, add: &mut impl FnMut(Key<'_>)) {
    let Some(parent) = &facts.parent else { return };
    let subject = Key::Named(parent, Role::Subject);
    let Kind::Containment(relation) = facts.kind else { return add(subject) };
    let empties = facts.lines.is_empty();
    add(if empties { Key::Emptied(parent, relation) } else { Key::Parent(parent, relation) });
    if empties || facts.action == Action::Observe {
        add(subject);
    }
    for line in &facts.lines {
        add(Key::Child(&line.id, relation));
        if line.is_serial() && facts.action != Action::Delete {
            add(Key::Placed(&line.id, relation));
        }
    }
}
