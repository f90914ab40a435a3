//! Random scripts for the test module, whose input contains its answer.
//!
//! A script is an answer, or makes the module trap, loop or exhaust its stack.

use bytes::Bytes;
use wast::{Wat, parser};
use weft_core::{
    agreement::{Answer, Effect, Level, Spec},
    codec::Encode as _,
    device::Actions,
    time::{Span, Time},
    units::Amount,
};

use crate::kernel::random::Dice;

/// Scripts that trap, loop and exhaust the stack, and an answer that does not decode.
const FAULTS: [u8; 4] = [253, 254, 255, 9];

/// Maximum number of timers that follow from one script.
const DEPTH_MAX: u8 = 2;

/// The code of the test module.
pub(super) fn code() -> Vec<u8> {
    let text = include_str!("../../../../../core/tests/data/scripted.wat");
    let text = parser::ParseBuffer::new(text);
    let code = text.and_then(|text| parser::parse::<Wat<'_>>(&text)?.encode());
    code.expect("the test module is valid")
}

/// Generator of scripts for one agreement.
pub(super) struct Scripts<'a> {
    pub(super) spec: &'a Spec,
    /// Ledger time.
    pub(super) now: Time,
    pub(super) dice: &'a mut Dice,
}

impl Scripts<'_> {
    /// A script for an event.
    pub(super) fn script(&mut self) -> Bytes {
        self.nested(0)
    }

    /// The state of an answer is the script of its timer.
    fn nested(&mut self, depth: u8) -> Bytes {
        let answer = match self.dice.below(25) {
            0..3 => return Vec::from_iter(self.dice.pick(&FAULTS).copied()).into(),
            3 => Answer::Reject(1),
            4 => Answer::End { result: 1, effects: self.effects(4) },
            5..18 if depth < DEPTH_MAX => {
                let timer = Some(self.now + self.wait());
                Answer::Proceed { timer, state: self.nested(depth + 1), effects: self.effects(4) }
            }
            _ => Answer::Proceed { timer: None, state: Bytes::new(), effects: self.effects(4) },
        };
        answer.to_bytes().into()
    }

    /// Payments and transfers.
    pub(super) fn settlement(&mut self) -> Vec<Effect> {
        self.effects(2)
    }

    /// Effects of the first `kinds` kinds. Some overdraw a deposit or name no party.
    fn effects(&mut self, kinds: u64) -> Vec<Effect> {
        (0..self.dice.below(3)).map(|_| self.effect(kinds)).collect()
    }

    fn effect(&mut self, kinds: u64) -> Effect {
        let to = self.party();
        let has_device = !self.spec.devices.is_empty();
        match self.dice.below(kinds) {
            1 if has_device => Effect::Transfer { device: 0, to },
            2 if has_device => {
                let expiry = self.now + self.wait();
                Effect::Grant { device: 0, to, actions: Actions::COMMAND, expiry }
            }
            3 => Effect::Notify { level: Level::Warning, text: "too warm".into() },
            _ => {
                let limit = if self.dice.chance(10) { 5_000 } else { 200 };
                Effect::Pay { from: self.party(), to, amount: Amount(self.dice.below(limit)) }
            }
        }
    }

    fn party(&mut self) -> u8 {
        let count = self.spec.parties.len() + usize::from(self.dice.chance(5));
        u8::try_from(self.dice.index(count)).expect("an agreement has at most 8 parties")
    }

    fn wait(&mut self) -> Span {
        self.dice.span(Span::default(), Span::from_millis(1_500))
    }
}
