//! Proofs of an agreement whose first steps the node lacks.

use bytes::Bytes;
use weft_core::{
    agreement::{PartialProof, Step},
    codec::{Decode as _, Encode as _},
    digest::BodyId,
    keys::HostVerifier,
    machine::{Batch, Table},
};
use weft_storage::{Config, FjallStore, Store as _};

use super::{Trade, proceed};
use crate::support::{World, governance::client};

/// Removes the steps below `pruned`, and stores those below `old` as an earlier program did.
fn age_store(world: &World, id: &BodyId, steps: &[Step], (pruned, old): (u64, u64)) {
    let mut batch = Batch::default();
    for (number, step) in (0..old).zip(steps) {
        let key = [id.as_bytes().as_slice(), &number.to_be_bytes()].concat();
        let place = [step.commit.0.to_be_bytes().as_slice(), &key].concat();
        batch.records.set(Table::CommitSteps, &place, (number >= pruned).then(Bytes::new));
        if number < pruned {
            batch.records.set(Table::Steps, &key, None);
        }
    }
    let dir = world.data_dir("a").join("store");
    let opened = FjallStore::open(&dir, Config { cache_bytes: 8 << 20 }).unwrap();
    opened.store.commit(&batch, true).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn slow_an_agreement_stays_provable_without_its_first_steps() {
    let trade = Trade::start().await;
    let id = trade.propose().await;
    for state in 0..4 {
        trade.report(id, proceed(None, &[state], Vec::new())).await;
    }
    let all = trade.operator.agreement_proof(&id).await.unwrap().steps;
    let Trade { world, node, .. } = trade;
    node.shutdown().await;
    let (committee, network) = (&world.genesis.committee, world.genesis.network());
    let verify = |proof: &PartialProof| {
        proof.verify(committee, network, &HostVerifier).map(|proven| proven.agreement.steps).ok()
    };
    for (pruned, old) in [(1, 1), (4, 5), (7, 7)] {
        age_store(&world, &id, &all, (pruned, old));
        let node = world.start("a", &[]).await;
        let client = client(&node);
        assert!(client.agreement_proof(&id).await.unwrap_err().has_code("pruned"));
        assert_eq!(client.next_stored_step(&id, 0).await.unwrap(), pruned);
        let (proof, missing) = client.partial_agreement_proof(&id).await.unwrap();
        assert_eq!((missing, proof.steps.as_slice()), (old, &all[usize::try_from(old).unwrap()..]));
        assert_eq!(verify(&proof), Some(7));
        let bytes = proof.to_bytes();
        for place in (0..48).chain((bytes.len() - 400..bytes.len()).step_by(7)) {
            let mut altered = bytes.clone();
            altered[place] ^= 1;
            assert_eq!(PartialProof::from_bytes(&altered).ok().and_then(|it| verify(&it)), None);
        }
        let complete = PartialProof::new(id, proof.state, [0; 32], all.clone());
        assert_eq!(verify(&complete), None, "all steps need the check with the module");
        node.shutdown().await;
    }
}
