//! Bills: bought and sold quantities by month, partner and stream, as JSON and as CSV.

use serde::{Deserialize, Serialize};

use super::{content::foreign, text};

/// The purchases and the sales of a market directory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Bill {
    /// The name of the base unit, if the node states one.
    pub currency: Option<String>,
    /// The rows, in the order of month, side, partner and stream.
    pub rows: Vec<BillRow>,
    /// The reasons why rows can be missing.
    pub warnings: Vec<String>,
}

/// The direction of a trade.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
pub enum BillSide {
    /// The own account has paid.
    #[default]
    Bought,
    /// The partner has paid.
    Sold,
}

/// The trade of one month with one partner, of one stream at one price. Amounts are in base units.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct BillRow {
    /// The month of the delivery in UTC, such as `2027-01`. `None` if an earlier version or another
    /// copy of the directory has made the trade.
    pub month: Option<String>,
    /// The direction.
    pub side: BillSide,
    /// The own address.
    pub account: String,
    /// The address of the other side.
    pub partner: String,
    /// The label of that address, or its name as the partner of a site.
    pub partner_name: Option<String>,
    /// The name of the stream.
    pub stream: String,
    /// The unit of the quantity, such as `net-reading`.
    pub unit: String,
    /// The number of paid units.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub quantity: u64,
    /// The price of one unit.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub unit_price: u64,
    /// The quantity times the unit price.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub amount: u128,
    /// The part of the amount for which no readings have arrived. Only a buyer knows it.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub undelivered: u128,
    /// The part of the amount that has returned to the buyer, because nobody claimed it in time.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub lapsed: u128,
    /// The part of the amount whose claim is still to come, or was pruned before this side saw it.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub unconfirmed: u128,
}

impl Bill {
    /// The header of a CSV file.
    pub const COLUMNS: &[&str] = &[
        "month",
        "side",
        "account",
        "partner",
        "partner_name",
        "stream",
        "unit",
        "quantity",
        "unit_price",
        "amount",
        "currency",
        "undelivered",
        "lapsed",
        "unconfirmed",
    ];

    /// The cells of each row, in the order of [`Self::COLUMNS`]. A spreadsheet executes none.
    pub fn cells(&self) -> impl Iterator<Item = Vec<String>> {
        self.rows.iter().map(|row| {
            let cells = [
                row.month.as_deref().unwrap_or_default(),
                row.side.name(),
                &row.account,
                &row.partner,
                row.partner_name.as_deref().unwrap_or_default(),
                &row.stream,
                &row.unit,
                &row.quantity.to_string(),
                &row.unit_price.to_string(),
                &row.amount.to_string(),
                self.currency.as_deref().unwrap_or_default(),
                &row.undelivered.to_string(),
                &row.lapsed.to_string(),
                &row.unconfirmed.to_string(),
            ];
            cells.map(|cell| foreign::cell(cell).into_owned()).to_vec()
        })
    }
}

impl BillSide {
    /// The name in JSON and CSV.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Bought => "bought",
            Self::Sold => "sold",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_follow_the_columns_and_foreign_text_stays_text() {
        let row = BillRow { stream: "=1+1".into(), lapsed: 7, ..BillRow::default() };
        let bill = Bill { currency: Some("@x".into()), rows: vec![row], warnings: Vec::new() };
        let cells = bill.cells().next().unwrap();
        assert_eq!(cells.len(), Bill::COLUMNS.len());
        assert_eq!(cells.join(","), ",bought,,,,'=1+1,,0,0,0,'@x,0,7,0");
    }
}
