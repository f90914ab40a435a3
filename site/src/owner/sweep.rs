//! Sweep: scans the ledger for later payments, and records results before the node prunes them.
//!
//! Left out on purpose: sending an open body. Its caller has left, and may have paid otherwise.

use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};
use weft_api::machine_time;
use weft_core::time::Time;
use weft_sdk::{
    Error,
    session::{journal::OPEN_AGE_MAX, owner::Verdict},
};
use weft_site_api::changes::Settled;

use super::{SigningLock, close, journal};
use crate::{migrations, site::Site};

/// Pauses between two sweeps: after a signature, and without one.
const PAUSE_MIN: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// Pause between two looks at a ledger that has not caught up.
const POLL: Duration = Duration::from_millis(200);

/// Time for which commits from before the start can be those of a node that catches up. After it,
/// they show a clock that is ahead.
const CATCH_UP_TIME: Duration = Duration::from_secs(10);

pub(crate) async fn run(site: &Site) -> ! {
    // The first lock sets the start of the scans.
    while let Err(error) = SigningLock::acquire(site).await.map(drop) {
        tracing::debug!(%error, "the signer waits");
        sleep(PAUSE_MIN).await;
    }
    await_current(site).await;
    migrations::run_with_ledger(site).await;
    site.signer.is_current.send_replace(true);
    loop {
        if let Err(error) = sweep(site).await {
            tracing::debug!(%error, "the results of open changes wait");
        }
        // A timeout begins the next sweep, too.
        let _ = timeout(PAUSE_MAX, site.signer.has_signed.notified()).await;
        sleep(PAUSE_MIN).await;
    }
}

/// Returns once the node has made a commit of the present.
async fn await_current(site: &Site) {
    let start = machine_time().as_millis();
    let mut first_commit = None;
    let mut advancing_since = None;
    loop {
        if !site.access.get().is_behind
            && !site.history.is_rejoining()
            && let Ok(status) = site.node_client().status().await
            && status.finality.committed > *first_commit.get_or_insert(status.finality.committed)
            && status.sync.is_none()
            && (status.finality.time > start
                || advancing_since.get_or_insert_with(Instant::now).elapsed() > CATCH_UP_TIME)
        {
            return;
        }
        sleep(POLL).await;
    }
}

async fn sweep(site: &Site) -> Result<(), Error> {
    site.history.require_one()?;
    let lock = SigningLock::acquire(site).await?;
    let ledger = lock.state.ledger.clone();
    site.signer.later.scan(site, &ledger).await?;
    drop(lock);
    for (age, record) in journal(site).await?.open_records() {
        let body = &record.sealed.body;
        let is_scanned = ledger.has_used(body.sequence);
        let may_have_expired = body.expires != Time::ZERO && body.expires < machine_time();
        if !is_scanned && !may_have_expired && age <= OPEN_AGE_MAX {
            continue;
        }
        let found = record.examine(site.node_client(), &site.owner).await?;
        let settled = match found.verdict {
            // Closing deletes a record without an id, and the scan would then take the payment for
            // that of a lost site.
            Verdict::Applied if !is_scanned => continue,
            Verdict::Applied | Verdict::Refused(_) => Some(Settled::of(found.id, found.status)),
            Verdict::Pruned => None,
            _ if age > OPEN_AGE_MAX => None,
            _ => continue,
        };
        close(site, &record, settled.map(Settled::at_site)).await?;
    }
    Ok(())
}
