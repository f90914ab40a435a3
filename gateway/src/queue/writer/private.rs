//! Private bodies in the writer: checks their signers, and stores their sequences and receipts.
//!
//! The final receipt has a number of its own, just below the readings. Those get the receipt of
//! their chunk, which names another body than the one that the device waits for.
//!
//! Invariant: that receipt leaves after the sync of the readings, also for a repeat.

use std::ops::RangeInclusive;

use weft_registry::{DeviceName, TokenHash};

use super::{Group, Writer};
use crate::{
    queue::{QueuedMessage, Signer, StoreError, WriteBatch},
    receipt::{Receipt, Stage},
    signed::{Finding, Pin, PrivateBody, Remarks, UsedSequences},
    upload::{MessageId, Refusal},
};

/// The private bodies of a group.
#[derive(Default)]
pub(super) struct PrivateBodies {
    /// The records that the group changes, the newest last.
    signers: Vec<(Signer, Pin, UsedSequences)>,
    /// The final receipts, also those of repeats.
    pub(super) receipts: Vec<Receipt>,
    /// The numbers of each new body.
    numbers: Vec<RangeInclusive<MessageId>>,
}

impl PrivateBodies {
    /// Whether the device knows this message by the receipt of its body.
    pub(super) fn contains(&self, id: MessageId) -> bool {
        let at = self.numbers.partition_point(|numbers| *numbers.end() < id);
        self.numbers.get(at).is_some_and(|numbers| numbers.contains(&id))
    }
}

impl Writer {
    /// Decides about each body that stays off the ledger; `None` for the others. The number is that
    /// of an earlier delivery.
    pub(super) fn check_private(
        &self,
        name: &DeviceName,
        token: TokenHash,
        finding: &Finding,
        earlier: Option<MessageId>,
        group: &mut Group,
    ) -> Result<Option<(Option<MessageId>, Remarks)>, Refusal> {
        let verdict = match &finding.private {
            Some(body) => {
                let signer = Signer { issuer: finding.issuer, device: body.device };
                let pin = self.pin(signer, group).map_err(|_| Refusal::Storage)?;
                let used = self.used(signer, group).map_err(|_| Refusal::Storage)?;
                finding.check_private(body, token, pin, used.as_ref(), earlier)
            }
            None => {
                let used = self.store.sequences_of(finding.issuer);
                finding.check_public(&used.map_err(|_| Refusal::Storage)?)
            }
        };
        let earlier = verdict.map_err(Refusal::Signed)?;
        group.private.receipts.extend(earlier.map(|id| receipt(name, id, finding)));
        let remarks = Remarks { kept: Some(finding.body), ..Remarks::default() };
        Ok((finding.private.is_some() || earlier.is_some()).then_some((earlier, remarks)))
    }

    /// Stores what a new private body has besides its readings. `numbers` has that of its receipt,
    /// and then those of the readings. A failed read fails the whole group.
    pub(super) fn keep_private(
        &self,
        name: &DeviceName,
        token: TokenHash,
        finding: &Finding,
        numbers: RangeInclusive<MessageId>,
        group: &mut Group,
        writes: &mut WriteBatch<'_>,
    ) {
        let Some(PrivateBody { device, message, .. }) = &finding.private else { return };
        let number = *numbers.start();
        let signer = Signer { issuer: finding.issuer, device: *device };
        let before = match self.used(signer, group) {
            Ok(before) => before,
            Err(error) => return self.store.synced.fail(&error),
        };
        let lowest = before.as_ref().and_then(UsedSequences::lowest_gap);
        let used = finding.use_sequence(name.clone(), before, number);
        if let Some(gap) = lowest.and_then(|gap| finding.closed_gap(gap, &used)) {
            writes.add_closed_gap(signer, &gap);
        }
        let pin = finding.pin(token);
        writes.set_signer(signer, pin, &used);
        let message = QueuedMessage { copy: finding.private_copy(), signed: message.clone() };
        self.store.add_signed(MessageId(number.0 + 1), *numbers.end(), &message, writes);
        self.store.recent_messages.lock().push(numbers.clone(), message.copy);
        let receipt = receipt(name, number, finding);
        writes.keep_receipt(&receipt);
        group.private.signers.push((signer, pin, used));
        group.private.receipts.push(receipt);
        group.private.numbers.push(numbers);
    }

    fn pin(&self, signer: Signer, group: &Group) -> Result<Option<Pin>, StoreError> {
        match group.private.signers.iter().rfind(|(it, ..)| it.device == signer.device) {
            Some((_, pin, _)) => Ok(Some(*pin)),
            None => self.store.pin(signer.device),
        }
    }

    fn used(&self, signer: Signer, group: &Group) -> Result<Option<UsedSequences>, StoreError> {
        match group.private.signers.iter().rfind(|(it, ..)| *it == signer) {
            Some((.., used)) => Ok(Some(used.clone())),
            None => self.store.used_sequences(signer),
        }
    }
}

fn receipt(device: &DeviceName, id: MessageId, finding: &Finding) -> Receipt {
    Receipt {
        device: device.clone(),
        messages: vec![id],
        stage: Stage::applied(finding.body, None),
    }
}
