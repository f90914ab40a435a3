//! Private bodies: the signer of a private device, and the sequences that it has used.
//!
//! The ledger never sees these bodies, so the gateway takes its part: it stores each sequence once,
//! and gives the final receipt. It ignores the sequences that the ledger has, because anyone who
//! holds a body can attach it there, which must not block the device.
//!
//! Invariant: the lasting records of this module confirm no guess of a reading.

use std::ops::Range;

use weft_core::{
    account::Account,
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_text},
    device::AccountRef,
    digest::KeyId,
    params::GAPS_MAX,
    units::Sequence,
};
use weft_formats::signed::{Message, MessageCopy, Route};
use weft_registry::{DeviceName, NAME_BYTES_MAX, TokenHash};
use weft_series::KeptSequences;

use super::{Fault, Finding, Rejection, Verdict};
use crate::upload::MessageId;

/// The part of a [`Finding`] that only a body of a private device has.
#[derive(Clone, Debug)]
pub(crate) struct PrivateBody {
    pub(crate) device: AccountRef,
    /// `None` if the gateway has changed the readings, so that the signature fits them no longer.
    pub(crate) message: Option<Message>,
}

/// The account that has signed first under a device token. Otherwise a carrier, who sees the
/// token, could sign readings of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pin {
    token: TokenHash,
    issuer: Address,
}

/// The sequences that one account has used for one private device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UsedSequences {
    pub(crate) name: DeviceName,
    /// Has no balance. The ledger's own rules decide which sequences are fresh.
    used: Account,
    /// The key of the last body.
    key: KeyId,
    /// Digest of the signature of the last body. Unlike its id, nobody can compute it from a guess.
    signature: [u8; 32],
    /// The number of the receipt of that body.
    receipt: MessageId,
}

impl Finding {
    /// Decides about a private body. Returns the receipt of an earlier delivery, if it is a repeat.
    ///
    /// `earlier` is that receipt among the recent deliveries, which know a body by its id.
    pub(crate) fn check_private(
        &self,
        body: &PrivateBody,
        token: TokenHash,
        pin: Option<Pin>,
        used: Option<&UsedSequences>,
        earlier: Option<MessageId>,
    ) -> Result<Option<MessageId>, Rejection> {
        let refuse = |fault| self.reject(fault, used);
        if let Verdict::Invalid(fault @ (Fault::Signature | Fault::Unregistered)) = self.verdict {
            return Err(refuse(fault));
        }
        // A stored body stays stored, whatever has happened to its key since.
        if let Some(receipt) = earlier.or_else(|| self.repeats(used?)) {
            return Ok(Some(receipt));
        }
        let last_key = used.map_or(self.issuer.first_key(), |used| used.key);
        match self.verdict {
            Verdict::Invalid(fault) => return Err(refuse(fault)),
            // Only the node knows whether another key is in force.
            Verdict::Doubtful(_) if self.key != last_key => return Err(refuse(Fault::Key)),
            _ => {}
        }
        // The claim proves that the device has this account, so it needs no pin.
        let is_other = pin.is_some_and(|pin| pin.token == token && pin.issuer != self.issuer);
        if is_other && self.issuer != body.device.address {
            return Err(refuse(Fault::OtherSigner));
        }
        // Not `SequenceUsed`: firmware would sign the readings again, which may be stored already.
        match used {
            Some(used) if !used.used.is_fresh(self.sequence) => Err(refuse(Fault::Pruned)),
            _ => Ok(None),
        }
    }

    /// Keeps a body off the ledger whose sequence a private device has `used`: it can come again
    /// under a public token. Returns its receipt if it is the last one, whose answer can be lost.
    pub(crate) fn check_public(
        &self,
        used: &[UsedSequences],
    ) -> Result<Option<MessageId>, Rejection> {
        let is_damaged = self.verdict == Verdict::Invalid(Fault::Signature);
        match used.iter().find(|used| !used.used.is_fresh(self.sequence)) {
            Some(used) if !is_damaged && !self.sequence.registers() => {
                self.repeats(used).map(Some).ok_or_else(|| self.reject(Fault::Pruned, Some(used)))
            }
            _ => Ok(None),
        }
    }

    /// For a registration: a sequence above all that are `used` in private.
    pub(crate) fn after_private(&self, used: &[UsedSequences]) -> Option<Sequence> {
        let next = used.iter().map(|used| used.used.next()).max();
        next.filter(|_| self.sequence.registers())
    }

    /// This body, as the followers of its private readings know it.
    pub(crate) fn private_copy(&self) -> MessageCopy {
        let is_changed = self.private.as_ref().is_some_and(|body| body.message.is_none());
        let route = if is_changed { Route::Changed } else { Route::Private };
        MessageCopy { route, issuer: self.issuer, sequence: self.sequence.0 }
    }

    /// Returns the pin after this body.
    pub(crate) const fn pin(&self, token: TokenHash) -> Pin {
        Pin { token, issuer: self.issuer }
    }

    /// Returns the sequences after this body, which [`Self::check_private`] has found new.
    pub(crate) fn use_sequence(
        &self,
        name: DeviceName,
        before: Option<UsedSequences>,
        receipt: MessageId,
    ) -> UsedSequences {
        let mut used = before.map(|before| before.used).unwrap_or_default();
        used.consume(self.sequence);
        UsedSequences { name, used, key: self.key, signature: self.signature, receipt }
    }

    /// Returns the part of the `lowest` gap before this body that is given up `after` it.
    pub(crate) fn closed_gap(
        &self,
        lowest: Range<u64>,
        after: &UsedSequences,
    ) -> Option<Range<u64>> {
        let sequence = self.sequence.0;
        if lowest.start == sequence || after.used.is_fresh(Sequence(lowest.start)) {
            return None;
        }
        let end = if lowest.contains(&sequence) { sequence } else { lowest.end };
        Some(lowest.start..end)
    }

    fn repeats(&self, used: &UsedSequences) -> Option<MessageId> {
        (used.signature == self.signature).then_some(used.receipt)
    }

    fn reject(&self, fault: Fault, used: Option<&UsedSequences>) -> Rejection {
        let on_ledger = self.ledger.as_ref().map(|ledger| ledger.next);
        let next = on_ledger.max(used.map(|used| used.used.next()));
        Rejection { body: self.body, fault, next }
    }
}

impl Pin {
    pub(crate) const fn issuer(self) -> Address {
        self.issuer
    }
}

impl UsedSequences {
    /// The address by which readers know the key of the last body.
    pub(crate) const fn sensor(&self) -> Address {
        Address::of(self.key)
    }

    /// The gap that the next body can close.
    pub(crate) fn lowest_gap(&self) -> Option<Range<u64>> {
        self.used.gaps().next()
    }

    /// The sequences of the stored messages from `first` on. `closed` has each
    /// [closed gap](Finding::closed_gap) that ends after `first`, ascending.
    pub(crate) fn kept(&self, first: u64, closed: Vec<Range<u64>>) -> KeptSequences {
        let mut ranges = Vec::new();
        let mut start = first;
        for gap in closed.into_iter().chain(self.used.gaps()) {
            ranges.push(start..gap.start);
            // A gap is in both lists if it was closed between their reads.
            start = start.max(gap.end);
        }
        ranges.push(start..self.used.next().0);
        KeptSequences::of_ranges(ranges)
    }

    /// The number of these sequences that the account has also used on the `ledger`.
    pub(super) fn count_published(&self, ledger: &Account) -> u64 {
        let public = used_ranges(ledger);
        let overlap = |own: &Range<u64>, other: &Range<u64>| {
            own.end.min(other.end).saturating_sub(own.start.max(other.start))
        };
        let own = used_ranges(&self.used);
        own.iter().flat_map(|own| public.iter().map(|other| overlap(own, other))).sum()
    }
}

/// The sequences that bodies have used for certain. Below the gaps of a full list, a sequence can
/// also be one of a closed gap.
fn used_ranges(account: &Account) -> Vec<Range<u64>> {
    let mut ranges = Vec::new();
    let mut start = 0;
    for gap in account.gaps() {
        ranges.push(start..gap.start);
        start = gap.end;
    }
    let is_full = ranges.len() >= GAPS_MAX;
    ranges.push(start..account.next().0);
    ranges.split_off(is_full.into())
}

impl Encode for Pin {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.token.0);
        self.issuer.encode(out);
    }
}

impl Decode for Pin {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { token: TokenHash(reader.array()?), issuer: Address::decode(reader)? })
    }
}

impl Encode for UsedSequences {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_text(self.name.as_str(), out);
        self.key.encode(out);
        out.extend_from_slice(&self.signature);
        out.extend_from_slice(&self.receipt.0.to_le_bytes());
        self.used.encode(out);
    }
}

impl Decode for UsedSequences {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let invalid = |_| DecodeError::NotCanonical { field: "device", rule: "a device's name" };
        Ok(Self {
            name: reader.text("device", NAME_BYTES_MAX)?.parse().map_err(invalid)?,
            key: KeyId::decode(reader)?,
            signature: reader.array()?,
            receipt: MessageId::decode(reader)?,
            used: Account::decode(reader)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::{collection::vec, prelude::*};
    use weft_core::digest::BodyId;

    use super::*;
    use crate::signed::Doubt;

    const SENSOR: Address = Address::of(KeyId([1; 32]));
    const OTHER: Address = Address::of(KeyId([2; 32]));
    const CLAIMED: Address = Address::of(KeyId([3; 32]));
    const TOKEN: TokenHash = TokenHash([4; 32]);

    const BODY: PrivateBody =
        PrivateBody { device: AccountRef { address: CLAIMED, generation: 1 }, message: None };

    /// `content` distinguishes the bodies with one sequence.
    fn finding(issuer: Address, sequence: u64, content: u8) -> Finding {
        let mut signature = [content; 32];
        signature[..8].copy_from_slice(&sequence.to_le_bytes());
        Finding {
            body: BodyId(signature),
            issuer,
            sequence: Sequence(sequence),
            key: issuer.first_key(),
            signature,
            ledger: None,
            verdict: Verdict::Valid,
            private: None,
        }
    }

    fn store(used: Option<UsedSequences>, finding: &Finding) -> UsedSequences {
        let name = "attic".parse().unwrap();
        let receipt = MessageId(finding.sequence.0);
        finding.use_sequence(name, used, receipt)
    }

    #[test]
    fn only_a_new_token_or_the_key_of_the_claim_replaces_the_signer() {
        let pin = Some(finding(SENSOR, 1, 0).pin(TOKEN));
        let check = |issuer: Address, token| {
            finding(issuer, 2, 0)
                .check_private(&BODY, token, pin, None, None)
                .map_err(|it| it.fault)
        };
        assert_eq!(check(SENSOR, TOKEN), Ok(None));
        assert_eq!(check(OTHER, TOKEN), Err(Fault::OtherSigner));
        assert_eq!(check(OTHER, TokenHash([5; 32])), Ok(None));
        assert_eq!(check(CLAIMED, TOKEN), Ok(None));
    }

    #[test]
    fn without_a_node_only_the_last_key_counts() {
        let used = store(None, &finding(SENSOR, 1, 0));
        let next = Finding { verdict: Verdict::Doubtful(Doubt::NoNode), ..finding(SENSOR, 2, 0) };
        let check = |key| {
            Finding { key, ..next.clone() }.check_private(&BODY, TOKEN, None, Some(&used), None)
        };
        assert_eq!(check(SENSOR.first_key()), Ok(None));
        assert_eq!(check(OTHER.first_key()).unwrap_err().fault, Fault::Key);
    }

    #[test]
    fn the_sample_of_a_signer_is_read_and_written() {
        let sample = include_bytes!("../../../testing/compat/files/private-signer.record");
        let used = store(Some(store(None, &finding(SENSOR, 5, 7))), &finding(SENSOR, 6, 7));
        assert_eq!(UsedSequences::from_bytes(sample).unwrap(), used);
        assert_eq!(used.to_bytes(), sample);
    }

    proptest! {
        #[test]
        fn each_sequence_is_stored_once_and_stays_off_the_ledger(
            bodies in vec((1_u64..20, 0_u8..2), 1..40),
        ) {
            let mut used = None;
            let mut stored = Vec::new();
            for (sequence, content) in bodies {
                let finding = finding(SENSOR, sequence, content);
                let verdict = finding.check_private(&BODY, TOKEN, None, used.as_ref(), None);
                prop_assert_eq!(finding.check_public(used.as_slice()), verdict);
                if stored.last() == Some(&(sequence, content)) {
                    prop_assert_eq!(verdict, Ok(Some(MessageId(sequence))));
                } else if stored.iter().any(|(old, _)| *old == sequence) {
                    let highest = stored.iter().map(|(old, _)| *old).max();
                    prop_assert_eq!(verdict.unwrap_err().next, highest.map(|it| Sequence(it + 1)));
                } else {
                    prop_assert_eq!(verdict, Ok(None));
                    used = Some(store(used, &finding));
                    stored.push((sequence, content));
                }
            }
        }

        /// Each of the first bodies leaves a gap. The others split gaps, also the lowest one.
        #[test]
        fn exactly_the_stored_sequences_are_kept_beyond_the_limit_of_gaps(
            count in 250_u64..300,
            further in vec(prop_oneof![1_u64..200, 1_u64..1_600], 0..60),
            first in prop_oneof![Just(0_u64), 0_u64..300],
        ) {
            let mut used = store(None, &finding(SENSOR, 5, 0));
            let mut stored = BTreeSet::from([5]);
            let mut closed = Vec::new();
            for sequence in (2..count).map(|step| 5 * step).chain(further) {
                if used.used.is_fresh(Sequence(sequence)) {
                    let finding = finding(SENSOR, sequence, 0);
                    let lowest = used.lowest_gap().unwrap();
                    used = store(Some(used), &finding);
                    closed.extend(finding.closed_gap(lowest, &used));
                    stored.insert(sequence);
                }
            }
            closed.retain(|gap| gap.end > first);
            let kept = Vec::from_iter(used.kept(first, closed).within(0..u64::MAX));
            prop_assert_eq!(kept, Vec::from_iter(stored.range(first..).copied()));
        }

        /// Each step is a private body or a payment. Enough of them close gaps on both sides.
        #[test]
        fn only_attached_bodies_count_as_published(
            steps in vec(any::<bool>(), 1..1_500),
            attached in vec(0_usize..40, 0..3),
        ) {
            let mut ledger = Account::default();
            ledger.consume(Sequence(0));
            let mut used = store(None, &finding(SENSOR, 1, 0));
            let mut private = vec![1];
            for (sequence, is_payment) in (2..).zip(steps) {
                if is_payment {
                    ledger.consume(Sequence(sequence));
                } else {
                    used = store(Some(used), &finding(SENSOR, sequence, 0));
                    private.push(sequence);
                }
            }
            prop_assert_eq!(used.count_published(&ledger), 0);
            let newest = attached.iter().filter_map(|back| private.iter().rev().nth(*back));
            let newest = BTreeSet::from_iter(newest);
            newest.iter().for_each(|sequence| ledger.consume(Sequence(**sequence)));
            prop_assert!(used.count_published(&ledger) >= newest.len() as u64);
        }
    }
}
