//! Facts of an event: the fields that traces and queries read, in normal form.

use std::borrow::Cow;

use serde_json::Value;

use super::Fields as _;
use crate::{
    Document, Id,
    id::decode,
    parse_time,
    time::{MINUTE_MS, latest_instant, parse_offset},
    vocabulary::{CONSIGNMENT, local_name, word},
};

/// The fields that name goods: a list of instances and a list of quantities for each purpose.
pub(super) const LISTS: [([&str; 2], Role); 4] = [
    (["epcList", "quantityList"], Role::Subject),
    (["childEPCs", "childQuantityList"], Role::Subject),
    (["inputEPCList", "inputQuantityList"], Role::Input),
    (["outputEPCList", "outputQuantityList"], Role::Output),
];

#[derive(Clone, Debug)]
pub(crate) struct Facts {
    pub(crate) id: String,
    pub(crate) time: i64,
    /// The last instant for which `time` can stand.
    pub(crate) latest: i64,
    /// The `eventTimeZoneOffset`.
    pub(crate) offset_ms: i64,
    pub(crate) kind: Kind,
    pub(crate) action: Action,
    /// The business step as a word, if the step is a standard one.
    pub(crate) step: Option<String>,
    pub(crate) parent: Option<Id>,
    /// Ascending by identifier.
    pub(crate) lines: Vec<Line>,
    /// The `lotNumber`: the code on the label of the goods that the event creates.
    lot_number: Option<String>,
    /// The `transformationID`.
    pub(crate) process: Option<String>,
    pub(crate) business_location: Option<Id>,
    pub(crate) read_point: Option<Id>,
    pub(crate) source: Option<Id>,
    pub(crate) destination: Option<Id>,
    /// The other destinations with the type of `destination`.
    pub(crate) further_destinations: Vec<Id>,
    pub(crate) documents: Vec<Document>,
    pub(crate) streams: Vec<SensorStream>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Object,
    Containment(Relation),
    Transaction,
    Transformation,
    Extension,
}

/// Kind of containment. Each kind ends separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Relation {
    Aggregation,
    Association,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Add,
    Observe,
    Delete,
}

/// One element of a list of goods.
#[derive(Clone, Debug)]
pub(crate) struct Line {
    pub(crate) id: Id,
    pub(crate) role: Role,
    /// Whether the element is in a list of quantities.
    pub(crate) is_counted: bool,
    /// Whether the element has only a GTIN, to which the `lotNumber` adds the lot.
    pub(crate) is_completed: bool,
    pub(crate) quantity: Option<f64>,
    pub(crate) unit: Option<String>,
    /// The lot of which a serial is a member.
    pub(crate) lot: Option<Id>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Role {
    /// An object or a child.
    Subject,
    Input,
    Output,
}

/// Stream that `rawData` names as `weft:ADDRESS/STREAM`.
#[derive(Clone, Debug)]
pub(crate) struct SensorStream {
    pub(crate) device: Option<Id>,
    pub(crate) address: String,
    pub(crate) stream: String,
}

impl Facts {
    /// Reads a valid event.
    pub(super) fn of(event: &Value) -> Self {
        let kind = Kind::of(event.text("type").unwrap_or_default());
        let documents = event.list("bizTransactionList").iter().filter_map(|one| {
            let kind = one.text("type").map(|kind| word(kind).to_owned());
            Some(Document { kind, id: one.text("bizTransaction")?.to_owned() })
        });
        let time = event.text("eventTime").and_then(parse_time).unwrap_or_default();
        let mut attributes = event.field("ilmd").as_object().into_iter().flatten();
        let lot_number = attributes.find(|(name, _)| local_name(name) == "lotNumber");
        let lot_number = lot_number.and_then(|(_, code)| code.as_str()).filter(|it| !it.is_empty());
        let offset_ms = parse_offset(event.text("eventTimeZoneOffset").unwrap_or_default());
        let mut destinations = endpoints(event.list("destinationList"), "destination");
        let destination = destinations.next();
        let further = destinations.filter(|one| Some(one) != destination.as_ref());
        Self {
            id: event.text("eventID").unwrap_or_default().to_owned(),
            time,
            latest: latest_instant(time, offset_ms),
            offset_ms,
            kind,
            action: match event.text("action") {
                Some("ADD") => Action::Add,
                Some("DELETE") => Action::Delete,
                _ => Action::Observe,
            },
            step: event.text("bizStep").map(|step| word(step).to_owned()),
            parent: identifier(event.field("parentID")),
            lines: lines(event, lot_number),
            lot_number: lot_number.map(str::to_owned),
            process: process(event).map(str::to_owned),
            business_location: identifier(event.field("bizLocation").field("id")),
            read_point: identifier(event.field("readPoint").field("id")),
            source: endpoints(event.list("sourceList"), "source").next(),
            further_destinations: further.collect(),
            destination,
            documents: documents.collect(),
            streams: event.list("sensorElementList").iter().flat_map(streams).collect(),
        }
    }

    pub(crate) fn lines_of<'a>(&'a self, id: &'a Id) -> impl Iterator<Item = &'a Line> {
        let first = self.lines.partition_point(|line| line.id < *id);
        self.lines.iter().skip(first).take_while(move |line| line.id == *id)
    }

    /// The parent, the goods, and the lots of serials.
    pub(crate) fn identifiers(&self) -> impl Iterator<Item = &Id> {
        let goods = self.lines.iter().flat_map(|line| line.lot.iter().chain([&line.id]));
        goods.chain(&self.parent)
    }

    /// The `lotNumber`, if it labels a lot whose identifier is no GS1 key.
    pub(crate) fn label(&self, line: &Line) -> Option<&str> {
        let is_labelled = line.is_counted && line.role != Role::Input && !line.id.is_gs1();
        self.lot_number.as_deref().filter(|_| is_labelled)
    }

    /// Each code that a person can type, with its identifier and whether that is an input.
    pub(crate) fn codes(&self) -> impl Iterator<Item = (Cow<'_, str>, &Id, bool)> {
        let of_lines = self.lines.iter().flat_map(|line| {
            let label = self.label(line).map(|label| (label.into(), &line.id));
            let codes = line.lot.iter().chain([&line.id]).filter_map(|id| Some((id.code()?, id)));
            codes.chain(label).map(|(code, id)| (code, id, line.role == Role::Input))
        });
        of_lines.chain(self.parent.iter().filter_map(|id| Some((id.code()?, id, false))))
    }

    /// Whether the time stands for a whole day.
    pub(crate) const fn is_whole_day(&self) -> bool {
        self.latest - self.time >= MINUTE_MS
    }

    /// Whether the goods have reached the place of the event.
    pub(crate) fn is_arrival(&self) -> bool {
        matches!(self.step.as_deref(), Some("receiving" | "arriving" | "accepting"))
    }

    /// Whether the goods leave for a receiver.
    pub(crate) fn is_shipment(&self) -> bool {
        match self.step.as_deref() {
            Some(step) => matches!(step, "shipping" | "departing"),
            None => self.destination.is_some() && self.destination.as_ref() != self.location(),
        }
    }

    pub(crate) fn location(&self) -> Option<&Id> {
        self.business_location.as_ref().or(self.read_point.as_ref())
    }

    pub(crate) fn is_receiving(&self) -> bool {
        self.step.as_deref() == Some("receiving")
    }

    pub(crate) fn is_transformation(&self) -> bool {
        self.kind == Kind::Transformation
    }

    /// Whether the event only states that its goods and its container moved together.
    pub(crate) fn is_consignment(&self) -> bool {
        self.step.as_deref() == Some(CONSIGNMENT)
    }

    /// Whether the objects of the event begin to exist.
    pub(crate) fn is_creation(&self) -> bool {
        self.kind == Kind::Object && self.action == Action::Add
    }
}

impl Kind {
    pub(super) fn of(name: &str) -> Self {
        match name {
            "ObjectEvent" => Self::Object,
            "AggregationEvent" => Self::Containment(Relation::Aggregation),
            "AssociationEvent" => Self::Containment(Relation::Association),
            "TransactionEvent" => Self::Transaction,
            "TransformationEvent" => Self::Transformation,
            _ => Self::Extension,
        }
    }
}

impl Relation {
    pub(crate) const ALL: [Self; 2] = [Self::Aggregation, Self::Association];
}

impl Line {
    /// Whether the line names one physical thing, which has at most one parent per relation.
    pub(crate) fn is_serial(&self) -> bool {
        !self.is_counted && !self.id.is_class()
    }
}

fn identifier(value: &Value) -> Option<Id> {
    Id::parse(value.as_str()?).ok()
}

/// The `transformationID`, unless it is empty.
pub(super) fn process(event: &Value) -> Option<&str> {
    event.text("transformationID").filter(|id| !id.is_empty())
}

fn lines(event: &Value, lot_number: Option<&str>) -> Vec<Line> {
    let mut lines = Vec::new();
    for (names, role) in LISTS {
        for element in names.iter().flat_map(|name| event.list(name)) {
            let Some(id) = identifier(element.get("epcClass").unwrap_or(element)) else { continue };
            let code = lot_number.filter(|_| role != Role::Input);
            let completed = code.and_then(|code| id.with_lot(code));
            let is_completed = completed.is_some();
            let id = completed.unwrap_or(id);
            lines.push(Line {
                is_completed,
                role,
                is_counted: element.is_object(),
                quantity: element.field("quantity").as_f64(),
                unit: element.text("uom").map(str::to_owned),
                lot: id.lot_of_serial().or_else(|| id.in_lot(code?)),
                id,
            });
        }
    }
    lines.sort_by(|one, other| one.id.cmp(&other.id));
    lines
}

/// The locations in a list of sources or destinations, or else the parties of the first type.
fn endpoints<'a>(list: &'a [Value], field: &'a str) -> impl Iterator<Item = Id> {
    let kind = |one: &'a Value| one.text("type").map(word);
    let location = list.iter().find(|one| kind(one) == Some("location"));
    let wanted = location.or(list.first()).and_then(kind);
    list.iter()
        .filter(move |one| kind(one) == wanted)
        .filter_map(|one| identifier(one.field(field)))
}

fn streams(element: &Value) -> impl Iterator<Item = SensorStream> {
    let metadata = element.field("sensorMetadata");
    element.list("sensorReport").iter().chain([metadata]).filter_map(move |part| {
        let (address, stream) = part.text("rawData")?.strip_prefix("weft:")?.split_once('/')?;
        let device = [part, metadata].iter().find_map(|one| identifier(one.field("deviceID")));
        Some(SensorStream { device, address: address.to_owned(), stream: decode(stream).into() })
    })
}
