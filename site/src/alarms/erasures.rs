//! Erasures in the alarms: forgets each value and tag that only an erased or expired reading had
//! supplied.

use std::time::Duration;

use tokio::task::spawn_blocking;
use weft_gateway::hosted::next_tick;
use weft_registry::{DeviceName, Retention, Retentions};
use weft_sdk::Error;
use weft_watch::Erasures;

use super::AlarmStore;
use crate::{folder::Folder, site::Site};

/// Pause between two looks at the erasures, which commands also write without the site.
const POLL: Duration = Duration::from_secs(2);

/// Time after which the readings that have expired meanwhile are forgotten.
const EXPIRY_INTERVAL_MS: u64 = 600_000;

/// The erased spans and the retentions of all devices, at one time.
#[derive(Default)]
pub(super) struct Applied {
    retentions: Retentions,
    now: u64,
}

impl Applied {
    fn of_device(&self, stream: &str) -> Option<&Retention> {
        self.retentions.devices.get(&stream.split('/').next()?.parse::<DeviceName>().ok()?)
    }
}

impl Erasures for Applied {
    fn contains(&self, stream: &str, time: u64) -> bool {
        self.of_device(stream).is_some_and(|rules| {
            let has_expired = rules.keep_ms.is_some_and(|ms| time < self.now.saturating_sub(ms));
            let is_erased = rules.erased.iter().any(|span| {
                span.stream.as_deref().is_none_or(|name| name == stream)
                    && (span.since..span.until).contains(&time)
            });
            has_expired || is_erased
        })
    }

    fn can_contain(&self, series: &str) -> bool {
        self.of_device(series).is_some_and(|rules| !rules.erased.is_empty())
    }
}

pub(super) async fn follow(site: &Site) -> ! {
    loop {
        if let Err(error) = apply(site, EXPIRY_INTERVAL_MS).await {
            tracing::debug!(%error, "the alarms can still have erased readings");
        }
        next_tick(POLL).await;
    }
}

/// Returns once `alarms.json` has nothing of the present erasures, and of expired readings.
pub(crate) async fn forget_erased(site: &Site) -> Result<(), Error> {
    apply(site, 0).await
}

/// As [`forget_erased`], for a site that does not run. Its clock is unchecked, so nothing expires.
pub(crate) async fn forget_erased_in(folder: &Folder, erasures: &Retentions) -> Result<(), Error> {
    let alarms = AlarmStore::open(folder)?;
    if !alarms.state().has_readings() {
        return Ok(());
    }
    alarms.state().erase(&Applied { retentions: erasures.clone(), now: 0 });
    alarms.save().await
}

/// Applies new erasures at once, and the retentions if their last turn is `interval_ms` ago.
async fn apply(site: &Site, interval_ms: u64) -> Result<(), Error> {
    if !site.alarms.state().has_readings() {
        return Ok(());
    }
    let mut applied = site.alarms.erasures.lock().await;
    let registry = site.plan.registry.clone();
    let loaded = spawn_blocking(move || Retentions::load(&registry)).await;
    let now = site.node.certain_time().as_millis();
    let present = Applied { retentions: loaded.map_err(Error::failed)??, now };
    let is_changed = present.retentions != applied.retentions;
    let has_retention = present.retentions.devices.values().any(|it| it.keep_ms.is_some());
    if is_changed {
        // The gateway first, or a rule could read the erased readings again.
        site.parts()?.queue.apply_erasures().await.map_err(Error::failed)?;
    }
    if is_changed || (has_retention && present.now.abs_diff(applied.now) >= interval_ms) {
        site.alarms.state().erase(&present);
        site.alarms.save().await?;
        // Only after the write, so that the next call repeats a failed one.
        *applied = present;
    }
    Ok(())
}
