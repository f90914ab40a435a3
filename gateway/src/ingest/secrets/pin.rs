//! Names under which locks and keypads report their PINs.

/// Last words of such names, without case and punctuation.
const ENDINGS: [&str; 12] = [
    "pincode",
    "pincodevalue",
    "usercode",
    "admincode",
    "mastercode",
    "accesscode",
    "actioncode",
    "unlockcode",
    "credentialcode",
    "accesspin",
    "masterpin",
    "userpin",
];

/// Whether `name` is that of a PIN. The number of a user can follow, as in `userCode/12`.
pub(crate) fn names_pin(name: &[u8]) -> bool {
    let Some(last) = name.iter().rposition(u8::is_ascii_alphabetic) else { return false };
    let (name, _) = name.split_at(last + 1);
    ENDINGS.into_iter().any(|ending| ends_with_words(name, ending))
}

/// The ending must begin a word, because `spin_code` and `transaction_code` are readings.
fn ends_with_words(name: &[u8], ending: &str) -> bool {
    let mut letters = name.iter().enumerate().rev().filter(|(_, it)| it.is_ascii_alphanumeric());
    let mut start = name.len();
    for wanted in ending.bytes().rev() {
        match letters.next() {
            Some((at, letter)) if letter.eq_ignore_ascii_case(&wanted) => start = at,
            _ => return false,
        }
    }
    match name.split_at(start) {
        ([.., before], [first, ..]) if before.is_ascii_alphabetic() => {
            before.is_ascii_lowercase() && first.is_ascii_uppercase()
        }
        _ => true,
    }
}
