//! Ledger part as sent to peers: keys and objects, ascending by key.
//!
//! The request for a page is a `GetCommits` with a range of keys, under the commit 2^63 + snapshot.

use alloc::vec::Vec;

use bytes::Bytes;

use crate::{
    codec::{Decode, DecodeError, Encode, Reader, encode_blob, encode_list},
    machine::execution::{KeyRange, Part, Subtree, SubtreePage},
    message::{GetCommits, Message},
    object::{OBJECT_BYTES_MAX, Object, ObjectKey},
    trie::KEY_BITS,
    units::CommitIndex,
};

const RESERVED: u64 = 1 << 63;

/// A request for the objects of a subtree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PartRequest {
    pub(crate) subtree: Subtree,
    /// Whether the store is known to have other objects.
    pub(crate) differs: bool,
}

impl PartRequest {
    pub(crate) const fn new(subtree: Subtree) -> Self {
        Self { subtree, differs: false }
    }

    pub(crate) fn message(&self, snapshot: CommitIndex) -> Message {
        let KeyRange { first, last } = self.subtree.range;
        let [from, to, under] = [first, last, RESERVED | snapshot.0].map(CommitIndex);
        Message::GetCommits(GetCommits { from, to, under })
    }

    /// Snapshot and range in a request for a page. `None` for a request for commits.
    pub(crate) fn parse(request: &GetCommits) -> Option<(CommitIndex, KeyRange)> {
        let snapshot = CommitIndex(request.under.0.checked_sub(RESERVED)?);
        let range = KeyRange { first: request.from.0, last: request.to.0 };
        range.part().map(|_| (snapshot, range))
    }
}

impl Encode for SubtreePage {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_list(&self.rest, out);
        for (key, object) in &self.objects {
            out.extend_from_slice(&key.0);
            encode_blob(object, out);
        }
    }
}

impl Decode for SubtreePage {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let rest = reader.list("siblings", KEY_BITS.into())?;
        let mut objects: Part = Vec::new();
        while reader.remaining() > 0 {
            let key = ObjectKey(reader.array()?);
            let bytes = reader.blob("object", OBJECT_BYTES_MAX)?;
            Object::from_bytes(bytes)?;
            if objects.last().is_some_and(|(last, _)| *last >= key) {
                let rule = "objects ascend by key";
                return Err(DecodeError::NotCanonical { field: "part", rule });
            }
            objects.push((key, Bytes::copy_from_slice(bytes)));
        }
        Ok(Self { rest, objects })
    }
}
