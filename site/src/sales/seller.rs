//! Seller of a site: opens port and store, runs a task per stream, and starts anew after a failure.

use std::{collections::BTreeSet, net::SocketAddr, path::PathBuf, time::Duration};

use futures_util::{FutureExt as _, StreamExt as _, stream::FuturesUnordered};
use tokio::{
    net::lookup_host,
    sync::{Semaphore, watch},
    time::sleep,
};
use weft_core::{market::terms::REACH_MAX, time::Time};
use weft_sdk::{Error, ErrorKind, SellOptions, Seller, internal::selling::OwnStreams};
use weft_text::format::url_host;
use weft_tls::ServedCertificate;

use super::{
    Progress, await_set,
    notes::{self, NOTES},
    stream::StreamTasks,
};
use crate::{
    api::readings::prove_waiting,
    hosts::shorten,
    settings::SiteSettings,
    site::Site,
    sockets::{Transport, available, has_ipv6},
    tls,
};

/// Pause between two searches for new streams, and after a failure of the seller.
const PAUSE: Duration = Duration::from_secs(10);

/// Pause between two checks of the store, the key and the addresses.
const CHECK_PAUSE: Duration = Duration::from_secs(30);

/// Number of streams that start or end at the same time. More cause timeouts on a slow host.
const CHANGES_MAX: usize = 16;

/// Runs until the site stops.
pub(crate) async fn run(site: &Site) {
    let mut selling = Box::pin(async {
        tokio::select! {
            () = keep_selling(site) => {}
            never = keep_searching(site) => match never {},
        }
    });
    loop {
        tokio::select! {
            biased;
            () = site.sales.pause_begun.notified() => site.sales.pauses.closed().await,
            () = &mut selling => return,
        }
    }
}

async fn keep_selling(site: &Site) {
    let sales = &site.sales;
    loop {
        let needed = async {
            site.history.await_rejoined().await;
            // A restored ledger can lack batches and offers of the lost site.
            let _ = site.access.changes().wait_for(|access| !access.is_behind).await;
            sales.wait_for(|stored| !stored.offered.is_empty()).await;
        };
        tokio::select! {
            biased;
            () = await_set(&sales.is_stopping) => return,
            () = needed => {}
        }
        let revision = sales.get().revision;
        if let Err(error) = notes::about(sales, None, Box::pin(serve(site))).await {
            tracing::warn!(%error, "the seller has failed, and starts again");
            sales.progress.send_modify(|progress| progress.failure = Some((revision, error)));
        }
        tokio::select! {
            () = sleep(PAUSE) => {}
            () = sales.wait_for(|stored| stored.revision != revision) => {}
            () = await_set(&sales.is_stopping) => return,
        }
        if sales.get().offered.is_empty() {
            sales.progress.send_modify(|progress| progress.failure = None);
        }
    }
}

async fn keep_searching(site: &Site) -> ! {
    loop {
        site.sales.wait_for(|stored| !stored.sales.is_empty()).await;
        sleep(PAUSE).await;
        if let Err(error) = offer_new_streams(site).await {
            tracing::debug!(%error, "new streams are not for sale yet");
        }
    }
}

async fn offer_new_streams(site: &Site) -> Result<(), Error> {
    let streams = site.parts()?.live.streams("").await.map_err(Error::failed)?;
    let new = site.sales.get().select_new(streams);
    if new.is_empty() {
        return Ok(());
    }
    // A stream is for sale from its first final batch on.
    prove_waiting(site).await?;
    site.sales.update(|stored| {
        stored.offered.extend(stored.select_new(new));
        Ok(())
    })
}

/// Serves all streams, until the site stops or needs a new seller.
async fn serve(site: &Site) -> Result<(), Error> {
    let sales = &site.sales;
    let port = SiteSettings::keep_buyers_port(&site.plan.folder)?;
    sales.progress.send_modify(|it| {
        *it = Progress { port: Some(port), failure: it.failure.take(), ..Progress::default() };
    });
    let client = site.client.clone().with_notes(NOTES);
    let options = options(site, port).await?;
    // Payments must not lapse while their sales wait for the owner.
    if sales.get().is_suspended()
        && let Err(error) = client.claim(&options.directory).await
    {
        if error.kind() == ErrorKind::Unreachable {
            return Err(error);
        }
        // The owner needs a running seller to end or confirm the sales.
        NOTES.note(&format!(
            "warning: payments stay unclaimed until their sales are confirmed: {error}"
        ));
    }
    let seller = client.seller(&options).await.map_err(|error| match error.kind() {
        ErrorKind::Unreachable | ErrorKind::Refused => error,
        _ => error.next(format!(
            "if another program has port {port}, stop that program, or run \
             `weft up --set ports.buyers=PORT`"
        )),
    })?;
    let keeper = sales.clone();
    seller.report_lapses(move |stream, lapse| notes::keep_lapse(&keeper, stream, lapse));
    sales.progress.send_modify(|progress| progress.failure = None);
    let tasks = StreamTasks {
        site,
        seller: &seller,
        options: &options,
        streams: OwnStreams::new(&client, &site.plan.registry, None),
        changes: Semaphore::new(CHANGES_MAX),
        is_closing: watch::Sender::default(),
    };
    let closed = async {
        let result = tokio::select! {
            () = await_set(&sales.is_stopping) => Ok(()),
            outdated = await_outdated(site, &seller, &options.advertise, port) => outdated,
        };
        tasks.is_closing.send_replace(true);
        result
    };
    tokio::join!(closed, run_streams(&tasks)).0
}

/// Keeps one task for each offered stream. Returns when the last one has followed the close.
async fn run_streams(tasks: &StreamTasks<'_>) {
    let sales = &tasks.site.sales;
    let mut changes = sales.stored.changes();
    let mut names = BTreeSet::new();
    let mut running = FuturesUnordered::new();
    loop {
        let stored = changes.borrow_and_update().clone();
        for name in Vec::from_iter(stored.offered.difference(&names).cloned()) {
            names.insert(name.clone());
            running.push(async move {
                notes::about(sales, Some(&name), tasks.run(&name).boxed_local()).await;
                name
            });
        }
        tokio::select! {
            biased;
            () = await_set(&tasks.is_closing) => break,
            Some(name) = running.next() => drop(names.remove(&name)),
            _ = changes.changed() => {}
        }
    }
    while running.next().await.is_some() {}
}

/// Returns when the site has a new address, and fails when the seller cannot publish any more.
async fn await_outdated(
    site: &Site,
    seller: &Seller,
    listed: &[SocketAddr],
    port: u16,
) -> Result<(), Error> {
    loop {
        sleep(CHECK_PAUSE).await;
        seller.check().await?;
        // A failed lookup only removes addresses, which is no reason to leave the buyers.
        if addresses(site, port).await.iter().any(|address| !listed.contains(address)) {
            return Ok(());
        }
    }
}

/// The options that all sales share. Each sale replaces the terms.
async fn options(site: &Site, port: u16) -> Result<SellOptions, Error> {
    let folder = &site.plan.folder;
    let mut options = SellOptions::new(1);
    options.is_site = true;
    options.shop = site.shop.get().cloned();
    options.restored_from = site.sales.get().restored_from.map(Time::from_millis);
    options.directory = folder.market();
    options.listen = Some(available(port, &[Transport::Tcp, Transport::Udp]));
    options.advertise = addresses(site, port).await;
    options.tls = trusted_certificate(site)?;
    if options.tls.is_some() {
        options.url = Some(buyers_url(site, port)?);
    }
    Ok(options)
}

/// The URL of the buyers' port.
pub(crate) fn buyers_url(site: &Site, port: u16) -> Result<String, Error> {
    let scheme = if trusted_certificate(site)?.is_some() { "https" } else { "http" };
    Ok(format!("{scheme}://{}:{port}", url_host(&site.hosts().swap_remove(0))))
}

/// The files of a supplied certificate. The site's own one would keep the browsers of buyers out.
fn trusted_certificate(site: &Site) -> Result<Option<(PathBuf, PathBuf)>, Error> {
    let settings = site.settings()?;
    let Some(files) = tls::supplied(&site.plan.folder, settings) else { return Ok(None) };
    let is_usable = ServedCertificate::open(&files.certificate, &files.key).is_ok();
    Ok((is_usable && settings.host.is_some()).then_some((files.certificate, files.key)))
}

/// The addresses of the hosts of the site and of its tickets, because an offer has no names.
async fn addresses(site: &Site, port: u16) -> Vec<SocketAddr> {
    let mut hosts = site.hosts();
    let others = hosts.split_off(1);
    hosts.extend(site.access.get().hosts.iter().cloned().chain(others));
    let mut addresses = Vec::new();
    for host in hosts {
        let found = Vec::from_iter(lookup_host((host, port)).await.into_iter().flatten());
        let ipv4 = found.iter().filter(|address| address.is_ipv4()).min();
        let ipv6 = found.iter().filter(|address| address.is_ipv6() && has_ipv6()).min();
        for address in ipv4.into_iter().chain(ipv6) {
            if !addresses.contains(address) {
                addresses.push(*address);
            }
        }
    }
    // A buyer waits for each address in turn, and many routers drop IPv6 from outside.
    if let Some((_, later)) = addresses.split_first_mut() {
        later.sort_by_key(SocketAddr::is_ipv6);
    }
    shorten(addresses, REACH_MAX, |address| Some(address.ip()))
}
