//! `weft market sell PATTERN`: one offer for each private stream with the pattern.
//!
//! Invariant: the failure of one stream stops no other sale. The next search starts it again,
//! unless its offer was ended.

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use futures_util::{
    FutureExt as _, StreamExt as _,
    future::{LocalBoxFuture, join_all},
    stream::FuturesUnordered,
};
use tokio::time::{MissedTickBehavior, interval};
use weft_client::host::StreamFilter;
use weft_sdk::{
    Error, Sale, SaleSummary, Seller,
    market::{
        context::MarketContext,
        pattern_sale::{PatternSource, STREAMS_MAX},
    },
};

use super::{
    Args,
    report::{show_event, show_offer, show_summary},
};
use crate::{
    failure::{Exit, Failure},
    output::Output,
    signals::shutdown_signal,
};

/// Code of the failure of a pattern without streams.
pub(super) const NO_MATCH: &str = "no_match";

/// Time between two searches for new streams.
const SEARCH_INTERVAL: Duration = Duration::from_secs(60);

/// Number of sales that start at the same time.
const STARTS_MAX: usize = 32;

/// The end of a step of the seller.
enum Step {
    Searched(Result<BTreeSet<String>, Error>),
    Started(String, Result<Option<Arc<Sale>>, Error>),
    Served(String, Result<(), Error>),
    /// With `true`, the stream can start again.
    Stopped(String, bool, Result<SaleSummary, Error>),
}

/// The sales of a seller, by their streams.
struct Sales<'a> {
    source: &'a PatternSource<'a>,
    seller: &'a Seller,
    market: &'a MarketContext,
    output: Output,
    steps: FuturesUnordered<LocalBoxFuture<'a, Step>>,
    /// Streams that a search must not start: they wait, start, run or stop, or their offer ended.
    known: BTreeSet<String>,
    waiting: Vec<String>,
    starting: usize,
    running: BTreeMap<String, Arc<Sale>>,
    summaries: Vec<SaleSummary>,
    /// The failure of the command, until the first sale runs.
    failure: Option<Failure>,
}

pub(super) async fn run(
    pattern: StreamFilter,
    args: &Args,
    market: &MarketContext,
    host: Option<&str>,
    output: Output,
) -> Result<(), Failure> {
    let options = args.options();
    let notes = output.notes();
    let source = PatternSource::new(pattern, market, &args.registry.devices, &options, notes);
    let names = source.names().await?;
    let cause = format!("no private stream of your devices matches {:?}", args.stream);
    let failure = Failure::new(Exit::NotFound, cause)
        .with_code(NO_MATCH)
        .next("check the pattern with `weft streams`, and --devices or --gateway");
    if names.is_empty() {
        return Err(failure);
    }
    let mut options = options.clone();
    options.streams = names.len();
    let kept = options.shared_chunks_max();
    output.note(&format!("{} streams match; each keeps its newest {kept} chunks", names.len()));
    let advertiser = Seller::advertiser(market, host, notes).await?;
    let source = &source;
    let seller = &Seller::open(None, &options, market, advertiser, notes).await?;
    let (steps, known, waiting, running, summaries, starting) = Default::default();
    let failure = Some(failure);
    let mut sales = Sales {
        source,
        seller,
        market,
        output,
        steps,
        known,
        waiting,
        starting,
        running,
        summaries,
        failure,
    };
    let served = sales.serve(names).await;
    let Sales { steps, running, mut summaries, .. } = sales;
    drop(steps);
    let stops = running.into_values().filter_map(Arc::into_inner).map(async |sale| {
        let ended = if args.once { sale.end_offer().await } else { Ok(()) };
        let summary = sale.stop().await?;
        ended.map(|()| summary)
    });
    let stopped: Result<Vec<_>, Error> = join_all(stops).await.into_iter().collect();
    summaries.extend(stopped?);
    show_summary(&summaries, output)?;
    served
}

impl Sales<'_> {
    /// Returns at a signal. Fails if none of `names` starts.
    async fn serve(&mut self, names: BTreeSet<String>) -> Result<(), Failure> {
        let mut asked = pin!(shutdown_signal());
        let mut searches = interval(SEARCH_INTERVAL);
        searches.set_missed_tick_behavior(MissedTickBehavior::Delay);
        searches.reset();
        self.handle(Step::Searched(Ok(names))).await?;
        loop {
            tokio::select! {
                asked = &mut asked => return asked,
                _ = searches.tick() => {
                    self.steps.push(self.source.names().map(Step::Searched).boxed_local());
                }
                Some(step) = self.steps.next() => self.handle(step).await?,
            }
            if let Some(failure) = self.failure.take_if(|_| self.starting == 0) {
                return Err(failure);
            }
        }
    }

    async fn handle(&mut self, step: Step) -> Result<(), Failure> {
        let Self { source, seller, output, .. } = *self;
        match step {
            Step::Searched(Ok(names)) => {
                // Each search has the limit, but two searches can find different streams.
                let taken = self.waiting.len() + self.starting + self.running.len();
                let new = names.into_iter().filter(|name| self.known.insert(name.clone()));
                let new: Vec<_> = new.take(STREAMS_MAX.saturating_sub(taken)).collect();
                self.waiting.extend(new.into_iter().rev());
            }
            Step::Searched(Err(error)) => {
                output.note(&format!("warning: cannot search for new streams: {error}"));
            }
            Step::Started(name, started) => self.handle_start(name, started).await?,
            Step::Served(name, served) => {
                let has_failed = served.inspect_err(|error| warn(&name, error, output)).is_err();
                if let Some(sale) = self.running.remove(&name).and_then(Arc::into_inner) {
                    let stop = sale.stop().map(move |it| Step::Stopped(name, has_failed, it));
                    self.steps.push(stop.boxed_local());
                }
            }
            Step::Stopped(name, repeats, stopped) => {
                self.summaries.extend(stopped.inspect_err(|error| warn(&name, error, output)));
                if repeats {
                    self.known.remove(&name);
                }
            }
        }
        while self.starting < STARTS_MAX
            && let Some(name) = self.waiting.pop()
        {
            self.starting += 1;
            self.steps.push(Box::pin(async move {
                let started = source.sell(&name, seller).await;
                Step::Started(name, started.map(|sale| sale.map(Arc::new)))
            }));
        }
        Ok(())
    }

    async fn handle_start(
        &mut self,
        name: String,
        started: Result<Option<Arc<Sale>>, Error>,
    ) -> Result<(), Failure> {
        let output = self.output;
        self.starting -= 1;
        match started {
            Ok(Some(sale)) => {
                self.failure = None;
                self.running.insert(name.clone(), sale.clone());
                show_offer(&sale, &self.market.node, output).await?;
                self.steps.push(Box::pin(async move {
                    let report = |event| show_event(event, Some(&name), output).map_err(|it| it.0);
                    let served = sale.serve(report).await;
                    Step::Served(name, served)
                }));
            }
            Ok(None) => drop(self.known.remove(&name)),
            Err(error) => {
                warn(&name, &error, output);
                self.known.remove(&name);
                self.failure = self.failure.take().map(|_| error.into());
            }
        }
        Ok(())
    }
}

fn warn(stream: &str, error: &Error, output: Output) {
    output.note(&format!("warning: the sale of {stream:?} has failed: {error}"));
}
