//! JSON types of the routes `/site/v1/device-lists`, which add many devices at once.
//!
//! Invariant: the caller chooses each token. So a lost answer loses no secret, and a repeat finds
//! the devices that it has added.

use serde::{Deserialize, Serialize};
use weft_registry::{DeviceName, InputSettings, Quota, Token};

/// Maximum devices of one request.
pub const DEVICES_MAX: usize = 500;

/// Request of an addition and of a check: new devices, and the settings that all of them get.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct DeviceList {
    pub devices: Vec<ListItem>,
    pub public: bool,
    pub batch: bool,
    pub quota: Quota,
    pub input: InputSettings,
    /// The unclaimed devices of other requests, for which limits and balance must suffice too.
    pub further: usize,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ListItem {
    pub name: DeviceName,
    pub token: Token,
    #[serde(default)]
    pub shown_name: Option<String>,
}

/// Answer of `POST /device-lists/checks`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ListCheck {
    /// The devices that the site lacks. It has the others with their tokens, or cannot add them.
    pub new: usize,
    /// The new devices without a claim, for [`DeviceList::further`].
    pub unclaimed: usize,
    pub problems: Vec<ItemProblem>,
    /// The amount that the new and the further devices would lock, in base units.
    pub bonds: String,
    /// The reason why the site cannot take that many devices from this login.
    pub limit: Option<String>,
}

/// The reason why a device cannot be added, with the next step.
#[derive(Debug, Serialize, Deserialize)]
pub struct ItemProblem {
    pub name: DeviceName,
    pub cause: String,
}

/// Answer of `POST /device-lists`.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ListProgress {
    /// The site has so many of the first devices now. The caller sends the others again.
    pub done: usize,
    /// The devices that this request has added.
    pub added: usize,
    /// The rights that leave one of them out, for people.
    pub withheld: Vec<String>,
}
