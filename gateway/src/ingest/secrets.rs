//! Secrets: removes credentials from forms, and masks the device token in payloads and names.
//!
//! Invariant: a masked token keeps its length, so JSON, CBOR and Protobuf stay valid. A payload
//! without a secret stays unchanged.

use std::borrow::Cow;

use weft_core::tx::ContentType;
use weft_formats::{
    form::{self, Field},
    line_protocol,
};

/// Endings of the names of credentials. Names are compared without case and punctuation.
const ENDINGS: [&str; 12] = [
    "password",
    "passwd",
    "pwd",
    "passkey",
    "passphrase",
    "passcode",
    "secret",
    "apikey",
    "authkey",
    "accesskey",
    "writekey",
    "authenticationkey",
];

/// Endings that readings have too, as in `pass=12` or `key=humidity`. Such a field is a credential
/// if its value is no number and has at least this many bytes.
const AMBIGUOUS_ENDINGS: [(&str, usize); 7] = [
    ("token", 6),
    ("pw", 6),
    ("psk", 6),
    ("auth", 8),
    ("authorization", 8),
    ("key", 16),
    ("appid", 16),
];

/// Minimum length of a masked token, in bytes. Only a registry that was written by hand has a
/// shorter token, which readings would contain by chance.
const TOKEN_BYTES_MIN: usize = 8;

/// Removes all secrets from the stored form of a reading.
pub(super) fn remove(content_type: ContentType, bytes: &mut Vec<u8>, token: &[u8]) {
    // A form in an encoding other than UTF-8 is raw.
    if matches!(content_type, ContentType::TEXT | ContentType::RAW)
        && let Some(form) = without_credentials(bytes)
    {
        *bytes = form;
    }
    mask(bytes, token);
}

/// Whether a field of a query or form is a credential.
pub(crate) fn is_credential(Field { name, value, .. }: &Field<'_>) -> bool {
    let ends_with = |ending: &str| {
        let letters = name.bytes().rev().filter(u8::is_ascii_alphanumeric);
        letters.map(|byte| byte.to_ascii_lowercase()).take(ending.len()).eq(ending.bytes().rev())
    };
    let is_secret = |bytes_min| value.len() >= bytes_min && value.parse::<f64>().is_err();
    // Not an ending, because of `bypass` and `compass`.
    let is_pass = name.eq_ignore_ascii_case("pass") && is_secret("false".len() + 1);
    is_pass
        || (!value.is_empty() && ENDINGS.into_iter().any(ends_with))
        || AMBIGUOUS_ENDINGS.into_iter().any(|(ending, min)| ends_with(ending) && is_secret(min))
}

/// Returns the position of `token` in upper or lower case.
pub(super) fn find_token(bytes: &[u8], token: &[u8]) -> Option<usize> {
    if token.len() < TOKEN_BYTES_MIN {
        return None;
    }
    let is_token = |window: &[u8]| window.iter().zip(token).all(|(a, b)| a.eq_ignore_ascii_case(b));
    bytes.windows(token.len()).position(is_token)
}

/// Masks `token` in a topic.
pub(crate) fn mask_text<'a>(text: &'a str, token: &[u8]) -> Cow<'a, str> {
    if find_token(text.as_bytes(), token).is_none() {
        return text.into();
    }
    let mut bytes = text.as_bytes().to_vec();
    mask(&mut bytes, token);
    String::from_utf8_lossy(&bytes).into_owned().into()
}

fn mask(mut bytes: &mut [u8], token: &[u8]) {
    while let Some(at) = find_token(bytes, token) {
        let (found, rest) = bytes.split_at_mut(at).1.split_at_mut(token.len());
        found.fill(b'x');
        bytes = rest;
    }
}

/// `None` unless `bytes` are a form with a credential.
fn without_credentials(bytes: &[u8]) -> Option<Vec<u8>> {
    if !bytes.contains(&b'=') {
        return None;
    }
    let is_query = bytes.contains(&b'&');
    let separators: &[u8] = if is_query { b"&\n" } else { b",; \t\r\n" };
    let is_separator = |byte: &u8| separators.contains(byte);
    let is_secret = |piece: &[u8]| {
        let piece = piece.split(is_separator).next().unwrap_or(piece).trim_ascii();
        form::fields(&String::from_utf8_lossy(piece)).any(|field| is_credential(&field))
    };
    // A field can begin after `?`, but does not end there: passwords contain that character.
    let pieces = bytes.split_inclusive(is_separator).flat_map(|part| {
        part.split_inclusive(|byte| *byte == b'?').take_while(|piece| !is_secret(piece))
    });
    let is_whole = pieces.clone().map(<[u8]>::len).sum::<usize>() == bytes.len();
    if is_whole || !is_form(&String::from_utf8_lossy(bytes), is_query) {
        return None;
    }
    let mut kept: Vec<u8> = pieces.flatten().copied().collect();
    kept.pop_if(|last| is_separator(last) || *last == b'?');
    Some(kept)
}

/// Firmware often omits percent-encoding, so any text counts that has no other format, if it has
/// `&` or begins with a field.
fn is_form(text: &str, is_query: bool) -> bool {
    let is_other = || {
        text.trim_start().starts_with(['{', '[', '<'])
            || text.trim_end_matches('\0').contains(|it: char| it < ' ' && !it.is_whitespace())
            || line_protocol::detect(text).is_some()
    };
    let first = text.trim_start().split([',', ';', ' ', '\t', '\n']).next().unwrap_or("");
    form::parse(text).is_some() || ((is_query || first.contains('=')) && !is_other())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const TOKEN: &str = "5f0c1d2e3a4b5c6d7e8f90a1b2c3d4e5f6a7b8c9";

    fn stored(payload: &[u8]) -> Vec<u8> {
        let mut bytes = payload.to_vec();
        remove(ContentType::RAW, &mut bytes, TOKEN.as_bytes());
        bytes
    }

    #[test]
    fn credentials_of_common_senders_are_removed() {
        for (sender, form, kept) in [
            ("Ecowitt", "PASSKEY=A1B2C3&tempinf=70.2", "tempinf=70.2"),
            ("ThingSpeak", "api_key=XK29&field1=7", "field1=7"),
            ("Emoncms", "node=1&json={p:100}&apikey=ab12", "node=1&json={p:100}"),
            ("WOW", "siteid=9&siteAuthenticationKey=123456&tempf=4", "siteid=9&tempf=4"),
            ("WSLink", "wsid=a&wspw=garden1&t1tem=3", "wsid=a&t1tem=3"),
            ("PVOutput", "key=0a1b2c3d4e5f6a7b8c9d&v2=410", "v2=410"),
            ("Domoticz", "username=dQ==&password=cA==&svalue=9", "username=dQ==&svalue=9"),
            ("Particle", "data=3&access_token=9f8e7d6c\r\n", "data=3"),
            ("PHP form", "user%5Bpassword%5D=a%26b&t=1", "t=1"),
            (
                "unencoded form",
                "air temp=3&Pwd=a b&at=2025-10-09 8:00",
                "air temp=3&at=2025-10-09 8:00",
            ),
            ("GSM logger", "id=4;pass=garden1;level=2.5", "id=4;level=2.5"),
            ("question mark", "/up?pwd=who?me&t=1", "/up?t=1"),
            ("Base64", "id=4;password=cA==;t=1", "id=4;t=1"),
            ("empty field", "pwd=a,t=,at=2025-10-09 8:00", "t=,at=2025-10-09 8:00"),
        ] {
            assert_eq!(String::from_utf8(stored(form.as_bytes())).unwrap(), kept, "{sender}");
        }
        assert_eq!(stored(b"u=\xb0C&PASSWORD=x&t=1"), b"u=\xb0C&t=1");
    }

    #[test]
    fn readings_that_resemble_credentials_stay() {
        for payload in [
            "pass=1200000&fail=3",
            "key=temperature&value=21",
            "bypass=closed&compass=northwest&pw=1500.25",
            "login failed, password=wrong for user 3",
            "web,url=/a?b&secret\\=1 ms=4",
            "\u{1}&pwd=\u{2}",
        ] {
            assert_eq!(stored(payload.as_bytes()), payload.as_bytes(), "{payload}");
        }
    }

    proptest! {
        #[test]
        fn only_the_token_is_masked_wherever_it_is(
            parts in prop::collection::vec("[^=]{0,12}", 1..5),
            is_upper: bool,
        ) {
            let sent = parts.join(&if is_upper { TOKEN.to_uppercase() } else { TOKEN.into() });
            let masked = parts.join(&"x".repeat(TOKEN.len()));
            prop_assert_eq!(stored(sent.as_bytes()), masked.as_bytes());
            prop_assert_eq!(mask_text(&sent, TOKEN.as_bytes()), masked);
        }

        #[test]
        fn a_form_loses_its_credential_and_nothing_else(
            mut fields in prop::collection::vec("[a-z]{1,6}[0-9]=[a-z0-9.%+,]{0,8}", 1..6),
            secret in "(PASSWORD|passKey|X-Api-Key|client_secret)=[a-z0-9%=;]{1,12}",
            at: prop::sample::Index,
        ) {
            let kept = fields.join("&");
            fields.insert(at.index(fields.len() + 1), secret);
            prop_assert_eq!(stored(fields.join("&").as_bytes()), kept.as_bytes());
        }
    }
}
