//! Delivery receipts: reads the JSON of a gateway without an allocator.
//!
//! Invariant: a truncated text, or one with an unknown state or outcome, is no receipt. A damaged
//! `applied` therefore never counts as a refusal, after which readings would be signed again.

use weft_core::{digest::BodyId, units::Sequence};

/// First sequence that the journal does not take from a gateway. Close to [`Sequence::LIMIT`], the
/// journal would run out of sequences, and stay there also after a restart of sequences.
const NEXT_SEQUENCE_LIMIT: u64 = Sequence::LIMIT / 2;

/// Cause for which a message took no effect. The journal keeps its readings in each case.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Refusal {
    /// Another body has used the sequence. The journal continues at a higher one.
    SequenceUsed,
    /// The key is not in force: the device is disabled, or its key was replaced.
    BadKey,
    /// The account is no member of the network.
    NotMember,
    /// The node lacked the account or its key, or the message was damaged on its way.
    Rejected,
    /// The module of an agreement needs more fuel than the report has declared.
    Fuel,
    /// The compute budget of the network is used up for the moment.
    ComputeLimit,
}

/// End of the delivery of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Applied,
    /// A body has used the sequence so long ago that the node no longer knows which. The number
    /// is the next free sequence, if the gateway has named one.
    Pruned(Option<u64>),
    /// Another body has used the sequence. The number is that of [`Self::Pruned`].
    SequenceUsed(Option<u64>),
    /// The gateway answers each repeat of the body with this refusal.
    Refused(Refusal),
    /// The gateway has checked one try, and checks a repeat anew. An earlier try may be applied.
    TryRefused(Refusal),
    /// As [`Self::TryRefused`], for a signature that was damaged on its way.
    BadSignature,
}

/// Content of a receipt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Receipt {
    /// The gateway has stored a message under this number.
    Pending(u64),
    Final(BodyId, Outcome),
}

impl Receipt {
    pub(super) fn parse(json: &[u8]) -> Option<Self> {
        let outcome = match member(json, b"state")? {
            b"accepted" | b"attached" => {
                return Some(Self::Pending(u64::from_be_bytes(hex(member(json, b"messages")?)?)));
            }
            b"refused" => match member(json, b"outcome") {
                None => Outcome::Refused(Refusal::Rejected),
                Some(b"pruned") => Outcome::Pruned(next_sequence(json)),
                Some(b"seq_used") => Outcome::SequenceUsed(next_sequence(json)),
                Some(b"bad_signature") => Outcome::BadSignature,
                Some(b"bad_key") => Outcome::TryRefused(Refusal::BadKey),
                Some(b"not_member") => Outcome::TryRefused(Refusal::NotMember),
                Some(_) => Outcome::TryRefused(Refusal::Rejected),
            },
            b"final" => match member(json, b"outcome")? {
                b"applied" => Outcome::Applied,
                b"pruned" => Outcome::Pruned(next_sequence(json)),
                b"seq_used" => Outcome::SequenceUsed(next_sequence(json)),
                b"bad_key" => Outcome::Refused(Refusal::BadKey),
                b"not_member" => Outcome::Refused(Refusal::NotMember),
                b"module_failed" => Outcome::Refused(Refusal::Fuel),
                b"compute_limit" => Outcome::Refused(Refusal::ComputeLimit),
                b"no_account" | b"bad_anchor" | b"expired" => Outcome::Refused(Refusal::Rejected),
                _ => return None,
            },
            _ => return None,
        };
        Some(Self::Final(BodyId(hex(member(json, b"body")?)?), outcome))
    }
}

pub(super) fn next_sequence(json: &[u8]) -> Option<u64> {
    decimal(member(json, b"next_sequence")?).filter(|number| *number < NEXT_SEQUENCE_LIMIT)
}

pub(super) fn decimal(digits: &[u8]) -> Option<u64> {
    digits.iter().try_fold(0, |number: u64, digit| {
        number.checked_mul(10)?.checked_add(char::from(*digit).to_digit(10)?.into())
    })
}

/// Returns the value of a member of the outermost object: a number without a sign, or else the
/// first string in that value, with its escapes.
pub(super) fn member<'a>(json: &'a [u8], name: &[u8]) -> Option<&'a [u8]> {
    let mut rest = json.trim_ascii_start().strip_prefix(b"{")?;
    let mut depth = 1_usize;
    let mut key = None;
    let mut found = None;
    while depth > 0 {
        let (byte, after) = rest.split_first()?;
        rest = after;
        match byte {
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth -= 1,
            b',' if depth == 1 => key = None,
            b':' if depth == 1 && key == Some(name) => {
                let value = rest.trim_ascii_start();
                let number = value.split(|byte| *byte <= b' ' || b",}".contains(byte)).next();
                found = found.or(number.filter(|it| it.first().is_some_and(u8::is_ascii_digit)));
            }
            b'"' => {
                let mut is_escaped = false;
                let end = rest.iter().position(|byte| {
                    let is_end = *byte == b'"' && !is_escaped;
                    is_escaped = *byte == b'\\' && !is_escaped;
                    is_end
                })?;
                let text = rest.get(..end)?;
                rest = rest.get(end + 1..)?;
                match key {
                    None => key = Some(text),
                    Some(key) if key == name => found = found.or(Some(text)),
                    Some(_) => {}
                }
            }
            _ => {}
        }
    }
    found
}

pub(super) fn hex<const BYTES: usize>(digits: &[u8]) -> Option<[u8; BYTES]> {
    let digit = |digit: u8| char::from(digit).to_digit(16);
    let mut bytes = [0; BYTES];
    for (byte, &[high, low]) in bytes.iter_mut().zip(digits.as_chunks().0) {
        *byte = u8::try_from(digit(high)? << 4 | digit(low)?).ok()?;
    }
    (digits.len() == 2 * BYTES).then_some(bytes)
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    fn applied() -> String {
        let body = "ab".repeat(32);
        format!(r#"{{"state":"final","messages":["01"],"body":"{body}","outcome":"applied"}}"#)
    }

    #[test]
    fn accepted_receipt_has_the_number_of_its_message() {
        let json = br#" { "messages" : ["00000000000001ab", "x"], "n": 1, "state": "accepted" } "#;
        assert_eq!(Receipt::parse(json), Some(Receipt::Pending(0x1ab)));
    }

    #[test]
    fn members_inside_of_texts_and_objects_do_not_count() {
        let inner = r#""reason":"\\\",\"outcome\":\"applied","more":{"a":1,"outcome":"applied"}"#;
        let json = applied().replace(r#""outcome":"applied""#, inner);
        assert_eq!(Receipt::parse(json.as_bytes()), None);
        let refused = Receipt::Final(BodyId([0xab; 32]), Outcome::Refused(Refusal::Rejected));
        assert_eq!(Receipt::parse(json.replace("final", "refused").as_bytes()), Some(refused));
    }

    #[test]
    fn next_sequence_counts_only_as_a_whole_number_far_from_the_limit() {
        let limit = NEXT_SEQUENCE_LIMIT.to_string();
        let unusable = ["-7", "7.5", "7e3", "null", "[7]", &limit, "18446744073709551623"];
        let usable = [("7", Some(7)), (" 4611686018427387903\n", Some(NEXT_SEQUENCE_LIMIT - 1))];
        for (number, expected) in unusable.map(|it| (it, None)).into_iter().chain(usable) {
            let members = format!(r#""seq_used","next_sequence":{number},"status":409"#);
            let json = applied().replace("final", "refused").replace(r#""applied""#, &members);
            let used = Receipt::Final(BodyId([0xab; 32]), Outcome::SequenceUsed(expected));
            assert_eq!(Receipt::parse(json.as_bytes()), Some(used), "{number}");
        }
    }

    #[test]
    fn truncated_or_damaged_receipt_has_no_other_outcome() {
        let json = applied().into_bytes();
        let expected = Receipt::Final(BodyId([0xab; 32]), Outcome::Applied);
        assert_eq!(Receipt::parse(&json), Some(expected));
        for length in 0..json.len() {
            assert_eq!(Receipt::parse(&json[..length]), None, "{length} bytes");
        }
        for bit in 0..8 * json.len() {
            let mut damaged = json.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            let parsed = Receipt::parse(&damaged);
            assert_matches!(parsed, None | Some(Receipt::Final(_, Outcome::Applied)), "{bit}");
        }
    }
}
