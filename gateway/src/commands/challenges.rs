//! Challenges: make a signed request valid once, and date it by the timer of the gateway.
//!
//! ```text
//! hexadecimal of (number 8 | ms since the start 8 | HMAC-SHA256 32)
//! ```
//!
//! The key is random for each run, so no request survives a restart or a restore. A sliding window
//! with one bit per challenge detects replays, as in IPsec (RFC 4303 section 3.4.3).

use std::time::Duration;

use aws_lc_rs::{hmac, rand::SystemRandom};
use data_encoding::HEXLOWER;
use parking_lot::Mutex;
use tokio::time::Instant;
use weft_api::commands::{Challenge, GENERATED_ID};

/// Time within which a request must use its challenge.
const LIFETIME: Duration = Duration::from_secs(60);

/// Number of the newest challenges that are valid.
const WINDOW: u64 = 1 << 20;

/// Bytes of the tag that make the id of a command.
const ID_BYTES: usize = 10;

pub(super) struct Challenges {
    key: hmac::Key,
    start: Instant,
    window: Mutex<Window>,
}

#[derive(Default)]
struct Window {
    next: u64,
    /// One bit for each challenge that is issued and unused.
    unused: Vec<u8>,
}

/// The start of a request.
pub(super) struct Stamp {
    /// The time from which the expiry counts.
    pub(super) issued: Instant,
    /// The id of a command without an own one.
    pub(super) id: String,
}

impl Challenges {
    pub(super) fn new() -> Self {
        let key = hmac::Key::generate(hmac::HMAC_SHA256, &SystemRandom::new());
        let key = key.expect("aws-lc aborts without a random source");
        Self { key, start: Instant::now(), window: Mutex::default() }
    }

    pub(super) fn issue(&self) -> Challenge {
        let mut window = self.window.lock();
        let number = window.next;
        window.next += 1;
        window.replace(number, true);
        drop(window);
        let ms = u64::try_from(self.start.elapsed().as_millis()).unwrap_or(u64::MAX);
        let fields = [number.to_le_bytes(), ms.to_le_bytes()].concat();
        let tag = hmac::sign(&self.key, &fields);
        let mut challenge = Challenge::default();
        challenge.challenge = HEXLOWER.encode(&[&fields, tag.as_ref()].concat());
        challenge.id = id_of(tag.as_ref());
        challenge
    }

    /// Uses a challenge up. `None` unless it is valid.
    pub(super) fn redeem(&self, challenge: &str) -> Option<Stamp> {
        let bytes = HEXLOWER.decode(challenge.as_bytes()).ok()?;
        let (fields, tag) = bytes.split_first_chunk::<16>()?;
        hmac::verify(&self.key, fields, tag).ok()?;
        let number = u64::from_le_bytes(*fields.first_chunk()?);
        let issued = self.start + Duration::from_millis(u64::from_le_bytes(*fields.last_chunk()?));
        let mut window = self.window.lock();
        let is_valid = window.next - number <= WINDOW && window.replace(number, false);
        (is_valid && issued.elapsed() <= LIFETIME).then(|| Stamp { issued, id: id_of(tag) })
    }

    /// Returns the stamp of a request with a token, which begins now.
    pub(super) fn stamp(&self) -> Stamp {
        Stamp { issued: Instant::now(), id: self.issue().id }
    }
}

impl Window {
    /// Sets the bit of a challenge, and returns its value before.
    fn replace(&mut self, number: u64, is_unused: bool) -> bool {
        let place = (number % WINDOW / 8) as usize;
        let bit = 1 << (number % 8);
        self.unused.resize(self.unused.len().max(place + 1), 0);
        let Some(byte) = self.unused.get_mut(place) else { return false };
        let before = *byte & bit != 0;
        *byte = if is_unused { *byte | bit } else { *byte & !bit };
        before
    }
}

fn id_of(tag: &[u8]) -> String {
    format!("{GENERATED_ID}{}", HEXLOWER.encode(tag.get(..ID_BYTES).unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_challenge_is_valid_once_and_only_in_its_run() {
        let (run, next_run) = (Challenges::new(), Challenges::new());
        let (first, second) = (run.issue(), run.issue());
        next_run.issue();
        assert!(next_run.redeem(&first.challenge).is_none());
        assert_eq!(run.redeem(&second.challenge).unwrap().id, second.id);
        assert_eq!(run.redeem(&first.challenge).unwrap().id, first.id);
        assert!(run.redeem(&first.challenge).is_none());
        // A later challenge takes the bit of the first one.
        run.window.lock().next = WINDOW;
        let later = run.issue();
        assert!(run.redeem(&first.challenge).is_none() && run.redeem(&later.challenge).is_some());
    }
}
