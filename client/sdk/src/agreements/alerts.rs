//! Alerts: the conditions that endanger an active agreement now.
//!
//! A module sees the time only at an event, so its state shows no open gap. The client adds the
//! present time, the state of the devices, and the readings that no report has.

use serde::Serialize;
use weft_core::{
    agreement::{Agreement, Member, Status},
    device::{Device, DeviceState},
    time::Time,
};
use weft_templates::{Period, Template, UnknownTime};
use weft_text::format::{exact_span, grouped, minute, span};

use super::{
    field::in_units,
    rules::{Rules, clean},
    source::DefinedSource,
    tally::{SourceTally, Tally, counted_period},
    view::Overview,
};
use crate::{Error, devices::Ledger};

/// A limit is near when less than one of this many parts is left: of a range, a time or a deposit.
const NEAR_PARTS: u64 = 10;
/// The same for the permitted gap, which is short.
const NEAR_GAP_PARTS: u64 = 4;

/// Number of the newest steps and readings that [`current`] examines.
const WATCHED_MAX: u32 = 50;

/// A condition that endangers an agreement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Alert {
    /// `disabled`, `sold`, `gap_near`, `gap`, `unknown_time`, `limit_near`, `limit`, `unreported`,
    /// `new_sensor`, `mixed`, `unit`, `deadline_near` or `deposit_low`.
    pub kind: &'static str,
    /// The number of the source that the alert concerns.
    pub source: Option<usize>,
    /// The condition, for people.
    pub text: String,
}

/// The alerts of `agreement` at `now`, by its newest steps.
pub async fn current(
    rules: &Rules,
    agreement: &Agreement,
    now: Time,
    ledger: &Ledger,
) -> Result<Vec<Alert>, Error> {
    let sources = DefinedSource::all(&agreement.spec, &ledger.node).await?;
    let overview = Overview::fetch(rules, agreement, sources, ledger).await?;
    let tally = Tally::fetch(&overview, WATCHED_MAX, ledger).await?;
    Ok(alerts(&overview, Some(&tally), now))
}

pub(super) fn alerts(overview: &Overview<'_>, tally: Option<&Tally>, now: Time) -> Vec<Alert> {
    let agreement = overview.agreement;
    let mut all = Vec::new();
    if agreement.status != Status::Active {
        return all;
    }
    let period = counted_period(agreement);
    let is_open = period.until.is_none_or(|until| now.as_millis() <= until);
    for (index, source) in overview.sources.iter().enumerate() {
        let mut found = Vec::from_iter(device_alert(overview, index).filter(|_| is_open));
        if let Some((template, tally)) = overview.rules.template.zip(tally)
            && let Some(readings) = tally.sources.get(index)
        {
            let check = SourceCheck { template, agreement, period, readings, now };
            found.extend(check.gap(index, tally.since).filter(|_| is_open));
            found.extend(check.value().filter(|_| is_open));
            found.extend(check.unreported());
            found.extend(check.successor());
            found.extend(check.mix());
            found.extend(check.unit());
        }
        let name = source.derived().map_or(source.stream.to_string(), |derived| derived.origin);
        all.extend(found.into_iter().map(|(kind, text)| Alert {
            kind,
            source: Some(index),
            text: clean(&format!("{name}: {text}")),
        }));
    }
    let whole = [unknown_time(overview, now), deadline(overview, period, now), deposit(overview)];
    all.extend(whole.into_iter().flatten().map(|(kind, text)| Alert { kind, source: None, text }));
    all
}

/// The kind and the text of an alert.
type Found = Option<(&'static str, String)>;

/// The readings of one source under a template.
struct SourceCheck<'a> {
    template: &'static Template,
    agreement: &'a Agreement,
    period: Period,
    readings: &'a SourceTally,
    now: Time,
}

impl SourceCheck<'_> {
    /// Without a reading, the silence counts from `examined`, or from the start of the period.
    fn gap(&self, index: usize, examined: Option<Time>) -> Found {
        let permitted_ms = self.template.gap_max_ms(&self.agreement.spec.terms, index)?;
        let last = self.readings.newest.map(|(time, _)| time).or(examined)?;
        let silent_ms = self.now.since(last.max(Time::from_millis(self.period.from?))).as_millis();
        let kind = match permitted_ms.checked_sub(silent_ms) {
            None => "gap",
            Some(left_ms) if left_ms < permitted_ms / NEAR_GAP_PARTS => "gap_near",
            Some(_) => return None,
        };
        let silent = span(silent_ms);
        let permitted = exact_span(permitted_ms);
        Some((kind, format!("no reading has counted for {silent}; the terms permit {permitted}")))
    }

    fn limits(&self) -> [Option<f64>; 2] {
        <[_; 2]>::from(self.template.limits(&self.agreement.spec.terms)).map(|it| it.map(in_units))
    }

    fn is_outside(&self, number: f64) -> bool {
        let [min, max] = self.limits();
        min.is_some_and(|min| number < min) || max.is_some_and(|max| number > max)
    }

    fn value(&self) -> Found {
        let (_, number) = self.readings.newest?;
        let [min, max] = self.limits();
        if self.is_outside(number) {
            return Some((
                "limit",
                format!("the newest reading, {number}, is outside of the limits"),
            ));
        }
        let range = min.zip(max).map(|(min, max)| max - min).or(min.or(max).map(f64::abs))?;
        let is_near = |limit: &f64| (limit - number).abs() < range / NEAR_PARTS as f64;
        let limit = min.into_iter().chain(max).find(is_near)?;
        Some(("limit_near", format!("the newest reading, {number}, is near the limit of {limit}")))
    }

    fn successor(&self) -> Found {
        let (tags, number) = self.readings.successor.as_ref()?;
        let text = format!(
            "the new sensor {tags} has sent {number}, which does not count, and the agreed one has \
             sent nothing since; check whether its tags have changed"
        );
        Some(("new_sensor", text))
    }

    fn mix(&self) -> Found {
        let cause = &self.readings.mix.as_ref()?.cause;
        Some(("mixed", format!("{cause}; check the payments, and settle with the other party")))
    }

    fn unit(&self) -> Found {
        let cause = self.readings.unit_conflict.as_ref()?;
        Some(("unit", format!("{cause}; do not confirm, and settle with the other party")))
    }

    fn unreported(&self) -> Found {
        let unreported = self.readings.unreported.iter();
        let outside = Vec::from_iter(unreported.filter(|(_, number)| self.is_outside(*number)));
        let (time, number) = outside.iter().min_by_key(|(time, _)| *time)?;
        let count = outside.len();
        let time = minute(*time);
        let text = format!(
            "final readings outside of the limits were not reported: {count}, the first being \
             {number} at {time}; do not confirm, and say `object` after the seller's `arrived`"
        );
        Some(("unreported", text))
    }
}

fn device_alert(overview: &Overview<'_>, index: usize) -> Found {
    let sensor = overview.sensors.get(index)?.as_ref();
    let own = overview.devices.get(index)?.as_ref();
    let Device { state, generation, since, .. } = sensor.map_or(own, |it| it.device.as_ref())?;
    if *generation > 1 && Some(*since) >= overview.agreement.start {
        return Some(("sold", "the device was sold, so its readings no longer count".to_owned()));
    }
    let text = "the device is disabled, so it reports nothing; its owner runs `weft device on`";
    (*state != DeviceState::Enabled).then(|| ("disabled", text.to_owned()))
}

fn unknown_time(overview: &Overview<'_>, now: Time) -> Found {
    let UnknownTime { total_ms, tolerated_ms, .. } = overview.unknown_time(now)?;
    let effect = match tolerated_ms.checked_sub(total_ms) {
        None => "so the payment needs a settlement, unless a backlog fills the open gap",
        Some(left_ms) if left_ms < tolerated_ms / NEAR_GAP_PARTS => "and more needs a settlement",
        Some(_) => return None,
    };
    let total = span(total_ms);
    let tolerated = exact_span(tolerated_ms);
    let text = format!("the unknown time is {total} now; the terms tolerate {tolerated}, {effect}");
    Some(("unknown_time", text))
}

fn deadline(overview: &Overview<'_>, period: Period, now: Time) -> Found {
    let Overview { rules, agreement, .. } = overview;
    rules.template.filter(|template| template.is_shipment() && period.until.is_none())?;
    let until = Time::from_millis(rules.of_source(&agreement.spec, 0)?.until);
    let is_near =
        until.since(now).as_millis() < until.since(agreement.start?).as_millis() / NEAR_PARTS;
    is_near.then(|| ("deadline_near", format!("a party must say `arrived` by {}", minute(until))))
}

fn deposit(overview: &Overview<'_>) -> Found {
    overview.rules.template.filter(|template| matches!(template.name, "metered" | "haul"))?;
    let payer = overview.needs()?.payer;
    let Agreement { spec, deposits, .. } = overview.agreement;
    let agreed = spec.parties.get(usize::from(payer))?.deposit;
    let left =
        (*deposits.get(usize::from(payer))?).filter(|left| left.0 < agreed.0 / NEAR_PARTS)?;
    let left = grouped(left);
    let role = overview.rules.role(Member::Party(payer));
    let text = format!("only {left} of the deposit is left; the {role} runs `weft agree top-up`");
    Some(("deposit_low", text))
}
