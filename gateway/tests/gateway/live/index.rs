//! Index of private series: the same results as the chunks, and erased with them.

use std::{fs, path::Path};

use weft_core::{digest::BodyId, time::Time};
use weft_gateway::live::{LiveQuery, LiveReadings};
use weft_sealed::access::{Erasure, PrivateStore, SegmentHead};

use super::{DEVICE, erase, read, series, site, stream, text_reading, with_store};
use crate::{private::private_device, support::TestNetwork};

const START: u64 = 1_700_000_000_000;
const CHUNKS: u32 = 400;

/// The only reading with the tag [`SECRET`], in the second segment.
const ERASED: u32 = 150;
const SECRET: &str = "Zq7wKx93Lm";

/// Each seventh reading arrives very late, so that the times of all segments overlap.
fn time(number: u32) -> u64 {
    START + 1_000 * u64::from(number) - if number.is_multiple_of(7) { 200_500 } else { 0 }
}

fn point(number: u32) -> String {
    let room = if number == ERASED { SECRET } else { ["a", "b"][number as usize % 2] };
    format!("t,room={room} v={number} {}", time(number) * 1_000_000)
}

fn has_secret(path: &Path) -> bool {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().any(|entry| has_secret(&entry.path())),
        Err(_) => fs::read(path).is_ok_and(|it| String::from_utf8_lossy(&it).contains(SECRET)),
    }
}

async fn first_chunks(store: &PrivateStore) -> Vec<u64> {
    let layout = store.layout(&stream("hall/t"), None).await.unwrap();
    layout.segments.iter().map(|head| head.chunks.start).collect()
}

/// Loads all parts of the stream, and sorts their rows as the site does.
async fn read_in_parts(live: &LiveReadings, query: &LiveQuery) -> Vec<(String, bool)> {
    let mut parts = live.outline("hall/t", query, |_| Ok(())).await.unwrap().parts;
    let mut rows = Vec::new();
    while let Some(part) = parts.pop() {
        let earliest = part.earliest;
        let loaded = live.load(part, query).await.unwrap();
        assert!(loaded.rows.iter().all(|row| row.decoded.time >= earliest));
        rows.extend(loaded.rows);
        parts.extend(loaded.rest);
    }
    rows.sort_by_key(|row| (row.decoded.time, row.position));
    rows.into_iter().map(|row| (row.decoded.text.unwrap(), row.is_proved)).collect()
}

/// Compares each kind of query with the readings of these `numbers`.
async fn assert_has(live: &LiveReadings, numbers: impl Iterator<Item = u32>) {
    let mut numbers = Vec::from_iter(numbers);
    numbers.sort_by_key(|number| time(*number));
    let rows = Vec::from_iter(numbers.iter().map(|number| (point(*number), true)));
    assert_eq!(read(live, "hall/t", LiveQuery::default()).await, rows);
    let until = Some(time(numbers[100]));
    assert_eq!(read_in_parts(live, &LiveQuery::default()).await, rows);
    let range = LiveQuery { since: Some(time(numbers[70])), until, ..LiveQuery::default() };
    assert_eq!(read_in_parts(live, &range).await, rows[70..100]);
    let last = LiveQuery { until, last: Some(30), ..LiveQuery::default() };
    assert_eq!(read(live, "hall/t", last).await, rows[70..100]);
    let rooms = [SECRET, "a", "b"].map(|room| {
        let own = numbers.iter().filter(|it| point(**it).contains(&format!("={room} ")));
        Vec::from_iter(own.map(|number| (time(*number), f64::from(*number))))
    });
    let mut rooms = Vec::from_iter(rooms.into_iter().filter(|rows| !rows.is_empty()));
    let newest = LiveQuery { last: Some(1), per_series: true, ..LiveQuery::default() };
    assert_eq!(read(live, "hall/t", newest).await.len(), rooms.len());
    assert_eq!(series(live, "hall/t", false).await, rooms);
    rooms.iter_mut().for_each(|rows| rows.reverse());
    assert_eq!(series(live, "hall/t", true).await, rooms);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_index_has_the_values_of_its_chunks_and_is_deleted_with_them() {
    let network = TestNetwork::new();
    private_device(&network);
    let own = stream("hall/t");
    let query = async |numbers: Vec<u32>| {
        let gateway = site(&network, None).await;
        assert_has(&gateway.live(), numbers.into_iter()).await;
        gateway.shutdown().await;
    };
    site(&network, None).await.shutdown().await;
    with_store(&network, async |store| {
        for number in 0..CHUNKS {
            let reading = text_reading(Time::from_millis(time(number)), &point(number));
            store.seal(&own, vec![(number.into(), reading)]).await.unwrap();
            store.finish(&own, number.into(), BodyId([1; 32])).await.unwrap();
        }
    })
    .await;
    query((0..CHUNKS).collect()).await;
    let dir = network.path("gateway/private");
    assert!(has_secret(&dir), "the query has stored a segment with the tag");

    let span = Time::from_millis(time(ERASED))..Time::from_millis(time(ERASED) + 1);
    with_store(&network, async |store| {
        assert_eq!(first_chunks(store).await, [0, 128, 256]);
        let before = store.layout(&own, None).await.unwrap();
        store.add_erasures(DEVICE, &[Erasure::new(None, span)]).await.unwrap();
        assert_eq!(first_chunks(store).await, [0], "the times of the others overlap the span");
        let overtaken = SegmentHead::new(&before, 128..256, 0..1, Vec::new());
        assert_eq!(store.put_segment(&own, overtaken, vec![1]).await.unwrap(), None);
        assert_eq!(store.sweep(&own).await.unwrap(), 1);
        assert!(store.purge().await.unwrap());
    })
    .await;
    assert!(!has_secret(&dir));
    query((0..CHUNKS).filter(|it| *it != ERASED).collect()).await;

    // Without a node, the gateway sweeps nothing.
    erase(&network, time(1), time(1) + 1);
    query((0..CHUNKS).filter(|it| ![1, ERASED].contains(it)).collect()).await;
    with_store(&network, async |store| {
        assert_eq!(first_chunks(store).await, [0, 128, 256]);
        let heads = store.layout(&own, None).await.unwrap().segments;
        store.expire(&own, Time::from_millis(time(10))).await.unwrap();
        assert_eq!(store.read_segment(&own, &heads[0]).unwrap(), None);
        assert!(store.read_segment(&own, &heads[1]).unwrap().is_some());
        assert!(store.erase(&own).await.unwrap());
        assert_eq!(store.read_segment(&own, &heads[1]).unwrap(), None);
        store.visit_messages(&own, 0, |chunk| panic!("{chunk:?} remains")).unwrap();
    })
    .await;
}
