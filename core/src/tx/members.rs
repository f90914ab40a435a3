//! Members of bundles: the id of a bundle, the readings of any body, and the opening of one member.
//!
//! ```text
//! salt i   = H("weft.slt", seed | i 2)
//! root     = Merkle root over (salt i | member i)
//! BodyId   = H("weft.bnd", head | count 2 | root)
//! ```
//!
//! Invariant: an [`Opening`] shows neither the seed nor anything about other members.

use alloc::vec::Vec;

use super::{Body, Bundle, BundleMember, Data, Head, Payload};
use crate::{
    codec::{Decode, DecodeError, Encode, Reader},
    commit::{Path, merkle},
    digest::{BodyId, DIGEST_BYTES, Hasher, TxId},
    time::Time,
};

/// A reading of a body: the only one, or a member of a bundle. The reading can be a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BodyReading<'a> {
    /// The index in the bundle; `None` for a body with one reading.
    pub member: Option<u16>,
    /// The device's clock; informative. [`Time::ZERO`] = no clock.
    pub time: Time,
    /// The reading.
    pub data: &'a Data,
}

/// The link from one member, as [`Body::member`] gives it, to the id of its bundle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Opening {
    /// The time in the head of the bundle.
    time: Time,
    count: u16,
    index: u16,
    salt: [u8; DIGEST_BYTES],
    path: Path,
}

/// A leaf of the tree over a bundle.
struct Salted<'a>([u8; DIGEST_BYTES], &'a BundleMember);

impl Body {
    /// All readings of the body, in order: none, one, or the members of a bundle.
    pub fn readings(&self) -> impl Iterator<Item = BodyReading<'_>> {
        let single = self.payload.reading();
        let single = single.map(|data| BodyReading { member: None, time: self.time, data });
        let members = (0..).zip(self.payload.bundle().map_or(&[][..], Bundle::members));
        single.into_iter().chain(members.map(|(index, BundleMember { time, data })| BodyReading {
            member: Some(index),
            time: *time,
            data,
        }))
    }

    /// A member of a bundle as a plain reading, with the head of the bundle and its own time.
    /// Nobody has signed the id of the result; [`Self::opening`] leads to the signed id.
    pub fn member(&self, index: u16) -> Option<Self> {
        let BundleMember { time, data } =
            self.payload.bundle()?.members().get(usize::from(index))?;
        Some(Self { time: *time, payload: Payload::Data(data.clone()), ..*self })
    }

    /// The opening of a member of a bundle.
    pub fn opening(&self, index: u16) -> Option<Opening> {
        let bundle = self.payload.bundle()?;
        let path = Path::to(&bundle.leaves(), index.into())?;
        let salt = bundle.salt(index);
        Some(Opening { time: self.time, count: bundle.count(), index, salt, path })
    }
}

impl Bundle {
    /// The id of the body with this `head`.
    pub(super) fn id(&self, head: &Head) -> BodyId {
        bundle_id(head, self.count(), &merkle::root(&self.leaves()))
    }

    pub(crate) fn salt(&self, index: u16) -> [u8; DIGEST_BYTES] {
        Hasher::personal(b"weft.slt").chain(self.seed()).chain(&index.to_le_bytes()).finish()
    }

    fn count(&self) -> u16 {
        u16::try_from(self.members().len()).expect("a bundle has at most 512 members")
    }

    fn leaves(&self) -> Vec<Salted<'_>> {
        (0..).zip(self.members()).map(|(index, member)| Salted(self.salt(index), member)).collect()
    }
}

impl Opening {
    /// The index of the member.
    pub const fn index(&self) -> u16 {
        self.index
    }

    /// The number of members of the bundle.
    pub const fn count(&self) -> u16 {
        self.count
    }

    /// The id of the bundle that contains `member` at this index. `None` if `member` is no plain
    /// reading, or if the path has the wrong length.
    pub fn bundle_id(&self, member: &Body) -> Option<BodyId> {
        let Payload::Data(data) = &member.payload else { return None };
        let shown = BundleMember { time: member.time, data: data.clone() };
        let leaf = merkle::leaf(&Salted(self.salt, &shown).to_bytes());
        let root = self.path.root(leaf, self.index.into(), self.count.into())?;
        Some(bundle_id(&Head { time: self.time, ..member.head() }, self.count, &root))
    }
}

fn bundle_id(head: &Head, count: u16, root: &[u8; DIGEST_BYTES]) -> BodyId {
    let mut hasher = Hasher::personal(b"weft.bnd");
    head.put(&mut hasher);
    BodyId(hasher.chain(&count.to_le_bytes()).chain(root).finish())
}

macro_rules! member_ids {
    ($($name:ident),*) => {$(
        impl $name {
            /// Number of leading bytes that the ids of a bundle and of its members share.
            pub const BUNDLE_PREFIX_BYTES: usize = DIGEST_BYTES - 2;

            /// The id of a member of the bundle with this id, in the API and in the market. `None`
            /// gives this id. The ledger does not know such ids.
            #[must_use]
            pub fn member(self, index: impl Into<Option<u16>>) -> Self {
                let [high, low] = index.into().map_or(0, |at| at.wrapping_add(1)).to_be_bytes();
                let mut id = self;
                let [.., last_but_one, last] = &mut id.0;
                *last_but_one ^= high;
                *last ^= low;
                id
            }

            /// The index for which [`Self::member`] of `bundle` gives this id.
            pub fn member_of(self, bundle: Self) -> Option<u16> {
                let tail = |Self([.., high, low]): Self| u16::from_be_bytes([high, low]);
                let index = (tail(self) ^ tail(bundle)).checked_sub(1)?;
                let is_possible = usize::from(index) < Bundle::MEMBERS_MAX;
                (is_possible && bundle.member(index) == self).then_some(index)
            }
        }
    )*};
}

member_ids!(BodyId, TxId);

impl Encode for Salted<'_> {
    fn encode(&self, out: &mut Vec<u8>) {
        self.0.encode(out);
        self.1.encode(out);
    }
}

impl Encode for Opening {
    fn encode(&self, out: &mut Vec<u8>) {
        self.time.encode(out);
        self.count.to_le_bytes().encode(out);
        self.index.to_le_bytes().encode(out);
        self.salt.encode(out);
        self.path.encode(out);
    }
}

impl Decode for Opening {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            time: Time::decode(reader)?,
            count: reader.u16()?,
            index: reader.u16()?,
            salt: reader.array()?,
            path: Path::decode(reader)?,
        })
    }
}
