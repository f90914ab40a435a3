//! `weft bench growth --devices`: the cost of a node as the number of claimed devices grows.
//!
//! One owner claims devices with keys of their own. At each size, the benchmark measures all claims
//! since the size before, and then readings of other accounts. The first size is the reference.

use std::path::Path;

use bytes::Bytes;
use rayon::prelude::*;
use serde_json::json;
use weft_cli::{failure::Failure, network::Network, output::Output};
use weft_core::{
    address::Address,
    codec::Encode as _,
    epoch::PROTOCOL_DEVICES,
    keys::{HostKey, Scheme, Sign as _},
    tx::{DeviceClaim, Payload, SealedBody},
    units::Sequence,
};
use weft_device::Builder;
use weft_keys::key_file::Seed;

use super::PORTION;
use crate::{
    attach::Attacher,
    node::Node,
    peer::GossipPeer,
    stats::{hundredths, tenths},
    testnet::Testnet,
    workload::Workload,
};

/// Number of devices of the reference. Smaller runs use a tenth of their devices.
const REFERENCE: usize = 10_000;

/// Measured readings at each size, as a multiple of the reference.
const READINGS_FACTOR: usize = 5;

/// A node of protocol 4, with the owner of its devices.
struct Fleet {
    network: Network,
    node: Node,
    peer: GossipPeer,
    owner: HostKey,
    attacher: Attacher,
    workload: Workload,
    devices: usize,
}

pub(super) async fn run(
    devices: usize,
    bytes: usize,
    dir: &Path,
    output: Output,
) -> Result<(), Failure> {
    let reference = REFERENCE.min(devices / 10);
    let mut fleet = Fleet::start(dir, bytes).await?;
    let mut first = None;
    for size in [reference, devices] {
        output.note(&format!("claiming up to {size} devices"));
        let before = fleet.node.usage()?;
        let claims = size - fleet.devices;
        fleet.claim_up_to(size).await?;
        let claim_us = fleet.node.usage()?.cpu_us(&before, claims);
        // The state root and the merges that the claims have caused distort the first readings.
        fleet.reading_us(reference).await?;
        let reading_us = fleet.reading_us(READINGS_FACTOR * reference).await?;
        let (first_claim_us, first_reading_us) = *first.get_or_insert((claim_us, reading_us));
        let ratios = [claim_us / first_claim_us, reading_us / first_reading_us];
        let [claim_ratio, ratio] = ratios.map(hundredths);
        let [claim_us, reading_us] = [claim_us, reading_us].map(tenths);
        let value = json!({
            "event": "device_growth", "devices": size, "reading_us": reading_us, "ratio": ratio,
            "claim_us": claim_us, "claim_ratio": claim_ratio,
        });
        output.show(&value, || {
            format!(
                "{size} devices: {reading_us} us per reading, {claim_us} us per claim; {ratio} and \
                 {claim_ratio} times the values at {reference} devices"
            )
        })?;
    }
    fleet.node.stop().await
}

impl Fleet {
    async fn start(dir: &Path, bytes: usize) -> Result<Self, Failure> {
        let setting = format!("machine.protocol_max={PROTOCOL_DEVICES}");
        // A claim needs 10 further bits. With the usual work, their search takes most of the run.
        let net = Testnet::start_with_work(dir, 1, 0, &[&setting], 0).await?;
        let network = net.upgrade_and_stop().await?;
        let node = Node::start(&network, 0, &dir.join("node0"), &["--set", &setting]).await?;
        node.wait_for_commit(0).await?;
        let peer = node.connect_peer(&network).await?;
        let mut workload = Workload::new(&network.genesis, bytes)?;
        workload.update_tips(&node.client().tips().await?);
        node.ingest(&workload.registrations()?, &peer).await?;
        let owner = Seed::load(&dir.join("faucet.key"))?.key()?;
        let attacher = Attacher::new(&network.genesis);
        Ok(Self { network, node, peer, owner, attacher, workload, devices: 0 })
    }

    async fn claim_up_to(&mut self, size: usize) -> Result<(), Failure> {
        while self.devices < size {
            // The first claim contains the key of the owner, which the node needs for the others.
            let count = if self.devices == 0 { 1 } else { PORTION.min(size - self.devices) };
            let sequences = (self.devices..self.devices + count).into_par_iter();
            let claims = sequences.map(|number| self.claim(Sequence(number as u64)));
            let claims = claims.collect::<Result<Vec<_>, _>>()?;
            let last = claims.last().and_then(|sealed| sealed.body.payload.device().copied());
            self.attacher.update_tips(&self.node.client().tips().await?);
            let attach = |sealed| Bytes::from(self.attacher.attach_body(sealed).to_bytes());
            let portion = Vec::from_iter(claims.into_iter().map(attach));
            self.node.ingest(&portion, &self.peer).await?;
            if let Some(device) = last {
                // Fails if the ledger refused the claim.
                self.node.client().device(&device.text(self.network.genesis.kind)).await?;
            }
            self.devices += count;
        }
        Ok(())
    }

    fn claim(&self, sequence: Sequence) -> Result<SealedBody, Failure> {
        let genesis = &self.network.genesis;
        let key = Seed::generate(Scheme::MlDsa44)?.key()?;
        let [owner, device] = [&self.owner, &key].map(|key| Address::of(key.public_key().id()));
        let claim = DeviceClaim::new(&genesis.id(), &owner, sequence, device, &key);
        let payload = Payload::DeviceClaim(Box::new(claim.map_err(Failure::failed)?));
        let draft = Builder::new(genesis.network(), owner).payload(sequence, payload);
        draft.and_then(|draft| draft.seal(&self.owner)).map_err(Failure::failed)
    }

    /// CPU time of the node per reading, in us.
    async fn reading_us(&mut self, count: usize) -> Result<f64, Failure> {
        let before = self.node.usage()?;
        for sent in (0..count).step_by(PORTION) {
            self.workload.update_tips(&self.node.client().tips().await?);
            let portion = self.workload.readings(PORTION.min(count - sent))?;
            self.node.ingest(&portion, &self.peer).await?;
        }
        Ok(self.node.usage()?.cpu_us(&before, count))
    }
}
