//! Network files of a history: the genesis and the handovers, which proofs need besides the tables.

use weft_api::{NodeClient, network::EpochInfo};
use weft_core::{
    codec::{Decode, Encode as _},
    epoch::Handover,
    genesis::Genesis,
};

use crate::{
    failure::Failure,
    output::Output,
    source::{Content, Record, Source, ask_node},
    store::HistoryStore,
};

const GENESIS: &str = "network/genesis";
const HANDOVERS: &str = "network/handovers";

/// Writer of the files.
pub(super) struct NetworkFiles {
    store: HistoryStore,
    node: NodeClient,
    /// Newest epoch whose handover is stored.
    epoch: u32,
    output: Output,
}

impl NetworkFiles {
    pub(super) async fn create(
        store: &HistoryStore,
        source: &Source,
        output: Output,
    ) -> Result<Self, Failure> {
        store.create(GENESIS, source.genesis.to_bytes().into()).await?;
        let epoch = stored_epochs(store).await?.pop().unwrap_or(0);
        Ok(Self { store: store.clone(), node: source.node.clone(), epoch, output })
    }

    /// Stores the handovers up to the epochs of the certificates in `records`, ascending.
    pub(super) async fn add_handovers(&mut self, records: &[Record]) -> Result<(), Failure> {
        let epochs = records.iter().filter_map(|record| match &record.content {
            Content::Transaction(found) => Some(found.whole.commit.as_ref()?.2.certificate.epoch()),
            Content::Empty | Content::Chunk(_) | Content::Cut(_) => None,
        });
        let needed = epochs.max().unwrap_or(0);
        while self.epoch < needed {
            let Some(next) = self.describe(self.epoch).await?.next else { break };
            if let Some(handover) = self.describe(next).await?.handover() {
                self.store
                    .create(&format!("{HANDOVERS}/{next}"), handover.to_bytes().into())
                    .await?;
            }
            self.epoch = next;
        }
        Ok(())
    }

    async fn describe(&self, epoch: u32) -> Result<EpochInfo, Failure> {
        Ok(ask_node(self.output, || self.node.network_config(epoch)).await?)
    }
}

/// Returns the genesis, and the handovers up to `epoch`, ascending.
pub(crate) async fn read(
    store: &HistoryStore,
    epoch: u32,
) -> Result<(Genesis, Vec<Handover>), Failure> {
    let mut handovers = Vec::new();
    for number in stored_epochs(store).await?.into_iter().filter(|number| *number <= epoch) {
        handovers.push(read_file(store, &format!("{HANDOVERS}/{number}")).await?);
    }
    Ok((read_file(store, GENESIS).await?, handovers))
}

async fn stored_epochs(store: &HistoryStore) -> Result<Vec<u32>, Failure> {
    let names = store.list(HANDOVERS).await?;
    let mut epochs = Vec::from_iter(names.iter().filter_map(|name| name.parse().ok()));
    epochs.sort_unstable();
    Ok(epochs)
}

async fn read_file<T: Decode>(store: &HistoryStore, name: &str) -> Result<T, Failure> {
    let bytes = store.read(name).await?.ok_or_else(|| store.damaged(name, "not found"))?;
    T::from_bytes(&bytes).map_err(|error| store.damaged(name, error))
}
