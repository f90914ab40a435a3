//! Finality observer: records when each body becomes provable, and fetches and verifies proofs.
//!
//! A body is provable once the node reports a certificate for its commit or a later one. The proofs
//! of a sample are fetched at that moment, under load, which checks this definition.

use std::{
    collections::VecDeque,
    pin::pin,
    time::{Duration, Instant},
};

use futures_util::{StreamExt as _, stream::FuturesUnordered};
use parking_lot::Mutex;
use tokio::time::sleep;
use weft_api::{EventFilter, EventKinds, NodeClient, NodeEvent};
use weft_cli::failure::Failure;
use weft_core::{digest::TxId, epoch::Trust, genesis::Genesis, keys::HostVerifier, tx::Body};
use weft_testing::Wait;

/// One of this many bodies is in the sample.
const SAMPLE_PERIOD: usize = 32;

/// Time without a new provable body after which the gateway counts as drained.
const QUIET_TIME: Duration = Duration::from_secs(1);

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Body that took effect in a certified commit.
#[derive(Clone, Copy, Debug)]
pub(super) struct ProvableBody {
    pub(super) tx: TxId,
    /// Arrival of the event that reported the certificate.
    pub(super) certified: Instant,
    /// Time at which the proof was fetched and verified, for a body of the sample.
    pub(super) verified: Option<Instant>,
}

/// Observer of one node.
pub(super) struct Finality<'a> {
    node: NodeClient,
    genesis: &'a Genesis,
    bodies: Mutex<Vec<ProvableBody>>,
}

impl<'a> Finality<'a> {
    pub(super) const fn new(node: NodeClient, genesis: &'a Genesis) -> Self {
        Self { node, genesis, bodies: Mutex::new(Vec::new()) }
    }

    /// Follows the events of the node after `commit`. Returns only on an error.
    pub(super) async fn follow(&self, commit: u64) -> Failure {
        let kinds = EventKinds { attached: false, ..EventKinds::ALL };
        let filter = EventFilter { kinds, ..EventFilter::default() };
        let mut events = pin!(self.node.events_after_commit(filter, commit));
        let mut uncertified = VecDeque::new();
        let mut samples = FuturesUnordered::new();
        let mut last = None;
        loop {
            let event = tokio::select! {
                event = events.next() => event,
                Some(sampled) = samples.next() => match sampled {
                    Ok(()) => continue,
                    Err(failure) => return failure,
                },
            };
            match event {
                Some(Ok(NodeEvent::Committed(committed))) if committed.outcome.is_applied() => {
                    // The members of a bundle share their place.
                    let place = (committed.commit, committed.leaf);
                    if last.replace(place) != Some(place) {
                        uncertified.push_back((committed.commit, committed.id));
                    }
                }
                Some(Ok(NodeEvent::Certified(index))) => {
                    let mut bodies = self.bodies.lock();
                    let certified = Instant::now();
                    while let Some((_, tx)) = uncertified.pop_front_if(|(of, _)| *of <= index) {
                        // The first body is the registration of the gateway.
                        if bodies.len() % SAMPLE_PERIOD == 1 {
                            samples.push(self.sample(bodies.len(), tx));
                        }
                        bodies.push(ProvableBody { tx, certified, verified: None });
                    }
                }
                Some(Ok(_)) => {}
                Some(Err(error)) => return error.into(),
                None => return Failure::failed("the node's events ended"),
            }
        }
    }

    /// Waits until the first body is provable, which registers the account of the gateway.
    pub(super) async fn wait_for_registration(&self, patience: Duration) -> Result<(), Failure> {
        let cause = format!("the gateway did not register in {} s", patience.as_secs());
        let late = Failure::failed(cause).next("check its log, or raise --patience");
        let wait = Wait::new(patience, POLL_INTERVAL);
        wait.try_until_async(late, async || Ok(!self.bodies.lock().is_empty())).await
    }

    /// Waits until no body has become provable for [`QUIET_TIME`], or until `deadline`.
    pub(super) async fn wait_until_quiet(&self, deadline: Instant) {
        let start = Instant::now();
        loop {
            let last = self.bodies.lock().last().map_or(start, |body| body.certified.max(start));
            if last.elapsed() >= QUIET_TIME || Instant::now() > deadline {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the provable bodies in ledger order, without the first `skipped` ones.
    pub(super) fn bodies(&self, skipped: usize) -> Vec<ProvableBody> {
        self.bodies.lock().iter().skip(skipped).copied().collect()
    }

    /// Fetches the proof of `tx`, verifies it with the genesis, and returns the proven body.
    /// The id of a member gives the whole bundle.
    pub(super) async fn prove(&self, tx: TxId) -> Result<Body, Failure> {
        let invalid = |cause: String| Failure::failed(format!("invalid proof of {tx}: {cause}"));
        let trust = Trust::from(self.genesis);
        let mut proof = self.node.inclusion_proof(tx, 0).await?;
        let tx = tx.member(proof.member());
        if proof.member().is_some() {
            proof = self.node.inclusion_proof(tx, 0).await?;
        }
        let proven = proof.verify(&trust, &HostVerifier);
        let (proven, _) = proven.map_err(|error| invalid(error.to_string()))?;
        if proven.tx != tx {
            return Err(invalid(format!("the proof is of {}", proven.tx)));
        }
        Ok(proof.linked.proof.body)
    }

    async fn sample(&self, index: usize, tx: TxId) -> Result<(), Failure> {
        self.prove(tx).await?;
        if let Some(body) = self.bodies.lock().get_mut(index) {
            body.verified = Some(Instant::now());
        }
        Ok(())
    }
}
