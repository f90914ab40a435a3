//! Follow: the new messages of the site's devices and of the shared ones, from stored positions on.
//!
//! Each source has its own position, and starts again by itself after a failure. So private
//! readings flow while the ledger stands still. No source brings imported history.
//!
//! Invariant: only a device, its gateway and the published signers of an own one supply public
//! messages, so no other account can pose as a device.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use weft_api::{
    FeedEvent, FinalReadings, LedgerCursor, StreamOrigin, codes, content::signed::SeenReadings,
};
use weft_core::tx::ContentType;
use weft_gateway::local::{LocalFollower, LocalMessage};
use weft_registry::parse_address;
use weft_sdk::{Decoded, Error, query::is_sealed};

use super::local;
use crate::{signers, site::Site};

/// Private messages gather for up to this time, or up to about this number. Each look at them costs
/// a read of the erasures, and the gateway announces at most 512.
const GATHER_TIME: Duration = Duration::from_millis(500);
const GATHERED_MESSAGES: u32 = 128;

/// Pause after the failure of a source.
const FAILURE_PAUSE: Duration = Duration::from_secs(2);

/// The places of the next readings in all sources.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Positions {
    private: u64,
    public: LedgerPosition,
    /// 0 without a shared device, so that earlier versions can read the positions of such a site.
    #[serde(default, skip_serializing_if = "is_zero")]
    shared: u64,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct LedgerPosition {
    commit: u64,
    /// Index of the transaction in the commit, where each member of a bundle counts as one.
    number: u32,
}

/// A place in one source.
#[derive(Clone, Copy)]
pub(crate) enum Place {
    Local(StreamOrigin, u64),
    Ledger(LedgerPosition),
}

/// One message of a device.
pub(crate) enum Message {
    /// A private message of an own device, or one that a partner shares.
    Local(LocalMessage),
    Public(Box<FinalReadings>),
    /// A public message of a shared device, under the name of its partner.
    SharedPublic(Box<FinalReadings>),
}

pub(crate) enum Followed {
    /// A source has reached `after`, with a message or past readings that do not count.
    Step { message: Option<Message>, after: Place },
    /// The node has deleted public readings that were not followed yet.
    Gap { after: Place },
    /// The private readings cannot be read. A failure of the ledger shows as a standstill.
    PrivateFailure(Error),
}

/// The receiver of [`follow`].
pub(crate) trait Consumer: Sync {
    /// The positions at which a source starts, also again.
    fn positions(&self) -> Positions;

    /// Takes an event, and [advances](Positions::advance) the positions in the same change.
    fn handle(&self, event: Followed);
}

impl Positions {
    /// The positions after all present readings.
    pub(crate) async fn at_end(site: &Site) -> Result<Self, Error> {
        let private = open(site, StreamOrigin::Own, None).await?.position();
        let mut shared = 0;
        if !site.received.copies.devices().is_empty() {
            shared = open(site, StreamOrigin::Shared, None).await?.position();
        }
        Ok(Self { private, public: ledger_end(site).await?, shared })
    }

    pub(crate) const fn advance(&mut self, place: Place) {
        match place {
            Place::Local(StreamOrigin::Own, position) => self.private = position,
            Place::Local(StreamOrigin::Shared, position) => self.shared = position,
            Place::Ledger(position) => self.public = position,
        }
    }

    /// Goes back to `commit`, if the place in the ledger is a later one.
    pub(crate) fn rewind(&mut self, commit: u64) {
        self.public = self.public.min(LedgerPosition { commit, number: 0 });
    }
}

impl Message {
    pub(crate) fn stream(&self) -> &str {
        match self {
            Self::Local(message) => message.stream(),
            Self::Public(readings) | Self::SharedPublic(readings) => &readings.stream,
        }
    }

    pub(crate) const fn origin(&self) -> StreamOrigin {
        match self {
            Self::Local(message) => message.origin(),
            Self::Public(_) => StreamOrigin::Own,
            Self::SharedPublic(_) => StreamOrigin::Shared,
        }
    }

    pub(crate) fn decode(&self) -> Vec<Decoded> {
        match self {
            Self::Local(message) => message.decode(),
            Self::Public(readings) | Self::SharedPublic(readings) => readings.decoded.clone(),
        }
    }
}

/// Passes each message after the positions of `consumer` to it, until the future is dropped.
pub(crate) async fn follow(site: &Site, consumer: &dyn Consumer) -> ! {
    let seen = &SeenReadings::default();
    let private = || async {
        let Err(error) = relay_local(site, StreamOrigin::Own, seen, consumer).await;
        consumer.handle(Followed::PrivateFailure(Error::failed(error.cause())));
        Err(error)
    };
    let shared = || relay_local(site, StreamOrigin::Shared, seen, consumer);
    tokio::select! {
        never = repeat("private", private) => never,
        never = repeat("shared", shared) => never,
        never = repeat("public", || follow_ledger(site, seen, consumer)) => never,
    }
}

async fn repeat<F>(readings: &str, follow: impl Fn() -> F) -> !
where
    F: Future<Output = Result<!, Error>>,
{
    let mut logged = String::new();
    loop {
        let Err(error) = follow().await;
        if logged != error.cause() {
            tracing::warn!(readings, %error, "alarm rules get no readings; retrying");
            error.cause().clone_into(&mut logged);
        }
        sleep(FAILURE_PAUSE).await;
    }
}

async fn open(
    site: &Site,
    origin: StreamOrigin,
    from: Option<u64>,
) -> Result<LocalFollower, Error> {
    local(site)?.follow(origin, from, |_| true).await.map_err(Error::failed)
}

async fn relay_local(
    site: &Site,
    origin: StreamOrigin,
    seen: &SeenReadings,
    consumer: &dyn Consumer,
) -> Result<!, Error> {
    let from = match origin {
        StreamOrigin::Own => consumer.positions().private,
        StreamOrigin::Shared => consumer.positions().shared,
    };
    let mut follower = open(site, origin, Some(from)).await?;
    // A restored queue can end before the stored position.
    if follower.position() < from {
        let after = Place::Local(origin, follower.position());
        consumer.handle(Followed::Step { message: None, after });
    }
    let mut began = Instant::now();
    let mut count = 0_u32;
    loop {
        let Some(message) = follower.next().await.map_err(Error::failed)? else { continue };
        let after = Place::Local(origin, follower.position());
        let copy = follower.copy_of(&message);
        let is_new =
            copy.is_none() || seen.admit_rows(copy, message.stream(), &mut message.decode());
        let message = is_new.then_some(Message::Local(message));
        consumer.handle(Followed::Step { message, after });
        count = count.saturating_add(1);
        if follower.can_gather() {
            let pause = (began.elapsed() / count).saturating_mul(GATHERED_MESSAGES);
            began = Instant::now();
            count = 0;
            sleep(pause.min(GATHER_TIME)).await;
        }
    }
}

async fn follow_ledger(
    site: &Site,
    seen: &SeenReadings,
    consumer: &dyn Consumer,
) -> Result<!, Error> {
    // A node that fetches the other history would bring all earlier readings again.
    site.history.await_rejoined().await;
    let Err(error) = relay_ledger(site, seen, consumer).await;
    if error.code() == Some(codes::PRUNED) {
        consumer.handle(Followed::Gap { after: Place::Ledger(ledger_end(site).await?) });
    }
    Err(error)
}

async fn relay_ledger(
    site: &Site,
    seen: &SeenReadings,
    consumer: &dyn Consumer,
) -> Result<!, Error> {
    // A committee recovery can end the ledger before the stored position.
    let end = ledger_end(site).await?;
    let mut position = consumer.positions().public.min(end);
    let first = LedgerCursor { commit: position.commit, number: position.number, row: 0 };
    let mut feed = site.node_client().final_feed(None, None, first.feed_position()).await?;
    loop {
        let mut message = None;
        let next = match feed.next_or_progress().await? {
            Some(FeedEvent::Cut(error)) => return Err(error.into()),
            Some(FeedEvent::Readings(readings)) => {
                let LedgerCursor { commit, number, .. } = LedgerCursor::first_of(&readings);
                message = public_message(site, seen, Box::new(readings)).await?;
                LedgerPosition { commit, number: number.saturating_add(1) }
            }
            None => after_commit(feed.complete_commit()),
        };
        if next > position {
            position = next;
            consumer.handle(Followed::Step { message, after: Place::Ledger(next) });
        }
    }
}

/// `None` unless the readings are public ones of an own or a shared device.
async fn public_message(
    site: &Site,
    seen: &SeenReadings,
    mut readings: Box<FinalReadings>,
) -> Result<Option<Message>, Error> {
    // The gateway posts receipts only after a read, so a rule for `#` would call them silent.
    let is_receipt = |decoded: &Decoded| decoded.content_type == ContentType::ACCESS_RECEIPTS.0;
    if readings.decoded.iter().any(|decoded| is_sealed(decoded) || is_receipt(decoded)) {
        return Ok(None);
    }
    if signers::admits(site, &readings.stream, &readings.issuer).await? {
        let is_new = retain_new(site, seen, &mut readings).await?;
        return Ok(is_new.then_some(Message::Public(readings)));
    }
    let Some(stream) = shared_stream(site, &readings) else { return Ok(None) };
    readings.stream = stream;
    let is_new = retain_new(site, seen, &mut readings).await?;
    Ok(is_new.then_some(Message::SharedPublic(readings)))
}

/// The name `PARTNER/STREAM`, if the readings are public ones of a shared device.
fn shared_stream(site: &Site, readings: &FinalReadings) -> Option<String> {
    let copies = &site.received.copies;
    let (name, _) = readings.stream.split_once('/')?;
    let issuer = parse_address(&readings.issuer).ok()?;
    let first = readings.decoded.first();
    let content_type = first.map_or(ContentType::RAW, |row| ContentType(row.content_type));
    let namesakes = copies.devices().into_iter().filter(|device| device.name == name);
    let mut streams = namesakes.map(|device| format!("{}/{}", device.partner, readings.stream));
    streams.find(|stream| copies.is_public_reading(stream, issuer, content_type))
}

/// Removes the readings that the private or the shared source brings. False if none remains.
async fn retain_new(
    site: &Site,
    seen: &SeenReadings,
    readings: &mut FinalReadings,
) -> Result<bool, Error> {
    let local = local(site)?;
    let sequence = readings.sequence();
    if local.is_disclosed(&readings.stream, &readings.issuer, sequence).await {
        return Ok(false);
    }
    let copy = local.ledger_copy(&readings.stream, &readings.issuer, sequence);
    Ok(seen.admit_rows(copy, &readings.stream, &mut readings.decoded))
}

async fn ledger_end(site: &Site) -> Result<LedgerPosition, Error> {
    Ok(after_commit(site.node_client().status().await?.finality.committed))
}

const fn after_commit(commit: u64) -> LedgerPosition {
    LedgerPosition { commit: commit.saturating_add(1), number: 0 }
}

const fn is_zero(position: &u64) -> bool {
    *position == 0
}
