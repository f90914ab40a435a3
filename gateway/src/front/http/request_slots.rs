//! Request slots: limit the concurrent large requests, in total and per device.
//!
//! Invariant: a request waits for a common slot only while its device is within its share.

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;
use tokio::sync::{AcquireError, OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use weft_registry::DeviceName;

/// Maximum concurrent requests of all devices, and of one device. Further requests wait.
const REQUESTS_MAX: usize = 32;
const DEVICE_REQUESTS_MAX: usize = 8;

pub(super) struct RequestSlots {
    common: Semaphore,
    /// Shares of the devices that have an open request.
    shares: Mutex<HashMap<DeviceName, Arc<Semaphore>>>,
}

impl RequestSlots {
    pub(super) fn new() -> Self {
        Self { common: Semaphore::new(REQUESTS_MAX), shares: Mutex::default() }
    }

    /// Waits for a slot, which is free again when the result is dropped.
    pub(super) async fn acquire(
        &self,
        device: &DeviceName,
    ) -> Result<(OwnedSemaphorePermit, SemaphorePermit<'_>), AcquireError> {
        Ok((self.share(device).acquire_owned().await?, self.common.acquire().await?))
    }

    fn share(&self, device: &DeviceName) -> Arc<Semaphore> {
        let mut shares = self.shares.lock();
        shares.retain(|_, share| Arc::strong_count(share) > 1);
        let new = || Arc::new(Semaphore::new(DEVICE_REQUESTS_MAX));
        shares.entry(device.clone()).or_insert_with(new).clone()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_device_gets_only_its_share_and_idle_devices_take_no_memory() {
        let slots = RequestSlots::new();
        let take_all = |name: &str| {
            let device = DeviceName::try_from(name.to_owned()).unwrap();
            Vec::from_iter((0..40).filter_map(|_| slots.acquire(&device).now_or_never()))
        };
        let held = ["a", "a", "b", "c", "d", "e"].map(take_all);
        assert_eq!(held.each_ref().map(Vec::len), [8, 0, 8, 8, 8, 0]);
        drop(held);
        assert_eq!(take_all("e").len(), 8);
        assert_eq!(slots.shares.lock().len(), 1);
    }
}
