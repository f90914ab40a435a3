//! The series index against a sorted list, with late rows, pruning and limits.

use std::{collections::BTreeSet, sync::Arc};

use proptest::prelude::*;
use weft_core::{
    address::Address,
    digest::{CommitId, KeyId},
    time::Time,
    tx::StreamName,
    units::CommitIndex,
};
use weft_series::{BLOCK_ROWS_MAX, Block, Cell, Column, Row, RowId, Tags, Visible};

use super::*;
use crate::{MemoryStore, time_index::LedgerPosition};

/// Progress that every store accepts, because commit 0 is below its lowest commit.
const START: Progress =
    Progress { next: LedgerPosition(7), commit: CommitIndex(0), id: CommitId([0; 32]) };

const ISSUER: Address = Address::of(KeyId([1; 32]));

struct World {
    writer: SeriesWriter,
    /// All rows that are not pruned, each with its room.
    model: Vec<(u8, Row)>,
    commit: u64,
    _dir: tempfile::TempDir,
}

fn tags(room: u8) -> Tags {
    Tags::from_iter([("room", room.to_string().as_str())])
}

impl World {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let index = TimeIndex::open(dir.path(), &MemoryStore::default()).unwrap();
        Self { writer: SeriesWriter::new(Arc::new(index)), model: Vec::new(), commit: 0, _dir: dir }
    }

    /// Writes one commit. Each of its rows has a room, a time and the name of a field.
    fn write(&mut self, rows: impl Iterator<Item = (u8, u64, String)>) {
        self.commit += 1;
        let position = LedgerPosition::new(CommitIndex(self.commit), 0).0;
        let mut batch = SeriesBatch::default();
        for (item, (room, time, label)) in (0..).zip(rows) {
            let column = Arc::new(Column { field: Some(label.clone()), label, unit: None });
            let cells = vec![Cell { column, value: Some(time as f64), text: None }];
            let id = RowId { time, position, item, part: 0 };
            let row = Row { id, committed: self.commit, is_partial: false, cells };
            self.model.push((room, row.clone()));
            batch.add(&StreamName::parse("air").unwrap(), &ISSUER, tags(room), row);
        }
        self.writer.write(batch, START).unwrap();
    }

    fn prune(&mut self, lowest: u64) {
        self.model.retain(|(_, row)| row.committed >= lowest);
        let mut sweep = Some(SeriesSweep::new(CommitIndex(lowest), Time::from_millis(u64::MAX)));
        while let Some(open) = sweep {
            sweep = self.writer.sweep(open, 1).unwrap();
        }
    }

    fn groups(&self) -> Vec<weft_series::SeriesGroup<GroupId>> {
        self.writer.index.series_reader().groups("air", &ISSUER).map(Result::unwrap).collect()
    }

    fn blocks(&self, group: GroupId, times: std::ops::Range<u64>, descending: bool) -> Vec<Block> {
        let reader = self.writer.index.series_reader();
        reader.blocks(group, Visible::during(&times), descending).map(Result::unwrap).collect()
    }

    fn compare(&mut self, since: u64, until: u64) {
        self.model.sort_by_key(|(_, row)| row.id);
        let groups = self.groups();
        let rooms = BTreeSet::from_iter(self.model.iter().map(|(room, _)| tags(*room)));
        assert!(groups.iter().map(|group| &group.tags).eq(&rooms));
        for group in groups {
            let own = || self.model.iter().filter(|(room, _)| tags(*room) == group.tags);
            let names = BTreeSet::from_iter(own().map(|(_, row)| &row.cells[0].column.label));
            assert!(group.fields.iter().map(|field| &field.name).eq(names));
            for (times, descending) in
                [(0..u64::MAX, false), (since..until, true), (since..until, false)]
            {
                let mut blocks = self.blocks(group.key, times.clone(), descending);
                if descending {
                    blocks.reverse();
                }
                let found = blocks.into_iter().flat_map(|block| block.into_rows().unwrap());
                let expected = own().filter(|(_, row)| times.contains(&row.id.time));
                assert!(found.eq(expected.map(|(_, row)| row.clone())));
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    #[test]
    fn rows_in_any_order_are_found_until_they_are_pruned(
        commits in prop::collection::vec(
            (0..2_u8, 0..3_000_u64, prop_oneof![9 => 1..4_u64, 1 => 100..400_u64], 0..40_u8),
            1..120,
        ),
        range in (0..3_000_u64, 0..3_000_u64),
    ) {
        let mut world = World::new();
        for (room, start, count, event) in commits {
            let field = format!("f{}", world.commit / 20);
            world.write((0..count).map(|step| (room, start + 3 * step, field.clone())));
            match event {
                0 => world.prune(world.commit.saturating_sub(start % 60)),
                1 => world.writer.unpacked.clear(),
                _ => continue,
            }
            world.compare(range.0, range.1);
        }
        world.compare(range.0, range.1);
        world.prune(world.commit + 1);
        // Only the head remains.
        prop_assert_eq!(world.writer.index.database.prefix([]).count(), 1);
    }
}

#[test]
fn a_backlog_that_comes_newest_first_fills_half_of_each_block() {
    let mut world = World::new();
    for start in (0..40).rev() {
        world.write((0..40).map(|step| (0, 40 * start + step, "t".to_owned())));
    }
    let blocks = world.blocks(world.groups()[0].key, 0..u64::MAX, false);
    assert!(blocks.len() <= 1 + 2 * 1_600 / BLOCK_ROWS_MAX, "{} blocks", blocks.len());
}

#[test]
fn rows_beyond_a_limit_are_kept_and_marked_until_pruning_makes_room() {
    let mut world = World::new();
    (world.writer.groups_max, world.writer.series_max) = (2, 3);
    let describe = |world: &World| {
        Vec::from_iter(world.groups().into_iter().map(|group| {
            let rows: usize =
                world.blocks(group.key, 0..u64::MAX, false).iter().map(Block::row_count).sum();
            (group.tags, group.fields.len(), group.is_truncated, rows)
        }))
    };
    world.write((0..4).map(|room| (room, 1, "t".to_owned())));
    world.write([(0, 2, "h".to_owned())].into_iter());
    let expected = [(tags(0), 1, true, 2), (tags(1), 1, false, 1), (overflow_tags(), 1, true, 2)];
    assert_eq!(describe(&world), expected);
    world.prune(3);
    world.write([(3, 3, "h".to_owned())].into_iter());
    assert_eq!(describe(&world), [(tags(3), 1, false, 1)]);
}
