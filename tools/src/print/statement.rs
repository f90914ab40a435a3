//! Text of an entry of a statement.

use weft_core::units::Amount;
use weft_sdk::StatementEntry;
use weft_text::{format::grouped, labels::labelled};

/// An entry without its time.
pub(crate) fn entry_line(entry: &StatementEntry) -> String {
    let StatementEntry { kind, cause, id, .. } = entry;
    let amount = grouped(Amount(entry.amount));
    let balance = grouped(Amount(entry.balance));
    let word = match kind.as_str() {
        "credit" => "from",
        "debit" => "to",
        _ => "with",
    };
    let partner = entry.partner.as_ref().map(|partner| format!(" {word} {}", labelled(partner)));
    let reference = entry.reference.as_ref().map(|text| format!(" ({text:?})"));
    let partner = partner.unwrap_or_default();
    let reference = reference.unwrap_or_default();
    let source = if entry.change == 0 { ", paid from its deposit" } else { "" };
    format!(
        "{kind:<6} {amount:>13} {cause}{partner}{reference}{source}; balance {balance}\n       {id}"
    )
}
