//! Device payloads: claim, update and purchase (docs/spec/devices.md).
//!
//! Invariant: [`admit`](crate::admit) verifies the signature of a claim and the proof of a new key.
//! Both are valid for one issuer and sequence. The ledger checks the rest.

use alloc::vec::Vec;

use super::KeyRotate;
use crate::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_option},
    device::{BatchProof, DisableReason, Sale},
    digest::{BodyId, DIGEST_BYTES, GenesisId, Hasher},
    keys::{KeyError, PublicKey, Sign, Signature},
    units::{Amount, Sequence},
};

/// Makes the issuer the owner of an account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeviceClaim {
    /// The account of the device.
    pub device: Address,
    /// The current key of that account.
    pub key: PublicKey,
    /// The signature of the key over [`Self::message`].
    pub signature: Signature,
    /// Proof of the manufacturer.
    pub batch: Option<BatchProof>,
}

/// Changes a device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeviceUpdate {
    /// The account of the device.
    pub device: Address,
    /// The Grant that allows the operation; `None` if the issuer is the owner.
    pub grant: Option<BodyId>,
    /// The operation.
    pub operation: DeviceOperation,
}

/// Operation of a [`DeviceUpdate`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DeviceOperation {
    /// Disables the device. The reason is not `Sold`.
    Disable(DisableReason),
    /// Enables the device.
    Enable,
    /// Replaces the key. The new key signs for the issuer and the sequence of this body.
    SetKey(KeyRotate),
    /// Offers the device for sale, or with `None` ends the offer. For the owner only.
    Sell(Option<Sale>),
    /// Ends the device for good, and pays its balance and bond to the owner. For the owner only.
    Retire,
}

/// Buys a device that is for sale.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DevicePurchase {
    /// The account of the device.
    pub device: Address,
    /// The highest price that the issuer pays.
    pub limit: Amount,
    /// The new key, as in [`DeviceOperation::SetKey`]. Without a key, the device is disabled.
    pub key: Option<KeyRotate>,
}

impl DeviceClaim {
    /// Creates the claim of `device` by `owner` in the body with this `sequence`. `key` is the
    /// current key of the device.
    pub fn new(
        genesis: &GenesisId,
        owner: &Address,
        sequence: Sequence,
        device: Address,
        key: &dyn Sign,
    ) -> Result<Self, KeyError> {
        let signature = key.sign(&Self::message(genesis, owner, sequence, &device))?;
        Ok(Self { device, key: key.public_key().clone(), signature, batch: None })
    }

    /// The message that the device signs: `H("weft.own", genesis id | owner | sequence | device)`.
    pub fn message(
        genesis: &GenesisId,
        owner: &Address,
        sequence: Sequence,
        device: &Address,
    ) -> [u8; DIGEST_BYTES] {
        Hasher::personal(b"weft.own")
            .chain(genesis.as_bytes())
            .chain(owner.first_key().as_bytes())
            .chain(&sequence.0.to_le_bytes())
            .chain(device.first_key().as_bytes())
            .finish()
    }
}

impl Encode for DeviceClaim {
    fn encode(&self, out: &mut Vec<u8>) {
        self.device.encode(out);
        self.key.encode(out);
        out.extend_from_slice(self.signature.as_bytes());
        encode_option(self.batch.as_ref(), out);
    }
}

impl Decode for DeviceClaim {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let device = Address::decode(reader)?;
        // A key and its signature have the encoding of a rotation.
        let KeyRotate { key, proof: signature } = KeyRotate::decode(reader)?;
        Ok(Self { device, key, signature, batch: reader.option("batch proof")? })
    }
}

impl Encode for DeviceUpdate {
    fn encode(&self, out: &mut Vec<u8>) {
        self.device.encode(out);
        encode_option(self.grant.as_ref(), out);
        match &self.operation {
            DeviceOperation::Disable(reason) => [0, *reason as u8].encode(out),
            DeviceOperation::Enable => out.push(1),
            DeviceOperation::SetKey(key) => {
                out.push(2);
                key.encode(out);
            }
            DeviceOperation::Sell(sale) => {
                out.push(3);
                encode_option(sale.as_ref(), out);
            }
            DeviceOperation::Retire => out.push(5),
        }
    }
}

impl Decode for DeviceUpdate {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let device = Address::decode(reader)?;
        let grant = reader.option("grant")?;
        let operation = match reader.u8()? {
            0 => DeviceOperation::Disable(DisableReason::decode(reader)?),
            1 => DeviceOperation::Enable,
            2 => DeviceOperation::SetKey(KeyRotate::decode(reader)?),
            3 => DeviceOperation::Sell(reader.option("sale")?),
            5 => DeviceOperation::Retire,
            tag => return Err(DecodeError::UnknownTag { field: "operation", actual: tag.into() }),
        };
        if operation == DeviceOperation::Disable(DisableReason::Sold) {
            let rule = "only a purchase sets the reason `sold`";
            return Err(DecodeError::NotCanonical { field: "reason", rule });
        }
        Ok(Self { device, grant, operation })
    }
}

impl Encode for DevicePurchase {
    fn encode(&self, out: &mut Vec<u8>) {
        self.device.encode(out);
        self.limit.encode(out);
        encode_option(self.key.as_ref(), out);
    }
}

impl Decode for DevicePurchase {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let device = Address::decode(reader)?;
        let limit = Amount::decode(reader)?;
        Ok(Self { device, limit, key: reader.option("new key")? })
    }
}
