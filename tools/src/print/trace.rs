//! A trace as text, for `weft trace` and `weft verify`.
//!
//! Invariant: the text of a company can add no line.

use jiff::{Timestamp, tz::TimeZone};
use weft_api::content::foreign;
use weft_text::format::{columns, padded};
use weft_trace::{
    Assessment, Balance, Direction, Id, Shipment, ShipmentKind, Stay, Trace, TracedEvent,
};

/// Width to which names are padded. A longer name shifts its own line only.
const COLUMN_CHARS_MAX: usize = 24;

/// A trace with the options of its display.
pub(crate) struct TraceText<'a> {
    pub(crate) trace: &'a Trace,
    pub(crate) assessment: &'a Assessment,
    pub(crate) zone: TimeZone,
    pub(crate) has_ids: bool,
}

impl TraceText<'_> {
    /// The whole text, with the lines of `sensors` before the warnings.
    pub(crate) fn render(&self, sensors: impl IntoIterator<Item = String>) -> String {
        let Trace { item, events, contents, contacts, warnings, .. } = self.trace;
        let name = Some(self.trace.name(item)).filter(|name| *name != item.label());
        let proved = events.iter().filter(|event| event.proved).count();
        let companies = counted(self.trace.companies(), "company", "companies");
        [
            section("item", [format!("{item}  {}", name.unwrap_or_default())]),
            section("backward", self.events(Direction::Backward)),
            section("forward", self.events(Direction::Forward)),
            section("contents", contents.iter().map(|stay| self.stay(stay))),
            section("contact", contacts.iter().map(|stay| self.stay(stay))),
            section("sensors", sensors),
            section("warning", warnings.iter().cloned()),
            section("balance", self.balances()),
            format!(
                "{} of {companies}, {proved} proved\n",
                counted(events.len(), "event", "events")
            ),
        ]
        .concat()
    }

    /// For each lot, its inflow and its rest, and below them one line for each receiver.
    pub(crate) fn balances(&self) -> impl Iterator<Item = String> {
        self.assessment.balances.iter().flat_map(|balance| {
            let Balance { lot, made, received, returned, used, shipped, unaccounted, .. } = balance;
            let inflow = match (made, received) {
                (None, Some(received)) => format!("received {received}"),
                _ => format!("made {}", made.clone().unwrap_or_default()),
            };
            let used = used.iter().map(|used| format!("  used {used}"));
            let shipped = shipped.iter().map(|shipment| self.shipment(shipment));
            let returned = returned.iter().map(|returned| format!("  returned {returned}"));
            let rest = match unaccounted.quantity {
                Some(rest) if rest < 0.0 => {
                    format!("  unaccounted {unaccounted}: more left than came")
                }
                _ => format!("  unaccounted {unaccounted}"),
            };
            [format!("{}: {inflow}", lot.label())]
                .into_iter()
                .chain(used)
                .chain(shipped)
                .chain(returned)
                .chain([rest])
        })
    }

    /// The direction and the period that the trace is limited to.
    pub(crate) fn filter(&self) -> String {
        let request = &self.trace.request;
        let direction = match (request.backward, request.forward) {
            (true, false) => "backward only",
            (false, true) => "forward only",
            _ => "both directions",
        };
        let period = match (request.since, request.until) {
            (None, None) => "all times".to_owned(),
            (None, Some(until)) => format!("only before {}", self.time(until)),
            (Some(since), until) => format!("only {}", self.interval(since, until)),
        };
        format!("{direction}, {period}")
    }

    pub(crate) fn interval(&self, from_ms: i64, until_ms: Option<i64>) -> String {
        match until_ms {
            Some(until_ms) => format!("{} to {}", self.time(from_ms), self.time(until_ms)),
            None => format!("since {}", self.time(from_ms)),
        }
    }

    fn events(&self, direction: Direction) -> impl Iterator<Item = String> {
        let events = &self.trace.events;
        let width = |text: fn(&TracedEvent) -> &str| {
            let longest = events.iter().map(|event| columns(text(event))).max();
            longest.unwrap_or(0).min(COLUMN_CHARS_MAX)
        };
        let names = width(|event| &event.company.name);
        let steps = width(|event| &event.step);
        let selected = events.iter().enumerate().filter(move |(_, one)| one.direction == direction);
        selected.map(move |(index, event)| {
            let TracedEvent { company, step, summary, id, .. } = event;
            let time = self.time(event.time);
            let (name, step) = (padded(&company.name, names), padded(step, steps));
            let mut line = format!("{time}  {name}  {step}  {summary}");
            line.extend(event.corrected.then_some(" (corrected)"));
            line.extend((!event.proved).then_some(" (not proved)"));
            // A time shows whole minutes, and must not claim an earlier one than the proof.
            let not_after = self.assessment.not_after.get(index).copied().flatten();
            line.extend(
                not_after.map(|ms| {
                    format!("  (stated before {})", self.time(ms.saturating_add(59_999)))
                }),
            );
            line.extend(self.has_ids.then(|| format!("  {id}")));
            line
        })
    }

    fn shipment(&self, Shipment { to, kind, quantity, .. }: &Shipment) -> String {
        let name = |to: &Id| self.trace.name(to);
        let to = to.as_ref().map_or_else(|| "an unnamed receiver".to_owned(), name);
        match kind {
            ShipmentKind::Direct => format!("  shipped {quantity} to {to}"),
            ShipmentKind::Onward => format!("  passed on {quantity} to {to}"),
            _ => format!("  possibly {quantity} to {to}"),
        }
    }

    fn stay(&self, Stay { item, container, from, until, .. }: &Stay) -> String {
        format!("{}  {item} in {}", self.interval(*from, *until), self.trace.name(container))
    }

    fn time(&self, ms: i64) -> String {
        let Ok(instant) = Timestamp::from_millisecond(ms) else { return format!("{ms} ms") };
        let offset = self.zone.to_offset(instant);
        let local = offset.to_datetime(instant);
        let zone = if offset.is_zero() { "Z".to_owned() } else { offset.to_string() };
        format!("{} {:02}:{:02}{zone}", local.date(), local.hour(), local.minute())
    }
}

/// Lines with a title in front of the first one.
pub(crate) fn section(mut title: &str, lines: impl IntoIterator<Item = String>) -> String {
    String::from_iter(lines.into_iter().map(|line| {
        format!("{:<9} {}\n", std::mem::take(&mut title), foreign::line(line.trim_end()))
    }))
}

/// A number with its noun.
pub(crate) fn counted(count: usize, singular: &str, plural: &str) -> String {
    format!("{count} {}", if count == 1 { singular } else { plural })
}
