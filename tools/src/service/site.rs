//! Start and end of a site, for `weft up` and for the tests of routes.
//!
//! Left to the caller: signals, logs, the banner, and the user's list of sites.

use std::{
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use tokio::time::{Instant, timeout};
use weft_gateway::Gateway;
use weft_node::Node;
use weft_site::{Folder, Prepared, Site, SitePlan, alarms::outage};

use super::{
    gateway,
    node::{self, gone},
};
use crate::{
    failure::{CANNOT_LISTEN, Exit, Failure},
    output::Output,
};

/// Longest wait for the last claims of the seller.
const CLAIM_TIME: Duration = Duration::from_secs(5);

/// The reason for which a site has stopped without a failure.
pub(crate) enum End {
    Asked,
    /// The site or one of its members has new keys, or a part has failed and can start again.
    Restart {
        /// The time since that failure.
        outage: Duration,
    },
}

/// Runs a site until `asked` is ready. `on_start` runs beside the site, once its ports are open.
pub(crate) async fn serve(
    folder: &Folder,
    prepared: Prepared,
    on_start: impl AsyncFnOnce(&Site) -> Result<(), Failure>,
    asked: impl Future<Output = Result<(), Failure>>,
    output: Output,
) -> Result<End, Failure> {
    let node = node::open(prepared.node.clone()).await.map_err(with_site_advice)?;
    let end = Box::pin(serve_with(&node, folder, prepared, on_start, asked, output)).await;
    node.shutdown().await;
    end
}

/// Runs the gateway and the API of a site whose node runs.
async fn serve_with(
    node: &Node,
    folder: &Folder,
    prepared: Prepared,
    on_start: impl AsyncFnOnce(&Site) -> Result<(), Failure>,
    asked: impl Future<Output = Result<(), Failure>>,
    output: Output,
) -> Result<End, Failure> {
    let Prepared { settings, gateway: mut config, .. } = prepared;
    let site = Site::new(SitePlan::lasting(folder, settings)?, node)?;
    let _members = site.connect_members(node)?;
    site.node_url().clone_into(&mut config.gateway.node);
    let is_stopping = Arc::new(AtomicBool::new(false));
    let gateway = gateway::open(config, site.host(), is_stopping.clone(), output).await;
    let gateway = gateway.map_err(with_site_advice)?;
    site.attach(node, &gateway);

    let announced = async {
        let _announcement = site.announce()?;
        on_start(site.as_ref()).await?;
        std::future::pending::<Result<End, Failure>>().await
    };
    let mut selling = pin!(site.sell());
    let ended = tokio::select! {
        asked = asked => asked.map(|()| End::Asked),
        never = site.raise_alarms() => match never {},
        failed = announced => failed,
        end = Box::pin(work(&site, folder, node, &gateway, output)) => end,
        () = &mut selling => unreachable!("the seller runs until its stop"),
    };
    site.stop_alarms().await;
    site.stop_selling();
    // The next start claims the payments that are left.
    let _ = timeout(CLAIM_TIME, selling).await;
    is_stopping.store(true, Ordering::Relaxed);
    gateway.shutdown().await;
    site.store_last_uses();
    ended
}

/// Runs the tasks of the site until it has to start again. After the failure of a part they stop,
/// while the alarms and the other parts continue until a start can succeed.
async fn work(
    site: &Site,
    folder: &Folder,
    node: &Node,
    gateway: &Gateway,
    output: Output,
) -> Result<End, Failure> {
    let failure = tokio::select! {
        () = site.await_restart() => return Ok(End::Restart { outage: Duration::ZERO }),
        never = site.maintain() => match never {},
        cause = node.stopped() => gone(&cause),
        failure = index_failed(node, folder) => failure,
        cause = gateway.failed() => Failure::failed(cause),
    };
    // No restart helps a program that is too old.
    if failure.exit() != Exit::Failed {
        return Err(failure);
    }
    note_outage(&failure, output);
    let failed = Instant::now();
    outage::sit_out(site, failure.cause()).await;
    Ok(End::Restart { outage: failed.elapsed() })
}

/// Completes once the disk has stopped an index. Damaged data would stop it again at each start,
/// and the rest of the site works without it.
async fn index_failed(node: &Node, folder: &Folder) -> Failure {
    let cause = node.handle().index_failed().await;
    if !outage::is_disk_at_fault(folder) {
        return std::future::pending().await;
    }
    Failure::failed(format!("an index failed: {cause}"))
}

pub(crate) fn note_outage(failure: &Failure, output: Output) {
    output.note(&format!(
        "warning: the site has stopped recording, and starts again by itself as soon as it can; \
         all acknowledged readings are on disk. Cause: {}",
        failure.cause()
    ));
}

/// Replaces the next step of a part, which names flags that `weft up` lacks.
fn with_site_advice(failure: Failure) -> Failure {
    let is_port = failure.code() == Some(CANNOT_LISTEN);
    failure.next(match is_port {
        true => {
            "stop the program with that port, or move the port with --set ports.NAME=PORT; the \
             names are http, https, mqtt, mqtts, coap, peers and readers"
        }
        false => "remove that cause, or run `weft restore BACKUP`",
    })
}

#[cfg(test)]
mod tests;
