//! Issuer filter: keeps the readings of other accounts out of the topic of a sensor.
//!
//! The node decides which sensor a name means, as for `weft read`.
//!
//! Invariant: a reading is omitted only if its name means another sensor. The cursor passes an
//! omitted reading for good, so a name that means no sensor admits every account.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use weft_client::host::{NameScope, NodeClient, StreamSigner, TimeQuery};
use weft_core::{address::Address, digest::KeyId, time::Time};

use super::message::Message;
use crate::{
    failure::Failure,
    output::Output,
    source::{Source, ask_node},
};

/// Maximum number of cached streams. A full cache is emptied.
const STREAMS_MAX: usize = 1 << 16;

/// Time for which an answer admits readings. Each stream costs one request in that time.
const ADMITS_FOR: Duration = Duration::from_secs(600);

/// Maximum number of accounts that get a note.
const NOTES_MAX: usize = 16;

pub(super) struct IssuerFilter {
    node: NodeClient,
    scope: NameScope,
    answers: HashMap<String, Answer>,
    reported: Vec<String>,
    output: Output,
}

/// The sensor that the node has named for a stream.
struct Answer {
    /// Empty if the name means no sensor.
    signers: Vec<StreamSigner>,
    /// Time of a commit that the node had before it answered.
    commit_time: u64,
    received: Instant,
}

impl IssuerFilter {
    pub(super) fn new(source: &Source, callers: &[[u8; 32]], output: Output) -> Self {
        let text = |key: &[u8; 32]| Address::of(KeyId(*key)).text(source.genesis.kind);
        Self {
            node: source.node.clone(),
            scope: NameScope::of_callers(callers.iter().map(text).collect()),
            answers: HashMap::new(),
            reported: Vec::new(),
            output,
        }
    }

    /// Whether to send a message. Can ask the node.
    pub(super) async fn admit(&mut self, message: &Message) -> Result<bool, Failure> {
        let Message { stream, issuer, committed, .. } = message;
        let cached = self.answers.get(stream).and_then(|it| it.verdict(issuer, *committed));
        let is_admitted = match cached {
            Some(verdict) => verdict,
            None => {
                let answer = self.look_up(message).await?;
                let verdict = answer.admits(issuer, *committed);
                if self.answers.len() >= STREAMS_MAX {
                    self.answers.clear();
                }
                self.answers.insert(stream.clone(), answer);
                verdict
            }
        };
        if !is_admitted && self.reported.len() < NOTES_MAX && !self.reported.contains(issuer) {
            self.reported.push(issuer.clone());
            self.output.note(&format!(
                "note: {stream:?} means another sensor, so the readings of {issuer} are omitted; \
                 --all-issuers sends them"
            ));
        }
        Ok(is_admitted)
    }

    async fn look_up(&self, message: &Message) -> Result<Answer, Failure> {
        let Message { stream, issuer, committed, .. } = message;
        let mut commit_time = *committed;
        // One answer then refuses the whole backlog of that account.
        if self.answers.get(stream).is_some_and(|it| !it.admits(issuer, *committed)) {
            commit_time = ask_node(self.output, || self.node.status()).await?.finality.time;
        }
        let none = TimeQuery { until: Some(Time::ZERO), ..TimeQuery::default() };
        let request = || self.node.readings_in(&self.scope, stream, &none);
        let page = ask_node(self.output, request).await?;
        let signers = page.resolution.map(|it| it.signers).unwrap_or_default();
        Ok(Answer { signers, commit_time, received: Instant::now() })
    }
}

impl Answer {
    fn admits(&self, issuer: &str, committed: u64) -> bool {
        let has_signed = |signer: &StreamSigner| {
            signer.issuer == issuer && signer.until.is_none_or(|end| committed <= end)
        };
        self.signers.is_empty() || self.signers.iter().any(has_signed)
    }

    /// `None` if the node must be asked again. An owner can name a new signer at any time, so an
    /// answer refuses only the readings that were final before it.
    fn verdict(&self, issuer: &str, committed: u64) -> Option<bool> {
        if self.admits(issuer, committed) {
            return (self.received.elapsed() < ADMITS_FOR).then_some(true);
        }
        (committed <= self.commit_time).then_some(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_name_that_means_another_sensor_omits_a_reading() {
        let answer = |signers| Answer { signers, commit_time: 9, received: Instant::now() };
        assert!(answer(Vec::new()).admits("anybody", 1));
        let named = answer(vec![
            StreamSigner::new("new".to_owned(), None),
            StreamSigner::new("old".to_owned(), Some(Time::from_millis(7))),
        ]);
        assert!(named.admits("new", 8) && named.admits("old", 7));
        assert!(!named.admits("old", 8) && !named.admits("stranger", 1));
        assert_eq!([9, 10].map(|time| named.verdict("stranger", time)), [Some(false), None]);
    }
}
