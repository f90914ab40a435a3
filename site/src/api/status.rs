//! Status of the site, with the problems that need its owner.

use std::sync::Arc;

use axum::{Json, extract::State};
use weft_api::machine_time;
use weft_durable::DiskSpace;
use weft_routes::routes;
use weft_sdk::Error;
use weft_site_api::api::{NamedPorts, SitePorts, SiteStatus};
use weft_text::format::date;

use super::{Answer, Routes};
use crate::{
    access::audiences::{MEMBERS, VIEWING},
    backup, clock,
    journal::Effect,
    missed_commits,
    reach::{self, ReachReport},
    sales,
    site::{Role, Site, stalled_since},
    warnings::{
        device_problems, owner_key_warning, queue_warning, restore_warnings, running_warnings,
    },
};

pub(super) fn routes() -> Routes {
    routes! {
        tag "status";

        /// Returns the status of the site.
        get "/site/v1/status" => show, (VIEWING, Effect::None), (
            operation_id = "status", responses((status = 200, body = SiteStatus)),
        );

        /// Returns the name and the ports of the site, without a look at the ledger.
        get "/site/v1/ports" => show_ports, (VIEWING, Effect::None), (
            operation_id = "ports", responses((status = 200, body = NamedPorts)),
        );

        /// Lets members try the ports of the site, and checks its certificates.
        ///
        /// It asks up to four connected members, and takes up to 8 s.
        post "/site/v1/reach-checks" => check_reach, (MEMBERS, Effect::None), (
            operation_id = "checkReach", responses((status = 200, body = ReachReport)),
        );
    }
}

async fn show(State(site): State<Arc<Site>>) -> Answer<SiteStatus> {
    Ok(Json(of(&site).await?))
}

async fn show_ports(State(site): State<Arc<Site>>) -> Answer<NamedPorts> {
    Ok(Json(named_ports(&site)?))
}

async fn check_reach(State(site): State<Arc<Site>>) -> Answer<ReachReport> {
    Ok(Json(Box::pin(reach::check(&site)).await?))
}

fn named_ports(site: &Site) -> Result<NamedPorts, Error> {
    let ports = site.parts()?.ports;
    let buyers = site.sales.progress.borrow().port.or(ports.buyers);
    Ok(NamedPorts {
        name: site.name().to_owned(),
        ports: SitePorts { buyers, ..ports },
        public_url: site.public_url().map(|url| url.to_string()),
        demo_node: matches!(site.plan.role, Role::Demo).then(|| site.node_url().to_owned()),
    })
}

pub(crate) async fn of(site: &Site) -> Result<SiteStatus, Error> {
    let parts = site.parts()?;
    let stalled_since = stalled_since(&site.node);
    let waiting = parts.queue.waiting();

    // Each of these three explains a standstill, and needs another step.
    let mut warnings = Vec::from_iter(site.history.warning());
    let missed = missed_commits::warning(site);
    let is_explained =
        site.history.require_one().is_err() || site.node.is_held_by_clock() || missed.is_some();
    warnings.extend(clock::warning(&site.node));
    warnings.extend(missed);
    warnings.extend(queue_warning(site));
    warnings.extend(restore_warnings(site).await);
    if !is_explained && let Some(since) = stalled_since {
        warnings.push(format!(
            "the ledger stands still since {}: readings are stored, but not proved or shared; \
             check that the validators run, and that this site reaches their UDP ports",
            date(since)
        ));
    }
    warnings.extend(device_problems(site).into_iter().map(|problem| problem.text));
    warnings.extend(owner_key_warning(site).await);
    warnings.extend(site.renewal.warning());
    warnings.extend(site.sales.warnings());
    warnings.extend(site.credits.warning());
    warnings.extend(site.alarms.warnings());
    warnings.extend(running_warnings(site).await?);
    warnings.extend(site.counter.warning());
    warnings.extend(site.stamps.warning());
    for (name, partner) in site.access.get().partners.iter().filter(|(_, it)| !it.is_paid) {
        let balance = partner.balance;
        warnings.push(format!(
            "{name} still waits for its starting balance of {balance}; check `weft balance`"
        ));
    }

    let NamedPorts { name, ports, public_url, demo_node } = named_ports(site)?;
    let disk = DiskSpace::of(site.plan.folder.path());
    Ok(SiteStatus {
        name,
        owner: site.owner.clone(),
        balance: site.client.balance().await.ok(),
        gateway: site.gateway.clone(),
        hosts: site.hosts(),
        shop: ports.buyers.map(|port| sales::buyers_url(site, port)).transpose()?,
        sensor_host: site.sensor_host(),
        public_url,
        ports,
        usable: site.is_usable().await,
        waiting: waiting as u64,
        stalled_since,
        clock_in_doubt: site.node.clock_doubt().is_some(),
        second_history: site.history.second().map(|history| history.seen_at.as_millis()),
        rejoined: site.history.rejoined(),
        warnings,
        now: machine_time().as_millis(),
        time_zone: site.time_zone_name(),
        last_backup: backup::last_time(&site.plan.folder),
        disk_free: disk.as_ref().map(|disk| disk.free),
        disk_total: disk.as_ref().map(|disk| disk.total),
        demo_node,
    })
}
