//! Memory budget of EPCIS requests: limits their number for each company, and for all together.
//!
//! Invariant: one company occupies at most half of the common places, and waiting requests get
//! them in turn. A client that does not read its response occupies only places of its company.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Requests of one company, from the first byte of a document to the last byte of a response.
const COMPANY_REQUESTS_MAX: usize = 4;

/// Documents that all companies together send or keep waiting, each as sent and unpacked.
const DOCUMENTS_MAX: usize = 16;

/// Captures, queries and traces that work on parsed records: of all companies, and of one.
const WORKERS_MAX: usize = 4;
const COMPANY_WORKERS_MAX: usize = WORKERS_MAX / 2;

/// The places that all companies share.
pub(super) struct CommonBudget {
    documents: Arc<Semaphore>,
    workers: Arc<Semaphore>,
}

/// The places of one company. Requests beyond them wait.
pub(crate) struct Budget {
    common: Arc<CommonBudget>,
    requests: Arc<Semaphore>,
    workers: Arc<Semaphore>,
}

/// Places in the budget, free again when dropped. Work that outlasts its request must own them.
pub(crate) struct Permit {
    places: Vec<OwnedSemaphorePermit>,
}

impl Permit {
    /// Frees the common place of a document, and keeps the place of its request for the response.
    pub(crate) fn for_response(mut self) -> Self {
        self.places.truncate(1);
        self
    }
}

impl CommonBudget {
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self { documents: semaphore(DOCUMENTS_MAX), workers: semaphore(WORKERS_MAX) })
    }
}

impl Budget {
    pub(super) fn new(common: Arc<CommonBudget>) -> Self {
        let requests = semaphore(COMPANY_REQUESTS_MAX);
        let workers = semaphore(COMPANY_WORKERS_MAX);
        Self { common, requests, workers }
    }

    /// Waits until a further response may stay in memory.
    pub(crate) async fn response(&self) -> Permit {
        acquire(&[&self.requests]).await
    }

    /// Waits until a further document may be received.
    pub(crate) async fn document(&self) -> Permit {
        acquire(&[&self.requests, &self.common.documents]).await
    }

    /// Waits until a further request may parse records.
    pub(crate) async fn worker(&self) -> Permit {
        acquire(&[&self.workers, &self.common.workers]).await
    }
}

fn semaphore(count: usize) -> Arc<Semaphore> {
    Arc::new(Semaphore::new(count))
}

async fn acquire(semaphores: &[&Arc<Semaphore>]) -> Permit {
    let mut places = Vec::new();
    for semaphore in semaphores {
        let place = Arc::clone(semaphore).acquire_owned().await;
        places.push(place.expect("the semaphore is never closed"));
    }
    Permit { places }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_busy_company_leaves_room_and_all_companies_have_one_limit() {
        let common = CommonBudget::new();
        let budgets = [(); 5].map(|()| Budget::new(common.clone()));
        let take_all = |take: fn(&Budget) -> Option<Permit>| {
            let held =
                budgets.each_ref().map(|one| Vec::from_iter((0..9).map_while(|_| take(one))));
            held.each_ref().map(Vec::len)
        };
        assert_eq!(take_all(|one| one.worker().now_or_never()), [2, 2, 0, 0, 0]);
        assert_eq!(take_all(|one| one.document().now_or_never()), [4, 4, 4, 4, 0]);
        assert_eq!(take_all(|one| one.response().now_or_never()), [4; 5]);
    }
}
