//! JSON view of a step: its event with readings, its effects, and the call of the module.
//!
//! Left out on purpose: fields and units of readings. `weft-formats` would add 160 kB.

use data_encoding::BASE64;
use serde::Serialize;
use weft_core::{
    address::NetworkKind,
    agreement::{Action, Agreement, Effect, Event, Member, Origin, Step},
    codec::Encode as _,
    market::batch::Reading,
    time::Time,
};
use weft_views::measured;

use super::object_view::account;
use crate::body_view;

/// A step. Times are milliseconds since the Unix epoch.
#[derive(Default, Serialize)]
pub(super) struct StepView {
    number: u64,
    commit: u64,
    time: u64,
    body: Option<String>,
    /// The name of the action, or of the event that the module processed.
    kind: &'static str,
    /// The account that acted, if the step names it.
    by: Option<String>,
    /// A statement; `None` if it is not UTF-8.
    text: Option<String>,
    /// Index of the source of `readings`.
    source: Option<u8>,
    readings: Vec<ReadingView>,
    /// The effects for which a vote is cast.
    settlement: Vec<EffectView>,
    /// Last ledger time at which the vote counts.
    expiry: Option<u64>,
    /// The amount of a top-up.
    amount: Option<String>,
    /// Start and end of the part of a halt that extends periods.
    halt: Option<(u64, u64)>,
    effects: Vec<EffectView>,
    /// Input, answer and used fuel of the function `step` of the module.
    invocation: Option<(String, String, u32)>,
}

/// A reading.
#[derive(Serialize)]
struct ReadingView {
    /// The device's clock.
    time: u64,
    bytes: usize,
    /// The content, if it is UTF-8.
    text: Option<String>,
    /// The content as the templates read it, if it is one number.
    thousandths: Option<i64>,
}

/// An effect. Numbers are indexes of parties and devices.
#[derive(Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
enum EffectView {
    Pay { from: u8, to: u8, amount: String },
    Notify { level: String, text: String },
    Grant { text: String, expiry: u64 },
    Other { text: String },
}

impl StepView {
    /// `agreement` is the agreement before the step, or after step 0.
    pub(super) fn of(
        number: u64,
        step: &Step,
        agreement: &Agreement,
        effects: &[Effect],
        kind: NetworkKind,
    ) -> Self {
        let mut view = Self {
            number,
            commit: step.commit.0,
            time: step.time.as_millis(),
            body: step.body.map(|body| body.to_string()),
            effects: EffectView::list(effects),
            ..Self::default()
        };
        let account = |member| account(&agreement.spec, member, kind);
        (view.kind, view.by) = match &step.action {
            Action::Propose { .. } => ("propose", account(Member::Party(0))),
            Action::Accept(party) => ("accept", account(Member::Party(*party))),
            Action::Run { event, fuel, answer } => {
                let input = BASE64.encode(&agreement.input(step.time, event));
                view.invocation = Some((input, BASE64.encode(&answer.to_bytes()), *fuel));
                view.add_event(event, agreement, kind)
            }
            Action::TimerFailed => ("timer_failed", None),
            Action::TopUp { party, amount } => {
                view.amount = Some(amount.to_string());
                ("top_up", account(Member::Party(*party)))
            }
            Action::ExpiringVote { member, expiry, .. } if *expiry < step.time => {
                ("withdraw_vote", account(*member))
            }
            Action::Vote { member, effects } | Action::ExpiringVote { member, effects, .. } => {
                view.expiry = step.action.vote_expiry().map(Time::as_millis);
                view.settlement = EffectView::list(effects);
                ("vote", account(*member))
            }
            Action::Expire if step.body.is_some() => ("decline", None),
            Action::Expire => ("expire", None),
            Action::Halt { halt, .. } => {
                view.halt = Some((halt.from.as_millis(), halt.to.as_millis()));
                ("halt", None)
            }
            _ => ("other", None),
        };
        view
    }

    /// Adds the content of an event. Returns its name, and the account that sent it.
    fn add_event(
        &mut self,
        event: &Event,
        agreement: &Agreement,
        kind: NetworkKind,
    ) -> (&'static str, Option<String>) {
        match event {
            Event::Start => ("start", None),
            Event::Timer => ("timer", None),
            Event::Statement { address, text, .. } => {
                self.text = body_view::text(text);
                ("statement", Some(address.text(kind)))
            }
            Event::Readings { source, origin, by, chunk, .. } => {
                self.readings = measured(chunk, *origin).iter().map(ReadingView::of).collect();
                self.source = Some(*source);
                let name = if *origin == Origin::Live { "readings" } else { "evidence" };
                (name, account(&agreement.spec, *by, kind))
            }
            _ => ("other", None),
        }
    }
}

impl ReadingView {
    fn of(Reading { time, content_type, bytes }: &Reading) -> Self {
        let time = time.as_millis();
        let content_type = content_type.0;
        let thousandths = weft_module::Reading { time, content_type, bytes }.thousandths();
        Self { time, bytes: bytes.len(), text: body_view::text(bytes), thousandths }
    }
}

impl EffectView {
    fn list(effects: &[Effect]) -> Vec<Self> {
        effects.iter().map(Self::of).collect()
    }

    fn of(effect: &Effect) -> Self {
        match effect {
            Effect::Pay { from, to, amount } => {
                Self::Pay { from: *from, to: *to, amount: amount.0.to_string() }
            }
            Effect::Notify { level, text } => {
                Self::Notify { level: level.to_string(), text: text.clone() }
            }
            Effect::Grant { expiry, .. } => {
                Self::Grant { text: effect.to_string(), expiry: expiry.as_millis() }
            }
            _ => Self::Other { text: effect.to_string() },
        }
    }
}
