//! Network constants: the values that follow from the genesis, and so never change in a network.
//!
//! Another network can appear behind a URL, as after a new `weft dev`. So a client asks each time,
//! unless its owner is bound to one network.
//!
//! Left out on purpose: protocol, parameters, key schemes and committee, which change at an epoch.

use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use weft_core::{address::NetworkKind, digest::GenesisId, tx::NetworkId};

use super::NodeClient;
use crate::{ClientError, Tips};

/// The constants of a network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct NetworkConstants {
    /// Id of the genesis.
    pub genesis: GenesisId,
    /// Network id, which each body contains.
    pub network: NetworkId,
    /// Kind of the network, which determines the address prefix.
    pub kind: NetworkKind,
}

impl NetworkConstants {
    const fn of(tips: &Tips) -> Self {
        Self { genesis: tips.genesis, network: tips.network, kind: tips.kind }
    }
}

/// The constants in the newest answer to a client or to one of its clones.
#[derive(Clone, Debug, Default)]
pub(super) struct KeptConstants(Arc<Mutex<Option<NetworkConstants>>>);

impl KeptConstants {
    fn lock(&self) -> MutexGuard<'_, Option<NetworkConstants>> {
        self.0.lock()
    }
}

impl NodeClient {
    /// Lets this client and its clones keep the constants, for a program that cannot change its
    /// network. Each answer to [`Self::tips`] renews them.
    #[doc(hidden)]
    #[must_use]
    pub fn with_fixed_network(self) -> Self {
        Self { constants: Some(KeptConstants::default()), ..self }
    }

    /// Returns the constants of the node's network.
    #[doc(hidden)]
    pub async fn constants(&self) -> Result<NetworkConstants, ClientError> {
        let kept = self.constants.as_ref().and_then(|kept| *kept.lock());
        match kept {
            Some(constants) => Ok(constants),
            None => Ok(NetworkConstants::of(&self.tips().await?)),
        }
    }

    /// Returns the kind of the node's network.
    #[doc(hidden)]
    pub async fn kind(&self) -> Result<NetworkKind, ClientError> {
        Ok(self.constants().await?.kind)
    }

    pub(super) fn keep_constants(&self, tips: &Tips) {
        if let Some(kept) = &self.constants {
            *kept.lock() = Some(NetworkConstants::of(tips));
        }
    }
}
