//! Delivery receipts: reads the JSON of a gateway without an allocator.
//!
//! Invariant: a truncated text, or one with an unknown state or outcome, is no receipt. A damaged
//! `applied` therefore never counts as a refusal, after which readings would be signed again.

use weft_core::digest::BodyId;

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
}

/// End of the delivery of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Applied,
    /// A body has used the sequence so long ago that the node no longer knows which.
    Pruned,
    Refused(Refusal),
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
            b"refused" => Outcome::Refused(Refusal::Rejected),
            b"final" => match member(json, b"outcome")? {
                b"applied" => Outcome::Applied,
                b"pruned" => Outcome::Pruned,
                b"seq_used" => Outcome::Refused(Refusal::SequenceUsed),
                b"bad_key" => Outcome::Refused(Refusal::BadKey),
                b"not_member" => Outcome::Refused(Refusal::NotMember),
                b"no_account" | b"bad_anchor" | b"expired" => Outcome::Refused(Refusal::Rejected),
                _ => return None,
            },
            _ => return None,
        };
        Some(Self::Final(BodyId(hex(member(json, b"body")?)?), outcome))
    }
}

/// Returns the first string in the value of a member of the outermost object, with its escapes.
fn member<'a>(json: &'a [u8], name: &[u8]) -> Option<&'a [u8]> {
    let mut rest = json.trim_ascii_start().strip_prefix(b"{")?;
    let (mut depth, mut key, mut found) = (1_usize, None, None);
    while depth > 0 {
        let (byte, after) = rest.split_first()?;
        rest = after;
        match byte {
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth -= 1,
            b',' if depth == 1 => key = None,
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

fn hex<const BYTES: usize>(digits: &[u8]) -> Option<[u8; BYTES]> {
    let digit = |digit: u8| char::from(digit).to_digit(16);
    let mut bytes = [0; BYTES];
    for (byte, &[high, low]) in bytes.iter_mut().zip(digits.as_chunks().0) {
        *byte = u8::try_from(digit(high)? << 4 | digit(low)?).ok()?;
    }
    (digits.len() == 2 * BYTES).then_some(bytes)
}

#[cfg(test)]
mod tests {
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
            assert!(matches!(parsed, None | Some(Receipt::Final(_, Outcome::Applied))), "{bit}");
        }
    }
}
