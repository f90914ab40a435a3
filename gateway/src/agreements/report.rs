//! Report: the agreement that receives a stream, and the readings and fuel of its bodies.

use weft_core::{
    agreement::FUEL_MAX,
    digest::BodyId,
    time::Time,
    tx::{AgreementCall, CallInput, Data, Payload},
};

use crate::queue::{Content, Entry};

/// Fuel per reading. The templates need most for a torque that arrives late.
const READING_FUEL: u32 = 7_000;

/// Fuel per byte of a reading. The JSON scanner of the templates needs 250.
const BYTE_FUEL: u32 = 400;

/// Fuel of a body for an accepted report, beside the fuel for its readings.
const BASE_FUEL: u32 = 40_000;

/// The agreement that receives a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ActiveReport {
    pub(crate) agreement: BodyId,
    /// A ledger time at which the agreement existed.
    pub(super) since: Time,
    pub(super) end: Time,
    pub(super) base_fuel: u32,
}

impl ActiveReport {
    pub(super) const fn new(agreement: BodyId, since: Time, end: Time) -> Self {
        Self { agreement, since, end, base_fuel: BASE_FUEL }
    }

    /// Whether the entry of `reports.toml` stops a report.
    pub(super) fn is_stop(&self) -> bool {
        self.end == Time::ZERO
    }

    /// Returns the messages with the stream of the first one, as far as no sealed body precedes.
    pub(crate) fn candidates(mut entries: Vec<Entry>) -> Vec<Entry> {
        let sealed = entries.iter().position(|entry| matches!(entry.content, Content::Sealed(_)));
        entries.truncate(sealed.unwrap_or(entries.len()));
        let stream = entries.first().and_then(parts).map(|(stream, _)| stream.to_owned());
        entries.retain(|entry| parts(entry).is_some_and(|(one, _)| Some(one) == stream.as_deref()));
        entries
    }

    /// Returns the earliest readings for which the fuel suffices, in the order of their times. Most
    /// modules ignore a reading that follows a later one.
    pub(crate) fn select(&self, mut entries: Vec<Entry>) -> Vec<Entry> {
        entries.sort_by_key(|entry| match entry.content {
            Content::Reading { time, .. } => time,
            _ => Time::ZERO,
        });
        let mut fuel = self.base_fuel;
        let fitting = entries.iter().filter_map(parts).take_while(|(_, cost)| {
            fuel = fuel.saturating_add(*cost);
            fuel <= FUEL_MAX
        });
        entries.truncate(fitting.count().max(1));
        entries
    }

    /// Returns the payload that reports `data`, which contains the messages `entries`.
    pub(crate) fn payload(&self, data: Data, entries: &[Entry]) -> Payload {
        let costs = entries.iter().filter_map(parts).map(|(_, cost)| cost);
        let fuel = costs.fold(self.base_fuel, u32::saturating_add).min(FUEL_MAX);
        let input = CallInput::Reading(data);
        Payload::AgreementCall(Box::new(AgreementCall { agreement: self.agreement, fuel, input }))
    }
}

/// Returns stream and fuel of a public reading.
fn parts(entry: &Entry) -> Option<(&str, u32)> {
    let Content::Reading { stream, bytes, .. } = &entry.content else { return None };
    let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
    Some((stream, length.saturating_mul(BYTE_FUEL).saturating_add(READING_FUEL)))
}

#[cfg(test)]
mod tests {
    use weft_core::tx::{ContentType, StreamName};

    use super::*;
    use crate::upload::MessageId;

    /// A body with too little fuel would fail, and be sent again.
    #[test]
    fn a_body_has_fuel_for_each_selected_reading() {
        let (stream, content_type, time) = ("box/temp", ContentType::TEXT, Time::ZERO);
        let entry = |id| Entry {
            id: MessageId(id),
            device: "box".parse().unwrap(),
            received: time,
            content: Content::Reading {
                stream: stream.into(),
                content_type,
                time,
                bytes: "3.5".into(),
            },
        };
        let (report, cost) = (ActiveReport::new(BodyId::ZERO, time, time), 7_000 + 3 * 400);
        for (waiting, count) in [(1, 1), (5, 5), (10_000, (FUEL_MAX - BASE_FUEL) / cost)] {
            let selected = report.select((0..waiting).map(entry).collect());
            let stream = StreamName::parse(stream).unwrap();
            let data = Data { stream, content_type, bytes: "3.5".into() };
            let Payload::AgreementCall(call) = report.payload(data, &selected) else { panic!() };
            assert_eq!((selected.len(), call.fuel), (count as usize, BASE_FUEL + count * cost));
        }
    }
}
