//! Expiries: things that a node or a gateway depends on, and that only people can renew.
//!
//! Each program exports the earliest expiry of each kind as the gauge `expiry_seconds`. The alert
//! and `weft doctor` both read that gauge. It names no token and no account, because it is public.

use weft_core::{
    device::{Actions, Grant, GrantState, Rights},
    time::{Span, Time},
};

/// Time before an expiry from which `weft doctor` and the alert `WeftExpiresSoon` warn.
pub const WARNING_TIME: Span = Span::from_secs(14 * 86_400);

/// Name of the gauge, after the prefix of the program.
const METRIC: &str = "expiry_seconds";

/// Number of Grants to one account that are examined.
pub const GRANTS_MAX: u16 = 1_000;

/// Kind of a thing that expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ExpiryKind {
    /// A certificate of the TLS chain that the program serves.
    Certificate,
    /// A reader token that the node accepts.
    ReaderToken,
    /// A membership of the program's account.
    Membership,
    /// Another Grant to the program's account.
    Grant,
}

impl ExpiryKind {
    const ALL: [Self; 4] = [Self::Certificate, Self::ReaderToken, Self::Membership, Self::Grant];

    /// Value of the label `kind`.
    pub const fn label(self) -> &'static str {
        match self {
            Self::Certificate => "certificate",
            Self::ReaderToken => "reader_token",
            Self::Membership => "membership",
            Self::Grant => "grant",
        }
    }

    /// The thing in a sentence, and the next step.
    pub const fn describe(self) -> (&'static str, &'static str) {
        match self {
            Self::Certificate => (
                "the TLS certificate",
                "replace the files tls.certificate_file and tls.key_file; no restart is needed",
            ),
            Self::ReaderToken => (
                "a reader token",
                "find it with `weft token list`, give its reader a new token, and remove it",
            ),
            Self::Membership => {
                ("a membership of its account", "ask the organisation to add the account again")
            }
            Self::Grant => {
                ("a Grant to its account", "find it with `weft grant list`, and ask for a new one")
            }
        }
    }
}

/// The earliest expiry of each kind, in seconds from `now`: the samples of the gauge.
pub fn earliest(expiries: &[(ExpiryKind, Time)], now: Time) -> Vec<(ExpiryKind, i64)> {
    let of_kind = |kind| {
        let at = expiries.iter().filter(|(one, _)| *one == kind).map(|(_, at)| *at).min()?;
        let left_ms = at.as_millis().checked_signed_diff(now.as_millis()).unwrap_or(i64::MAX);
        Some((kind, left_ms.div_euclid(1_000)))
    };
    ExpiryKind::ALL.into_iter().filter_map(of_kind).collect()
}

/// Reads the samples of the gauge from the metrics of a node or a gateway.
pub fn parse_metrics(text: &str) -> Vec<(ExpiryKind, i64)> {
    let sample = |line: &str| {
        let (label, seconds) = line.split_once(METRIC)?.1.split_once("\"} ")?;
        let label = label.strip_prefix("{kind=\"")?;
        let kind = ExpiryKind::ALL.into_iter().find(|kind| kind.label() == label)?;
        Some((kind, seconds.parse().ok()?))
    };
    text.lines().filter_map(sample).collect()
}

/// The expiries of the Grants to one account. A request does not count, nor does a Grant that a
/// longer one of the same giver replaces.
pub fn of_grants(grants: &[Grant]) -> Vec<(ExpiryKind, Time)> {
    let given = || grants.iter().filter(|grant| grant.state != GrantState::Requested);
    let expiry = |grant: &Grant| {
        let at = grant.expiry?;
        let Rights { actions, scope, device, .. } = &grant.rights;
        let replaces = |other: &Grant| {
            let Rights { actions: theirs, scope: their_scope, device: their_device, .. } =
                &other.rights;
            other.expiry.is_none_or(|later| later > at)
                && (other.giver, theirs, their_scope, their_device)
                    == (grant.giver, actions, scope, device)
        };
        let is_membership = *actions == Actions::MEMBER;
        let kind = if is_membership { ExpiryKind::Membership } else { ExpiryKind::Grant };
        (!given().any(replaces)).then_some((kind, at))
    };
    given().filter_map(expiry).collect()
}

#[cfg(test)]
mod tests {
    use weft_core::{
        address::Address,
        device::{Receiver, Scope},
        digest::{BodyId, KeyId},
        units::Amount,
    };

    use super::*;

    fn grant(giver: u8, actions: Actions, expiry_ms: Option<u64>) -> Grant {
        Grant {
            id: BodyId([0; 32]),
            giver: Address::of(KeyId([giver; 32])),
            rights: Rights::new(Receiver::Anyone, actions, Scope::parse("a").unwrap()),
            state: GrantState::Given,
            bond: Amount(0),
            created: Time::ZERO,
            expiry: expiry_ms.map(Time::from_millis),
        }
    }

    #[test]
    fn renewed_grants_and_requests_do_not_count() {
        let grants = [
            grant(1, Actions::MEMBER, Some(1_000)),
            grant(1, Actions::MEMBER, Some(9_000)),
            grant(1, Actions::READ, Some(2_000)),
            grant(1, Actions::READ, None),
            grant(2, Actions::READ, Some(3_500)),
            grant(3, Actions::READ, Some(7_000)),
            Grant { state: GrantState::Requested, ..grant(2, Actions::READ, None) },
        ];
        let samples = earliest(&of_grants(&grants), Time::from_millis(4_000));
        assert_eq!(samples, [(ExpiryKind::Membership, 5), (ExpiryKind::Grant, -1)]);
    }

    #[test]
    fn samples_of_node_and_gateway_are_parsed() {
        let text = "# TYPE weft_expiry_seconds gauge\nweft_expiry_seconds{kind=\"grant\"} -4\n\
            weft_gateway_expiry_seconds{kind=\"certificate\"} 7\n\
            weft_expiry_seconds{kind=\"new\"} 1\nweft_signing{kind=\"grant\"} 1\n";
        assert_eq!(parse_metrics(text), [(ExpiryKind::Grant, -4), (ExpiryKind::Certificate, 7)]);
    }
}
