//! Messages, faults and backpressure on the control and gossip streams.

use std::{assert_matches, time::Duration};

use crate::world::*;
use bytes::Bytes;
use weft_core::{
    digest::TxId,
    machine::{Fault, ToNet},
    message::{Message, StreamKind},
    params::FRAME_BYTES_MAX,
};
use weft_net::{CloseCode, FromNet, NetConfig};

fn stream_and_message(event: FromNet) -> Option<(StreamKind, Message)> {
    match event {
        FromNet::Message { stream, message, .. } => Some((stream, message)),
        _ => None,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn ten_thousand_transactions_arrive_in_order() {
    const COUNT: u32 = 10_000;
    const BYTES: usize = 2_700;
    let config = NetConfig { send_queue_bytes: 64 << 20, ..config() };
    let (a, mut b) = pair_with(config).await;
    let started = std::time::Instant::now();
    for number in 0..COUNT {
        a.say(b.id, transaction(number, BYTES));
    }
    for number in 0..COUNT {
        let message = b.until(stream_and_message).await;
        assert_eq!(message, (StreamKind::Gossip, transaction(number, BYTES)));
    }
    let frames = u64::from(COUNT) * (BYTES as u64 + 5);
    println!("{COUNT} frames in {:?}", started.elapsed());
    assert_eq!(b.net.peers()[0].frames_received, frames);
    let sent = async {
        while a.net.peers()[0].frames_sent < frames {
            tokio::task::yield_now().await;
        }
    };
    soon("the last count", sent).await;
    assert_eq!((a.net.peers()[0].frames_sent, a.net.peers()[0].waiting), (frames, 0));
    assert!(b.net.peers()[0].udp_received > frames);
}

#[tokio::test(flavor = "multi_thread")]
async fn both_streams_work_in_both_directions() {
    let (mut a, mut b) = pair().await;
    for _ in 0..3 {
        a.say(b.id, Message::Prune);
        a.say(b.id, Message::Peers(vec![b.address()]));
        b.say(a.id, Message::Have(vec![TxId([1; 32])]));
        b.say(a.id, Message::Peers(vec![a.address()]));
    }
    for (node, gossip, peers) in [
        (&mut b, Message::Prune, Message::Peers(vec![])),
        (&mut a, Message::Have(vec![TxId([1; 32])]), Message::Peers(vec![])),
    ] {
        let mut counts = (0, 0);
        while counts != (3, 3) {
            match node.until(stream_and_message).await {
                (StreamKind::Gossip, message) => {
                    assert_eq!(message, gossip);
                    counts.0 += 1;
                }
                (StreamKind::Control, message) => {
                    assert_eq!(message.name(), peers.name());
                    counts.1 += 1;
                }
                other => panic!("{other:?}"),
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn paused_peer_still_gets_control_messages_and_loses_none() {
    let (a, mut b) = pair().await;
    let count = 100;
    b.net.send(ToNet::Hold { peer: a.id, waits: true });
    (0..count).for_each(|number| a.say(b.id, transaction(number, 100)));
    (0..count).for_each(|_| a.say(b.id, Message::Peers(vec![a.address()])));
    let (mut relayed, mut control) = (0, 0);
    while control < count {
        match b.until(stream_and_message).await {
            (StreamKind::Control, _) => control += 1,
            (_, message) => {
                assert_eq!(message, transaction(relayed, 100));
                relayed += 1;
            }
        }
    }
    assert!(relayed <= 1, "one was being read: {relayed}");
    b.net.send(ToNet::Hold { peer: a.id, waits: false });
    for number in relayed..count {
        assert_eq!(b.until(stream_and_message).await.1, transaction(number, 100));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_thread_outside_the_runtime_can_send() {
    let (a, mut b) = pair().await;
    let to = b.id;
    let thread = std::thread::spawn(move || {
        for number in 0..100 {
            a.say(to, transaction(number, 100));
        }
        a
    });
    for number in 0..100 {
        assert_eq!(b.until(stream_and_message).await.1, transaction(number, 100));
    }
    drop(thread.join().unwrap());
}

/// Checks that the fault of `raw` is reported and ends its connection.
async fn fault_of(node: &mut Node, raw: &Raw) -> Fault {
    let fault = node
        .until(|event| match event {
            FromNet::Misbehaved { fault, .. } => Some(fault),
            FromNet::PeerDown { .. } => panic!("down before the fault was reported"),
            _ => None,
        })
        .await;
    node.until_down(raw.id).await;
    let (code, reason) = closed(&raw.connection).await;
    assert_eq!((CloseCode::of(code), reason), (CloseCode::Fault, fault.to_string()));
    fault
}

fn too_long() -> Bytes {
    let length = u32::try_from(FRAME_BYTES_MAX + 1).unwrap();
    [&length.to_le_bytes()[..], &[0; 100]].concat().into()
}

const GARBAGE: [u8; 64] = [
    0, 0, 0, 0, 0xff, 0xfe, 0xfd, 0xfc, 0, 0, 0, 0, 0, 0, 0, 0, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9,
    9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9, 9,
    9, 9, 9, 9,
];

/// Writes `bytes` on the stream that carries messages of this kind.
async fn write_on(stream: StreamKind, raw: &mut Raw, bytes: &[u8]) {
    match stream {
        StreamKind::Control => raw.control.write_all(bytes).await.unwrap(),
        StreamKind::Gossip => {
            let mut gossip = raw.connection.open_uni().await.unwrap();
            gossip.write_all(bytes).await.unwrap();
        }
        _ => {
            let (mut request, _answer) = raw.connection.open_bi().await.unwrap();
            request.write_all(bytes).await.unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn garbage_and_long_frames_are_faults_on_every_stream() {
    let mut node = Node::open(1).await;
    for (bytes, oversized) in [(Bytes::from_static(&GARBAGE), false), (too_long(), true)] {
        for stream in [StreamKind::Control, StreamKind::Gossip, StreamKind::Request] {
            let mut raw = raw_peer(2, &mut node).await;
            write_on(stream, &mut raw, &bytes).await;
            let fault = fault_of(&mut node, &raw).await;
            match fault {
                Fault::Oversized { limit, actual } if oversized => {
                    assert_eq!((limit, actual), (FRAME_BYTES_MAX, FRAME_BYTES_MAX + 1));
                }
                Fault::Malformed(_) if !oversized => {}
                other => panic!("{stream:?}: {other}"),
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn misplaced_messages_are_faults_on_every_stream() {
    let mut node = Node::open(1).await;
    let cases = [
        (StreamKind::Control, Message::Hello(hello())),
        (StreamKind::Control, Message::Prune),
        (StreamKind::Gossip, Message::Peers(vec![])),
        (StreamKind::Gossip, Message::GetTransactions(vec![])),
        (StreamKind::Gossip, Message::Hello(hello())),
        (StreamKind::Request, transaction(1, 100)),
        (StreamKind::Request, Message::Hello(hello())),
    ];
    for (stream, message) in cases {
        let mut raw = raw_peer(2, &mut node).await;
        write_on(stream, &mut raw, &frame(&message)).await;
        let fault = fault_of(&mut node, &raw).await;
        assert_eq!(fault, Fault::Misplaced { name: message.name() }, "{stream:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_that_ends_inside_a_frame_is_a_fault() {
    let mut node = Node::open(1).await;
    let raw = raw_peer(2, &mut node).await;
    let mut gossip = raw.connection.open_uni().await.unwrap();
    let bytes = frame(&transaction(1, 100));
    gossip.write_all(&bytes[..50]).await.unwrap();
    gossip.finish().unwrap();
    assert_matches!(fault_of(&mut node, &raw).await, Fault::Malformed(_));
}

#[tokio::test(flavor = "multi_thread")]
async fn ending_the_gossip_stream_disconnects_without_a_fault() {
    let mut node = Node::open(1).await;
    let raw = raw_peer(2, &mut node).await;
    let mut gossip = raw.connection.open_uni().await.unwrap();
    gossip.write_all(&frame(&Message::Prune)).await.unwrap();
    gossip.finish().unwrap();
    let blamed = node.until(|event| match event {
        FromNet::Misbehaved { .. } => Some(true),
        FromNet::PeerDown { .. } => Some(false),
        _ => None,
    });
    assert!(!blamed.await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_reader_is_disconnected_and_memory_is_bounded() {
    const BYTES: usize = 3_500;
    let config = NetConfig { send_queue_bytes: 1 << 20, ..config() };
    let mut node = Node::with(1, config.clone(), hello()).await;
    let raw = raw_peer(2, &mut node).await;
    // The reader takes nothing from its gossip stream: its window fills, then the node's, then the
    // queue.
    let mut taken = 0;
    while node.next_now().is_none() {
        node.say(raw.id, transaction(0, BYTES));
        if let Some(info) = node.net.peers().first() {
            assert!(info.waiting <= config.send_queue_bytes, "{info:?}");
            taken = info.waiting + usize::try_from(info.frames_sent).unwrap();
            assert!(taken < 1 << 30, "never dropped");
        }
        tokio::task::yield_now().await;
    }
    // The queue, the node's window, and the data that the reader's QUIC buffers.
    assert!(taken < (1 << 20) + (2 << 20) + (2 << 20), "{taken} bytes were taken in");
    assert!(node.up(raw.id).is_none());
    // The close frame may be lost in the flood; then the next keep-alive is answered by a reset.
    let error = soon("the end of the connection", raw.connection.closed()).await;
    match application_close(&error) {
        Some((code, reason)) => {
            assert_eq!(CloseCode::of(code), CloseCode::TooSlow);
            assert!(reason.starts_with("too slow: "), "{reason}");
        }
        None => assert_eq!(error, quinn::ConnectionError::Reset),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn many_small_messages_disconnect_a_slow_reader() {
    let config = NetConfig { send_queue_messages: 100, ..config() };
    let mut node = Node::with(1, config, hello()).await;
    let raw = raw_peer(2, &mut node).await;
    // Faster than any task can take messages: no await in between.
    for _ in 0..1_000_000 {
        node.say(raw.id, Message::Prune);
    }
    node.until_down(raw.id).await;
    assert_eq!(CloseCode::of(closed(&raw.connection).await.0), CloseCode::TooSlow);
}

/// A node takes no events for a while: flow control pauses its peer, and nothing is lost.
async fn check_backpressure(config: NetConfig) {
    const COUNT: u32 = 4_000;
    const BYTES: usize = 2_700;
    let mut slow = Node::with(1, config, hello()).await;
    let raw = raw_peer(2, &mut slow).await;
    let connection = raw.connection.clone();
    let writer = tokio::spawn(async move {
        let mut gossip = connection.open_uni().await.unwrap();
        for number in 0..COUNT {
            gossip.write_all(&frame(&transaction(number, BYTES))).await.unwrap();
        }
        gossip
    });
    // No event is taken until the writer stalls: its window and the node's are full.
    let stalls = async {
        let mut last = (0_u64, std::time::Instant::now());
        while last.1.elapsed() < Duration::from_millis(300) {
            let received = slow.net.peers()[0].udp_received;
            // Keep-alive packets do not count.
            if received - last.0 > 10_000 {
                last = (received, std::time::Instant::now());
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        last.0
    };
    let received = soon("a standstill", stalls).await;
    assert!(!writer.is_finished());
    assert!(received < 4 << 20, "{received} bytes were taken in");
    for number in 0..COUNT {
        assert_eq!(slow.until(stream_and_message).await.1, transaction(number, BYTES));
    }
    drop(writer.await.unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn backpressure_applies_by_bytes() {
    check_backpressure(NetConfig { events_bytes: 100_000, ..config() }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn backpressure_applies_by_count() {
    check_backpressure(NetConfig { events_max: 50, ..config() }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_to_unknown_peers_are_dropped() {
    let mut node = Node::open(1).await;
    let stranger = identity(9).node_id();
    node.say(stranger, Message::Prune);
    node.net.send(ToNet::Answer {
        to: stranger,
        ticket: weft_core::machine::Ticket(1),
        parts: vec![],
    });
    assert_eq!(node.next_now(), None);
}
