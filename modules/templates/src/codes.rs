//! Result codes and reason codes, which all templates share. Released codes never change.

use weft_module::{Next, Text, Topic};

macro_rules! codes {
    ($(#[$meta:meta])* $name:ident => $next:ident {
        $($variant:ident = $code:literal: $text:literal,)*
    }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum $name {
            $(#[doc = concat!("Shown as \"", $text, "\".")] $variant = $code,)*
        }

        impl $name {
            /// The value with this code.
            pub const fn from_code(code: u16) -> Option<Self> {
                match code {
                    $($code => Some(Self::$variant),)*
                    _ => None,
                }
            }

            /// The code on the ledger.
            pub const fn code(self) -> u16 {
                self as u16
            }

            /// The text for users.
            pub fn text(self) -> &'static str {
                Self::TEXTS.get(usize::from(self.code() - 1)).copied().unwrap_or_default()
            }

            /// The texts in the order of the codes, which count from 1.
            const TEXTS: &'static [&'static str] = &[$($text,)*];
        }

        impl From<$name> for Next {
            fn from(value: $name) -> Self {
                Self::$next(value.code())
            }
        }
    };
}

codes! {
    /// Result of an agreement. A ballot has the number of the winning option instead.
    Outcome => End {
        Fulfilled = 1: "fulfilled",
        Violated = 2: "violated",
        Reduced = 3: "reduced",
        NoData = 4: "no data",
        Late = 5: "late",
        Disputed = 6: "disputed",
        Exhausted = 7: "deposit used up",
    }
}

codes! {
    /// Reason for the rejection of an event.
    Reason => Reject {
        InvalidTerms = 1: "invalid terms; use `weft agree new`",
        EndTooEarly = 2: "the end must be 24 hours after all deadlines",
        DepositMissing = 3: "an acceptance or a deposit is missing",
        WrongIssuer = 4: "not permitted for this account",
        UnknownStatement = 5: "unknown statement; see the terms",
        WrongPhase = 6: "not possible now; see the state",
        WrongSource = 7: "wrong source",
        AlreadyArrived = 8: "already arrived; say `confirm` or `object`",
        Full = 9: "too much open evidence; retry later",
        WrongProof = 10: "wrong key or proof",
        AlreadyVoted = 11: "already voted",
        NotLoaded = 12: "the seller must say `loaded`",
    }
}

/// Describes the code of a result or a reason.
pub(crate) fn describe_code(topic: Topic, text: &mut Text<'_>) {
    let (texts, code) = match topic {
        Topic::Result(code) => (Outcome::TEXTS, code),
        Topic::Reason(code) => (Reason::TEXTS, code),
        Topic::Terms | Topic::State => (Reason::TEXTS, Reason::InvalidTerms.code()),
    };
    text.line(texts.get(usize::from(code).wrapping_sub(1)).unwrap_or(&"unknown code"), &[]);
}
