//! Addresses of peers: `weft:ADDRESS`, or `weft:ADDRESS@HOST:PORT` with up to 8 endpoints.
//!
//! An endpoint is only a hint. The handshake authenticates the account, wherever it answers.

use std::net::{IpAddr, SocketAddr};

use tokio::net::lookup_host;
use weft_api::{NodeClient, TimeQuery};
use weft_core::address::{Address, NetworkKind};
use weft_sdk::{Error, addresses, devices::names};

use crate::failure::{Exit, Failure};

/// The UDP port of an endpoint without a port.
pub(crate) const PORT: u16 = 4814;
/// Maximum number of sockets that are tried; further ones are ignored.
pub(crate) const SOCKETS_MAX: usize = 8;
/// The stream to which a device posts its endpoints.
const CONTACT_STREAM: &str = "contact";

/// Splits a `weft:` address into the account and the endpoints. The scheme may be missing, and the
/// account may be a label or a device name.
pub(crate) fn parse(text: &str, kind: NetworkKind) -> Result<(Address, Option<&str>), Failure> {
    let rest = text.split_once(':').filter(|(scheme, _)| scheme.eq_ignore_ascii_case("weft"));
    let rest = rest.map_or(text, |(_, rest)| rest.trim_start_matches("//"));
    let (account, endpoints) = rest.split_once('@').map_or((rest, None), |(a, b)| (a, Some(b)));
    let address = addresses::parse(&names::resolve_offline(account)?, kind, |error| {
        Error::usage(format!("{account:?} is no label or address: {error}"))
            .next("write weft:ADDRESS@HOST:PORT, as `weft peer listen` prints it")
    })?;
    Ok((address, endpoints))
}

/// The sockets of `endpoints`, which commas or white space separate. Fails if none resolves.
pub(crate) async fn resolve(endpoints: &str) -> Result<Vec<SocketAddr>, Failure> {
    let each = endpoints.split(|c: char| c == ',' || c.is_whitespace());
    let mut sockets = Vec::new();
    let mut cause = "no host".to_owned();
    for endpoint in each.filter(|endpoint| !endpoint.is_empty()).take(SOCKETS_MAX) {
        let endpoint = match endpoint.trim_matches(['[', ']']).parse::<IpAddr>() {
            Ok(ip) => SocketAddr::new(ip, PORT).to_string(),
            Err(_) if endpoint.contains(':') => endpoint.to_owned(),
            Err(_) => format!("{endpoint}:{PORT}"),
        };
        match lookup_host(endpoint).await {
            Ok(found) => sockets.extend(found),
            Err(error) => cause = error.to_string(),
        }
    }
    if sockets.is_empty() {
        let cause = format!("cannot resolve {endpoints:?}: {cause}");
        return Err(Failure::usage(cause).next("write HOST:PORT, such as 192.0.2.7:4814"));
    }
    sockets.truncate(SOCKETS_MAX);
    Ok(sockets)
}

/// The sockets in the newest reading of `address` in the stream `contact`.
pub(crate) async fn contact(node: &NodeClient, address: &str) -> Result<Vec<SocketAddr>, Failure> {
    let issuer = Some(address.to_owned());
    let mut query = TimeQuery { issuer, descending: true, limit: Some(1), ..TimeQuery::default() };
    let text = loop {
        let page = node.readings_by_time(CONTACT_STREAM, &query).await.map_err(|error| {
            Failure::from(error)
                .during("cannot read the endpoint of the peer")
                .next("name the endpoint, as in weft:ADDRESS@HOST:PORT")
        })?;
        match page.readings.into_iter().next() {
            None if page.more => query.after = Some(page.next),
            reading => break reading.and_then(|reading| reading.decoded.text),
        }
    };
    let text = text.ok_or_else(|| {
        Failure::new(Exit::NotFound, format!("the node stores no endpoint of {address}"))
            .next("write weft:ADDRESS@HOST:PORT, or run `weft post contact --data HOST:PORT` there")
    })?;
    resolve(text.split_once('@').map_or(text.as_str(), |(_, endpoints)| endpoints)).await
}
