//! Credential rule: decides by its name whether a value is a credential, for all formats.

use super::names_pin;

/// Endings of the names of credentials. Names are compared without case and punctuation.
const ENDINGS: [&str; 17] = [
    "password",
    "passwd",
    "pswd",
    "pwd",
    "passkey",
    "passphrase",
    "passcode",
    "secret",
    "apikey",
    "authkey",
    "accesskey",
    "writekey",
    "secretkey",
    "privatekey",
    "authenticationkey",
    "networkkey",
    "installcode",
];

/// Digits of the shortest PIN.
const PIN_DIGITS_MIN: usize = 4;

/// Endings that readings have too, as in `pass=12` or `key=humidity`. Such a field is a credential
/// if its value is no number and has at least this many bytes.
const AMBIGUOUS_ENDINGS: [(&str, usize); 10] = [
    ("token", 6),
    ("pw", 6),
    ("psk", 6),
    ("wifipass", 6),
    ("mqttpass", 6),
    ("auth", 8),
    ("credentials", 8),
    ("authorization", 8),
    ("key", 16),
    ("appid", 16),
];

/// Endings of keys that are no secrets.
const PUBLIC_ENDINGS: [&str; 4] = ["publickey", "pubkey", "routingkey", "partitionkey"];

/// Letters and digits at the end of a name that are compared: more than the longest ending.
const COMPARED_BYTES: usize = 24;

/// Likelihood that the value of a name is a credential, in ascending order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Secrecy {
    #[default]
    Public,
    /// The value is a credential if it is a text of digits, and too long for the pin of a chip.
    Pin,
    /// The value is a credential if it is long enough and no number.
    Possible {
        bytes_min: usize,
        /// Whether the value can be an identifier, as in `key=living_room_humidity`.
        may_identify: bool,
    },
    Certain,
}

/// Meaning of a member in a record such as `{"name":"password","value":"..."}`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Role {
    /// The name of the record.
    Name,
    /// The base name of SenML, which names this record and later ones.
    BaseName,
    Value,
    /// A PIN if the record commands a lock, as in `{"state":"UNLOCK","code":"1234"}`.
    Code,
    #[default]
    Other,
}

impl Secrecy {
    pub(super) fn of(name: &[u8]) -> Self {
        let mut end = [0; COMPARED_BYTES];
        let letters = name.iter().rev().filter(|byte| byte.is_ascii_alphanumeric());
        end.iter_mut().rev().zip(letters).for_each(|(to, from)| *to = from.to_ascii_lowercase());
        let ends_with = |ending: &str| end.ends_with(ending.as_bytes());
        // Devices with several networks have `Password1` and `Password2`.
        let is_numbered = matches!(end.split_last(), Some((b'0'..=b'9', start))
            if start.ends_with(b"password"));
        if is_numbered || ENDINGS.into_iter().any(ends_with) || names_pin(name) {
            return Self::Certain;
        }
        // Not an ending, because of `bypass` and `compass`.
        let last_level = name.rsplit(|byte| b"/.:".contains(byte)).next().unwrap_or(name);
        if last_level.eq_ignore_ascii_case(b"pass") {
            return Self::Possible { bytes_min: "false".len() + 1, may_identify: false };
        }
        // `Pin` is an input power.
        if matches!(last_level, b"pin" | b"PIN") {
            return Self::Pin;
        }
        match AMBIGUOUS_ENDINGS.into_iter().find(|(ending, _)| ends_with(ending)) {
            Some((_, bytes_min)) if !PUBLIC_ENDINGS.into_iter().any(ends_with) => {
                Self::Possible { bytes_min, may_identify: name.eq_ignore_ascii_case(b"key") }
            }
            _ => Self::Public,
        }
    }

    /// Whether `value` is a credential under a name with this secrecy.
    pub(super) fn hides(self, value: &[u8]) -> bool {
        match self {
            Self::Public => false,
            Self::Pin => value.len() >= PIN_DIGITS_MIN && value.iter().all(u8::is_ascii_digit),
            Self::Possible { bytes_min, may_identify } => {
                value.len() >= bytes_min
                    && !is_number(value)
                    && !(may_identify && is_identifier(value))
            }
            // `has_password=true` is a state.
            Self::Certain => !["", "true", "false", "null"]
                .iter()
                .any(|word| value.eq_ignore_ascii_case(word.as_bytes())),
        }
    }
}

impl Role {
    /// The numbers are the labels of SenML in CBOR.
    pub(super) const fn of(name: &[u8]) -> Self {
        match name {
            b"n" | b"0" | b"name" | b"Name" | b"key" | b"Key" | b"value_type" | b"variable"
            | b"entity_id" => Self::Name,
            b"bn" | b"-2" => Self::BaseName,
            b"v" | b"vs" | b"vd" | b"2" | b"3" | b"8" | b"value" | b"Value" | b"state" => {
                Self::Value
            }
            b"code" => Self::Code,
            _ => Self::Other,
        }
    }
}

/// Whether `value` is a number that cannot be a PIN.
pub(crate) fn is_measured(value: &[u8]) -> bool {
    is_number(value) && !Secrecy::Pin.hides(value.trim_ascii())
}

fn is_number(value: &[u8]) -> bool {
    str::from_utf8(value).is_ok_and(|text| text.trim().parse::<f64>().is_ok())
}

/// Whether `value` consists of several lower-case words and short numbers, as no random key does.
fn is_identifier(value: &[u8]) -> bool {
    let is_separator = |byte: &u8| b"_./".contains(byte);
    let is_word = |part: &[u8]| {
        let digits = part.iter().rev().take_while(|byte| byte.is_ascii_digit()).count();
        digits <= 3 && part.iter().rev().skip(digits).all(u8::is_ascii_lowercase)
    };
    value.iter().any(is_separator) && value.split(is_separator).all(is_word)
}
