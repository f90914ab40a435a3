//! Delivery: signs the next message, and changes the state by the receipt of that message.
//!
//! ```text
//! registration -> plan a round -> message of one stream -> applied -> next stream, or next round
//!                                          ^------ new sequence <---- body refused
//!                                          ^------ same bytes <------ try refused
//! ```
//!
//! Invariants: the state of a message is in flash before the message is returned. Only a final
//! receipt with the id of the present message changes that state, once it has a sequence.

use weft_core::{
    codec::{NoRoom, SliceSink},
    digest::{BodyId, Domain, Hasher, digest},
    keys::{Scheme, Signer},
    tx::{Head, put_seal},
};

use super::{
    super::{SealError, Sealed, sealed_bytes},
    Journal, JournalError, JournalFlash, MESSAGE_BYTES_MAX, READING_BYTES_MAX, Refusal, Sender,
    batch::{self, BATCH_HEAD_BYTES_MAX, Batch, MEMBER_HEAD_BYTES},
    dating::{self, TIME_MIN_MS},
    receipt::{Outcome, Receipt, next_sequence},
    sender::REGISTRATION,
    state::{FAILED_REPORTS_MAX, State},
};

/// Bytes that a replaced key adds to a body.
const KEY_ID_BYTES: usize = 32;

/// Effect of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Progress {
    /// The gateway has stored a message, whose receipt is at `/receipts/DEVICE/NUMBER` with this
    /// number as 16 hexadecimal digits. Pass that receipt later, or send the message again.
    Pending(u64),
    /// The ledger has the message, and its readings are freed. Ask for the next message.
    Applied,
    /// The message took no effect. Ask for the next message after a pause.
    Refused(Refusal),
    /// The receipt belongs to another message, and has changed nothing.
    Unrelated,
}

/// Returns the length of a buffer for messages with so many readings of `reading_bytes` each.
///
/// The result has room for each stream name and key, for the registration, and for one reading of
/// [`READING_BYTES_MAX`].
pub const fn buffer_bytes(scheme: Scheme, readings: usize, reading_bytes: usize) -> usize {
    let members = readings.saturating_mul(reading_bytes.saturating_add(MEMBER_HEAD_BYTES));
    let batch = members.saturating_add(overhead_bytes(scheme));
    let registration = sealed_bytes(scheme, REGISTRATION.content_bytes(), true);
    if batch > registration { batch } else { registration }
}

const fn overhead_bytes(scheme: Scheme) -> usize {
    sealed_bytes(scheme, BATCH_HEAD_BYTES_MAX, false) + KEY_ID_BYTES
}

// The smallest buffer holds the longest reading, so no reading can block the journal.
const _: () = assert!(
    buffer_bytes(Scheme::MlDsa44, 1, READING_BYTES_MAX) == buffer_bytes(Scheme::MlDsa44, 0, 0)
);

impl<F: JournalFlash> Journal<F> {
    /// Writes the next message into `out`, and describes it. Returns `None` if all is delivered.
    ///
    /// The first message registers the device. Each other one has the oldest readings of one
    /// stream, as many as `out` holds ([`buffer_bytes`]). The same message is returned until
    /// [`Self::handle_answer`] has its final receipt, so later buffers must not be shorter.
    pub fn next_message(
        &mut self,
        sender: &Sender<impl Signer>,
        out: &mut [u8],
    ) -> Result<Option<Sealed>, JournalError> {
        let expected = buffer_bytes(sender.signer.scheme(), 0, 0);
        let actual = out.len();
        if actual < expected {
            return Err(SealError::Room(NoRoom { expected, actual }).into());
        }
        let Some((message, body_bytes)) = self.put_next_body(sender, out)? else { return Ok(None) };
        let mut rest = SliceSink::new(out.get_mut(body_bytes..).unwrap_or_default());
        put_seal(&sender.signer, &message.body, message.sequence.registers(), &mut rest)
            .map_err(SealError::Key)?;
        if !message.sequence.registers() {
            self.tries = self.tries.map(|tries| tries.saturating_add(1));
        }
        Ok(Some(message))
    }

    /// Takes the JSON of a delivery receipt: the response to a message, also with the status 409,
    /// that of `GET /receipts/DEVICE/NUMBER`, or a publication on `dn/DEVICE/rcpt`.
    ///
    /// The device may have slept since it sent the message. Receipts are not signed, so the link
    /// must authenticate the gateway.
    pub fn handle_answer(
        &mut self,
        sender: &Sender<impl Signer>,
        answer: &[u8],
    ) -> Result<Progress, JournalError> {
        match Receipt::parse(answer).ok_or(JournalError::Answer)? {
            Receipt::Pending(number) => {
                self.continue_account(answer)?;
                Ok(Progress::Pending(number))
            }
            Receipt::Final(body, outcome) if sender.is_registration(body) => {
                if outcome == Outcome::Applied {
                    self.continue_account(answer)?;
                }
                self.finish_registration(outcome)
            }
            Receipt::Final(body, outcome) => {
                self.finish_batch(&sender.head(self.state.sequence), body, outcome)
            }
        }
    }

    /// The answer to a registration shows an account whose journal was erased. The same content
    /// would get the same sequence again, and pass as a repeat.
    fn continue_account(&mut self, answer: &[u8]) -> Result<(), JournalError> {
        match (next_sequence(answer), self.state.sequence) {
            (Some(sequence @ 2..), 0) => self.save(&State { sequence, ..self.state }),
            _ => Ok(()),
        }
    }

    /// Writes the next message without its seal. Returns its description and the written length.
    ///
    /// Not inlined, so that its variables are not on the stack during the signature.
    #[inline(never)]
    fn put_next_body(
        &mut self,
        sender: &Sender<impl Signer>,
        out: &mut [u8],
    ) -> Result<Option<(Sealed, usize)>, JournalError> {
        let scheme = sender.signer.scheme();
        let actual = out.len();
        let mut sink = SliceSink::new(out);
        let registration = sender.registration().filter(|_| !self.state.is_registered);
        let (head, content_bytes) = if let Some(head) = registration {
            head.put(&mut sink);
            REGISTRATION.put(&mut sink);
            (head, REGISTRATION.content_bytes())
        } else {
            let room = actual.min(MESSAGE_BYTES_MAX) - overhead_bytes(scheme);
            let Some(batch) = self.open_batch(&sender.head(0), room)? else { return Ok(None) };
            let head = sender.head(self.state.sequence);
            head.check().map_err(SealError::Shape)?;
            batch.put_body(&mut self.flash, &self.readings, &self.state, &head, &mut sink)?;
            (head, batch.content_bytes())
        };
        let plain_bytes = sealed_bytes(scheme, content_bytes, registration.is_some());
        let bytes = plain_bytes + head.encoded_bytes() - Head::BYTES;
        if actual < bytes {
            return Err(SealError::Room(NoRoom { expected: bytes, actual }).into());
        }
        let body_bytes = sink.finish().map_err(SealError::Room)?;
        let body = BodyId(digest(Domain::Body, out.get(..body_bytes).unwrap_or_default()));
        Ok(Some((Sealed { bytes, body, sequence: head.sequence, content_bytes }, body_bytes)))
    }

    /// Returns the present batch. Plans and stores a round if none is open.
    fn open_batch(&mut self, head: &Head, room: usize) -> Result<Option<Batch>, JournalError> {
        let mut state = self.state;
        if let Some(batch) = Batch::find(&mut self.flash, &self.readings, &state)? {
            return Ok(Some(batch));
        }
        // Damage has emptied the open round, whose message may have used the sequence.
        if state.has_round() {
            state.sequence = state.following_sequence();
            state.failed_reports = 0;
            state.advance(state.round_end);
        }
        let limit = self.date_round(&mut state)?;
        state.round_end = batch::plan_round(&mut self.flash, &self.readings, &state, room, limit)?;
        let Some(batch) = Batch::find(&mut self.flash, &self.readings, &state)? else {
            return Ok(None);
        };
        if state.sequence == 0 {
            state.sequence = choose_sequence(0, &batch, self.body_id(&batch, &state, head)?);
        }
        self.save(&state)?;
        self.tries = Some(0);
        self.is_time_fresh = false;
        Ok(Some(batch))
    }

    /// Dates the readings for a new round, and returns the position at which that round must end.
    fn date_round(&mut self, state: &mut State) -> Result<u32, JournalError> {
        let fixed_end = state.fixed_end();
        if !self.has_readings_before(fixed_end)? {
            state.advance(fixed_end);
        } else if !self.is_time_fresh || state.free_datings() == 0 {
            // Later readings wait, because the next known time dates them better.
            return Ok(fixed_end);
        }
        dating::date_forwards(&mut self.flash, &self.readings, state)?;
        Ok(self.readings.end())
    }

    /// Each answer to an intact registration ends it. Its bytes are fixed, so a gateway would
    /// repeat a refusal for ever, also after somebody else has opened the account.
    fn finish_registration(&mut self, outcome: Outcome) -> Result<Progress, JournalError> {
        if self.state.is_registered {
            return Ok(Progress::Unrelated);
        }
        let progress = match outcome {
            Outcome::BadSignature => return Ok(Progress::Refused(Refusal::Rejected)),
            Outcome::Applied | Outcome::Pruned(_) | Outcome::SequenceUsed(_) => Progress::Applied,
            Outcome::Refused(refusal) | Outcome::TryRefused(refusal) => Progress::Refused(refusal),
        };
        self.save(&State { is_registered: true, ..self.state }).map(|()| progress)
    }

    fn finish_batch(
        &mut self,
        head: &Head,
        body: BodyId,
        outcome: Outcome,
    ) -> Result<Progress, JournalError> {
        let mut state = self.state;
        let batch = match Batch::find(&mut self.flash, &self.readings, &state)? {
            Some(batch) if self.body_id(&batch, &state, head)? == body => batch,
            _ => return Ok(Progress::Unrelated),
        };
        let progress = match outcome {
            Outcome::BadSignature => return Ok(Progress::Refused(Refusal::Rejected)),
            Outcome::Applied => Progress::Applied,
            // The previous message has shown that no other program uses these sequences, and an
            // earlier try of this one can have used its sequence.
            Outcome::Pruned(_) if state.is_confirmed && self.tries != Some(1) => Progress::Applied,
            Outcome::Pruned(_) | Outcome::SequenceUsed(_) => {
                Progress::Refused(Refusal::SequenceUsed)
            }
            Outcome::Refused(refusal) | Outcome::TryRefused(refusal) => Progress::Refused(refusal),
        };
        // Under a new sequence, the readings of an earlier try without an answer could count twice.
        let is_repeated = matches!(outcome, Outcome::TryRefused(_));
        state.sequence = if is_repeated { state.sequence } else { state.following_sequence() };
        match progress {
            Progress::Applied => {
                state.is_confirmed = outcome == Outcome::Applied;
                state.delivered = Some(batch.first);
                state.failed_reports = 0;
                let next = Batch::find(&mut self.flash, &self.readings, &state)?;
                if next.is_none() || batch.stream.is_unknown() {
                    state.advance(state.round_end);
                }
            }
            Progress::Refused(Refusal::SequenceUsed) => {
                state.is_confirmed = false;
                state.sequence = match outcome {
                    Outcome::Pruned(Some(next)) | Outcome::SequenceUsed(Some(next)) => {
                        state.sequence.max(next)
                    }
                    _ => choose_sequence(state.sequence, &batch, body),
                };
            }
            Progress::Refused(Refusal::Fuel) => {
                state.failed_reports = (state.failed_reports + 1).min(FAILED_REPORTS_MAX)
            }
            // The registration opens a missing account, and gives a node the key again.
            Progress::Refused(Refusal::Rejected | Refusal::NotMember) => {
                state.is_registered = false
            }
            _ => {}
        }
        if state != self.state {
            self.save(&state)?;
        }
        self.tries = if is_repeated { self.tries } else { Some(0) };
        Ok(progress)
    }

    fn body_id(
        &mut self,
        batch: &Batch,
        state: &State,
        head: &Head,
    ) -> Result<BodyId, JournalError> {
        let mut hasher = Hasher::new(Domain::Body);
        batch.put_body(&mut self.flash, &self.readings, state, head, &mut hasher)?;
        Ok(BodyId(hasher.finish()))
    }
}

/// Returns the start of a range of sequences above `used` that the account has probably not used.
///
/// The start is the time in ms, as for other clients without a counter. Without a later time, the
/// body id selects a step of 2^32 to 2^32 + 2^39. So a first sequence lies above those of a
/// `Device`, and below 2^40, from which on a change of the key restarts sequences.
fn choose_sequence(used: u64, batch: &Batch, body: BodyId) -> u64 {
    if batch.newest_ms >= TIME_MIN_MS && batch.newest_ms > used {
        return batch.newest_ms;
    }
    skip_sequences(used, body)
}

/// Returns the result of [`choose_sequence`] without a time.
pub(super) fn skip_sequences(used: u64, body: BodyId) -> u64 {
    let [a, b, c, d, e, ..] = body.0;
    used.saturating_add((1 << 32) + u64::from_le_bytes([a, b, c, d, e & 0x7f, 0, 0, 0]))
}
