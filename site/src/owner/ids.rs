//! Rule for call ids: decides from the earlier bodies of an id whether the site signs another one.
//!
//! Invariant: a stored result is only a claim. It counts where the ledger has pruned the outcome,
//! and no restore or rejoin can have undone it.

use weft_sdk::session::owner::Verdict;
use weft_site_api::changes::Settled;

/// An earlier body of an id.
#[derive(Clone, Copy, Debug)]
pub(super) struct Attempt {
    /// Whether the body has the receivers and amounts of the present call.
    pub(super) is_same_call: bool,
    pub(super) claim: Claim,
    /// Whether the claim can be of commits that the ledger no longer has.
    pub(super) is_doubtful: bool,
    /// The verdict of the present ledger.
    pub(super) verdict: Verdict,
}

/// The stored result of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Claim {
    None,
    Applied,
    /// The caller was told to take a new id, and may have paid under that one.
    Refused,
    /// The body has lost its sequence or has expired, and the id is still good.
    Void,
}

/// The answer to a call that needs no new body. An earlier variant takes precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decision {
    /// The id stands for another receiver or amount.
    OtherCall,
    /// The result of the body is that of the call.
    Report,
    /// The body may have taken effect, and nothing shows whether it has.
    Unknown,
    /// The body can still take effect, and is sent again.
    Continue,
}

impl Claim {
    pub(super) fn of(settled: Option<&Settled>) -> Self {
        match settled {
            None => Self::None,
            Some(settled) if settled.refusal().is_none() => Self::Applied,
            Some(settled) if settled.void => Self::Void,
            Some(_) => Self::Refused,
        }
    }
}

impl Attempt {
    /// The claim, if it is all that remains of the outcome.
    fn pruned_claim(&self) -> Option<Claim> {
        let claim = if self.is_doubtful { Claim::None } else { self.claim };
        (self.verdict == Verdict::Pruned).then_some(claim)
    }

    fn is_applied(&self) -> bool {
        self.verdict == Verdict::Applied || self.pruned_claim() == Some(Claim::Applied)
    }

    fn is_open(&self) -> bool {
        !matches!(self.verdict, Verdict::Applied | Verdict::Refused(_) | Verdict::Pruned)
    }

    fn is_refused_for_good(&self) -> bool {
        match self.verdict {
            Verdict::Refused(outcome) => {
                outcome.consumes_sequence() || self.claim == Claim::Refused
            }
            _ => self.pruned_claim() == Some(Claim::Refused),
        }
    }
}

/// Returns the index of the attempt that answers the call, or `None` if the call needs a new body.
/// The attempt that the site has stored comes first, and then that of the caller.
pub(super) fn decide(attempts: &[Attempt]) -> Option<(usize, Decision)> {
    let find = |test: fn(&Attempt) -> bool, decision| {
        attempts.iter().position(test).map(|index| (index, decision))
    };
    find(|it| !it.is_same_call, Decision::OtherCall)
        .or_else(|| find(Attempt::is_applied, Decision::Report))
        .or_else(|| find(|it| it.pruned_claim() == Some(Claim::None), Decision::Unknown))
        .or_else(|| find(Attempt::is_open, Decision::Continue))
        // The site's record is newer than a refusal that only the caller remembers.
        .or_else(|| attempts.first()?.is_refused_for_good().then_some((0, Decision::Report)))
}

#[cfg(test)]
mod tests {
    use proptest::{collection::vec, prelude::*, sample::select};
    use weft_core::outcome::Outcome;

    use super::*;

    /// The true state of a body on the present ledger.
    #[derive(Clone, Copy, Debug, PartialEq)]
    enum Truth {
        Open,
        Applied,
        Displaced,
        Insufficient,
    }

    /// A body with the attempt that the site sees of it. Only a doubtful claim can be wrong.
    fn body() -> impl Strategy<Value = (Truth, Attempt)> {
        let truths = &[Truth::Open, Truth::Applied, Truth::Displaced, Truth::Insufficient][..];
        let claims = &[Claim::None, Claim::Applied, Claim::Refused, Claim::Void][..];
        let flags = (any::<bool>(), any::<bool>(), prop::bool::weighted(0.9));
        (select(truths), select(claims), flags).prop_map(|(truth, stored, flags)| {
            let (is_pruned, is_doubtful, is_same_call) = flags;
            let claim = match (truth, stored) {
                _ if is_doubtful || stored == Claim::None => stored,
                (Truth::Open, _) => Claim::None,
                (Truth::Applied, _) => Claim::Applied,
                (Truth::Displaced, Claim::Void) => Claim::Void,
                (Truth::Displaced | Truth::Insufficient, _) => Claim::Refused,
            };
            let verdict = match truth {
                Truth::Open => Verdict::Open,
                _ if is_pruned => Verdict::Pruned,
                Truth::Applied => Verdict::Applied,
                Truth::Displaced => Verdict::Refused(Outcome::SeqUsed),
                Truth::Insufficient => Verdict::Refused(Outcome::Insufficient),
            };
            (truth, Attempt { is_same_call, claim, is_doubtful, verdict })
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(4_000))]

        #[test]
        fn an_id_pays_at_most_once_and_each_answer_is_true(bodies in vec(body(), 0..3)) {
            let (truths, attempts): (Vec<_>, Vec<_>) = bodies.into_iter().unzip();
            let may_pay = truths.iter().any(|it| matches!(it, Truth::Open | Truth::Applied));
            let decided = decide(&attempts);
            let is_other = attempts.iter().any(|it| !it.is_same_call);
            prop_assert_eq!(matches!(decided, Some((_, Decision::OtherCall))), is_other);
            match decided {
                None => prop_assert!(!may_pay),
                Some((index, Decision::Report)) => {
                    let Attempt { verdict, claim, .. } = attempts[index];
                    let says_paid = verdict == Verdict::Applied
                        || (verdict == Verdict::Pruned && claim == Claim::Applied);
                    prop_assert_eq!(says_paid, truths[index] == Truth::Applied);
                    prop_assert!(says_paid || !may_pay);
                }
                Some((index, Decision::Continue)) => {
                    prop_assert_eq!(truths[index], Truth::Open);
                    prop_assert!(!truths.contains(&Truth::Applied));
                }
                Some((index, Decision::Unknown)) => {
                    prop_assert_eq!(attempts[index].verdict, Verdict::Pruned);
                }
                Some((_, Decision::OtherCall)) => {}
            }
        }

        #[test]
        fn a_lost_sequence_costs_no_id_unless_its_refusal_was_final((_, seen) in body()) {
            let verdict = Verdict::Refused(Outcome::SeqUsed);
            let displaced = Attempt { is_same_call: true, verdict, ..seen };
            prop_assert_eq!(decide(&[displaced]).is_none(), seen.claim != Claim::Refused);
        }
    }
}
