//! Abandoned ledger: reads the bodies that concern a site from the store that it has moved aside.

use std::{path::Path, sync::Arc};

use tokio::task::spawn_blocking;
use weft_api::{NodeClient, codes};
use weft_core::{
    address::Address,
    commit::Leaf,
    device::Grant,
    machine::{Archive, Reads},
    object::{Object, ObjectKey},
    outcome::Outcome,
    time::Time,
    tx::{Payload, SealedBody},
    units::CommitIndex,
};
use weft_node::history::StoppedStore;
use weft_sdk::Error;

use crate::folder::cannot_use;

/// A page ends after the commit with which it has so many commits or bodies.
const PAGE: usize = 256;

pub(super) struct AbandonedLedger {
    store: Arc<StoppedStore>,
    owner: Address,
    gateway: Address,
}

/// A body that took effect.
pub(super) struct AbandonedBody {
    pub(super) sealed: SealedBody,
    /// The ledger time of its commit.
    pub(super) time: Time,
    pub(super) role: BodyRole,
    /// The Grant that the body has made, if it lasted until the end of the ledger.
    pub(super) grant: Option<Grant>,
    /// Whether the body has made an offer that lasted until the end of the ledger.
    pub(super) has_offer: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum BodyRole {
    /// The site has posted it for its gateway or for a device.
    Readings,
    /// Any other body of the owner.
    Change,
    /// A payment of another account to the owner.
    Income,
}

pub(super) struct Page {
    pub(super) bodies: Vec<AbandonedBody>,
    /// `None` after the last commit.
    pub(super) next: Option<u64>,
}

impl AbandonedLedger {
    /// `None` if the owner has removed the store from `folder`.
    pub(super) async fn open(
        folder: &Path,
        owner: Address,
        gateway: Address,
    ) -> Result<Option<Self>, Error> {
        let path = folder.to_owned();
        let opened = spawn_blocking(move || StoppedStore::open(&path)).await;
        let store = opened.map_err(Error::failed)?.map_err(|error| cannot_use(folder, &error))?;
        Ok(store.map(|store| Self { store: Arc::new(store), owner, gateway }))
    }

    /// The first commit that the store has.
    pub(super) async fn lowest(&self) -> Result<u64, Error> {
        self.read(|reads| Archive::new(reads).lowest().0).await
    }

    /// The first commit that the chain of `node` can lack. The id of a commit covers all commits
    /// before it, so a bisection finds it.
    pub(super) async fn first_differing(&self, node: &NodeClient) -> Result<u64, Error> {
        let bounds = self.read(|reads| {
            let archive = Archive::new(reads);
            let end = archive.second_history().map(|evidence| evidence.history.commit.index);
            (archive.lowest().0, end.unwrap_or_default().0)
        });
        let (lowest, mut high) = bounds.await?;
        let mut low = lowest;
        let mut first = lowest;
        while low <= high {
            let middle = low.midpoint(high);
            let own = self.read(move |reads| Archive::new(reads).record(CommitIndex(middle)));
            let own = own.await?.map(|record| record.id());
            match node.commit(Some(middle)).await {
                Ok(other) if Some(other.id) == own => {
                    first = middle + 1;
                    low = middle + 1;
                }
                Err(error) if error.has_code(codes::PRUNED) => low = middle + 1,
                Err(error) if !error.is_missing() => return Err(error.into()),
                _ => high = middle - 1,
            }
        }
        Ok(first)
    }

    /// The bodies of some commits from `first` on, in ledger order.
    pub(super) async fn page(&self, first: u64) -> Result<Page, Error> {
        let Self { owner, gateway, .. } = *self;
        self.read(move |reads| {
            let archive = Archive::new(reads);
            let mut page = Page { bodies: Vec::new(), next: None };
            for index in (first..).take(PAGE).map(CommitIndex) {
                let Some((record, leaves)) = archive.record(index).zip(archive.leaves(index))
                else {
                    return Page { next: None, ..page };
                };
                let applied = leaves.iter().filter(|leaf| leaf.outcome == Outcome::Applied);
                let load = |leaf| AbandonedBody::load(leaf, record.time, owner, gateway, reads);
                page.bodies.extend(applied.filter_map(load));
                page.next = Some(index.0 + 1);
                if page.bodies.len() >= PAGE {
                    break;
                }
            }
            page
        })
        .await
    }

    async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&dyn Reads) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let store = self.store.clone();
        let found = spawn_blocking(move || store.read(read)).await.map_err(Error::failed)?;
        found.map_err(|error| Error::failed(error).during("cannot read the abandoned store"))
    }
}

impl AbandonedBody {
    fn load(
        leaf: &Leaf,
        time: Time,
        owner: Address,
        gateway: Address,
        reads: &dyn Reads,
    ) -> Option<Self> {
        let archive = Archive::new(reads);
        let sealed = archive.kept_body(&leaf.body)?;
        let issuer = sealed.body.issuer;
        let is_posted_here = || reads.entry(&leaf.tx).is_some_and(|entry| entry.is_own);
        let role = match &sealed.body.payload {
            Payload::Data(_) | Payload::Bundle(_) if issuer == owner || is_posted_here() => {
                BodyRole::Readings
            }
            _ if issuer == owner => BodyRole::Change,
            Payload::Transfer(transfer) if transfer.outputs().iter().any(|it| it.to == owner) => {
                BodyRole::Income
            }
            _ if issuer == gateway && sealed.body.readings().next().is_some() => BodyRole::Readings,
            _ => return None,
        };
        let grant = match archive.object(&ObjectKey::grant(&leaf.body)) {
            Some(Object::Grant(grant)) => Some(Grant::clone(&grant)),
            _ => None,
        };
        let has_offer = archive.object(&ObjectKey::listing(&leaf.body)).is_some();
        Some(Self { sealed, time, role, grant, has_offer })
    }
}
