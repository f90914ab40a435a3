//! Stamp list: the time stamps of one count, as a report attaches them (docs/spec/stamps.md).
//!
//! Left out on purpose: whether the tokens bear out these claims. `weft-stamp` checks that, and
//! its cryptography would not fit into the verifier of a browser.

use weft_core::{
    codec::{Decode, DecodeError, Encode, Reader, encode_blob, encode_list, encode_text},
    commit::Path,
};

use crate::text::SECOND_MS;

/// Maximum stamps of a list: those of more than three years.
pub const STAMPS_MAX: usize = 30_000;

/// Maximum length of a token with its certificates, in bytes.
pub const TOKEN_BYTES_MAX: usize = 16 << 10;

const VERSION: u8 = 1;

/// The stamps of one count.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StampList {
    pub signers: Vec<Signer>,
    /// Ascending by time.
    pub stamps: Vec<Stamp>,
}

/// The part that all tokens of one authority have in common.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signer {
    /// The name in its certificate, of at most 255 bytes.
    pub name: String,
    /// The field `certificates` of its tokens.
    pub certificates: Vec<u8>,
}

/// A token, and the path to it from a tally. Times are in ms since the Unix epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stamp {
    /// The time of the authority.
    pub time: u64,
    /// The tally has each reading that the site had recorded before this time of its own clock.
    pub as_of: u64,
    /// Number of the leaves in the tally.
    pub leaves: u64,
    /// The ledger time of the last leaf, or 0.
    pub committed: u64,
    /// The place of the count among all that the token covers, and their number.
    pub index: u32,
    pub size: u32,
    pub path: Path,
    /// The place of the signer in the list.
    pub signer: u16,
    /// The token before and after its certificates.
    pub head: Vec<u8>,
    pub tail: Vec<u8>,
}

impl StampList {
    /// The signer of `stamp`, which is one of this list.
    pub fn signer(&self, stamp: &Stamp) -> &Signer {
        self.signers.get(usize::from(stamp.signer)).expect("each stamp has its signer")
    }

    /// The token of `stamp`, as the authority has sent it.
    pub fn token(&self, stamp: &Stamp) -> Vec<u8> {
        [stamp.head.as_slice(), &self.signer(stamp).certificates, &stamp.tail].concat()
    }

    /// Appends a stamp of `signer`. The list must have fewer than [`STAMPS_MAX`].
    pub fn push(&mut self, stamp: Stamp, signer: &Signer) {
        let place = self.signers.iter().position(|known| known == signer).unwrap_or_else(|| {
            self.signers.push(signer.clone());
            self.signers.len() - 1
        });
        let signer = u16::try_from(place).expect("a list has no more signers than stamps");
        self.stamps.push(Stamp { signer, ..stamp });
    }
}

impl Stamp {
    /// The time before which the stamp fixes the record. No clock of the site can move that time
    /// past the second that the authority states.
    pub fn reach(&self) -> u64 {
        self.as_of.min(self.time.saturating_add(SECOND_MS))
    }

    /// Whether the token is from before `time`, although an authority can state whole seconds.
    pub const fn precedes(&self, time: u64) -> bool {
        self.time.saturating_add(SECOND_MS) <= time
    }
}

impl Encode for StampList {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(VERSION);
        encode_list(&self.signers, out);
        encode_list(&self.stamps, out);
    }
}

impl Decode for StampList {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let version = reader.u8()?;
        if version != VERSION {
            return Err(DecodeError::UnknownTag { field: "stamp list", actual: version.into() });
        }
        let list = Self {
            signers: reader.list("signers", STAMPS_MAX)?,
            stamps: reader.list("stamps", STAMPS_MAX)?,
        };
        let has_signer = |stamp: &Stamp| usize::from(stamp.signer) < list.signers.len();
        if !list.stamps.iter().all(has_signer) || !list.stamps.is_sorted_by_key(|it| it.time) {
            let rule = "stamps ascend by time, and each has a signer";
            return Err(DecodeError::NotCanonical { field: "stamp list", rule });
        }
        Ok(list)
    }
}

impl Encode for Signer {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_text(&self.name, out);
        encode_blob(&self.certificates, out);
    }
}

impl Decode for Signer {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            name: reader.text("name", u8::MAX.into())?.to_owned(),
            certificates: reader.blob("certificates", TOKEN_BYTES_MAX)?.to_vec(),
        })
    }
}

impl Encode for Stamp {
    fn encode(&self, out: &mut Vec<u8>) {
        for number in [self.time, self.as_of, self.leaves, self.committed] {
            number.to_le_bytes().encode(out);
        }
        self.index.to_le_bytes().encode(out);
        self.size.to_le_bytes().encode(out);
        self.path.encode(out);
        self.signer.to_le_bytes().encode(out);
        encode_blob(&self.head, out);
        encode_blob(&self.tail, out);
    }
}

impl Decode for Stamp {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            time: reader.u64()?,
            as_of: reader.u64()?,
            leaves: reader.u64()?,
            committed: reader.u64()?,
            index: reader.u32()?,
            size: reader.u32()?,
            path: Path::decode(reader)?,
            signer: reader.u16()?,
            head: reader.blob("token", TOKEN_BYTES_MAX)?.to_vec(),
            tail: reader.blob("token", TOKEN_BYTES_MAX)?.to_vec(),
        })
    }
}
