//! Grant payloads: request, issuance and update (docs/spec/devices.md).
//!
//! An expiry of `None` means "until the revocation".

use alloc::vec::Vec;

use super::ascending;
use crate::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_list},
    device::{Actions, BatchProof, Grant, NO_ADDRESS, Purpose, Rights, Scope, optional_address},
    digest::{BodyId, DIGEST_BYTES},
    epoch::ProtocolRules,
    time::Time,
};

/// Asks an account for rights. The request has the id of its body.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GrantRequest {
    /// The account that is asked.
    pub giver: Address,
    /// The device; `None` for all devices of the giver, and for a membership.
    pub device: Option<Address>,
    /// The requested actions; not `manufactured` and not `install`.
    pub actions: Actions,
    /// The streams, commands or role.
    pub scope: Scope,
    /// The purpose.
    pub purpose: Purpose,
    /// The digest of a contract; zero for none.
    pub terms: [u8; DIGEST_BYTES],
    /// The requested expiry.
    pub expiry: Option<Time>,
}

/// Gives rights.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum GrantIssuance {
    /// Creates a Grant, which has the id of its body.
    New {
        /// The rights.
        rights: Rights,
        /// The expiry.
        expiry: Option<Time>,
    },
    /// Approves a request, which keeps its id.
    Approval {
        /// The request.
        request: BodyId,
        /// The expiry; at most the requested one.
        expiry: Option<Time>,
    },
    /// Creates the membership of an address in a privacy set. Valid with sequence 0 only.
    Join(BatchProof),
}

/// Changes 1 to [`Self::GRANTS_MAX`] Grants, ascending by id. Grants that have ended are skipped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GrantUpdate {
    /// Removes Grants or requests, and returns their bonds.
    Revoke(Vec<BodyId>),
    /// Sets the expiry of Grants.
    SetExpiry(Vec<BodyId>, Option<Time>),
}

/// Confirms Grants whose `terms` are the address of the issuer, such as published names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GrantConfirmation {
    /// 1 to [`GrantUpdate::GRANTS_MAX`] Grants, ascending. Grants that have ended are skipped.
    pub grants: Vec<BodyId>,
}

impl GrantIssuance {
    /// Whether a protocol with `rules` has this issuance.
    pub(super) fn is_known_under(&self, rules: ProtocolRules) -> bool {
        match self {
            Self::New { rights, .. } if rights.actions == Actions::INSTALL => {
                rules.firmware_releases
            }
            Self::New { rights, .. } if rights.is_privacy_set() => rules.privacy_sets,
            Self::Join(_) => rules.privacy_sets,
            Self::New { .. } | Self::Approval { .. } => rules.devices,
        }
    }
}

impl GrantUpdate {
    /// Maximum number of Grants. With their payers, they are as many objects as a transfer changes.
    pub const GRANTS_MAX: usize = 32;

    /// The Grants.
    pub fn grants(&self) -> &[BodyId] {
        let (Self::Revoke(grants) | Self::SetExpiry(grants, _)) = self;
        grants
    }
}

impl Encode for GrantRequest {
    fn encode(&self, out: &mut Vec<u8>) {
        self.giver.encode(out);
        self.device.unwrap_or(NO_ADDRESS).encode(out);
        self.actions.encode(out);
        self.scope.encode(out);
        self.purpose.encode(out);
        self.terms.encode(out);
        Grant::encode_expiry(self.expiry, out);
    }
}

impl Decode for GrantRequest {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let request = Self {
            giver: Address::decode(reader)?,
            device: optional_address(reader)?,
            actions: Actions::decode(reader)?,
            scope: Scope::decode(reader)?,
            purpose: Purpose::decode(reader)?,
            terms: reader.array()?,
            expiry: Grant::decode_expiry(reader)?,
        };
        let is_membership = request.actions == Actions::MEMBER && request.device.is_none();
        if !request.actions.are_on_devices() && !is_membership {
            let rule = "actions on devices, or a membership without a device";
            return Err(DecodeError::NotCanonical { field: "request", rule });
        }
        Ok(request)
    }
}

impl Encode for GrantIssuance {
    fn encode(&self, out: &mut Vec<u8>) {
        let (tag, content, expiry): (u8, &dyn Encode, _) = match self {
            Self::New { rights, expiry } => (0, rights, expiry),
            Self::Approval { request, expiry } => (1, request, expiry),
            Self::Join(proof) => {
                out.push(2);
                return proof.encode(out);
            }
        };
        out.push(tag);
        content.encode(out);
        Grant::encode_expiry(*expiry, out);
    }
}

impl Decode for GrantIssuance {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let expiry = Grant::decode_expiry;
        match reader.u8()? {
            0 => Ok(Self::New { rights: Rights::decode(reader)?, expiry: expiry(reader)? }),
            1 => Ok(Self::Approval { request: BodyId::decode(reader)?, expiry: expiry(reader)? }),
            2 => BatchProof::decode(reader).map(Self::Join),
            tag => Err(DecodeError::UnknownTag { field: "issuance", actual: tag.into() }),
        }
    }
}

impl Encode for GrantUpdate {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Revoke(_) => out.push(0),
            Self::SetExpiry(_, expiry) => {
                out.push(1);
                Grant::encode_expiry(*expiry, out);
            }
        }
        // Every decoder rejects the count of a longer list.
        out.push(u8::try_from(self.grants().len()).unwrap_or(u8::MAX));
        self.grants().iter().for_each(|id| id.encode(out));
    }
}

impl Decode for GrantUpdate {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let expiry = reader.flag()?.then(|| Grant::decode_expiry(reader)).transpose()?;
        let field = "grants";
        let limit = Self::GRANTS_MAX;
        let actual = usize::from(reader.u8()?);
        if actual > limit {
            return Err(DecodeError::TooLong { field, limit, actual });
        }
        let grants = (0..actual).map(|_| BodyId::decode(reader)).collect::<Result<Vec<_>, _>>()?;
        // A Grant that is listed twice would return its bond twice.
        let grants = ascending(field, grants)?;
        Ok(match expiry {
            None => Self::Revoke(grants),
            Some(expiry) => Self::SetExpiry(grants, expiry),
        })
    }
}

impl Encode for GrantConfirmation {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_list(&self.grants, out);
    }
}

impl Decode for GrantConfirmation {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { grants: ascending("grants", reader.list("grants", GrantUpdate::GRANTS_MAX)?)? })
    }
}
