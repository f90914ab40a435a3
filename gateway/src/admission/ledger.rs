//! Ledger follower: blocks claimed devices that are disabled, sold or retired, and ends logins.
//!
//! Invariant: a block ends only by an answer of the node, or by a change of `claimed.toml`.
//!
//! Blocks are stored with the queue, so they hold after a restart without a node. A block takes
//! effect before its write, because a slow disk must not keep a session open.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use tokio::{
    task::spawn_blocking,
    time::{Instant, sleep, sleep_until},
};
use weft_api::{ClientError, NodeClient, codes, devices::DeviceEvent};
use weft_core::{address::Address, device::DeviceState};
use weft_registry::{Claims, DeviceName, parse_address};

use super::login::LoginService;
use crate::{
    device::DeviceDirectory,
    follow::{Interruption, LedgerFollower, follow_until},
    queue::{CurrentStore, StoreError},
};

/// Pause after a failed request. Also the polling interval if the node refuses its events.
const PAUSE: Duration = Duration::from_secs(2);

/// Blocks of claimed devices, in memory and on disk.
pub(crate) struct Blocks {
    devices: Arc<DeviceDirectory>,
    current: Arc<CurrentStore>,
}

impl Blocks {
    /// Applies the stored blocks of the names in `claims`, and removes the others.
    pub(crate) fn restore(
        devices: Arc<DeviceDirectory>,
        current: Arc<CurrentStore>,
        claims: &Claims,
    ) -> Result<Self, StoreError> {
        let store = current.store()?;
        for name in store.blocked()? {
            if claims.devices.contains_key(&name) {
                devices.set_blocked(&name, true);
            } else {
                store.set_blocked(&name, false)?;
            }
        }
        Ok(Self { devices, current })
    }

    async fn set(&self, name: &DeviceName, is_blocked: bool) {
        self.devices.set_blocked(name, is_blocked);
        let current = self.current.clone();
        let name = name.clone();
        let written = spawn_blocking(move || current.store()?.set_blocked(&name, is_blocked));
        if let Ok(Err(error)) = written.await {
            tracing::warn!(%error, "cannot store the state of a claimed device");
        }
    }
}

/// Follows the devices of `claims`, and of later versions of their file, until dropped.
pub(crate) async fn follow(
    blocks: &Blocks,
    logins: &LoginService,
    node: &NodeClient,
    claims: Arc<Claims>,
) {
    let mut follower = DeviceFollower::new(blocks, logins, node, claims);
    loop {
        // The follower adopts new claims by itself. But the end of a claim also ends its block, and
        // must not wait for a node.
        let ended = blocks.devices.await_ended_claim(follower.claims.clone());
        follow_until(&mut follower, node, ended).await;
        follower.adopt_claims().await;
        follower.warns = true;
    }
}

struct DeviceFollower<'a> {
    blocks: &'a Blocks,
    logins: &'a LoginService,
    node: &'a NodeClient,
    claims: Arc<Claims>,
    /// The names of `claims` with their generations, by address.
    names: BTreeMap<String, Vec<(DeviceName, u32)>>,
    /// Cleared after the first read of all devices, so that polling does not repeat warnings.
    warns: bool,
    /// Changed devices, with the commit of the change. A read can reach a node that is behind the
    /// node of the events, so each device is read again once the answers include that commit.
    unconfirmed: BTreeMap<String, u64>,
    next_confirmation: Instant,
}

impl LedgerFollower<DeviceEvent> for DeviceFollower<'_> {
    type Error = ClientError;

    async fn read_all(&mut self) -> Result<Option<u64>, ClientError> {
        self.adopt_claims().await;
        while self.names.is_empty() && !self.logins.is_on() {
            self.blocks.devices.claims_other_than(&self.claims).await;
            self.adopt_claims().await;
        }
        let commit = self.node.network().await?.last_commit.index;
        let mut addresses = BTreeSet::from_iter(self.names.keys().cloned());
        addresses.extend(self.blocks.devices.logins().iter().map(|(_, one)| one.address.clone()));
        for address in addresses {
            self.refresh(&address, self.warns).await;
        }
        self.warns = false;
        Ok(Some(commit))
    }

    async fn update(&mut self, events: Vec<DeviceEvent>) -> Result<(), ClientError> {
        // The stream stays open, so a new claim costs one read, whatever the number of the others.
        for address in self.adopt_claims().await {
            self.refresh(&address, true).await;
        }
        if events.is_empty() {
            return self.confirm_changes().await;
        }
        for event in events {
            if let Some(address) = event.content.payload.device
                && self.is_followed(&address)
            {
                self.refresh(&address, false).await;
                self.unconfirmed.insert(address, event.commit);
            }
        }
        Ok(())
    }

    async fn wait_until_due(&mut self) {
        tokio::select! {
            _ = self.blocks.devices.claims_other_than(&self.claims) => {}
            () = sleep_until(self.next_confirmation), if !self.unconfirmed.is_empty() => {}
        }
    }

    fn handle_interruption(&mut self, _: Interruption<ClientError>) -> Duration {
        PAUSE
    }
}

impl<'a> DeviceFollower<'a> {
    fn new(
        blocks: &'a Blocks,
        logins: &'a LoginService,
        node: &'a NodeClient,
        claims: Arc<Claims>,
    ) -> Self {
        Self {
            blocks,
            logins,
            node,
            names: names_by_address(&claims),
            claims,
            warns: true,
            unconfirmed: BTreeMap::new(),
            next_confirmation: Instant::now(),
        }
    }

    /// Takes the present claims, and ends the block of each name that has lost its claim. Returns
    /// the addresses of the new and the changed claims.
    async fn adopt_claims(&mut self) -> BTreeSet<String> {
        let next = self.blocks.devices.claims();
        if next == self.claims {
            return BTreeSet::new();
        }
        for name in self.claims.devices.keys().filter(|name| !next.devices.contains_key(name)) {
            self.blocks.set(name, false).await;
        }
        let known = &self.claims.devices;
        let new = next.devices.iter().filter(|(name, claim)| known.get(name) != Some(claim));
        let addresses = new.map(|(_, claim)| claim.address.clone()).collect();
        self.names = names_by_address(&next);
        self.claims = next;
        addresses
    }

    async fn confirm_changes(&mut self) -> Result<(), ClientError> {
        self.next_confirmation = Instant::now() + PAUSE;
        let newest = self.node.network().await?.last_commit.index;
        for (address, commit) in &self.unconfirmed {
            if *commit <= newest {
                self.refresh(address, false).await;
            }
        }
        self.unconfirmed.retain(|_, commit| *commit > newest);
        Ok(())
    }

    fn is_followed(&self, address: &str) -> bool {
        self.names.contains_key(address) || self.logged_in(address).is_some()
    }

    fn logged_in(&self, address: &str) -> Option<Address> {
        parse_address(address).ok().filter(|it| self.blocks.devices.logins().get(it).is_some())
    }

    async fn refresh(&self, address: &str, warns: bool) {
        let names = self.names.get(address).map_or(&[][..], Vec::as_slice);
        let login = self.logged_in(address);
        let device = loop {
            match self.node.device(address).await {
                Ok(device) => break Some(device),
                Err(error) if error.is_transient() => sleep(PAUSE).await,
                Err(error) if error.has_code(codes::RETIRED) => {
                    break None;
                }
                // This answer says nothing about the device, so its block and its login stay as
                // they are.
                Err(error) => {
                    if warns {
                        tracing::warn!(%error, address, "cannot read a device of claimed.toml");
                    }
                    return;
                }
            }
        };
        if let Some(address) = login {
            self.logins.handle_device(address, device.as_ref()).await;
        }
        let enabled = device.filter(|device| device.state == DeviceState::Enabled);
        for (name, generation) in names {
            // A node that lags can still show the generation before a purchase.
            let is_admitted = enabled.as_ref().is_some_and(|one| one.generation <= *generation);
            self.blocks.set(name, !is_admitted).await;
        }
    }
}

fn names_by_address(claims: &Claims) -> BTreeMap<String, Vec<(DeviceName, u32)>> {
    let mut names = BTreeMap::<_, Vec<_>>::new();
    for (name, claim) in &claims.devices {
        names.entry(claim.address.clone()).or_default().push((name.clone(), claim.generation));
    }
    names
}
