//! Disclosures: tells the owner when somebody has attached a private body to the ledger.
//!
//! A signed body is a valid transaction, and everyone on its way has held it. The gateway cannot
//! keep them from attaching it. It finds that by the sequences, so its node learns no id of a body.

use std::{error::Error, sync::Arc, time::Duration};

use tokio::{task::spawn_blocking, time::sleep};
use weft_api::NodeClient;

use super::lookup::sequences;
use crate::{
    device::{DeviceProblems, Mishap},
    queue::{CurrentStore, Signer},
};

/// Pause between two rounds over all signers.
const ROUND_PAUSE: Duration = Duration::from_secs(30);

/// Pause between two signers, so that a fleet does not keep its node busy.
const SIGNER_PAUSE: Duration = Duration::from_millis(100);

/// Compares the private sequences of each signer with the ledger, until the future is dropped.
pub(crate) async fn watch_disclosures(
    node: &NodeClient,
    queue: Arc<CurrentStore>,
    problems: &DeviceProblems,
) {
    loop {
        if let Err(error) = check_all(node, &queue, problems).await {
            tracing::debug!(%error, "cannot compare private sequences with the ledger");
        }
        sleep(ROUND_PAUSE).await;
    }
}

async fn check_all(
    node: &NodeClient,
    queue: &Arc<CurrentStore>,
    problems: &DeviceProblems,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let mut after = None;
    loop {
        let Some(signer) = queue.store()?.signer_after(after)? else { return Ok(()) };
        after = Some(signer);
        check(node, queue, problems, signer).await?;
        sleep(SIGNER_PAUSE).await;
    }
}

async fn check(
    node: &NodeClient,
    queue: &Arc<CurrentStore>,
    problems: &DeviceProblems,
    signer: Signer,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let kind = node.kind().await?;
    let account = node.account(&signer.issuer.text(kind)).await?;
    let Some(ledger) = sequences(&account.ledger) else { return Ok(()) };
    let store = queue.store()?;
    let Some(used) = store.used_sequences(signer)? else { return Ok(()) };
    let count = used.count_published(&ledger);
    let known = store.disclosures(signer)?;
    if count == known {
        return Ok(());
    }
    // The count falls when old gaps close.
    if count > known {
        let device = &used.name;
        tracing::warn!(%device, count, "the ledger has messages of a private device");
        problems.note(device, Mishap::Disclosed(signer.issuer, kind));
    }
    Ok(spawn_blocking(move || store.set_disclosures(signer, count)).await??)
}
