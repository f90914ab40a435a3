//! Keeper: compares the copies with the ledger, and runs one fetch for each shared stream.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    sync::Arc,
    time::Duration,
};

use tokio::{
    task::{AbortHandle, JoinSet},
    time::Instant,
};
use weft_api::{NameScope, StreamPattern, content::signed::Demand, machine_time};
use weft_core::{digest::BodyId, tx::StreamName};
use weft_gateway::shared::SharedDevice;
use weft_sdk::{Error, query::is_sealed};
use weft_sealed::access::Deletion;
use weft_site_api::api::CopyState;

use super::{
    catalog::{Catalog, Comparison, CopyRecord},
    fetch::{Fetch, OwnerGateway},
    offers::{self, Admission, NameCache, Offer},
};
use crate::{
    alarms,
    folder::cannot_use,
    site::{Site, next_look},
};

/// Pause between two looks at the ledger.
const PERIOD: Duration = Duration::from_secs(2);

/// Devices whose streams one round lists again. A new copy does not wait for its turn.
const LISTINGS_PER_ROUND: usize = 8;

/// Streams of one partner that get a copy.
const STREAMS_MAX: usize = 2_000;

/// Pauses between two purges for erasures and ended shares, between two for retentions and the
/// disk limit, and between two runs of the index. A purge rewrites all tables.
const ERASURE_PURGE_PAUSE: Duration = Duration::from_secs(3_600);
const EXPIRY_PURGE_PAUSE: Duration = Duration::from_secs(86_400);
const INDEX_PAUSE: Duration = Duration::from_secs(1_200);

/// Pause between two looks for a due purge.
const PURGE_POLL: Duration = Duration::from_secs(5);

struct Keeper<'a> {
    site: &'a Site,
    names: NameCache,
    /// By the account of the owner.
    gateways: BTreeMap<String, Arc<OwnerGateway>>,
    /// By the number of the copy.
    copies: BTreeMap<u32, KeptCopy>,
    tasks: JoinSet<!>,
    /// Whether the store has no copy that the catalog lacks.
    is_clean: bool,
    /// The last commit before the previous comparison with the ledger.
    previous_commit: Option<u64>,
}

#[derive(Default)]
struct KeptCopy {
    streams: BTreeSet<StreamName>,
    /// The last listing of the streams.
    listed: Option<Instant>,
    fetches: BTreeMap<StreamName, RunningFetch>,
}

/// A fetch with the share that it was started for. The drop ends it.
struct RunningFetch {
    device: Arc<SharedDevice>,
    grant: BodyId,
    gateway: Arc<OwnerGateway>,
    task: AbortHandle,
}

impl Drop for RunningFetch {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A text that somebody has damaged in the file still requires signatures.
fn demand_of(text: &str) -> Demand {
    text.parse().unwrap_or(Demand::signed_by(None))
}

/// Runs until the future is dropped.
pub(crate) async fn run(site: &Site) -> ! {
    tokio::select! {
        never = follow_ledger(site) => never,
        never = tend_store(site) => never,
    }
}

async fn follow_ledger(site: &Site) -> ! {
    let mut keeper = Keeper {
        site,
        names: NameCache::default(),
        gateways: BTreeMap::new(),
        copies: BTreeMap::new(),
        tasks: JoinSet::new(),
        is_clean: false,
        previous_commit: None,
    };
    let mut logged = String::new();
    loop {
        // Such a node can lack Grants that are in force.
        let is_behind = site.access.get().is_behind || site.history.is_rejoining();
        if !is_behind
            && let Err(error) = keeper.round().await
            && logged != error.cause()
        {
            tracing::warn!(%error, "cannot follow the shares of partners; retrying");
            error.cause().clone_into(&mut logged);
        }
        tokio::select! {
            () = site.received.changed.notified() => {}
            () = next_look(&site.node, PERIOD) => {}
        }
    }
}

/// Purges deleted readings from the files, and builds the index.
async fn tend_store(site: &Site) -> ! {
    let copies = &site.received.copies;
    let mut next_erasure_purge = Instant::now();
    let mut next_expiry_purge = Instant::now() + ERASURE_PURGE_PAUSE;
    let mut next_index = Instant::now() + INDEX_PAUSE;
    loop {
        next_look(&site.node, PURGE_POLL).await;
        let purges = [
            (Deletion::Erasure, &mut next_erasure_purge, ERASURE_PURGE_PAUSE),
            (Deletion::Expiry, &mut next_expiry_purge, EXPIRY_PURGE_PAUSE),
        ];
        for (reason, next, pause) in purges {
            if Instant::now() < *next {
                continue;
            }
            match copies.purge(reason).await {
                Ok(false) => continue,
                Ok(true) => tracing::info!("deleted shared readings are purged from the files"),
                Err(error) => tracing::warn!(%error, "deleted shared readings remain in the files"),
            }
            *next = Instant::now() + pause;
        }
        if Instant::now() >= next_index {
            if let Err(error) = copies.index().await {
                tracing::warn!(%error, "cannot index shared streams; queries read the chunks");
            }
            next_index = Instant::now() + INDEX_PAUSE;
        }
    }
}

impl Keeper<'_> {
    async fn round(&mut self) -> Result<(), Error> {
        let received = &self.site.received;
        while self.tasks.try_join_next().is_some() {}
        let erased = std::mem::take(&mut received.progress.lock().erased);
        // The next save of the alarms repeats a failed one.
        if let Err(error) = alarms::forget_shared(self.site, &erased).await {
            tracing::warn!(%error, "the stored alarms can still have erased readings of a partner");
        }

        // Before the ledger is read: a Grant that a new one replaces is refused too.
        let refusals = received.progress.lock().refused.clone();
        let commit = self.site.node_client().status().await?.finality.committed;
        let offers = offers::find(self.site, &mut self.names).await?;
        received.offers.lock().clone_from(&offers);
        let admitted = offers.iter().filter(|offer| offer.admission == Admission::Admitted);
        let admitted = Vec::from_iter(admitted);
        let catalog = self.update_catalog(&admitted, &refusals, commit).await?;
        self.previous_commit = Some(commit);
        received.compared.get_or_init(|| ());

        let kept = BTreeSet::from_iter(catalog.copies.iter().map(|copy| copy.number));
        self.copies.retain(|number, _| kept.contains(number));
        self.gateways.retain(|owner, _| admitted.iter().any(|offer| offer.owner == *owner));
        {
            let mut progress = received.progress.lock();
            progress.streams.retain(|number, _| kept.contains(number));
            progress.omissions.retain(|(number, _), _| kept.contains(number));
            progress.refused.retain(|number, _| !refusals.contains_key(number));
        }
        if !self.is_clean {
            received.copies.remove_unlisted().await.map_err(Error::failed)?;
            self.is_clean = true;
        }

        let due = self.due_listings(&kept);
        let mut counts = BTreeMap::<&str, usize>::new();
        for (offer, record) in admitted.iter().zip(&catalog.copies) {
            let Some(device) = record.device().map(Arc::new) else { continue };
            if due.contains(&record.number) {
                self.list_streams(offer, &device).await?;
            }
            let count = counts.entry(&offer.owner).or_default();
            self.start_fetches(offer, &device, count);
        }
        Ok(())
    }

    /// Stores the copies for `offers`, and makes exactly those visible.
    async fn update_catalog(
        &mut self,
        offers: &[&Offer],
        refusals: &BTreeMap<u32, BodyId>,
        commit: u64,
    ) -> Result<Catalog, Error> {
        let received = &self.site.received;
        let before = received.catalog.get();
        let is_offered =
            |id: &BodyId| offers.iter().any(|it| it.grants.iter().any(|(grant, _)| grant == id));
        let refused = refusals.iter().filter(|(_, grant)| is_offered(grant));
        let comparison = Comparison {
            refused: refused.map(|(number, _)| *number).collect(),
            previous_commit: self.previous_commit.unwrap_or(commit),
            now: machine_time().as_millis(),
        };
        let mut catalog = before.follow(offers, &comparison);
        let devices = catalog.devices();
        // First, so that an ended share is hidden even if the disk is full.
        received.copies.set_devices(devices.clone());
        if catalog == *before {
            return Ok(catalog);
        }
        self.is_clean = false;

        for (offer, record) in offers.iter().zip(&mut catalog.copies) {
            let replaced = before.copy_of(offer).filter(|earlier| earlier.number != record.number);
            if let Some(replaced) = replaced.and_then(CopyRecord::device) {
                // After a failure of the store, followers get some readings again.
                record
                    .add_followed(received.copies.next_chunks(&replaced).await.unwrap_or_default());
            }
        }

        // Before the catalog, which names each device whose values the stored alarms can have.
        let mut ended = before.devices();
        ended.retain(|earlier| !devices.contains(earlier));
        alarms::forget_shared(self.site, &alarms::all_readings_of(&ended)).await?;

        let dir = received.folder.shared();
        fs::create_dir_all(&dir).map_err(|error| cannot_use(&dir, &error))?;
        received.catalog.update(|stored| {
            stored.clone_from(&catalog);
            Ok(())
        })?;
        Ok(catalog)
    }

    /// The new copies, and those whose streams were listed longest ago.
    fn due_listings(&self, numbers: &BTreeSet<u32>) -> BTreeSet<u32> {
        let listed = |number| self.copies.get(number).and_then(|copy| copy.listed);
        let mut all = Vec::from_iter(numbers.iter().map(|number| (listed(number), *number)));
        all.sort();
        let new = all.iter().filter(|(listed, _)| listed.is_none()).count();
        all.into_iter().take(new.max(LISTINGS_PER_ROUND)).map(|(_, number)| number).collect()
    }

    /// The ledger has the name of each private stream, with its batches.
    async fn list_streams(&mut self, offer: &Offer, device: &SharedDevice) -> Result<(), Error> {
        let copy = self.copies.entry(device.copy).or_default();
        // The node can have pruned a silent stream, which erasures must still reach.
        copy.streams.extend(self.site.received.copies.stored_streams(device.copy));
        copy.listed = Some(Instant::now());
        let scope = NameScope::of_owner(offer.owner.clone());
        let pattern: StreamPattern = format!("{}/*", offer.name).parse().map_err(Error::failed)?;
        let mut after = None;
        loop {
            let node = self.site.node_client();
            let page = node.streams_in(&scope, Some(&pattern), after.as_deref()).await?;
            for stream in &page.streams {
                let Ok(name) = StreamName::parse(&stream.name) else { continue };
                let is_public = stream.last.as_ref().is_some_and(|it| !is_sealed(&it.decoded));
                if is_public && offer.grant_for(name.as_str()).is_some() {
                    self.site.received.copies.add_public_stream(device, name.clone());
                }
                copy.streams.insert(name);
            }
            if !page.more || copy.streams.len() > STREAMS_MAX {
                return Ok(());
            }
            after = Some(page.next);
        }
    }

    /// Starts each missing fetch, and replaces those whose share has changed. `count` has the
    /// streams of the partner so far.
    fn start_fetches(&mut self, offer: &Offer, device: &Arc<SharedDevice>, count: &mut usize) {
        let site = self.site;
        let open = || Arc::new(OwnerGateway::new(site, offer.readers.clone()));
        let gateway = self.gateways.entry(offer.owner.clone()).or_insert_with(open);
        if gateway.peer != offer.readers {
            *gateway = open();
        }
        let copy = self.copies.entry(device.copy).or_default();
        for stream in &copy.streams {
            let Some((grant, since)) = offer.grant_for(stream.as_str()) else { continue };
            *count += 1;
            let is_current = |running: &RunningFetch| {
                running.device == *device
                    && running.grant == grant
                    && Arc::ptr_eq(&running.gateway, gateway)
            };
            match copy.fetches.get(stream) {
                Some(running) if is_current(running) => continue,
                None if *count > STREAMS_MAX => {
                    let problem = format!(
                        "{} shares more than {STREAMS_MAX} streams, and the others are not shown",
                        offer.partner
                    );
                    site.received.report(device.copy, stream, CopyState::Failed, Some(problem));
                    continue;
                }
                _ => drop(copy.fetches.remove(stream)),
            }
            let fetch = Fetch {
                received: site.received.clone(),
                gateway: gateway.clone(),
                device: device.clone(),
                stream: stream.clone(),
                grant,
                since,
                demand: offer.sensor_signature.as_deref().map(demand_of),
            };
            let task = self.tasks.spawn(fetch.run());
            let running =
                RunningFetch { device: device.clone(), grant, gateway: gateway.clone(), task };
            copy.fetches.insert(stream.clone(), running);
        }
    }
}
