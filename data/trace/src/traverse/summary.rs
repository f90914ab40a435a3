//! Summary of an event: one line for people, equal in the terminal and in the explorer.

use super::{amount::Amount, entry::Row};
use crate::{
    Event, Goods, Id, Trace,
    epcis::{Action, Facts, Kind, Relation, Role},
};

/// Maximum number of items that a line names. The line counts the others.
const NAMED_MAX: usize = 3;

impl Event {
    /// Step, goods, container and places in one line, without the context of a trace.
    pub fn summary(&self) -> String {
        let facts = &self.facts;
        let side = |role: Role| {
            let lines = facts.lines.iter().filter(move |line| line.role == role);
            list(lines.map(|line| phrase(&line.id, Amount::of(line), false)))
        };
        let goods = match facts.kind {
            Kind::Transformation => format!("{} -> {}", side(Role::Input), side(Role::Output)),
            _ => side(Role::Subject),
        };
        let parent = if facts.action == Action::Delete { "out of" } else { "in" };
        let related = [
            (parent, facts.parent.as_ref()),
            ("at", facts.location()),
            ("from", facts.source.as_ref()),
            ("to", facts.destination.as_ref()),
        ];
        let related =
            related.iter().filter_map(|(word, id)| Some(format!(" {word} {}", (*id)?.label())));
        let text = goods + &String::from_iter(related);
        format!("{}  {}", step(facts), text.trim())
    }
}

pub(super) fn step(facts: &Facts) -> &str {
    match (facts.kind, &facts.step) {
        (Kind::Transformation, _) => "transformation",
        (_, Some(step)) => step,
        (Kind::Object, _) if facts.action == Action::Add => "creation",
        (Kind::Object, _) if facts.action == Action::Delete => "deletion",
        (Kind::Object | Kind::Extension, _) => "observation",
        (Kind::Containment(Relation::Aggregation), _) => "aggregation",
        (Kind::Containment(Relation::Association), _) => "association",
        (Kind::Transaction, _) => "transaction",
    }
}

/// The line of an event in a trace. No sum mixes stated goods with goods in doubt.
pub(super) fn marked_line(trace: &Trace, facts: &Facts, rows: &[Row]) -> String {
    let (doubted, stated): (Vec<_>, Vec<_>) = rows.iter().partition(|row| row.doubt.is_some());
    if doubted.is_empty() {
        line(trace, facts, &stated)
    } else if stated.is_empty() {
        line(trace, facts, &doubted) + " (in doubt)"
    } else if facts.is_transformation() {
        line(trace, facts, &Vec::from_iter(rows)) + " (partly in doubt)"
    } else {
        let more = goods_in_role(trace, &doubted, Role::Subject);
        format!("{} (and in doubt: {more})", line(trace, facts, &stated))
    }
}

fn goods_in_role(trace: &Trace, rows: &[&Row], role: Role) -> String {
    let goods: Vec<_> = rows.iter().filter(|row| row.role == role).map(|row| &row.goods).collect();
    let items = goods.chunk_by(|one, next| one.item == next.item && one.unit == next.unit);
    list(items.filter_map(|parts| {
        let Goods { item, unit, .. } = parts.first()?;
        let amount = |one: &&Goods| Some(Amount { quantity: one.quantity?, unit: unit.clone() });
        let is_implied = role == Role::Subject && *item == trace.item;
        Some(phrase(item, Amount::total(parts.iter().map(amount)), is_implied))
    }))
}

fn line(trace: &Trace, facts: &Facts, rows: &[&Row]) -> String {
    let side = |role: Role| goods_in_role(trace, rows, role);
    let what = match (facts.kind, &facts.parent) {
        _ if rows.iter().any(|row| row.role != Role::Subject) => {
            // The process stands for a side that other events have.
            let process = facts.process.as_deref().and_then(|uri| Id::parse(uri).ok());
            let sides = [Role::Input, Role::Output].map(|role| match (side(role), &process) {
                (goods, Some(process)) if goods.is_empty() => process.label(),
                (goods, _) => goods,
            });
            sides.join(" -> ")
        }
        (Kind::Containment(relation), Some(parent)) => {
            let children = match facts.lines.as_slice() {
                [] if relation == Relation::Association => "all parts".to_owned(),
                _ if rows.iter().any(|row| row.goods.item != *parent) => side(Role::Subject),
                [] => "everything".to_owned(),
                lines => list(lines.iter().map(|one| phrase(&one.id, Amount::of(one), false))),
            };
            let preposition = match facts.action {
                Action::Add => "into",
                Action::Observe => "in",
                Action::Delete => "out of",
            };
            format!("{children} {preposition} {}", parent.label())
        }
        _ => side(Role::Subject),
    };
    let place = match (facts.destination.as_ref(), facts.location()) {
        (Some(destination), _) if !facts.is_arrival() => format!(" to {}", trace.name(destination)),
        (_, Some(place)) | (Some(place), _) => format!(" at {}", trace.name(place)),
        (None, None) => String::new(),
    };
    what.trim().to_owned() + &place
}

/// An item with its amount. The amount alone stands for the item of the trace.
fn phrase(item: &Id, amount: Option<Amount>, is_implied: bool) -> String {
    let amount = match amount {
        Some(Amount { quantity, unit: Some(unit) }) => format!("{quantity} {unit}"),
        Some(Amount { quantity, .. }) if quantity != 1.0 || item.is_class() => quantity.to_string(),
        _ => return item.label(),
    };
    if is_implied { amount } else { format!("{amount} of {}", item.label()) }
}

fn list(mut phrases: impl Iterator<Item = String>) -> String {
    let named = phrases.by_ref().take(NAMED_MAX).collect::<Vec<_>>().join(", ");
    match phrases.count() {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}
