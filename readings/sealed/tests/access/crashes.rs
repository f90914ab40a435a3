//! Crashes of a gateway at each of its writes, before and after the write reaches the disk.

use futures_util::future::join_all;
use weft_sealed::access::Denial;

use super::*;

const MESSAGES: u64 = 7;

/// State that survives a crash: queue, ledger, and the keys that readers have.
struct Story {
    request: SignedRequest,
    queued: Vec<u64>,
    /// Number of messages of the delivery whose body is in flight; 0 without one.
    in_flight: usize,
    posted: Mutex<Vec<ReceiptRoot>>,
    /// Sequence of each received key.
    keys: Mutex<Vec<u64>>,
}

impl Story {
    /// Runs until the queue is empty. `None` at a crash.
    async fn run(&mut self, gateway: &Gateway, batch: usize) -> Option<()> {
        loop {
            if let Some(first) = self.queued.first().copied() {
                if self.in_flight == 0 {
                    let offered = &self.queued[..batch.min(self.queued.len())];
                    self.in_flight = gateway.chunk_of(offered).await.ok()?.messages.len();
                }
                gateway.store.finish(&stream(), first, BodyId([0xb0; 32])).await.ok()?;
                self.queued.drain(..std::mem::take(&mut self.in_flight));
            }
            let sessions = join_all((0..2).map(|_| self.read(gateway))).await;
            sessions.into_iter().collect::<Option<()>>()?;
            gateway.post_roots(&self.posted).await.ok()?;
            if self.queued.is_empty() {
                return Some(());
            }
        }
    }

    /// Reads the stream, and checks the disk at the arrival of each key.
    async fn read(&self, gateway: &Gateway) -> Option<()> {
        let mut session = gateway.request(&self.request);
        while let Some(response) = session.recv().await {
            match response {
                Response::Chunk(chunk) => {
                    let (sequence, mut keys) = (chunk.batch.chunk, self.keys.lock().unwrap());
                    keys.push(sequence);
                    let received = keys.iter().filter(|other| **other == sequence).count();
                    let receipts = gateway.receipts().into_iter();
                    let stored =
                        receipts.filter(|(_, one)| (one.first..=one.last).contains(&sequence));
                    assert!(received <= stored.count(), "key {sequence} left without a receipt");
                }
                Response::Denied(denial) => {
                    assert_eq!(denial, Denial::Storage);
                    return None;
                }
                _ => {}
            }
        }
        Some(())
    }
}

#[tokio::test]
async fn no_crash_releases_a_key_without_a_receipt_or_loses_a_reading() {
    let request = signed(READER, Query::Chunks(whole_stream()));
    for keeps_last in [false, true] {
        for writes in 0.. {
            let (request, queued) = (request.clone(), Vec::from_iter(0..MESSAGES));
            let (posted, keys) = Default::default();
            let mut story = Story { request, queued, in_flight: 0, posted, keys };
            let crashing = Gateway::open(Arc::default(), writes, keeps_last);
            if story.run(&crashing, 3).await.is_some() {
                assert!(writes >= 15, "only {writes} writes");
                break;
            }
            // After the restart, the queue offers batches of another size.
            let gateway = Gateway::open(crashing.disk.clone(), i64::MAX, false);
            story.run(&gateway, 2).await.unwrap();
            let receipts = gateway.receipts().len();
            assert_eq!(
                gateway.audit(&story.posted).await,
                (receipts, Vec::new()),
                "write {writes}"
            );
            let all = readings(&gateway.responses(&story.request).await);
            assert_eq!(all, Vec::from_iter((0..MESSAGES).map(reading)), "write {writes}");
        }
    }
}

#[tokio::test]
async fn a_pending_chunk_holds_back_later_chunks_and_the_erasure() {
    let gateway = Gateway::with_chunks(1).await;
    gateway.store.seal(&stream(), vec![(1, reading(1))]).await.unwrap();
    gateway.deliver(&[2]).await.unwrap();
    let request = signed(READER, Query::Chunks(whole_stream()));
    assert_eq!(readings(&gateway.responses(&request).await), [reading(0)]);
    assert!(!gateway.store.erase(&stream()).await.unwrap());

    gateway.deliver(&[1]).await.unwrap();
    assert_eq!(readings(&gateway.responses(&request).await), [0, 1, 2].map(reading));
    assert_eq!(gateway.store.streams().await.unwrap(), [stream()]);
    assert!(gateway.store.erase(&stream()).await.unwrap());
    assert_eq!(gateway.responses(&request).await, [Response::Denied(Denial::NoStream)]);
    assert!(gateway.has_no_chunks());
}
