//! Indexer threads: follow the commits of the store and maintain the indexes of times and series.
//!
//! New commits, a store without an index and a state sync take the same path: a thread continues
//! at the progress of its index. Consensus never waits for these threads, and the time index never
//! waits for the series index.
//!
//! Invariant: a query answers only from an index that contains every commit that the node had
//! before the query. The exception is the last two rounds, while a reading in those rounds needs
//! its confirmation time. After a failure, the queries of an index report the cause and the node
//! continues.

mod follower;
mod names;
mod scan;
mod series;
mod times;

use std::sync::Arc;

use tokio::sync::watch;
use weft_core::machine::Status;
use weft_storage::{Store, time_index::TimeIndex};

pub(crate) use self::{
    follower::{Coverage, Follower},
    names::NameIndex,
    scan::{confirmation_time, rules_at},
};
use self::{series::SeriesIndexer, times::TimeIndexer};
use crate::{node::StartError, supervise::Ended};

/// The indexes as queries use them.
#[derive(Clone)]
pub(crate) struct IndexHandle {
    pub(crate) index: Arc<TimeIndex>,
    pub(crate) names: Arc<NameIndex>,
    pub(crate) times: Follower,
    pub(crate) series: Follower,
}

impl IndexHandle {
    /// Starts the threads, which end after the machine has dropped the sender of `status`.
    pub(crate) fn start(
        index: Arc<TimeIndex>,
        store: Arc<dyn Store>,
        status: watch::Receiver<Arc<Status>>,
    ) -> Result<(Self, [Ended; 2]), StartError> {
        let names = Arc::<NameIndex>::default();
        let indexer = TimeIndexer::new(index.clone(), names.clone());
        let (times, times_ended) = Follower::start(indexer, store.clone(), status.clone())?;
        let (series, series_ended) =
            Follower::start(SeriesIndexer::new(index.clone()), store, status)?;
        Ok((Self { index, names, times, series }, [times_ended, series_ended]))
    }
}
