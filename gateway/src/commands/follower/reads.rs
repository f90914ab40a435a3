//! Reads of the follower: the requests to a node that renew the rights.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use tokio::time::Instant;
use weft_api::network::LastCommit;
use weft_core::{
    address::Address,
    device::{Actions, Device, Grant, GrantState},
    digest::{BodyId, KeyId},
    time::Time,
};
use weft_registry::parse_address;

use super::{FollowError, Follower, State};
use crate::commands::rights::Rights;

/// Number of requests in flight.
const REQUESTS_MAX: usize = 16;

/// Age from which a key or a Device is read without a cause, and the number of each in one read.
const RENEWAL_AGE: Duration = Duration::from_secs(50);
const RENEWALS_MAX: usize = 64;

const PAGE: u16 = 1_000;

/// Maximum pages of an owner and of a delegate. Later Grants allow no command.
const OWNER_PAGES_MAX: usize = 200;
const DELEGATE_PAGES_MAX: usize = 5;

type Devices = BTreeMap<Address, Option<Device>>;

/// The devices and keys that may have changed. Each read has all Grants.
pub(super) enum Outdated {
    All,
    Accounts(BTreeSet<Address>),
}

impl Outdated {
    /// Returns those of `all` that are outdated, have no time in `read`, or are among the oldest.
    fn due(&self, all: &BTreeSet<Address>, read: &BTreeMap<Address, Instant>) -> Vec<Address> {
        let mut due = Vec::new();
        let mut old = Vec::new();
        for address in all {
            let is_named = !matches!(self, Self::Accounts(named) if !named.contains(address));
            match read.get(address).filter(|_| !is_named) {
                None => due.push(*address),
                Some(read) if read.elapsed() > RENEWAL_AGE => old.push((*read, *address)),
                Some(_) => {}
            }
        }
        old.sort_unstable();
        due.extend(old.into_iter().take(RENEWALS_MAX).map(|(_, address)| address));
        due
    }
}

impl Follower {
    /// Returns the new state, with the index of a commit that it includes.
    pub(super) async fn read_state(
        &self,
        outdated: &Outdated,
    ) -> Result<(u64, State), FollowError> {
        let start = Instant::now();
        let commit = self.newest_commit().await?;
        let (devices, devices_read) = self.read_devices(outdated).await?;
        let owners = BTreeSet::from_iter(devices.values().flatten().map(|device| device.owner));
        let mut grants = self.read_grants(&owners, OWNER_PAGES_MAX).await?;
        grants.retain(|_, it| it.rights.device.is_none_or(|it| devices.contains_key(&it.address)));
        let delegates = receivers(grants.values().filter(|grant| grant.rights.may_delegate));
        let mut derived = self.read_grants(&delegates, DELEGATE_PAGES_MAX).await?;
        derived.retain(|_, grant| grant.rights.parent.is_some_and(|id| grants.contains_key(&id)));
        grants.append(&mut derived);

        let accounts = &owners | &receivers(grants.values());
        let due = outdated.due(&accounts, &self.state().keys_read);
        let read = read_each(due, |account| self.read_key(account)).await?;
        // The client may have failed over to a node that lags.
        let committed = Time::from_millis(commit.time.min(self.newest_commit().await?.time));
        let State { rights: Rights { mut keys, .. }, mut keys_read, .. } = (*self.state()).clone();
        for (account, key) in read {
            // A command can have read a newer key meanwhile.
            if keys_read.get(&account).is_none_or(|read| *read < start) {
                keys.insert(account, key);
                keys_read.insert(account, start);
            }
        }
        keys.retain(|account, _| accounts.contains(account));
        keys_read.retain(|account, _| accounts.contains(account));
        let rights = Rights { devices, grants, keys };
        let read = Some(start);
        let is_offline = false;
        Ok((commit.index, State { rights, committed, read, keys_read, devices_read, is_offline }))
    }

    /// Fails at a node that is behind the state.
    pub(super) async fn newest_commit(&self) -> Result<LastCommit, FollowError> {
        let known = self.state().committed;
        let commit = self.node.network().await?.last_commit;
        if Time::from_millis(commit.time) < known { Err(FollowError::Behind) } else { Ok(commit) }
    }

    pub(super) async fn read_key(&self, account: Address) -> Result<KeyId, FollowError> {
        let account = self.node.account(&self.text(account).await?).await?;
        account.ledger.key.parse().map_err(|_| FollowError::NoKey)
    }

    /// Returns the Devices with commands, and the times of their reads.
    async fn read_devices(
        &self,
        outdated: &Outdated,
    ) -> Result<(Devices, BTreeMap<Address, Instant>), FollowError> {
        let mut devices = Devices::new();
        let mut read = BTreeMap::new();
        let state = self.state();
        for claim in self.devices.commands().values().map(|set| &set.claim) {
            let Ok(address) = parse_address(&claim.address) else { continue };
            let known = state.rights.devices.get(&address).cloned().flatten();
            // The event of a claim can precede the definition of the device.
            if known.as_ref().is_some_and(|known| known.generation >= claim.generation) {
                read.extend(state.devices_read.get_key_value(&address));
            }
            devices.insert(address, known);
        }
        let due = outdated.due(&devices.keys().copied().collect(), &read);
        read.extend(due.iter().map(|address| (*address, Instant::now())));
        devices.extend(read_each(due, |address| self.read_device(address)).await?);
        Ok((devices, read))
    }

    async fn read_device(&self, address: Address) -> Result<Option<Device>, FollowError> {
        match self.node.device(&self.text(address).await?).await {
            Err(error) if error.problem().is_some_and(|problem| problem.status == 404) => Ok(None),
            device => Ok(Some(device?)),
        }
    }

    /// Reads the Grants of `givers` that allow commands.
    async fn read_grants(
        &self,
        givers: &BTreeSet<Address>,
        pages_max: usize,
    ) -> Result<BTreeMap<BodyId, Grant>, FollowError> {
        let givers = Vec::from_iter(givers.iter().copied());
        let lists = read_each(givers, |giver| self.read_grants_by(giver, pages_max)).await?;
        Ok(lists.into_iter().flat_map(|(_, grants)| grants).map(|it| (it.id, it)).collect())
    }

    async fn read_grants_by(
        &self,
        giver: Address,
        pages_max: usize,
    ) -> Result<Vec<Grant>, FollowError> {
        let giver = self.text(giver).await?;
        let mut grants = Vec::new();
        let mut after = None;
        for _ in 0..pages_max {
            let page = self.node.grants_by(&giver, after.as_deref(), PAGE).await?;
            let in_force = page.items.iter().filter(|info| !info.void).map(|info| info.decoded());
            let allows = |it: &&Grant| {
                it.state != GrantState::Requested && it.rights.actions.includes(Actions::COMMAND)
            };
            grants.extend(in_force.filter(allows).cloned());
            if page.next == after.as_deref().unwrap_or("0") {
                break;
            }
            after = Some(page.next);
        }
        Ok(grants)
    }

    async fn text(&self, address: Address) -> Result<String, FollowError> {
        Ok(address.text(self.node.kind().await?))
    }
}

fn receivers<'a>(grants: impl Iterator<Item = &'a Grant>) -> BTreeSet<Address> {
    grants.filter_map(|grant| Some(grant.rights.receiver.account()?.address)).collect()
}

async fn read_each<T, F: Future<Output = Result<T, FollowError>>>(
    addresses: Vec<Address>,
    read: impl Fn(Address) -> F,
) -> Result<Vec<(Address, T)>, FollowError> {
    let reads = stream::iter(addresses).map(|address| {
        let value = read(address);
        async move { Ok((address, value.await?)) }
    });
    reads.buffer_unordered(REQUESTS_MAX).try_collect().await
}
