//! Private devices: the file `private.toml` beside the registry, with the endpoint for readers.
//!
//! Invariant: the registry has the hash of `private:TOKEN` for a private device. So a gateway that
//! lacks this file, or is of an older version, refuses that token instead of publishing the
//! readings.

use std::{
    collections::BTreeSet,
    fmt,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
};

use aws_lc_rs::rand;
use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use serde::{Deserialize, Serialize};
use weft_core::message::PeerAddress;
use weft_readings::{EndpointError, SellerEndpoint};

use crate::{DeviceName, RegistryError, Token, TokenHash, registry::load_secret};

/// Text before the token of a private device.
pub const TOKEN_PREFIX: &[u8] = b"private:";

/// Content of `private.toml`. The file contains a secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PrivateDevices {
    /// UDP address on which the gateway serves readers.
    pub listen: SocketAddr,
    /// Seed of the key of that endpoint.
    pub seed: EndpointSeed,
    /// Names of the private devices.
    pub devices: BTreeSet<DeviceName>,
}

/// Seed of the key by which readers recognise the gateway.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct EndpointSeed(pub [u8; 32]);

impl PrivateDevices {
    /// The default of [`Self::listen`].
    pub const LISTEN: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 4884);

    /// Creates settings without devices, with a new key and the address `127.0.0.1:4884`. `None` if
    /// the system has no random source.
    pub fn generate() -> Option<Self> {
        let mut seed = [0; 32];
        rand::fill(&mut seed).ok()?;
        Some(Self { listen: Self::LISTEN, seed: EndpointSeed(seed), devices: BTreeSet::new() })
    }

    /// Returns the path of the file beside `registry`.
    pub fn path(registry: &Path) -> PathBuf {
        registry.with_file_name("private.toml")
    }

    /// Reads the file beside `registry`; `None` if the file never existed.
    pub fn load(registry: &Path) -> Result<Option<Self>, RegistryError> {
        load_secret(registry, Self::path(registry))
    }

    /// Returns the node id and the address of the endpoint for readers.
    pub fn endpoint(&self) -> Result<PeerAddress, EndpointError> {
        Ok(PeerAddress { id: SellerEndpoint::id_of(self.seed.0)?, address: self.listen })
    }

    /// Returns the hash that the registry has for the token of a private device.
    pub fn token_hash(token: &Token) -> TokenHash {
        TokenHash::of(&[TOKEN_PREFIX, token.as_str().as_bytes()].concat())
    }
}

impl TryFrom<String> for EndpointSeed {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        let bytes = HEXLOWER_PERMISSIVE.decode(text.as_bytes()).unwrap_or_default();
        bytes.try_into().map(Self).map_err(|_| "invalid seed: expected 64 hexadecimal digits")
    }
}

impl From<EndpointSeed> for String {
    fn from(seed: EndpointSeed) -> Self {
        HEXLOWER.encode(&seed.0)
    }
}

impl fmt::Debug for EndpointSeed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("EndpointSeed(..)")
    }
}
