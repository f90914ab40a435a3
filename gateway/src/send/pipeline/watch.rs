//! Watch of the network: its time, its required work, and the Grants to the gateway's account.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use tokio::time::sleep;
use weft_client::host::expiry::{self, GRANTS_MAX};

use super::DeliveryPipeline;

/// Interval at which the required work and the Grants are read.
const PERIOD: Duration = Duration::from_secs(60);

impl DeliveryPipeline {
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
            if let Ok(tips) = node.tips().await {
                self.work_bits.store(tips.work_bits, Ordering::Relaxed);
            }
        }
    }
}
