//! Sender: the network, account and key under which the journal sends its readings.

use weft_core::{
    address::Address,
    digest::{BodyId, Domain, Hasher},
    keys::Signer,
    time::Time,
    tx::{CommitRef, ContentType, Head, NetworkId, Reading},
    units::Sequence,
};

use super::super::REGISTRATION_STREAM;

/// Reading of the registration, which has the bytes of `Device::register`.
pub(super) const REGISTRATION: Reading<'static> =
    Reading { stream: REGISTRATION_STREAM, content_type: ContentType::RAW, bytes: &[] };

/// Identity of a device. Recording needs none, so a device derives its key only when it sends.
#[derive(Debug)]
#[non_exhaustive]
pub struct Sender<S> {
    network: NetworkId,
    address: Address,
    pub(super) signer: S,
}

impl<S: Signer> Sender<S> {
    /// Creates the sender whose account has `signer` as its first key.
    pub fn new(network: NetworkId, signer: S) -> Self {
        Self { network, address: Address::of(signer.key_id()), signer }
    }

    /// Signs for an existing account whose key was replaced by that of the signer, as after a sale.
    #[must_use]
    pub fn for_account(self, address: Address) -> Self {
        Self { address, ..self }
    }

    /// Account address of the device.
    pub const fn address(&self) -> Address {
        self.address
    }

    /// Returns the head of a body. Only its readings have times: after a restart of sequences, the
    /// ledger would refuse a body with the time of an old backlog.
    pub(super) fn head(&self, sequence: u64) -> Head {
        Head {
            network: self.network,
            issuer: self.address,
            signer: Some(self.signer.key_id()).filter(|key| *key != self.address.first_key()),
            sequence: Sequence(sequence),
            time: Time::ZERO,
            expires: Time::ZERO,
            beacon: CommitRef::NONE,
        }
    }

    /// Returns the head of the registration. A replaced key has none.
    pub(super) fn registration(&self) -> Option<Head> {
        Some(self.head(0)).filter(|head| head.signer.is_none())
    }

    pub(super) fn is_registration(&self, body: BodyId) -> bool {
        self.registration().is_some_and(|head| {
            let mut hasher = Hasher::new(Domain::Body);
            head.put(&mut hasher);
            REGISTRATION.put(&mut hasher);
            hasher.finish() == body.0
        })
    }
}
