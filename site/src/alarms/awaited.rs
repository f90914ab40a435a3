//! Awaited readings: the alarms about what has never arrived, and the summary of an upgrade.
//!
//! Invariants: all that was missing before the upgrade to 0.5.0 shares one message. So do the
//! devices beyond the first few, and none of them gets an alarm of its own later.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use weft_text::format::span;
use weft_watch::{Event, Finding, Report};

use super::{receiver::Receiver, state::State};
use crate::{backup::BackupHealth, rights::reaches, values::rhythm::OVERDUE_MIN_MS};

/// The start of the subject of a first reading that is late.
pub(super) const ARRIVAL_PREFIX: &str = "first reading of ";
pub(super) const UPGRADE_SUBJECT: &str = "upgrade";

/// Late readings that get an alarm of their own, and the names in a summary.
const ALARMS_MAX: usize = 16;
const NAMED_MAX: usize = 8;

/// A first reading that has not arrived.
pub(super) struct Expected {
    /// The time after which that is an alarm.
    limit_ms: u64,
    text: String,
}

/// The receivers' knowledge of such a reading.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Awaited {
    /// Nothing yet. It is expected since this time.
    Since(u64),
    Reported,
    /// Named in one alarm about further ones.
    Grouped,
    /// Named in the summary of the upgrade.
    Excused,
}

impl Expected {
    pub(super) fn device(name: &str, limit_ms: u64) -> Self {
        let text = format!(
            "{name} has not sent its first reading within {}, so no rule can watch it; check its \
             address and token, or run `weft device off {name}`",
            span(limit_ms)
        );
        Self { limit_ms, text }
    }
}

impl State {
    /// The time within which the rules expect a first reading; `None` if none fits the device.
    pub(super) fn arrival_limit_ms(&self, device: &str) -> Option<u64> {
        let rules = self.rules().iter().map(|rule| &rule.definition);
        let fitting = rules.filter(|rule| reaches(&rule.stream, device));
        fitting.map(|rule| rule.when.silence_ms.unwrap_or(OVERDUE_MIN_MS)).min()
    }

    /// Takes the devices that have never sent, and reports those that are late. So it does with
    /// each rule that has never seen its sensor although its device sends, as a bridge does.
    pub(super) fn await_first_readings(&mut self, mut expected: BTreeMap<String, Expected>) {
        expected.extend(self.blind_rules(&expected));
        let now = self.now;
        let before = self.awaited.clone();
        self.awaited.retain(|name, _| expected.contains_key(name));
        let mut reported = self.awaited.values().filter(|it| **it == Awaited::Reported).count();
        let mut problems = BTreeMap::new();
        for (name, Expected { limit_ms, text }) in expected {
            let subject = format!("{ARRIVAL_PREFIX}{name}");
            let first = if self.is_upgrading { Awaited::Excused } else { Awaited::Since(now) };
            let awaited = self.awaited.entry(name).or_insert(first);
            if let Awaited::Since(since) = *awaited {
                *awaited = if now.saturating_sub(since) <= limit_ms {
                    Awaited::Since(since.min(now))
                } else if reported < ALARMS_MAX {
                    reported += 1;
                    Awaited::Reported
                } else {
                    Awaited::Grouped
                };
            }
            if *awaited == Awaited::Reported {
                problems.insert(subject, BackupHealth::Problem(text));
            }
        }
        if let Some(names) = name_some(&self.awaited_as(Awaited::Grouped)) {
            let text = format!("more have never sent: {names}; see `weft device list`");
            problems
                .insert(format!("{ARRIVAL_PREFIX}further devices"), BackupHealth::Problem(text));
        }
        self.is_unsaved |= self.awaited != before;
        self.handle_problems(now, ARRIVAL_PREFIX, problems);
    }

    /// Sends the one message of the upgrade. Its incident lasts while anything has its excuse.
    pub(super) fn summarise_upgrade(&mut self) {
        let excused = self.quiet().filter(|(_, quiet)| quiet.is_excused);
        let streams = BTreeSet::from_iter(excused.map(|(_, quiet)| quiet.sensor.stream.as_str()));
        let mut parts = Vec::new();
        if let Some(names) = name_some(&streams) {
            parts.push(format!(
                "these sensors were overdue before the upgrade, and get no alarm for that: \
                 {names}; repair each one, or run `weft alarm forget STREAM`. `weft value list` \
                 marks all"
            ));
        }
        if let Some(names) = name_some(&self.awaited_as(Awaited::Excused)) {
            parts.push(format!(
                "these have never had a reading: {names}; check each one, or run `weft device off \
                 NAME` or `weft alarm remove NAME`"
            ));
        }
        let is_problem = !parts.is_empty();
        let is_first = std::mem::take(&mut self.is_upgrading);
        if is_first {
            self.is_unsaved = true;
            let general = Vec::from_iter(self.outboxes.general().map(Receiver::name));
            let names = name_some(&general.iter().map(String::as_str).collect());
            parts.push(format!(
                "since Weft 0.5.0, alarm rules report overdue sensors, and a rule without \
                 receivers sends to {}; see `weft alarm list`",
                names.as_deref().unwrap_or("each named one")
            ));
            parts.extend(self.open_for_all());
        }
        let cause = parts.join(". Also, ");
        if is_problem {
            self.handle_problem(self.now, UPGRADE_SUBJECT, BackupHealth::Problem(cause));
        } else if is_first {
            let finding = Finding::Site { subject: UPGRADE_SUBJECT.to_owned(), cause };
            self.report_to_all(Report { event: Event::Notice, time: self.now, finding });
        } else {
            self.handle_problem(self.now, UPGRADE_SUBJECT, BackupHealth::Fine);
        }
    }

    /// The rules that lack a reading for another cause than one of the silent `devices`.
    fn blind_rules(&self, devices: &BTreeMap<String, Expected>) -> Vec<(String, Expected)> {
        let mut blind = Vec::new();
        for rule in self.rules().iter().filter(|rule| !rule.is_quiet) {
            let definition = &rule.definition;
            let name = format!("rule {}", definition.name);
            // A rule that reads its sensors again has found nothing new so far.
            let is_blind =
                if rule.is_started { rule.is_blind() } else { self.awaited.contains_key(&name) };
            if !is_blind || devices.keys().any(|device| reaches(&definition.stream, device)) {
                continue;
            }
            let limit_ms = definition.when.silence_ms.unwrap_or(OVERDUE_MIN_MS);
            let text = format!(
                "the {name} has waited {} for a first reading of {}; check the sensor, and the \
                 names in `weft alarm list`",
                span(limit_ms),
                definition.stream
            );
            blind.push((name, Expected { limit_ms, text }));
        }
        blind
    }

    fn awaited_as(&self, state: Awaited) -> BTreeSet<&str> {
        self.awaited.iter().filter(|(_, it)| **it == state).map(|(name, _)| name.as_str()).collect()
    }
}

fn name_some(names: &BTreeSet<&str>) -> Option<String> {
    let named = Vec::from_iter(names.iter().copied().take(NAMED_MAX)).join(", ");
    match names.len() {
        0 => None,
        1..=NAMED_MAX => Some(named),
        count => Some(format!("{named}, and {} more", count - NAMED_MAX)),
    }
}
