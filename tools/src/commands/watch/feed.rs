//! Feed of a watch: the newest reading of each series, then each final reading and the ledger time.
//!
//! Invariant: a ledger time is passed on only after all readings up to its commit.
//!
//! The private readings of the user's site come from that site at their arrival, and not again from
//! the ledger. So their limits are also checked while the ledger stands still.
//!
//! Only a first start fails for an error of the node. Later the feed tries again, and the alarms
//! report the outage, so that the receiver of a webhook learns of an expired token or Grant too.

use std::{collections::BTreeSet, future::pending, time::Duration};

use tokio::{
    sync::mpsc::{Receiver, Sender, channel},
    time::{Instant, sleep},
};
use weft_api::codes;
use weft_job::{CommitMark, NodeHistory};
use weft_sdk::{
    Client, Decoded, ErrorKind, FollowCursor, FollowEvent, FollowOptions, Follower, ReadOptions,
    SeriesSelector, Share,
};
use weft_watch::{Input, LedgerTime, Rules, SERIES_MAX, Sample, selectors_per_field};

use super::state::{Definition, Place, Position, State};
use crate::{failure::Failure, output::Output, time::now_ms};

/// Inputs that wait for the watcher.
const INPUTS_MAX: usize = 256;

/// Pause after a failed request.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// Minimum interval between two requests for the ledger time.
const CLOCK_INTERVAL: Duration = Duration::from_millis(500);

/// Code of a state file that belongs to another network than the node.
const OTHER_NETWORK: &str = "other_network";

pub(super) struct Feed {
    client: Client,
    share: Option<Share>,
    definition: Definition,
    /// The position after the last input.
    position: Option<Position>,
    site_position: Option<String>,
    inputs: Sender<(Input, Place)>,
    /// The cause of the present outage, which the user knows.
    cause: Option<String>,
    output: Output,
}

impl Feed {
    /// Returns a feed that continues after `state`, and the receiver of its inputs.
    pub(super) fn new(
        client: Client,
        share: Option<Share>,
        state: &State,
        output: Output,
    ) -> (Self, Receiver<(Input, Place)>) {
        let (inputs, receiver) = channel(INPUTS_MAX);
        let definition = state.definition.clone();
        let position = state.position.clone();
        let site_position = state.site_position.clone();
        let feed = Self {
            client,
            share,
            definition,
            position,
            site_position,
            inputs,
            cause: None,
            output,
        };
        (feed, receiver)
    }

    /// Sends inputs until a failure that ends the watch.
    pub(super) async fn run(mut self) -> Failure {
        let mut is_pruned = false;
        loop {
            let Err(failure) = self.follow(&mut is_pruned).await;
            if self.position.is_none() || failure.code() == Some(OTHER_NETWORK) {
                return failure;
            }
            is_pruned |= failure.code() == Some(codes::PRUNED);
            self.explain(failure.cause());
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Continues at the position, or at the newest readings if there is none, if it `is_pruned`,
    /// or if the node has another history.
    async fn follow(&mut self, is_pruned: &mut bool) -> Result<!, Failure> {
        let (network, now) = self.last_commit().await?;
        if let Some(stored) = self.position.as_ref().filter(|stored| stored.network != network) {
            let cause = format!("the state file belongs to another network, {}", stored.network);
            return Err(Failure::usage(cause)
                .with_code(OTHER_NETWORK)
                .next("check --node, or select another file with --state"));
        }
        let mut resumed = self.position.clone().filter(|_| !*is_pruned);
        if let Some(mark) = resumed.as_ref().and_then(|stored| stored.commit)
            && mark.compare(self.client.node()).await? == NodeHistory::Other
        {
            self.output.note(&format!("note: {}", mark.describe_conflict()));
            resumed = None;
        }
        let start =
            Position { network, cursor: FollowCursor::end_of(now.index), commit: Some(now) };
        let position = resumed.clone().unwrap_or(start);
        let mut options = FollowOptions::after(position.cursor);
        options.issuer.clone_from(&self.definition.issuer);
        options.share.clone_from(&self.share);
        options.series = self.selector();
        let site_after = resumed.as_ref().and(self.site_position.clone());
        let stream = &self.definition.stream;
        let (follower, site) =
            self.client.internal().follow_live(stream, &options, site_after).await?;
        let subject = self.definition.subject();
        if resumed.is_none() {
            let newest = self.newest().await?;
            let count = BTreeSet::from_iter(newest.iter().map(|sample| &sample.sensor)).len();
            self.output.note(&format!("watching {subject}; sensors so far: {count}"));
            for field in &self.definition.fields {
                if !newest.is_empty() && !newest.iter().any(|sample| sample.has_field(field)) {
                    self.output.note(&format!(
                        "warning: no reading has the field {field} yet; `weft streams --series` \
                         lists the fields"
                    ));
                }
            }
            self.send(Input::Start(ledger_time(now), newest), &position).await?;
            *is_pruned = false;
        } else if self.cause.is_none() {
            self.output.note(&format!("watching {subject}; continuing from the state file"));
        }
        let rules = self.definition.rules.clone();
        let inputs = self.inputs.clone();
        let mut site_position = None;
        let from_site = async {
            let Some(mut site) = site else { return pending().await };
            // The first input has only the position, so that a restart continues from there.
            let mut samples = Vec::new();
            loop {
                let after = site.position().to_owned();
                let input = (Input::Live(samples), Place::Site(after.clone()));
                inputs.send(input).await.map_err(Failure::failed)?;
                site_position = Some(after);
                let readings = site.next().await?.into_iter();
                let series = &options.series;
                let live = readings.map(|it| live_sample(&it.stream, &it.decoded, series, &rules));
                samples = live.flatten().collect();
            }
        };
        let ended = tokio::select! {
            ended = self.relay(follower, position, &options.series) => ended,
            ended = from_site => ended,
        };
        self.site_position = site_position.or(self.site_position.take());
        ended
    }

    async fn relay(
        &mut self,
        mut follower: Follower,
        mut position: Position,
        selector: &SeriesSelector,
    ) -> Result<!, Failure> {
        // A ledger time whose commit the follower has not completed yet.
        let mut awaited = None;
        let mut asked_at = None::<Instant>;
        loop {
            match follower.next_event().await? {
                FollowEvent::Reading { reading, commit, committed } => {
                    position.cursor = reading.cursor;
                    let at = LedgerTime { commit, time: committed };
                    let rules = &self.definition.rules;
                    if let Some(sample) = sample(&reading.stream, &reading.decoded, selector, rules)
                    {
                        self.send(Input::Reading(at, sample), &position).await?;
                    }
                }
                FollowEvent::Complete(complete) => {
                    let is_due = asked_at.is_none_or(|at| at.elapsed() >= CLOCK_INTERVAL);
                    if awaited.is_none() && is_due {
                        awaited = Some(self.last_commit().await?.1);
                        asked_at = Some(Instant::now());
                    }
                    if let Some(at) = awaited.take_if(|at| at.index <= complete) {
                        position.cursor = position.cursor.max(FollowCursor::end_of(at.index));
                        position.commit = Some(at);
                        self.send(Input::Progress(ledger_time(at)), &position).await?;
                    }
                }
                // The next connection can reach a new network at the same address.
                FollowEvent::Cut(cause) => return Err(Failure::failed(cause)),
            }
        }
    }

    /// The id of the genesis, and the last commit of the node.
    async fn last_commit(&self) -> Result<(String, CommitMark), Failure> {
        let status = self.client.node().status().await?;
        Ok((status.genesis.to_string(), CommitMark::of_last(&status.finality)))
    }

    /// The newest reading of each sensor, for each named field. Has one sensor more than the alarms
    /// take, if there are more.
    async fn newest(&self) -> Result<Vec<Sample>, Failure> {
        let mut samples = Vec::new();
        for series in selectors_per_field(&self.selector()) {
            let mut options = ReadOptions::last(1);
            options.issuer.clone_from(&self.definition.issuer);
            options.share.clone_from(&self.share);
            options.series = series;
            options.per_series = true;
            match self.read_samples(&options).await {
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                read => samples.extend(read?),
            }
        }
        Ok(samples)
    }

    async fn read_samples(&self, options: &ReadOptions) -> Result<Vec<Sample>, weft_sdk::Error> {
        let Definition { stream, rules, .. } = &self.definition;
        let series = &options.series;
        let mut samples = Vec::new();
        if self.client.internal().site().is_some()
            && let mut rows = self.client.internal().read_live(stream, options).await?
            && rows.is_live()
        {
            while samples.len() <= SERIES_MAX
                && let Some(reading) = rows.next_live().await?
            {
                samples.extend(live_sample(&reading.stream, &reading.decoded, series, rules));
            }
            return Ok(samples);
        }
        let mut readings = self.client.read(stream, options).await?;
        while samples.len() <= SERIES_MAX
            && let Some(reading) = readings.next().await?
        {
            samples.extend(sample(&reading.stream, &reading.decoded, series, rules));
        }
        Ok(samples)
    }

    fn selector(&self) -> SeriesSelector {
        SeriesSelector::new(self.definition.tags.clone(), self.definition.fields.clone())
    }

    async fn send(&mut self, input: Input, position: &Position) -> Result<(), Failure> {
        let place = Place::Ledger(position.clone());
        self.inputs.send((input, place)).await.map_err(Failure::failed)?;
        self.position = Some(position.clone());
        if self.cause.take().is_some() {
            self.output.note("note: connected again");
        }
        Ok(())
    }

    fn explain(&mut self, cause: &str) {
        if self.cause.replace(cause.to_owned()).as_deref() != Some(cause) {
            self.output.note(&format!("note: {cause}; retrying"));
        }
    }
}

fn sample(
    stream: &str,
    decoded: &Decoded,
    selector: &SeriesSelector,
    rules: &Rules,
) -> Option<Sample> {
    let sample = Sample::new(stream, decoded.time, &decoded.series(), selector, rules)?;
    Some(sample.with_evidence(decoded))
}

/// The sample of a reading that comes from a site.
fn live_sample(
    stream: &str,
    decoded: &Decoded,
    selector: &SeriesSelector,
    rules: &Rules,
) -> Option<Sample> {
    let mut sample = sample(stream, decoded, selector, rules)?;
    sample.arrived = Some(now_ms());
    Some(sample)
}

const fn ledger_time(mark: CommitMark) -> LedgerTime {
    LedgerTime { commit: mark.index, time: mark.time }
}
