//! Call `post`: checks a group of readings, and posts them after those of the previous call.
//!
//! The key is locked only during a call, so commands and other programs can share it.

use serde::Deserialize;
use serde_json::json;
use weft_client::host::{
    Attach, Posted,
    time_text::{self, TimeZone},
};
use weft_core::{keys::Sign as _, tx::StreamName};
use weft_sdk::{
    account::Account,
    clock::{CorrectedClock, clock_correction},
    content::{Destination, Item, parse_content_type},
    session::{
        key_check::require_in_force,
        sender::{Link, Member, Sender},
    },
};

use super::{
    caller::{Caller, HexBytes, NOTES},
    client::Client,
};
use crate::{failure::Failure, time::now_ms};

/// Advance or step of this machine's clock after which it is compared with the network again.
const CLOCK_CHECK_MS: u64 = 10_000;

#[derive(Deserialize)]
pub(super) struct Args {
    stream: String,
    /// Readings of the same input in earlier calls, for error messages.
    earlier: u64,
    readings: Vec<GivenReading>,
}

#[derive(Deserialize)]
struct GivenReading {
    content: HexBytes,
    content_type: Option<String>,
    time: Option<String>,
}

/// State that one call leaves to the next.
#[derive(Default)]
pub(super) struct PostState {
    link: Option<Link>,
    clock: CorrectedClock,
    corrected_at_ms: u64,
}

impl Client {
    /// Reports each acknowledged reading, also before an error.
    pub(super) async fn post(&self, args: Args, caller: &Caller) -> Result<(), Failure> {
        let mut acknowledged = Vec::new();
        let result = self.post_group(args, &mut acknowledged).await;
        for Posted { id, body, sequence, .. } in acknowledged {
            let (id, body) = (id.to_string(), body.to_string());
            caller.item(json!({ "id": id, "body": body, "sequence": sequence.0 })).await?;
        }
        result
    }

    async fn post_group(&self, args: Args, acknowledged: &mut Vec<Posted>) -> Result<(), Failure> {
        StreamName::parse(&args.stream).map_err(Failure::usage)?;
        let mut state = self.posts.lock().await;
        if now_ms().abs_diff(state.corrected_at_ms) > CLOCK_CHECK_MS {
            state.clock = clock_correction(&self.node, NOTES.notes()).await;
            state.corrected_at_ms = now_ms();
        }
        let members = args.check(state.clock)?;
        let mut account = Account::open(self.key.as_deref(), NOTES.notes())?;
        let poster = account.poster(self.node.clone(), Attach::Here).await?;
        require_in_force(&self.node, &poster.address(), account.key().public_key().id()).await?;
        let mut report = |posted: &Posted| {
            acknowledged.push(*posted);
            Ok(())
        };
        let mut sender = Sender::new(&account, &poster, &self.node, &mut report);
        sender.link = state.link.take();
        let posted = sender.post_next(&mut account, &members).await;
        state.link = sender.link;
        Ok(posted.and(Ok(account.remember(&poster).await?))?)
    }
}

impl Args {
    fn check(self, clock: CorrectedClock) -> Result<Vec<Member>, Failure> {
        let check = |(index, given): (u64, GivenReading)| {
            let place = format!("reading {}", index + 1);
            let content_type = given.content_type.as_deref().map(parse_content_type).transpose();
            let content_type =
                content_type.map_err(|error| Failure::usage(error).during("content_type"))?;
            let destination = Destination { stream: &self.stream, content_type, clock };
            let now = destination.now();
            let time = given.time.map(|text| time_text::parse_past(&text, now, &TimeZone::UTC));
            let time = time.transpose().map_err(|error| Failure::usage(error).during(&place))?;
            let item = Item { place, bytes: given.content.0, time };
            destination.check(&item)?;
            Ok(Member { reading: destination.reading(&item, now), place: item.place })
        };
        (self.earlier..).zip(self.readings).map(check).collect()
    }
}
