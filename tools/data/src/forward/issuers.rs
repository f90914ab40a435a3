//! Issuer filter: keeps the readings of other accounts out of the topic of a sensor.
//!
//! The node decides which sensor a name means, as for `weft read`.
//!
//! Invariant: the cursor passes an omitted reading for good, so a connector stops at an ambiguous
//! name that the user has written. A pattern omits such a stream instead, because any two accounts
//! could otherwise stop each connector. A cursor that has sent all issuers stops before each
//! omission, until the user decides.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use weft_api::{NameScope, NodeClient, StreamFilter, StreamSigner, TimeQuery};
use weft_core::{address::Address, digest::KeyId, time::Time};

use super::{cursor::Cursor, message::Message};
use crate::{
    failure::Failure,
    output::Output,
    source::{Source, ask_node},
};

/// Maximum number of cached streams. A full cache is emptied.
const STREAMS_MAX: usize = 1 << 16;

/// Time for which an answer admits readings. Each stream costs one request in that time.
const ADMITS_FOR: Duration = Duration::from_secs(600);

/// Maximum number of accounts that get a note on their omitted readings.
const NOTES_MAX: usize = 16;

pub(super) struct IssuerFilter {
    node: NodeClient,
    scope: NameScope,
    /// The streams that the user has selected without a wildcard.
    named: Vec<String>,
    answers: HashMap<String, Answer>,
    reported: Vec<String>,
    output: Output,
}

/// The sensor that the node has named for a stream.
struct Answer {
    /// Empty if the name means no sensor.
    signers: Vec<StreamSigner>,
    /// Whether several accounts post to the stream, and no rule selects one.
    is_ambiguous: bool,
    /// Time of a commit that the node had before it answered.
    commit_time: u64,
    received: Instant,
}

impl IssuerFilter {
    pub(super) fn new(
        source: &Source,
        callers: &[[u8; 32]],
        patterns: &[StreamFilter],
        output: Output,
    ) -> Self {
        let named = patterns.iter().filter(|pattern| !pattern.has_wildcard());
        let text = |key: &[u8; 32]| Address::of(KeyId(*key)).text(source.genesis.kind);
        Self {
            node: source.node.clone(),
            scope: NameScope::of_callers(callers.iter().map(text).collect()),
            named: named.map(ToString::to_string).collect(),
            answers: HashMap::new(),
            reported: Vec::new(),
            output,
        }
    }

    /// Whether to send a message. Can ask the node.
    pub(super) async fn admit(
        &mut self,
        message: &Message,
        cursor: &mut Cursor,
    ) -> Result<bool, Failure> {
        let Message { stream, issuer, committed, .. } = message;
        let was_omitted = self.is_omitted(stream);
        let cached = self.answers.get(stream).and_then(|it| it.verdict(issuer, *committed));
        let is_admitted = match cached {
            Some(verdict) => verdict,
            None => {
                let answer = self.look_up(message, cursor).await?;
                let verdict = answer.admits(issuer, *committed);
                if !answer.signers.is_empty() {
                    cursor.set_sensor(stream, &answer.signers);
                }
                if self.answers.len() >= STREAMS_MAX {
                    self.answers.clear();
                }
                self.answers.insert(stream.clone(), answer);
                verdict
            }
        };
        if is_admitted {
            return Ok(true);
        }
        if !cursor.selects_sensors() {
            let cause = format!(
                "this cursor has sent the readings of all accounts, and would now omit those of \
                 {issuer} in {stream:?}"
            );
            return Err(Failure::usage(cause).next(
                "pass --all-issuers to keep sending them, or --adopt-cursor once to send only the \
                 sensor that each name means",
            ));
        }
        if !self.is_omitted(stream) {
            self.report_other_sensor(stream, issuer);
        } else if !was_omitted {
            // Each such stream gets a note, because the user's own readings can be among them.
            self.output.note(&format!(
                "note: several accounts post to {stream:?}, so its readings are omitted; \
                 --all-issuers sends them, and a new --cursor also the earlier ones"
            ));
        }
        Ok(false)
    }

    fn report_other_sensor(&mut self, stream: &str, issuer: &str) {
        if self.reported.len() >= NOTES_MAX || self.reported.iter().any(|one| one == issuer) {
            return;
        }
        self.reported.push(issuer.to_owned());
        self.output.note(&format!(
            "note: {stream:?} means another sensor, so the readings of {issuer} are omitted; \
             --all-issuers sends them"
        ));
    }

    fn is_omitted(&self, stream: &str) -> bool {
        self.answers.get(stream).is_some_and(Answer::admits_nobody)
    }

    async fn look_up(&self, message: &Message, cursor: &Cursor) -> Result<Answer, Failure> {
        let Message { stream, issuer, committed, .. } = message;
        let mut commit_time = *committed;
        // One answer then refuses the whole backlog of that account.
        if self.answers.get(stream).is_some_and(|it| !it.admits(issuer, *committed)) {
            commit_time = ask_node(self.output, || self.node.status()).await?.finality.time;
        }
        let none = TimeQuery { until: Some(Time::ZERO), ..TimeQuery::default() };
        let request = || self.node.readings_in(&self.scope, stream, &none);
        let page = ask_node(self.output, request).await?;
        let is_ambiguous = page.is_ambiguous();
        let cached = self.answers.get(stream).map(|it| &it.signers);
        let signers = match cursor.sensor(stream).or(cached) {
            // No stranger interrupts a sensor by making its name ambiguous.
            Some(earlier) if is_ambiguous => earlier.clone(),
            _ => page.resolution.map(|it| it.signers).unwrap_or_default(),
        };
        if is_ambiguous && signers.is_empty() && self.named.contains(stream) {
            let cause = format!(
                "{stream:?} is ambiguous: {} accounts post to it, and no owner has published the \
                 name",
                page.issuer_count
            );
            return Err(Failure::usage(cause).next(
                "pass --all-issuers, or let the owner publish the name with `weft device name`",
            ));
        }
        Ok(Answer { signers, is_ambiguous, commit_time, received: Instant::now() })
    }
}

impl Answer {
    const fn admits_nobody(&self) -> bool {
        self.is_ambiguous && self.signers.is_empty()
    }

    fn admits(&self, issuer: &str, committed: u64) -> bool {
        let has_signed = |signer: &StreamSigner| {
            signer.issuer == issuer && signer.until.is_none_or(|end| committed <= end)
        };
        // A stream that the node does not know has no other sensor to protect.
        let is_unknown = self.signers.is_empty() && !self.is_ambiguous;
        is_unknown || self.signers.iter().any(has_signed)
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
    fn a_name_admits_only_the_signers_of_its_sensor() {
        let answer = |signers| Answer {
            signers,
            is_ambiguous: false,
            commit_time: 9,
            received: Instant::now(),
        };
        assert!(answer(Vec::new()).admits("anybody", 1));
        assert!(!Answer { is_ambiguous: true, ..answer(Vec::new()) }.admits("anybody", 1));
        let named = answer(vec![
            StreamSigner::new("new".to_owned(), None),
            StreamSigner::new("old".to_owned(), Some(Time::from_millis(7))),
        ]);
        assert!(named.admits("new", 8) && named.admits("old", 7));
        assert!(!named.admits("old", 8) && !named.admits("stranger", 1));
        assert_eq!([9, 10].map(|time| named.verdict("stranger", time)), [Some(false), None]);
    }
}
