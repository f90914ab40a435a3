//! JSON representation of steps and their effects.

use data_encoding::HEXLOWER;
use serde::Serialize;
use weft_core::{
    address::NetworkKind,
    agreement::{Action, Answer, Effect, Event, Member, Origin, Step},
    digest::BodyId,
    machine::Archive,
    time::Time,
};
use weft_views::measured;

use super::{base64, is_last_step};
use crate::api::views::text_or_hex;

/// Step of an agreement. Fields that do not apply to the action are missing.
#[derive(Default, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct StepView {
    /// Id of the agreement.
    #[serde(with = "weft_api::text")]
    #[cfg_attr(test, schema(value_type = String))]
    agreement: BodyId,
    /// Number of the step; the proposal has 0.
    number: u64,
    /// Index of the commit.
    commit: u64,
    /// Ledger time of the commit, in ms since the Unix epoch.
    time: u64,
    /// Id of the body that caused the step; null for timers, halts and the expiry.
    #[serde(with = "weft_api::text::optional")]
    #[cfg_attr(test, schema(value_type = Option<String>))]
    body: Option<BodyId>,
    /// `propose`, `accept`, `start`, `timer`, `statement`, `readings`, `evidence`, `timer_failed`,
    /// `vote`, `withdraw_vote`, `top_up`, `halt`, `decline` or `expire`.
    action: &'static str,
    /// Index of the acting party.
    #[serde(skip_serializing_if = "Option::is_none")]
    party: Option<u8>,
    /// Index of the acting arbiter.
    #[serde(skip_serializing_if = "Option::is_none")]
    arbiter: Option<u8>,
    /// Address of the account that made the statement.
    #[serde(skip_serializing_if = "Option::is_none")]
    issuer: Option<String>,
    /// The statement, if it is valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<String>,
    /// The statement in hexadecimal, if it is not valid UTF-8.
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<String>,
    /// Index of the source of the readings.
    #[serde(skip_serializing_if = "Option::is_none")]
    source: Option<u8>,
    /// Number of readings. Their content is in `bytes`.
    #[serde(skip_serializing_if = "Option::is_none")]
    readings: Option<u64>,
    /// Fuel that the module used.
    #[serde(skip_serializing_if = "Option::is_none")]
    fuel: Option<u32>,
    /// Effects of the answer of the module, or of a vote. Those of a vote take place only if the
    /// vote ends the agreement. Deposits that return at the end are not listed.
    effects: Vec<EffectView>,
    /// Last ledger time at which the vote counts, in ms since the Unix epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    expiry: Option<u64>,
    /// Amount of the top-up in base units, as a decimal string.
    #[serde(skip_serializing_if = "Option::is_none")]
    amount: Option<String>,
    /// Time by which a halt of the ledger extends the agreement, in ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    extension_ms: Option<u64>,
    /// Whether the step ends the agreement.
    ends: bool,
    /// Result, if the module ends the agreement.
    #[serde(skip_serializing_if = "Option::is_none")]
    result: Option<u16>,
    /// Digest over all earlier steps, in hexadecimal. Absent if an older program stored the step.
    #[serde(skip_serializing_if = "Option::is_none")]
    history_before: Option<String>,
    /// The Step, encoded in Base64.
    bytes: String,
}

/// Effect of a step. Parties and devices are indexes into the lists of the agreement.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(tag = "kind", rename_all = "snake_case")]
enum EffectView {
    /// Payment from a deposit.
    Pay {
        /// Paying party.
        from: u8,
        /// Receiving party.
        to: u8,
        /// Amount in base units, as a decimal string.
        amount: String,
    },
    /// Change of the owner of a device.
    Transfer {
        /// Device.
        device: u8,
        /// New owner.
        to: u8,
    },
    /// Grant on a device.
    Grant {
        /// Device.
        device: u8,
        /// Receiving party.
        to: u8,
        /// Actions, separated by commas.
        actions: String,
        /// Last ledger time of the Grant, in ms since the Unix epoch. A past time revokes.
        expiry: u64,
    },
    /// Notification.
    Notify {
        /// `info`, `warning` or `violation`.
        level: String,
        /// Message of the module.
        text: String,
    },
    /// Effect without a JSON representation.
    Other,
}

impl StepView {
    pub(crate) fn of(
        archive: Archive<'_>,
        agreement: &BodyId,
        number: u64,
        step: &Step,
        kind: NetworkKind,
    ) -> Self {
        let view = match &step.action {
            Action::Propose { .. } => Self::by("propose", Member::Party(0)),
            Action::Accept(party) => Self::by("accept", Member::Party(*party)),
            Action::Run { event, fuel, answer } => {
                let (effects, result) = match answer {
                    Answer::Proceed { effects, .. } => (effects.as_slice(), None),
                    Answer::End { result, effects } => (effects.as_slice(), Some(*result)),
                    Answer::Reject(_) => (&[][..], None),
                };
                let effects = effects.iter().map(EffectView::of).collect();
                let ends = result.is_some();
                Self { fuel: Some(*fuel), effects, ends, result, ..Self::of_event(event, kind) }
            }
            Action::TimerFailed => Self::named("timer_failed"),
            Action::TopUp { party, amount } => Self {
                amount: Some(amount.to_string()),
                ..Self::by("top_up", Member::Party(*party))
            },
            Action::ExpiringVote { member, expiry, .. } if *expiry < step.time => {
                Self::by("withdraw_vote", *member)
            }
            Action::Vote { member, effects } | Action::ExpiringVote { member, effects, .. } => {
                Self {
                    expiry: step.action.vote_expiry().map(Time::as_millis),
                    effects: effects.iter().map(EffectView::of).collect(),
                    ends: is_last_step(archive, agreement, number),
                    ..Self::by("vote", *member)
                }
            }
            Action::Halt { halt, .. } => {
                Self { extension_ms: Some(halt.span().as_millis()), ..Self::named("halt") }
            }
            Action::Expire if step.body.is_some() => Self { ends: true, ..Self::named("decline") },
            Action::Expire => Self { ends: true, ..Self::named("expire") },
            _ => Self::named("other"),
        };
        Self {
            agreement: *agreement,
            number,
            commit: step.commit.0,
            time: step.time.as_millis(),
            body: step.body,
            history_before: archive
                .history_before(agreement, number, step.commit)
                .map(|digest| HEXLOWER.encode(&digest)),
            bytes: base64(step),
            ..view
        }
    }

    /// Length of the field `bytes`.
    pub(super) const fn encoded_bytes(&self) -> usize {
        self.bytes.len()
    }

    fn of_event(event: &Event, kind: NetworkKind) -> Self {
        match event {
            Event::Start => Self::named("start"),
            Event::Timer => Self::named("timer"),
            Event::Statement { by, address, text } => {
                let (text, data) = text_or_hex(text);
                Self { issuer: Some(address.text(kind)), text, data, ..Self::by("statement", *by) }
            }
            Event::Readings { source, origin, by, chunk, .. } => Self {
                source: Some(*source),
                readings: Some(measured(chunk, *origin).len() as u64),
                ..Self::by(if *origin == Origin::Live { "readings" } else { "evidence" }, *by)
            },
            _ => Self::named("other"),
        }
    }

    fn by(action: &'static str, member: Member) -> Self {
        match member {
            Member::Party(index) => Self { party: Some(index), ..Self::named(action) },
            Member::Arbiter(index) => Self { arbiter: Some(index), ..Self::named(action) },
            Member::Other => Self::named(action),
        }
    }

    fn named(action: &'static str) -> Self {
        Self { action, ..Self::default() }
    }
}

impl EffectView {
    fn of(effect: &Effect) -> Self {
        match *effect {
            Effect::Pay { from, to, amount } => Self::Pay { from, to, amount: amount.to_string() },
            Effect::Transfer { device, to } => Self::Transfer { device, to },
            Effect::Grant { device, to, actions, expiry } => {
                let actions = actions.to_string();
                let expiry = expiry.as_millis();
                Self::Grant { device, to, actions, expiry }
            }
            Effect::Notify { level, ref text } => {
                Self::Notify { level: level.to_string(), text: text.clone() }
            }
            _ => Self::Other,
        }
    }
}
