//! Terms of a template: converts named values in user units to the encoded terms.
//!
//! Invariant: a value that the template does not use is an error, so no term is dropped silently.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
    path::Path,
};

use serde::Deserialize;
use serde_json::Value;
use weft_core::{
    address::{Address, NetworkKind},
    commit::merkle,
    time::Time,
};
use weft_templates::{
    Deadlines, InvalidTerms, Needs, Record as _, TEMPLATES, Template, TraceRules, ValidRange,
    ballot,
    cold_chain::{self, Profile},
    haul, metered, rental_deposit,
    shipment::Shipment,
    shock,
};
use weft_text::{
    argument::{FIELD_UNIT, MAX, MIN, UNIT, parse_required},
    parse::parse_amount,
};

use super::{
    door_code::SealedCode,
    term_values::{
        OPEN_RANGE, parse_band, parse_degrees, parse_percent, parse_profile, parse_seconds,
        parse_thousandths, parse_time,
    },
};
use crate::Error;

const HELP: &str = "`weft agree new TEMPLATE --help` lists the terms";

/// A template with its terms.
///
/// The terms have the names and the units of the flags of `weft agree new TEMPLATE`, with `_` in
/// place of `-`. A switch is `true`, and `voters` has addresses in place of a file.
///
/// ```
/// let terms = weft_sdk::Terms::new("cold-chain")
///     .with("min", 2)
///     .with("max", 8)
///     .with("pay", 120_000)
///     .with("arrival_by", "3d");
/// ```
#[derive(Clone, Debug, Deserialize)]
#[serde(from = "JsonTerms")]
pub struct Terms {
    pub(super) template: String,
    pub(super) values: BTreeMap<String, Vec<String>>,
}

/// Terms whose values are scalars or lists. `null` and `false` stand for a missing term.
#[derive(Deserialize)]
struct JsonTerms {
    template: String,
    values: BTreeMap<String, Value>,
}

/// Checked terms of a template.
pub(super) struct EncodedTerms {
    pub(super) template: &'static Template,
    pub(super) bytes: Vec<u8>,
    pub(super) needs: Needs,
    /// The agreement must start before this time.
    pub(super) until: Time,
    pub(super) door_code: Option<SealedCode>,
}

/// Takes each value once, so that the unused ones remain.
struct Encoder {
    values: BTreeMap<String, Vec<String>>,
    now: Time,
    /// The number of devices that the seller pledges.
    goods: u8,
    door_code: Option<SealedCode>,
}

/// Encoded terms, and their first deadline in ms.
type Encoded = Result<(Vec<u8>, u64), Error>;

impl Terms {
    /// A template such as `cold-chain`, without terms.
    pub fn new(template: impl Into<String>) -> Self {
        Self { template: template.into(), values: BTreeMap::new() }
    }

    /// Adds a term. Repeat the name for a list, such as `band`, `option` or `voters`.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl Display) -> Self {
        self.values.entry(name.to_owned()).or_default().push(value.to_string());
        self
    }

    /// The unit in which the terms count the source `index`.
    #[doc(hidden)]
    pub fn unit(&self, index: usize) -> Option<&str> {
        match self.template.as_str() {
            "cold-chain" => Some("Cel"),
            "metered" if index > 0 => Some("h"),
            _ => self.values.get("unit")?.first().map(String::as_str),
        }
    }

    /// The terms of an agreement with `goods` devices that is proposed at `now`.
    pub(super) fn encode(
        &self,
        now: Time,
        goods: usize,
        kind: NetworkKind,
    ) -> Result<EncodedTerms, Error> {
        let name = self.template.as_str();
        let unknown = || {
            let known = Vec::from_iter(TEMPLATES.iter().map(|template| template.name)).join(", ");
            Error::usage(format!("{name:?} is no template")).next(format!("write one of {known}"))
        };
        let template = Template::from_name(name).ok_or_else(unknown)?;
        let goods = u8::try_from(goods).unwrap_or(u8::MAX);
        let mut encoder = Encoder { values: self.values.clone(), now, goods, door_code: None };
        let (bytes, until) = match name {
            "cold-chain" => encoder.cold_chain()?,
            "shock" => encoder.shock()?,
            "metered" => encoder.metered()?,
            "haul" => encoder.haul()?,
            "rental-deposit" => encoder.rental()?,
            "ballot" => encoder.ballot(kind)?,
            _ => return Err(unknown()),
        };
        if let Some(unused) = encoder.values.keys().next() {
            return Err(invalid(format!("{unused:?} does not belong to these terms of {name}")));
        }
        let needs = (template.needs)(&bytes, now.as_millis()).map_err(invalid)?;
        let until = Time::from_millis(until);
        Ok(EncodedTerms { template, bytes, needs, until, door_code: encoder.door_code })
    }
}

impl From<JsonTerms> for Terms {
    fn from(JsonTerms { template, values }: JsonTerms) -> Self {
        let mut terms = Self::new(template);
        for (name, value) in values {
            for one in if let Value::Array(list) = value { list } else { vec![value] } {
                terms = match one {
                    Value::Null | Value::Bool(false) => terms,
                    Value::String(text) => terms.with(&name, text),
                    other => terms.with(&name, other),
                };
            }
        }
        terms
    }
}

impl Encoder {
    fn cold_chain(&mut self) -> Encoded {
        if self.values.get("unit").is_some_and(|unit| unit != &["Cel"]) {
            return Err(Error::usage("the limits of cold-chain are in °C")
                .next(format!("omit {UNIT}; name another unit of the sensor with {FIELD_UNIT}")));
        }
        let min = self.optional("min", parse_degrees)?;
        let max = self.optional("max", parse_degrees)?;
        let profile = self.optional("profile", parse_profile)?;
        if profile.is_some() == min.or(max).is_some() {
            return Err(invalid("the terms need either a profile, or own limits"));
        }
        let pay = self.required("pay", parse_amount)?;
        let until = self.time("arrival_by")?;
        let base = cold_chain::Terms::new(profile.unwrap_or(Profile::Gdp2To8), pay, until);
        let mut terms = cold_chain::ExtendedTerms::from(base);
        terms.base.allow_s = self.optional("allow", parse_seconds)?.unwrap_or(0);
        terms.options.starts_at_loading = self.switch("start_at_loading")?;
        if profile.is_none() {
            terms.options.min = min.unwrap_or(OPEN_RANGE.0);
            terms.options.max = max.unwrap_or(OPEN_RANGE.1);
            if terms.options.min >= terms.options.max {
                return Err(invalid(format!("{MIN} must be below {MAX}")));
            }
        }
        self.shipment(&mut terms.base.shipment)?;
        Ok((terms.to_bytes(), until))
    }

    fn shock(&mut self) -> Encoded {
        let price = self.required("pay", parse_amount)?;
        let until = self.time("arrival_by")?;
        let limit = self.required("limit", parse_thousandths)?;
        let refund = self.required("refund", parse_amount)?;
        let reachable = refund.saturating_mul(shock::SHOCKS_MAX as u64);
        let refund_max = self.optional("refund_max", parse_amount)?.unwrap_or(price.min(reachable));
        let base = shock::Terms::new(limit, refund, refund_max, price, until);
        let mut terms = shock::ExtendedTerms::from(base);
        terms.options.starts_at_loading = self.switch("start_at_loading")?;
        self.shipment(&mut terms.base.shipment)?;
        Ok((terms.to_bytes(), until))
    }

    fn metered(&mut self) -> Encoded {
        let deposit = self.required("deposit", parse_amount)?;
        let until = self.time("until")?;
        let bands = self.list("band", parse_band)?;
        let mut terms = if bands.is_empty() {
            let price = self.required("price", parse_amount)?;
            let range = InvalidTerms("the rating must be above 0, and at most 4,294,967");
            let rated = u32::try_from(self.required("rated", parse_thousandths)?);
            metered::Terms::register(price, rated.map_err(|_| invalid(range))?, deposit, until)
        } else {
            metered::Terms::torque(&bands, deposit, until).map_err(invalid)?
        };
        terms.period_s = self.optional("period", parse_seconds)?.unwrap_or(terms.period_s);
        self.data(&mut terms.rules, &mut terms.deadlines)?;
        // A torque is negative while the engine brakes.
        let range = self.valid_range(|max| if bands.is_empty() { 0 } else { -max })?;
        Ok(([terms.to_bytes(), range].concat(), until))
    }

    fn haul(&mut self) -> Encoded {
        let price = self.required("price", parse_amount)?;
        let deposit = self.required("deposit", parse_amount)?;
        let until = self.time("until")?;
        let mut terms = haul::Terms::new(price, deposit, until);
        terms.tolerance = self.optional("tolerance", parse_percent)?.unwrap_or(terms.tolerance);
        self.data(&mut terms.rules, &mut terms.deadlines)?;
        Ok(([terms.to_bytes(), self.valid_range(|_| 0)?].concat(), until))
    }

    /// The encoded option of a valid range. Terms without one also fit the earlier modules.
    fn valid_range(&mut self, default_min: impl Fn(i64) -> i64) -> Result<Vec<u8>, Error> {
        let min = self.optional("min", parse_thousandths)?;
        let Some(max) = self.optional("max", parse_thousandths)? else {
            return min.map_or(Ok(Vec::new()), |_| Err(invalid(format!("{MIN} needs {MAX}"))));
        };
        let min = min.unwrap_or_else(|| default_min(max.max(0)));
        if min >= max {
            return Err(invalid(format!("{MIN} must be below {MAX}")));
        }
        Ok(ValidRange { min, max }.to_bytes())
    }

    fn rental(&mut self) -> Encoded {
        let rent = self.required("rent", parse_amount)?;
        let from = self.time("from")?;
        let mut terms = match self.optional("door_code", str::parse::<String>)? {
            Some(file) => {
                let code = self.door_code.insert(SealedCode::new(Path::new(&file))?);
                rental_deposit::Terms::door_code(rent, from, &code.key)
            }
            None => rental_deposit::Terms::lock(rent, from, self.time("until")?),
        };
        self.dispute(&mut terms.deadlines)?;
        Ok((terms.to_bytes(), terms.deadlines.until))
    }

    fn ballot(&mut self, kind: NetworkKind) -> Encoded {
        let voters = sort_voters(self.list("voters", |text| Address::parse(text, kind))?);
        let closes = self.time("closes")?;
        let question = self.required("question", str::parse::<String>)?;
        let options = self.list("option", str::parse::<String>)?;
        let options = Vec::from_iter(options.iter().map(String::as_str));
        let root = merkle::root(&voters);
        let terms = ballot::Terms::new(root, voters.len(), &question, &options, closes);
        Ok((terms.map_err(invalid)?.to_bytes(), closes))
    }

    fn shipment(&mut self, shipment: &mut Shipment) -> Result<(), Error> {
        shipment.goods = self.goods;
        shipment.unknown_s = self.optional("tolerate", parse_seconds)?.unwrap_or(0);
        self.data(&mut shipment.rules, &mut shipment.deadlines)
    }

    fn data(&mut self, rules: &mut TraceRules, deadlines: &mut Deadlines) -> Result<(), Error> {
        if let Some(unit) = self.optional("unit", str::parse::<String>)? {
            let long = || invalid("the unit must have at most 8 bytes");
            *rules = TraceRules::new(rules.max_gap_s, &unit).ok_or_else(long)?;
        }
        rules.max_gap_s = self.optional("max_gap", parse_seconds)?.unwrap_or(rules.max_gap_s);
        rules.offline = self.switch("offline")?;
        self.dispute(deadlines)
    }

    fn dispute(&mut self, deadlines: &mut Deadlines) -> Result<(), Error> {
        let objection_s = self.optional("objection", parse_seconds)?;
        deadlines.objection_s = objection_s.unwrap_or(deadlines.objection_s);
        if self.values.contains_key("decide_by") {
            deadlines.decide_by = self.time("decide_by")?;
        }
        Ok(())
    }

    fn time(&mut self, name: &str) -> Result<u64, Error> {
        parse_time(&self.required(name, str::parse::<String>)?, self.now)
    }

    fn switch(&mut self, name: &str) -> Result<bool, Error> {
        self.optional(name, str::parse::<bool>).map(Option::unwrap_or_default)
    }

    fn required<T, E: Display>(
        &mut self,
        name: &str,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Result<T, Error> {
        self.optional(name, parse)?.ok_or_else(|| invalid(format!("the term {name:?} is missing")))
    }

    fn optional<T, E: Display>(
        &mut self,
        name: &str,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Result<Option<T>, Error> {
        let mut values = self.list(name, parse)?;
        if values.len() > 1 {
            return Err(invalid(format!("the term {name:?} has {} values", values.len())));
        }
        Ok(values.pop())
    }

    fn list<T, E: Display>(
        &mut self,
        name: &str,
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Result<Vec<T>, Error> {
        let texts = self.values.remove(name).unwrap_or_default();
        texts.iter().map(|text| parse_required(name, text, &parse)).collect()
    }
}

/// The addresses ascend, so the order of a list of voters does not matter.
pub(super) fn sort_voters(voters: Vec<Address>) -> Vec<Address> {
    BTreeSet::from_iter(voters).into_iter().collect()
}

fn invalid(cause: impl Display) -> Error {
    Error::usage(cause).next(HELP)
}
