//! Event of a row: the step selects the type of the EPCIS event and the meaning of the cells.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use weft_trace::{Id, Record, format_time, vocabulary::CONSIGNMENT};

use super::{
    columns::Column,
    fsma,
    row::{Row, bare_gtin, missing},
    words,
};
use crate::failure::Failure;

/// Names of the members for single items, and for quantities.
type ListNames = (&'static str, &'static str);

const OBJECTS: ListNames = ("epcList", "quantityList");
const CHILDREN: ListNames = ("childEPCs", "childQuantityList");
const INPUTS: ListNames = ("inputEPCList", "inputQuantityList");
const OUTPUTS: ListNames = ("outputEPCList", "outputQuantityList");
const GOODS: &str = "goods: a gtin with its lot, a lot, a serial or an item";

/// An event that takes its members from a row.
struct EventBuilder<'a, 'b> {
    row: &'a mut Row<'b>,
    members: Vec<(&'static str, Value)>,
}

/// The event of a row, without an id.
pub(super) fn of_row(row: &mut Row<'_>, step: &str) -> Result<Value, Failure> {
    let mut event = EventBuilder { row, members: Vec::new() };
    if let (Some(document), "input" | "output") = (event.row.cells.get(&Column::Document), step) {
        let document = *document;
        event.row.cells.entry(Column::Process).or_insert(document);
    }
    let location = event.add_circumstances()?;
    match step {
        "input" => event.transformation(INPUTS),
        "output" => event.transformation(OUTPUTS),
        "packing" | "loading" => event.aggregation(step, "ADD"),
        "unpacking" | "unloading" => event.aggregation(step, "DELETE"),
        "installing" => event.association(step, "ADD", location),
        "removing" => event.association(step, "DELETE", location),
        "commissioning" => event.object(step, "ADD"),
        _ if fsma::is_creation(step) => event.object(step, "ADD"),
        _ => event.object(step, "OBSERVE"),
    }?;
    Ok(Value::from_iter(event.members))
}

/// The second event of a row that moves goods and names their container. The first event has no
/// container, because the event of a container applies to all its loads.
pub(super) fn consignment(row: &mut Row<'_>, step: &str) -> Result<Option<Value>, Failure> {
    if !["shipping", "departing", "receiving", "arriving"].contains(&step) {
        return Ok(None);
    }
    let mut copy = row.clone();
    // An invalid container has no effect, so a file of an earlier capture stays valid.
    let container = copy.id(Column::Container).ok().flatten().filter(|id| !id.is_class());
    let Some((goods, container)) = copy.goods()?.zip(container) else { return Ok(None) };
    row.take(Column::Container);
    let mut event = EventBuilder { row: &mut copy, members: Vec::new() };
    event.add_circumstances()?;
    event.set_kind("ObjectEvent", CONSIGNMENT, "OBSERVE");
    if goods.is_class() {
        event.set(OBJECTS.0, [container.uri()]);
        event.set(OBJECTS.1, json!([{ "epcClass": goods.uri() }]));
    } else {
        event.set(OBJECTS.0, Vec::from_iter(BTreeSet::from([container.uri(), goods.uri()])));
    }
    Ok(Some(Value::from_iter(event.members)))
}

/// The master data of a row with the step `describe`.
pub(super) fn description(row: &mut Row<'_>) -> Result<Record, Failure> {
    let text = row.take(Column::Text).ok_or_else(|| missing("a text"))?;
    let subjects = [row.goods()?, row.id(Column::Location)?, row.id(Column::Container)?];
    match Vec::from_iter(subjects.iter().flatten()).as_slice() {
        [subject] => Ok(Record::description(subject, text)),
        _ => Err(missing("exactly one of a product, a location and a container")),
    }
}

impl EventBuilder<'_, '_> {
    /// Adds time, places and document. Returns the location.
    fn add_circumstances(&mut self) -> Result<Option<Id>, Failure> {
        let (time, offset) = self.row.time.ok_or_else(|| missing("a time"))?;
        let sign = if offset.is_negative() { '-' } else { '+' };
        let minutes = offset.seconds().abs() / 60;
        self.set("eventTime", format_time(time.as_millis().cast_signed()));
        self.set("eventTimeZoneOffset", format!("{sign}{:02}:{:02}", minutes / 60, minutes % 60));
        for (column, list, member) in
            [(Column::From, "sourceList", "source"), (Column::To, "destinationList", "destination")]
        {
            if let Some(place) = self.row.id(column)? {
                self.set(list, json!([{ "type": "location", member: place.uri() }]));
            }
        }
        if let Some(document) = self.row.id(Column::Document)? {
            let kind =
                self.row.take(Column::DocumentType).map(|cell| match words::document_type(cell) {
                    Some(word) => word.to_owned(),
                    None if words::is_uri(cell) => cell.to_owned(),
                    None => self.row.local(cell).uri(),
                });
            let members = [("bizTransaction", document.uri())]
                .into_iter()
                .chain(kind.map(|kind| ("type", kind)));
            self.set("bizTransactionList", [Value::from_iter(members)]);
        }
        let location = self.row.id(Column::Location)?;
        if let Some(place) = &location {
            self.set("bizLocation", json!({ "id": place.uri() }));
        }
        Ok(location)
    }

    fn object(&mut self, step: &str, action: &str) -> Result<(), Failure> {
        self.set_kind("ObjectEvent", step, action);
        if let Some(goods) = self.row.goods()? {
            return self.add_goods(&goods, OBJECTS);
        }
        let container = self.row.id(Column::Container)?.ok_or_else(|| missing(GOODS))?;
        self.set(OBJECTS.0, [container.uri()]);
        Ok(())
    }

    fn aggregation(&mut self, step: &str, action: &str) -> Result<(), Failure> {
        self.set_kind("AggregationEvent", step, action);
        let parent = self.row.id(Column::Container)?.ok_or_else(|| missing("a container"))?;
        let child = self.row.goods()?;
        if action == "DELETE"
            && child.as_ref().is_some_and(Id::is_class)
            && self.row.quantity.is_none()
        {
            let remark = "the quantity is unknown, so a rest of the lot can stay in the container";
            self.row.remarks.push(remark.to_owned());
        }
        self.link(&parent, child, action)
    }

    fn association(
        &mut self,
        step: &str,
        action: &str,
        location: Option<Id>,
    ) -> Result<(), Failure> {
        self.set_kind("AssociationEvent", step, action);
        let parent = self.row.id(Column::Container)?.or(location);
        let mut child = self.row.goods()?;
        if let Some(uri) = self.row.take(Column::Logger).and_then(|name| self.row.loggers.get(name))
        {
            // The schema of EPCIS demands a report beside the metadata.
            let report = json!([{ "type": "urn:weft:stream", "uriValue": uri }]);
            self.set(
                "sensorElementList",
                json!([{ "sensorMetadata": { "rawData": uri }, "sensorReport": report }]),
            );
            child.get_or_insert(Id::parse(uri).map_err(Failure::usage)?);
        }
        self.link(&parent.ok_or_else(|| missing("a container or a location"))?, child, action)
    }

    fn transformation(&mut self, lists: ListNames) -> Result<(), Failure> {
        let process = self.row.id(Column::Process)?;
        let process = process
            .ok_or_else(|| missing("a process or a document, which joins inputs and outputs"))?;
        self.set("type", "TransformationEvent");
        self.set("transformationID", process.uri());
        let goods = self.row.goods()?.ok_or_else(|| missing(GOODS))?;
        self.add_goods(&goods, lists)
    }

    /// A `DELETE` without a child empties the parent.
    fn link(&mut self, parent: &Id, child: Option<Id>, action: &str) -> Result<(), Failure> {
        self.set("parentID", parent.uri());
        match child {
            Some(child) => self.add_goods(&child, CHILDREN),
            None if action == "DELETE" && self.row.quantity.is_none() => Ok(()),
            None => Err(missing(GOODS)),
        }
    }

    fn add_goods(&mut self, goods: &Id, (items, quantities): ListNames) -> Result<(), Failure> {
        let quantity = self.row.take(Column::Quantity).and(self.row.quantity);
        let unit = self.row.take(Column::Unit).map(words::unit).transpose()?.flatten();
        if !goods.is_class() {
            if quantity.is_some_and(|quantity| quantity.total_cmp(&1.0).is_ne()) {
                return Err(Failure::usage(format!(
                    "{} is a single item, which has no quantity",
                    goods.label()
                ))
                .next("write the code of a lot in the column lot, or pass --column item=lot"));
            }
            self.set(items, [goods.uri()]);
            return Ok(());
        }
        if bare_gtin(goods).is_some() {
            self.row.remarks.push("no trace follows a GTIN without lot or serial".to_owned());
        }
        let mut element = vec![("epcClass", json!(goods.uri()))];
        if let Some(quantity) = quantity {
            // The text of a whole number has no fraction.
            let number = quantity.to_string().parse().ok().filter(|_| quantity > 0.0);
            element.push(("quantity", number.ok_or_else(|| missing("a quantity above 0"))?));
            element.extend(unit.map(|unit| ("uom", json!(unit))));
        }
        self.set(quantities, [Value::from_iter(element)]);
        Ok(())
    }

    fn set_kind(&mut self, event_type: &str, step: &str, action: &str) {
        self.set("type", event_type);
        self.set("bizStep", step);
        self.set("action", action);
    }

    fn set(&mut self, member: &'static str, value: impl Into<Value>) {
        self.members.push((member, value.into()));
    }
}
