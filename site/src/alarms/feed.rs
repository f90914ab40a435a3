//! Feeds of the alarms: one for all private readings, and one for all public ones.
//!
//! Invariants: private readings need no ledger. Only the site's gateway and the published signers
//! of its devices supply public readings, so no other account can raise or end an alarm.

use std::{collections::BTreeMap, convert::Infallible, sync::Arc, time::Duration};

use tokio::time::{Instant, sleep};
use weft_client::host::{FeedEvent, LedgerCursor, codes};
use weft_gateway::live::{LiveFollower, LiveQuery};
use weft_registry::DeviceRecord;
use weft_sdk::{Error, query::is_sealed};
use weft_watch::{Event, Finding, Report, SERIES_MAX, Sample, selectors_per_field};

use super::{
    definition::Definition,
    now,
    state::{LedgerPosition, Positions},
};
use crate::{
    readings::{self, RowQuery, Scope, StreamSearch},
    signers,
    site::Site,
};

/// Private messages gather for up to this time, or up to about this number. Each look at them costs
/// a read of the erasures, and the gateway announces at most 512.
const GATHER_TIME: Duration = Duration::from_millis(500);
const GATHERED_MESSAGES: u32 = 128;

/// The positions after all present readings.
pub(super) async fn end_positions(site: &Site) -> Result<Positions, Error> {
    Ok(Positions {
        private: follow(site, None).await?.position(),
        public: ledger_end(site).await?,
        shared: super::shared::end_position(site),
    })
}

pub(super) async fn follow_private(site: &Site) -> Result<Infallible, Error> {
    let after = site.alarms.state().positions.private;
    let mut follower = follow(site, Some(after)).await?;
    site.alarms.state().positions.private = follower.position();
    let mut began = Instant::now();
    let mut count = 0_u32;
    loop {
        let message = follower.next().await.map_err(Error::failed)?;
        {
            let mut state = site.alarms.state();
            state.handle_message(message.stream.as_str(), Some(now()), || message.decode());
            state.positions.private = follower.position();
        }
        count = count.saturating_add(1);
        if !follower.has_backlog() {
            let pause = (began.elapsed() / count).saturating_mul(GATHERED_MESSAGES);
            began = Instant::now();
            count = 0;
            sleep(pause.min(GATHER_TIME)).await;
        }
    }
}

pub(super) async fn follow_public(site: &Site) -> Result<Infallible, Error> {
    // A node that fetches the other history would bring all earlier readings again.
    site.history.await_rejoined().await;
    let Err(error) = relay_public(site).await;
    if error.code() == Some(codes::PRUNED) {
        let end = ledger_end(site).await?;
        let mut state = site.alarms.state();
        let finding = Finding::Gap { since: state.health.last_commit };
        state.report_to_all(Report { event: Event::Notice, time: now(), finding });
        state.positions.public = end;
    }
    Err(error)
}

/// Lets the rules continue at `commit`, if their place belongs to an abandoned history.
pub(crate) async fn rewind(site: &Site, commit: u64) -> Result<(), Error> {
    if !site.alarms.has_rules() {
        return Ok(());
    }
    {
        let public = &mut site.alarms.state().positions.public;
        *public = LedgerPosition { commit, number: 0 }.min(*public);
    }
    site.alarms.save().await
}

/// The devices that are not removed, and whose streams the rule can match.
pub(super) async fn devices(site: &Site, rule: &Definition) -> Result<Vec<DeviceRecord>, Error> {
    let mut devices = readings::devices(site, &rule.filter()?).await?;
    devices.retain(|device| !device.removed);
    Ok(devices)
}

/// The newest reading of each series of a rule. Each field has at most one sensor more than a rule
/// takes.
pub(super) async fn newest(
    site: &Site,
    definition: &Definition,
    devices: &[DeviceRecord],
) -> Result<Vec<Sample>, Error> {
    let filter = definition.filter()?;
    let streams = StreamSearch::new(&filter, devices, Scope::Devices).run(site).await?;
    let mut all = Vec::new();
    for selector in selectors_per_field(&definition.selector()) {
        let query = RowQuery::from(LiveQuery {
            last: Some(1),
            per_series: true,
            selector: selector.clone(),
            ..LiveQuery::default()
        });
        let mut samples = BTreeMap::new();
        for stream in &streams {
            for row in readings::newest(site, stream, &query).await? {
                let series = row.decoded.series();
                let time = row.decoded.time;
                let sample = Sample::new(&row.stream, time, &series, &selector, &definition.when);
                let Some(mut sample) = sample else { continue };
                sample.arrived = if row.private { Some(now()) } else { None };
                // The rows of a stream come oldest first.
                if samples.len() <= SERIES_MAX || samples.contains_key(&sample.sensor) {
                    samples.insert(sample.sensor.clone(), sample);
                }
            }
        }
        all.extend(samples.into_values());
    }
    Ok(all)
}

async fn relay_public(site: &Site) -> Result<Infallible, Error> {
    // A committee recovery can end the ledger before the stored position.
    let end = ledger_end(site).await?;
    let mut position = site.alarms.state().positions.public.min(end);
    let first = LedgerCursor { commit: position.commit, number: position.number, row: 0 };
    let mut feed = site.node_client().final_feed(None, None, first.feed_position()).await?;
    loop {
        let event = feed.next_or_progress().await?;
        let counts = match &event {
            Some(FeedEvent::Readings(it)) if !it.decoded.iter().any(is_sealed) => {
                signers::admits(site, &it.stream, &it.issuer).await?
            }
            _ => false,
        };
        let mut state = site.alarms.state();
        let next = match event {
            Some(FeedEvent::Cut(error)) => return Err(error.into()),
            Some(FeedEvent::Readings(readings)) => {
                let LedgerCursor { commit, number, .. } = LedgerCursor::first_of(&readings);
                let next = LedgerPosition { commit, number: number.saturating_add(1) };
                if next > position && counts {
                    state.handle_message(&readings.stream, None, || readings.decoded);
                }
                next
            }
            None => after_commit(feed.complete_commit()),
        };
        if next > position {
            position = next;
            state.positions.public = next;
            state.health.handle_commit(now());
        }
    }
}

async fn follow(site: &Site, after: Option<u64>) -> Result<LiveFollower, Error> {
    site.parts()?.live.follow(after, Arc::new(|_| true)).await.map_err(Error::failed)
}

async fn ledger_end(site: &Site) -> Result<LedgerPosition, Error> {
    Ok(after_commit(site.node_client().status().await?.finality.committed))
}

const fn after_commit(commit: u64) -> LedgerPosition {
    LedgerPosition { commit: commit.saturating_add(1), number: 0 }
}
