//! A restore keeps the private readings that waited in its copy, also if the lost run sealed them.

use weft_api::machine_time;
use weft_gateway::{Gateway, live::LiveQuery};
use weft_sealed::access::Response;

use super::{DEVICE, erase, flush, follow, next, read, send, site};
use crate::{private::private_device, restore::copy, support::TestNetwork};

/// The text of each reading that does not wait, and whether it is proved.
async fn stored(gateway: &Gateway, stream: &str) -> Vec<(String, bool)> {
    read(&gateway.live(), stream, LiveQuery { proved_only: true, ..LiveQuery::default() }).await
}

/// The chunks and gaps of a session, and the lost sequences that the site reports.
async fn gaps(gateway: &Gateway, stream: &str) -> String {
    let live = gateway.live();
    let frames = live.chunk_frames(stream, DEVICE, 0).await.unwrap();
    let frames = frames.into_iter().map(|frame| match frame {
        Response::Chunk(chunk) => chunk.batch.chunk.to_string(),
        Response::Pruned { first } => format!("..{first}"),
        other => panic!("{other:?}"),
    });
    let outline = live.outline(stream, &LiveQuery::default(), |_| Ok(())).await.unwrap();
    format!("{} {:?}", Vec::from_iter(frames).join(" "), outline.lost)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_waiting_reading_stays_once_and_its_chunk_is_reported_as_lost() {
    let network = TestNetwork::new();
    let token = private_device(&network);
    let (node, _) = network.node().await;
    let gateway = site(&network, None).await;
    let position = follow(&gateway.live(), None, "hall/part").await.position();
    send(&gateway, "hall/whole", &token, "a").await;
    send(&gateway, "hall/part", &token, "a").await;
    copy(&network, gateway, "gateway", "copy").await;

    let gateway = site(&network, Some(&node)).await;
    for text in ["lost", "lost too"] {
        send(&gateway, "hall/part", &token, text).await;
        flush(&gateway).await;
    }
    copy(&network, gateway, "copy", "gateway").await;

    let gateway = site(&network, Some(&node)).await;
    flush(&gateway).await;
    let restored_at = machine_time().as_millis();
    for (stream, expected) in [("hall/whole", "..1 1 [0..1]"), ("hall/part", "..2 2 [0..2]")] {
        send(&gateway, stream, &token, "b").await;
        flush(&gateway).await;
        let texts = [("a".to_owned(), false), ("b".to_owned(), true)];
        assert_eq!(stored(&gateway, stream).await, texts);
        assert_eq!(gaps(&gateway, stream).await, expected);
        let mut follower = follow(&gateway.live(), Some(position), stream).await;
        assert_eq!([next(&mut follower).await, next(&mut follower).await], texts);
    }

    erase(&network, 0, restored_at);
    gateway.queue().purge_erased().await.unwrap();
    assert_eq!(stored(&gateway, "hall/part").await, [("b".to_owned(), true)]);
    assert_eq!(gaps(&gateway, "hall/part").await, "..2 2 [0..2]");
    gateway.shutdown().await;
    node.shutdown().await;
}
