//! Ledger follower: blocks claimed devices that are disabled, sold or retired, and ends logins.
//!
//! Invariant: the event stream begins at a commit before the reads of all devices, so no change is
//! missed. A block ends only by an answer of the node, or by a change of `claimed.toml`.
//!
//! Blocks are stored with the queue, so they hold after a restart without a node. A block takes
//! effect before its write, because a slow disk must not keep a session open.

use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    pin::pin,
    sync::Arc,
    time::Duration,
};

use futures_util::TryStreamExt as _;
use tokio::{task::spawn_blocking, time::sleep};
use weft_client::host::{ClientError, NodeClient, codes};
use weft_core::device::DeviceState;

use super::login::LoginService;
use crate::{
    device::{Claims, DeviceDirectory, DeviceName, parse_address},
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

    mut claims: Claims,
) {
    loop {
        let next = tokio::select! {
            never = LedgerFollower::new(blocks, logins, node, &claims).run() => match never {},
            next = blocks.devices.claims_other_than(&claims) => next,
        };
        for name in claims.devices.keys().filter(|name| !next.devices.contains_key(name)) {
            blocks.set(name, false).await;
        }
        claims = next;
    }
}

struct LedgerFollower<'a> {
    blocks: &'a Blocks,
    logins: &'a LoginService,
    node: &'a NodeClient,
    /// Names with their generations, by address.
    names: BTreeMap<&'a str, Vec<(&'a DeviceName, u32)>>,
    /// Cleared after the first read of all devices, so that polling does not repeat warnings.
    warns: bool,
}

impl<'a> LedgerFollower<'a> {
    fn new(
        blocks: &'a Blocks,
        logins: &'a LoginService,
        node: &'a NodeClient,
        claims: &'a Claims,
    ) -> Self {
        let mut names = BTreeMap::<_, Vec<_>>::new();
        for (name, claim) in &claims.devices {
            names.entry(claim.address.as_str()).or_default().push((name, claim.generation));
        }
        Self { blocks, logins, node, names, warns: true }
    }

    async fn run(mut self) -> Infallible {
        if self.names.is_empty() && !self.logins.is_on() {
            return std::future::pending().await;
        }
        loop {
            if let Err(error) = self.follow_once().await {
                tracing::debug!(%error, "no events of devices; reading all devices again");
            }
            sleep(PAUSE).await;
        }
    }

    /// Reads all devices, and then each changed one until the event stream fails.
    async fn follow_once(&mut self) -> Result<(), ClientError> {
        let commit = self.node.network().await?.last_commit.index;
        let mut addresses = BTreeSet::from_iter(self.names.keys().map(|&text| text.to_owned()));
        addresses.extend(self.blocks.devices.logins().iter().map(|(_, one)| one.address.clone()));
        for address in addresses {
            self.refresh(&address).await;
        }
        self.warns = false;
        let mut events = pin!(self.node.device_events(commit).await?);
        while let Some(event) = events.try_next().await? {
            if let Some(address) = event.content.device {
                self.refresh(&address).await;
            }
        }
        Ok(())
    }

    async fn refresh(&self, address: &str) {
        let names = self.names.get(address).map_or(&[][..], Vec::as_slice);
        let login = parse_address(address).ok();
        let login = login.filter(|address| self.blocks.devices.logins().get(address).is_some());
        if names.is_empty() && login.is_none() {
            return;
        }
        let device = loop {
            match self.node.device(address).await {
                Ok(device) => break Some(device),
                Err(error) if error.is_transient() => sleep(PAUSE).await,
                Err(error) if error.has_code(codes::RETIRED) => {
                    break None;
                }
                Err(error) => {
                    if self.warns {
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
