//! Parsers of arguments that several commands share.

use std::env;

use tokio::net::lookup_host;
use weft_core::message::PeerAddress;
use weft_node::{Setting, config::FixedPeer};

use crate::failure::{Exit, Failure};

/// Parses an amount. Refuses separators: a comma or a point has another meaning in other countries.
pub(crate) fn parse_amount(text: &str) -> Result<u64, String> {
    let digits = text.bytes().all(|byte| byte.is_ascii_digit());
    let amount = text.parse().ok().filter(|amount| digits && *amount > 0);
    amount.ok_or_else(|| "expected a whole number of base units above 0, such as 1500".into())
}

pub(crate) fn parse_setting(text: &str) -> Result<Setting, String> {
    let (key, value) = text.split_once('=').ok_or("expected SECTION.KEY=VALUE")?;
    Ok(Setting::new(key.trim(), value.trim()))
}

/// Environment variables with valid UTF-8; settings never have other values.
pub(crate) fn environment() -> Vec<(String, String)> {
    let text = |(name, value): (std::ffi::OsString, std::ffi::OsString)| {
        Some((name.into_string().ok()?, value.into_string().ok()?))
    };
    env::vars_os().filter_map(text).collect()
}

/// Looks up the address of the endpoint in `--gateway`.
pub(crate) async fn resolve_endpoint(peer: &FixedPeer) -> Result<PeerAddress, Failure> {
    let found = lookup_host(format!("{}:{}", peer.host, peer.port)).await;
    // The socket of a reader has an IPv4 address.
    let address =
        found.into_iter().flatten().find(|address| address.is_ipv4()).ok_or_else(|| {
            Failure::new(Exit::Unreachable, format!("found no IPv4 address of {}", peer.host))
                .next("check the host in --gateway")
        })?;
    Ok(PeerAddress { id: peer.id, address })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_whole_amounts_without_separators() {
        assert_eq!(parse_amount("1500"), Ok(1_500));
        for text in
            ["", "0", "-5", "+5", "1,5", "1.5", "1e3", "1 000", "1_000", "99999999999999999999"]
        {
            let refused = parse_amount(text).unwrap_err();
            assert!(refused.contains("whole number of base units"), "{text}: {refused}");
        }
    }
}
