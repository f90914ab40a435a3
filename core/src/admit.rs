//! Admission: from bytes to [`Verified`], cheapest check first; the first failure ends it.
//!
//! ```text
//! length -> decode -> network and version -> scheme -> parents and anchor -> work ::parse
//!        -> (filter of seen bytes, by the caller) -> key known?
//!        -> signatures of the key, of a next key, and of a claimed device         ::verify
//! ```
//!
//! Invariant: a [`Verified`] passed all checks and keeps its bytes, so no code checks or encodes it
//! again. There is no other way to create one.
//!
//! Each epoch has its rules. The epoch of the anchor selects the rules for a transaction.
//!
//! Invariant: no parameter locks a governor out. Governors may use every scheme, and need no more
//! work than the genesis requires.
//!
//! Left out on purpose: checks that depend on the ledger, a clock or the state of a node. Every
//! node reaches the same result at any time.

use alloc::vec::Vec;

use bytes::Bytes;

use crate::address::Address;
use crate::codec::{Decode, DecodeError, Encode as _};
use crate::digest::{BodyId, GenesisId, KeyId, TxId};
use crate::epoch::{NetworkConfig, PROTOCOL_GENESIS};
use crate::genesis::Genesis;
use crate::keys::{PublicKey, Scheme, SignatureError, Verify};
use crate::params::{Params, TRANSACTION_BYTES_MAX};
use crate::pow;
use crate::tx::{
    Attachment, Body, CommitRef, DeviceClaim, KeyRotate, NetworkId, Payload, Transaction,
};

/// Reason why bytes are rejected as a transaction. Always the fault of the sender.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// The transaction is too long.
    #[error("too long: at most {TRANSACTION_BYTES_MAX} bytes, actual {actual}")]
    TooLong {
        /// Length in bytes.
        actual: usize,
    },
    /// The bytes are not the canonical encoding of a transaction.
    #[error("malformed transaction: {0}")]
    Malformed(#[from] DecodeError),
    /// The transaction belongs to another network.
    #[error("wrong network: expected {expected}, actual {actual}")]
    Network {
        /// This network.
        expected: NetworkId,
        /// The network of the body.
        actual: NetworkId,
    },
    /// The parameters do not list the signature scheme.
    #[error("signature scheme {actual} is not allowed on this network")]
    Scheme {
        /// The scheme of the signature, or of the next key in a rotation.
        actual: Scheme,
    },
    /// The anchor names a commit that cannot exist, or one whose protocol lacks the payload.
    #[error(
        "the anchor (index {}, round {}) is an unknown commit, or its protocol version lacks this \
         payload; get new tips and submit the transaction again",
        .actual.index,
        .actual.round
    )]
    Anchor {
        /// The anchor of the transaction.
        actual: CommitRef,
    },
    /// The proof of work is too low for the size and kind of the transaction.
    #[error("proof of work too low: expected {expected} zero bits, actual {actual}")]
    Work {
        /// Required zero bits.
        expected: u8,
        /// Zero bits of the transaction.
        actual: u8,
    },
    /// The body names another key than the seal contains.
    #[error(
        "wrong public key: the transaction names {expected}, its signature comes with {actual}"
    )]
    Key {
        /// Id of the key that the body names.
        expected: KeyId,
        /// Id of the key in the seal.
        actual: KeyId,
    },
    /// The signature is not a valid one of the body's key.
    #[error("invalid signature: {0}")]
    Seal(#[from] SignatureError),
    /// The next key of a rotation did not sign the rotation, or a device did not sign its claim.
    #[error("the key in the payload did not sign this rotation or claim: {0}")]
    Proof(SignatureError),
}

impl Refusal {
    /// Stable name of the reason, for programs and metrics.
    pub const fn code(&self) -> &'static str {
        match self {
            Self::TooLong { .. } => "too_long",
            Self::Malformed(_) => "malformed",
            Self::Network { .. } => "network",
            Self::Scheme { .. } => "scheme",
            Self::Anchor { .. } => "anchor",
            Self::Work { .. } => "work",
            Self::Key { .. } => "key",
            Self::Seal(_) => "seal",
            Self::Proof(_) => "proof",
        }
    }
}

/// A transaction that passed every check but the signature.
#[derive(Clone, Debug)]
pub struct Candidate {
    tx: Transaction,
    id: TxId,
    body_id: BodyId,
    bytes: Bytes,
    /// The network for which a claim must be signed.
    genesis: GenesisId,
}

impl Candidate {
    /// Runs all checks that need no key.
    pub fn parse(bytes: Bytes, rules: &Rules) -> Result<Self, Refusal> {
        if bytes.len() > TRANSACTION_BYTES_MAX {
            return Err(Refusal::TooLong { actual: bytes.len() });
        }
        let tx = Transaction::from_shared(&bytes)?;
        for_this_network(&tx, rules)?;
        listed_scheme(&tx, rules)?;
        existing_anchor(&tx, rules)?;
        known_payload(&tx, rules)?;
        let body_id = tx.body_id();
        let id = tx.attachment.id(&body_id);
        enough_work(&tx, &id, rules)?;
        Ok(Self { tx, id, body_id, bytes, genesis: rules.genesis })
    }

    /// Transaction id.
    pub const fn id(&self) -> TxId {
        self.id
    }

    /// Body id.
    pub const fn body_id(&self) -> BodyId {
        self.body_id
    }

    /// Id of the key that must have signed the body.
    pub fn signing_key(&self) -> KeyId {
        self.tx.body.signing_key()
    }

    /// The key in the seal, if the transaction registers its account.
    pub const fn own_key(&self) -> Option<&PublicKey> {
        self.tx.seal.key.as_ref()
    }

    /// All bytes of the transaction.
    pub const fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Verifies the signatures. `key` must have the id [`Self::signing_key`].
    pub fn verify(self, key: &PublicKey, verify: &dyn Verify) -> Result<Verified, Refusal> {
        check_signatures(&self.tx, &self.body_id, key, verify)?;
        proven_consent(&self.tx.body, &self.genesis, verify)?;
        let Self { tx, id, body_id, bytes, .. } = self;
        Ok(Verified { tx, id, body_id, bytes })
    }
}

/// The protocol of the anchor's epoch defines the payload, and each change of a proposal. The body
/// can be valid with a later anchor.
fn known_payload(tx: &Transaction, rules: &Rules) -> Result<(), Refusal> {
    let is_known = tx.body.payload.is_known_in(rules.protocol);
    if is_known { Ok(()) } else { Err(Refusal::Anchor { actual: tx.attachment.anchor }) }
}

fn for_this_network(tx: &Transaction, rules: &Rules) -> Result<(), Refusal> {
    let expected = rules.network;
    let actual = tx.body.network;
    if expected == actual { Ok(()) } else { Err(Refusal::Network { expected, actual }) }
}

/// Checks the scheme of the signature and of a key in the payload. An account with a key of an
/// unlisted scheme could not sign any more.
fn listed_scheme(tx: &Transaction, rules: &Rules) -> Result<(), Refusal> {
    let listed = |scheme| rules.allows(scheme, &tx.body.issuer);
    let in_payload = match &tx.body.payload {
        Payload::DeviceClaim(claim) => Some(&claim.key),
        Payload::CountStart(start) => start.consent.as_ref().map(|consent| &consent.key),
        other => other.next_key().map(|next| &next.key),
    };
    let next = in_payload.map_or(tx.seal.scheme(), PublicKey::scheme);
    match [tx.seal.scheme(), next].into_iter().find(|scheme| !listed(*scheme)) {
        None => Ok(()),
        Some(actual) => Err(Refusal::Scheme { actual }),
    }
}

/// The genesis is the only commit below the first one. Whether a later commit exists is not
/// checked: a node that is syncing cannot know it.
fn existing_anchor(tx: &Transaction, rules: &Rules) -> Result<(), Refusal> {
    let actual = tx.attachment.anchor;
    let genesis = rules.genesis_commit;
    let later = actual.index > genesis.index && actual.round > genesis.round;
    if later || actual == genesis { Ok(()) } else { Err(Refusal::Anchor { actual }) }
}

fn enough_work(tx: &Transaction, id: &TxId, rules: &Rules) -> Result<(), Refusal> {
    let expected = rules.work_bits(tx);
    let actual = pow::trailing_zero_bits(id);
    if actual >= expected { Ok(()) } else { Err(Refusal::Work { expected, actual }) }
}

/// Verifies the signature of a body with `key`, and that of a next key. For callers that have a
/// signed body without proof of work. Others use [`Candidate::verify`], which also verifies the
/// signature of a claimed device.
pub fn check_signatures(
    tx: &Transaction,
    body_id: &BodyId,
    key: &PublicKey,
    verify: &dyn Verify,
) -> Result<(), Refusal> {
    let expected = tx.body.signing_key();
    let actual = key.id();
    if expected != actual {
        return Err(Refusal::Key { expected, actual });
    }
    verify.verify(key, body_id.as_bytes(), &tx.seal.signature)?;
    proven_rotation(&tx.body, verify)
}

fn proven_rotation(body: &Body, verify: &dyn Verify) -> Result<(), Refusal> {
    let Some(KeyRotate { key, proof }) = body.payload.next_key() else { return Ok(()) };
    let message = KeyRotate::message(body.network, &body.issuer, body.sequence, &key.id());
    verify.verify(key, &message, proof).map_err(Refusal::Proof)
}

/// Verifies the signature of a claimed device, or of an issuer that consents to a count.
fn proven_consent(body: &Body, genesis: &GenesisId, verify: &dyn Verify) -> Result<(), Refusal> {
    let verdict = match &body.payload {
        Payload::DeviceClaim(claim) => {
            let message = DeviceClaim::message(genesis, &body.issuer, body.sequence, &claim.device);
            verify.verify(&claim.key, &message, &claim.signature)
        }
        Payload::CountStart(start) if let Some(consent) = &start.consent => {
            let message = start.message(genesis, &body.issuer, body.sequence);
            verify.verify(&consent.key, &message, &consent.signature)
        }
        _ => Ok(()),
    };
    verdict.map_err(Refusal::Proof)
}

/// A transaction that passed all stateless checks. Only [`Candidate::verify`] and [`reattached`]
/// create one. It keeps its bytes and is cheap to clone, except for the parsed fields.
#[derive(Clone, Debug)]
pub struct Verified {
    tx: Transaction,
    id: TxId,
    body_id: BodyId,
    bytes: Bytes,
}

impl Verified {
    /// The transaction.
    pub const fn transaction(&self) -> &Transaction {
        &self.tx
    }

    /// Transaction id.
    pub const fn id(&self) -> TxId {
        self.id
    }

    /// Body id.
    pub const fn body_id(&self) -> BodyId {
        self.body_id
    }

    /// All bytes of the transaction.
    pub const fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// The bytes of body and seal, which are stored once per body.
    pub fn sealed_body(&self) -> Bytes {
        self.bytes.slice(Attachment::BYTES..)
    }
}

/// Admits a further attachment of a stored body. All checks but the signature are repeated.
///
/// `sealed_body` must come from the store of this node, which contains verified bodies only.
pub fn reattached(
    attachment: &Attachment,
    sealed_body: &[u8],
    rules: &Rules,
) -> Result<Verified, Refusal> {
    let mut bytes = Vec::with_capacity(Attachment::BYTES + sealed_body.len());
    attachment.encode(&mut bytes);
    bytes.extend_from_slice(sealed_body);
    let Candidate { tx, id, body_id, bytes, .. } = Candidate::parse(bytes.into(), rules)?;
    Ok(Verified { tx, id, body_id, bytes })
}

/// Runs all checks in one call, with the key in the seal or from `known`. Returns `Ok(None)` if the
/// key is unknown.
pub fn admit(
    bytes: Bytes,
    rules: &Rules,
    known: impl FnOnce(KeyId) -> Option<PublicKey>,
    verify: &dyn Verify,
) -> Result<Option<Verified>, Refusal> {
    let candidate = Candidate::parse(bytes, rules)?;
    let key = candidate.own_key().cloned().or_else(|| known(candidate.signing_key()));
    key.map(|key| candidate.verify(&key, verify)).transpose()
}

/// Parameters of a network that admission needs.
#[derive(Clone, Debug)]
pub struct Rules {
    network: NetworkId,
    genesis: GenesisId,
    genesis_commit: CommitRef,
    protocol: u16,
    genesis_work_bits: u8,
    params: Params,
    /// Empty in epoch 0, whose rules have no exception.
    governors: Vec<Address>,
}

impl Rules {
    /// Returns the rules of epoch 0 of the network with this genesis.
    pub fn new(genesis: &Genesis) -> Self {
        Self {
            network: genesis.network(),
            genesis: genesis.id(),
            genesis_commit: genesis.commit(),
            protocol: PROTOCOL_GENESIS,
            genesis_work_bits: genesis.params.work_bits,
            params: genesis.params.clone(),
            governors: Vec::new(),
        }
    }

    /// Returns the rules of the same network under `config`.
    #[must_use]
    pub fn under(&self, config: &NetworkConfig) -> Self {
        let governors = if config.number == 0 { Vec::new() } else { config.governor_weights() };
        let governors = governors.into_iter().map(|(governor, _)| governor).collect();
        Self { protocol: config.protocol, params: config.params.clone(), governors, ..*self }
    }

    /// The network.
    pub const fn network(&self) -> NetworkId {
        self.network
    }

    /// Required proof of work of `tx`, in zero bits.
    pub fn work_bits(&self, tx: &Transaction) -> u8 {
        let body = &tx.body;
        let bits = self.params.work_bits;
        let is_exempt = bits > self.genesis_work_bits && self.governors.contains(&body.issuer);
        let bits = if is_exempt { self.genesis_work_bits } else { bits };
        pow::required_bits(bits, body.payload.content_bytes(), body.may_open_account())
    }

    fn allows(&self, scheme: Scheme, issuer: &Address) -> bool {
        self.params.schemes.contains(&scheme) || self.governors.contains(issuer)
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;
    use core::assert_matches;

    use super::*;
    use crate::{
        address::Address,
        genesis::Genesis,
        keys::{DeviceKey, DeviceVerifier, Sign as _, Signature},
        params::Params,
        time::Time,
        tx::{ContentType, Data, Seal, SealedBody, StreamName},
        units::Sequence,
    };

    fn genesis() -> Genesis {
        let schemes = vec![Scheme::MlDsa44];
        Genesis::without_finality("t", Params { work_bits: 0, schemes, ..Params::dev() })
    }

    fn key(seed: u8) -> DeviceKey {
        DeviceKey::from_seed(Scheme::MlDsa44, &[seed; 32]).unwrap()
    }

    /// Result of the checks for a rotation with this `sequence`, signed by the first key of the
    /// account.
    fn admitted(sequence: u64, rotation: KeyRotate) -> Result<(), Refusal> {
        let genesis = genesis();
        let body = Body {
            network: genesis.network(),
            issuer: Address::of(key(1).public_key().id()),
            signer: None,
            sequence: Sequence(sequence),
            time: Time::ZERO,
            expires: Time::ZERO,
            beacon: CommitRef::NONE,
            payload: Payload::KeyRotate(rotation),
        };
        let seal = Seal::new(&body, &key(1)).unwrap();
        let tx =
            SealedBody { body, seal }.attach(Attachment::new([TxId::ZERO; 2], genesis.commit()));
        let known = |_| Some(key(1).public_key().clone());
        let bytes = tx.to_bytes().into();
        let admitted = admit(bytes, &Rules::new(&genesis), known, &DeviceVerifier)?;
        assert_eq!(admitted.unwrap().transaction().new_key(), tx.new_key());
        Ok(())
    }

    fn rotation(sequence: u64) -> KeyRotate {
        let issuer = Address::of(key(1).public_key().id());
        KeyRotate::new(genesis().network(), &issuer, Sequence(sequence), &key(2)).unwrap()
    }

    #[test]
    fn a_rotation_is_proved_by_its_new_key_at_its_own_place() {
        assert_eq!(admitted(5, rotation(5)), Ok(()));
        let invalid = SignatureError::Invalid { scheme: Scheme::MlDsa44 };
        assert_eq!(admitted(5, rotation(6)), Err(Refusal::Proof(invalid)));
        let stolen = KeyRotate { key: key(3).public_key().clone(), ..rotation(5) };
        assert_eq!(admitted(5, stolen), Err(Refusal::Proof(invalid)));
    }

    #[test]
    fn a_rotation_to_a_scheme_that_is_not_listed_is_refused() {
        let actual = Scheme::MlDsa65;
        let filled = |length| Bytes::from(vec![0; length]);
        let key = PublicKey::new(actual, filled(actual.public_key_bytes())).unwrap();
        let proof = Signature::new(actual, filled(actual.signature_bytes())).unwrap();
        let refused = admitted(5, KeyRotate { key, proof });
        assert_eq!(refused, Err(Refusal::Scheme { actual }));
    }

    /// Otherwise each live transaction would be in memory twice.
    #[test]
    fn what_is_parsed_shares_the_bytes_it_came_in() {
        let genesis = genesis();
        let data = Data {
            stream: StreamName::parse("s").unwrap(),
            content_type: ContentType::TEXT,
            bytes: Bytes::from_static(b"21.5"),
        };
        let body = Body {
            network: genesis.network(),
            issuer: Address::of(key(1).public_key().id()),
            signer: None,
            sequence: Sequence(1),
            time: Time::ZERO,
            expires: Time::ZERO,
            beacon: CommitRef::NONE,
            payload: Payload::Data(data),
        };
        let seal = Seal::new(&body, &key(1)).unwrap();
        let tx =
            SealedBody { body, seal }.attach(Attachment::new([TxId::ZERO; 2], genesis.commit()));
        let candidate = Candidate::parse(tx.to_bytes().into(), &Rules::new(&genesis)).unwrap();
        let all = candidate.bytes().as_ptr_range();
        let Payload::Data(data) = &candidate.tx.body.payload else { panic!("it was a reading") };
        assert!(all.contains(&data.bytes.as_ptr()));
        assert!(all.contains(&candidate.tx.seal.signature.as_bytes().as_ptr()));
    }

    #[test]
    fn the_first_body_is_no_rotation() {
        assert_matches!(admitted(0, rotation(0)), Err(Refusal::Malformed(_)));
    }
}
