//! Priorities, the load gauge and the round trip, on a link that delivers nothing for a while.

use std::{sync::mpsc::sync_channel, time::Duration};

use tokio::runtime::{Builder, Runtime};
use weft_core::{
    machine::ToNet,
    message::{End, Message},
};
use weft_net::FromNet;

use crate::world::*;

const FRAME_BYTES: usize = 2_700;

/// Frames of gossip, and of the answer. Each of the two exceeds the peer's receive window.
const COUNT: u32 = 300;

fn runtime() -> Runtime {
    Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap()
}

/// Stops the only thread of `runtime` until the returned value is dropped.
fn freeze(runtime: &Runtime) -> impl Sized + use<> {
    let (sender, receiver) = sync_channel(0);
    runtime.spawn(async move { while receiver.recv().is_ok() {} });
    sender.send(()).unwrap();
    sender
}

#[test]
fn control_and_requests_overtake_a_backlog_which_the_gauge_reports() {
    let (near, far) = (runtime(), runtime());
    let (mut a, mut b) = (near.block_on(Node::open(1)), far.block_on(Node::open(2)));
    near.block_on(async {
        a.dial(&b);
        b.until_up(a.id).await;
        b.ask(a.id, 1, Message::GetSnapshot);
        let ticket = a.until(|event| match event {
            FromNet::Request { ticket, .. } => Some(ticket),
            _ => None,
        });
        let ticket = ticket.await;

        let frozen = freeze(&far);
        let bulk = || (0..COUNT).map(|number| transaction(number, FRAME_BYTES));
        bulk().for_each(|message| a.say(b.id, message));
        let parts = bulk().chain([Message::End(End { next: None })]).collect();
        a.net.send(ToNet::Answer { to: b.id, ticket, parts });
        let total = 2 * u64::from(COUNT) * FRAME_BYTES as u64;
        until("the backlog", || a.net.link_loads()[0].backlog >= total).await;
        until("a full window", || a.net.link_usage()[0].waiting_share > 0.0).await;
        let load = a.net.link_loads()[0];
        assert!(load.id == b.id && load.backlog < total + total / 20, "{load:?}");
        let written = a.net.peers()[0].frames_sent;
        assert!(written < 128 << 10, "{written} bytes use up the credit of the connection");

        a.say(b.id, Message::Peers(vec![]));
        a.ask(b.id, 2, Message::GetSnapshot);
        let (mut urgent, mut overtaken, mut received) = (0, 0, 0);
        drop(frozen);
        while received < 2 * COUNT || urgent < 2 {
            match b.next().await {
                FromNet::Message { message: Message::Peers(_), .. } | FromNet::Request { .. } => {
                    urgent += 1;
                    overtaken = 2 * COUNT - received;
                }
                FromNet::Message { .. } | FromNet::Part { .. } => received += 1,
                _ => {}
            }
        }
        assert!(overtaken >= 2 * COUNT - 50, "overtook only {overtaken} frames");
        until("an empty link", || a.net.link_loads()[0].backlog == 0).await;
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn paused_gossip_blocks_no_answer_and_stays_in_the_backlog() {
    let (mut a, mut b) = pair().await;
    b.net.send(ToNet::Hold { peer: a.id, waits: true });
    (0..COUNT).for_each(|number| a.say(b.id, transaction(number, FRAME_BYTES)));
    until("the end of the credit", || a.net.peers()[0].frames_sent >= 320 << 10).await;
    b.ask(a.id, 1, Message::GetSnapshot);
    let FromNet::Request { ticket, .. } = a.next().await else { panic!("expected a request") };
    let parts = (0..COUNT).map(|number| transaction(number, FRAME_BYTES));
    let parts = parts.chain([Message::End(End { next: None })]).collect();
    a.net.send(ToNet::Answer { to: b.id, ticket, parts });
    let end = b.until(|event| match event {
        FromNet::Answered { end, .. } => Some(end),
        _ => None,
    });
    assert!(end.await.is_some());
    let waiting = a.net.peers()[0].waiting as u64;
    assert!(waiting > 0);
    until("a steady backlog", || a.net.link_loads()[0].backlog == waiting).await;
}

#[test]
fn a_pause_of_the_process_is_no_round_trip() {
    // This runtime runs only inside `block_on`, and has a clock that can jump.
    let near = Builder::new_current_thread().enable_all().build().unwrap();
    let far = runtime();
    let (mut a, mut b) = (near.block_on(Node::open(1)), far.block_on(Node::open(2)));
    let frozen = near.block_on(async {
        a.dial(&b);
        a.until_up(b.id).await;
        b.until_up(a.id).await;
        let frozen = freeze(&far);
        let sent = a.net.link_usage()[0].sent_packets;
        (0..COUNT).for_each(|number| a.say(b.id, transaction(number, FRAME_BYTES)));
        until("packets in flight", || a.net.link_usage()[0].sent_packets > sent + 3).await;
        frozen
    });
    // The acknowledgements reach the socket of `a`, which does not run.
    let acknowledged = b.net.link_usage()[0].sent_packets;
    drop(frozen);
    far.block_on(until("an ACK", || b.net.link_usage()[0].sent_packets > acknowledged));
    near.block_on(async {
        tokio::time::pause();
        tokio::time::advance(Duration::from_hours(24)).await;
        tokio::time::resume();
        tokio::time::sleep(Duration::from_millis(10)).await;
        // The connection may also end, if its timer comes before the acknowledgement.
        for peer in a.net.peers() {
            assert!(peer.rtt <= 2 * config().idle_time, "{:?}", peer.rtt);
        }
    });
}
