//! Devices and Grants on the ledger: their names, state proofs and events, and grant tokens.

use std::{cmp::Reverse, collections::BTreeSet};

use futures_util::{Stream, stream};
use serde::Deserialize;
use weft_core::{
    address::Address,
    codec::{Decode, Encode as _},
    device::Device,
    digest::BodyId,
    keys::Sign,
    recovery::RecoveryPolicy,
    state_proof::StateProof,
    time::Time,
};

use super::{NodeClient, id_paging, paging};
use crate::{
    ClientError, Cursor, MarketPage, Page,
    devices::{DeviceEvent, GrantInfo, GrantToken, TokenRequest},
    lookups::DeviceHistoryPage,
    names::PublishedName,
    text::encoded::Encoded,
};
use weft_device::DraftError;

/// Grants per request.
const PAGE: u16 = 1_000;

#[derive(Deserialize)]
#[serde(bound = "T: Decode")]
struct ObjectAnswer<T> {
    bytes: Encoded<T>,
}

impl NodeClient {
    /// Returns the device at `address`. Fails with status 404 if the account is not claimed, and
    /// then with the code `retired` if it was.
    pub async fn device(&self, address: &str) -> Result<Device, ClientError> {
        Ok(self.json::<ObjectAnswer<Device>>(&["v1", "devices", address], &[]).await?.bytes.0)
    }

    /// Returns at most `limit` (1 to 1,000) devices of `owner` after the cursor `after`, which is
    /// the `next` of the previous page.
    pub async fn devices(
        &self,
        owner: &str,
        after: Option<&str>,
        limit: u16,
    ) -> Result<MarketPage<Device>, ClientError> {
        #[derive(Deserialize)]
        struct Answer {
            devices: Vec<ObjectAnswer<Device>>,
            next: String,
        }
        let query = [id_paging(after, limit), vec![("owner", owner.to_owned())]].concat();
        let Answer { devices, next } = self.json(&["v1", "devices"], &query).await?;
        Ok(MarketPage { items: devices.into_iter().map(|one| one.bytes.0).collect(), next })
    }

    /// Returns at most `limit` (1 to 1,000) changes of the device at `address`, in ledger order.
    /// Changes older than the node's retention period are missing.
    pub async fn device_history(
        &self,
        address: &str,
        after: Cursor,
        limit: u16,
    ) -> Result<Page<DeviceEvent>, ClientError> {
        let path = ["v1", "devices", address, "history"];
        let DeviceHistoryPage { changes, next } = self.json(&path, &paging(after, limit)).await?;
        Ok(Page { items: changes, next })
    }

    /// Follows the changes of all devices and Grants after `commit`. The stream ends with an error
    /// at a disconnect. Every node continues it from the commit before that of the last event.
    pub async fn device_events(
        &self,
        commit: u64,
    ) -> Result<impl Stream<Item = Result<DeviceEvent, ClientError>> + Send + use<>, ClientError>
    {
        let query = [("kinds", "devices".to_owned())];
        let source = self.event_source(&query, &format!("0.{commit}")).await?;
        Ok(stream::try_unfold(source, |mut source| async move {
            let event = source.next().await?;
            Ok(Some((source.node.parsed(event.data.as_bytes())?, source)))
        }))
    }

    /// Returns a Grant or request. Fails with status 404 if it does not exist or has ended.
    pub async fn grant(&self, id: BodyId) -> Result<GrantInfo, ClientError> {
        self.json(&["v1", "grants", &id.to_string()], &[]).await
    }

    /// Returns a page of the Grants by `giver` and the requests to it, like [`Self::devices`].
    pub async fn grants_by(
        &self,
        giver: &str,
        after: Option<&str>,
        limit: u16,
    ) -> Result<MarketPage<GrantInfo>, ClientError> {
        self.grants("giver", giver, after, limit).await
    }

    /// Returns a page of the Grants to `receiver` and its requests, like [`Self::devices`].
    pub async fn grants_to(
        &self,
        receiver: &str,
        after: Option<&str>,
        limit: u16,
    ) -> Result<MarketPage<GrantInfo>, ClientError> {
        self.grants("receiver", receiver, after, limit).await
    }

    /// Returns a state proof of the device at `address`, signed by the committee in force. Fails
    /// with the transient code `not_proven` until the current state is certified.
    pub async fn device_proof(&self, address: &str) -> Result<StateProof, ClientError> {
        self.state_proof("device", address, &[]).await
    }

    /// Returns a state proof of the account at `address`, like [`Self::device_proof`].
    pub async fn account_proof(&self, address: &str) -> Result<StateProof, ClientError> {
        self.state_proof("account", address, &[]).await
    }

    /// Returns a state proof of a Grant, its parent and their Devices, like [`Self::device_proof`].
    pub async fn grant_proof(&self, id: BodyId) -> Result<StateProof, ClientError> {
        self.state_proof("grant", &id.to_string(), &[]).await
    }

    /// Returns a proof like [`Self::grant_proof`] that also contains the device at `address`. An
    /// offline check of a Grant for all devices of an owner needs that proof.
    pub async fn grant_proof_with_device(
        &self,
        id: BodyId,
        address: &str,
    ) -> Result<StateProof, ClientError> {
        self.state_proof("grant", &id.to_string(), &[("device", address.to_owned())]).await
    }

    /// Returns the recovery policy of the account at `address`. Fails with status 404 without one.
    pub async fn recovery_policy(&self, address: &str) -> Result<RecoveryPolicy, ClientError> {
        let path = ["v1", "accounts", address, "recovery"];
        Ok(self.json::<ObjectAnswer<RecoveryPolicy>>(&path, &[]).await?.bytes.0)
    }

    /// Obtains a reader token for the readings of `device` that `grant` opens to `account`. `key`
    /// is the current key of the account. The token is valid at the current node only. Ask only a
    /// trusted node: a false one can pass the request on to another node and use the token.
    pub async fn grant_token(
        &self,
        account: Address,
        key: &dyn Sign,
        grant: BodyId,
        device: Address,
    ) -> Result<GrantToken, ClientError> {
        let network = self.network().await?;
        let at = (&network.node, Time::from_millis(network.last_commit.time));
        let request = TokenRequest::sign(at, (account, key), grant, device);
        let request = request.map_err(DraftError::from)?.to_bytes();
        self.submit(&["v1", "access", "tokens"], request).await
    }

    /// Returns the published names of the devices that `owner` has now, with their present signers.
    pub async fn names_by(&self, owner: &str) -> Result<Vec<PublishedName>, ClientError> {
        let mut names = self.names("giver", owner).await?;
        let mut seen = BTreeSet::new();
        names.retain(|one| seen.insert((one.device.address, one.name.clone())));
        Ok(names)
    }

    /// Returns the name that the current owner has published for the device at `address`.
    pub async fn name_of(&self, address: &str) -> Result<Option<PublishedName>, ClientError> {
        Ok(self.name_grants(address).await?.into_iter().next())
    }

    /// Returns each statement of the current owner about the device at `address`, the newest first.
    pub async fn name_grants(&self, address: &str) -> Result<Vec<PublishedName>, ClientError> {
        self.names("receiver", address).await
    }

    /// Returns the ledger time at which `signer` confirmed `name` for the device at `address`.
    /// `None` also if the device has another name or signer now, and before protocol 8.
    pub async fn signer_confirmed(
        &self,
        address: &str,
        name: &str,
        signer: &str,
    ) -> Result<Option<Time>, ClientError> {
        #[derive(Deserialize)]
        struct Answer {
            name: Option<String>,
            signer: Option<String>,
            signer_confirmed: Option<u64>,
        }
        let found: Answer = self.json(&["v1", "devices", address], &[]).await?;
        let is_same =
            found.name.as_deref() == Some(name) && found.signer.as_deref() == Some(signer);
        Ok(if is_same { found.signer_confirmed.map(Time::from_millis) } else { None })
    }

    pub(super) async fn state_proof(
        &self,
        kind: &str,
        id: &str,
        query: &[(&'static str, String)],
    ) -> Result<StateProof, ClientError> {
        let bytes =
            self.fetch(|node| node.get(&["v1", "proofs", "objects", kind, id], query)).await?;
        StateProof::from_bytes(&bytes).map_err(|error| self.invalid(format!("proof: {error}")))
    }

    async fn grants(
        &self,
        role: &'static str,
        account: &str,
        after: Option<&str>,
        limit: u16,
    ) -> Result<MarketPage<GrantInfo>, ClientError> {
        #[derive(Deserialize)]
        struct Answer {
            grants: Vec<GrantInfo>,
            next: String,
        }
        let query = [id_paging(after, limit), vec![(role, account.to_owned())]].concat();
        let Answer { grants, next } = self.json(&["v1", "grants"], &query).await?;
        Ok(MarketPage { items: grants, next })
    }

    async fn names(
        &self,
        role: &'static str,
        account: &str,
    ) -> Result<Vec<PublishedName>, ClientError> {
        let mut names = Vec::<PublishedName>::new();
        let mut after = None;
        loop {
            let MarketPage { items, next } =
                self.grants(role, account, after.as_deref(), PAGE).await?;
            let valid = items.iter().filter(|info| !info.void);
            names.extend(valid.filter_map(|info| PublishedName::of(info.decoded())));
            if next == after.as_deref().unwrap_or("0") {
                names.sort_by_key(|name| Reverse(name.order()));
                return Ok(names);
            }
            after = Some(next);
        }
    }
}
