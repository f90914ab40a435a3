//! Shares: the gateway and the Grant for a private device of another machine.
//!
//! `shares.toml` beside the default key keeps the last share of each device name. A share is no
//! secret: its Grant works only with the key of the receiver.

use std::{collections::BTreeMap, fmt, str::FromStr};

use serde::{Deserialize, Serialize};
use weft_api::FixedPeer;
use weft_text::{files::SettingsFile, ids::ShortId};

use crate::Error;

const FILE: SettingsFile =
    SettingsFile { name: "shares", remedy: "remove the file, and pass the share again" };

/// Content of `shares.toml`, by device name.
type SavedShares = BTreeMap<String, SavedShare>;

/// The way to a private stream, written `[GRANT@]ID@HOST:PORT`. It is no secret.
#[derive(Clone, Debug)]
pub struct Share {
    /// `None` for the owner.
    #[doc(hidden)]
    pub grant: Option<ShortId>,
    #[doc(hidden)]
    pub gateway: FixedPeer,
}

/// The device of a partner, and the endpoint of its gateway.
#[derive(Clone, Debug)]
pub struct SharedPlace {
    /// Address of the device.
    pub device: String,
    pub gateway: FixedPeer,
    /// The name of the owner, if its site does not answer.
    pub away: Option<String>,
}

impl From<SharedPlace> for SavedShare {
    fn from(SharedPlace { device, gateway, .. }: SharedPlace) -> Self {
        Self { device, grant: None, gateway }
    }
}

/// An entry of `shares.toml`.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct SavedShare {
    /// Address of the device.
    pub(super) device: String,
    /// Id of the Grant. A reader also finds a later Grant to its account.
    pub(super) grant: Option<String>,
    pub(super) gateway: FixedPeer,
}

impl FromStr for Share {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (grant, gateway) = match text.split_once('@') {
            Some((grant, gateway)) if gateway.contains('@') => (Some(grant.parse()?), gateway),
            _ => (None, text),
        };
        let expected = |_| "expected GRANT@ID@HOST:PORT, as `weft grant create` prints it";
        Ok(Self { grant, gateway: gateway.parse().map_err(expected)? })
    }
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.grant.iter().try_for_each(|grant| write!(f, "{grant}@"))?;
        self.gateway.fmt(f)
    }
}

impl SavedShare {
    pub(super) fn find(name: &str) -> Result<Option<Self>, Error> {
        Ok(FILE.load::<SavedShares>()?.remove(name))
    }

    pub(super) fn save(self, name: &str) -> Result<(), Error> {
        FILE.update(|shares: &mut SavedShares| {
            shares.insert(name.to_owned(), self);
            Ok(())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sample_of_version_1_is_read() {
        let text = include_str!("../../../../testing/compat/files/shares.toml");
        let shares: SavedShares = toml::from_str(text).unwrap();
        let SavedShare { device, grant, gateway } = &shares["van-4"];
        assert!(
            device.starts_with("tweft16q2wn") && grant.as_ref().unwrap().starts_with("6c338290")
        );
        assert_eq!((gateway.host.as_str(), gateway.port), ("127.0.0.1", 4884));
    }
}
