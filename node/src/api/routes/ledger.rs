//! Queries of the ledger: accounts and commits.

use axum::{Extension, Json, extract::State};
use data_encoding::{BASE64, HEXLOWER};
use serde::Serialize;
use weft_client::host::{CommitLeaf, SequenceGap};
use weft_core::{
    codec::Encode as _, machine::Archive, replay::SequenceRestart, units::CommitIndex,
};

use super::table::{Routes, routes};
use crate::api::{
    context::{Api, SharedApi},
    http::{
        params::Segment,
        problem::{ApiResult, Problem},
    },
    services::{
        authenticity::{next_sequence, sequence_restart},
        reader::Reader,
    },
    views::tx_status::describe_outcome,
};

pub(super) fn routes() -> Routes {
    routes! {
        get "/v1/accounts/{address}" => account,
        get "/v1/commits/latest" => latest_commit,
        get "/v1/commits/{index}" => commit,
    }
}

/// Account in the last commit, and the next sequence at this node.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Account {
    /// Address.
    address: String,
    /// Sequence for the next body: one above the highest sequence that a key of the account signed,
    /// ordered or not. 0 if the ledger refused the registration of the account.
    next: u64,
    /// Whether this node has the first key of the account.
    registered: bool,
    /// Whether the account exists in the ledger.
    exists: bool,
    /// Balance in base units, as a decimal string: it can exceed the integers of JSON.
    balance: String,
    /// One above the highest consumed sequence.
    consumed: u64,
    /// Unused sequences below `consumed`, in ascending ranges.
    gaps: Vec<SequenceGap>,
    /// Present if a change of the key has lowered `next` and `consumed`.
    #[serde(skip_serializing_if = "Option::is_none")]
    restart: Option<Restart>,
    /// Id of the current key.
    key: String,
    /// Whether the network admits all bodies of the account. False only on a network for members.
    admitted: bool,
    /// Commit of this state.
    commit: u64,
}

/// Restart of the sequences of an account. In a reopened sequence, a body needs a recent beacon,
/// unless it is a new reading under a new key.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema), schema(as = SequenceRestart))]
struct Restart {
    /// Commit of the last restart.
    commit: u64,
    /// The SequenceRestart, encoded in Base64.
    bytes: String,
}

impl Restart {
    fn of(restart: SequenceRestart) -> Self {
        Self { commit: restart.commit.0, bytes: BASE64.encode(&restart.to_bytes()) }
    }
}

/// Returns an account in the state of the last commit.
#[cfg_attr(test, utoipa::path(
    get, path = "/v1/accounts/{address}", tag = "ledger", params(("address" = String,)),
    responses((status = 200, body = Account), (status = 400, body = Problem))
))]
async fn account(
    State(api): State<SharedApi>,
    Segment(text): Segment<String>,
) -> ApiResult<Json<Account>> {
    let address = api.address(&text)?;
    api.submitter.joined().await?;
    api.whole_ledger()?;
    let kind = api.genesis.kind;
    let status = api.status.borrow().clone();
    let found = api.read(move |store| {
        let config = &status.epoch.current.config;
        let (_, time) = status.committed;
        let account = Archive::new(store).account(&address);
        let exists = account.is_some();
        let account = account.unwrap_or_default();
        let is_open = exists || !Archive::new(store).is_registration_refused(&address);
        Account {
            address: address.text(kind),
            next: if is_open { next_sequence(store, &address, account.clone()).0 } else { 0 },
            registered: store.key(&address.first_key()).is_some(),
            exists,
            balance: account.balance.to_string(),
            consumed: account.next().0,
            gaps: account
                .gaps()
                .map(|gap| SequenceGap { first: gap.start, end: gap.end })
                .collect(),
            restart: sequence_restart(Archive::new(store), &address).map(Restart::of),
            key: account.key_in_force(&address).to_string(),
            admitted: Archive::new(store).is_member(&address, config, time),
            commit: status.anchor.index.0,
        }
    });
    Ok(Json(found.await?))
}

/// Commit with the ordered transactions.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct Commit {
    /// Index; the first commit has index 1.
    index: u64,
    /// Commit id.
    id: String,
    /// Id of the previous commit.
    previous: String,
    /// Epoch whose committee made the commit.
    epoch: u32,
    /// Round of the leader.
    round: u64,
    /// Committee index of the leader.
    leader: u16,
    /// Ledger time: the median clock of the committee, in ms since the Unix epoch.
    time: u64,
    /// Whether a quorum certificate exists.
    certified: bool,
    /// Reference for bodies that name the commit as their beacon: 32 bytes in hexadecimal.
    reference: String,
    /// Merkle root of the ledger in hexadecimal; only in some commits.
    #[serde(skip_serializing_if = "Option::is_none")]
    state_root: Option<String>,
    /// Ordered transactions, at most 4,096.
    leaves: Vec<CommitLeaf>,
}

/// Returns the last commit. At a node with reader tokens, `leaves` is empty unless the token opens
/// all content.
#[cfg_attr(test, utoipa::path(
    get, path = "/v1/commits/latest", tag = "ledger",
    responses((status = 200, body = Commit), (status = 404, body = Problem))
))]
async fn latest_commit(
    State(api): State<SharedApi>,
    Extension(reader): Extension<Reader>,
) -> ApiResult<Json<Commit>> {
    let mut commit = api.commit(api.committed()).await?;
    if !reader.reads_all() {
        commit.leaves.clear();
    }
    Ok(commit)
}

/// Returns a commit by its index.
#[cfg_attr(test, utoipa::path(
    get, path = "/v1/commits/{index}", tag = "ledger", params(("index" = u64,)),
    responses(
        (status = 200, body = Commit),
        (status = 400, body = Problem),
        (status = 404, body = Problem),
    )
))]
async fn commit(
    State(api): State<SharedApi>,
    Segment(index): Segment<u64>,
) -> ApiResult<Json<Commit>> {
    api.commit(CommitIndex(index)).await
}

impl Api {
    async fn commit(&self, index: CommitIndex) -> ApiResult<Json<Commit>> {
        let certified = self.certified();
        let found = self.read(move |store| {
            let archive = Archive::new(store);
            let record = archive.record(index)?;
            let leaves = archive.leaves(index)?;
            let leaf = |leaf: &weft_core::commit::Leaf| CommitLeaf {
                id: leaf.tx,
                body: leaf.body,
                outcome: describe_outcome(leaf.outcome),
            };
            Some(Commit {
                index: index.0,
                id: record.id().to_string(),
                previous: record.previous.to_string(),
                epoch: record.leader.round.epoch(),
                round: record.leader.round.count(),
                leader: record.leader.author.0,
                time: record.time.as_millis(),
                certified: index <= certified,
                reference: HEXLOWER.encode(&record.reference().to_bytes()),
                state_root: record.state_root.map(|root| HEXLOWER.encode(&root)),
                leaves: leaves.iter().map(leaf).collect(),
            })
        });
        let lowest = self.status.borrow().lowest;
        if index < lowest && index > CommitIndex::ZERO {
            return Err(self.absent(&format!("commit {index}")));
        }
        found.await?.map(Json).ok_or_else(|| {
            let last = self.committed();
            Problem::not_found(format!("no commit {index} here; the commits are 1 to {last}"))
        })
    }
}
