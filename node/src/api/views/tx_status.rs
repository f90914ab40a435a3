//! Status of transactions and bodies: attached, committed with an outcome, certified.
//!
//! Invariant: the outcome of a body is that of the attachment that consumed its sequence. Further
//! attachments do not change it.

use serde::Serialize;
use weft_core::{
    codec::Decode as _,
    digest::TxId,
    machine::{Archive, Verdict},
    outcome::Outcome,
    tx::{Body, SealedBody},
    units::{CommitIndex, Round},
};
use weft_storage::{ATTACHMENTS_LISTED_MAX, Store};

/// Progress of finality at the time of a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AsOf {
    /// The last certified commit.
    pub(crate) certified: CommitIndex,
    /// The round of the last commit's leader.
    pub(crate) round: Round,
}

impl AsOf {
    /// Whether the anchor is so old that no leader can order the transaction.
    fn is_stale(&self, store: &dyn Store, id: &TxId) -> bool {
        let anchor = store.entry(id).map(|entry| entry.attachment.anchor.round);
        anchor.is_some_and(|anchor| Archive::new(store).is_stale(anchor, self.round))
    }
}

/// Status of a transaction or body.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = Fate))]
pub(crate) struct TxStatus {
    /// `attached`: stored on disk at this node; `committed`: ordered by a commit with a final
    /// outcome; `certified`: a quorum of validators signed the commit.
    pub(crate) state: &'static str,
    /// The commit that ordered the transaction.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) commit: Option<u64>,
    /// Index of the transaction in the commit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) leaf: Option<u32>,
    /// Result of the execution.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) outcome: Option<OutcomeView>,
    /// Whether no leader can order any attachment of the body. Attach the body again, or post it
    /// again so that the node does.
    #[serde(skip_serializing_if = "is_false")]
    pub(crate) stale: bool,
    /// The transaction that consumed the sequence, for outcome `seq_used` and if known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) winner: Option<String>,
}

/// Result of the execution of a body.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = OutcomeShown))]
pub(crate) struct OutcomeView {
    /// `applied`, `bad_anchor`, `no_account`, `bad_key`, `expired`, `seq_used`, `insufficient`,
    /// `dust`, `no_offer`, `offer_differs`, `no_channel`, `not_yours`, `bad_expiry`, `bad_claim`,
    /// `small_deposit`, `not_member`, `no_device`, `no_grant`, `not_allowed`, `device_taken`,
    /// `not_governor`, `no_proposal`, `bad_config`, `proposal_limit`, `recovery_refused`,
    /// `device_locked`, `no_module`, `no_party`, `no_agreement`, `bad_evidence`, `rejected`,
    /// `module_failed`, `outdated_vote` or `compute_limit`.
    code: &'static str,
    /// Description of the code.
    detail: String,
}

impl From<Outcome> for OutcomeView {
    fn from(outcome: Outcome) -> Self {
        Self { code: outcome_code(outcome), detail: outcome.to_string() }
    }
}

pub(crate) const fn outcome_code(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Applied => "applied",
        Outcome::BadAnchor => "bad_anchor",
        Outcome::NoAccount => "no_account",
        Outcome::BadKey => "bad_key",
        Outcome::Expired => "expired",
        Outcome::SeqUsed => "seq_used",
        Outcome::Insufficient => "insufficient",
        Outcome::Dust => "dust",
        Outcome::NoOffer => "no_offer",
        Outcome::OfferDiffers => "offer_differs",
        Outcome::NoChannel => "no_channel",
        Outcome::NotYours => "not_yours",
        Outcome::BadExpiry => "bad_expiry",
        Outcome::BadClaim => "bad_claim",
        Outcome::SmallDeposit => "small_deposit",
        Outcome::OutdatedVote => "outdated_vote",
        Outcome::NotMember | Outcome::NotMemberFinal => "not_member",
        Outcome::NoDevice => "no_device",
        Outcome::NoGrant => "no_grant",
        Outcome::NotAllowed => "not_allowed",
        Outcome::DeviceTaken => "device_taken",
        Outcome::NotGovernor => "not_governor",
        Outcome::NoProposal => "no_proposal",
        Outcome::BadConfig => "bad_config",
        Outcome::ProposalLimit => "proposal_limit",
        Outcome::RecoveryRefused => "recovery_refused",
        Outcome::DeviceLocked => "device_locked",
        Outcome::NoModule => "no_module",
        Outcome::NoParty => "no_party",
        Outcome::NoAgreement => "no_agreement",
        Outcome::BadEvidence => "bad_evidence",
        Outcome::Rejected => "rejected",
        Outcome::ModuleFailed => "module_failed",
        Outcome::ComputeLimit => "compute_limit",
        _ => "other",
    }
}

impl TxStatus {
    const fn unordered(stale: bool) -> Self {
        let state = "attached";
        Self { state, commit: None, leaf: None, outcome: None, stale, winner: None }
    }

    /// Returns the status of one transaction.
    pub(crate) fn of(store: &dyn Store, id: &TxId, as_of: AsOf) -> Self {
        Self::of_first(store, &[*id], as_of)
    }

    /// Returns the status of a body with these attachments.
    pub(crate) fn of_body(store: &dyn Store, attachments: &[TxId], as_of: AsOf) -> Self {
        let listed = consumer(Archive::new(store), attachments);
        match listed.or_else(|| unlisted_consumer(store, attachments)) {
            Some(consumer) => Self::of(store, &consumer, as_of),
            None => Self::of_first(store, attachments, as_of),
        }
    }

    /// Status of the first attachment that settled the body. If none did: `attached` while one
    /// still can, else the status of the last ordered attachment.
    fn of_first(store: &dyn Store, ids: &[TxId], as_of: AsOf) -> Self {
        let archive = Archive::new(store);
        let mut found = None;
        let mut pending = false;
        for id in ids {
            let Some(verdict) = archive.verdict(id) else {
                pending |= !as_of.is_stale(store, id);
                continue;
            };
            found = Some((*id, verdict));
            if !verdict.outcome.is_void() {
                break;
            }
        }
        let Some((id, Verdict { place, outcome })) = found else {
            return Self::unordered(!pending && !ids.is_empty());
        };
        if pending && outcome.is_void() {
            return Self::unordered(false);
        }
        let winner = (outcome == Outcome::SeqUsed)
            .then(|| body_of(store, &id))
            .flatten()
            .and_then(|body| archive.consumer(&body.issuer, body.sequence));
        Self {
            state: if place.index <= as_of.certified { "certified" } else { "committed" },
            commit: Some(place.index.0),
            leaf: Some(place.number),
            outcome: Some(outcome.into()),
            stale: false,
            winner: winner.map(|winner| winner.to_string()),
        }
    }

    /// Whether the body needs another attachment to get a lasting outcome.
    pub(crate) fn needs_attachment(&self) -> bool {
        self.stale || (self.outcome.is_some() && !self.is_settled())
    }

    /// Whether the last attachment of the body had the outcome `compute_limit`.
    pub(crate) fn lacks_compute_budget(&self) -> bool {
        self.outcome.as_ref().is_some_and(|it| it.code == outcome_code(Outcome::ComputeLimit))
    }

    /// Whether the outcome is final, so that no further attachment can change it.
    pub(crate) fn is_settled(&self) -> bool {
        self.outcome.as_ref().is_some_and(|outcome| weft_client::views::is_settled(outcome.code))
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "signature required by serde")]
const fn is_false(flag: &bool) -> bool {
    !*flag
}

/// Returns the attachment that consumed the sequence of the body.
pub(crate) fn consumer(archive: Archive<'_>, attachments: &[TxId]) -> Option<TxId> {
    let consumes = |verdict: Verdict| verdict.outcome.consumes_sequence();
    attachments.iter().copied().find(|id| archive.verdict(id).is_some_and(consumes))
}

/// Returns the attachment that consumed the sequence after more void ones than the store lists.
fn unlisted_consumer(store: &dyn Store, attachments: &[TxId]) -> Option<TxId> {
    let body = body_of(store, attachments.get(ATTACHMENTS_LISTED_MAX - 1)?)?;
    let consumer = Archive::new(store).consumer(&body.issuer, body.sequence)?;
    (store.entry(&consumer)?.body == body.id()).then_some(consumer)
}

fn body_of(store: &dyn Store, id: &TxId) -> Option<Body> {
    let entry = store.entry(id)?;
    Some(SealedBody::from_bytes(&store.sealed_body(&entry.body)?).ok()?.body)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_outcome_has_a_code() {
        assert_eq!(Outcome::all().find(|outcome| outcome_code(*outcome) == "other"), None);
    }
}
