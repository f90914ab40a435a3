//! Coordinator of a subscription: passes facts to the planner, and carries out its actions.
//!
//! Invariant: a month is on disk before a purchase pays in that month.

use std::{collections::HashMap, pin::pin, sync::Arc, time::Duration};

use futures_util::{StreamExt as _, future::BoxFuture};
use tokio::{
    sync::{Mutex, Semaphore, mpsc, watch},
    task::JoinSet,
    time::{Instant, MissedTickBehavior, interval},
};
use weft_api::{
    machine_time,
    time_text::{self, TimeZone},
};
use weft_core::{digest::BodyId, time::Time};
use weft_market::{
    store::{MarketStore, StoreError, SubscriptionRecords, SubscriptionState},
    subscription::{Action, BudgetMonth, Funds, Planner, STREAMS_MAX, TaskEnd},
};
use weft_readings::BuyerEndpoint;
use weft_sealed::store::group_commit::GroupCommitWriter;
use weft_text::{
    Error, ErrorKind, Notes,
    argument::{BUDGET, SINCE},
    files::beside,
    format::date,
};

use super::{
    DeliveredChunk, SubscribeOptions, SubscribedStreams,
    catalogue::{Catalogue, terms_of},
    reports::Reports,
    task::{STOP_TIME, Task, TaskContext, TaskKind, TaskReport},
};
use crate::{
    MarketAccount, MarketContext, MarketError, SPENDING_LIMIT, await_release,
    buy::{awaited_chunks::AwaitedMark, open_store, options::load_trust},
    ledger::HttpLedger,
    restores,
};

/// Interval of plans while no task ends.
const PLAN_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum number of probes, openings and refunds in flight: as many handshakes as each seller
/// accepts from one address. Further tasks wait.
const REQUESTS_MAX: usize = 16;

/// Maximum number of batch lookups in flight, far below the connections that a node allows one
/// client. Further lookups wait.
const LOOKUPS_MAX: usize = 32;

/// Time for all refunds at the end. The other deposits return at their expiry.
const CLOSE_TIME: Duration = Duration::from_secs(180);

pub(super) struct Coordinator {
    planner: Planner,
    catalogue: Catalogue,
    context: Arc<TaskContext>,
    funds: mpsc::Receiver<(BodyId, Funds)>,
    tasks: JoinSet<Result<TaskReport, StoreError>>,
    /// The stop signal of each task.
    stops: HashMap<BodyId, watch::Sender<bool>>,
    refunds_at_end: bool,
    /// The time at which a stopped subscription ends, whatever its tasks do.
    deadline: Option<Instant>,
    failure: Option<Error>,
}

impl Coordinator {
    pub(super) async fn open(
        streams: SubscribedStreams,
        options: &SubscribeOptions,
        market: MarketContext,
        account: BoxFuture<'_, Result<MarketAccount, Error>>,
        deliveries: mpsc::Sender<DeliveredChunk>,
        reports: Reports,
        notes: Notes,
    ) -> Result<Self, Error> {
        let now = machine_time();
        let since =
            options.since.as_deref().map(|it| time_text::parse_past(it, now, &TimeZone::UTC));
        let since = since.transpose().map_err(|error| Error::usage(error).during(SINCE))?;
        let SubscribedStreams { pattern, seller, demand } = streams;
        let catalogue = Catalogue { node: market.node.clone(), seller, pattern };
        let pattern = catalogue.pattern.as_str();
        let listed = catalogue.search().await?;
        let terms = reports.terms;
        terms.check(&listed.offers, listed.deposit_min).map_err(|low| {
            Error::new(ErrorKind::Refused, low)
                .with_code(SPENDING_LIMIT)
                .next(format!("raise {BUDGET} to at least {}, or narrow the pattern", low.needed))
        })?;

        let account = account.await?;
        account.ledger.require_key().await.map_err(MarketError::from)?;
        // A subscription runs for months, and must not keep other commands from the key.
        account.lock.share().await?;
        let buyer = account.ledger.poster().address();
        let store_in = |it: &MarketContext| it.subscription_dir(&buyer, &catalogue.seller, pattern);
        let market = market.continuing(|it| store_in(it).exists());
        let store_dir = store_in(&market);
        restores::warn_buyer(&market.dir, notes);
        let open =
            || async { open_store(&store_dir, MarketStore::open_small).await.map_err(Error::from) };
        let store = await_release(open).await?;
        let records = SubscriptionRecords::new(store.clone());
        let state = load_state(&records, since, now)?;
        let mut ledger = HttpLedger::clone(&account.ledger).limiting_lookups(LOOKUPS_MAX);
        if !options.trust_node {
            let stored = beside(&store_dir, ".genesis.toml");
            let trust = load_trust(&market.node, options.committee.as_deref(), &stored).await?;
            ledger = ledger.trusting(trust);
        }

        // Ended offers count too, because their payments and deposits still use the budget.
        let mut bought = Vec::new();
        for listing in records.offers().map_err(store_error)? {
            let funds = records.funds(listing.id).map_err(store_error)?;
            AwaitedMark::of(&store_dir, listing.id)
                .review(&records.of_offer(listing.id), listing.id)?;
            bought.push((terms_of(&listing, ledger.kind()), funds));
        }
        let mut planner = Planner::new(terms, state.month, bought);
        planner.handle_offers(&listed.offers, listed.deposit_min);
        if listed.offers.is_empty() {
            notes.note(&format!(
                "waiting: {} has no offer with the pattern {pattern:?}; `weft market list` shows \
                 all offers",
                options.seller
            ));
        }
        let (funds_sender, funds) = mpsc::channel(STREAMS_MAX);
        let context = TaskContext {
            folders: market.folders,
            store_dir,
            records,
            writer: GroupCommitWriter::start(store),
            key: account.key,
            ledger: Arc::new(ledger),
            dial: BuyerEndpoint::open().await?,
            since: state.since,
            level: options.level,
            demand,
            requests: Semaphore::new(REQUESTS_MAX),
            locks: Mutex::default(),
            probed: Mutex::default(),
            has_opened: Mutex::new(false),
            month_end: watch::Sender::new(state.month.end),
            funds: funds_sender,
            deliveries,
            reports,
            notes,
        };
        Ok(Self {
            planner,
            catalogue,
            context: Arc::new(context),
            funds,
            tasks: JoinSet::new(),
            stops: HashMap::new(),
            refunds_at_end: options.refund,
            deadline: None,
            failure: None,
        })
    }

    pub(super) async fn run(mut self, mut stopping: watch::Receiver<bool>) -> Result<(), Error> {
        let mut searches = pin!(self.catalogue.clone().follow());
        let mut plans = interval(PLAN_INTERVAL);
        plans.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut stop = pin!(async { stopping.wait_for(|is_stopped| *is_stopped).await.is_ok() });
        while !self.planner.has_ended() && self.deadline.is_none_or(|end| Instant::now() < end) {
            tokio::select! {
                biased;
                _ = &mut stop, if self.deadline.is_none() => self.stop(),
                _ = plans.tick() => {}
                Some((offer, funds)) = self.funds.recv() => {
                    self.planner.handle_funds(machine_time(), offer, funds);
                    continue;
                }
                Some(report) = self.tasks.join_next() => {
                    self.handle_report(report.map_err(Error::failed)?.map_err(store_error)?);
                }
                Some(listed) = searches.next() => match listed {
                    Ok(listed) => self.planner.handle_offers(&listed.offers, listed.deposit_min),
                    Err(error) => {
                        let pattern = self.catalogue.pattern.as_str();
                        self.context.reports.report_wait(pattern, error.cause());
                    }
                },
            }
            for action in self.planner.plan(machine_time()) {
                self.perform(action)?;
            }
        }
        self.tasks.shutdown().await;
        self.context.reports.report_end(self.planner.funds());
        self.failure.map_or(Ok(()), Err)
    }

    fn handle_report(&mut self, TaskReport { offer, funds, end }: TaskReport) {
        // Earlier funds of the task must not replace those of its end.
        while let Ok((offer, funds)) = self.funds.try_recv() {
            self.planner.handle_funds(machine_time(), offer, funds);
        }
        self.stops.remove(&offer);
        let end = end.unwrap_or_else(|error| {
            self.failure.get_or_insert(error);
            self.stop();
            TaskEnd::Failed
        });
        self.planner.handle_end(machine_time(), offer, funds, end);
    }

    fn perform(&mut self, action: Action) -> Result<(), Error> {
        match action {
            Action::Store(month) => {
                let state = SubscriptionState { since: self.context.since, month };
                self.context.records.put_state(state).map_err(store_error)?;
                // This lets the paused purchases pay again, so it follows the write.
                self.context.month_end.send_replace(month.end);
            }
            Action::Probe(offer) => self.spawn(offer, TaskKind::Probe),
            Action::Buy { offer, limit } => self.spawn(offer, TaskKind::Buy { limit }),
            Action::Refund(offer) => self.spawn(offer, TaskKind::Refund),
            Action::Stop(offer) => {
                if let Some(stop) = self.stops.get(&offer) {
                    stop.send_replace(true);
                }
            }
            Action::Report(notice) => self.context.reports.report(&notice),
        }
        Ok(())
    }

    fn spawn(&mut self, offer: BodyId, kind: TaskKind) {
        let (stop, stopping) = watch::channel(false);
        let terms = self.planner.offer(offer).expect("the planner knows the offer of its action");
        let task = Task::new(self.context.clone(), terms.clone(), stopping);
        self.tasks.spawn(task.run(kind));
        self.stops.insert(offer, stop);
    }

    fn stop(&mut self) {
        let time = if self.refunds_at_end {
            self.planner.close();
            CLOSE_TIME
        } else {
            self.planner.stop();
            STOP_TIME
        };
        self.deadline.get_or_insert(Instant::now() + time);
        for stop in self.stops.values() {
            stop.send_replace(true);
        }
    }
}

/// A later start than the stored one passes, because `7d` means another time in each run.
fn load_state(
    records: &SubscriptionRecords,
    since: Option<Time>,
    now: Time,
) -> Result<SubscriptionState, Error> {
    let Some(stored) = records.state().map_err(store_error)? else {
        return Ok(SubscriptionState {
            since: since.unwrap_or(now),
            month: BudgetMonth::default(),
        });
    };
    if since.is_some_and(|since| since < stored.since) {
        let start = date(stored.since.as_millis());
        return Err(Error::usage(format!("this subscription begins at {start}, and not earlier"))
            .next(format!("omit {SINCE}, and buy the earlier period with `weft market buy`")));
    }
    Ok(stored)
}

fn store_error(error: StoreError) -> Error {
    MarketError::from(error).into()
}
