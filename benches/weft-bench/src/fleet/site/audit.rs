//! Audit of a site: finds each private reading, and the sealed batch that proves it.
//!
//! Invariant: each stream has exactly the readings that its sensor published, in their order. The
//! ledger has a batch for the time of each reading, and has counted all batches.

use std::time::{Duration, Instant};

use serde::Deserialize;
use serde_json::json;
use tokio::time::sleep;
use weft_api::FinalReading;
use weft_cli::failure::Failure;
use weft_core::{epoch::Trust, time::Time};
use weft_keys::genesis_file;

use super::process::{POLL_INTERVAL, SiteProcess};
use crate::{
    fleet::audit::{PROOFS, compare, prove, read},
    gateway::{DeviceLog, stream},
};

#[derive(Deserialize)]
struct ReadingsPage {
    readings: Vec<OwnReading>,
}

/// A private reading as its owner gets it.
#[derive(Deserialize)]
struct OwnReading {
    time: u64,
    text: Option<String>,
    proved: bool,
}

/// Compares each stream with the readings of all `phases`, and verifies some proofs.
pub(super) async fn find_all(
    site: &SiteProcess,
    phases: &[&[DeviceLog]],
    patience: Duration,
) -> Result<(), Failure> {
    let until = Instant::now() + patience;
    let issuer = site.issuer().await?;
    let trust = Trust::from(&genesis_file::load(&site.path("genesis.toml"))?);
    let sensors = phases.first().map_or(0, |logs| logs.len());
    for (sensor, index) in (0..).zip(0..sensors) {
        let stream = stream(sensor);
        let logs = phases.iter().filter_map(|logs| logs.get(index));
        let published = logs.map(|log| log.published.count()).sum();
        let request = json!({ "stream": stream });
        let page = site.call("POST", &["readings", "search"], Some(&request)).await?;
        let ReadingsPage { readings } = serde_json::from_value(page).map_err(Failure::failed)?;
        let texts = Vec::from_iter(readings.iter().map(|reading| reading.text.as_deref()));
        compare(sensor, published, &texts).map_err(|cause| site.failure(&cause))?;

        let mut batches = read(&site.node, &issuer, sensor).await?;
        // The index of a node follows its commits with a delay.
        while !are_proved(&readings, &batches) {
            if Instant::now() > until {
                return Err(site.failure(&format!("a reading of {stream} is not proved")));
            }
            sleep(POLL_INTERVAL).await;
            batches = read(&site.node, &issuer, sensor).await?;
        }
        let counts = site.node.counts(&issuer, Some(&stream), None, 1).await?.items;
        let counted = counts.first().map_or(0, |count| count.readings);
        if counted != batches.len() as u64 {
            let cause =
                format!("{counted} of the {} batches of {stream} are counted", batches.len());
            return Err(site.failure(&cause));
        }
        if let Some(newest) = batches.last().filter(|_| index % sensors.div_ceil(PROOFS) == 0) {
            prove(&site.node, &trust, newest).await.map_err(|cause| site.failure(&cause))?;
        }
    }
    Ok(())
}

/// Whether the site shows each reading as proved, and the ledger has a batch for its time.
fn are_proved(readings: &[OwnReading], batches: &[FinalReading]) -> bool {
    let batches = batches.iter().filter_map(|batch| batch.decoded.sealed_batch());
    let spans = Vec::from_iter(batches.map(|batch| batch.first..=batch.last));
    readings.iter().all(|reading| {
        reading.proved && spans.iter().any(|span| span.contains(&Time::from_millis(reading.time)))
    })
}
