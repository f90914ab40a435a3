//! Byzantine peers: repeated attachments of other issuers' bodies, and forged signatures.

use std::{
    collections::VecDeque,
    pin::pin,
    sync::atomic::{AtomicU64, Ordering},
};

use bytes::Bytes;
use futures_util::StreamExt as _;
use parking_lot::Mutex;
use tokio::time::{Duration, Instant, sleep, sleep_until, timeout};
use weft_api::{EventFilter, NodeClient, NodeEvent};
use weft_core::{
    digest::{BodyId, TxId},
    keys::{Scheme, Signature},
    message::Message,
    params::Params,
    pow::Search,
    tx::{Attachment, SealedBody},
};

use crate::{
    generator::{Injector, scheduled_within},
    usage::cores,
};
use weft_cli::failure::Failure;

/// Latest bodies that are attached again in turn.
const BODIES: usize = 256;

/// Hash attempts to measure the speed of this machine with.
const TRIES: u32 = 1 << 20;

/// Interval for sending scheduled attachments.
const SEND_INTERVAL: Duration = Duration::from_millis(5);

/// Forged transactions per step.
const FORGED_AT_ONCE: usize = 16;

/// How long to wait until the node closes the connection.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Attachments per second that all cores of this machine can produce with the proof of work of a
/// dev network.
pub(super) fn work_speed() -> f64 {
    let attachment = Attachment::new([TxId::ZERO; 2], Default::default());
    let mut search = Search::new(&attachment.work_prefix(&BodyId([7; 32])), u8::MAX, 0);
    let began = Instant::now();
    // No hash has that many zero bits.
    assert_eq!(search.step(TRIES), None);
    let tries = f64::from(TRIES) / began.elapsed().as_secs_f64();
    let cores = cores() as f64;
    tries * cores / f64::from(1_u32 << Params::dev().work_bits)
}

/// Attaches bodies that `node` reports again through `injector`, `per_second` times a second, until
/// the future is dropped. Counts into `sent`.
///
/// The rate represents a separate machine with its own proof of work. The work is not done here,
/// because it would slow down the nodes under test.
pub(super) async fn reattach(
    node: &NodeClient,
    injector: &mut Injector,
    per_second: f64,
    sent: &AtomicU64,
) -> Result<(), Failure> {
    let bodies = Mutex::new(VecDeque::new());
    tokio::select! {
        ended = listen(node, &bodies) => ended,
        () = attach(injector, per_second, &bodies, sent) => Ok(()),
    }
}

async fn listen(
    node: &NodeClient,
    bodies: &Mutex<VecDeque<(BodyId, usize)>>,
) -> Result<(), Failure> {
    let mut events = pin!(node.events(EventFilter::default()));
    while let Some(event) = events.next().await {
        if let NodeEvent::Reading(reading) = event? {
            let mut bodies = bodies.lock();
            if bodies.len() == BODIES {
                bodies.pop_front();
            }
            let content = reading.content.bytes().map_or(0, |bytes| bytes.len());
            bodies.push_back((reading.body, content));
        }
    }
    Ok(())
}

async fn attach(
    injector: &mut Injector,
    per_second: f64,
    bodies: &Mutex<VecDeque<(BodyId, usize)>>,
    sent: &AtomicU64,
) {
    let start = Instant::now();
    let mut count = 0;
    loop {
        sleep_until(start + Duration::from_secs_f64(count as f64 / per_second) + SEND_INTERVAL)
            .await;
        let due = scheduled_within(start.elapsed(), per_second);
        while count < due {
            count += 1;
            let next = {
                let bodies = bodies.lock();
                bodies.get(count % bodies.len().max(1)).copied()
            };
            let Some((body, content)) = next else { continue };
            let attachment = injector.attacher().next_attachment(&body, content, false);
            injector.peer.send(Message::Attachment { attachment, body });
            sent.fetch_add(1, Ordering::Relaxed);
        }
    }
}

/// Result of an attack with forged signatures.
#[derive(Clone, Copy, Debug)]
pub(super) struct ForgeryResult {
    pub(super) sent: usize,
    /// Time until the node closed the connection. `None` if it stayed open.
    pub(super) closed_after: Option<Duration>,
}

/// Sends `sealed` with an invalid signature and new parents through `injector`, until the node
/// closes the connection.
pub(super) async fn forge(
    injector: &mut Injector,
    sealed: &SealedBody,
) -> Result<ForgeryResult, Failure> {
    let forged = forged(sealed)?;
    let began = Instant::now();
    let mut sent = 0;
    let flood = async {
        while injector.peer.is_connected() {
            for _ in 0..FORGED_AT_ONCE {
                injector.send(forged.clone());
            }
            sent += FORGED_AT_ONCE;
            sleep(Duration::from_millis(1)).await;
        }
    };
    let ended = timeout(TIMEOUT, flood).await;
    Ok(ForgeryResult { sent, closed_after: ended.is_ok().then(|| began.elapsed()) })
}

fn forged(sealed: &SealedBody) -> Result<SealedBody, Failure> {
    let mut sealed = sealed.clone();
    let mut signature = sealed.seal.signature.as_bytes().to_vec();
    signature.iter_mut().take(1).for_each(|byte| *byte ^= 1);
    let scheme: Scheme = sealed.seal.scheme();
    sealed.seal.signature =
        Signature::new(scheme, Bytes::from(signature)).map_err(Failure::failed)?;
    Ok(sealed)
}
