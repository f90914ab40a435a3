//! Assessment of a trace: the goods that it lists in doubt, and the balance of each lot.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::Id;

/// The additions to a [`Trace`](crate::Trace). In JSON, both share one object.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Assessment {
    /// Ascending by event, and then by goods.
    pub doubts: Vec<Doubt>,
    /// One balance for the item and for each lot that was made from it. A trace with `since` or
    /// `until` has none.
    pub balances: Vec<Balance>,
    /// Only after a verification: for each event, the time at which its proof shows it to exist.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub not_after: Vec<Option<i64>>,
}

/// Goods of which the data leaves open whether an event applies to them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Doubt {
    /// Index in the events of the trace.
    pub event: usize,
    /// Index in the goods of that event.
    pub goods: usize,
    /// The reason, for people.
    pub reason: String,
}

/// Mass balance of a lot at the company that made it, or else at the first company that states it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Balance {
    /// The lot.
    pub lot: Id,
    /// The created quantity; `None` if no event creates the lot.
    pub made: Option<Quantity>,
    /// The received quantity, if no event creates the lot.
    pub received: Option<Quantity>,
    /// The quantity that came back after a shipment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub returned: Option<Quantity>,
    /// The quantity that was processed, sold or destroyed. Of a rework, only the loss counts.
    pub used: Option<Quantity>,
    /// The sums for each receiver.
    pub shipped: Vec<Shipment>,
    /// The rest after use, direct shipments and returns. It is negative if more left than came.
    pub unaccounted: Quantity,
}

/// The sum of the shipments of one kind and unit to one receiver.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Shipment {
    /// The destination, if the events state one.
    pub to: Option<Id>,
    /// The effect on the balance.
    pub kind: ShipmentKind,
    /// The sum.
    #[serde(flatten)]
    pub quantity: Quantity,
}

/// Effect of a shipment on a balance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ShipmentKind {
    /// The goods leave the stock.
    Direct,
    /// The goods were shipped before, so the balance counts them already.
    Onward,
    /// The shipment is in doubt, so its goods stay unaccounted.
    Possible,
}

/// A sum of quantities.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Quantity {
    /// `None` if a part is unknown, or if the parts have different units.
    pub quantity: Option<f64>,
    /// The unit; `None` for pieces.
    pub unit: Option<String>,
}

impl Assessment {
    /// The reason why an element of the goods of an event is in doubt.
    pub fn doubt(&self, event: usize, goods: usize) -> Option<&str> {
        let found = self.doubts.binary_search_by_key(&(event, goods), |one| (one.event, one.goods));
        Some(&self.doubts.get(found.ok()?)?.reason)
    }
}

impl fmt::Display for Quantity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.quantity, &self.unit) {
            (Some(quantity), Some(unit)) => write!(f, "{quantity} {unit}"),
            (Some(quantity), None) => write!(f, "{quantity}"),
            (None, _) => f.write_str("unknown"),
        }
    }
}
