//! Property tests of ledger snapshots, compared with plain copies.

use alloc::{collections::BTreeMap, vec::Vec};

use bytes::Bytes;
use proptest::{collection::vec, prelude::*};

use super::{
    super::{Ledger, PARTS, Part, part_root, snapshots::preserve, trie::mark_changed},
    Table, TestStore,
};
use crate::{
    codec::Encode as _,
    machine::execution::{KeyRange, Subtree, SubtreePage},
    object::{Object, ObjectKey},
    trie::join,
    units::{Amount, CommitIndex},
};

type Objects = BTreeMap<[u8; 32], u8>;

/// Few keys in few parts, so that conflicts are frequent.
fn key() -> impl Strategy<Value = [u8; 32]> {
    (0_u8..4, 0_u8..4).prop_map(|(part, rest)| {
        let mut key = [rest; 32];
        key[0] = part * 85;
        key
    })
}

/// An object with the content `value`.
fn bytes(value: u8) -> Bytes {
    Object::Supply(Amount(value.into())).to_bytes().into()
}

fn set(store: &mut TestStore, since: Option<CommitIndex>, key: [u8; 32], value: Option<u8>) {
    let mut tables = store.tables();
    preserve(since, &ObjectKey(key), &mut tables);
    mark_changed(&ObjectKey(key), &mut tables);
    tables.pending.set(Table::Object, &key, value.map(bytes));
}

fn part_of(objects: &Objects, part: u8) -> Part {
    let of_part = objects.iter().filter(|(key, _)| key[0] == part);
    of_part.map(|(key, value)| (ObjectKey(*key), bytes(*value))).collect()
}

/// Commit of a snapshot, the objects at that commit, and the trie nodes over its parts.
type Snapshot = (CommitIndex, Objects, Vec<[u8; 32]>);

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Takes snapshots between random changes. Each one equals the ledger at its commit, and its
    /// parts hash to the state root.
    #[test]
    fn snapshot_equals_the_ledger_at_its_commit(
        steps in vec(vec((key(), proptest::option::of(any::<u8>())), 0..6), 1..6),
    ) {
        let (mut store, mut objects) = (TestStore::default(), Objects::new());
        let mut snapshots: Vec<Snapshot> = Vec::new();
        for (index, changes) in (1..).map(CommitIndex).zip(steps) {
            let since = snapshots.last().map(|(index, ..)| *index);
            for (key, value) in changes {
                set(&mut store, since, key, value);
                match value {
                    Some(value) => objects.insert(key, value),
                    None => objects.remove(&key),
                };
            }
            let root = Ledger::state_root(&mut store.tables());
            let parts = Ledger::parts(&store.tables());
            prop_assert_eq!((parts.len(), join(&parts)), (PARTS, root));
            snapshots.push((index, objects.clone(), parts));
            store.flush();
        }
        for (index, objects, parts) in &snapshots {
            let since = snapshots.iter().map(|(index, ..)| *index).filter(|later| later >= index);
            let since: Vec<CommitIndex> = since.collect();
            for part in 0..=u8::MAX {
                let (range, since) = (KeyRange::of_part(part), since.iter().copied());
                let here = Vec::from_iter(Ledger::part(range, since, &store.written));
                prop_assert_eq!(part_root(&here), parts[usize::from(part)]);
                prop_assert_eq!(here, part_of(objects, part));
            }
        }
    }

    /// Replacing all parts by those of another ledger gives the root of the other ledger.
    #[test]
    fn replacing_all_parts_gives_the_other_ledger(
        own in proptest::collection::btree_map(key(), any::<u8>(), 0..10),
        other in proptest::collection::btree_map(key(), any::<u8>(), 0..10),
    ) {
        let roots = [&own, &other].map(|objects| {
            let mut store = TestStore::default();
            objects.iter().for_each(|(key, value)| set(&mut store, None, *key, Some(*value)));
            (Ledger::state_root(&mut store.tables()), store)
        });
        let [(_, mut store), (expected, _)] = roots;
        store.flush();
        let mut root = [0; 32];
        for part in 0..=u8::MAX {
            let range = KeyRange::of_part(part);
            Ledger::replace_part(range, &part_of(&other, part), &mut store.tables());
            root = Ledger::state_root(&mut store.tables());
            store.flush();
        }
        prop_assert_eq!(root, expected);
        prop_assert_eq!(store.all(Table::Object).len(), other.len());
    }

    /// Pages of any size replace a part, and no page verifies after a change.
    #[test]
    fn pages_replace_a_part_of_any_size(
        own in vec(any::<[u8; 2]>(), 0..40),
        other in vec(any::<[u8; 2]>(), 1..40),
        bytes_max in 0..400_u64,
    ) {
        let [(_, mut store), (root, server)] = [own, other].map(|keys| {
            let mut store = TestStore::default();
            for [high, low] in keys {
                let mut key = [low; 32];
                key[..2].copy_from_slice(&[7, high & 0xc3]);
                set(&mut store, None, key, Some(high));
            }
            let root = Ledger::state_root(&mut store.tables());
            store.flush();
            (root, store)
        });
        let mut open = Vec::from([Subtree { range: KeyRange::of_part(7), root }]);
        while let Some(subtree) = open.pop() {
            let all = Ledger::part(subtree.range, [].into_iter(), &server.written);
            let mut page = SubtreePage::of(all, bytes_max);
            prop_assert!(page.objects.len() as u64 <= 1 + bytes_max / 32);
            let (range, remaining) = page.verify(&subtree).unwrap();
            Ledger::replace_part(range, &page.objects, &mut store.tables());
            store.flush();
            open.extend(remaining);
            if bytes_max % 2 == 0 || page.rest.pop().is_none() {
                page.objects.pop();
            }
            prop_assert_eq!(page.verify(&subtree), None);
        }
        prop_assert_eq!(Ledger::state_root(&mut store.tables()), root);
    }
}
