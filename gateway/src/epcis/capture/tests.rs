//! Tests of capture plans against a model, with any part of the records indexed.

use std::collections::BTreeSet;

use proptest::{collection::vec, prelude::*};
use weft_trace::Record;

use super::*;
use crate::epcis::store::tests::{OWN, SHOP, append, event, open, stream};

const STREAMS: [&str; 3] = [OWN, SHOP, "packer/epcis/0000000c"];

/// Events 0 and 1 have equal content. The declaration of event 2 has another id than its event.
fn record(number: usize, is_declaration: bool) -> Record {
    let id = if is_declaration && number == 2 { 9 } else { number };
    let event = event(id, number.max(1));
    if is_declaration { event.declaration(0, None, &[]).unwrap() } else { event }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn each_stream_gets_its_events_and_their_declarations_once(
        steps in vec((0..3_usize, any::<bool>(), 0..3_usize, prop::bool::weighted(0.3)), 4..16),
    ) {
        let dir = tempfile::tempdir().unwrap();
        let (store, streams) = (&open(&dir), &STREAMS.map(stream));
        let pending = &mut PendingRecords::default();
        let (mut queued, mut events, mut declared) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
        // Without its event, a declaration would withdraw the other event by content.
        let first = [(0, false, 0, false), (1, false, 0, false)];
        for (number, is_declaration, target, is_indexed) in first.into_iter().chain(steps) {
            let partner = (target > 0 && !is_declaration).then(|| &streams[target]);
            let (start, mut records) = (pending.end(), PackedRecords::default());
            records.push(&record(number, is_declaration)).unwrap();
            let planner = CapturePlanner { store, pending, streams, job: 1 };
            planner.plan(&records, &streams[0], partner).unwrap();
            for new in pending.since(start) {
                let fingerprint = Record::from_reading(&new.reading).unwrap().fingerprint();
                queued.push((new.stream.clone(), fingerprint));
            }
            if is_declaration {
                declared.insert(number);
            } else {
                events.extend([(0, number), (target, number)]);
            }
            if is_indexed {
                for one in pending.since(0) {
                    append(store, one.stream.as_str(), vec![one.reading.clone()]);
                }
                pending.prune(store).unwrap();
                prop_assert!(!pending.has_up_to(1));
            }
        }
        let entry = |target: usize, number, is_declaration| {
            (streams[target].clone(), record(number, is_declaration).fingerprint())
        };
        let mut expected = BTreeSet::from_iter(declared.iter().map(|it| entry(0, *it, true)));
        for (target, number) in events {
            expected.insert(entry(target, number, false));
            expected.extend(declared.contains(&number).then(|| entry(target, number, true)));
        }
        queued.sort();
        prop_assert_eq!(queued, Vec::from_iter(expected));
    }
}
