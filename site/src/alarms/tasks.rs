//! Tasks of the alarms: the feeds, the clock, and one delivery per receiver with waiting reports.
//!
//! Invariant: the log gets no reading.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures_util::{StreamExt as _, stream::FuturesUnordered};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};
use weft_gateway::hosted::next_tick;

use super::{absences, erasures, feed, incidents, problems, receiver::Receiver, receivers};
use crate::{
    backup::BackupHealth,
    disk::{self, DiskWatch},
    missed_commits::{self, SyncWatch},
    site::{Site, stalled_since},
    warnings,
};

/// Interval at which deadlines pass, and new reports are stored and released.
const TICK: Duration = Duration::from_secs(1);

/// Interval at which a state without news is stored: 10 s, and 5 minutes more per 1,000 rules, so
/// that the written bytes do not grow with the rules. A restart examines the later readings again.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);
const SAVE_INTERVAL_PER_RULE: Duration = Duration::from_millis(300);

/// Interval at which a rule without its earlier readings tries again to get them.
const START_INTERVAL: Duration = Duration::from_secs(60);

/// Interval at which the states of the rules are compared with the shown words.
const WORDS_INTERVAL: Duration = Duration::from_secs(60);

/// Interval of the looks at the disk, and at the other limits of storage.
const STORAGE_INTERVAL: Duration = Duration::from_secs(10);

const NOT_STORED: &str = "alarms are not stored, so a restart can repeat reports";

/// Runs until the future is dropped.
pub(crate) async fn run(site: &Site) -> ! {
    // The clock passes the time of a stop before the first reading arrives.
    site.alarms.state().handle_tick(site.alarms.now(), None);
    tokio::select! {
        never = keep_time(site) => never,
        never = apply_rules(site) => never,
        never = Box::pin(absences::watch(site)) => never,
        never = Box::pin(problems::watch(site)) => never,
        never = watch_storage(site) => never,
        never = incidents::write(site) => never,
        never = erasures::follow(site) => never,
    }
}

async fn apply_rules(site: &Site) -> ! {
    let mut has_rules = site.alarms.has_rules.subscribe();
    loop {
        // The site keeps the sender, so neither wait fails.
        let _ = has_rules.wait_for(|has_rules| *has_rules).await;
        tokio::select! {
            _ = has_rules.wait_for(|has_rules| !has_rules) => {}
            never = feed::follow(site) => match never {},
            never = start_rules(site) => match never {},
            never = translate_rules(site) => match never {},
        }
    }
}

/// Stores the time that has counted towards each deadline. Call it after the drop of [`run`].
pub(crate) async fn stop(site: &Site) {
    if let Err(error) = site.alarms.save().await {
        tracing::warn!(%error, "{NOT_STORED}");
    }
}

/// Passes the newest readings to the rules that lack them: after a request that was cut short, an
/// erasure, or the arrival of a partner's history.
async fn start_rules(site: &Site) -> ! {
    let mut next_attempts = BTreeMap::new();
    loop {
        let filled = site.received.take_filled();
        site.alarms.state().restart_rules_of_shared(&filled);
        next_attempts.retain(|_, next| Instant::now() < *next);
        let unstarted = site.alarms.state().unstarted();
        for definition in unstarted {
            if next_attempts.contains_key(&definition.name) {
                continue;
            }
            let is_read = match feed::devices(site, &definition).await {
                Ok(devices) => super::start(site, &definition, &devices).await,
                Err(error) => {
                    tracing::warn!(%error, "alarm rules cannot read the devices");
                    false
                }
            };
            if !is_read {
                next_attempts.insert(definition.name, Instant::now() + START_INTERVAL);
            }
        }
        sleep(TICK).await;
    }
}

/// A new description is translated at once. A new series can still change the meaning of a word.
async fn translate_rules(site: &Site) -> ! {
    loop {
        super::translate_rules(site).await;
        sleep(WORDS_INTERVAL).await;
    }
}

/// Warns of a disk that fills, and of each deletion that the site makes or needs.
async fn watch_storage(site: &Site) -> ! {
    let Ok(settings) = site.settings() else { std::future::pending().await };
    site.alarms
        .state()
        .handle_pruning(site.alarms.now(), warnings::pruning(&site.plan.folder, settings));
    let mut disk = DiskWatch::default();
    let mut sync = SyncWatch::default();
    loop {
        disk.report(site).await;
        sync.report(site);
        if let Some(notice) = sync.lost_history(site).await {
            site.alarms.state().handle_pruning(site.alarms.now(), Some(notice));
        }
        let copies = site.received.room_warning().map_or(BackupHealth::Fine, BackupHealth::Problem);
        site.alarms.report_problem("copies of shared devices", copies);
        crate::credits::report(site);
        next_tick(STORAGE_INTERVAL).await;
    }
}

async fn keep_time(site: &Site) -> ! {
    let mut timer = interval(TICK);
    timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut deliveries = FuturesUnordered::new();
    let mut busy = BTreeSet::new();
    let mut saved_at = Instant::now();
    let mut has_delivered = false;
    let mut is_stored = true;
    loop {
        tokio::select! {
            _ = timer.tick() => {}
            Some((receiver, has_tried)) = deliveries.next() => {
                busy.remove(&receiver);
                has_delivered |= has_tried;
                continue;
            }
        }
        receivers::announce(site);
        // Without a rule, no feed brings the commits.
        if !site.alarms.has_rules() && stalled_since(&site.node).is_none() {
            site.alarms.state().health.handle_commit(site.alarms.now());
        }
        if site.node.is_held_by_clock() || missed_commits::warning(site).is_some() {
            site.alarms.state().health.explain_standstill();
        }
        let queue_problem = warnings::queue_warning(site);
        if site.settings().is_ok() && warnings::refuses_readings(site) {
            disk::report_if_full(&site.alarms, &site.plan.folder);
        }
        site.alarms.state().handle_tick(site.alarms.now(), queue_problem);
        let device_problems = warnings::device_problems(site);
        site.alarms.state().handle_devices(site.alarms.now(), device_problems);
        let has_second = site.history.second().is_some() || site.history.is_rejoining();
        site.alarms.state().handle_history(site.alarms.now(), has_second);
        site.alarms.report_backups(site.backups.health());
        if has_delivered || is_save_due(site, saved_at) {
            let saved = site.alarms.save().await;
            if is_stored && let Err(error) = &saved {
                tracing::warn!(%error, "{NOT_STORED}");
            }
            is_stored = saved.is_ok();
            has_delivered = false;
            saved_at = Instant::now();
        }
        for receiver in site.alarms.state().outboxes.waiting() {
            if busy.insert(receiver.clone()) {
                deliveries.push(deliver(site, receiver.clone()));
            }
        }
    }
}

fn is_save_due(site: &Site, saved_at: Instant) -> bool {
    let state = site.alarms.state();
    let rules = u32::try_from(state.rules().len()).unwrap_or(u32::MAX);
    state.outboxes.released < state.outboxes.reported
        || *site.alarms.stored_records.borrow() < state.log.recorded()
        || state.is_unsaved
        || (rules > 0 && saved_at.elapsed() >= SAVE_INTERVAL + SAVE_INTERVAL_PER_RULE * rules)
}

/// Returns the receiver once no message is due, and whether there was an attempt.
async fn deliver(site: &Site, receiver: Receiver) -> (Receiver, bool) {
    let has_tried = receivers::deliver(site, &receiver).await;
    (receiver, has_tried)
}
