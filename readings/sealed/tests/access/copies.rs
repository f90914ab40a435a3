//! Sessions for a copy cost the owner neither a proof interval nor a receipt for each chunk.

use std::assert_matches;

use super::*;

/// Follows three new chunks. Returns the followers that the gateway counts, and the receipts.
async fn follow(kind: fn(ChunkQuery) -> Query) -> (usize, Vec<(u64, u64)>) {
    let gateway = Gateway::with_chunks(1).await;
    let query = kind(ChunkQuery { follow: true, ..whole_stream() });
    let mut session = gateway.request(&signed(READER, query));
    for message in 0..4 {
        if message > 0 {
            gateway.deliver(&[message]).await.unwrap();
        }
        let chunk = loop {
            if let Response::Chunk(chunk) = session.recv().await.unwrap() {
                break chunk;
            }
        };
        assert_eq!(chunk.open().unwrap(), [reading(message)]);
        let covers = |(_, it): &(_, Receipt)| (it.first..=it.last).contains(&message);
        assert!(gateway.receipts().iter().any(covers));
    }
    let receipts = gateway.receipts().into_iter().map(|(_, it)| (it.first, it.last));
    (gateway.store.follower_count(&stream()), receipts.collect())
}

#[tokio::test]
async fn a_copy_ends_no_proof_interval_and_needs_one_receipt() {
    assert_eq!(follow(Query::Copy).await, (0, vec![(0, 255)]));
    assert_eq!(follow(Query::Readings).await, (1, vec![(0, 0), (1, 1), (2, 2), (3, 3)]));
}

#[tokio::test]
async fn a_copy_gets_a_further_receipt_only_for_a_chunk_that_has_none() {
    let gateway = Gateway::with_chunks(1).await;
    for message in 1..=257 {
        let query = ChunkQuery { next: message - 1, ..whole_stream() };
        gateway.responses(&signed(READER, Query::Copy(query))).await;
        gateway.deliver(&[message]).await.unwrap();
    }
    let receipts = gateway.receipts().into_iter().map(|(_, it)| (it.first, it.last));
    assert_eq!(Vec::from_iter(receipts), [(0, 255), (256, 511)]);
}

#[tokio::test]
async fn only_a_copy_learns_which_chunks_are_imported() {
    let gateway = Gateway::with_chunks(1).await;
    gateway.store.seal_history(&stream(), 1, vec![reading(1)]).await.unwrap();
    gateway.store.finish(&stream(), 1, BodyId([0xb0; 32])).await.unwrap();
    gateway.deliver(&[2]).await.unwrap();
    let frames = async |kind: fn(ChunkQuery) -> Query| {
        let responses = gateway.responses(&signed(READER, kind(whole_stream()))).await;
        let describe = |response| match response {
            Response::Imported { chunk } => Some(format!("imported {chunk}")),
            Response::Chunk(chunk) => Some(chunk.batch.chunk.to_string()),
            _ => None,
        };
        Vec::from_iter(responses.into_iter().filter_map(describe))
    };
    assert_eq!(frames(Query::Copy).await, ["0", "imported 1", "1", "2"]);
    assert_eq!(frames(Query::Readings).await, ["0", "1", "2"]);
}

#[tokio::test]
async fn a_copy_needs_the_rights_of_a_reader() {
    let gateway = Gateway::with_chunks(1).await;
    let request = signed(STRANGER, Query::Copy(whole_stream()));
    let request = SignedRequest::from_bytes(&request.to_bytes()).unwrap();
    assert_matches!(*gateway.responses(&request).await, [Response::Denied(_)]);
    assert!(gateway.receipts().is_empty());
}
