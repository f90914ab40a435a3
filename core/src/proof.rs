//! Inclusion proof: one file that proves the order and outcome of a transaction to anyone with the
//! committee's keys.
//!
//! ```text
//! magic 8 | version 1 | attachment 104 | 0 body, 1 body and seal, 2 body, seal and key
//! | outcome 1 | leaf 4 | path | record i | 0, or 1 record j and the path from i | certificate
//! | 0, or 1 record of the beacon and its path
//! ```
//!
//! A proof shows the body that a device signed, its outcome, and the two times between which it
//! was made. Verification works offline, with hashes and signatures alone.
//!
//! Invariant: changing any byte of a valid file makes it invalid. The order root covers attachment,
//! body, outcome and index; the certificate covers the record; ids cover keys; roots cover paths.
//! Seals and signatures have one encoding each (FIPS 204 signatures are strongly unforgeable).
//! Parts may be missing, and [`Proven`] reports that: without a seal only the committee vouches for
//! the issuer, and without the beacon's record there is no lower time bound.
//!
//! Left out on purpose: whether the key of the seal was the account's current key. The outcome
//! states that.

use alloc::vec::Vec;

use crate::{
    checkpoint::Vote,
    codec::{Decode, DecodeError, Encode, Reader},
    commit::{Certificate, CertificateError, CommitRecord, Leaf, Path},
    committee::Committee,
    digest::{BodyId, KeyId, TxId},
    keys::{PublicKey, SignatureError, Verify},
    outcome::Outcome,
    time::Time,
    tx::{Attachment, Body, CommitRef, NetworkId, Seal, SealedBody},
    units::CommitIndex,
};

const MAGIC: [u8; 8] = *b"weft.prf";
const VERSION: u8 = 1;

/// A proof that a transaction was ordered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proof {
    /// The attachment of the body.
    pub attachment: Attachment,
    /// The body.
    pub body: Body,
    /// The device's signature, if the prover has it.
    pub signed: Option<Signed>,
    /// The outcome of the body.
    pub outcome: Outcome,
    /// The index among the leaves of the commit.
    pub leaf: u32,
    /// The path from the leaf to the order root.
    pub path: Path,
    /// The commit that ordered it.
    pub record: CommitRecord,
    /// The certified commit and the path to it, unless the commit itself is certified.
    pub later: Option<Linked>,
    /// The certificate of the certified commit.
    pub certificate: Certificate,
    /// The commit at the beacon's index.
    pub beacon: Option<Linked>,
}

/// A seal, with the key if the file must be self-contained.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signed {
    /// The seal.
    pub seal: Seal,
    /// The verification key; `None` if the seal contains it.
    pub key: Option<PublicKey>,
}

/// A record and a path in the mountain range. For a later commit, the path starts at the commit of
/// the body; for the beacon's commit, it leads to the certified one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Linked {
    /// The record.
    pub record: CommitRecord,
    /// The path.
    pub path: Path,
}

/// The verified statements of a proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Proven {
    /// The transaction.
    pub tx: TxId,
    /// The body.
    pub body: BodyId,
    /// The outcome of the body.
    pub outcome: Outcome,
    /// The commit that ordered it.
    pub commit: CommitIndex,
    /// Lower bound on the creation time of the body.
    pub not_before: Result<Time, NoLowerBound>,
    /// Upper bound on the creation time of the body, if the clocks of honest validators are not
    /// behind: the time of the certificate's signatures, and at least the time of the commit. The
    /// time of the commit alone is no bound: it comes from checkpoints that can predate the body.
    pub not_after: Time,
    /// Whether the proof contains a valid signature of the device.
    pub signed: bool,
    /// The certified commit.
    pub certified: Vote,
    /// The weight of the certificate's signers.
    pub weight: u64,
}

/// Reason for a missing lower time bound. The proof itself is valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoLowerBound {
    /// The body names no commit.
    #[error("the issuer named no earlier commit, so the earliest time is not proven")]
    NoBeacon,
    /// The proof does not contain the record of the named commit; the genesis has none.
    #[error("the proof lacks the earlier commit, so the earliest time is not proven")]
    NotShown,
    /// The named commit is not in the chain before the body.
    #[error("the issuer named a false earlier commit, so the earliest time is not proven")]
    Invented,
}

/// Error in a proof. Always caused by its producer or by a later change.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProofError {
    /// The body or a record belongs to another network.
    #[error("the proof is from another network: expected {expected}, actual {actual}")]
    Network {
        /// This network.
        expected: NetworkId,
        /// The one found.
        actual: NetworkId,
    },
    /// The path does not lead from the transaction to its record.
    #[error("transaction {tx} is not at this index of its commit")]
    NotOrdered {
        /// The transaction.
        tx: TxId,
    },
    /// The path does not lead from a record to the certified one.
    #[error("commit {} is not in the chain of the certified commit", .index)]
    NotLinked {
        /// The unlinked record.
        index: CommitIndex,
    },
    /// The certificate belongs to another commit.
    #[error("the certificate is for commit {actual}, not {expected}")]
    OtherCommit {
        /// The expected commit.
        expected: CommitIndex,
        /// The certified commit.
        actual: CommitIndex,
    },
    /// The certificate is invalid.
    #[error("invalid certificate: {0}")]
    Certificate(#[from] CertificateError),
    /// The key of the seal is missing. The body names its id.
    #[error("the proof lacks the public key {expected} for its signature")]
    KeyMissing {
        /// The id of the key.
        expected: KeyId,
    },
    /// The key differs from the one that the body names.
    #[error("wrong key: expected id {expected}, actual {actual}")]
    Key {
        /// The id the body names.
        expected: KeyId,
        /// The id of the key found.
        actual: KeyId,
    },
    /// The signature over the body is invalid.
    #[error("invalid signature: {0}")]
    Seal(#[from] SignatureError),
}

impl Proof {
    /// Verifies the proof against `committee`. `key` is the key of a seal that comes without one.
    pub fn verify(
        &self,
        committee: &Committee,
        network: NetworkId,
        verify: &dyn Verify,
        key: Option<&PublicKey>,
    ) -> Result<Proven, ProofError> {
        self.verify_as(self.body.id(), committee, network, verify, key)
    }

    /// Verifies the proof for the signed id `body`, which differs for a member of a bundle.
    pub(crate) fn verify_as(
        &self,
        body: BodyId,
        committee: &Committee,
        network: NetworkId,
        verify: &dyn Verify,
        key: Option<&PublicKey>,
    ) -> Result<Proven, ProofError> {
        self.check_network(network)?;
        let tx = self.attachment.id(&body);
        let leaf = Leaf { tx, body, outcome: self.outcome };
        if !self.record.ordered(&leaf, self.leaf, &self.path) {
            return Err(ProofError::NotOrdered { tx });
        }
        let certified = certified_record(&self.record, self.later.as_ref(), &self.certificate)?;
        let not_before = self.lower_bound(certified)?;
        let weight = self.certificate.verify(committee, network, verify)?;
        self.check_seal(&body, verify, key)?;
        let signed_by = self.certificate.signed_by(committee).unwrap_or_default();
        Ok(Proven {
            tx,
            body,
            outcome: self.outcome,
            commit: self.record.index,
            not_before,
            not_after: signed_by.max(self.record.time),
            signed: self.signed.is_some(),
            certified: certified.vote(),
            weight,
        })
    }

    /// Checks every record, since links between records do not cover the network number.
    fn check_network(&self, expected: NetworkId) -> Result<(), ProofError> {
        let linked = self.later.iter().chain(&self.beacon).map(|linked| linked.record.network);
        let mut all = [self.body.network, self.record.network].into_iter().chain(linked);
        match all.find(|actual| *actual != expected) {
            Some(actual) => Err(ProofError::Network { expected, actual }),
            None => Ok(()),
        }
    }

    /// Checks the beacon's record. A record outside the chain invalidates the proof. A record that
    /// differs from the named one only removes the time bound, since the device chose the beacon.
    fn lower_bound(
        &self,
        certified: &CommitRecord,
    ) -> Result<Result<Time, NoLowerBound>, ProofError> {
        if let Some(Linked { record, path }) = &self.beacon {
            linked(record.vote(), certified, path)?;
        }
        let named = self.body.beacon;
        if named == CommitRef::NONE {
            return Ok(Err(NoLowerBound::NoBeacon));
        }
        // The id of a commit depends on its bodies, so a body can only name earlier commits.
        if named.index >= self.record.index {
            return Ok(Err(NoLowerBound::Invented));
        }
        Ok(match &self.beacon {
            Some(Linked { record, .. }) if record.reference() == named => Ok(record.time),
            Some(Linked { record, .. }) if record.index == named.index => {
                Err(NoLowerBound::Invented)
            }
            _ => Err(NoLowerBound::NotShown),
        })
    }

    fn check_seal(
        &self,
        body: &BodyId,
        verify: &dyn Verify,
        key: Option<&PublicKey>,
    ) -> Result<(), ProofError> {
        let Some(Signed { seal, key: along }) = &self.signed else {
            return Ok(());
        };
        let expected = self.body.signing_key();
        let key = seal.key.as_ref().or(along.as_ref()).or(key);
        let key = key.ok_or(ProofError::KeyMissing { expected })?;
        let actual = key.id();
        if actual != expected {
            return Err(ProofError::Key { expected, actual });
        }
        Ok(verify.verify(key, body.as_bytes(), &seal.signature)?)
    }
}

/// The record that `certificate` is for: `record`, or a `later` one that follows `record`.
pub(crate) fn certified_record<'a>(
    record: &'a CommitRecord,
    later: Option<&'a Linked>,
    certificate: &Certificate,
) -> Result<&'a CommitRecord, ProofError> {
    let certified = match later {
        None => record,
        Some(later) => {
            linked(record.vote(), &later.record, &later.path)?;
            &later.record
        }
    };
    if certified.vote() != certificate.vote {
        let expected = certified.index;
        let actual = certificate.vote.index;
        return Err(ProofError::OtherCommit { expected, actual });
    }
    Ok(certified)
}

fn linked(earlier: Vote, certified: &CommitRecord, path: &Path) -> Result<(), ProofError> {
    if certified.follows(earlier, path) {
        return Ok(());
    }
    Err(ProofError::NotLinked { index: earlier.index })
}

const BODY: u8 = 0;
const BODY_AND_SEAL: u8 = 1;
const BODY_SEAL_AND_KEY: u8 = 2;

impl Encode for Proof {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&MAGIC);
        out.push(VERSION);
        self.attachment.encode(out);
        match &self.signed {
            None => {
                out.push(BODY);
                self.body.encode(out);
            }
            Some(Signed { seal, key }) => {
                // A seal that contains the key does not need it twice.
                let key = key.as_ref().filter(|_| seal.key.is_none());
                out.push(if key.is_some() { BODY_SEAL_AND_KEY } else { BODY_AND_SEAL });
                self.body.encode(out);
                seal.encode(out);
                key.iter().for_each(|key| key.encode(out));
            }
        }
        self.outcome.encode(out);
        out.extend_from_slice(&self.leaf.to_le_bytes());
        self.path.encode(out);
        self.record.encode(out);
        encode_linked(self.later.as_ref(), out);
        self.certificate.encode(out);
        encode_linked(self.beacon.as_ref(), out);
    }
}

impl Decode for Proof {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        if reader.array()? != MAGIC {
            return Err(DecodeError::NotCanonical {
                field: "proof",
                rule: "starts with its magic",
            });
        }
        let actual = reader.u8()?;
        if actual != VERSION {
            return Err(DecodeError::UnknownTag { field: "proof version", actual: actual.into() });
        }
        let attachment = Attachment::decode(reader)?;
        let (body, signed) = decode_body(reader)?;
        Ok(Self {
            attachment,
            body,
            signed,
            outcome: Outcome::decode(reader)?,
            leaf: reader.u32()?,
            path: Path::decode(reader)?,
            record: CommitRecord::decode(reader)?,
            later: decode_linked(reader)?,
            certificate: Certificate::decode(reader)?,
            beacon: decode_linked(reader)?,
        })
    }
}

fn decode_body(reader: &mut Reader<'_>) -> Result<(Body, Option<Signed>), DecodeError> {
    let tag = reader.u8()?;
    if tag == BODY {
        return Ok((Body::decode(reader)?, None));
    }
    let SealedBody { body, seal } = SealedBody::decode(reader)?;
    let key = match tag {
        BODY_AND_SEAL => None,
        BODY_SEAL_AND_KEY if seal.key.is_none() => Some(PublicKey::decode(reader)?),
        _ => return Err(DecodeError::UnknownTag { field: "parts", actual: tag.into() }),
    };
    Ok((body, Some(Signed { seal, key })))
}

pub(crate) fn encode_linked(linked: Option<&Linked>, out: &mut Vec<u8>) {
    out.push(linked.is_some().into());
    if let Some(Linked { record, path }) = linked {
        record.encode(out);
        path.encode(out);
    }
}

pub(crate) fn decode_linked(reader: &mut Reader<'_>) -> Result<Option<Linked>, DecodeError> {
    match reader.u8()? {
        0 => Ok(None),
        1 => {
            let record = CommitRecord::decode(reader)?;
            Ok(Some(Linked { record, path: Path::decode(reader)? }))
        }
        tag => Err(DecodeError::UnknownTag { field: "linked record", actual: tag.into() }),
    }
}

#[cfg(test)]
pub(crate) mod tests;
