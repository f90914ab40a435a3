//! Outage: tells the receivers that a part of the site has failed or cannot start, and waits until
//! a new start can succeed.
//!
//! Invariant: the site starts again only after its alarms are stored. So the receivers hear of an
//! outage once, however many starts it takes.

use std::{
    fs::File,
    io::{self, Write as _},
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use futures_util::future::join_all;
use jiff::tz::TimeZone;
use tokio::time::{Instant, sleep, timeout};
use weft_api::webhook::FailedAttempt;
use weft_durable::DiskSpace;
use weft_node::DiskLevel;

use super::{
    AlarmStore, Receiver, Receivers, delivery::Delivery, message::Writer, now, outbox::Entry,
};
use crate::{
    backup::BackupHealth,
    disk,
    folder::Folder,
    settings::SiteSettings,
    site::Site,
    values::{Descriptions, Values},
};

const SUBJECT: &str = "outage";

/// Interval of the looks at the disk, and at the outboxes.
const POLL: Duration = Duration::from_secs(1);

/// Pause before the next start. Room on a full disk ends it.
const RESTART_PAUSE: Duration = Duration::from_secs(10);

/// Time of running after which an outage has ended. A site that fails at each start is in one.
const RECOVERY: Duration = Duration::from_secs(30);

/// Wait before reports that an earlier start has sent, but could not note. A service that ends at
/// each start never runs so long.
const REPEAT_PAUSE: Duration = Duration::from_secs(45);

/// Longest wait for the receivers before the program ends. The next start sends what is left.
const LAST_WORDS_TIME: Duration = Duration::from_secs(10);

/// The alarms of a site that does not run. The caller holds the lock of its folder.
pub struct Outage {
    folder: Folder,
    store: Arc<AlarmStore>,
    receivers: Receivers,
    writer: Writer,
}

impl Outage {
    /// `None` if the folder has no site yet, or if its alarms cannot be read.
    pub fn open(folder: &Folder) -> Option<Self> {
        let settings = SiteSettings::load(folder).ok()?.filter(|settings| settings.is_created)?;
        let zone = Values::open(folder).map_or(TimeZone::UTC, |it| it.time_zone());
        let descriptions = Descriptions::default();
        Some(Self {
            folder: folder.clone(),
            store: AlarmStore::open(folder).ok()?,
            receivers: Receivers::open(folder).ok()?,
            writer: Writer { site: settings.name, zone, descriptions, console_url: None },
        })
    }

    /// Tells the receivers, and returns when the next start is due.
    pub async fn sit_out(&self, cause: &str) {
        raise(&self.store, &self.folder, cause);
        let delivering = async {
            self.deliver().await;
            std::future::pending::<()>().await;
        };
        tokio::select! {
            () = delivering => {}
            () = await_disk(&self.store, &self.folder) => {}
        }
        self.save().await;
    }

    /// Tells the receivers of a failure that ends the program.
    pub async fn report(&self, cause: &str) {
        raise(&self.store, &self.folder, cause);
        if self.waiting().is_empty() {
            return;
        }
        let _ = timeout(LAST_WORDS_TIME, self.deliver()).await;
        self.save().await;
    }

    /// Returns once no report waits. That includes those from before the outage, such as a thaw.
    async fn deliver(&self) {
        if !self.save().await && self.is_marked_as_sent() {
            sleep(REPEAT_PAUSE).await;
        }
        join_all(self.waiting().iter().map(|receiver| self.deliver_to(receiver))).await;
    }

    async fn deliver_to(&self, receiver: &Receiver) {
        let Ok(resolved) = &self.receivers.resolve(receiver) else { return };
        let send = |entries| self.send(resolved, entries);
        let service = resolved.service();
        let delivery = Delivery { store: &self.store, receiver, service, now: &now, send };
        loop {
            delivery.run().await;
            if !self.waiting().contains(receiver) {
                break;
            }
            sleep(POLL).await;
        }
        if !self.save().await
            && let Err(error) = self.mark_as_sent()
        {
            tracing::debug!(%error, "the next start repeats the reports");
        }
    }

    /// A full disk still takes a new time for the file of the alarms. The next save ends the mark.
    fn mark_as_sent(&self) -> io::Result<()> {
        File::options().write(true).open(self.folder.alarms())?.set_modified(UNIX_EPOCH)
    }

    fn is_marked_as_sent(&self) -> bool {
        let modified = self.folder.alarms().metadata().and_then(|file| file.modified());
        modified.is_ok_and(|time| time == UNIX_EPOCH)
    }

    async fn send(&self, receiver: &Receiver, entries: Vec<Entry>) -> Result<(), FailedAttempt> {
        receiver.send(&self.writer, &entries).await
    }

    fn waiting(&self) -> Vec<Receiver> {
        self.store.state().outboxes.waiting().cloned().collect()
    }

    /// Releases the new reports, also on a full disk. Returns whether they are stored.
    async fn save(&self) -> bool {
        let saved = self.store.save().await;
        saved.inspect_err(|error| tracing::debug!(%error, "the alarms are not stored yet")).is_ok()
    }
}

/// For a site whose alarms still run: raises the alarm, and returns when the next start is due.
pub async fn sit_out(site: &Site, cause: &str) {
    raise(&site.alarms, &site.plan.folder, cause);
    await_disk(&site.alarms, &site.plan.folder).await;
}

/// Whether the disk is full, or takes no write for another reason, such as a quota.
pub fn is_disk_at_fault(folder: &Folder) -> bool {
    let write = || {
        let mut file = tempfile::tempfile_in(folder.path())?;
        file.write_all(b"probe")?;
        file.sync_all()
    };
    DiskSpace::of(folder.path()).is_some_and(disk::is_full) || write().is_err()
}

/// Ends the alarm of an earlier outage. Runs until the future is dropped.
pub(crate) async fn report_end(site: &Site) -> ! {
    sleep(RECOVERY).await;
    site.alarms.report_problem(SUBJECT, BackupHealth::Fine);
    std::future::pending().await
}

fn raise(store: &AlarmStore, folder: &Folder, cause: &str) {
    if disk::report_if_full(store, folder) {
        return;
    }
    // The next step of a part names the commands of a plain node.
    let cause = cause.split_once("; ").map_or(cause, |(cause, _)| cause);
    let text = format!("the site has stopped recording: {cause}; see its log");
    store.report_problem(SUBJECT, BackupHealth::Problem(text));
}

/// Returns once the disk has room and has taken the alarms. A disk that was fine all along has not
/// caused the failure, so the pause has to pass first.
async fn await_disk(store: &Arc<AlarmStore>, folder: &Folder) {
    let mut due = Instant::now() + RESTART_PAUSE;
    loop {
        sleep(POLL).await;
        if DiskLevel::at(folder.path()) == DiskLevel::Reserve || store.save().await.is_err() {
            due = Instant::now();
        } else if Instant::now() >= due {
            return;
        }
    }
}
