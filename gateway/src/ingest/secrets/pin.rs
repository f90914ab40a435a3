//! Names under which locks and keypads report their PINs, and commands that carry one.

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

/// First words of commands for locks and alarm panels, as in `UNLOCK` or `ARM_AWAY`.
const COMMANDS: [&str; 6] = ["lock", "unlock", "toggle", "arm", "disarm", "trigger"];

/// Whether this member is a command for a lock or an alarm panel. A `code` beside it is a PIN.
pub(super) fn is_lock_command(name: &[u8], value: &[u8]) -> bool {
    let first_word = value.split(|byte| *byte == b'_').next().unwrap_or(value);
    let is = |command: &str| first_word.eq_ignore_ascii_case(command.as_bytes());
    match name {
        // Radio contacts report the state `open` beside their `code`.
        b"state" => COMMANDS.into_iter().any(is),
        b"action" | b"command" => is("open") || COMMANDS.into_iter().any(is),
        _ => false,
    }
}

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
