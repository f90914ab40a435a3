//! JSON view of a history page.

use serde::Serialize;
use weft_api::BodyView;
use weft_core::{
    address::NetworkKind,
    digest::{BodyId, CommitId, TxId},
    tx::Body,
};
use weft_formats::history::{HistoryCommit, HistoryPage, HistoryPosition, HistoryTransaction};

use crate::api::{http::ClientProtocol, views::describe_payload};

/// Consecutive part of the ledger.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(super) struct LedgerPage {
    /// All commits, also empty ones. A large commit continues on the next page.
    commits: Vec<LedgerCommit>,
    /// `after` of the next page; null while the node has no certified commit.
    next: Option<String>,
    /// Whether the page ended at its size limit.
    more: bool,
}

/// Commit with consecutive transactions.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct LedgerCommit {
    /// Index of the commit.
    index: u64,
    /// Id of the commit.
    #[serde(with = "weft_api::text")]
    #[cfg_attr(test, schema(value_type = String))]
    id: CommitId,
    /// Ledger time, in ms since the Unix epoch.
    time: u64,
    /// Number of transactions in the whole commit.
    leaves: u32,
    /// Transactions in ledger order.
    transactions: Vec<LedgerTransaction>,
}

/// Ordered transaction.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct LedgerTransaction {
    /// Index of the transaction in its commit. The members of a bundle share it.
    leaf: u32,
    /// Index in its bundle, for a member. The ids are those of the member.
    #[serde(skip_serializing_if = "Option::is_none")]
    member: Option<u16>,
    /// Transaction id.
    #[serde(with = "weft_api::text")]
    #[cfg_attr(test, schema(value_type = String))]
    id: TxId,
    /// Body id.
    #[serde(with = "weft_api::text")]
    #[cfg_attr(test, schema(value_type = String))]
    body: BodyId,
    /// Outcome; only `applied` has an effect.
    outcome: String,
    /// The body. Can be null only if the transaction took no effect, as under a foreign key.
    signed: Option<LedgerBody>,
}

/// Fields that an issuer signed.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct LedgerBody {
    /// Address of the issuer.
    issuer: String,
    /// Sequence of the body.
    sequence: u64,
    /// Clock of the device, in ms since the Unix epoch; 0 if the device has no clock.
    time: u64,
    /// Payload of the body.
    content: BodyView,
}

impl LedgerPage {
    pub(super) fn of(
        page: &HistoryPage,
        after: Option<HistoryPosition>,
        kind: NetworkKind,
        protocol: ClientProtocol,
    ) -> Self {
        let next = page.commits.last().map(HistoryCommit::last).or(after);
        Self {
            commits: page.commits.iter().map(|it| LedgerCommit::of(it, kind, protocol)).collect(),
            next: next.map(|position| position.to_string()),
            more: page.more,
        }
    }
}

impl LedgerCommit {
    fn of(commit: &HistoryCommit, kind: NetworkKind, protocol: ClientProtocol) -> Self {
        let signed = |body: &Body| LedgerBody {
            issuer: body.issuer.text(kind),
            sequence: body.sequence.0,
            time: body.time.as_millis(),
            content: describe_payload(body, kind),
        };
        let transaction = |leaf, member, one: &HistoryTransaction| LedgerTransaction {
            leaf,
            member,
            id: one.leaf.tx,
            body: one.leaf.body,
            outcome: one.leaf.outcome.to_string(),
            signed: one.body.as_ref().map(signed),
        };
        let mut transactions = Vec::new();
        for (leaf, one) in (commit.first_leaf..).zip(&commit.transactions) {
            if one.has_members() && !protocol.knows_bundles() {
                let members = (0..).zip(one.members());
                transactions.extend(members.map(|(at, it)| transaction(leaf, Some(at), &it)));
            } else {
                transactions.push(transaction(leaf, None, one));
            }
        }
        let record = &commit.record;
        Self {
            index: record.index.0,
            id: record.id(),
            time: record.time.as_millis(),
            leaves: record.leaves,
            transactions,
        }
    }
}
