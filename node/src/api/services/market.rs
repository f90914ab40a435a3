//! Market services of a node: the index of offers, and a faucet for tests.

use std::{fmt, sync::OnceLock};

use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use super::offer_index::OfferIndex;

/// Maximum number of requests that wait for the faucet. Further ones are refused.
const FAUCET_QUEUE_MAX: usize = 16;

/// State of the market's routes.
#[derive(Default)]
pub(crate) struct MarketServices {
    pub(crate) offers: Mutex<OfferIndex>,
    pub(crate) faucet: OnceLock<mpsc::Sender<FaucetRequest>>,
}

/// A visitor of the market page asks for test money.
#[derive(Debug)]
pub struct FaucetRequest {
    /// Address of the page's account.
    pub address: String,
    /// Takes the paid amount once it is final, or the cause of a refusal.
    pub done: oneshot::Sender<Result<u64, String>>,
}

impl MarketServices {
    /// `None` if the faucet is open already.
    pub(crate) fn open_faucet(&self) -> Option<mpsc::Receiver<FaucetRequest>> {
        let (sender, requests) = mpsc::channel(FAUCET_QUEUE_MAX);
        self.faucet.set(sender).ok().map(|()| requests)
    }
}

impl fmt::Debug for MarketServices {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MarketServices").finish_non_exhaustive()
    }
}
