//! Rhythm: the silence after which a sensor is overdue, judged by its own earlier readings.
//!
//! Invariant: Home and the alarm rules take that silence from here, so they agree.

use std::{collections::BTreeMap, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;
use weft_api::{content::NamedValue, machine_time, series::Selector};
use weft_gateway::live::LiveQuery;
use weft_sdk::{Decoded, Error, Tags};

use super::{Descriptions, api::ValueKind, guess::Rank, sensors::NewestReading};
use crate::{
    api::readings::parse_filter,
    readings::{self, Scope, SiteStream, StreamSearch},
    site::Site,
};

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

/// A sensor that reports changes can pause for an hour after a burst. One on a battery that reports
/// events is heard once a day.
pub(crate) const OVERDUE_MIN_MS: u64 = 2 * HOUR_MS;
const OVERDUE_DAILY_MS: u64 = 25 * HOUR_MS;

/// The number of readings whose pauses show the rhythm of a sensor, and the fewest that do.
const RHYTHM_READINGS: usize = 16;
const RHYTHM_READINGS_MIN: usize = 4;

/// Readings that are searched for the heartbeat of a state. A busy door has it only at night.
const HEARTBEAT_READINGS: u32 = 128;

/// Usual pauses, and usual rests, after which a sensor is overdue.
const OVERDUE_PAUSES: u64 = 4;
const OVERDUE_RESTS: u64 = 3;

/// The search for rests covers two weekends. It reads one row per step, however fast the sensor is.
const SEARCHED_MS: u64 = 15 * DAY_MS;
const STEP_MS: u64 = 2 * HOUR_MS;

/// Rests are outages unless they take one part in so many of a sensor's time, without the longest.
const RESTING_SHARE: u64 = 16;

/// The longest batch that is a habit. A longer one is the backlog of an outage.
const BATCH_MAX_MS: u64 = OVERDUE_DAILY_MS;

/// Time for which a page uses a result, and the number of results that are kept.
const KEPT_TIME: Duration = Duration::from_secs(600);
const KEPT_MAX: usize = 10_000;

/// The results for pages, which ask again every few seconds.
#[derive(Default)]
pub(super) struct Rhythms(Mutex<BTreeMap<(String, Tags), Kept>>);

#[derive(Clone, Copy)]
struct Kept {
    newest: u64,
    limit_ms: Option<u64>,
    at: Instant,
}

/// The last readings of a sensor.
struct Recent {
    /// The pause before each reading, the oldest first, and whether the reading repeats its value.
    pauses: Vec<(u64, bool)>,
    is_state: bool,
    has_battery: bool,
}

/// A long pause between two readings.
#[derive(Clone, Copy)]
struct Rest {
    start: u64,
    length_ms: u64,
}

/// Gives each reading that is old enough to be overdue its usual limit.
pub(crate) async fn add_limits(site: &Site, readings: &mut [NewestReading]) {
    let now = machine_time().as_millis();
    for reading in readings {
        if now.saturating_sub(reading.time) > OVERDUE_MIN_MS {
            add_limit(site, reading).await;
        }
    }
}

async fn add_limit(site: &Site, reading: &mut NewestReading) {
    let all = || site.values.rhythms.0.lock();
    let key = (reading.stream.clone(), reading.tags.clone());
    let kept = all().get(&key).copied();
    if let Some(kept) = kept.filter(|it| it.newest == reading.time && it.at.elapsed() < KEPT_TIME) {
        reading.usual_limit_ms = kept.limit_ms;
        return;
    }
    let selector = Selector::new(reading.tags.clone(), Vec::new());
    let found = usual_limit_ms(site, &reading.stream, &selector, reading.time).await;
    let limit_ms = found.unwrap_or(Some(OVERDUE_DAILY_MS));
    reading.usual_limit_ms = limit_ms;
    let mut all = all();
    if all.len() >= KEPT_MAX {
        all.clear();
    }
    all.insert(key, Kept { newest: reading.time, limit_ms, at: Instant::now() });
}

/// The silence after the reading of the time `newest` from which the selected series are overdue.
/// `None` for a sensor that sends only when something happens, and for one without readings.
pub(crate) async fn usual_limit_ms(
    site: &Site,
    stream: &str,
    selector: &Selector,
    newest: u64,
) -> Result<Option<u64>, Error> {
    let filter = parse_filter(stream)?;
    let devices = readings::devices(site, &filter).await?;
    let found = StreamSearch::new(&filter, &devices, Scope::Devices).run(site).await?;
    let Some(stream) = found.first() else { return Ok(None) };
    let query = LiveQuery { selector: selector.clone(), ..LiveQuery::default() };
    let last = LiveQuery { last: Some(HEARTBEAT_READINGS), ..query.clone() };
    let rows = readings::newest(site, stream, &last.into()).await?;
    let rows = Vec::from_iter(rows.into_iter().map(|row| row.decoded));
    let recent = Recent::of(&Descriptions::of(site), &stream.name, selector, &rows);
    let Some(limit_ms) = recent.and_then(|recent| recent.limit_ms()) else { return Ok(None) };
    let times = step_back(site, stream, &query, newest).await?;
    Ok(Some(with_rests(limit_ms, &times)))
}

/// Raises the limit of a logger that uploads a batch every few hours. Its stored times have no gap.
pub(crate) fn with_batch(limit_ms: u64, batch_ms: Option<u64>) -> u64 {
    limit_ms.max(batch_ms.unwrap_or(0).min(BATCH_MAX_MS) * 2)
}

/// `newest`, and then the time of each last reading that is a step older than the one before.
async fn step_back(
    site: &Site,
    stream: &SiteStream,
    query: &LiveQuery,
    newest: u64,
) -> Result<Vec<u64>, Error> {
    let since = Some(newest.saturating_sub(SEARCHED_MS));
    let mut times = vec![newest];
    while let until @ Some(_) = times.last().map(|time| time.saturating_sub(STEP_MS))
        && until > since
    {
        let before = LiveQuery { since, until, last: Some(1), ..query.clone() };
        let Some(row) = readings::newest(site, stream, &before.into()).await?.pop() else { break };
        times.push(row.decoded.time);
    }
    Ok(times)
}

/// Raises the limit of a sensor that rests by habit, as an inverter does at night and a truck at
/// the weekend. `times` are those of [`step_back`].
fn with_rests(limit_ms: u64, times: &[u64]) -> u64 {
    let (Some(newest), Some(oldest)) = (times.first(), times.last()) else { return limit_ms };
    let mut rests = Vec::new();
    for [later, start] in times.array_windows() {
        // The rest has ended at an unknown time within the last step.
        let distance_ms = later.saturating_sub(*start);
        if distance_ms > STEP_MS + limit_ms / 2 {
            rests.push(Rest { start: *start, length_ms: distance_ms - STEP_MS / 2 });
        }
    }
    rests.sort_by_key(|rest| rest.length_ms);
    let total_ms: u64 = rests.iter().map(|rest| rest.length_ms).sum();
    let habit_ms = newest.saturating_sub(*oldest) / RESTING_SHARE;
    let rested_ms = match rests.as_slice() {
        [.., second, longest] if total_ms - longest.length_ms >= habit_ms => {
            (second.length_ms * OVERDUE_RESTS).max(longest.length_ms + longest.length_ms / 4)
        }
        // One rest is an outage, unless it began at this time yesterday.
        [only] if newest.saturating_sub(only.start).abs_diff(DAY_MS) <= STEP_MS => {
            only.length_ms * OVERDUE_RESTS
        }
        _ => 0,
    };
    limit_ms.max(rested_ms)
}

impl Recent {
    /// Follows the most telling of the selected values. `rows` are sorted by time.
    fn of(
        descriptions: &Descriptions,
        stream: &str,
        selector: &Selector,
        rows: &[Decoded],
    ) -> Option<Self> {
        let mut has_battery = false;
        let mut values = Vec::new();
        for row in rows {
            for field in row.series().fields {
                has_battery |= field.name == "battery";
                if selector.matches_field(&field.name) {
                    values.push((row.time, NamedValue { name: field.name, ..field.value.clone() }));
                }
            }
        }
        let leading = values.iter().rev().map(|(_, value)| value).min_by_key(|it| Rank::of(it))?;
        let name = leading.name.clone();
        values.retain(|(_, value)| value.name == name);

        let shown = descriptions.value(stream, &selector.tags, &name);
        // An error in place of a number makes no state of it, but 0 and 1 alone do.
        let may_be_flag = shown.kind.is_none() && shown.unit.is_none();
        let is_state = values.iter().all(|(_, value)| {
            shown.kind_of(value) == ValueKind::State
                || (may_be_flag && ["0", "1"].contains(&value.to_string().as_str()))
        });
        let mut pauses = Vec::new();
        for [(before, earlier), (time, value)] in values.array_windows() {
            let is_repeat = earlier.to_string() == value.to_string();
            // A broker's replay has the time of its reading, and is no heartbeat.
            if time != before || !is_repeat {
                pauses.push((time.abs_diff(*before), is_repeat));
            }
        }
        Some(Self { pauses, is_state, has_battery })
    }

    fn limit_ms(&self) -> Option<u64> {
        let usual_ms = self.usual_pause_ms().map(|ms| ms.saturating_mul(OVERDUE_PAUSES));
        if self.is_state && self.has_battery {
            let has_heartbeat = self.pauses.iter().any(|(_, is_repeat)| *is_repeat);
            return match usual_ms {
                Some(_) if !has_heartbeat => None,
                _ => usual_ms.max(Some(OVERDUE_DAILY_MS)),
            };
        }
        // A relay is silent until somebody switches it.
        if self.is_state && !self.has_steady_heartbeat() {
            return None;
        }
        Some(usual_ms.map_or(OVERDUE_DAILY_MS, |ms| ms.max(OVERDUE_MIN_MS)))
    }

    fn usual_pause_ms(&self) -> Option<u64> {
        let last = self.pauses.iter().rev().take(RHYTHM_READINGS - 1);
        let mut pauses = Vec::from_iter(last.map(|(ms, _)| *ms));
        if pauses.len() < RHYTHM_READINGS_MIN - 1 {
            return None;
        }
        pauses.sort_unstable();
        // The longest pause can be an earlier outage.
        pauses.iter().nth_back(1).copied()
    }

    /// Whether the state is repeated on a timer. A button repeats its event too, but at any time.
    fn has_steady_heartbeat(&self) -> bool {
        let repeats = self.pauses.iter().filter(|(_, is_repeat)| *is_repeat);
        let mut pauses = Vec::from_iter(repeats.map(|(ms, _)| *ms));
        pauses.sort_unstable();
        let Some(median) = pauses.get(pauses.len() / 2) else { return false };
        let steady = pauses.iter().filter(|ms| ms.abs_diff(*median) <= median / 10).count();
        *median >= 1_000 && steady >= RHYTHM_READINGS_MIN - 1 && steady * 2 > pauses.len()
    }
}

#[cfg(test)]
mod tests {
    use weft_api::content::decode;
    use weft_sdk::ContentType;

    use super::*;

    const START: u64 = 1_800_000_000_000;
    const MINUTE_MS: u64 = 60_000;

    /// The limit in hours. The sensor cycles through `payloads`, at these minutes.
    fn limit_h(payloads: &[&str], minutes: &[u64]) -> Option<u64> {
        let mut rows = Vec::new();
        for (minute, payload) in minutes.iter().zip(payloads.iter().cycle()) {
            let kind = if payload.starts_with('{') { ContentType::JSON } else { ContentType::TEXT };
            rows.extend(decode("d/state", kind, payload.as_bytes(), START + minute * MINUTE_MS));
        }
        let recent = Recent::of(&Descriptions::default(), "d/state", &Selector::default(), &rows)?;
        let mut times = vec![rows.last()?.time];
        for row in rows.iter().rev() {
            if row.time + STEP_MS < times[times.len() - 1] {
                times.push(row.time);
            }
        }
        Some(with_rests(recent.limit_ms()?, &times) / HOUR_MS)
    }

    /// Each tenth minute within these hours of these days.
    fn shifts(days: impl IntoIterator<Item = u64>, hours: std::ops::Range<u64>) -> Vec<u64> {
        let minutes = |day: u64| (day * 24 + hours.start) * 60..(day * 24 + hours.end) * 60;
        days.into_iter().flat_map(|day| minutes(day).step_by(10)).collect()
    }

    #[test]
    fn a_number_is_overdue_after_four_of_its_usual_pauses() {
        for (minutes, expected) in [
            (&[0, 1, 2, 3][..], 2),
            (&[0, 60, 49 * 60, 50 * 60, 51 * 60], 4),
            (&[0, 24 * 60, 48 * 60, 72 * 60], 96),
            (&[0, 60], 25),
        ] {
            assert_eq!(limit_h(&["-18", "-17"], minutes), Some(expected), "{minutes:?}");
        }
        assert_eq!(limit_h(&["-18", "-18", "-18", "error"], &[0, 1, 2, 3]), Some(2));
    }

    #[test]
    fn an_inverter_at_night_and_a_parked_truck_are_not_overdue() {
        for days in [2, 3, 14] {
            let limit = limit_h(&["1500"], &shifts(0..days, 8..16)).unwrap();
            assert!((17..60).contains(&limit), "{limit} h after {days} days");
        }
        let limit = limit_h(&["52"], &shifts((0..5).chain(7..12), 6..17)).unwrap();
        assert!((62..96).contains(&limit), "{limit} h for a weekend of 61 h");
    }

    #[test]
    fn earlier_outages_do_not_delay_the_alarm_of_a_steady_sensor() {
        let mut minutes = shifts(0..14, 0..24);
        minutes.retain(|it| !(3_000..3_600).contains(it) && !(9_000..9_600).contains(it));
        assert_eq!(limit_h(&["-18"], &minutes), Some(2));
        minutes.retain(|it| !(9_000..12_000).contains(it));
        assert_eq!(limit_h(&["-18"], &minutes), Some(2));
        assert_eq!(limit_h(&["-18"], &shifts([0, 5], 0..24)), Some(2));
    }

    #[test]
    fn a_state_is_overdue_only_if_it_has_a_heartbeat() {
        let (steady, random) = ([0, 5, 10, 15, 20, 25], [0, 3, 50, 58, 160, 175]);
        let open = r#"{"contact":false,"battery":90}"#;
        let closed = r#"{"contact":true,"battery":90}"#;
        for (payloads, minutes, expected) in [
            (&["open", "closed"][..], &steady[..], None),
            (&["1", "0"], &random, None),
            (&["pressed"], &random, None),
            (&[open, closed], &random, None),
            (&["ON"], &steady, Some(2)),
            (&[closed], &random, Some(25)),
            (&[closed], &[0], Some(25)),
        ] {
            assert_eq!(limit_h(payloads, minutes), expected, "{payloads:?} {minutes:?}");
        }
    }
}
