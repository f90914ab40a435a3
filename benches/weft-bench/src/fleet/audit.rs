//! Audit of a fleet: finds each reading on the last node, and the time at which it became provable.
//!
//! During the load, the benchmark follows only the certificates, which costs the node little.
//!
//! Invariant: each stream has exactly the readings that its sensor published, in their order.

use std::{
    fmt::Display,
    pin::pin,
    sync::Arc,
    time::{Duration, Instant},
};

use futures_util::StreamExt as _;
use parking_lot::Mutex;
use tokio::{task::JoinSet, time::sleep};
use weft_api::{EventFilter, EventKinds, FinalReading, NodeClient, NodeEvent, TimeQuery};
use weft_cli::failure::Failure;
use weft_core::{codec::Encode as _, epoch::Trust, keys::HostVerifier, outcome::Outcome};

use super::{deployment::Deployment, sensor};
use crate::{
    gateway::{DeviceLog, stream},
    stats::Latencies,
};

/// Number of sensors whose newest reading is also proved.
pub(super) const PROOFS: usize = 50;

/// Interval between two queries of a stream that lacks readings.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The certified commits of a node, each with the arrival of its event.
pub(super) struct Certificates {
    arrivals: Arc<Mutex<Vec<(u64, Instant)>>>,
    _task: JoinSet<()>,
}

impl Certificates {
    /// Follows `node` until dropped. After an error, later commits have no time.
    pub(super) fn follow(node: &NodeClient) -> Self {
        let kinds = EventKinds { attached: false, committed: false, certified: true };
        let events = node.events(EventFilter { kinds, ..EventFilter::default() });
        let arrivals = Arc::new(Mutex::new(Vec::new()));
        let noted = arrivals.clone();
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut events = pin!(events);
            while let Some(Ok(event)) = events.next().await {
                if let NodeEvent::Certified(index) = event {
                    noted.lock().push((index, Instant::now()));
                }
            }
        });
        Self { arrivals, _task: task }
    }

    /// Times from publication to the certificate. `commits` is the result of [`find_all`], and
    /// `logs` its last phase.
    pub(super) fn latencies(
        &self,
        logs: &[DeviceLog],
        commits: &[Vec<u64>],
    ) -> Result<Latencies, Failure> {
        let arrivals = self.arrivals.lock();
        let mut latencies = Latencies::default();
        for (log, commits) in logs.iter().zip(commits) {
            for (number, commit) in (0..log.published.count()).rev().zip(commits.iter().rev()) {
                let arrival = arrivals.get(arrivals.partition_point(|(index, _)| index < commit));
                let Some(((_, certified), published)) = arrival.zip(log.published.time(number))
                else {
                    let cause = format!("the last node reported no certificate of commit {commit}");
                    return Err(Failure::failed(cause).next("check its log"));
                };
                latencies.record(certified.saturating_duration_since(published));
            }
        }
        Ok(latencies)
    }
}

/// Compares each stream with the readings of all `phases`, and verifies some proofs. Returns the
/// commit of each reading, by sensor.
pub(super) async fn find_all(
    deployment: &Deployment,
    phases: &[&[DeviceLog]],
    patience: Duration,
) -> Result<Vec<Vec<u64>>, Failure> {
    let until = Instant::now() + patience;
    let sensors = phases.first().map_or(0, |logs| logs.len());
    let node = deployment.last_node();
    let trust = Trust::from(&deployment.net.network().genesis);
    let mut commits = Vec::new();
    for (sensor, index) in (0..).zip(0..sensors) {
        let logs = phases.iter().filter_map(|logs| logs.get(index));
        let published: u32 = logs.map(|log| log.published.count()).sum();
        let mut found = read(node, &deployment.issuer, sensor).await?;
        // The index of a node follows its commits with a delay.
        while found.len() < published as usize && Instant::now() < until {
            sleep(POLL_INTERVAL).await;
            found = read(node, &deployment.issuer, sensor).await?;
        }
        let texts = Vec::from_iter(found.iter().map(|one| one.decoded.text.as_deref()));
        compare(sensor, published, &texts).map_err(|cause| deployment.net.failure(&cause))?;
        if let Some(newest) = found.last().filter(|_| index % sensors.div_ceil(PROOFS) == 0) {
            prove(node, &trust, newest).await.map_err(|cause| deployment.net.failure(&cause))?;
        }
        commits.push(found.iter().map(|one| one.commit).collect());
    }
    Ok(commits)
}

/// Returns all final readings of a sensor's stream.
pub(super) async fn read(
    node: &NodeClient,
    issuer: &str,
    sensor: u32,
) -> Result<Vec<FinalReading>, Failure> {
    let mut query = TimeQuery { issuer: Some(issuer.to_owned()), ..TimeQuery::default() };
    let mut readings = Vec::new();
    loop {
        let page = node.readings_by_time(&stream(sensor), &query).await?;
        readings.extend(page.readings);
        if !page.more {
            return Ok(readings);
        }
        query.after = Some(page.next);
    }
}

/// Fails unless `found` are the first `published` readings of `sensor`.
pub(super) fn compare(sensor: u32, published: u32, found: &[Option<&str>]) -> Result<(), String> {
    let stream = stream(sensor);
    let count = found.len();
    if count != published as usize {
        return Err(format!("{stream} has {count} readings, but its sensor published {published}"));
    }
    match (0..).zip(found).find(|(at, text)| **text != Some(&sensor::json(sensor, *at))) {
        Some((number, _)) => Err(format!("reading {number} of {stream} is not the published one")),
        None => Ok(()),
    }
}

/// Verifies that `reading`, a text or a sealed batch, took effect in its commit.
pub(super) async fn prove(
    node: &NodeClient,
    trust: &Trust,
    reading: &FinalReading,
) -> Result<(), String> {
    let invalid = |cause: &dyn Display| format!("proof of {}: {cause}", reading.id);
    let proof = node.inclusion_proof(reading.id, 0).await.map_err(|error| invalid(&error))?;
    let (proven, _) = proof.verify(trust, &HostVerifier).map_err(|error| invalid(&error))?;
    let content = match reading.decoded.sealed_batch() {
        Some(batch) => batch.to_bytes(),
        None => reading.decoded.text.clone().unwrap_or_default().into_bytes(),
    };
    let has_content = proof.linked.proof.body.readings().any(|one| one.data.bytes == content);
    let is_applied = proven.outcome == Outcome::Applied && proven.commit.0 == reading.commit;
    if has_content && is_applied { Ok(()) } else { Err(invalid(&"another reading or outcome")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lost_doubled_and_reordered_readings_fail_the_audit() {
        let audit = |numbers: &[u32]| {
            let texts = Vec::from_iter(numbers.iter().map(|number| sensor::json(4, *number)));
            compare(4, 3, &Vec::from_iter(texts.iter().map(|text| Some(text.as_str()))))
        };
        assert_eq!(audit(&[0, 1, 2]), Ok(()));
        for wrong in [&[0, 2][..], &[0, 1, 1, 2], &[0, 1, 1], &[1, 0, 2]] {
            assert!(audit(wrong).is_err(), "{wrong:?}");
        }
    }
}
