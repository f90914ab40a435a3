//! Recovery payloads: the update of a policy, and the steps of a recovery (docs/spec/devices.md).

use alloc::{format, string::String, vec::Vec};

use super::{KeyRotate, Payload};
use crate::{
    address::{Address, NetworkKind},
    codec::{Decode, DecodeError, Encode, Reader},
    digest::KeyId,
    recovery::{RecoveryTerms, optional_key},
};

/// Changes the recovery policy of the issuer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecoveryPolicyUpdate {
    /// Creates the policy. With the terms of the current policy, cancels its end.
    Set(RecoveryTerms),
    /// Ends the policy after its delay.
    End,
}

/// One step in the recovery of an account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveryApproval {
    /// The account.
    pub account: Address,
    /// The step.
    pub step: RecoveryStep,
}

/// A step of a recovery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecoveryStep {
    /// A guardian approves a key, or with `None` withdraws its approval.
    Approve(Option<KeyId>),
    /// The account cancels all approvals.
    Object,
    /// Any account activates the pending key, which signs for issuer and sequence of the body.
    Activate(KeyRotate),
}

impl Payload {
    /// Whether the payload changes a recovery policy.
    pub const fn is_recovery(&self) -> bool {
        matches!(self, Self::RecoveryPolicyUpdate(_) | Self::RecoveryApproval(_))
    }

    /// One line that describes a recovery payload. `None` for other payloads. `kind` selects the
    /// prefix of addresses.
    pub fn describe_recovery(&self, kind: NetworkKind) -> Option<String> {
        Some(match self {
            Self::RecoveryPolicyUpdate(RecoveryPolicyUpdate::Set(terms)) => {
                let guardians = Vec::from_iter(terms.guardians().iter().map(|one| one.text(kind)));
                let required = terms.required();
                let delay_s = terms.delay().as_millis() / 1_000;
                format!("set guardians: {required} of {}, delay {delay_s} s", guardians.join(", "))
            }
            Self::RecoveryPolicyUpdate(RecoveryPolicyUpdate::End) => {
                "end the recovery policy".into()
            }
            Self::RecoveryApproval(approval) => {
                let account = approval.account.text(kind);
                match &approval.step {
                    RecoveryStep::Approve(Some(key)) => format!("approve key {key} for {account}"),
                    RecoveryStep::Approve(None) => format!("withdraw the approval for {account}"),
                    RecoveryStep::Object => format!("object to the recovery of {account}"),
                    RecoveryStep::Activate(new) => {
                        format!("activate key {} for {account}", new.key.id())
                    }
                }
            }
            _ => return None,
        })
    }
}

impl Encode for RecoveryPolicyUpdate {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::End => out.push(0),
            Self::Set(terms) => {
                out.push(1);
                terms.encode(out);
            }
        }
    }
}

impl Decode for RecoveryPolicyUpdate {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(reader.option("terms")?.map_or(Self::End, Self::Set))
    }
}

impl Encode for RecoveryApproval {
    fn encode(&self, out: &mut Vec<u8>) {
        self.account.encode(out);
        match &self.step {
            RecoveryStep::Approve(key) => {
                out.push(0);
                key.unwrap_or(KeyId::ZERO).encode(out);
            }
            RecoveryStep::Object => out.push(1),
            RecoveryStep::Activate(new) => {
                out.push(2);
                new.encode(out);
            }
        }
    }
}

impl Decode for RecoveryApproval {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let account = Address::decode(reader)?;
        let step = match reader.u8()? {
            0 => RecoveryStep::Approve(optional_key(reader)?),
            1 => RecoveryStep::Object,
            2 => RecoveryStep::Activate(KeyRotate::decode(reader)?),
            tag => return Err(DecodeError::UnknownTag { field: "step", actual: tag.into() }),
        };
        Ok(Self { account, step })
    }
}
