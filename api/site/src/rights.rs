//! JSON types of the routes `/site/v1/devices/{name}/rights`.

use serde::{Deserialize, Serialize};
use weft_api::content::foreign;

/// Answer of both routes, and request of `POST`, which extends each listed right to the device.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DeviceRights {
    /// The time at which the name got this device, in ms; 0 if that was before the site kept it.
    pub added: u64,
    /// The rights and rules whose names or patterns reach the device.
    pub rights: Vec<ListedRight>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ListedRight {
    pub kind: RightKind,
    /// The pattern of a sale, the stream of an offer, or else an id or a name.
    pub name: String,
    /// The right for people, such as `the reader token grafana`.
    #[serde(default)]
    pub text: String,
    /// Whether the right leaves the device out, because the device is newer.
    #[serde(default)]
    pub withheld: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum RightKind {
    Sale,
    /// An offer of the owner that another program than the site serves.
    Offer,
    Token,
    /// The query tokens of one login for the device, or those for all devices.
    Query,
    Grant,
    /// An agreement to which the gateway reports readings.
    Agreement,
    Alarm,
    /// The time after which the gateway deletes readings.
    Retention,
}

impl DeviceRights {
    /// Keeps the rights that leave the device out.
    #[must_use]
    pub fn withheld(mut self) -> Self {
        self.rights.retain(|right| right.withheld);
        self
    }

    /// The rights that open the device to others.
    pub fn in_force(&self) -> impl Iterator<Item = &ListedRight> {
        let is_rule = |kind| matches!(kind, RightKind::Alarm | RightKind::Retention);
        self.rights.iter().filter(move |right| !right.withheld && !is_rule(right.kind))
    }

    /// The notes that tell who else gets the readings of `device`, and which rights leave it out.
    pub fn notes(&self, device: &str) -> Vec<String> {
        let of_kind = |kind| self.rights.iter().filter(move |right| right.kind == kind);
        let mut notes = Vec::new();
        if let Some(rights) = join(self.in_force()) {
            notes.push(format!("note: {device} is open to {rights}"));
        }
        if let Some(rules) = join(of_kind(RightKind::Alarm)) {
            notes.push(format!(
                "note: {device} is watched by {rules}, whose receivers get its values"
            ));
        }
        if let Some(retention) = join(of_kind(RightKind::Retention)) {
            notes.push(format!("note: {device} has {retention}; see `weft device retention`"));
        }
        if let Some(rights) = join(self.rights.iter().filter(|right| right.withheld)) {
            notes.push(format!(
                "note: {device} is left out of {rights}; the owner can change that with \
                 `weft device rights {device} --inherit`"
            ));
        }
        notes
    }
}

/// `None` for an empty list.
fn join<'a>(rights: impl Iterator<Item = &'a ListedRight>) -> Option<String> {
    let texts = Vec::from_iter(rights.map(|right| foreign::line(&right.text)));
    (!texts.is_empty()).then(|| texts.join(", and "))
}
