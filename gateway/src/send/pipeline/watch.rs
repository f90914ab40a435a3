//! Watch of the network: its time, protocol and required work, and the Grants to the gateway.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use tokio::time::sleep;
use weft_client::host::expiry::{self, GRANTS_MAX};
use weft_core::epoch::PROTOCOL_BUNDLES;

use super::DeliveryPipeline;
use crate::lock::lock;

/// Interval at which the required work and the Grants are read.
const PERIOD: Duration = Duration::from_secs(60);

/// Interval at which the protocol is read, until the network has bundles.
const PROTOCOL_PERIOD: Duration = Duration::from_secs(2);

impl DeliveryPipeline {
    /// Returns whether protocol 8 is in force, and then lets readings gather in bundles.
    pub(in crate::send) async fn follow_protocol(&self) -> bool {
        let network = self.sender.node.network().await;
        let has_protocol = network.is_ok_and(|it| it.config.protocol >= PROTOCOL_BUNDLES);
        if has_protocol && self.sender.uses_bundles {
            self.backlog().allow_bundles();
            tracing::info!("busy devices share bundles");
        }
        has_protocol
    }

    /// Waits for protocol 8, and then confirms names until the future is dropped.
    pub(in crate::send) async fn await_protocol(self: Arc<Self>, mut has_protocol: bool) {
        while !has_protocol {
            sleep(PROTOCOL_PERIOD).await;
            has_protocol = self.follow_protocol().await;
        }
        self.confirm_names().await;
    }

    /// Reads the required work and a recent commit. Keeps the old values without a node.
    pub(super) async fn refresh_tips(&self) {
        if let Ok(tips) = self.sender.node.tips().await {
            self.work_bits.store(tips.work_bits, Ordering::Relaxed);
            *lock(&self.beacon) = tips.anchor;
        }
    }

    /// Runs until the future is dropped.
    pub(in crate::send) async fn watch_network(self: Arc<Self>) {
        tokio::join!(self.sender.watch_clocks(), self.watch_ledger());
    }

    async fn watch_ledger(&self) {
        let node = &self.sender.node;
        loop {
            if let Ok(page) = node.grants_to(&self.poster.address(), None, GRANTS_MAX).await {
                let grants = page.items.iter().filter(|info| !info.void);
                let grants = Vec::from_iter(grants.map(|info| info.decoded().clone()));
                self.sender.metrics.expiries.set_grants(expiry::of_grants(&grants));
            }
            sleep(PERIOD).await;
            self.refresh_tips().await;
        }
    }
}
