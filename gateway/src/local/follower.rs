//! Local follower: the new messages of the own devices, or of the shared ones, by arrival.
//!
//! Each origin has its own follower and position, so neither delays the other.
//!
//! Invariant: no follower gets imported history, because it has no place in the order of arrival.

use std::{sync::Arc, time::Duration};

use tokio::time::sleep;
use weft_client::host::StreamOrigin;
use weft_formats::Decoded;

use super::LocalReadings;
use crate::{
    live::{LiveError, LiveFollower, LiveReading},
    shared::{SharedFollower, SharedReading},
};

/// Pause after a failed read of the copies.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// The messages of one origin that a reader may see, from a position on.
pub struct LocalFollower(Source);

enum Source {
    Own(LiveFollower),
    Shared(SharedFollower),
}

/// One message of a device.
#[derive(Clone, Debug)]
pub enum LocalMessage {
    /// A private message of an own device.
    Own(LiveReading),
    /// A message that a partner shares.
    Shared(SharedReading),
}

impl LocalReadings {
    /// Follows the streams of `origin` that the reader `wants`, from a
    /// [position](LocalFollower::position) or from now on.
    pub async fn follow(
        &self,
        origin: StreamOrigin,
        from: Option<u64>,
        wants: impl Fn(&str) -> bool + Send + Sync + 'static,
    ) -> Result<LocalFollower, LiveError> {
        let rights = self.rights.clone();
        let filter = Arc::new(move |stream: &str| rights.opens(stream, origin) && wants(stream));
        Ok(LocalFollower(match origin {
            StreamOrigin::Own => Source::Own(self.own.follow(from, filter).await?),
            StreamOrigin::Shared => Source::Shared(self.copies.follow(from, filter)),
        }))
    }
}

impl LocalFollower {
    /// The origin of all its messages.
    pub const fn origin(&self) -> StreamOrigin {
        match self.0 {
            Source::Own(_) => StreamOrigin::Own,
            Source::Shared(_) => StreamOrigin::Shared,
        }
    }

    /// The position at which a new follower continues this one.
    pub const fn position(&self) -> u64 {
        match &self.0 {
            Source::Own(follower) => follower.position(),
            Source::Shared(follower) => follower.position(),
        }
    }

    /// Whether a pause saves work now: the own messages that arrive meanwhile share one read.
    pub fn can_gather(&self) -> bool {
        matches!(&self.0, Source::Own(follower) if !follower.has_backlog())
    }

    /// Waits for the next message; `None` if the position has passed messages that are not wanted.
    /// Cancel safe. Waits for a failed copy, so that its reader keeps the own devices.
    pub async fn next(&mut self) -> Result<Option<LocalMessage>, LiveError> {
        let follower = match &mut self.0 {
            Source::Own(own) => return Ok(own.next_or_progress().await?.map(LocalMessage::Own)),
            Source::Shared(follower) => follower,
        };
        let mut logged = None;
        loop {
            match follower.next().await {
                Ok(reading) => return Ok(reading.map(LocalMessage::Shared)),
                Err(error) if logged.as_ref() == Some(&error) => {}
                Err(error) => {
                    tracing::warn!(%error, "a reader waits for shared readings");
                    logged = Some(error);
                }
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}

impl LocalMessage {
    /// `DEVICE/..`, or `PARTNER/DEVICE/..`.
    pub fn stream(&self) -> &str {
        match self {
            Self::Own(reading) => reading.stream.as_str(),
            Self::Shared(reading) => &reading.stream,
        }
    }

    /// The company whose device has sent the message.
    pub const fn origin(&self) -> StreamOrigin {
        match self {
            Self::Own(_) => StreamOrigin::Own,
            Self::Shared(_) => StreamOrigin::Shared,
        }
    }

    /// Whether the batch of the message is final.
    pub const fn is_proved(&self) -> bool {
        match self {
            Self::Own(reading) => reading.is_proved,
            Self::Shared(reading) => reading.is_proved,
        }
    }

    /// Returns one result per time of a SenML pack, and per point of line protocol.
    pub fn decode(&self) -> Vec<Decoded> {
        match self {
            Self::Own(reading) => reading.decode(),
            Self::Shared(reading) => reading.decode(),
        }
    }
}
