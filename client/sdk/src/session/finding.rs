//! Findings: decides from the answers of a node whether a signed body can still take effect.
//!
//! Invariant: a missing body proves nothing. Each answer can come from another node behind a
//! balancer, and a node that has pruned an applied body gives its next attachment another outcome.

use serde::{Deserialize, Serialize};
use weft_client::host::{ClientError, Cursor, NodeClient, Problem, TxOutcome, TxStatus, codes};
use weft_core::{digest::TxId, outcome::Outcome, tx::Body};

/// A status that can never change.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Settled {
    /// The transaction id, if a node has attached the body.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) id: Option<String>,
    #[serde(flatten)]
    pub(super) status: TxStatus,
}

/// The state of a signed body.
pub(super) enum Finding {
    Settled(Settled),
    /// The body has no outcome yet.
    Open,
    /// The ledger refused the body without using its sequence, so another attachment can apply.
    Revocable(TxOutcome),
    /// The sequence is used, and the node cannot tell by which body.
    Pruned,
}

impl Settled {
    pub(super) fn of(id: Option<TxId>, status: TxStatus) -> Self {
        Self { id: id.map(|id| id.to_string()), status }
    }

    fn refused(code: &str, outcome: Outcome) -> Self {
        let outcome = Some(TxOutcome { code: code.to_owned(), detail: outcome.to_string() });
        Self::of(None, TxStatus { outcome, ..TxStatus::default() })
    }

    /// The outcome, unless the body took effect.
    pub(super) fn refusal(&self) -> Option<&TxOutcome> {
        self.status.outcome.as_ref().filter(|outcome| !outcome.is_applied())
    }
}

/// Whether the status alone shows that the sequence is used, by this body or by a known other one.
pub(super) fn is_conclusive(status: &TxStatus) -> bool {
    status.outcome.as_ref().is_some_and(|outcome| match outcome.code.as_str() {
        "seq_used" => status.winner.is_some(),
        "expired" => false,
        _ => outcome.is_settled() && !is_revocable(outcome),
    })
}

/// Whether a change of the key or of the members can let the same body apply.
pub(super) fn is_revocable(outcome: &TxOutcome) -> bool {
    matches!(outcome.code.as_str(), codes::BAD_KEY | codes::NOT_MEMBER)
}

/// The problem of an error by which a node itself declines a body. A proxy sends no code.
pub(super) fn declined(error: &ClientError) -> Option<&Problem> {
    error.problem().filter(|problem| {
        let is_of_proxy = problem.code.is_empty() || problem.code.starts_with("http_");
        !is_of_proxy && !problem.is_transient() && !matches!(problem.status, 404 | 500)
    })
}

pub(super) fn is_missing(error: &ClientError) -> bool {
    error.problem().is_some_and(|problem| problem.status == 404)
}

/// Examines `body` of the account at `address`, without waiting. `is_new`: this call has signed the
/// body, so no pruned attachment of the body exists.
pub(super) async fn inspect(
    node: &NodeClient,
    address: &str,
    body: &Body,
    is_new: bool,
) -> Result<Finding, ClientError> {
    // In this order, a later answer of one node includes what an earlier one shows.
    let finality = node.status().await?.finality;
    let account = node.account(address).await?.ledger;
    let (known, is_pruned) = match node.body(body.id()).await {
        Ok(known) => (Settled::of(Some(known.id), known.fate), false),
        Err(error) if is_missing(&error) => {
            (Settled::of(None, TxStatus::default()), error.has_code(codes::PRUNED))
        }
        Err(error) => return Err(error),
    };
    if is_conclusive(&known.status) {
        return Ok(Finding::Settled(known));
    }
    let outcome = known.status.outcome.clone().filter(TxOutcome::is_settled);
    if account.has_used(body.sequence) || node.precedes_restart(address, body).await? {
        return Ok(match outcome {
            Some(outcome) if is_new || outcome.code == codes::NOT_MEMBER => Finding::Settled(known),
            _ => match find_in_history(node, address, body).await {
                Some(settled) => Finding::Settled(settled),
                None if is_pruned || outcome.is_some() => Finding::Pruned,
                None => Finding::Open,
            },
        });
    }
    let has_expired = (1..=finality.time).contains(&body.expires.as_millis());
    let is_current = account.commit >= finality.committed.max(known.status.commit.unwrap_or(0));
    Ok(match outcome {
        _ if !is_current => Finding::Open,
        // In a reopened sequence, a beacon that is no longer recent gives this outcome for good.
        Some(outcome) if has_expired || outcome.code == "seq_used" => Finding::Settled(known),
        None if has_expired => Finding::Settled(Settled::refused("expired", Outcome::Expired)),
        Some(outcome) if is_revocable(&outcome) => Finding::Revocable(outcome),
        _ => Finding::Open,
    })
}

/// The result of `body`, if the node shows the body that used its sequence.
async fn find_in_history(node: &NodeClient, address: &str, body: &Body) -> Option<Settled> {
    let page = node.history(address, Cursor(body.sequence.0), 1).await.ok()?;
    let entry = page.items.into_iter().find(|entry| entry.sequence == body.sequence.0)?;
    Some(if entry.body == body.id() {
        Settled::of(Some(entry.id), entry.fate)
    } else {
        Settled::refused("seq_used", Outcome::SeqUsed)
    })
}
