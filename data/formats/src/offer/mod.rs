//! Description of an offer: the seller's text, and a profile of the data for programs.
//!
//! ```text
//! description   text, and optionally the byte 0x1E with the profile as a JSON object
//! ```
//!
//! Invariant: the ledger checks no part of a description. All of it is a claim of the seller.

mod observer;
mod place;

use serde::{Deserialize, Serialize};
use weft_core::{address::Address, market::terms::DESCRIPTION_BYTES_MAX};

pub use self::{
    observer::ProfileObserver,
    place::{Area, Place},
};

/// The record separator, which also begins a JSON text in RFC 7464.
const SEPARATOR: char = '\u{1e}';

/// Claims of a seller about the data of an offer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema), schema(as = OfferProfile))]
#[serde(default)]
#[non_exhaustive]
pub struct Profile {
    /// The numbers in the readings.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub fields: Vec<ProfileField>,
    /// Usual time between two readings, in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interval_ms: Option<u64>,
    /// Time of the oldest reading for sale at the last update, in ms since the Unix epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<u64>,
    /// Place of the sensor.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub place: Option<Place>,
    /// Licence of the readings, such as `CC-BY-4.0`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub licence: Option<String>,
    /// Address at which the seller takes payments over HTTP. The default is `http://` with an
    /// address of the offer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// The sensor that signs the readings itself. Buyers verify its signatures.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sensor: Option<Sensor>,
}

/// A sensor that signs the readings of an offer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema), schema(as = OfferSensor))]
#[non_exhaustive]
pub struct Sensor {
    /// Address of its key.
    pub address: String,
    /// Whether the sale also has readings that this sensor has not signed. Otherwise a buyer stops
    /// at the first such reading.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
}

/// A number in the readings of an offer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct ProfileField {
    /// Name of the field.
    pub name: String,
    /// Unit, if the readings state one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unit: Option<String>,
}

/// Splits a description into its text and its profile. A profile that is invalid stays text.
pub fn split(description: &str) -> (&str, Option<Profile>) {
    let parts = description.rsplit_once(SEPARATOR).and_then(|(text, json)| {
        let profile: Profile = serde_json::from_str(json).ok().filter(|_| json.starts_with('{'))?;
        let is_valid = profile.url.as_deref().is_none_or(is_http_url)
            && profile.sensor.as_ref().is_none_or(|sensor| sensor.account().is_some());
        is_valid.then_some((text, Some(profile)))
    });
    parts.unwrap_or((description, None))
}

/// The description with `text` and `profile`.
pub fn join(text: &str, profile: &Profile) -> String {
    if *profile == Profile::default() {
        return text.to_owned();
    }
    let json = serde_json::to_string(profile).expect("texts and finite numbers are JSON");
    format!("{text}{SEPARATOR}{json}")
}

/// Whether `text` is the start of a URL of HTTP, without credentials, query or fragment.
pub fn is_http_url(text: &str) -> bool {
    let rest = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"));
    let is_plain = |letter: char| letter.is_ascii_graphic() && !"?#@\\".contains(letter);
    rest.is_some_and(|rest| {
        !rest.is_empty() && !rest.starts_with('/') && rest.chars().all(is_plain)
    })
}

impl Sensor {
    /// Names the sensor with this address.
    pub const fn new(address: String, partial: bool) -> Self {
        Self { address, partial }
    }

    /// `None` if the text is no address.
    pub fn account(&self) -> Option<Address> {
        crate::signed::parse_address(&self.address)
    }
}

impl Profile {
    /// This profile with sensor, fields, interval and start of `observed`, as far as they fit into
    /// a description beside `text`. The sensor is the last to go.
    #[must_use]
    pub fn with_observed(&self, observed: &Self, text: &str) -> Self {
        let Self { interval_ms, since, .. } = *observed;
        let mut all = Self { fields: observed.fields.clone(), interval_ms, since, ..self.clone() };
        all.sensor.clone_from(&observed.sensor);
        while join(text, &all).len() > DESCRIPTION_BYTES_MAX {
            if all.fields.pop().is_none() {
                let short = Self { interval_ms: None, since: None, ..all };
                let fits = join(text, &short).len() <= DESCRIPTION_BYTES_MAX;
                return if fits { short } else { Self { sensor: None, ..short } };
            }
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn each_description_fits_and_splits_into_its_parts(
            text in "[a-z\u{1e}{}\"é ]{0,400}",
            names in prop::collection::vec("\\PC{1,30}", 0..30),
        ) {
            let fields = names.into_iter().map(|name| ProfileField { name, unit: None }).collect();
            let observed = Profile { fields, since: Some(7), ..Profile::default() };
            let given = Profile { place: "52.5,-13.4".parse().ok(), ..Profile::default() };
            let profile = given.with_observed(&observed, &text);
            let description = join(&text, &profile);
            prop_assert!(description.len() <= DESCRIPTION_BYTES_MAX);
            prop_assert_eq!(split(&description), (text.as_str(), Some(profile)));
        }
    }

    #[test]
    fn an_invalid_profile_stays_text() {
        let invalid = [r#"{"url":"javascript:x"}"#, r#"{"place":{"lat":91,"lon":0}}"#, "[]", "{"];
        for description in invalid.map(|json| format!("a{SEPARATOR}{json}")) {
            assert_eq!(split(&description), (description.as_str(), None));
        }
    }
}
