//! Posts of a client: checks a group of readings, and posts them after those of the previous call.
//!
//! One post leaves its key and its poster to the next.
//!
//! Invariant: each call still opens and locks `KEYFILE.next`, and asks the node for the account.
//! So other programs and machines can use or replace the key between two calls.

use std::{collections::HashSet, iter, slice, sync::Arc};

use weft_api::{
    Attach, Posted, Poster,
    time_text::{self, TimeZone},
};
use weft_core::{address::Address, keys::Sign as _, tx::StreamName, units::Sequence};
use weft_durable::FileStamp;
use weft_input::Item;
use weft_keys::Key;
use weft_text::clock::{CorrectedClock, clock_correction, now_ms};

use super::Client;
use crate::{
    Error, Measurement,
    account::{Account, named_or_default_key},
    content::Destination,
    key_source,
    session::{
        change::FINAL_TIME,
        key_check::require_in_force,
        readings::ReadingOutcomes,
        sender::{Link, Member, Sender},
    },
};

/// Advance or step of this machine's clock after which it is compared with the network again. Key
/// and poster are then opened anew.
const CLOCK_CHECK_MS: u64 = 10_000;

/// State that one call leaves to the next.
#[derive(Default)]
pub(super) struct PostState {
    link: Option<Link>,
    kept: Option<KeptPoster>,
    clock: CorrectedClock,
    corrected_at_ms: u64,
    /// Streams that were found public since the last check of the clock.
    public: HashSet<String>,
    /// Streams to which this client has posted. The ledger may not show those readings yet.
    published: HashSet<String>,
    /// The account of the last post.
    address: String,
    outcomes: ReadingOutcomes,
    /// Refused readings that a note has reported.
    noted: u64,
}

impl Client {
    /// Posts a reading, and returns once a node has stored it.
    ///
    /// The ledger can still refuse the reading. A later post reports that in a note, and
    /// [`Self::flush`] as an error. At a site, a new stream needs [`Measurement::public`].
    pub async fn post(
        &self,
        stream: &str,
        reading: impl Into<Measurement>,
    ) -> Result<Posted, Error> {
        let mut posted = Vec::new();
        self.post_many(stream, slice::from_ref(&reading.into()), &mut posted).await?;
        Ok(posted.pop().expect("each reading of a successful call is acknowledged"))
    }

    /// Posts readings in their order, several times as fast as [`Self::post`]. Adds each reading
    /// that a node has stored to `posted`, also before an error.
    pub async fn post_many(
        &self,
        stream: &str,
        readings: &[Measurement],
        posted: &mut Vec<Posted>,
    ) -> Result<(), Error> {
        self.post_numbered(stream, readings, 1, false, posted).await
    }

    /// As [`Self::post_many`], with up to 256 readings per transaction, which costs the client and
    /// each node a fraction. The readings of one batch have equal entries in `posted`.
    pub async fn post_batches(
        &self,
        stream: &str,
        readings: &[Measurement],
        posted: &mut Vec<Posted>,
    ) -> Result<(), Error> {
        self.post_numbered(stream, readings, 1, true, posted).await
    }

    /// Waits until all readings of this client took effect.
    ///
    /// Fails if the ledger has refused a reading since the last such error. Fails with the code
    /// `late` if a reading is open after [`Settings::timeout`](crate::Settings::timeout).
    pub async fn flush(&self) -> Result<(), Error> {
        let PostState { address, outcomes, noted, .. } = &mut *self.posts.lock().await;
        *noted = 0;
        outcomes.wait(&self.node, address, FINAL_TIME).await
    }

    /// As [`Self::post_many`] or [`Self::post_batches`]. Errors count the readings from `first` on.
    #[doc(hidden)]
    pub async fn post_numbered(
        &self,
        stream: &str,
        readings: &[Measurement],
        first: u64,
        is_batched: bool,
        posted: &mut Vec<Posted>,
    ) -> Result<(), Error> {
        StreamName::parse(stream).map_err(Error::usage)?;
        let mut state = self.posts.lock().await;
        if now_ms().abs_diff(state.corrected_at_ms) > CLOCK_CHECK_MS {
            state.clock = clock_correction(&self.node, self.notes).await;
            state.corrected_at_ms = now_ms();
            state.kept = None;
            state.public.clear();
        }
        let mut members = Vec::with_capacity(readings.len());
        for (number, reading) in (first..).zip(readings) {
            members.push(check(reading, format!("reading {number}"), stream, state.clock)?);
        }
        let is_new = !state.public.contains(stream) && !readings.is_empty();
        if is_new {
            let is_public =
                state.published.contains(stream) || readings.first().is_some_and(|it| it.public);
            self.internal().check_public(stream, is_public).await?;
        }
        let (mut account, kept) = KeptPoster::lock(self, state.kept.take()).await?;
        let poster = &kept.poster;
        let mut report = |one: &Posted, count| {
            posted.extend(iter::repeat_n(*one, count));
            Ok(())
        };
        let mut sender = Sender::new(&account, poster, &self.node, &mut report);
        sender.link = state.link.take();
        let PostState { link, address, outcomes, noted, .. } = &mut *state;
        *address = poster.address();
        let earlier = outcomes.check_if_due(&self.node, address);
        let send = async {
            if is_batched {
                sender.post_batches(&mut account, &members).await
            } else {
                sender.post_next(&mut account, &members).await
            }
        };
        let (sent, ()) = tokio::join!(send, earlier);
        *link = sender.link;
        outcomes.absorb(sender.outcomes);
        if let Some(refusal) = outcomes.refusal().filter(|_| outcomes.refused_count() > *noted) {
            *noted = outcomes.refused_count();
            self.notes.note(&format!("warning: {refusal}"));
        }
        sent.and(account.remember(poster).await)?;
        state.kept = Some(kept);
        if is_new {
            state.public.insert(stream.to_owned());
            state.published.insert(stream.to_owned());
        }
        Ok(())
    }
}

pub(super) struct KeptPoster {
    pub(super) poster: Poster,
    key: Arc<Key>,
    address: Address,
    /// Version of the key file; `None` for a key outside of a file.
    stamp: Option<FileStamp>,
}

impl KeptPoster {
    /// Locks the account of `client`. Returns `kept` if it is still valid, or else a new poster.
    pub(super) async fn lock(
        client: &Client,
        kept: Option<Self>,
    ) -> Result<(Account, Self), Error> {
        let path = named_or_default_key(client.key(), client.notes)?;
        let stamp = FileStamp::of(&path);
        let kept = kept.filter(|kept| kept.stamp == stamp);
        let key = match &kept {
            Some(kept) => Arc::clone(&kept.key),
            None => key_source::open(&path)?,
        };
        let mut account = Account::lock_opened(&path, Arc::clone(&key), client.notes).await?;
        let address = account.address();
        if let Some(kept) = kept.filter(|kept| kept.address == address)
            && kept.catch_up().await?
        {
            account.prepare(&kept.poster).await?;
            return Ok((account, kept));
        }
        let poster = account.poster(client.node.clone(), Attach::Here).await?;
        require_in_force(&client.node, &poster.address(), key.public_key().id()).await?;
        Ok((account, Self { poster, key, address, stamp }))
    }

    /// Skips the sequences of other machines. Returns whether the key still signs for the account.
    async fn catch_up(&self) -> Result<bool, Error> {
        let known = self.poster.node().account(&self.poster.address()).await?;
        let next = Sequence(known.next);
        self.poster.count_from(next).await;
        Ok(!next.registers() && known.ledger.key == self.key.public_key().id().to_string())
    }
}

/// Checks `measurement`, which errors name by its `place`.
fn check(
    measurement: &Measurement,
    place: String,
    stream: &str,
    clock: CorrectedClock,
) -> Result<Member, Error> {
    let destination = Destination {
        stream,
        content_type: measurement.content_type,
        clock,
        declaration: Default::default(),
    };
    let now = destination.now();
    let time =
        measurement.time.as_ref().map(|text| time_text::parse_past(text, now, &TimeZone::UTC));
    let time = time.transpose().map_err(|error| Error::usage(error).during(&place))?;
    let item = Item { place, bytes: measurement.content.clone(), time };
    destination.check(&item)?;
    let reading = destination.reading(&item, now);
    Ok(Member::new(item.place, reading))
}
