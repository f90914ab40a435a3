//! Signers: the devices of the site whose firmware signs their public readings.
//!
//! Invariant: any account can post under the name of a device, so an account counts only if the
//! owner has published it as the signer of that name.

use std::{collections::BTreeMap, time::Duration};

use tokio::{sync::Mutex, time::Instant};
use weft_sdk::Error;

use crate::site::Site;

/// Age at which the names are read again. The readings of other accounts cause no more requests.
const AGE_MAX: Duration = Duration::from_secs(3);

/// The published signer of each device name, with the time of the request.
#[derive(Default)]
pub(crate) struct Signers(Mutex<Option<(Instant, BTreeMap<String, String>)>>);

impl Signers {
    /// Makes the next lookup read the names again.
    pub(crate) async fn forget(&self) {
        *self.0.lock().await = None;
    }
}

/// Whether the public readings of `issuer` in `stream` are those of a device of the site.
pub(crate) async fn admits(site: &Site, stream: &str, issuer: &str) -> Result<bool, Error> {
    if issuer == site.gateway {
        return Ok(true);
    }
    let Some((device, _)) = stream.split_once('/') else { return Ok(false) };
    Ok(of_device(site, device).await?.is_some_and(|signer| signer == issuer))
}

/// The address that the owner has published as the signer of `device`.
pub(crate) async fn of_device(site: &Site, device: &str) -> Result<Option<String>, Error> {
    let mut cached = site.signers.0.lock().await;
    if cached.as_ref().is_none_or(|(read, _)| read.elapsed() > AGE_MAX) {
        let names = site.node_client().names_by(&site.owner).await?;
        let signers = names.into_iter().map(|it| (it.name, it.signer.text(site.plan.kind)));
        *cached = Some((Instant::now(), signers.collect()));
    }
    Ok(cached.as_ref().and_then(|(_, signers)| signers.get(device).cloned()))
}
