//! Batch submission: several sealed bodies share a request and a disk sync of the node.
//!
//! Invariant: each body has the previous one as a parent, so the ledger keeps their order.

use std::time::Instant;

use tokio::task::spawn_blocking;
use weft_core::{codec::Encode as _, tx::SealedBody};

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
        mut bodies: Vec<SealedBody>,
    ) -> Result<SubmittedBodies, ClientError> {
        bodies.truncate(BODIES_MAX);
        let mut bytes = 0;
        bodies.retain(|sealed| {
            bytes += sealed.to_bytes().len();
            bytes <= BYTES_MAX
        });
        let answer = match self.attach {
            Attach::AtNode => self.node.submit_bodies(&bodies).await?,
            Attach::Here => {
                let (point, bodies) = (self.attach_point().await?, bodies.clone());
                let chain = spawn_blocking(move || attach_chain(bodies, point)).await;
                let chain = chain.expect("the search for work has no way to fail");
                self.node.submit_transactions(chain).await?
            }
        };
        for (submitted, sealed) in answer.submitted.iter().zip(&bodies) {
            self.sent.insert(submitted.body, sealed);
        }
        Ok(answer)
    }
}

/// Attaches each body to its predecessor and returns the encoded transactions. Slow proof of work
/// ends the chain early, so that its tips are still recent when the node receives it.
fn attach_chain(bodies: Vec<SealedBody>, point: AttachPoint) -> Vec<u8> {
    let (start, mut previous, mut bytes) = (Instant::now(), None, Vec::new());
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
