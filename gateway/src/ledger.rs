//! Ledger follower: blocks the claimed devices that are disabled, sold or retired.
//!
//! Invariant: the event stream begins at a commit before the reads of all devices, so no change is
//! missed. A block ends only by an answer of the node, or by a change of `claimed.toml`.
//!
//! Left out on purpose: stored blocks. Until a node answers after a start, the registry decides.

use std::{collections::BTreeMap, convert::Infallible, path::Path, pin::pin, time::Duration};

use futures_util::TryStreamExt as _;
use tokio::time::sleep;
use weft_client::host::{ClientError, NodeClient};
use weft_core::device::DeviceState;

use crate::{
    device::{Claims, DeviceName},
    ingest::{Ingest, REGISTRY_POLL_PERIOD, stamp},
};

/// Pause after a failed request. Also the polling interval if the node refuses its events.
const PAUSE: Duration = Duration::from_secs(2);

/// Follows the devices of `claims`, and of later versions of their file, until dropped.
pub(crate) async fn follow(
    ingest: &Ingest,
    node: &NodeClient,
    registry: &Path,
    mut claims: Claims,
) {
    loop {
        let next = tokio::select! {
            never = LedgerFollower::new(ingest, node, &claims).run() => match never {},
            next = changed(registry, &claims) => next,
        };
        for name in claims.devices.keys().filter(|name| !next.devices.contains_key(name)) {
            ingest.set_blocked(name, false);
        }
        claims = next;
    }
}

/// Returns the content of the file as soon as it differs from `known`.
async fn changed(registry: &Path, known: &Claims) -> Claims {
    let (path, mut seen) = (Claims::path(registry), None);
    loop {
        sleep(REGISTRY_POLL_PERIOD).await;
        let found = Some(stamp(&path));
        if found == seen {
            continue;
        }
        match Claims::load(registry) {
            Ok(claims) if claims != *known => return claims,
            Ok(_) => seen = found,
            Err(error) => tracing::warn!(%error, "cannot reload the claimed devices"),
        }
    }
}

struct LedgerFollower<'a> {
    ingest: &'a Ingest,
    node: &'a NodeClient,
    /// Names with their generations, by address.
    names: BTreeMap<&'a str, Vec<(&'a DeviceName, u32)>>,
    /// Cleared after the first read of all devices, so that polling does not repeat warnings.
    warns: bool,
}

impl<'a> LedgerFollower<'a> {
    fn new(ingest: &'a Ingest, node: &'a NodeClient, claims: &'a Claims) -> Self {
        let mut names = BTreeMap::<_, Vec<_>>::new();
        for (name, claim) in &claims.devices {
            names.entry(claim.address.as_str()).or_default().push((name, claim.generation));
        }
        Self { ingest, node, names, warns: true }
    }

    async fn run(mut self) -> Infallible {
        if self.names.is_empty() {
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
        for address in self.names.keys() {
            self.refresh(address).await;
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
        let Some(names) = self.names.get(address) else { return };
        let device = loop {
            match self.node.device(address).await {
                Ok(device) => break Some(device),
                Err(error) if error.is_transient() => sleep(PAUSE).await,
                Err(error) if error.problem().is_some_and(|one| one.code == "retired") => {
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
        let enabled = device.filter(|device| device.state == DeviceState::Enabled);
        for (name, generation) in names {
            // A node that lags can still show the generation before a purchase.
            let is_admitted = enabled.as_ref().is_some_and(|one| one.generation <= *generation);
            self.ingest.set_blocked(name, !is_admitted);
        }
    }
}
