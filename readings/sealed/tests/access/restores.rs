//! A store from an older copy: chunks and receipts continue after those on the ledger.

use weft_formats::signed::Signatures;
use weft_sealed::access::RescuedChunk;

use super::*;

/// The sequences of the chunks, and the ends of the gaps, that a reader gets from `next` on.
async fn read(gateway: &Gateway, next: u64) -> String {
    let query = Query::Chunks(ChunkQuery { next, ..whole_stream() });
    let text = |response: Response| match response {
        Response::Chunk(chunk) => Some(chunk.batch.chunk.to_string()),
        Response::Pruned { first } => Some(format!("..{first}")),
        _ => None,
    };
    let responses = gateway.responses(&signed(READER, query)).await;
    Vec::from_iter(responses.into_iter().filter_map(text)).join(" ")
}

#[tokio::test]
async fn a_reader_at_any_position_learns_of_each_later_gap_and_gets_each_later_chunk() {
    let gateway = Gateway::with_chunks(2).await;
    assert_eq!(gateway.store.skip_to(&stream(), 4).await.unwrap(), 2..4);
    assert!(gateway.store.skip_to(&stream(), 3).await.unwrap().is_empty());
    assert_eq!(read(&gateway, 0).await, "0 1 ..4", "the gap is reported before a new chunk");
    gateway.chunk_of(&[7, 8]).await.unwrap();
    gateway.deliver(&[9]).await.unwrap();
    assert_eq!(read(&gateway, 4).await, "", "a pending chunk holds the later ones back");
    assert_eq!(gateway.store.pending_messages().await.unwrap(), [7]);
    gateway.store.abandon(&[7]).await.unwrap();
    gateway.store.skip_to(&stream(), 1 << 60).await.unwrap();
    let far = format!("..{}", 1_u64 << 60);
    for (next, start) in [(0, "0 1 ..5 5"), (2, "..5 5"), (4, "..5 5"), (5, "5")] {
        assert_eq!(read(&gateway, next).await, format!("{start} {far}"));
    }
    assert!(gateway.store.erase(&stream()).await.unwrap());
    assert!(gateway.has_no_chunks());
    gateway.deliver(&[10]).await.unwrap();
    assert_eq!(gateway.store.next_kept(&stream(), 2).await.unwrap(), 2, "the gaps are erased too");
}

#[tokio::test]
async fn rescued_readings_are_kept_once_and_end_with_their_stream() {
    let lost = Gateway::with_chunks(3).await;
    let batch = lost.chunk_of(&[7, 8, 9]).await.unwrap().batch;
    let gateway = Gateway::with_chunks(1).await;
    for expected in [1..4, 0..0] {
        let chunk = RescuedChunk {
            body: BodyId([1; 32]),
            batch: batch.clone(),
            readings: vec![(7, reading(7)), (8, reading(8))],
            signatures: Signatures::default(),
            is_imported: false,
        };
        assert_eq!(gateway.store.rescue(&stream(), chunk, NOW).await.unwrap(), expected);
    }
    assert_eq!(read(&gateway, 0).await, "0 ..4");
    let page = gateway.store.read_remaining(&stream(), Time::ZERO, 1..9).await.unwrap();
    let readings = Vec::from_iter(page.chunks.into_iter().flat_map(|chunk| chunk.readings));
    assert_eq!(readings, [(0, reading(7)), (1, reading(8))]);
    // A crash can leave the messages in the queue too.
    let layout = gateway.store.layout(&stream(), Some(7)).await.unwrap();
    assert_eq!(Vec::from_iter(layout.final_messages), [7, 8]);
    assert!(gateway.store.erase(&stream()).await.unwrap());
    assert!(gateway.has_no_chunks());
}

#[tokio::test]
async fn fleet_chunks_after_a_gap_are_deleted_by_age() {
    let (gateway, fleet) = (Gateway::with_chunks(0).await, PrivateStream::fleet());
    gateway.store.skip_to(&fleet, 1 << 40).await.unwrap();
    gateway.store.seal_fleet(vec![(0, reading(0))], NOW).await.unwrap();
    gateway.store.finish(&fleet, 0, BodyId([1; 32])).await.unwrap();
    assert_eq!(gateway.store.oldest_unread().await.unwrap(), Some(NOW));
    assert_eq!(gateway.store.prune_fleet(Time::from_millis(u64::MAX)).await.unwrap(), 1);
}

#[tokio::test]
async fn receipts_continue_after_the_posted_roots_and_the_audit_names_the_lost_ones() {
    let (lost, posted) = (Gateway::with_chunks(1).await, Mutex::default());
    for _ in 0..2 {
        read(&lost, 0).await;
        lost.post_roots(&posted).await.unwrap();
    }
    let restored = Gateway::with_chunks(1).await;
    let roots = posted.lock().unwrap().clone();
    for _ in 0..2 {
        restored.store.adopt_roots(roots.clone()).await.unwrap();
    }
    read(&restored, 0).await;
    restored.post_roots(&posted).await.unwrap();
    assert_eq!(restored.audit(&posted).await, (1, vec![Finding::Missing(0..2)]));
}
