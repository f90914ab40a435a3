//! Feed of a watch: the newest reading of each series, then each final reading and the ledger time.
//!
//! Invariant: a ledger time is passed on only after all readings up to its commit.
//!
//! Only a first start fails for an error of the node. Later the feed tries again, and the alarms
//! report the outage, so that the receiver of a webhook learns of an expired token or Grant too.

use std::{collections::BTreeSet, convert::Infallible, time::Duration};

use tokio::{
    sync::mpsc::{Receiver, Sender, channel},
    time::{Instant, sleep},
};
use weft_client::host::codes;
use weft_job::{CommitMark, NodeHistory};
use weft_sdk::{
    Client, Decoded, ErrorKind, FollowCursor, FollowEvent, FollowOptions, Follower, ReadOptions,
    SeriesSelector, Share,
};

use super::{
    alarms::{Input, LedgerTime, SERIES_MAX, Sample},
    report::Sensor,
    state::{Definition, Position, State},
};
use crate::{failure::Failure, output::Output};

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
    inputs: Sender<(Input, Position)>,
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
    ) -> (Self, Receiver<(Input, Position)>) {
        let (inputs, receiver) = channel(INPUTS_MAX);
        let definition = state.definition.clone();
        let position = state.position.clone();
        (Self { client, share, definition, position, inputs, cause: None, output }, receiver)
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
    async fn follow(&mut self, is_pruned: &mut bool) -> Result<Infallible, Failure> {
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
        options.series = self.selector(self.definition.fields.clone());
        let follower = self.client.follow(&self.definition.stream, &options).await?;
        let subject = self.definition.subject();
        if resumed.is_none() {
            let newest = self.newest().await?;
            let count = BTreeSet::from_iter(newest.iter().map(|sample| &sample.sensor)).len();
            self.output.note(&format!("watching {subject}; sensors so far: {count}"));
            self.send(Input::Start(ledger_time(now), newest), &position).await?;
            *is_pruned = false;
        } else if self.cause.is_none() {
            self.output.note(&format!("watching {subject}; continuing from the state file"));
        }
        self.relay(follower, position, &options.series).await
    }

    async fn relay(
        &mut self,
        mut follower: Follower,
        mut position: Position,
        selector: &SeriesSelector,
    ) -> Result<Infallible, Failure> {
        // A ledger time whose commit the follower has not completed yet.
        let mut awaited = None;
        let mut asked_at = None::<Instant>;
        loop {
            match follower.next_event().await? {
                FollowEvent::Reading { reading, commit, committed } => {
                    position.cursor = reading.cursor;
                    let at = LedgerTime { commit, time: committed };
                    if let Some(sample) = self.sample(reading.stream, &reading.decoded, selector) {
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
        let mut selections = Vec::from_iter(self.definition.fields.chunks(1).map(<[_]>::to_vec));
        if selections.is_empty() {
            selections.push(Vec::new());
        }
        let mut samples = Vec::new();
        for fields in selections {
            let mut options = ReadOptions::last(1);
            options.issuer.clone_from(&self.definition.issuer);
            options.share.clone_from(&self.share);
            options.series = self.selector(fields);
            options.per_series = true;
            match self.read_samples(&options).await {
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                read => samples.extend(read?),
            }
        }
        Ok(samples)
    }

    async fn read_samples(&self, options: &ReadOptions) -> Result<Vec<Sample>, weft_sdk::Error> {
        let mut readings = self.client.read(&self.definition.stream, options).await?;
        let mut samples = Vec::new();
        while samples.len() <= SERIES_MAX
            && let Some(reading) = readings.next().await?
        {
            samples.extend(self.sample(reading.stream, &reading.decoded, &options.series));
        }
        Ok(samples)
    }

    fn selector(&self, fields: Vec<String>) -> SeriesSelector {
        SeriesSelector::new(self.definition.tags.clone(), fields)
    }

    /// `None` if a limit needs a number and the reading has none, so that a sensor which sends only
    /// errors becomes silent.
    fn sample(
        &self,
        stream: String,
        decoded: &Decoded,
        selector: &SeriesSelector,
    ) -> Option<Sample> {
        let series = decoded.series();
        let fields = series.fields.into_iter().filter(|field| selector.matches_field(&field.name));
        let values =
            Vec::from_iter(fields.filter_map(|field| Some((field.name, field.value.value?))));
        let needs_number = self.definition.rules.limits().next().is_some();
        let sensor = Sensor { stream, tags: series.tags };
        (!needs_number || !values.is_empty()).then_some(Sample {
            sensor,
            time: decoded.time,
            values,
        })
    }

    async fn send(&mut self, input: Input, position: &Position) -> Result<(), Failure> {
        self.inputs.send((input, position.clone())).await.map_err(Failure::failed)?;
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

const fn ledger_time(mark: CommitMark) -> LedgerTime {
    LedgerTime { commit: mark.index, time: mark.time }
}
