//! Merkle proofs and hexadecimal arguments of statements.
//!
//! Leaves, nodes and paths are those of `weft_core::commit::merkle`, so clients use that module.

use blake2::{
    Blake2s256,
    digest::{CustomizedInit as _, FixedOutput as _, Update as _},
};

/// A digest, or an address.
pub(crate) type Digest = [u8; 32];

/// The digest of a leaf.
pub(crate) fn leaf(bytes: &Digest) -> Digest {
    hash(&[&[0], bytes])
}

/// The id of a module on the ledger.
#[cfg(not(target_arch = "wasm32"))]
pub(crate) fn module_id(code: &[u8]) -> Digest {
    Blake2s256::new_customized(b"weft.mod").chain(code).finalize_fixed().into()
}

/// The root that the hexadecimal `path` reaches from `leaf` at `index`, in a tree of `count`
/// leaves. `None` if the path has the wrong length.
pub(crate) fn root(leaf: Digest, index: u16, count: u16, path: &[u8]) -> Option<Digest> {
    let (mut at, mut last) = (index, count.checked_sub(1).filter(|last| index <= *last)?);
    let (mut reached, mut siblings) = (leaf, path.chunks(64));
    while last > 0 {
        if at % 2 == 1 || at < last {
            let sibling = parse_digest(siblings.next()?)?;
            let [left, right] = if at % 2 == 1 { [sibling, reached] } else { [reached, sibling] };
            reached = hash(&[&[1], &left, &right]);
        }
        (at, last) = (at / 2, last / 2);
    }
    siblings.next().is_none().then_some(reached)
}

/// Parses 64 hexadecimal digits.
#[inline(never)]
pub(crate) fn parse_digest(text: &[u8]) -> Option<Digest> {
    let mut digest = [0; 32];
    for (index, digit) in <&[u8; 64]>::try_from(text).ok()?.iter().enumerate() {
        let byte = digest.get_mut(index / 2)?;
        *byte = *byte << 4 | u8::try_from(char::from(*digit).to_digit(16)?).ok()?;
    }
    Some(digest)
}

/// Splits off the first word of a statement.
#[inline(never)]
pub(crate) fn split_word(text: &[u8]) -> (&[u8], &[u8]) {
    let text = text.trim_ascii();
    let end = text.iter().position(u8::is_ascii_whitespace).unwrap_or(text.len());
    let (word, rest) = text.split_at(end);
    (word, rest.trim_ascii_start())
}

#[inline(never)]
fn hash(parts: &[&[u8]]) -> Digest {
    let mut hasher = Blake2s256::new_customized(b"weft.lef");
    parts.iter().for_each(|part| hasher.update(part));
    hasher.finalize_fixed().into()
}
