//! State proof: one file that proves ledger objects at a commit to anyone with the committee's
//! keys.
//!
//! ```text
//! magic 8 | version 1 | record with a state root | 0, or 1 later record and the path to it
//! | certificate | count 2 | for each object: key 32, length 4, object, path in the state trie
//! ```
//!
//! Invariant: changing any byte of a valid file makes it invalid.
//!
//! Left out on purpose: proofs of absence, and freshness. A verifier compares
//! [`ProvenState::time`] with its own clock.

use alloc::vec::Vec;

use crate::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_blob, encode_list},
    commit::{Certificate, CommitRecord},
    committee::Committee,
    device::{Device, Grant, GrantLink},
    digest::BodyId,
    keys::Verify,
    object::{OBJECT_BYTES_MAX, Object, ObjectKey},
    proof::{Linked, ProofError, certified_record, decode_linked, encode_linked},
    time::Time,
    trie::TrieProof,
    tx::NetworkId,
    units::CommitIndex,
};

const HEADER: [u8; 9] = *b"weft.obj\x01";

/// A proof of 1 to [`Self::OBJECTS_MAX`] objects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateProof {
    /// The commit whose state root covers the objects.
    pub(crate) record: CommitRecord,
    /// The certified commit and the path to it, unless `record` is certified.
    pub(crate) later: Option<Linked>,
    pub(crate) certificate: Certificate,
    /// The objects, ascending by key.
    pub(crate) objects: Vec<ObjectProof>,
}

/// An object with its path to the state root.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ObjectProof {
    pub(crate) key: ObjectKey,
    pub(crate) object: Object,
    pub(crate) path: TrieProof,
}

/// The verified statements of a state proof.
#[derive(Clone, Copy, Debug)]
pub struct ProvenState<'a> {
    /// The commit after which the ledger had the objects.
    pub commit: CommitIndex,
    /// The ledger time of that commit.
    pub time: Time,
    objects: &'a [ObjectProof],
}

/// Error in a state proof. Always caused by its producer or by a later change.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StateProofError {
    /// The path of an object does not lead to the state root.
    #[error("an object of the proof is not in the state of commit {0}")]
    NotInState(CommitIndex),
    /// The committee did not certify the commit.
    #[error(transparent)]
    Commit(#[from] ProofError),
}

impl StateProof {
    /// Maximum number of objects.
    pub const OBJECTS_MAX: usize = 8;

    /// The certificate, which is not verified yet.
    pub const fn certificate(&self) -> &Certificate {
        &self.certificate
    }

    /// Verifies the proof against the committee that signed its certificate.
    pub fn verify(
        &self,
        committee: &Committee,
        network: NetworkId,
        verify: &dyn Verify,
    ) -> Result<ProvenState<'_>, StateProofError> {
        let Self { record, later, certificate, objects } = self;
        if record.network != network {
            return Err(ProofError::Network { expected: network, actual: record.network }.into());
        }
        if !objects.iter().all(|object| object.leads_to(record)) {
            return Err(StateProofError::NotInState(record.index));
        }
        certified_record(record, later.as_ref(), certificate)?;
        certificate.verify(committee, network, verify).map_err(ProofError::from)?;
        Ok(ProvenState { commit: record.index, time: record.time, objects })
    }
}

impl ObjectProof {
    /// Whether the state root of `record` covers the object.
    pub(crate) fn leads_to(&self, record: &CommitRecord) -> bool {
        record.state_root == Some(self.path.root(&self.key, &self.object.to_bytes()))
    }
}

impl<'a> ProvenState<'a> {
    /// The object at `key`, if the proof contains it.
    pub fn object(&self, key: &ObjectKey) -> Option<&'a Object> {
        self.objects.iter().find(|one| one.key == *key).map(|one| &one.object)
    }

    /// The Device of `address`, if the proof contains it.
    pub fn device(&self, address: &Address) -> Option<&'a Device> {
        match self.object(&ObjectKey::device(address))? {
            Object::Device(device) => Some(device),
            _ => None,
        }
    }

    /// Grant `id`, if the proof contains it.
    pub fn grant(&self, id: &BodyId) -> Option<&'a Grant> {
        match self.object(&ObjectKey::grant(id))? {
            Object::Grant(grant) => Some(grant),
            _ => None,
        }
    }

    /// All objects of the proof.
    pub fn objects(&self) -> impl Iterator<Item = &'a Object> + use<'a> {
        self.objects.iter().map(|one| &one.object)
    }

    /// The chain for [`check_access`](crate::device::check_access) that ends with Grant `id`.
    ///
    /// A proof cannot show that an account is no Device. So a Grant to an account is void here
    /// unless the proof contains the Device of that account.
    pub fn grant_chain(&self, id: &BodyId) -> Vec<GrantLink> {
        let generation = |address: &Address| Some(self.device(address)?.generation);
        GrantLink::chain(id, |id| self.grant(id).cloned(), generation)
    }
}

impl Encode for StateProof {
    fn encode(&self, out: &mut Vec<u8>) {
        HEADER.encode(out);
        self.record.encode(out);
        encode_linked(self.later.as_ref(), out);
        self.certificate.encode(out);
        encode_list(&self.objects, out);
    }
}

impl Decode for StateProof {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let broken = |rule| Err(DecodeError::NotCanonical { field: "state proof", rule });
        if reader.array()? != HEADER {
            return broken("starts with its magic and version 1");
        }
        let proof = Self {
            record: CommitRecord::decode(reader)?,
            later: decode_linked(reader)?,
            certificate: Certificate::decode(reader)?,
            objects: reader.list("objects", Self::OBJECTS_MAX)?,
        };
        if proof.objects.is_empty() || !proof.objects.is_sorted_by(|a, b| a.key < b.key) {
            return broken("at least one object, ascending by key");
        }
        Ok(proof)
    }
}

impl Encode for ObjectProof {
    fn encode(&self, out: &mut Vec<u8>) {
        self.key.0.encode(out);
        encode_blob(&self.object.to_bytes(), out);
        self.path.encode(out);
    }
}

impl Decode for ObjectProof {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let key = ObjectKey(reader.array()?);
        let object = Object::from_reader(reader.nested("object", OBJECT_BYTES_MAX)?)?;
        Ok(Self { key, object, path: TrieProof::decode(reader)? })
    }
}

impl StateProof {
    /// The commit of the state, and the certified one. They are not verified.
    pub fn commits(&self) -> [crate::checkpoint::Vote; 2] {
        [self.record.vote(), self.certificate.vote]
    }
}
