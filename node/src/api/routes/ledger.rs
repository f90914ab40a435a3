//! Queries of the ledger: accounts and commits.

use axum::{Extension, Json, extract::State};
use data_encoding::HEXLOWER;
use weft_api::{Account, Commit, CommitLeaf, LedgerAccount, RestartInfo, SequenceGap};
use weft_core::{codec::Encode as _, machine::Archive, units::CommitIndex};
use weft_routes::{
    audiences::{PURCHASES, READINGS},
    routes,
};

use super::Routes;
use crate::api::{
    context::{Api, SharedApi},
    http::{
        params::Segment,
        problem::{ApiResult, Problem},
    },
    middleware::classes::Rule,
    services::{
        authenticity::{next_sequence, sequence_restart},
        reader::Reader,
    },
    views::tx_status::describe_outcome,
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "ledger";

        /// Returns an account in the state of the last commit.
        get "/v1/accounts/{address}" => account, Rule::public(&PURCHASES), (
            params(("address" = String, Path)),
            responses((status = 200, body = Account), (status = 400, body = Problem)),
        );

        /// Returns the last commit. At a node with reader tokens, `leaves` is empty unless the
        /// token opens all content.
        get "/v1/commits/latest" => latest_commit, Rule::redacted(&PURCHASES), (
            responses((status = 200, body = Commit), (status = 404, body = Problem)),
        );

        /// Returns a commit by its index.
        get "/v1/commits/{index}" => commit, Rule::content(&READINGS), (
            params(("index" = u64, Path)),
            responses(
                (status = 200, body = Commit),
                (status = 400, body = Problem),
                (status = 404, body = Problem),
            ),
        );
    }
}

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
        let gaps = account.gaps().map(|gap| SequenceGap { first: gap.start, end: gap.end });
        Account {
            address: address.text(kind),
            next: if is_open { next_sequence(store, &address, account.clone()).0 } else { 0 },
            registered: store.key(&address.first_key()).is_some(),
            ledger: LedgerAccount {
                exists,
                balance: account.balance.to_string(),
                consumed: account.next().0,
                gaps: gaps.collect(),
                key: account.key_in_force(&address).to_string(),
                commit: status.anchor.index.0,
            },
            restart: sequence_restart(Archive::new(store), &address).map(RestartInfo::from),
            admitted: Archive::new(store).is_member(&address, config, time),
        }
    });
    Ok(Json(found.await?))
}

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
                id: record.id(),
                previous: record.previous,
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
