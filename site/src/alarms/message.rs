//! Messages for the person on call: shown names, values with units, local times and a link.
//!
//! Invariants: a message that lacks room for all reports keeps the most urgent ones, and takes them
//! from all rules in turn. It counts the others. No recovery takes the place of an alarm.

use std::{cmp::Reverse, collections::BTreeMap};

use jiff::{Timestamp, civil::DateTime, tz::TimeZone};
use weft_api::content::foreign;
use weft_watch::{
    Event, Finding, Sensor, Side,
    webhook::{CHAT_BYTES_MAX, ChatMessage, Content, shorten},
};

use super::{mail::Mail, outbox::Entry};
use crate::{site::Site, values::Descriptions};

/// A phone shows few lines, and the link leads to all incidents.
const CHAT_ROOM: Room = Room { lines: 8, bytes: CHAT_BYTES_MAX };
const MAIL_ROOM: Room = Room { lines: 500, bytes: 100_000 };

/// Characters of a sensor's name in a title.
const TITLE_NAME_CHARS_MAX: usize = 60;

/// Writes reports as the site shows them at one moment.
pub(super) struct Writer {
    pub(super) site: String,
    pub(super) zone: TimeZone,
    pub(super) descriptions: Descriptions,
    pub(super) console_url: Option<String>,
}

/// The limits of the reports in one message.
#[derive(Clone, Copy)]
struct Room {
    lines: usize,
    bytes: usize,
}

/// One of the reports that share a message.
struct Batched<'a> {
    entry: &'a Entry,
    /// Its place in the outbox.
    position: usize,
    /// The time of the recovery, if the same message has that of this alarm.
    ended: Option<u64>,
}

/// The most urgent one first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Urgency {
    Alarm,
    Reminder,
    Silence,
    Notice,
    Recovery,
}

impl Writer {
    pub(super) fn of(site: &Site) -> Self {
        Self {
            site: site.name().to_owned(),
            zone: site.time_zone(),
            descriptions: Descriptions::of(site),
            console_url: site.console_url().ok(),
        }
    }

    /// The released content, with the text and the link that a person would get.
    pub(super) fn webhook(&self, entry: &Entry) -> Content {
        let mut content = entry.content();
        let report = Batched { entry, position: 0, ended: None };
        content.insert("text", self.line(&report));
        if let Some(link) = self.link(&[report]) {
            content.insert("link", link);
        }
        content
    }

    pub(super) fn chat(&self, entries: &[Entry]) -> ChatMessage {
        self.digest(entries, CHAT_ROOM)
    }

    pub(super) fn mail(&self, entries: &[Entry]) -> Mail {
        let ChatMessage { title, mut lines, link, .. } = self.digest(entries, MAIL_ROOM);
        lines.extend(link.map(|link| format!("\r\n{link}")));
        // A retry with further reports needs another id.
        let ends = entries.first().into_iter().chain(entries.last());
        Mail {
            id: Vec::from_iter(ends.map(|entry| entry.id.as_str())).join("."),
            subject: title.unwrap_or_default(),
            text: lines.join("\r\n") + "\r\n",
            attachments: Vec::new(),
        }
    }

    /// The most urgent report, and then the others from the newest one on.
    fn digest(&self, entries: &[Entry], room: Room) -> ChatMessage {
        let ranked = rank(entries);
        let mut shown = Vec::new();
        let mut bytes = 0;
        for report in ranked.iter().take(room.lines) {
            let line = shorten(&self.line(report));
            bytes += line.len();
            if bytes > room.bytes {
                break;
            }
            shown.push((report.position, line));
        }
        if let Some(further) = shown.get_mut(1..) {
            further.sort_by_key(|(position, _)| Reverse(*position));
        }
        let mut lines = Vec::from_iter(shown.into_iter().map(|(_, line)| line));
        lines.extend(count_omitted(ranked.get(lines.len()..).unwrap_or_default()));
        ChatMessage {
            title: self.title(&ranked),
            lines,
            link: self.link(&ranked),
            has_alarm: entries.iter().any(|entry| shown_event(entry) == Event::Alarm),
        }
    }

    fn title(&self, ranked: &[Batched<'_>]) -> Option<String> {
        let (Batched { entry: first, .. }, further) = ranked.split_first()?;
        let mut title = format!("[{}] {}", self.site, label(first));
        if let Some(rule) = &first.rule {
            title += &format!(" {rule}");
        }
        let name = match &first.report.finding {
            Finding::Device { device, .. } => Some(self.descriptions.device(device)),
            _ => sensor_of(first).map(|it| self.descriptions.sensor(&it.stream, &it.tags)),
        };
        if let Some(name) = name {
            title += ": ";
            title.extend(foreign::line(&name).chars().take(TITLE_NAME_CHARS_MAX));
        }
        if !further.is_empty() {
            title += &format!(", and {} more", further.len());
        }
        Some(title)
    }

    /// Leads to the incident of the most urgent report, or to all if another one is as urgent.
    fn link(&self, ranked: &[Batched<'_>]) -> Option<String> {
        let console = self.console_url.as_ref()?;
        let first = ranked.first()?;
        let mut as_urgent = ranked.iter().take_while(|report| report.class() == first.class());
        match incident_of(first.entry) {
            Some(id) if as_urgent.all(|report| incident_of(report.entry) == Some(id)) => {
                Some(format!("{console}#/incident/{id}"))
            }
            _ => Some(format!("{console}#/alarms")),
        }
    }

    /// Has the time, because a delivery can be hours late.
    fn line(&self, report: &Batched<'_>) -> String {
        let entry = report.entry;
        let mut facts = Vec::new();
        match &entry.incident {
            Some(incident) if entry.is_reminder() => {
                facts.push(format!("not acknowledged since {}", self.time(incident.start)));
            }
            // The sentence has the time that matters.
            _ if entry.is_silence() && entry.is_alarm() => {}
            // A wrong clock has stated that time.
            Some(incident) if entry.report.time < incident.start => {}
            _ if matches!(entry.report.finding, Finding::Backlog { .. }) => {}
            _ => facts.push(self.time(entry.report.time)),
        }
        facts.extend(report.ended.map(|end| format!("ended {}", self.time(end))));
        facts.extend(entry.rule.as_ref().map(|rule| format!("rule {rule}")));
        let mut line = format!("{} {}", label(entry), self.sentence(entry));
        if !facts.is_empty() {
            line += &format!(" ({})", facts.join(", "));
        }
        foreign::line(&line).into_owned()
    }

    fn sentence(&self, entry: &Entry) -> String {
        let event = entry.report.event;
        let value_of = |sensor: &Sensor, field: &str| {
            self.descriptions.value(&sensor.stream, &sensor.tags, field)
        };
        match &entry.report.finding {
            Finding::Limit { sensor, field, value, side, limit, peak } => {
                let shown = value_of(sensor, field);
                let verb = verb(event, "is no longer");
                let side = if *side == Side::Above { "above" } else { "below" };
                let value = shown.number(*value);
                let limit = shown.number(*limit);
                let peak = peak.map(|peak| format!("; its peak was {}", shown.number(peak.value)));
                format!(
                    "{} {value} {verb} {side} {limit}{}",
                    shown.title(),
                    peak.unwrap_or_default()
                )
            }
            Finding::State { sensor, field, state } => {
                let shown = value_of(sensor, field);
                format!("{} {} \"{}\"", shown.title(), verb(event, "is now"), shown.state(state))
            }
            Finding::Silence { sensor, field, last_reading } => {
                let name = match field {
                    Some(field) => value_of(sensor, field).title(),
                    None => self.descriptions.sensor(&sensor.stream, &sensor.tags),
                };
                match event {
                    Event::Recovery => format!("{name} sends again"),
                    _ => format!("{name} has been silent since {}", self.time(*last_reading)),
                }
            }
            Finding::Backlog { since, until, streams } => format!(
                "readings that arrived more than a day late had excursions from {} to {}, in {}",
                self.format(*since, "%-d %b %Y"),
                self.format(*until, "%-d %b %Y"),
                streams.join(", ")
            ),
            _ => match sensor_of(entry) {
                Some(Sensor { stream, tags }) => {
                    format!("{}: {}", self.descriptions.sensor(stream, tags), entry.report.text())
                }
                None => self.with_local_times(&entry.report.message(&entry.subject)),
            },
        }
    }

    /// The parts of a site state their problems as texts, with times in UTC. The year stays,
    /// because it can be all that is wrong with a clock.
    fn with_local_times(&self, text: &str) -> String {
        let localize = |part: &str| {
            let start = part.len().checked_sub("2000-01-01 00:00:00.000 UTC".len())?;
            let (before, stated) = part.split_at_checked(start)?;
            let stated = DateTime::strptime("%Y-%m-%d %H:%M:%S%.f UTC", stated).ok()?;
            let time_ms = TimeZone::UTC.to_timestamp(stated).ok()?.as_millisecond();
            let local = self.format(u64::try_from(time_ms).ok()?, "%a %-d %b %Y %H:%M %Z");
            Some(format!("{before}{local}"))
        };
        let parts = text.split_inclusive(" UTC");
        parts.map(|part| localize(part).unwrap_or_else(|| part.to_owned())).collect()
    }

    /// The zone tells the two hours apart that the end of summer time repeats.
    fn time(&self, time_ms: u64) -> String {
        self.format(time_ms, "%a %-d %b %H:%M %Z")
    }

    fn format(&self, time_ms: u64, pattern: &str) -> String {
        let time = Timestamp::from_millisecond(i64::try_from(time_ms).unwrap_or(i64::MAX));
        let local = time.unwrap_or(Timestamp::UNIX_EPOCH).to_zoned_datetime(self.zone.clone());
        local.strftime(pattern).to_string()
    }
}

impl Batched<'_> {
    /// An alarm that has ended yields to those that last.
    fn class(&self) -> (Urgency, bool) {
        (urgency(self.entry), self.ended.is_some())
    }
}

/// The entries in the order in which they get room.
fn rank(entries: &[Entry]) -> Vec<Batched<'_>> {
    let mut ends = BTreeMap::new();
    let mut counts = BTreeMap::<_, usize>::new();
    let mut noise = BTreeMap::<_, usize>::new();
    let mut turns = Vec::new();
    for (position, entry) in entries.iter().enumerate().rev() {
        let mut report = Batched { entry, position, ended: None };
        match incident_of(entry) {
            Some(id) if entry.is_alarm() => report.ended = ends.get(id).copied(),
            Some(id) if entry.report.event == Event::Recovery => {
                ends.insert(id, entry.report.time);
            }
            _ => {}
        }
        let count = counts.entry((report.class(), &entry.rule)).or_default();
        turns.push((*count, report));
        *count += 1;
        *noise.entry(&entry.rule).or_default() += usize::from(!entry.is_silence());
    }
    // In each turn, a quiet rule comes first. The sort is stable, so the newest report breaks ties.
    turns.sort_by_key(|(turn, report)| (report.class(), *turn, noise.get(&report.entry.rule)));
    turns.into_iter().map(|(_, report)| report).collect()
}

fn count_omitted(ranked: &[Batched<'_>]) -> Option<String> {
    let mut counts = BTreeMap::<Urgency, usize>::new();
    for report in ranked {
        *counts.entry(urgency(report.entry)).or_default() += 1;
    }
    let parts = counts.into_iter().map(|(urgency, count)| {
        let (one, many) = match urgency {
            Urgency::Alarm => ("alarm", "alarms"),
            Urgency::Reminder => ("reminder", "reminders"),
            Urgency::Silence => ("alarm of a silent sensor", "alarms of silent sensors"),
            Urgency::Notice => ("notice", "notices"),
            Urgency::Recovery => ("recovery", "recoveries"),
        };
        format!("{count} {}", if count == 1 { one } else { many })
    });
    (!ranked.is_empty()).then(|| format!("Not shown: {}", Vec::from_iter(parts).join(", ")))
}

/// A rule can precede its sensor, so a missing match must not look like a value beyond its limit.
const fn shown_event(entry: &Entry) -> Event {
    if matches!(entry.report.finding, Finding::NoMatch) {
        Event::Notice
    } else {
        entry.report.event
    }
}

fn urgency(entry: &Entry) -> Urgency {
    match shown_event(entry) {
        Event::Alarm if entry.is_silence() => Urgency::Silence,
        Event::Alarm if entry.is_reminder() => Urgency::Reminder,
        Event::Alarm => Urgency::Alarm,
        Event::Notice => Urgency::Notice,
        Event::Recovery => Urgency::Recovery,
    }
}

fn label(entry: &Entry) -> &'static str {
    match shown_event(entry) {
        Event::Alarm if entry.is_reminder() => "REMINDER",
        Event::Alarm => "ALARM",
        Event::Notice => "NOTICE",
        Event::Recovery => "RECOVERY",
    }
}

const fn verb(event: Event, of_recovery: &'static str) -> &'static str {
    match event {
        Event::Alarm => "is",
        Event::Recovery => of_recovery,
        Event::Notice => "arrived late, and was",
    }
}

const fn sensor_of(entry: &Entry) -> Option<&Sensor> {
    match &entry.report.finding {
        Finding::Limit { sensor, .. }
        | Finding::State { sensor, .. }
        | Finding::Silence { sensor, .. }
        | Finding::Clock { sensor, .. } => Some(sensor),
        _ => None,
    }
}

fn incident_of(entry: &Entry) -> Option<&str> {
    entry.incident.as_ref().map(|incident| incident.id.as_str())
}

#[cfg(test)]
mod tests {
    use weft_text::format::date;

    use super::*;

    #[test]
    fn the_times_in_a_problem_become_local() {
        let writer = Writer {
            site: "acme".to_owned(),
            zone: TimeZone::posix("CET-1").unwrap(),
            descriptions: Descriptions::default(),
            console_url: None,
        };
        let text = format!("refused at {}; send UTC", date(1_800_000_000_000));
        let local = writer.with_local_times(&text);
        assert_eq!(local, "refused at Fri 15 Jan 2027 09:00 CET; send UTC");
    }
}
