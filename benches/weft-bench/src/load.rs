//! `weft bench load`: measures the latency of each stage at a fixed rate (open loop).
//!
//! Each body has a scheduled time that does not depend on earlier ones, and all latencies count
//! from that time: a stall increases the latency of all bodies that it delays. Accounts post over
//! HTTP. Bodies are signed before the start. Choosing parents and computing the proof of work is
//! part of the measurement.

use std::collections::{BTreeMap, HashMap};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use clap::value_parser;
use futures_util::StreamExt as _;
use futures_util::future::try_join_all;
use serde_json::{Map, Value, json};
use tokio::sync::mpsc;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, sleep_until, timeout_at};
use weft_api::{
    Attach, ClientError, EventFilter, EventKinds, NewReading, NodeClient, NodeEvent, Poster, Retry,
};
use weft_cli::failure::Failure;
use weft_cli::output::Output;
use weft_cli::target::Target;
use weft_cli::time::now_ms;
use weft_core::address::Address;
use weft_core::digest::BodyId;
use weft_core::keys::{HostKey, Scheme, Sign as _};
use weft_core::params::PAYLOAD_BYTES_MAX;
use weft_core::time::Time;
use weft_core::tx::{ContentType, SealedBody};
use weft_core::units::Sequence;
use weft_device::Builder;
use weft_keys::key_file::Seed;

use crate::stats::{Latencies, latency_table, tenths};

/// How long to wait for certificates after the last body.
const DRAIN_TIME: Duration = Duration::from_secs(20);

/// Maximum number of requests in flight. Further bodies count as errors, to limit the memory of
/// this process.
const IN_FLIGHT_MAX: usize = 20_000;

/// Stream of the readings.
const STREAM: &str = "bench/load";

/// How long to wait for the registration of an account.
const REGISTER_TIME: Duration = Duration::from_secs(60);

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Readings per second
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..=100_000))]
    rate: u32,
    /// Duration in seconds
    #[arg(long, value_name = "S", value_parser = value_parser!(u32).range(1..=3_600))]
    seconds: u32,
    /// Nodes to post to in turn; the last one only reports events [default: the node of --node]
    #[arg(long, value_name = "URL,URL..", value_delimiter = ',')]
    nodes: Vec<String>,
    /// Size of each reading, in bytes
    #[arg(
        long,
        value_name = "B",
        default_value_t = 64,
        value_parser = value_parser!(u16).range(0..PAYLOAD_BYTES_MAX as i64 - 64),
    )]
    bytes: u16,
    /// Number of accounts that sign in turn
    #[arg(
        long,
        value_name = "K",
        default_value_t = 8,
        value_parser = value_parser!(u16).range(1..=1_000),
    )]
    senders: u16,
    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let nodes = match args.nodes.as_slice() {
        [] => vec![args.target.client()?],
        urls => urls.iter().map(|url| NodeClient::new(url)).collect::<Result<_, ClientError>>()?,
    };
    // With several nodes, the observed node gets no posts.
    let (watched, entries) = match nodes.split_last() {
        Some((last, [])) => (last, std::slice::from_ref(last)),
        Some((last, others)) => (last, others),
        None => return Err(Failure::usage("no node selected")),
    };
    let total = args.rate as usize * args.seconds as usize;
    let count = usize::from(args.senders).min(total);
    output.note(&format!("registering {count} accounts and signing {total} readings"));
    let node = |at: usize| entries.iter().cycle().nth(at).unwrap_or(watched).clone();
    let senders = try_join_all((0..count).map(|at| Sender::register(node(at)))).await?;
    let each = total.div_ceil(count);
    let bytes = usize::from(args.bytes);
    let signed = try_join_all(senders.iter().map(|sender| sender.sign(each, bytes))).await?;
    let plan = interleave(signed, total);
    output.note(&format!("posting {} readings per second for {} s", args.rate, args.seconds));
    let measured = measure(&args, &senders, plan, watched).await?;
    output.show(&measured, || Report::text(&measured))
}

/// The bodies in the order of sending: one of each sender in turn.
fn interleave(signed: Vec<Vec<SealedBody>>, total: usize) -> Vec<(usize, SealedBody)> {
    let mut queues: Vec<_> = signed.into_iter().map(Vec::into_iter).collect();
    let senders = queues.len();
    let turns = (0..total).map(|turn| turn % senders);
    turns.filter_map(|at| Some((at, queues.get_mut(at)?.next()?))).collect()
}

/// Scheduled time of a body, and the time of the answer or an error code.
type PostResult = (Instant, Result<Instant, String>);

async fn measure(
    args: &Args,
    senders: &[Sender],
    plan: Vec<(usize, SealedBody)>,
    watched: &NodeClient,
) -> Result<Value, Failure> {
    let total = plan.len();
    let filter = EventFilter { kinds: EventKinds::ALL, ..EventFilter::default() };
    let mut events = pin!(watched.events(filter));
    // Leaves time to subscribe to events before the first body is sent.
    let start = Instant::now() + Duration::from_millis(500);
    let gap = Duration::from_secs(1) / args.rate;
    let due = |turn: usize| start + gap * u32::try_from(turn).unwrap_or(u32::MAX);
    let mut progress = Progress::new(
        plan.iter().enumerate().map(|(turn, (_, sealed))| (sealed.body.id(), due(turn))),
    );
    let (results, mut answers) = mpsc::channel(1_024);
    let posters: Vec<_> = senders.iter().map(|sender| sender.poster.clone()).collect();
    let post = tokio::spawn(async move {
        let mut posts = JoinSet::new();
        for (turn, (at, sealed)) in plan.into_iter().enumerate() {
            let due = start + gap * u32::try_from(turn).unwrap_or(u32::MAX);
            sleep_until(due).await;
            while posts.try_join_next().is_some() {}
            let Some(poster) = posters.get(at).cloned() else { continue };
            let results = results.clone();
            if posts.len() >= IN_FLIGHT_MAX {
                let _ = results.send((due, Err("not_sent".to_owned()))).await;
                continue;
            }
            posts.spawn(async move {
                let sent = poster.send(&sealed).await;
                let answer = sent.map(|_| Instant::now()).map_err(|error| error_code(&error));
                // The receiver may have ended already.
                let _ = results.send((due, answer)).await;
            });
        }
        posts.join_all().await;
    });
    let end = due(total) + DRAIN_TIME;
    let mut answered = 0;
    while answered < total || !progress.is_complete() {
        let next = timeout_at(end, async {
            tokio::select! {
                Some(results) = answers.recv() => Ok(Some(results)),
                followed = events.next() => match followed {
                    Some(followed) => followed.map(|followed| { progress.follow(&followed); None }),
                    None => std::future::pending().await,
                },
            }
        });
        match next.await {
            Ok(Ok(Some(results))) => {
                answered += 1;
                progress.answered(results);
            }
            Ok(Ok(None)) => {}
            Ok(Err(error)) => return Err(error.into()),
            Err(_) => break,
        }
    }
    post.abort();
    let since_start =
        |last: Option<Instant>| last.map_or(0.0, |last| last.duration_since(start).as_secs_f64());
    let until = [progress.last_accepted, progress.last_committed].map(since_start);
    Ok(progress.report.value([total, progress.open], args.seconds.into(), until))
}

/// The code of an error for the report.
pub(crate) fn error_code(error: &ClientError) -> String {
    match error {
        ClientError::Refused(problem) => problem.code.clone(),
        ClientError::Unreachable { .. } => "unreachable".to_owned(),
        _ => "other".to_owned(),
    }
}

/// An account and the node it posts to.
#[derive(Clone)]
pub(crate) struct Sender {
    pub(crate) poster: Arc<Poster>,
    key: Arc<HostKey>,
}

impl Sender {
    /// Creates an account and waits until it is registered on all nodes.
    pub(crate) async fn register(node: NodeClient) -> Result<Self, Failure> {
        // Errors under load are counted, not hidden by retries.
        Self::register_with(node, Retry { tries: 1, ..Retry::default() }).await
    }

    /// Like [`Self::register`], for an account that repeats its readings by `retry`.
    pub(crate) async fn register_with(node: NodeClient, retry: Retry) -> Result<Self, Failure> {
        let key = Arc::new(Seed::generate(Scheme::MlDsa44)?.key()?);
        let poster = Poster::open(node, key.clone(), Attach::Here).await?;
        let posted = poster.post(NewReading::text(STREAM, "registers")).await?;
        poster.finish(posted.body, REGISTER_TIME).await?;
        Ok(Self { poster: Arc::new(poster.with_retry(retry)), key })
    }

    /// Signs `count` readings with `bytes` bytes of content.
    pub(crate) async fn sign(
        &self,
        count: usize,
        bytes: usize,
    ) -> Result<Vec<SealedBody>, Failure> {
        let sender = self.clone();
        let sign = move || (1..).take(count).map(|sequence| sender.seal(sequence, bytes)).collect();
        spawn_blocking(sign).await.map_err(Failure::failed)?
    }

    /// Signs one reading with `bytes` bytes of content.
    pub(crate) fn seal(&self, sequence: u64, bytes: usize) -> Result<SealedBody, Failure> {
        let builder = Builder::new(self.poster.network(), Address::of(self.key.public_key().id()));
        let draft =
            builder.reading(Sequence(sequence), STREAM, ContentType::TEXT, vec![b'x'; bytes]);
        let sealed =
            draft.and_then(|draft| draft.time(Time::from_millis(now_ms())).seal(&*self.key));
        sealed.map_err(|error| ClientError::from(error).into())
    }
}

/// Progress of all bodies.
struct Progress {
    due: HashMap<BodyId, Instant>,
    /// Scheduled times of the bodies of each commit without a certificate.
    uncertified: BTreeMap<u64, Vec<Instant>>,
    report: Report,
    /// Number of bodies that can still get a certificate.
    open: usize,
    last_accepted: Option<Instant>,
    last_committed: Option<Instant>,
}

impl Progress {
    fn new(due: impl Iterator<Item = (BodyId, Instant)>) -> Self {
        let due: HashMap<_, _> = due.collect();
        let open = due.len();
        let report = Report::default();
        let uncertified = BTreeMap::new();
        Self { due, uncertified, report, open, last_accepted: None, last_committed: None }
    }

    const fn is_complete(&self) -> bool {
        self.open == 0
    }

    fn answered(&mut self, (due, answer): PostResult) {
        match answer {
            Ok(at) => {
                self.report.reached(Stage::Accepted, at.saturating_duration_since(due));
                self.last_accepted = self.last_accepted.max(Some(at));
            }
            Err(kind) => {
                self.open = self.open.saturating_sub(1);
                self.report.failed(kind);
            }
        }
    }

    fn follow(&mut self, followed: &NodeEvent) {
        let now = Instant::now();
        match followed {
            NodeEvent::Reading(reading) => {
                if let Some(due) = self.due.get(&reading.body) {
                    self.report.reached(Stage::Attached, now.saturating_duration_since(*due));
                }
            }
            // Ignores later attachments of a committed body.
            NodeEvent::Committed(committed) => {
                if let Some(due) = self.due.remove(&committed.body) {
                    self.report.outcome(&committed.outcome.code);
                    self.report.reached(Stage::Committed, now.saturating_duration_since(due));
                    self.uncertified.entry(committed.commit).or_default().push(due);
                    self.last_committed = Some(now);
                }
            }
            NodeEvent::Certified(commit) => {
                let later = self.uncertified.split_off(&commit.saturating_add(1));
                for due in std::mem::replace(&mut self.uncertified, later).into_values().flatten() {
                    self.report.reached(Stage::Certified, now.saturating_duration_since(due));
                    self.open = self.open.saturating_sub(1);
                }
            }
            NodeEvent::Cut { reason, .. } => self.report.failed(format!("watching: {reason}")),
        }
    }
}

/// Stages of a body. Each latency counts from the scheduled time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The node stored the body and answered.
    Accepted,
    /// The observed node attached the body.
    Attached,
    /// The observed node ordered the body.
    Committed,
    /// The observed node has a certificate for the commit.
    Certified,
}

impl Stage {
    const ALL: [Self; 4] = [Self::Accepted, Self::Attached, Self::Committed, Self::Certified];

    const fn name(self) -> &'static str {
        match self {
            Self::Accepted => "accepted",
            Self::Attached => "attached",
            Self::Committed => "committed",
            Self::Certified => "certified",
        }
    }
}

#[derive(Default)]
struct Report {
    stages: [Latencies; 4],
    errors: BTreeMap<String, u64>,
    outcomes: BTreeMap<String, u64>,
}

impl Report {
    fn reached(&mut self, stage: Stage, took: Duration) {
        if let Some(latencies) = self.stages.get_mut(stage as usize) {
            latencies.record(took);
        }
    }

    fn failed(&mut self, kind: String) {
        *self.errors.entry(kind).or_default() += 1;
    }

    fn outcome(&mut self, code: &str) {
        *self.outcomes.entry(code.to_owned()).or_default() += 1;
    }

    /// Number of bodies that reached a stage.
    fn count(&self, stage: Stage) -> u64 {
        self.stages.get(stage as usize).map_or(0, Latencies::count)
    }

    /// Result as JSON for `offered` bodies in `seconds`, of which `unfinished` ones got neither an
    /// error nor a certificate. A rate lasts until the last acceptance or commit, if that is later.
    fn value(
        &self,
        [offered, unfinished]: [usize; 2],
        seconds: f64,
        [accepted_until, committed_until]: [f64; 2],
    ) -> Value {
        let stages = Stage::ALL.iter().zip(&self.stages);
        let stages = stages.map(|(stage, latencies)| (stage.name().to_owned(), latencies.value()));
        let rate = |stage, until: f64| tenths(self.count(stage) as f64 / until.max(seconds));
        json!({
            "event": "load", "offered": offered, "seconds": tenths(seconds),
            "accepted_per_second": rate(Stage::Accepted, accepted_until),
            "committed_per_second": rate(Stage::Committed, committed_until),
            "stages": stages.collect::<Map<_, _>>(), "errors": self.errors,
            "outcomes": self.outcomes, "unfinished": unfinished,
        })
    }

    /// The same as text.
    fn text(value: &Value) -> String {
        let stages = Stage::ALL
            .map(|stage| (stage.name(), value["stages"].get(stage.name()).unwrap_or(&Value::Null)));
        let unfinished = match value["unfinished"].as_u64() {
            Some(count @ 1..) => {
                format!("stalled  {count} readings; the stages that they missed leave them out\n")
            }
            _ => String::new(),
        };
        format!(
            "offered {} in {} s: {} accepted per second, {} committed per second\n\n{}\n\
             outcomes {}\nerrors   {}\n{unfinished}",
            value["offered"],
            value["seconds"],
            value["accepted_per_second"],
            value["committed_per_second"],
            latency_table(stages),
            value["outcomes"],
            value["errors"],
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_contains_recorded_quantiles() {
        let mut report = Report::default();
        let ms = Duration::from_millis;
        (1..=100).for_each(|took| report.reached(Stage::Committed, ms(took)));
        report.failed("busy".to_owned());
        let value = report.value([101, 0], 10.0, [10.0; 2]);
        let committed = &value["stages"]["committed"];
        assert_eq!((&committed["count"], &value["errors"]["busy"]), (&100.into(), &1.into()));
        assert!((49.9..50.2).contains(&committed["p50_ms"].as_f64().unwrap()), "{value}");
        let text = Report::text(&value);
        let row = text.lines().find_map(|line| line.strip_prefix("committed "));
        assert_eq!(row.and_then(|row| row.split_whitespace().next()), Some("100"), "{text}");
    }

    #[test]
    fn late_answers_lower_the_rate_and_a_stall_is_named() {
        let mut report = Report::default();
        for stage in [[Stage::Accepted; 100].as_slice(), &[Stage::Committed; 10]].concat() {
            report.reached(stage, Duration::from_millis(1));
        }
        let text = Report::text(&report.value([100, 90], 10.0, [25.0, 1.0]));
        assert!(text.contains(": 4.0 accepted per second, 1.0 committed per second"), "{text}");
        assert!(text.contains("stalled  90 readings"), "{text}");
    }
}
