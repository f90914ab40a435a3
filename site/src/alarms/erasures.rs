//! Erasures in the alarms: forgets each value and tag that only an erased reading had supplied.

use std::{convert::Infallible, time::Duration};

use tokio::{task::spawn_blocking, time::sleep};
use weft_registry::{DeviceName, ErasedSpan, Retentions};
use weft_sdk::Error;
use weft_watch::Erasures;

use super::AlarmStore;
use crate::{folder::Folder, site::Site};

/// Pause between two looks at the erasures, which commands also write without the site.
const POLL: Duration = Duration::from_secs(2);

/// The erased spans of all devices.
pub(super) struct ErasedSpans<'a>(pub(super) &'a Retentions);

impl ErasedSpans<'_> {
    fn of_device(&self, stream: &str) -> &[ErasedSpan] {
        let name = stream.split('/').next().and_then(|name| name.parse::<DeviceName>().ok());
        name.and_then(|name| self.0.devices.get(&name)).map_or(&[][..], |rules| &rules.erased)
    }
}

impl Erasures for ErasedSpans<'_> {
    fn contains(&self, stream: &str, time: u64) -> bool {
        self.of_device(stream).iter().any(|span| {
            span.stream.as_deref().is_none_or(|name| name == stream)
                && (span.since..span.until).contains(&time)
        })
    }

    fn can_contain(&self, series: &str) -> bool {
        !self.of_device(series).is_empty()
    }
}

pub(super) async fn follow(site: &Site) -> Infallible {
    loop {
        if let Err(error) = forget_erased(site).await {
            tracing::debug!(%error, "the alarms can still have erased readings");
        }
        sleep(POLL).await;
    }
}

/// Returns once `alarms.json` has nothing of the present erasures.
pub(crate) async fn forget_erased(site: &Site) -> Result<(), Error> {
    if !site.alarms.has_rules() {
        return Ok(());
    }
    let mut applied = site.alarms.erasures.lock().await;
    let registry = site.plan.registry.clone();
    let loaded = spawn_blocking(move || Retentions::load(&registry)).await;
    let loaded = loaded.map_err(Error::failed)??;
    if loaded != *applied {
        // The gateway first, or a rule could read the erased readings again.
        site.parts()?.queue.apply_erasures().await.map_err(Error::failed)?;
        site.alarms.state().erase(&ErasedSpans(&loaded));
        site.alarms.save().await?;
        *applied = loaded;
    }
    Ok(())
}

/// As [`forget_erased`], for a site that does not run.
pub(crate) async fn forget_erased_in(folder: &Folder, erasures: &Retentions) -> Result<(), Error> {
    let alarms = AlarmStore::open(folder)?;
    if !alarms.has_rules() {
        return Ok(());
    }
    alarms.state().erase(&ErasedSpans(erasures));
    alarms.save().await
}
