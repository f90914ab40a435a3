//! Company: the trace store of one device under one owner, with its captures and its sources.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::time::timeout;
use weft_core::device::AccountRef;
use weft_registry::{DeviceName, Source};
use weft_trace::Trace;

use super::{
    Context, EpcisError, Scope, View, blocking, budget::Budget, capture::Captures,
    follower::Follower, indexer::Indexer, source_status::SourceStatus, store::TraceStore,
};

/// Maximum wait for a running capture, after which its events count as missing.
const CAPTURE_TIMEOUT: Duration = Duration::from_secs(5);

/// The reasons why a view can be incomplete.
pub(crate) struct Warnings {
    pub(crate) texts: Vec<String>,
    /// Whether events of a source or of a capture can still be missing.
    pub(crate) is_behind: bool,
}

/// An open company. Dropping the company ends its tasks.
pub(crate) struct Company {
    pub(crate) captures: Captures,
    context: Arc<Context>,
    pub(super) store: Arc<TraceStore>,
    followers: Mutex<BTreeMap<DeviceName, Arc<Follower>>>,
    pub(crate) budget: Budget,
}

impl Company {
    pub(super) fn start(context: Arc<Context>, store: TraceStore, device: AccountRef) -> Self {
        let store = Arc::new(store);
        let budget = Budget::new(context.budget.clone());
        let captures = Captures::start(Indexer::new(context.clone(), store.clone(), device));
        Self { captures, context, store, followers: Mutex::default(), budget }
    }

    /// Returns the address of the device.
    pub(crate) fn address(&self) -> String {
        self.store.address()
    }

    /// Runs `read` over the records of `scope`, on a thread that may block.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        scope: Scope,
        read: impl FnOnce(&View<'_>) -> T + Send + 'static,
    ) -> Result<T, EpcisError> {
        let store = self.store.clone();
        let permit = self.budget.worker().await;
        blocking(move || {
            let _permit = permit;
            Ok(read(&store.view(&scope)))
        })
        .await
    }

    /// Returns the status of each source. With `refresh`, first reads the newest chunks.
    pub(crate) async fn sources(&self, refresh: bool) -> Vec<(DeviceName, SourceStatus)> {
        let followers = self.followers.lock().clone();
        let statuses = followers.into_iter().map(|(name, follower)| async move {
            let mut status = if refresh { follower.refresh().await } else { follower.status() };
            if status.is_up_to_date() {
                status.contact = Some(self.context.now());
            }
            (name, status)
        });
        join_all(statuses).await
    }

    /// Returns the reasons why a later view of `scope` can be incomplete.
    pub(crate) async fn warnings(
        &self,
        scope: &Scope,
        refresh: bool,
    ) -> Result<Warnings, EpcisError> {
        let mut warnings = Vec::new();
        let mut is_behind = false;
        if *scope == Scope::All {
            let sources = self.sources(refresh).await;
            let store = self.store.clone();
            let now = self.context.now();
            for (name, status) in sources {
                warnings.extend(status.warning(&name, now));
                is_behind |= !status.is_up_to_date();
            }
            warnings.extend(blocking(move || store.warnings()).await?);
        }
        if !timeout(CAPTURE_TIMEOUT, self.captures.is_complete()).await.unwrap_or(false) {
            let text =
                "captured events are not final or not indexed yet; the result can be incomplete";
            warnings.push(text.to_owned());
            is_behind = true;
        }
        Ok(Warnings { texts: warnings, is_behind })
    }

    /// Returns a warning for each removed source that has an event in `trace`.
    pub(crate) fn removed_sources(&self, trace: &Trace) -> Vec<String> {
        let authors = trace.events.iter().map(|event| (&event.company.id, &event.company.name));
        let mut removed = BTreeMap::from_iter(authors);
        removed.remove(&self.address());
        for follower in self.followers.lock().values() {
            removed.remove(&self.store.company_id(follower.target.device));
        }
        let warning = |name| {
            format!("source {name}: no longer followed; later events and corrections are missing")
        };
        removed.into_values().map(warning).collect()
    }

    /// Follows exactly `sources`. The events of a removed source stay in the store.
    pub(super) fn follow(&self, sources: &BTreeMap<DeviceName, Source>) {
        let mut followers = self.followers.lock();
        followers.retain(|name, _| sources.contains_key(name));
        for (name, source) in sources {
            let target = source.target().expect("loaded settings are checked");
            if followers.get(name).is_none_or(|follower| follower.target != target) {
                let context = self.context.clone();
                let store = self.store.clone();
                let follower = Follower::start(context, store, name, target);
                followers.insert(name.clone(), Arc::new(follower));
            }
        }
    }
}
