//! Windows on a long link: their size, their budget, and peers without further streams.

use std::{
    net::{Ipv4Addr, SocketAddr},
    ops::Range,
    sync::Arc,
    time::Duration,
};

use proptest::prelude::*;
use tokio::{
    net::UdpSocket,
    sync::mpsc,
    time::{Instant, sleep_until},
};
use weft_core::{
    digest::NodeId,
    machine::{LinkWindow, ToNet, WindowBudget},
    message::{Message, PeerAddress},
    time::Span,
};
use weft_net::FromNet;

use crate::world::*;

const BASE: LinkWindow = LinkWindow::base(LinkWindow::BASE_BYTES);

/// One-way delay of the link. It calls for more than [`BUDGET_BYTES`].
const DELAY: Duration = Duration::from_millis(25);

/// Four further streams.
const BUDGET_BYTES: u64 = 4 * BASE.stream_bytes();

const FRAME_BYTES: usize = 10_000;

/// Passes datagrams between `ends` after [`DELAY`]. Returns the address of the relay.
async fn relay([first, second]: [SocketAddr; 2]) -> SocketAddr {
    let entry = Arc::new(UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap());
    let exit = entry.clone();
    let address = entry.local_addr().unwrap();
    let (delayed, mut due) = mpsc::channel(4_096);
    tokio::spawn(async move {
        let mut buffer = [0; 2_048];
        while let Ok((bytes, from)) = entry.recv_from(&mut buffer).await {
            let to = if from == first { second } else { first };
            let _ = delayed.try_send((Instant::now() + DELAY, to, buffer[..bytes].to_vec()));
        }
    });
    tokio::spawn(async move {
        while let Some((at, to, datagram)) = due.recv().await {
            sleep_until(at).await;
            let _ = exit.send_to(&datagram, to).await;
        }
    });
    address
}

/// Connects `a` to `b` over a relay.
async fn connect(a: &mut Node, b: &mut Node) {
    let address = relay([a.address().address, b.address().address]).await;
    a.net.send(ToNet::Dial(PeerAddress { id: b.id, address }));
    a.until_up(b.id).await;
    b.until_up(a.id).await;
}

/// Whether the peer of `node` has acknowledged all bytes that left the send queue.
fn is_blocked(node: &Node) -> bool {
    node.net.link_loads()[0].backlog == node.net.peers()[0].waiting as u64
}

/// Sends frames while `b` reads no gossip, until at least `expected` bytes have left. Checks that
/// a control message passes and that all frames arrive in order. Returns the bytes that had left.
async fn fill_window(a: &Node, b: &mut Node, numbers: Range<u32>, expected: u64) -> u64 {
    let before = a.net.peers()[0].frames_sent;
    let sent = || a.net.peers()[0].frames_sent - before;
    b.net.send(ToNet::Hold { peer: a.id, waits: true });
    numbers.clone().for_each(|number| a.say(b.id, transaction(number, FRAME_BYTES)));
    until("the window", || sent() >= expected).await;
    until("the end of the credit", || is_blocked(a)).await;
    let window = sent();

    a.say(b.id, Message::Peers(vec![]));
    let mut received = Vec::new();
    while received.len() < numbers.len() {
        match b.next().await {
            FromNet::Message { message: Message::Peers(_), .. } => {
                b.net.send(ToNet::Hold { peer: a.id, waits: false });
            }
            FromNet::Message { message, .. } => received.push(message),
            other => panic!("{other:?}"),
        }
    }
    assert!(numbers.map(|number| transaction(number, FRAME_BYTES)).eq(received));
    window
}

/// `b` permits one stream at first, as earlier programs always do.
#[tokio::test(flavor = "multi_thread")]
async fn a_peer_has_a_wide_window_only_while_it_is_a_validator() {
    let mut a = Node::open(1).await;
    let mut b = Node::open(2).await;
    a.net.widen_windows(BUDGET_BYTES, &[b.id]);
    b.net.widen_windows(BUDGET_BYTES, &[identity(3).node_id()]);
    connect(&mut a, &mut b).await;
    let stranger = fill_window(&a, &mut b, 0..100, BASE.stream_bytes()).await;
    assert!(stranger <= BASE.connection_bytes(), "{stranger}");

    b.net.widen_windows(BUDGET_BYTES, &[a.id, b.id]);
    // The message arrives after the new limits.
    b.say(a.id, Message::Peers(vec![]));
    a.next().await;
    let validator = fill_window(&a, &mut b, 100..350, 4 * LinkWindow::SEGMENT_BYTES).await;
    assert!(validator <= BASE.connection_bytes() + BUDGET_BYTES, "{validator}");

    b.net.widen_windows(BUDGET_BYTES, &[]);
    b.until_down(a.id).await;
    a.until_down(b.id).await;
    connect(&mut a, &mut b).await;
    let former = fill_window(&a, &mut b, 0..100, BASE.stream_bytes()).await;
    assert!(former <= BASE.connection_bytes(), "{former}");
}

/// Six full streams leave less credit than quinn needs for an update, unless the window has more.
#[tokio::test(flavor = "multi_thread")]
async fn control_messages_pass_paused_gossip_in_a_wide_window_also_after_the_share_shrinks() {
    let budget_bytes = 5 * BASE.stream_bytes();
    let mut a = Node::open(1).await;
    let mut b = Node::open(2).await;
    b.net.widen_windows(budget_bytes, &[a.id]);
    connect(&mut a, &mut b).await;
    b.net.send(ToNet::Hold { peer: a.id, waits: true });
    (0..800).for_each(|number| a.say(b.id, transaction(number, 3_100)));
    until("the window", || a.net.peers()[0].frames_sent >= 6 * LinkWindow::SEGMENT_BYTES).await;
    until("the end of the credit", || is_blocked(&a)).await;

    b.net.widen_windows(budget_bytes, &[a.id, identity(3).node_id()]);
    let checkpoint = Message::Checkpoint(vec![0; 3_000].into());
    (0..400).for_each(|_| a.say(b.id, checkpoint.clone()));
    for _ in 0..400 {
        b.until(|event| match event {
            FromNet::Message { message: Message::Checkpoint(_), .. } => Some(()),
            _ => None,
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn gossip_stays_on_one_stream_for_a_peer_that_permits_no_other() {
    let mut node = Node::open(1).await;
    node.net.widen_windows(BUDGET_BYTES, &[identity(2).node_id()]);
    let raw = raw_peer(2, &mut node).await;
    (0..100).for_each(|number| node.say(raw.id, transaction(number, FRAME_BYTES)));
    let mut stream = soon("gossip", raw.connection.accept_uni()).await.unwrap();
    soon("all frames", stream.read_exact(&mut vec![0; 100 * FRAME_BYTES])).await.unwrap();
}

proptest! {
    #[test]
    fn windows_stay_within_the_budget_and_leave_room_for_checkpoints(
        bytes in 0..1_u64 << 30,
        round_trips_ms in prop::collection::vec(0..2_000_u64, 1..120),
    ) {
        let peers = Vec::from_iter((1..=u8::MAX).map(|byte| NodeId([byte; 32])));
        let (listed, strangers) = peers.split_at(round_trips_ms.len());
        let budget = WindowBudget::new(bytes, NodeId::ZERO, listed.iter().copied());
        let window = |peer, ms| budget.window(LinkWindow::BASE_BYTES, peer, Span::from_millis(ms));
        let mut granted = 0;
        for (peer, ms) in listed.iter().zip(round_trips_ms) {
            let own = window(peer, ms);
            granted += own.extra_bytes();
            let gossip = own.gossip_streams() * own.stream_bytes();
            // quinn can withhold an eighth of the window.
            let credit = own.connection_bytes() - own.connection_bytes() / 8;
            prop_assert_eq!((credit - gossip) >> 10, 128);
            prop_assert!(window(peer, 2 * ms).gossip_bytes() >= own.gossip_bytes());
            prop_assert_eq!(window(peer, ms % 10), BASE);
            prop_assert_eq!(window(&strangers[0], ms), BASE);
        }
        prop_assert!(granted <= bytes);
    }
}
