//! JSON types of the routes `/site/v1/device-lists`, which add many devices at once.
//!
//! Invariant: the caller chooses each token. So a lost answer loses no secret, and a repeat finds
//! the devices that it has added.

use serde::{Deserialize, Serialize};

use crate::{DeviceName, InputSettings, Quota, Token};

/// Maximum devices of one request.
pub const DEVICES_MAX: usize = 500;

/// Request of an addition and of a check: new devices, and the settings that all of them get.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct DeviceList {
    /// The devices, in the order of their addition.
    pub devices: Vec<ListItem>,
    /// Whether anybody can read their readings.
    pub public: bool,
    /// Whether their readings are batched.
    pub batch: bool,
    /// The daily quota of each one.
    pub quota: Quota,
    /// How the gateway reads their messages.
    pub input: InputSettings,
    /// The unclaimed devices of other requests, for which limits and balance must suffice too.
    pub further: usize,
}

/// A device of a list.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ListItem {
    /// The name of the device.
    pub name: DeviceName,
    /// The token that the caller has chosen.
    pub token: Token,
    /// The name that the console shows.
    #[serde(default)]
    pub shown_name: Option<String>,
}

/// Answer of `POST /device-lists/checks`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ListCheck {
    /// The devices that the site lacks. It has the others with their tokens, or cannot add them.
    pub new: usize,
    /// The new devices without a claim, for [`DeviceList::further`].
    pub unclaimed: usize,
    /// The devices that the site cannot add.
    pub problems: Vec<ItemProblem>,
    /// The amount that the new and the further devices would lock, in base units.
    pub bonds: String,
    /// The reason why the site cannot take that many devices from this login.
    pub limit: Option<String>,
}

/// The reason why a device cannot be added, with the next step.
#[derive(Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ItemProblem {
    /// The name of the device.
    pub name: DeviceName,
    /// The cause and the next step.
    pub cause: String,
}

/// Answer of `POST /device-lists`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ListProgress {
    /// The site has so many of the first devices now. The caller sends the others again.
    pub done: usize,
    /// The devices that this request has added.
    pub added: usize,
    /// The rights that leave one of them out, for people.
    pub withheld: Vec<String>,
}
