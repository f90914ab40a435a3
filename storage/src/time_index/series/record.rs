//! Records of the series index. Their tag bytes are capitals, which the time index does not use.
//!
//! ```text
//! H                                               -> progress, next group id 8
//! I  issuer 32                                    -> number of series 8
//! S  name 0x00  issuer 32                         -> number of groups 8
//! G  name 0x00  issuer 32  tags                   -> group
//! R  group id 8  position 8                       -> run, from that position on
//! B  group id 8  time 8  position 8  item 2  part 2  -> block that ends with that row
//! ```

use std::{collections::BTreeMap, ops::Range};

use weft_core::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader},
};
use weft_series::{RowId, Tags};

use super::Progress;

pub(super) const HEAD: [u8; 1] = *b"H";

/// The range of all keys of [`Stream::group`].
pub(super) const GROUPS: Range<[u8; 1]> = *b"G"..*b"H";

/// Value of [`HEAD`].
pub(super) struct Head {
    pub(super) progress: Progress,
    pub(super) next_id: u64,
}

impl Encode for Head {
    fn encode(&self, out: &mut Vec<u8>) {
        self.progress.encode(out);
        out.extend_from_slice(&self.next_id.to_le_bytes());
    }
}

impl Decode for Head {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { progress: Progress::decode(reader)?, next_id: reader.u64()? })
    }
}

/// A stream of one issuer, as the part that its keys share.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Stream(Vec<u8>);

impl Stream {
    const ISSUER_BYTES: usize = 32;

    pub(super) fn new(name: &str, issuer: &Address) -> Self {
        Self([name.as_bytes(), &[0], issuer.first_key().as_bytes()].concat())
    }

    /// Divides the key of a group into its stream and its tags.
    pub(super) fn of_group(key: &[u8]) -> Option<(Self, Tags)> {
        let rest = key.get(1..)?;
        let name_bytes = rest.iter().position(|byte| *byte == 0)?;
        let (stream, tags) = rest.split_at_checked(name_bytes + 1 + Self::ISSUER_BYTES)?;
        let texts: Vec<_> = tags.split(|byte| *byte == 0xfe).map(str::from_utf8).collect();
        let pair = |pair: &[_; 2]| Some((Result::ok(pair[0])?, Result::ok(pair[1])?));
        Some((Self(stream.to_vec()), texts.as_chunks().0.iter().map(pair).collect::<Option<_>>()?))
    }

    pub(super) fn series_count(&self) -> Vec<u8> {
        let issuer = self.0.last_chunk::<{ Self::ISSUER_BYTES }>();
        [b"I".as_slice(), issuer.map_or(&[][..], |issuer| issuer.as_slice())].concat()
    }

    pub(super) fn group_count(&self) -> Vec<u8> {
        [b"S", self.0.as_slice()].concat()
    }

    /// Each name and each value ends with 0xfe, which UTF-8 does not have.
    pub(super) fn group(&self, tags: &Tags) -> Vec<u8> {
        let mut key = [b"G", self.0.as_slice()].concat();
        for text in tags.iter().flat_map(<[_; 2]>::from) {
            key.extend(text.bytes().chain([0xfe]));
        }
        key
    }

    pub(super) fn groups(&self) -> Range<Vec<u8>> {
        let start = self.group(&Tags::default());
        start.clone()..[start, vec![0xff]].concat()
    }
}

pub(super) fn run(group: u64, position: u64) -> Vec<u8> {
    [b"R", [group, position].map(u64::to_be_bytes).as_flattened()].concat()
}

pub(super) fn block(group: u64, last: RowId) -> Vec<u8> {
    let RowId { time, position, item, part } = last;
    let numbers = [group, time, position].map(u64::to_be_bytes);
    [b"B", numbers.as_flattened(), &item.to_be_bytes(), &part.to_be_bytes()].concat()
}

/// The keys of the blocks that end at or after `from`.
pub(super) fn blocks(group: u64, from: RowId) -> Range<Vec<u8>> {
    block(group, from)..block(group + 1, RowId::default())
}

/// Value of [`Stream::group`]. A write replaces it only to add a field or to pack the runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Group {
    pub(super) id: u64,
    /// No run begins below this position. A scan from here meets no deleted runs.
    pub(super) runs_from: u64,
    /// Whether a row has a field that is not listed.
    pub(super) is_truncated: bool,
    pub(super) fields: BTreeMap<String, Field>,
}

impl Group {
    pub(super) fn runs(&self) -> Range<Vec<u8>> {
        run(self.id, self.runs_from)..run(self.id, u64::MAX)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Field {
    pub(super) has_numbers: bool,
    /// The highest position of the field in any block; its first position until the first block.
    pub(super) position: u64,
}

impl Encode for Group {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice([self.id, self.runs_from].map(u64::to_le_bytes).as_flattened());
        out.push(self.is_truncated.into());
        for (name, field) in &self.fields {
            out.extend(name.bytes().chain([0xfe, field.has_numbers.into()]));
            out.extend_from_slice(&field.position.to_le_bytes());
        }
    }
}

impl Decode for Group {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let id = reader.u64()?;
        let runs_from = reader.u64()?;
        let is_truncated = reader.array()? == [1];
        let mut fields = BTreeMap::new();
        while reader.remaining() > 0 {
            let mut name = Vec::new();
            while let [byte @ ..0xfe] = reader.array()? {
                name.push(byte);
            }
            let field = Field { has_numbers: reader.array()? == [1], position: reader.u64()? };
            fields.insert(String::from_utf8_lossy(&name).into_owned(), field);
        }
        Ok(Self { id, runs_from, is_truncated, fields })
    }
}
