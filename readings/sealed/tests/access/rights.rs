//! Access checks at the start of a session and while the session lasts.

use weft_core::{
    device::{DeviceState, DisableReason},
    market::batch::Chunk,
    time::Span,
};
use weft_sealed::access::Denial;

use super::*;

type Change = fn(&mut LedgerView);

fn sell(view: &mut LedgerView) {
    let device = view.device.as_mut().unwrap();
    (device.owner, device.generation) = (address(STRANGER), 2);
}

fn disable(view: &mut LedgerView) {
    view.device.as_mut().unwrap().state = DeviceState::Disabled(DisableReason::Stolen);
}

#[tokio::test]
async fn each_change_of_the_ledger_ends_a_session_before_the_next_key() {
    let changes: [(Change, Denial); 9] = [
        (|view| view.chain.clear(), Denial::Void),
        (|view| view.chain[0].grant.expiry = Some(NOW.before(Span::from_millis(1))), Denial::Void),
        (|view| view.chain[0].receiver_generation = Some(1), Denial::Void),
        (sell, Denial::Void),
        (disable, Denial::Disabled),
        (|view| view.device = None, Denial::NoDevice),
        (|view| view.key = KeyId([9; 32]), Denial::BadSignature),
        (|view| view.committed = NOW.before(Span::from_millis(60_001)), Denial::Stale),
        // The owner has bought the device back, and the Grant covers all its devices.
        (
            |view| {
                view.chain[0].grant.rights.device = None;
                view.device.as_mut().unwrap().generation = 3;
            },
            Denial::Void,
        ),
    ];
    let request = signed(READER, Query::Chunks(ChunkQuery { follow: true, ..whole_stream() }));
    for (change, denial) in changes {
        let gateway = Gateway::with_chunks(1).await;
        gateway.change(|view| view.committed = NOW.before(Span::from_secs(60)));
        let mut session = gateway.request(&request);
        while session.recv().await.unwrap() != (Response::UpToDate { next: 1 }) {}
        gateway.deliver(&[1]).await.unwrap();
        assert_eq!(readings(&[session.recv().await.unwrap()]), [reading(1)]);
        gateway.change(change);
        gateway.deliver(&[2]).await.unwrap();
        assert_eq!(session.recv().await, Some(Response::Denied(denial)));
        assert_eq!(session.recv().await, None);
        assert_eq!(gateway.receipts().len(), 2);
    }
}

#[tokio::test]
async fn a_revocation_ends_an_idle_session() {
    let gateway = Gateway::with_chunks(1).await;
    let query = ChunkQuery { follow: true, next: 1, ..whole_stream() };
    let mut session = gateway.request(&signed(READER, Query::Chunks(query)));
    while session.recv().await.unwrap() != (Response::UpToDate { next: 1 }) {}
    gateway.change(|view| view.chain.clear());
    assert_eq!(session.recv().await, Some(Response::Denied(Denial::Void)));
}

#[tokio::test]
async fn a_request_without_the_right_gets_no_key_and_leaves_no_receipt() {
    let gateway = Gateway::with_chunks(1).await;
    let read = |seed, query| signed(seed, Query::Chunks(query));
    let named = |name| ChunkQuery { stream: StreamName::parse(name).unwrap(), ..whole_stream() };
    let request = read(READER, whole_stream()).request;
    let mut altered = read(READER, named("hall/door"));
    altered.request = request.clone();
    let cases = [
        (read(STRANGER, whole_stream()), Denial::NotCovered),
        (read(READER, named("cellar/temp")), Denial::NotCovered),
        (read(READER, named("hall/door")), Denial::NoStream),
        (read(READER, ChunkQuery { grant: None, ..whole_stream() }), Denial::NotOwner),
        (signed(READER, Query::Receipts), Denial::NotOwner),
        (request.clone().sign(&key(STRANGER), &EXPORTER).unwrap(), Denial::BadSignature),
        (request.sign(&key(READER), &[0; 32]).unwrap(), Denial::BadSignature),
        (altered, Denial::BadSignature),
    ];
    for (request, denial) in cases {
        assert_eq!(gateway.responses(&request).await, [Response::Denied(denial)]);
    }
    assert_eq!(gateway.receipts(), []);
}

#[tokio::test]
async fn a_receipt_names_reader_grant_purpose_and_up_to_256_chunks() {
    let gateway = Gateway::with_chunks(262).await;
    let request = signed(READER, Query::Chunks(ChunkQuery { next: 2, ..whole_stream() }));
    assert_eq!(readings(&gateway.responses(&request).await).len(), 260);
    let own = signed(OWNER, Query::Chunks(ChunkQuery { grant: None, next: 261, ..whole_stream() }));
    assert_eq!(readings(&gateway.responses(&own).await), [reading(261)]);
    let shown = gateway.receipts().into_iter().map(|(_, one)| {
        assert_eq!((one.device, one.stream, one.time), (DEVICE, stream().name.id(), NOW));
        (one.number, one.reader, one.grant, one.purpose.to_string(), one.first..=one.last)
    });
    let expected = [
        (0, address(READER), Some(GRANT), "research".to_owned(), 2..=257),
        (1, address(READER), Some(GRANT), "research".to_owned(), 258..=261),
        (2, address(OWNER), None, "service".to_owned(), 261..=261),
    ];
    assert_eq!(Vec::from_iter(shown), expected);
}

#[tokio::test]
async fn a_buyer_gets_neither_the_chunks_nor_the_receipts_of_the_seller() {
    let gateway = Gateway::with_chunks(1).await;
    gateway.responses(&signed(READER, Query::Chunks(whole_stream()))).await;
    gateway.change(sell);
    let read = signed(STRANGER, Query::Chunks(ChunkQuery { grant: None, ..whole_stream() }));
    assert_eq!(gateway.responses(&read).await, [Response::Denied(Denial::NoStream)]);
    let log = gateway.responses(&signed(STRANGER, Query::Receipts)).await;
    assert_eq!(log[1..], [Response::UpToDate { next: 0 }]);
    let log = gateway.responses(&signed(OWNER, Query::Receipts)).await;
    assert_eq!(log.last(), Some(&Response::UpToDate { next: 1 }));
}

#[tokio::test]
async fn a_batch_does_not_confirm_a_guess_of_its_readings() {
    let gateway = Gateway::with_chunks(0).await;
    let mut roots = vec![Chunk::new(vec![reading(21)]).unwrap().root()];
    for message in 0..2 {
        let chunk = gateway.store.seal(&stream(), vec![(message, reading(21))]).await.unwrap();
        assert!(!roots.contains(&chunk.batch.plain_root));
        roots.push(chunk.batch.plain_root);
    }
}
