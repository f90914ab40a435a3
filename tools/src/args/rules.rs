//! Arguments that say when readings raise an alarm.

use clap::ArgGroup;
use weft_api::time_text;
use weft_sdk::Tags;
use weft_site::alarms::Definition;
use weft_watch::Rules;

use crate::failure::Failure;

#[derive(Debug, clap::Args)]
#[command(
    group = ArgGroup::new("rule").required(true).multiple(true)
        .args(["above", "below", "is", "is_not", "silence"]),
    group = ArgGroup::new("limit").multiple(true).args(["above", "below", "is", "is_not"]),
)]
pub(crate) struct RuleArgs {
    /// Report a value above this limit
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true, value_parser = parse_limit)]
    above: Option<f64>,
    /// Report a value below this limit
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true, value_parser = parse_limit)]
    below: Option<f64>,
    /// Report this state, such as ON, open or true, in any case; repeat it for several states
    #[arg(long, value_name = "STATE", allow_negative_numbers = true)]
    is: Vec<String>,
    /// Report each state except this one; repeat it for several good states
    #[arg(long, value_name = "STATE", allow_negative_numbers = true, conflicts_with = "is")]
    is_not: Vec<String>,
    /// Report a sensor, or a named field, without a reading for this long, such as 90s, 30m or 2d.
    /// Without it, a rule of a site reports a sensor that is overdue by its own rhythm
    #[arg(long, value_name = "SPAN", value_parser = parse_silence)]
    silence: Option<u64>,
    /// Report a value only after it has stayed beyond its limit for this long [default: 0s]
    #[arg(long = "for", value_name = "SPAN", value_parser = parse_span, requires = "limit")]
    raise_after: Option<u64>,
    /// Report the recovery only after the value has stayed within its limit for this long
    /// [default: 5m]
    #[arg(long, value_name = "SPAN", value_parser = parse_span, requires = "limit")]
    recover_after: Option<u64>,
}

/// The conditions that `weft alarm edit` changes.
#[derive(Debug, clap::Args)]
pub(crate) struct RuleChangeArgs {
    /// Report a value above this limit
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true, value_parser = parse_limit)]
    above: Option<f64>,
    /// Report a value below this limit
    #[arg(long, value_name = "NUMBER", allow_negative_numbers = true, value_parser = parse_limit)]
    below: Option<f64>,
    /// Report these states in place of the present ones
    #[arg(long, value_name = "STATE", allow_negative_numbers = true)]
    is: Vec<String>,
    /// Report each state except these
    #[arg(long, value_name = "STATE", allow_negative_numbers = true, conflicts_with = "is")]
    is_not: Vec<String>,
    /// Report a sensor, or a named field, without a reading for this long
    #[arg(long, value_name = "SPAN", value_parser = parse_silence)]
    silence: Option<u64>,
    /// Report a value only after it has stayed beyond its limit for this long
    #[arg(long = "for", value_name = "SPAN", value_parser = parse_span)]
    raise_after: Option<u64>,
    /// Report the recovery only after the value has stayed within its limit for this long
    #[arg(long, value_name = "SPAN", value_parser = parse_span)]
    recover_after: Option<u64>,
    /// Remove this condition; repeat it for several conditions
    #[arg(long, value_name = "CONDITION", value_delimiter = ',')]
    without: Vec<Condition>,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Condition {
    Above,
    Below,
    State,
    Silence,
    Tags,
    Fields,
}

impl RuleArgs {
    pub(crate) fn rules(&self) -> Result<Rules, Failure> {
        self.to_change().conditions(Rules::default())
    }

    pub(crate) fn to_change(&self) -> RuleChangeArgs {
        RuleChangeArgs {
            above: self.above,
            below: self.below,
            is: self.is.clone(),
            is_not: self.is_not.clone(),
            silence: self.silence,
            raise_after: self.raise_after,
            recover_after: self.recover_after,
            without: Vec::new(),
        }
    }
}

impl RuleChangeArgs {
    /// Changes the given conditions of `rule`, and keeps the others.
    pub(crate) fn apply(self, rule: &mut Definition) -> Result<(), Failure> {
        for condition in &self.without {
            match condition {
                Condition::Above => rule.when.above = None,
                Condition::Below => rule.when.below = None,
                Condition::State => {
                    rule.when.is.clear();
                    rule.when.is_not.clear();
                }
                Condition::Silence => rule.when.silence_ms = None,
                Condition::Tags => rule.tags = Tags::default(),
                Condition::Fields => rule.fields.clear(),
            }
        }
        rule.when = self.conditions(rule.when.clone())?;
        Ok(())
    }

    fn conditions(self, mut rules: Rules) -> Result<Rules, Failure> {
        if !self.is.is_empty() || !self.is_not.is_empty() {
            rules.is = self.is;
            rules.is_not = self.is_not;
        }
        checked(Rules {
            above: self.above.or(rules.above),
            below: self.below.or(rules.below),
            silence_ms: self.silence.or(rules.silence_ms),
            raise_after_ms: self.raise_after.unwrap_or(rules.raise_after_ms),
            recover_after_ms: self.recover_after.unwrap_or(rules.recover_after_ms),
            ..rules
        })
    }
}

fn checked(rules: Rules) -> Result<Rules, Failure> {
    let Err(cause) = rules.check() else { return Ok(rules) };
    Err(Failure::usage(cause).next(match rules.swapped_limits() {
        Some((above, below)) => format!("write --below {above} --above {below}"),
        None if rules.is.is_empty() && rules.is_not.is_empty() => "keep a condition".to_owned(),
        None => "correct --is or --is-not".to_owned(),
    }))
}

fn parse_limit(text: &str) -> Result<f64, &'static str> {
    let limit = text.parse().ok().filter(|limit: &f64| limit.is_finite());
    limit.ok_or("write a number without a unit, such as 8 or -15.5")
}

pub(crate) fn parse_span(text: &str) -> Result<u64, &'static str> {
    let span = time_text::parse_span(text).ok_or("write a span with a unit, such as 90s or 30m")?;
    Ok(span.as_millis())
}

fn parse_silence(text: &str) -> Result<u64, &'static str> {
    Some(parse_span(text)?).filter(|ms| *ms >= 1_000).ok_or("write a span of at least 1s")
}
