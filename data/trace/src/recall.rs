//! Recall list: a table with one row for each traced item, event and container.

use crate::{Document, Goods, Id, Trace, TracedEvent, format_time};

/// Names of the columns.
pub const RECALL_COLUMNS: [&str; 17] = [
    "item",
    "lot",
    "product",
    "quantity",
    "unit",
    "step",
    "time",
    "location",
    "from",
    "to",
    "lot_source",
    "document_type",
    "document",
    "container",
    "company",
    "event",
    "proved",
];

impl Trace {
    /// The rows, ascending by time. An unknown value is an empty cell. No cell is escaped.
    pub fn recall_rows(&self) -> Vec<[String; 17]> {
        let events = self.events.iter();
        events.flat_map(|event| event.goods.iter().map(|goods| self.row(event, goods))).collect()
    }

    fn row(&self, event: &TracedEvent, goods: &Goods) -> [String; 17] {
        let place = |id: &Option<Id>| match id.as_ref().map(|id| (id.label(), self.names.get(id))) {
            Some((key, Some(name))) if key.starts_with('(') => format!("{name} {key}"),
            Some((code, Some(name))) if code != *name => format!("{name} ({code})"),
            Some((label, _)) => label,
            None => String::new(),
        };
        let documents = |cell: fn(&Document) -> String| {
            event.documents.iter().map(cell).collect::<Vec<_>>().join(" | ")
        };
        [
            goods.item.to_string(),
            goods.lot.clone().unwrap_or_default(),
            self.names.get(&goods.item).cloned().unwrap_or_default(),
            goods.quantity.map(|quantity| quantity.to_string()).unwrap_or_default(),
            goods.unit.clone().unwrap_or_default(),
            event.step.clone(),
            format_time(event.time),
            place(&event.location),
            place(&event.from),
            place(&event.to),
            place(&goods.lot_source),
            documents(|document| document.kind.clone().unwrap_or_default()),
            documents(Document::label),
            goods.container.as_ref().map(Id::label).unwrap_or_default(),
            event.company.name.clone(),
            event.id.clone(),
            event.proved.to_string(),
        ]
    }
}
