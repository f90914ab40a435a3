//! Warnings about the loss of data or of the network. Each is a cause, a semicolon and a next step.

use std::time::Duration;

use tokio::time::timeout;
use weft_api::machine_time;
use weft_core::{genesis::Genesis, keys::Sign as _};
use weft_gateway::device::DeviceProblem;
use weft_node::config::Retention;
use weft_sdk::Error;
use weft_text::format::{exact_span, span};

use crate::{
    api::shares::has_suspended,
    backup::{self, BackupHealth, BackupState},
    committee, disk,
    first_start::require_files,
    folder::Folder,
    renewal::Secret,
    settings::SiteSettings,
    site::Site,
};

/// Age from which a backup is old, in ms.
const BACKUP_AGE_MAX_MS: u64 = 7 * 86_400_000;

/// Longest wait of a warning for the readings.
const READ_TIME: Duration = Duration::from_secs(3);

/// Waiting messages from which the queue counts as filling: a tenth of its default limit.
const FILLING_MESSAGES: usize = 100_000;

/// Maximum problems of devices that are named. One further warning counts the others.
const DEVICE_PROBLEMS_MAX: usize = 16;

/// The same for devices that send from outside without TLS. An upgrade finds those all at once.
const OUTSIDE_PROBLEMS_MAX: usize = 256;

/// Checks the files of a stopped site, and returns its warnings.
pub fn of_stopped(folder: &Folder) -> Result<Vec<String>, Error> {
    let settings = SiteSettings::load(folder)?.filter(|settings| settings.is_created);
    let Some(settings) = settings else { return Ok(Vec::new()) };
    settings.check(folder)?;
    require_files(folder)?;
    let backups = BackupState::open(folder)?.get();
    let missed = backups.schedule.as_ref().and_then(backup::schedule::missed_warning);
    let warnings = [
        disk::warning(folder, false),
        missed.or_else(|| old_backup(folder, backups.key.is_some())),
        pruning(folder, &settings),
        crate::tls::warning(folder, &settings),
    ];
    Ok(warnings.into_iter().flatten().collect())
}

/// The warning about a queue that refuses readings, or fills up.
pub(crate) fn queue_warning(site: &Site) -> Option<String> {
    let queue = &site.parts().ok()?.queue;
    let waiting = queue.waiting();
    let filling = (waiting >= FILLING_MESSAGES).then(|| {
        format!(
            "{waiting} readings wait for the ledger, and a full queue refuses further ones; check \
             the log of the site"
        )
    });
    queue.problem().or(filling)
}

pub(crate) fn refuses_readings(site: &Site) -> bool {
    site.parts().is_ok_and(|parts| parts.queue.problem().is_some())
}

/// The devices whose readings were lately refused, or got another time.
pub(crate) fn device_problems(site: &Site) -> Vec<DeviceProblem> {
    let mut all = site.parts().map(|it| it.queue.device_problems()).unwrap_or_default();
    all.extend(site.alarms.refused_devices());
    let count = all.len();
    let (outside, mut problems): (Vec<_>, Vec<_>) =
        all.into_iter().partition(DeviceProblem::is_from_outside);
    problems.truncate(DEVICE_PROBLEMS_MAX);
    problems.extend(outside.into_iter().take(OUTSIDE_PROBLEMS_MAX));
    if let further @ 1.. = count.saturating_sub(problems.len()) {
        let text = format!(
            "further devices have {further} problems with tokens, quotas, formats or times; the \
             log of the site names them"
        );
        problems.push(DeviceProblem {
            device: "further devices".to_owned(),
            subject: "readings",
            text,
        });
    }
    problems
}

/// The warnings after a restore. They explain a standstill, so they precede all others.
pub(crate) async fn restore_warnings(site: &Site) -> Vec<String> {
    let invited = site.members.roster().link_names().join(", ");
    let mut warnings = Vec::new();
    if crate::restore::awaits_partners(site) {
        warnings.push(format!(
            "the restored site signs nothing until it has the ledger of {invited}; start each \
             partner, behind NAT with `weft up --set partners.{}=HOST`; if one is gone \
             for good, run `weft invite NAME --end`; `weft up --accept-rollback` \
             continues without them, and cuts off each partner that is ahead",
            site.name()
        ));
    }
    if has_suspended(site).await.unwrap_or(true) {
        warnings.push(
            "shares and other Grants are suspended since the restore; end those in `weft share` \
             and `weft invite` that you ended after the backup, then run `weft share --confirm`"
                .to_owned(),
        );
    }
    warnings
}

/// The warning about an owner's key that the ledger has replaced, as after an older backup.
pub(crate) async fn owner_key_warning(site: &Site) -> Option<String> {
    let key = weft_keys::open(&site.plan.owner_key).ok()?.public_key().id();
    let obstacle = site.node_client().obstacle(&site.owner, key).await.ok()??;
    // An open renewal installs the key by itself.
    let is_renewing = site.renewal.progress().open.contains(&Secret::OwnerKey);
    if !obstacle.is_key() || is_renewing {
        return None;
    }
    // A renewal waits for the end of a rejoin, which needs the key.
    let next = if site.history.is_rejoining() {
        "the rejoin installs an earlier key of the site by itself; if you keep the key in force \
         elsewhere, copy it to owner.key, with its .account file, and restart the site"
    } else {
        "run `weft renew BACKUP`, with `--owner-key FILE` if you keep the key in force elsewhere"
    };
    Some(format!(
        "the owner's key is not in force, so the site cannot add devices, share or sell; {next}"
    ))
}

/// The warnings about disk, backup, partners and committee. A demo has none.
pub(crate) async fn running_warnings(site: &Site) -> Result<Vec<String>, Error> {
    let Ok(settings) = site.settings() else { return Ok(Vec::new()) };
    let folder = &site.plan.folder;
    let mut warnings = Vec::from_iter(disk::warning(folder, refuses_readings(site)));
    if let BackupHealth::Problem(warning) = site.backups.health() {
        warnings.push(warning);
    } else {
        warnings.extend(missing_backup(site).await?);
    }
    warnings.extend(pruning(folder, settings));
    warnings.extend(crate::tls::warning(folder, settings));
    warnings.extend(readers_port(site));
    warnings.extend(only_copy(site, settings).await?);
    warnings.extend(crate::members::of_members(site).await?.into_iter().map(|(_, text)| text));
    warnings.extend(site.received.warnings());
    warnings.extend(crate::values::units::warnings(site).await);
    warnings.extend(site.scheduled_reports.warnings());
    let validators = site.node_client().network().await?.config.decoded().committee.len();
    warnings.extend(committee::warning(site).await?);
    if matches!(validators, 2 | 3) {
        warnings.push(format!(
            "the network has {validators} validators, so the outage of any one stops the ledger \
             for all; use `weft committee` to go back to one validator, or up to four"
        ));
    }
    Ok(warnings)
}

/// The warning about private readings without a recent backup.
pub(crate) async fn missing_backup(site: &Site) -> Result<Option<String>, Error> {
    let has_key = site.backups.state.get().key.is_some();
    let Some(warning) = old_backup(&site.plan.folder, has_key) else { return Ok(None) };
    // Long reads can take all turns, which must not delay the status. They also show that there are
    // readings.
    let has_readings = match timeout(READ_TIME, site.parts()?.live.streams("")).await {
        Ok(streams) => streams.is_ok_and(|streams| !streams.is_empty()),
        Err(_) => true,
    };
    Ok(has_readings.then_some(warning))
}

pub(crate) fn readers_port(site: &Site) -> Option<String> {
    let problem = site.parts().ok()?.queue.readers_problem()?;
    Some(format!(
        "partners cannot read private devices; free the UDP port for readers, or move it with \
         `weft up --set ports.readers=PORT`. Cause: {problem}"
    ))
}

/// The warning about money of others on a ledger that no other node has.
pub(crate) async fn only_copy(
    site: &Site,
    settings: &SiteSettings,
) -> Result<Option<String>, Error> {
    if site.members.roster().others().next().is_some()
        || !settings.node(&site.plan.folder)?.p2p.peers.is_empty()
    {
        return Ok(None);
    }
    let node = site.node_client();
    // A renewal gives the founder another node key, but leaves it the accounts of the genesis.
    let genesis = node.genesis().await?;
    if genesis.accounts.iter().all(|(account, _)| account.text(site.plan.kind) != site.owner) {
        return Ok(None);
    }
    // A bond can move between two answers, and must not count as money of others.
    let before = moved_from_genesis(site, &genesis).await?;
    if before == 0 {
        return Ok(None);
    }
    let locks = node.locks(&site.owner).await?;
    let moved = before.min(moved_from_genesis(site, &genesis).await?);
    // With more bonds than the node lists, only a sale suggests money of others.
    let is_known = locks.complete || !site.sales.get().sales.is_empty();
    Ok((is_known && moved > locks.total).then(|| {
        "other accounts hold money on a ledger that only this site has, so a restore would undo \
         their payments since the backup; run a second site on another machine, with a ticket of \
         `weft invite NAME`"
            .to_owned()
    }))
}

/// The money that is in no balance of the genesis. A founder's genesis funds only its own accounts.
async fn moved_from_genesis(site: &Site, genesis: &Genesis) -> Result<u64, Error> {
    let mut moved = genesis.accounts.iter().map(|(_, amount)| amount.0).sum::<u64>();
    for (account, _) in &genesis.accounts {
        let account = site.node_client().account(&account.text(site.plan.kind)).await?;
        moved = moved.saturating_sub(account.ledger.balance.parse().unwrap_or(0));
    }
    Ok(moved)
}

fn old_backup(folder: &Folder, has_key: bool) -> Option<String> {
    let now = machine_time().as_millis();
    let cause = match backup::last_time(folder) {
        None => "the site has no backup".to_owned(),
        Some(at) if now.saturating_sub(at) > BACKUP_AGE_MAX_MS => {
            format!("the last backup is {} old", span(now - at))
        }
        Some(at) if at.saturating_sub(now) > BACKUP_AGE_MAX_MS => {
            "a wrong clock has dated the last backup, so its age is unknown".to_owned()
        }
        Some(_) => return None,
    };
    let key = if has_key { "" } else { "`weft backup key KEY_FILE` and " };
    Some(format!(
        "{cause}, and only its folder has the private readings; run {key}`weft backup site FILE`, \
         and keep the file on another disk"
    ))
}

pub(crate) fn pruning(folder: &Folder, settings: &SiteSettings) -> Option<String> {
    let node = settings.node(folder).ok()?.node.clone();
    let (key, limit) = match node.disk_max {
        _ if node.archive => return None,
        _ if node.retention != Retention::default() => {
            ("retention", format!("after {}", exact_span(node.retention.span().as_millis())))
        }
        Some(size) => ("disk_max", format!("above {}", size.rounded())),
        None => return None,
    };
    Some(format!(
        "the node deletes the proofs of old readings {limit}; save those that you need with \
         `weft proof`, or keep all with `weft up --set node.node.{key}=`"
    ))
}
