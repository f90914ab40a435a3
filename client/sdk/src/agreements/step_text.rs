//! Texts of a step: one line for its action, one for each effect, and one for the result.

use std::{fmt, ops::Range};

use serde::Serialize;
use weft_api::{content, derived::is_selector};
use weft_core::{
    agreement::{Action, Agreement, Answer, Effect, Event, Level, Member, Origin, Step},
    market::batch::Reading,
    time::Time,
};
use weft_text::format::{date, grouped, minute, missing_text, values};

use super::rules::{Rules, clean};

pub(crate) use weft_views::measured;

/// Maximum length of a statement or a reading in a line, in characters.
const QUOTE_CHARS_MAX: usize = 80;

/// A line without control characters. The names of the fields are part of the interface.
#[derive(Clone, Debug, Serialize)]
pub struct StepLine {
    /// Ledger time of the step, in ms.
    pub time: u64,
    /// One word, such as `reading`, `paid` or `ended`.
    pub kind: &'static str,
    /// The event or the effect, for people.
    pub text: String,
}

impl StepLine {
    /// The line that stands for the steps `numbers`. Its time is the start of the agreement, or
    /// else the deadline of the proposal.
    #[doc(hidden)]
    pub fn pruned(numbers: &Range<u64>, agreement: &Agreement) -> Self {
        let time = agreement.start.unwrap_or(agreement.spec.deadline);
        let text = format!("{}; an archive node has all steps", missing_text(numbers));
        Self { time: time.as_millis(), kind: "pruned", text }
    }

    /// The line after its time.
    pub fn dated(&self) -> String {
        format!("{}  {self}", minute(Time::from_millis(self.time)))
    }
}

impl fmt::Display for StepLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:<10} {}", self.kind, self.text)
    }
}

impl Rules {
    /// The lines of `step`. `effects` are those that [`Agreement::apply`] returned, and `after` is
    /// the agreement after the step.
    pub fn lines(&self, step: &Step, effects: &[Effect], after: &Agreement) -> Vec<StepLine> {
        let effects = effects.iter().map(|effect| self.effect_text(effect));
        let result = self.result(after).map(|(_, text)| ("ended", text));
        let all = [self.action_text(step, after)].into_iter().chain(effects);
        let all = all.chain(self.last_timer_text(&step.action, after)).chain(result);
        all.map(|(kind, text)| StepLine { time: step.time.as_millis(), kind, text }).collect()
    }

    /// The lines of a step whose predecessors are pruned, without the deposits that return at the
    /// end. `current` is a later state of the agreement. `is_last`: `step` gave that state.
    pub fn lines_without_replay(
        &self,
        step: &Step,
        current: &Agreement,
        is_last: bool,
    ) -> Vec<StepLine> {
        let effects = match &step.action {
            Action::Run {
                answer: Answer::Proceed { effects, .. } | Answer::End { effects, .. },
                ..
            } => effects.as_slice(),
            _ => &[],
        };
        let effects = effects.iter().map(|effect| self.effect_text(effect));
        let result = self.result(current).filter(|_| is_last).map(|(_, text)| ("ended", text));
        let all = [self.action_text(step, current)].into_iter().chain(effects).chain(result);
        all.map(|(kind, text)| StepLine { time: step.time.as_millis(), kind, text }).collect()
    }

    fn action_text(&self, step: &Step, agreement: &Agreement) -> (&'static str, String) {
        match &step.action {
            Action::Propose { .. } => ("proposed", format!("by {}", self.party(0))),
            Action::Accept(party) => ("accepted", format!("by {}", self.party(*party))),
            Action::Run { event, .. } => self.event_text(event, agreement),
            Action::TimerFailed => ("timer", "the module failed or rejected the timer".to_owned()),
            Action::TopUp { party, amount } => {
                ("topped up", format!("{amount} by {}", self.party(*party)))
            }
            Action::ExpiringVote { member, expiry, .. } if *expiry < step.time => {
                ("withdrawn", format!("vote of {}", self.role(*member)))
            }
            Action::Vote { member, effects } | Action::ExpiringVote { member, effects, .. } => {
                let effects = effects.iter().map(|effect| self.effect_text(effect).1);
                let parts = Vec::from_iter(effects.chain(["all remainders return".to_owned()]));
                let expiry = step.action.vote_expiry().filter(|_| !agreement.has_ended());
                let until = expiry.map(|time| date(time.min(agreement.end_in_force()).as_millis()));
                let until = until.map_or(String::new(), |until| format!("; valid until {until}"));
                ("vote", format!("{}: {}{until}", self.role(*member), parts.join(", ")))
            }
            Action::Halt { halt, .. } => {
                let from = minute(halt.from);
                let to = minute(halt.to);
                let end = minute(agreement.end_in_force());
                ("halt", format!("of the ledger from {from} to {to}; now ends by {end}"))
            }
            Action::Expire if step.body.is_some() => ("declined", "by an invited party".to_owned()),
            Action::Expire => ("expired", "the time of the agreement is over".to_owned()),
            _ => ("step", "unknown to this version".to_owned()),
        }
    }

    /// A template declares as many timer events as it needs. Another module can run out of them.
    fn last_timer_text(
        &self,
        action: &Action,
        after: &Agreement,
    ) -> Option<(&'static str, String)> {
        let is_timer =
            matches!(action, Action::Run { event: Event::Timer, .. } | Action::TimerFailed);
        let is_last = is_timer && after.timers_left == 0 && !after.has_ended();
        let count = after.spec.timers;
        (is_last && self.template.is_none())
            .then(|| ("warning", format!("all {count} timer events are used; no further one runs")))
    }

    fn event_text(&self, event: &Event, agreement: &Agreement) -> (&'static str, String) {
        match event {
            Event::Start => ("started", format!("ends by {}", minute(agreement.spec.end))),
            Event::Timer => ("timer", "a deadline has passed".to_owned()),
            Event::Statement { by, text, .. } => {
                let text = shorten(clean(&String::from_utf8_lossy(text)));
                ("statement", format!("{}: {text}", self.role(*by)))
            }
            Event::Readings { source, origin, chunk, .. } => {
                let source = agreement.spec.sources.get(usize::from(*source));
                let stream = source.map_or("", |source| source.stream.as_str());
                let stream =
                    if is_selector(stream) { format!("{stream:.15}") } else { clean(stream) };
                let kind = if *origin == Origin::Live { "reading" } else { "evidence" };
                (kind, format!("{stream}: {}", readings_text(&stream, measured(chunk, *origin))))
            }
            _ => ("event", "unknown to this version".to_owned()),
        }
    }

    fn effect_text(&self, effect: &Effect) -> (&'static str, String) {
        match effect {
            Effect::Pay { from, to, amount } if from == to => {
                ("returned", format!("{} to {}", grouped(*amount), self.party(*to)))
            }
            Effect::Pay { from, to, amount } => {
                let from = self.party(*from);
                let to = self.party(*to);
                ("paid", format!("{} from {from} to {to}", grouped(*amount)))
            }
            Effect::Transfer { device, to } => {
                ("transfer", format!("device {device} to {}", self.party(*to)))
            }
            Effect::Grant { device, to, actions, expiry } => {
                let to = self.party(*to);
                let until = minute(*expiry);
                ("granted", format!("{actions} on device {device} to {to} until {until}"))
            }
            Effect::Notify { level: Level::Info, text } => ("notice", clean(text)),
            Effect::Notify { level: Level::Warning, text } => ("warning", clean(text)),
            Effect::Notify { level: Level::Violation, text } => ("violated", clean(text)),
            other => ("effect", clean(&other.to_string())),
        }
    }

    fn party(&self, index: u8) -> String {
        self.role(Member::Party(index))
    }
}

fn readings_text(stream: &str, readings: &[Reading]) -> String {
    let Some(Reading { time, content_type, bytes }) = readings.last() else { return String::new() };
    let decoded = content::decode(stream, *content_type, bytes, time.as_millis());
    let last = shorten(clean(&Vec::from_iter(decoded.iter().map(values)).join("; ")));
    match readings.len() {
        1 => last,
        count => format!("{count} readings, the last {last}"),
    }
}

fn shorten(mut text: String) -> String {
    if let Some((end, _)) = text.char_indices().nth(QUOTE_CHARS_MAX) {
        text.replace_range(end.., "..");
    }
    text
}
