//! Lookalikes: other identifiers that probably mean a lot, such as `k47` or `K47, K48` for `K47`.

use std::{collections::BTreeSet, slice};

use super::{Outcome, Reason, reader::Reader};
use crate::{
    Direction, Id, Lookup,
    epcis::Relation,
    id::{bare, folded},
    index::{Key, Window},
};

/// The lookalikes of a lot, each with the reason for its rows.
pub(super) fn of_lot<L: Lookup>(
    reader: &mut Reader<'_, L>,
    lot: &Id,
    direction: Direction,
) -> Outcome<Vec<(Id, Reason)>, L> {
    let Some(code) = lot.lot().filter(|_| lot.is_class()) else { return Ok(Vec::new()) };
    let article = lot.global_article();
    let codes = [folded(code), bare(code)];
    let mut keys = Vec::new();
    for code in codes.chunk_by(String::eq).filter_map(<[_]>::first) {
        keys.extend(keys_of(article.as_ref(), code, false));
        // An ingredient can have thousands of other uses, which a backward search does not read.
        if direction == Direction::Forward {
            keys.extend(keys_of(article.as_ref(), code, true));
        }
    }
    let mut examined = BTreeSet::new();
    let mut found = BTreeSet::new();
    for key in keys {
        for event in reader.during(key, Window::ALL)? {
            for id in event.facts.identifiers().filter(|id| id.can_mean(lot)) {
                if examined.insert(id.clone()) && (id.is_class() || !is_container(reader, id)?) {
                    reader.evidence.add(slice::from_ref(&event));
                    found.insert(id.clone());
                }
            }
        }
    }
    let with_reason = |id: Id| {
        let reason = match id.label() == lot.label() {
            true => format!("{id} has the code of the lot {lot}, and probably means that lot"),
            false => format!("{} probably means the lot {}", id.label(), lot.label()),
        };
        (id, reason.into())
    };
    Ok(found.into_iter().map(with_reason).collect())
}

/// Many products can share a code such as a date, so these keys leave out other products.
pub(super) fn keys_of<'a>(article: Option<&'a Id>, code: &'a str, is_input: bool) -> Vec<Key<'a>> {
    match article {
        Some(_) => [article, None].map(|one| Key::ArticleCode(one, code, is_input)).into(),
        None => vec![Key::Code(code, is_input)],
    }
}

fn is_container<L: Lookup>(reader: &mut Reader<'_, L>, id: &Id) -> Outcome<bool, L> {
    Ok(reader.first(Key::Parent(id, Relation::Aggregation))?.is_some())
}
