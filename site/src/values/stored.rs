//! Stored values: the content of `values.toml`.
//!
//! Invariants: no two descriptions have the same selector. One that names a device holds only for
//! the device that had the name when it was stored.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use weft_sdk::Error;

use super::api::{Description, DescriptionPatch};
use crate::state_file::State;

/// Maximum number of descriptions, and their size as JSON in bytes. All fit into one message to a
/// partner.
pub(super) const DESCRIPTIONS_MAX: usize = 4_000;
const BYTES_MAX: usize = 1 << 20;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct StoredValues {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) time_zone: Option<String>,
    descriptions: Vec<StoredDescription>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct StoredDescription {
    /// The identity of the device that the stream names.
    device: String,
    value: Description,
}

impl State for StoredValues {}

impl StoredValues {
    /// `identify` gives the identity of the device that a stream names now.
    pub(super) fn in_force(&self, identify: impl Fn(&str) -> String) -> Vec<Description> {
        let current = self.descriptions.iter().filter(|it| it.device == identify(&it.value.stream));
        current.map(|stored| stored.value.clone()).collect()
    }

    /// Returns the result of each patch. A description without properties is removed.
    pub(super) fn apply(
        &mut self,
        patches: Vec<DescriptionPatch>,
        identify: impl Fn(&str) -> String,
    ) -> Result<Vec<Description>, Error> {
        self.descriptions.retain(|stored| stored.device == identify(&stored.value.stream));
        let mut results = Vec::new();
        for patch in patches {
            let given = patched(&Description::default(), patch.clone())?;
            let place = self.descriptions.iter().position(|it| it.value.has_selector_of(&given));
            let value = match place {
                Some(place) => patched(&self.descriptions.remove(place).value, patch)?,
                None => given,
            };
            value.check()?;
            if value != value.selector() {
                let device = identify(&value.stream);
                self.descriptions.push(StoredDescription { device, value: value.clone() });
            }
            results.push(value);
        }
        self.descriptions.sort_by_cached_key(|StoredDescription { value, .. }| {
            (value.stream.clone(), value.tags.clone(), value.field.clone())
        });
        let bytes = serde_json::to_vec(&self.descriptions).map_err(Error::failed)?.len();
        if self.descriptions.len() > DESCRIPTIONS_MAX || bytes > BYTES_MAX {
            let cause = format!("a site has at most {DESCRIPTIONS_MAX} descriptions, in 1 MiB");
            return Err(Error::usage(cause).next("describe equal values with one pattern"));
        }
        Ok(results)
    }
}

fn patched(description: &Description, patch: DescriptionPatch) -> Result<Description, Error> {
    let stored = serde_json::to_value(description).map_err(Error::failed)?;
    let mut members: DescriptionPatch = serde_json::from_value(stored).map_err(Error::failed)?;
    members.extend(patch);
    members.retain(|_, value| !value.is_null());
    serde_json::from_value(Value::Object(members))
        .map_err(|error| Error::usage(format!("invalid description: {error}")))
}
