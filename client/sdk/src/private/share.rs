//! Saved shares: the gateway and the Grant for a private device of another machine.
//!
//! `shares.toml` beside the default key keeps the last share of each device name. A share is no
//! secret: its Grant works only with the key of the receiver.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use weft_api::FixedPeer;
use weft_text::files::SettingsFile;

use crate::Error;

const FILE: SettingsFile =
    SettingsFile { name: "shares", remedy: "remove the file, and pass the share again" };

/// Content of `shares.toml`, by device name.
type SavedShares = BTreeMap<String, SavedShare>;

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
