//! Restore of a site, and its way back to the ledger.
//!
//! A backup knows no later revocation, commit or reading. So a restore ends each secret except the
//! tokens of devices, and suspends all Grants and sales. The validator then waits for the partners,
//! and the gateway for the ledger.
//!
//! Invariant: the folder gets its name only after those secrets have ended.

use std::{fs, sync::Arc, time::Duration};

use tokio::time::{sleep, timeout};
use weft_api::machine_time;
use weft_core::{address::Address, digest::GenesisId, time::Time};
use weft_sdk::{Error, ErrorKind, account::address_of};
use weft_text::{
    files::canonical_path,
    format::{date, quote},
};
use weft_trade::{context::ENDPOINT_FILE, restores};

use crate::{
    access::{Access, AccessStore, Suspension},
    alarms::AlarmStore,
    archive::{CheckedBackup, Existing, RestoredPlace, install},
    backup::{self, BackupState},
    credits::Credits,
    first_start::open_members,
    folder::{Folder, cannot_use, read_optional, remove_file},
    journal, later_payments,
    members::{Roster, replaced},
    migrations, renewal,
    sales::Sales,
    scheduled_reports::ScheduledReports,
    settings::SiteSettings,
    site::Site,
    stamps::store::StampStore,
};

/// Pause between two looks at a ledger that is behind.
const LEDGER_POLL: Duration = Duration::from_millis(200);

/// Longest wait of a request for a ledger that is behind. At rest, two commits take about 6 s.
const CATCH_UP_TIME: Duration = Duration::from_secs(20);

/// Further wait of a confirmation, unless the site lacks its partners. It is then refused.
const CONFIRMATION_TIME: Duration = Duration::from_secs(100);

/// The result of [`restore`].
pub struct RestoredSite {
    pub place: RestoredPlace,
    /// Notes for the owner before the start, each with its next step.
    pub notes: Vec<String>,
}

/// Returns the place that [`restore`] would fill, or its refusal. Changes nothing.
pub fn plan(
    backup: &CheckedBackup,
    folder: &Folder,
    existing: Existing,
) -> Result<RestoredPlace, Error> {
    if existing == Existing::Keep || backup.manifest.places.len() != 1 {
        return Err(Error::usage("the files of a site fit only together")
            .next("omit --missing; --replace moves an existing site aside"));
    }
    // The folder behind a link is replaced, and the link stays.
    let path = canonical_path(folder.path()).unwrap_or_else(|_| folder.path().to_owned());
    let place = RestoredPlace::replacing(path);
    if place.moved_to.is_some() && existing == Existing::Refuse {
        return Err(Error::usage(format!("{} has other data", folder.path().display())).next(
            "--replace moves that site aside, and --to FOLDER selects another folder; nothing was \
             changed",
        ));
    }
    Ok(place)
}

/// Creates `folder` from the backup of a site. An existing folder passes its owner on.
pub fn restore(
    backup: &CheckedBackup,
    folder: &Folder,
    existing: Existing,
) -> Result<RestoredSite, Error> {
    let place = plan(backup, folder, existing)?;
    let mut lock = None;
    if place.moved_to.is_some() {
        let advice = "--replace needs the folder of a stopped site; or pass --to FOLDER";
        lock = Some(folder.as_owner(|| folder.lock()).map_err(|error| error.next(advice))?);
    }
    // Windows renames no folder with an open file.
    if cfg!(windows) {
        drop(lock.take());
    }
    let owner = fs::metadata(folder.path()).ok();
    let time = backup.manifest.time;
    let later_members =
        folder.as_owner(|| Ok(read_optional(&folder.members()).unwrap_or_default()))?;
    let mut later_backups =
        folder.as_owner(|| Ok(BackupState::open(folder).ok()))?.map(|it| it.get());
    let mut later_reports = folder.as_owner(|| Ok(ScheduledReports::open(folder).ok()))?;
    let mut later_credits = folder.as_owner(|| Ok(credits_of(folder)))?;
    let later_account = folder.as_owner(|| Ok(account_of(folder)))?;
    let mut notes = Vec::new();
    let mut roster = Arc::default();
    install(backup, std::slice::from_ref(&place), |draft| {
        let draft = Folder::at(draft)?;
        let is_renewing = renewal::resume_restored(&draft)?;
        migrations::run(&draft)?;
        notes = end_access(&draft, time)?;
        // The backup key, waiting top-ups, reports and stamps of another site do not apply here.
        let is_same_site = later_account.is_none() || later_account == account_of(&draft);
        if is_same_site {
            // The stamps of the replaced folder stay, because nobody can stamp the past again.
            StampStore::of(&draft).adopt(&StampStore::of(folder))?;
        } else {
            later_backups = None;
            later_reports = None;
            later_credits = None;
        }
        journal::note_restore(&draft, time)?;
        if is_renewing {
            notes.push(
                "note: the backup is from the middle of a renewal, which the site now completes; \
                 make a new backup afterwards"
                    .to_owned(),
            );
        }
        roster = restore_members(&draft, later_members.as_deref(), &mut notes)?;
        notes.extend(restore_backups(&draft, time, later_backups.as_deref())?);
        notes.extend(ScheduledReports::open(&draft)?.restore(later_reports.as_ref())?);
        notes.extend(Credits::open(&draft)?.restore(later_credits.as_ref())?);
        if AlarmStore::open(&draft).is_ok_and(|alarms| alarms.has_rules()) {
            notes.push(
                "note: the alarm rules of the backup apply at once, also those that you have \
                 removed since; check their receivers in `weft alarm list`"
                    .to_owned(),
            );
        }
        owner.iter().try_for_each(|owner| draft.give_to(owner))
    })?;
    let restored = Folder::at(&place.path)?;
    notes.extend(later_payments::notes(&restored, &roster, place.moved_to.as_deref(), time));
    Ok(RestoredSite { place, notes })
}

/// `None` for a folder without a site, whose empty book would pass for one without declines.
fn credits_of(folder: &Folder) -> Option<Credits> {
    if !folder.settings().exists() {
        return None;
    }
    Credits::open(folder).ok()
}

/// The network and the owner's account of a site; `None` if its files do not show them.
fn account_of(folder: &Folder) -> Option<(GenesisId, Address)> {
    let genesis = weft_keys::genesis_file::load(&folder.genesis()).ok()?;
    Some((genesis.id(), address_of(Some(&folder.owner_key())).ok()?))
}

/// Ends all that the owner can have ended after `time`. Returns the notes for the owner.
fn end_access(folder: &Folder, time: u64) -> Result<Vec<String>, Error> {
    let settings = SiteSettings::load(folder)?;
    let settings = settings.ok_or_else(|| Error::usage("the backup has no site"))?;
    remove_file(&folder.local_login())?;
    weft_node::copy::renew(&folder.node()).map_err(|error| cannot_use(&folder.node(), &error))?;
    weft_gateway::hosted::end_tokens(&folder.gateway()).map_err(Error::failed)?;
    backup::record(folder, time)?;
    // With a new endpoint, the seller also takes a new secret for each stream. Buyers can have the
    // keys of chunks that the backup lacks.
    remove_file(&folder.market().join(ENDPOINT_FILE))?;
    restores::record(&folder.market(), Time::from_millis(time))?;
    let has_sales = Sales::open(folder)?.update(|stored| {
        stored.suspend(time);
        Ok(!stored.sales.is_empty())
    })?;
    AccessStore::open(folder)?.update(|access| {
        let mut notes = notes(access, &settings, time);
        if has_sales {
            notes.push(format!("note: {}", crate::sales::SUSPENDED));
        }
        // Names what stays, so that a further kind of secret ends by default.
        *access = Access {
            ending: access.ending.iter().chain(access.grants_of_links()).cloned().collect(),
            pending: access.pending.clone(),
            guests: access.guests.clone(),
            hosts: access.hosts.clone(),
            partners: access.partners.clone(),
            origins: access.origins.iter().filter(|it| it.kind.outlasts_login()).cloned().collect(),
            suspension: Some(Suspension::default()),
            ..Access::default()
        };
        // The lost site may have paid these starting balances after the backup, so the owner
        // decides.
        access.partners.values_mut().for_each(|partner| partner.is_paid = true);
        Ok(notes)
    })
}

fn notes(access: &Access, settings: &SiteSettings, time: u64) -> Vec<String> {
    let mut notes = vec![
        format!("warning: private readings that arrived after {} are lost", date(time)),
        "warning: never start the site from which this backup comes again".to_owned(),
        "note: tickets, logins, links and reader tokens have ended. Devices are as in the backup, \
         with their tokens: repeat each later `weft device` command, above all an erasure"
            .to_owned(),
        "note: if the site has shares, they are suspended; check `weft invite` and `weft share`, \
         then run `weft share --confirm`"
            .to_owned(),
    ];
    for (name, _) in access.partners.iter().filter(|(_, partner)| !partner.is_paid) {
        notes.push(format!("note: if {name} lacks its starting balance, pay it with `weft send`"));
    }
    notes.extend(settings.host.iter().map(|host| {
        format!("note: tickets name the host {host}; `weft up --host NAME` changes that")
    }));
    notes
}

/// Takes over the `later` directory of the replaced folder. Adds notes for the owner.
fn restore_members(
    folder: &Folder,
    later: Option<&str>,
    notes: &mut Vec<String>,
) -> Result<Arc<Roster>, Error> {
    let is_current = later.map_or(Ok(false), |text| replaced::take_over(folder, text))?;
    let settings = SiteSettings::load(folder)?;
    let settings = settings.ok_or_else(|| Error::usage("the backup has no site"))?;
    let roster = open_members(folder, &settings, &AccessStore::open(folder)?.into())?.roster();
    let links = roster.link_names().join(", ");
    if roster.others().next().is_none() {
        notes.push(
            "warning: the backup has no partner, so the ledger continues from the backup at once; \
             a partner that has joined since is cut off, and needs a new site and a new ticket"
                .to_owned(),
        );
    } else if !is_current {
        notes.push(
            "note: the members tell the site of later links and their ends. Blocks and names are \
             as in the backup: repeat each later `weft invite --block` and `--rename`"
                .to_owned(),
        );
    }
    if roster.validates() && !roster.validates_alone() {
        notes.push(
            "note: the validator of this site signs again about a minute after it has caught up"
                .to_owned(),
        );
    } else if roster.validates() && !links.is_empty() {
        notes.push(format!(
            "note: the site signs again once it has the ledger of {links}. If it has a new \
             address, each partner behind NAT runs `weft up --set partners.{}=HOST`",
            settings.name
        ));
    }
    Ok(roster)
}

/// Takes over the `later` key and schedule of the replaced folder. Returns a note for the owner.
fn restore_backups(
    folder: &Folder,
    time: u64,
    later: Option<&BackupState>,
) -> Result<Option<String>, Error> {
    let schedule = BackupState::open(folder)?.update(|state| {
        state.restore(time, later, machine_time().as_millis());
        Ok(state.schedule.clone())
    })?;
    let Some((schedule, settings)) = schedule.zip(SiteSettings::load(folder)?) else {
        return Ok(None);
    };
    if let Err(error) = backup::schedule::require_newest(&schedule.folder, &settings.name, time) {
        return Ok(Some(format!("warning: the daily backups wait: {error}")));
    }
    Ok(Some(format!(
        "note: the daily backups continue, and delete none of the present files. On another \
         machine, run `weft backup schedule {}` again",
        quote(schedule.folder.display())
    )))
}

/// Waits a moment for the end of [`await_ledger`], and fails if the site is still behind.
pub(crate) async fn require_caught_up(site: &Site) -> Result<(), Error> {
    site.history.require_one()?;
    let limit = if lacks_partners(site).await { Duration::ZERO } else { CATCH_UP_TIME };
    catch_up_within(site, limit).await
}

/// As [`require_caught_up`], for the confirmations that follow a restore at once. They also wait
/// for the first connection to a partner.
pub(crate) async fn await_caught_up(site: &Site) -> Result<(), Error> {
    site.history.require_one()?;
    let result = catch_up_within(site, CATCH_UP_TIME).await;
    if result.is_ok() || lacks_partners(site).await {
        return result;
    }
    catch_up_within(site, CONFIRMATION_TIME).await
}

async fn catch_up_within(site: &Site, limit: Duration) -> Result<(), Error> {
    let mut changes = site.access.changes();
    if timeout(limit, changes.wait_for(|access| !access.is_behind)).await.is_ok() {
        return Ok(());
    }
    let cause = "the site has not caught up with the ledger, which can have later shares and sales";
    Err(Error::new(ErrorKind::Refused, cause)
        .next("retry later; `weft doctor` shows what the site waits for"))
}

/// Whether the site needs the ledger of its partners, none of which is connected.
async fn lacks_partners(site: &Site) -> bool {
    awaits_partners(site) && site.node_client().peers().await.is_ok_and(|peers| peers.is_empty())
}

/// Whether the restored validator signs nothing before it has the ledger of its partners.
pub(crate) fn awaits_partners(site: &Site) -> bool {
    !site.members.roster().link_names().is_empty()
        && weft_node::copy::is_unchecked(&site.plan.folder.node())
        && !site.network.awaits_role()
}

/// Returns once the ledger of a copied site has a commit from after this call. It then has all
/// bodies of the lost site, and the gateway can continue above them.
pub(crate) async fn await_ledger(site: &Site) {
    let start = machine_time().as_millis();
    let mut first_index = None;
    while site.access.get().is_behind {
        // The time alone would not do on a machine whose clock is behind.
        if !weft_node::copy::is_unchecked(&site.plan.folder.node())
            && let Ok(network) = site.node_client().network().await
            && network.last_commit.index > *first_index.get_or_insert(network.last_commit.index)
            && network.last_commit.time > start
        {
            let updated = site.access.update(|access| Ok(std::mem::take(&mut access.is_behind)));
            let Err(error) = updated else { return };
            tracing::debug!(%error, "the gateway still waits");
        }
        sleep(LEDGER_POLL).await;
    }
}
