//! `weft bench load`: measures the latency of each stage at a fixed rate (open loop).
//!
//! Each body has a scheduled time that does not depend on earlier ones, and all latencies count
//! from that time: a stall increases the latency of all bodies that it delays. Bodies are signed
//! before the start. Choosing parents and computing the proof of work is part of the measurement.

mod report;
mod sender;

use std::{
    collections::{BTreeMap, HashMap},
    pin::pin,
    time::Duration,
};

use clap::value_parser;
use futures_util::{StreamExt as _, future::try_join_all};
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{Instant, sleep_until, timeout_at},
};
use weft_client::host::{ClientError, EventFilter, EventKinds, NodeClient, NodeEvent};
use weft_core::{digest::BodyId, params::PAYLOAD_BYTES_MAX, tx::SealedBody};

use self::report::{Report, Stage};
pub(crate) use self::sender::Sender;
use weft_cli::{failure::Failure, output::Output, target::Target};

/// How long to wait for certificates after the last body.
const DRAIN_TIME: Duration = Duration::from_secs(20);

/// Maximum number of requests in flight. Further bodies count as errors, to limit the memory of
/// this process.
const IN_FLIGHT_MAX: usize = 20_000;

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
) -> Result<serde_json::Value, Failure> {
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
