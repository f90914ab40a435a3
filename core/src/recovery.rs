//! Recovery policy: k of n guardians replace the lost key of an account (docs/spec/devices.md).
//!
//! ```text
//! approvals of one key by k guardians -> pending key -> delay -> activation
//! ```
//!
//! Invariant: a pending key has the required approvals. A policy outlasts the delay of its pending
//! key, so a stolen key cannot prevent a recovery by ending the policy first.
//!
//! Left out on purpose: execution (`machine/execution/ledger/devices/recovery.rs`).

use alloc::{vec, vec::Vec};

use crate::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_option},
    digest::KeyId,
    time::{Span, Time},
    units::Amount,
};

/// The conditions of a recovery, as the account states them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveryTerms {
    required: u8,
    delay: Span,
    may_object: bool,
    guardians: Vec<Address>,
}

/// The recovery policy of an account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveryPolicy {
    /// The account.
    pub account: Address,
    /// The conditions.
    pub terms: RecoveryTerms,
    /// Locked value, which returns at the end of the policy.
    pub bond: Amount,
    /// The end that the account requested. [`Self::due`] is the end in force.
    pub(crate) ends: Option<Time>,
    pub(crate) pending: Option<PendingKey>,
    /// The key that each guardian approves, in the order of the guardians.
    pub(crate) approvals: Vec<Option<KeyId>>,
}

/// A key with the required approvals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PendingKey {
    /// Id of the key.
    pub key: KeyId,
    /// First ledger time of an activation.
    pub from: Time,
}

impl RecoveryTerms {
    /// Maximum number of guardians.
    pub const GUARDIANS_MAX: usize = 16;
    /// Minimum delay.
    pub const DELAY_MIN: Span = Span::from_secs(3_600);
    /// Maximum delay.
    pub const DELAY_MAX: Span = Span::from_secs(30 * 24 * 3_600);

    /// Creates terms. `guardians` must ascend.
    pub fn new(
        guardians: Vec<Address>,
        required: u8,
        delay: Span,
        may_object: bool,
    ) -> Result<Self, DecodeError> {
        let broken = |field, rule| Err(DecodeError::NotCanonical { field, rule });
        if guardians.len() > Self::GUARDIANS_MAX || !guardians.is_sorted_by(|a, b| a < b) {
            return broken("guardians", "at most 16, ascending, none twice");
        }
        if !(1..=guardians.len()).contains(&required.into()) {
            return broken("required approvals", "1 to the number of guardians");
        }
        if !(Self::DELAY_MIN..=Self::DELAY_MAX).contains(&delay) {
            return broken("delay", "1 hour to 30 days");
        }
        Ok(Self { required, delay, may_object, guardians })
    }

    /// The guardians, ascending.
    pub fn guardians(&self) -> &[Address] {
        &self.guardians
    }

    /// Number of guardians that must approve one key.
    pub const fn required(&self) -> u8 {
        self.required
    }

    /// Time from the last required approval to the activation, and from the request to end the
    /// policy to its end.
    pub const fn delay(&self) -> Span {
        self.delay
    }

    /// Whether the current key can cancel all approvals.
    pub const fn may_object(&self) -> bool {
        self.may_object
    }
}

impl RecoveryPolicy {
    /// Creates a policy without approvals.
    pub fn new(account: Address, terms: RecoveryTerms, bond: Amount) -> Self {
        let approvals = vec![None; terms.guardians.len()];
        Self { account, terms, bond, ends: None, pending: None, approvals }
    }

    /// The key that has the required approvals.
    pub const fn pending(&self) -> Option<PendingKey> {
        self.pending
    }

    /// Each guardian with the key that it approves.
    pub fn approvals(&self) -> impl Iterator<Item = (Address, Option<KeyId>)> {
        self.terms.guardians.iter().copied().zip(self.approvals.iter().copied())
    }

    /// Last ledger time of the policy, if the account requested its end. A pending key has one
    /// further delay for its activation.
    pub fn due(&self) -> Option<Time> {
        let activation = self.pending.map_or(Time::ZERO, |one| one.from + self.terms.delay);
        self.ends.map(|ends| ends.max(activation))
    }

    /// Whether `key` is pending and its delay has passed at `now`.
    pub fn may_activate(&self, key: &KeyId, now: Time) -> bool {
        self.pending.is_some_and(|pending| pending.key == *key && pending.from <= now)
    }

    /// Replaces the approval of `guardian`. Returns false for any other account.
    pub fn set_approval(&mut self, guardian: &Address, key: Option<KeyId>, now: Time) -> bool {
        let mut places = self.terms.guardians.iter().zip(&mut self.approvals);
        let Some((_, approval)) = places.find(|(one, _)| *one == guardian) else { return false };
        *approval = key;
        let approved = || self.approvals.iter().flatten();
        let is_enough = |key: &KeyId| {
            approved().filter(|other| *other == key).count() >= self.terms.required.into()
        };
        let next = || {
            let key = *approved().find(|key| is_enough(key))?;
            Some(PendingKey { key, from: now + self.terms.delay })
        };
        self.pending = self.pending.filter(|pending| is_enough(&pending.key)).or_else(next);
        true
    }

    /// Cancels all approvals and the pending key.
    pub fn clear_approvals(&mut self) {
        self.approvals.fill(None);
        self.pending = None;
    }
}

/// Reads a key id, or zero for none.
pub(crate) fn optional_key(reader: &mut Reader<'_>) -> Result<Option<KeyId>, DecodeError> {
    Ok(Some(KeyId::decode(reader)?).filter(|key| !key.is_zero()))
}

impl Encode for RecoveryTerms {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.required);
        self.delay.as_millis().to_le_bytes().encode(out);
        out.push(self.may_object.into());
        out.push(u8::try_from(self.guardians.len()).expect("terms have at most 16 guardians"));
        self.guardians.iter().for_each(|guardian| guardian.encode(out));
    }
}

impl Decode for RecoveryTerms {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let required = reader.u8()?;
        let delay = Span::from_millis(reader.u64()?);
        let may_object = reader.flag()?;
        let count = reader.u8()?;
        let guardians = (0..count).map(|_| Address::decode(reader)).collect::<Result<_, _>>()?;
        Self::new(guardians, required, delay, may_object)
    }
}

impl Encode for PendingKey {
    fn encode(&self, out: &mut Vec<u8>) {
        self.key.encode(out);
        self.from.encode(out);
    }
}

impl Decode for PendingKey {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { key: KeyId::decode(reader)?, from: Time::decode(reader)? })
    }
}

impl Encode for RecoveryPolicy {
    fn encode(&self, out: &mut Vec<u8>) {
        self.account.encode(out);
        self.terms.encode(out);
        self.bond.encode(out);
        encode_option(self.ends.as_ref(), out);
        encode_option(self.pending.as_ref(), out);
        self.approvals.iter().for_each(|key| key.unwrap_or(KeyId::ZERO).encode(out));
    }
}

impl Decode for RecoveryPolicy {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let account = Address::decode(reader)?;
        let terms = RecoveryTerms::decode(reader)?;
        let bond = Amount::decode(reader)?;
        let ends = reader.option("end")?;
        let pending = reader.option("pending key")?;
        let approvals = terms.guardians.iter().map(|_| optional_key(reader));
        let approvals = approvals.collect::<Result<_, _>>()?;
        Ok(Self { account, terms, bond, ends, pending, approvals })
    }
}
