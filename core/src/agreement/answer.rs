//! Answers of a module, and their effects (docs/spec/agreements.md, "Module interface").
//!
//! ```text
//! answer   0 reject: reason 2 | 1 proceed: timer 8, state, effects | 2 end: result 2, effects
//! effects  count 1, then for each: 1 pay: from 1, to 1, amount 8 | 2 transfer: device 1, to 1
//!          | 3 grant: device 1, to 1, actions 2, expiry 8 | 4 notify: level 1, text
//! ```
//!
//! Left out on purpose: whether indexes and amounts fit an agreement (`transition`).

use alloc::{
    string::{String, ToString as _},
    vec::Vec,
};

use bytes::Bytes;

use super::{
    EFFECTS_MAX, NOTIFICATION_BYTES_MAX, NOTIFICATIONS_MAX, RESULT_RESERVED, STATE_BYTES_MAX,
    decode_short, encode_short,
};
use crate::{
    codec::{Decode, DecodeError, Encode, Reader, encode_text},
    device::Actions,
    time::Time,
    units::Amount,
};

/// The decision of a module about an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The event changes nothing. The module describes the reason.
    Reject(u16),
    /// The agreement continues.
    Proceed {
        /// Ledger time after which the next timer event is due.
        timer: Option<Time>,
        /// The new state.
        state: Bytes,
        /// The effects, in order.
        effects: Vec<Effect>,
    },
    /// The agreement ends.
    End {
        /// The result, which the module describes.
        result: u16,
        /// The effects, in order. Afterwards, all remaining deposits return.
        effects: Vec<Effect>,
    },
}

/// A change that a module or a settlement orders. Numbers are indexes of parties and devices.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Effect {
    /// A payment from a remaining deposit to an account.
    Pay {
        /// The party whose deposit pays.
        from: u8,
        /// The receiving party.
        to: u8,
        /// The amount.
        amount: Amount,
    },
    /// A change of the owner of a device.
    Transfer {
        /// The device.
        device: u8,
        /// The new owner.
        to: u8,
    },
    /// A Grant on a device, which replaces the last one of this agreement for the same receiver.
    Grant {
        /// The device.
        device: u8,
        /// The receiving party.
        to: u8,
        /// The actions.
        actions: Actions,
        /// Last ledger time of the Grant. A past time revokes the Grant.
        expiry: Time,
    },
    /// A message for the programs that watch the agreement.
    Notify {
        /// The severity.
        level: Level,
        /// The message, without control characters.
        text: String,
    },
}

/// Severity of a notification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Level {
    /// Normal progress.
    Info = 0,
    /// A condition that can lead to a violation.
    Warning = 1,
    /// A violation of the terms.
    Violation = 2,
}

impl Answer {
    /// The effects; none for a rejection.
    pub fn effects(&self) -> &[Effect] {
        match self {
            Self::Reject(_) => &[],
            Self::Proceed { effects, .. } | Self::End { effects, .. } => effects,
        }
    }
}

impl Effect {
    /// Whether a settlement may contain the effect.
    pub const fn is_for_settlement(&self) -> bool {
        matches!(self, Self::Pay { .. } | Self::Transfer { .. })
    }

    /// Appends a list of effects.
    ///
    /// # Panics
    /// On more than 255 effects; the limit is [`EFFECTS_MAX`].
    pub(crate) fn encode_all(effects: &[Self], out: &mut Vec<u8>) {
        out.push(u8::try_from(effects.len()).expect("a step has at most 16 effects"));
        effects.iter().for_each(|effect| effect.encode(out));
    }

    /// Reads the bytes of [`Self::encode_all`].
    pub(crate) fn decode_all(reader: &mut Reader<'_>) -> Result<Vec<Self>, DecodeError> {
        let long = |field, limit, actual| Err(DecodeError::TooLong { field, limit, actual });
        let count = usize::from(reader.u8()?);
        if count > EFFECTS_MAX {
            return long("effects", EFFECTS_MAX, count);
        }
        let effects = (0..count).map(|_| Self::decode(reader)).collect::<Result<Vec<_>, _>>()?;
        let notifications = effects.iter().filter(|one| matches!(one, Self::Notify { .. })).count();
        if notifications > NOTIFICATIONS_MAX {
            return long("notifications", NOTIFICATIONS_MAX, notifications);
        }
        Ok(effects)
    }
}

impl Encode for Answer {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Reject(reason) => {
                out.push(0);
                reason.to_le_bytes().encode(out);
            }
            Self::Proceed { timer, state, effects } => {
                out.push(1);
                timer.unwrap_or(Time::ZERO).encode(out);
                encode_short(state, out);
                Effect::encode_all(effects, out);
            }
            Self::End { result, effects } => {
                out.push(2);
                result.to_le_bytes().encode(out);
                Effect::encode_all(effects, out);
            }
        }
    }
}

impl Decode for Answer {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.u8()? {
            0 => reader.u16().map(Self::Reject),
            1 => Ok(Self::Proceed {
                timer: Some(Time::decode(reader)?).filter(|timer| *timer != Time::ZERO),
                state: decode_short(reader, "state", STATE_BYTES_MAX)?,
                effects: Effect::decode_all(reader)?,
            }),
            2 => match reader.u16()? {
                RESULT_RESERVED.. => {
                    Err(DecodeError::NotCanonical { field: "result", rule: "below 65,280" })
                }
                result => Ok(Self::End { result, effects: Effect::decode_all(reader)? }),
            },
            tag => Err(DecodeError::UnknownTag { field: "answer", actual: tag.into() }),
        }
    }
}

impl Encode for Effect {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Pay { from, to, amount } => {
                [1, *from, *to].encode(out);
                amount.encode(out);
            }
            Self::Transfer { device, to } => [2, *device, *to].encode(out),
            Self::Grant { device, to, actions, expiry } => {
                [3, *device, *to].encode(out);
                actions.encode(out);
                expiry.encode(out);
            }
            Self::Notify { level, text } => {
                [4, *level as u8].encode(out);
                encode_text(text, out);
            }
        }
    }
}

impl Decode for Effect {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let broken = |rule| Err(DecodeError::NotCanonical { field: "effect", rule });
        let effect = match reader.u8()? {
            1 => {
                let [from, to] = reader.array()?;
                Self::Pay { from, to, amount: Amount::decode(reader)? }
            }
            2 => Self::Transfer { device: reader.u8()?, to: reader.u8()? },
            3 => {
                let [device, to] = reader.array()?;
                let actions = Actions::decode(reader)?;
                Self::Grant { device, to, actions, expiry: Time::decode(reader)? }
            }
            4 => Self::Notify {
                level: Level::decode(reader)?,
                text: reader.text("notification", NOTIFICATION_BYTES_MAX)?.to_string(),
            },
            tag => return Err(DecodeError::UnknownTag { field: "effect", actual: tag.into() }),
        };
        match &effect {
            Self::Grant { actions, .. } if !actions.are_on_devices() => {
                broken("a grant has actions on devices")
            }
            Self::Notify { text, .. } if text.chars().any(char::is_control) => {
                broken("a notification has no control characters")
            }
            _ => Ok(effect),
        }
    }
}

impl Decode for Level {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.u8()? {
            0 => Ok(Self::Info),
            1 => Ok(Self::Warning),
            2 => Ok(Self::Violation),
            tag => Err(DecodeError::UnknownTag { field: "level", actual: tag.into() }),
        }
    }
}
