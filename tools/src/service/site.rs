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

use tokio::time::timeout;
use weft_node::Node;
use weft_site::{Folder, Prepared, Site, SitePlan};

use super::{
    gateway,
    node::{gone, not_started},
};
use crate::{
    failure::{CANNOT_LISTEN, Failure},
    output::Output,
};

/// Longest wait for the last claims of the seller.
const CLAIM_TIME: Duration = Duration::from_secs(5);

/// The reason for which a site has stopped without a failure.
pub(crate) enum End {
    Asked,
    /// The site or one of its members has new keys.
    Restart,
}

/// Runs a site until `asked` is ready. `on_start` runs beside the site, once its ports are open.
pub(crate) async fn serve(
    folder: &Folder,
    prepared: Prepared,
    on_start: impl AsyncFnOnce(&Site) -> Result<(), Failure>,
    asked: impl Future<Output = Result<(), Failure>>,
    output: Output,
) -> Result<End, Failure> {
    let node = Node::open_with(prepared.node.clone()).await;
    let node = node.map_err(|error| with_site_advice(not_started(&error)))?;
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
        () = site.await_restart() => Ok(End::Restart),
        never = site.raise_alarms() => match never {},
        failed = announced => failed,
        never = site.maintain() => match never {},
        () = &mut selling => unreachable!("the seller runs until its stop"),
        cause = node.stopped() => Err(gone(&cause)),
        cause = gateway.failed() => Err(Failure::failed(cause)
            .next("start the site again; all acknowledged readings are on disk")),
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
