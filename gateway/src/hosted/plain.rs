//! Plain ports at a site: the addresses from which a token counts without TLS.
//!
//! A separate gateway has no such rule, because its plain ports serve only loopback until its
//! operator names another address.

use std::{convert::Infallible, net::IpAddr, sync::Arc};

use axum::{extract::FromRequestParts, http::request::Parts};
use serde::{Deserialize, Serialize};
use weft_registry::{DeviceName, TokenHash};
use weft_tls::Accepted;

/// The rule of a site for its ports without TLS. An IPv6 address can stand for its /64.
pub trait PlainPorts: Send + Sync {
    /// Whether they take each kind of token from this address.
    fn takes_tokens(&self, from: IpAddr) -> bool;

    /// Whether they take device tokens from this address.
    fn takes_device_tokens(&self, from: IpAddr) -> bool;

    /// Whether a valid token counts from anywhere, because its device is older than the rule.
    /// `None` stands for the temporary token of a gateway login.
    fn is_exempt(&self, device: &DeviceName, token: Option<&TokenHash>) -> bool;
}

/// The rule of the host. The default refuses nothing.
#[derive(Clone, Default)]
pub(crate) struct PlainRule(pub(crate) Option<Arc<dyn PlainPorts>>);

/// How a token has arrived.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Transport {
    /// Over TLS, or from within this process.
    Protected,
    /// In plain text, from this address.
    Plain(IpAddr),
}

/// A device token that has arrived in plain text from outside.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Exposure {
    pub(crate) address: IpAddr,
    pub(crate) token: TokenHash,
}

impl PlainRule {
    pub(crate) fn takes_tokens(&self, transport: Transport) -> bool {
        match (&self.0, transport) {
            (Some(ports), Transport::Plain(from)) => ports.takes_tokens(from),
            _ => true,
        }
    }

    pub(crate) fn takes_device_tokens(&self, from: IpAddr) -> bool {
        self.0.as_ref().is_none_or(|ports| ports.takes_device_tokens(from))
    }

    pub(crate) fn is_exempt(&self, device: &DeviceName, token: Option<&TokenHash>) -> bool {
        self.0.as_ref().is_some_and(|ports| ports.is_exempt(device, token))
    }
}

impl Transport {
    pub(crate) const fn of(accepted: &Accepted) -> Self {
        if accepted.has_tls { Self::Protected } else { Self::Plain(accepted.client.address()) }
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Transport {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(parts.extensions.get::<Accepted>().map_or(Self::Protected, Self::of))
    }
}
