//! Authentication of HTTP requests: the token is in a header or in the URL.
//!
//! Invariant: a web page cannot post a reading without knowing the token. Browsers add Basic
//! credentials to the requests of any page once a user has entered them. Therefore the gateway
//! never requests them: the challenge names only Bearer, and GET ignores the header.

use axum::http::{
    HeaderMap,
    header::{AUTHORIZATION, ORIGIN, REFERER},
};
use data_encoding::BASE64;
use weft_formats::form;

use crate::ingest::secrets::is_credential;

/// Returns the token of the device `name` from the header: `Bearer TOKEN`, or Basic with the device
/// as user and the token as password, as in MQTT. Empty if there is none.
pub(super) fn header_token(headers: &HeaderMap, name: &str) -> String {
    match authorization(headers) {
        Some(Authorization::Token(token)) => token.to_owned(),
        Some(Authorization::Basic(pair)) => {
            // A device name can contain colons.
            let token = pair.strip_prefix(name).and_then(|rest| rest.strip_prefix(':'));
            token.unwrap_or_default().to_owned()
        }
        None => String::new(),
    }
}

/// Credentials of the `Authorization` header.
pub(super) enum Authorization<'a> {
    /// The scheme `Bearer`, or `Token` of InfluxDB.
    Token(&'a str),
    /// `USER:PASSWORD`.
    Basic(String),
}

pub(super) fn authorization(headers: &HeaderMap) -> Option<Authorization<'_>> {
    let (scheme, credentials) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    let is = |name| scheme.eq_ignore_ascii_case(name);
    let credentials = credentials.trim();
    if is("bearer") || is("token") {
        return Some(Authorization::Token(credentials));
    }
    let bytes = BASE64.decode(credentials.as_bytes()).ok().filter(|_| is("basic"))?;
    String::from_utf8(bytes).ok().map(Authorization::Basic)
}

/// Splits a query into its token and the fields that are no credentials. Without `token=`, the
/// longest credential is the token, because many senders have only a field for a password.
///
/// Some firmware separates its values with a second question mark.
pub(super) fn split_query(query: &str) -> (String, String) {
    let fields = query.split('?').flat_map(form::fields);
    let (secret, rest): (Vec<_>, Vec<_>) =
        fields.partition(|field| field.name == "token" || is_credential(field));
    let token = secret.iter().max_by_key(|field| (field.name == "token", field.value.len()));
    let token = token.and_then(|field| field.raw.split_once('=')).unwrap_or_default().1;
    (token.to_owned(), Vec::from_iter(rest.iter().map(|field| field.raw)).join("&"))
}

/// Whether [`split_query`] removes a credential other than `token`.
pub(super) fn has_other_credential(query: &str, token: &[u8]) -> bool {
    let mut fields = query.split('?').flat_map(form::fields);
    fields.any(|field| is_credential(&field) && !field.raw.as_bytes().ends_with(token))
}

/// Whether a web page sent the request.
pub(super) fn is_from_page(headers: &HeaderMap) -> bool {
    let site = headers.get("sec-fetch-site").is_some_and(|site| site != "none");
    let is_ahead = ["purpose", "sec-purpose"].iter().any(|name| headers.contains_key(*name));
    site || is_ahead || headers.contains_key(ORIGIN) || headers.contains_key(REFERER)
}

#[cfg(test)]
mod tests {
    use axum::http::{HeaderName, HeaderValue};

    use super::*;

    fn headers(name: &'static str, value: &str) -> HeaderMap {
        let value = HeaderValue::from_str(value).unwrap();
        HeaderMap::from_iter([(HeaderName::from_static(name), value)])
    }

    #[test]
    fn headers_contain_the_token_of_their_device() {
        let token = |header: &str| header_token(&headers("authorization", header), "pump-7");
        assert_eq!(token("Bearer abc"), "abc");
        assert_eq!(token("bearer  abc "), "abc");
        // "pump-7:a:c", "pump-8:a:c" and "pump-7".
        assert_eq!(token("Basic cHVtcC03OmE6Yw=="), "a:c");
        let basic = headers("authorization", "Basic cHVtcC03OmE6Yw==");
        assert_eq!(header_token(&basic, "pump-7:a"), "c");
        for none in ["Basic cHVtcC04OmE6Yw==", "Basic cHVtcC03", "Basic ?", "Digest abc", "abc"] {
            assert_eq!(token(none), "", "{none}");
        }
    }

    #[test]
    fn a_query_consists_of_token_and_payload() {
        for (query, token, payload) in [
            ("token=abc&temp=19.5&hum=44", "abc", "temp=19.5&hum=44"),
            ("temp=19.5&token=abc", "abc", "temp=19.5"),
            ("token=abc?temp=19.5&id=ht%201", "abc", "temp=19.5&id=ht%201"),
            ("ID=7&PASSWORD=abc&tempf=4", "abc", "ID=7&tempf=4"),
            ("token=abc&PASSKEY=other&tempf=4", "abc", "tempf=4"),
            ("on", "", "on"),
            ("", "", ""),
        ] {
            assert_eq!(split_query(query), (token.to_owned(), payload.to_owned()), "{query}");
        }
    }

    #[test]
    fn requests_of_web_pages_are_detected() {
        assert!(!is_from_page(&headers("user-agent", "Shelly")));
        assert!(!is_from_page(&headers("sec-fetch-site", "none")), "typed by a user");
        for (name, value) in [
            ("sec-fetch-site", "cross-site"),
            ("origin", "https://example.org"),
            ("referer", "https://example.org/"),
            ("sec-purpose", "prefetch"),
        ] {
            assert!(is_from_page(&headers(name, value)), "{name}");
        }
    }
}
