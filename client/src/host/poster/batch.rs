//! Batch submission: several sealed bodies share a request and a disk sync of the node.
//!
//! Invariant: each body has the previous one as a parent, so the ledger keeps their order.

use std::time::Instant;

use tokio::task::spawn_blocking;
use weft_core::{codec::Encode as _, digest::TxId, tx::SealedBody};

use super::{
    Attach, Poster,
    parents::{TIPS_FRESH, below_root},
};
use crate::{
    AttachPoint,
    host::{ClientError, SubmittedBodies, attach_on_all_cores},
};

/// Maximum bodies per request, as in the node.
const BODIES_MAX: usize = 64;

/// Maximum size of the bodies of a request, in bytes: the node's 1 MiB less the attachments.
const BYTES_MAX: usize = 1_000_000;

impl Poster {
    /// Sends the first of `bodies` in one request, as many as fit, without a retry. The response
    /// lists the acknowledged bodies; sending the others again is safe. Nodes without batch
    /// submission answer with status 404 or 405.
    pub async fn send_batch(
        &self,
        bodies: Vec<SealedBody>,
    ) -> Result<SubmittedBodies, ClientError> {
        self.send_batch_after(None, bodies).await
    }

    /// Sends a batch whose first body has the acknowledged transaction `previous` as a parent.
    pub(super) async fn send_batch_after(
        &self,
        previous: Option<&(TxId, SealedBody)>,
        mut bodies: Vec<SealedBody>,
    ) -> Result<SubmittedBodies, ClientError> {
        // A node continues the chain at a body that it already has.
        let repeated = previous.filter(|_| self.attach == Attach::AtNode);
        bodies.splice(..0, repeated.map(|(_, sealed)| sealed.clone()));
        bodies.truncate(BODIES_MAX);
        let mut bytes = 0;
        bodies.retain(|sealed| {
            bytes += sealed.to_bytes().len();
            bytes <= BYTES_MAX
        });
        let mut answer = match self.attach {
            Attach::AtNode => self.node.submit_bodies(&bodies).await?,
            Attach::Here => {
                let point = self.attach_point().await?;
                let bodies = bodies.clone();
                let previous = previous.map(|(id, _)| *id);
                let chain = spawn_blocking(move || attach_chain(previous, bodies, point)).await;
                let chain = chain.expect("the search for work has no way to fail");
                self.node.submit_transactions(chain).await?
            }
        };
        for (submitted, sealed) in answer.submitted.iter().zip(&bodies) {
            self.sent.insert(submitted.body, sealed);
        }
        if repeated.is_some() && !answer.submitted.is_empty() {
            answer.submitted.remove(0);
        }
        Ok(answer)
    }
}

/// Attaches each body to its predecessor and returns the encoded transactions. Slow proof of work
/// ends the chain early, so that its tips are still recent when the node receives it.
fn attach_chain(
    mut previous: Option<TxId>,
    bodies: Vec<SealedBody>,
    point: AttachPoint,
) -> Vec<u8> {
    let start = Instant::now();
    let mut bytes = Vec::new();
    for sealed in bodies {
        let parents = below_root(previous, point.parents);
        let tx = attach_on_all_cores(sealed, AttachPoint { parents, ..point });
        previous = Some(tx.id());
        tx.encode(&mut bytes);
        if start.elapsed() > TIPS_FRESH {
            break;
        }
    }
    bytes
}
