//! One unwritten batch with its indexes. The first read builds an index; most are never needed.

use std::{cell::OnceCell, collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use weft_core::{
    digest::{BodyId, KeyId, TxId},
    keys::PublicKey,
    machine::{Attached, Batch, Table},
};

/// The key of a record with its new value. `None` deletes the record.
type RecordWrite = (Vec<u8>, Option<Bytes>);

/// Ids with their places in a list of the batch, ascending.
type Index<Id> = OnceCell<Vec<(Id, usize)>>;

#[derive(Debug)]
pub(super) struct Layer {
    pub(super) batch: Arc<Batch>,
    transactions: Index<TxId>,
    bodies: Index<BodyId>,
    keys: Index<KeyId>,
    tables: OnceCell<BTreeMap<Table, Vec<RecordWrite>>>,
}

impl Layer {
    pub(super) const fn new(batch: Arc<Batch>) -> Self {
        Self {
            batch,
            transactions: OnceCell::new(),
            bodies: OnceCell::new(),
            keys: OnceCell::new(),
            tables: OnceCell::new(),
        }
    }

    pub(super) fn transaction(&self, id: TxId) -> Option<&Attached> {
        find(&self.transactions, &self.batch.attached, |one| one.tx.id(), id).next()
    }

    pub(super) fn attachments(&self, body: BodyId) -> impl Iterator<Item = &Attached> {
        find(&self.bodies, &self.batch.attached, |one| one.tx.body_id(), body)
    }

    pub(super) fn key(&self, id: KeyId) -> Option<&PublicKey> {
        find(&self.keys, &self.batch.keys, PublicKey::id, id).next()
    }

    /// The writes of `table` at or above `from`, ascending by key.
    pub(super) fn writes(&self, table: Table, from: &[u8]) -> &[RecordWrite] {
        let tables = self.tables.get_or_init(|| {
            let mut tables = BTreeMap::<_, Vec<_>>::new();
            for (table, key, value) in self.batch.records.iter() {
                tables.entry(table).or_default().push((key.to_vec(), value.cloned()));
            }
            tables
        });
        let Some(writes) = tables.get(&table) else { return &[] };
        writes.split_at(writes.partition_point(|(key, _)| key.as_slice() < from)).1
    }
}

/// The items with `id`, in their order.
fn find<'a, T, Id: Ord>(
    index: &'a Index<Id>,
    items: &'a [T],
    id_of: fn(&T) -> Id,
    id: Id,
) -> impl Iterator<Item = &'a T> {
    let index = index.get_or_init(|| {
        let mut index = Vec::from_iter(items.iter().map(id_of).zip(0..));
        index.sort_unstable();
        index
    });
    let found = index.iter().skip(index.partition_point(|(other, _)| *other < id));
    found.take_while(move |(other, _)| *other == id).filter_map(|(_, place)| items.get(*place))
}
