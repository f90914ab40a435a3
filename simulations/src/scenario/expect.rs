//! Parser of expectations: a bound for a value, or an outcome.
//!
//! `finality_p99_ms = "<2500"` applies to every point of a sweep, `"final_tps@load.tps=50"` only to
//! points with that parameter. There are no tolerances; a range does the same: `"1.9..2.1"`. A
//! bound can be relative to another value or point: `"<2 * honest_p99_ms@load.spammers=0"`.

use crate::scenario::{
    config::{Engine, Scenario},
    measured,
    metrics::{self, Kind},
    read::nearest,
    sample::Outcome,
    selector::Selector,
};

/// Key of the expected outcome.
pub(crate) const OUTCOME: &str = "outcome";

/// Bound of a value.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Bound {
    Below(f64),
    Above(f64),
    Within(f64, f64),
}

/// One expectation.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Expected {
    /// All runs end with this outcome.
    Outcome(Outcome),
    /// Each simulated value, divided by its measurement, meets the bound.
    Measured(Bound),
    /// The mean of a value meets a bound, after a division by the mean of `base` if there is one.
    Value { value: ValueRef, bound: Bound, base: Option<ValueRef> },
}

/// The name of a value, and the text of a [`Selector`].
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ValueRef {
    pub(crate) name: String,
    pub(crate) at: String,
}

impl ValueRef {
    fn parse(text: &str, engine: Engine) -> Result<Self, String> {
        let (name, at) = text.split_once('@').unwrap_or((text, ""));
        if metrics::find(name, engine)?.kind != Kind::Value {
            return Err(format!("`{name}` is no single number; `explain` lists the values"));
        }
        Ok(Self { name: name.to_owned(), at: at.to_owned() })
    }
}

/// Fails if a line of `[expect]` refers to a point that the sweep of `scenario` lacks.
pub(crate) fn check_points(scenario: &Scenario, key: &str, text: &str) -> Result<(), String> {
    let Expected::Value { value, base, .. } = parse(key, text, scenario.scenario.engine)? else {
        return Ok(());
    };
    base.iter().chain([&value]).try_for_each(|one| Selector::parse(scenario, &one.at).map(drop))
}

/// Parses one line of `[expect]`.
pub(crate) fn parse(key: &str, text: &str, engine: Engine) -> Result<Expected, String> {
    if key == OUTCOME {
        let known = Outcome::NAMES.iter().find(|(name, _)| *name == text);
        return known.map(|(_, outcome)| Expected::Outcome(*outcome)).ok_or_else(|| {
            let near = nearest(text, Outcome::NAMES.iter().map(|(name, _)| *name));
            format!("unknown outcome `{text}`; did you mean `{}`?", near.unwrap_or_default())
        });
    }
    let bound = |limits: &str| {
        bound(limits).ok_or_else(|| {
            format!(
                "{key} = \"{text}\": write \"<2500\", \">0.95\", or \"1.9..2.1\" with the lower \
                 bound first"
            )
        })
    };
    if key == measured::KEY {
        return bound(text).map(Expected::Measured);
    }
    let value = ValueRef::parse(key, engine)?;
    let (limits, base) = text.split_once('*').map_or((text, None), |(one, base)| (one, Some(base)));
    let base = base.map(|base| ValueRef::parse(base.trim(), engine)).transpose()?;
    Ok(Expected::Value { value, bound: bound(limits)?, base })
}

fn bound(text: &str) -> Option<Bound> {
    let number = |text: &str| text.trim().parse::<f64>().ok().filter(|value| value.is_finite());
    if let Some((low, high)) = text.split_once("..") {
        let low = number(low)?;
        let high = number(high)?;
        return (low <= high).then_some(Bound::Within(low, high));
    }
    match text.split_at_checked(1)? {
        ("<", limit) => Some(Bound::Below(number(limit)?)),
        (">", limit) => Some(Bound::Above(number(limit)?)),
        _ => None,
    }
}

impl Bound {
    /// Whether `value` is within the bound.
    pub(crate) fn accepts(self, value: f64) -> bool {
        match self {
            Self::Below(limit) => value < limit,
            Self::Above(limit) => value > limit,
            Self::Within(low, high) => (low..=high).contains(&value),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_accept_and_reject_values() {
        let accepts = |text: &str, value: f64| bound(text).unwrap().accepts(value);
        assert!(accepts("<2500", 2_499.0) && !accepts("<2500", 2_500.0));
        assert!(accepts("> 0.95", 0.96) && !accepts(">0.95", 0.95));
        assert!(accepts("1.9..2.1", 2.0) && !accepts("1.9..2.1", 2.2));
        for wrong in ["", "5", "=5", "<five", "<inf", "é5"] {
            assert_eq!(bound(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn unknown_names_are_rejected_with_a_suggestion() {
        let error = |key: &str, text: &str| parse(key, text, Engine::Node).unwrap_err();
        assert_eq!(
            error("finalty_p99_ms", "<1"),
            "no value `finalty_p99_ms` of nodes; did you mean `finality_p99_ms`?"
        );
        assert_eq!(error("outcome", "PASS!"), "unknown outcome `PASS!`; did you mean `pass`?");
        assert_eq!(error("outcome", "pas"), "unknown outcome `pas`; did you mean `pass`?");
        assert!(error("jain", "0.9").contains("write \"<2500\""));
        assert!(parse("jain@load.tps=5", ">0.9", Engine::Node).is_ok());
    }
}
