//! Units of a source: compares the unit in which an agreement counts with the one at the site.
//!
//! Invariant: proposals, acceptances, alerts and the site's descriptions use this one rule.

use serde::{Deserialize, Serialize};
use weft_api::{content::unit, derived::Field};
use weft_core::{address::Address, agreement::Spec};

use super::{
    rules::{clean, template_of},
    sensors::is_same_unit,
    source::DefinedSource,
};
use crate::{Error, ErrorKind, Settings, devices::Ledger, site::finder};

/// An entry of `GET /site/v1/units`: the unit that a site has for one series.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct SensorUnit {
    /// The unit in the description.
    pub described: String,
    /// The unit that a recent reading states.
    pub stated: Option<String>,
}

/// The value that one source of an agreement counts.
pub struct CountedValue {
    /// Its path, tags and conversion.
    pub field: Field,
    /// The unit of the terms, if a template has one.
    agreed: Option<String>,
}

impl CountedValue {
    /// The value of `source`, which has this `index` in `spec`.
    pub fn of(spec: &Spec, index: usize, source: &DefinedSource) -> Self {
        let rules = template_of(&spec.module).and_then(|it| it.source_rules(&spec.terms, index));
        let agreed = rules.map(|rules| String::from_utf8_lossy(rules.trace.unit()).into_owned());
        let agreed = agreed.filter(|unit| !unit.is_empty());
        let field = match source.derived() {
            Some(derived) => derived.field,
            None => Field::new("", None, agreed.as_deref()),
        };
        Self { field, agreed }
    }

    /// The cause for which numbers in one of `units` would count wrongly.
    pub fn conflict(&self, units: &[SensorUnit]) -> Option<String> {
        let agreed = self.agreed.as_deref();
        let result = self.field.unit.as_deref();
        if let Some((result, agreed)) = result.zip(agreed)
            && !is_same_unit(result, agreed)
        {
            return Some(clean(&format!(
                "the source gives {result}, but the terms are in {agreed}"
            )));
        }
        for SensorUnit { described, stated } in units {
            let taken = match result {
                Some(result) => self.field.unit_of(stated.as_deref()).unwrap_or(result),
                // Such a source converts nothing, and terms without a unit take any.
                None => agreed?,
            };
            if !fits(described, taken) {
                return Some(clean(&format!(
                    "the sensor measures in {described}, but its numbers count as {taken}"
                )));
            }
        }
        None
    }
}

/// A description can leave the country of a gallon to the terms.
fn fits(described: &str, taken: &str) -> bool {
    let is_gallon = ["gal_us", "gal_imp"].iter().any(|gallon| is_same_unit(gallon, taken));
    is_same_unit(described, taken) || (unit::is_ambiguous(described) && is_gallon)
}

/// The spelling with which a source names the `described` unit, for terms in `agreed`. `None` if
/// no source can convert or name that unit.
pub(super) fn as_sent(described: &str, agreed: Option<&str>) -> Option<String> {
    match agreed {
        Some(agreed) if is_same_unit(described, agreed) => Some(agreed.to_owned()),
        Some(agreed) if unit::convert(0.0, described, agreed).is_err() => None,
        // These characters separate the parts of a definition.
        _ if described.contains(['#', '@', ':']) => None,
        _ => Some(described.to_owned()),
    }
}

/// The units that the user's site has for `field` in a stream of `issuer`. Empty at another node.
pub(super) async fn at_site(
    issuer: &Address,
    stream: &str,
    field: &Field,
    ledger: &Ledger,
) -> Result<Vec<SensorUnit>, Error> {
    let site = finder::selected_site(&Settings::default());
    let Some(site) = site.filter(|site| site.node().url() == ledger.node.url()) else {
        return Ok(Vec::new());
    };
    let query = [
        ("issuer", issuer.text(ledger.kind)),
        ("stream", stream.to_owned()),
        ("field", field.path.clone()),
        ("tags", field.tags.to_string()),
    ];
    match site.get_with::<Vec<SensorUnit>>(&["units"], &query).await {
        // A site of 0.4.0 lacks the route.
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        units => units,
    }
}

#[cfg(test)]
mod tests {
    use weft_api::{content::decode, derived::DerivedStream};
    use weft_core::tx::ContentType;

    use super::*;

    fn conflict(field: Field, agreed: Option<&str>, described: &str, stated: Option<&str>) -> bool {
        let unit = SensorUnit { described: described.to_owned(), stated: stated.map(Into::into) };
        CountedValue { field, agreed: agreed.map(Into::into) }.conflict(&[unit]).is_some()
    }

    #[test]
    fn a_described_unit_is_converted_or_is_a_conflict() {
        let units = ["°F", "Cel", "°C", "K", "Wh", "kWh", "min", "h", "l", "bbl", "gal", "boxes"];
        let rows = decode("box/air", ContentType::JSON, br#"{"level":50}"#, 0);
        for described in units {
            for agreed in units {
                let sent = as_sent(described, Some(agreed));
                let field = Field::new("level", sent.as_deref(), Some(agreed));
                let definition = field.definition("box/air", 1).unwrap();
                let field = DerivedStream::parse(&definition).unwrap().field;
                let number = field.number("box/air", &rows[0]).ok();
                let is_refused = conflict(field, Some(agreed), described, None);
                let counted = if is_refused { None } else { number };
                assert_eq!(counted, unit::convert(50.0, described, agreed).ok(), "{definition}");
            }
        }
    }

    #[test]
    fn a_source_from_elsewhere_must_fit_the_description_and_the_terms() {
        for (definition, agreed, described, stated, expected) in [
            ("a/b#t@Cel", Some("Cel"), "°F", None, true),
            ("a/b#t@K:Cel", Some("Cel"), "°F", None, true),
            ("a/b#t@degF:Cel", Some("Cel"), "°F", None, false),
            ("a/b#t@degF:Cel", Some("Cel"), "°C", None, true),
            ("a/b#t@Cel", Some("Cel"), "°F", Some("degF"), false),
            ("a/b#t@degF:Cel", Some("Cel"), "°F", Some("Cel"), true),
            ("a/b#t@degF", Some("Cel"), "°F", None, true),
            ("a/b#t", Some("Cel"), "°F", Some("degF"), true),
            ("a/b#t", None, "Wh", None, false),
            ("a/b#t@kWh", None, "Wh", None, true),
            ("a/b#t@gal_us:l", Some("l"), "gal", Some("gal"), false),
        ] {
            let field = DerivedStream::parse(definition).unwrap().field;
            let found = conflict(field, agreed, described, stated);
            assert_eq!(found, expected, "{definition} in {described}");
        }
    }
}
