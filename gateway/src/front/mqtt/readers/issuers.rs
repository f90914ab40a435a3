//! Issuers of topics: the sensor that each stream name means at this gateway.
//!
//! Any account can post to any stream name, and MQTT 3.1.1 cannot tell a reader the issuer. So a
//! topic has the readings of one sensor only, and the devices of this gateway take precedence.

use std::{sync::Arc, time::Duration};

use tokio::time::sleep;
use weft_api::{
    ClientError, FinalReading, NameScope, NodeClient, SignerCache, StreamSummary, TimePage,
    TimeQuery, codes,
};
use weft_core::{address::Address, time::Time};

use crate::device::DeviceDirectory;

/// Delay between requests to an unavailable node.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Stream and issuer of a final reading.
#[derive(Clone, Copy)]
pub(super) struct Origin<'a> {
    pub(super) stream: &'a str,
    pub(super) issuer: &'a str,
    /// Ledger time at which the reading became final.
    pub(super) committed_ms: u64,
}

/// The gateway as the caller of a node: its account and its devices.
pub(crate) struct OwnDevices {
    account: Address,
    devices: Arc<DeviceDirectory>,
}

impl OwnDevices {
    pub(crate) fn new(account: Address, devices: Arc<DeviceDirectory>) -> Self {
        Self { account, devices }
    }

    /// The address of the gateway's account.
    pub(super) async fn issuer(&self, node: &NodeClient) -> Result<String, ClientError> {
        Ok(self.account.text(node.kind().await?))
    }

    /// The claimed device of `stream`, if it has one, and then the account of the gateway.
    pub(super) async fn scope(
        &self,
        node: &NodeClient,
        stream: Option<&str>,
    ) -> Result<NameScope, ClientError> {
        let kind = node.kind().await?;
        let name = stream.and_then(|stream| stream.split_once('/')?.0.parse().ok());
        let device = name.and_then(|name| self.devices.address_of(&name));
        let accounts = device.into_iter().chain([self.account]);
        Ok(NameScope::of_callers(accounts.map(|account| account.text(kind)).collect()))
    }

    /// The retained reading of a listed stream. A list knows only the account of the gateway, so a
    /// device for which another account has signed needs a request of its own.
    pub(super) async fn last_reading(
        &self,
        node: &NodeClient,
        stream: StreamSummary,
    ) -> Result<Option<FinalReading>, ClientError> {
        let first = stream.name.split_once('/').map(|(first, _)| first);
        let is_own = first.is_some_and(|name| self.devices.is_registered(name));
        if !is_own || stream.issuer == self.account.text(node.kind().await?) {
            return Ok(stream.last);
        }
        let newest = TimeQuery { last: Some(1), ..TimeQuery::default() };
        Ok(self.page(node, &stream.name, &newest).await?.readings.pop())
    }

    /// Whether readers get a reading. Waits for an unavailable node.
    pub(super) async fn admits(
        &self,
        node: &NodeClient,
        cache: &mut SignerCache,
        origin: Origin<'_>,
    ) -> Result<bool, ClientError> {
        loop {
            match self.decide(node, cache, origin).await {
                Err(error) if error.is_transient() => sleep(RETRY_PAUSE).await,
                verdict => return verdict,
            }
        }
    }

    async fn decide(
        &self,
        node: &NodeClient,
        cache: &mut SignerCache,
        Origin { stream, issuer, committed_ms }: Origin<'_>,
    ) -> Result<bool, ClientError> {
        if issuer == self.account.text(node.kind().await?) {
            // The name may have meant another sensor until now.
            cache.remove(stream);
            return Ok(true);
        }
        if let Some(verdict) = cache.verdict(stream, issuer, committed_ms) {
            return Ok(verdict);
        }
        let empty_range = TimeQuery { until: Some(Time::ZERO), ..TimeQuery::default() };
        let page = self.page(node, stream, &empty_range).await?;
        let is_admitted = cache.update(stream, issuer, committed_ms, Some(&page));
        if !is_admitted {
            let message =
                "readers do not receive this issuer: the name means another sensor or none";
            tracing::warn!(stream, issuer, default = page.issuer, "{message}");
        }
        Ok(is_admitted)
    }

    async fn page(
        &self,
        node: &NodeClient,
        stream: &str,
        query: &TimeQuery,
    ) -> Result<TimePage, ClientError> {
        node.readings_in(&self.scope(node, Some(stream)).await?, stream, query).await
    }
}

/// Whether a reading is one of the device that `owner` has published under the first level of its
/// stream. Waits for an unavailable node.
pub(super) async fn is_of_owner(
    node: &NodeClient,
    cache: &mut SignerCache,
    owner: &str,
    Origin { stream, issuer, committed_ms }: Origin<'_>,
) -> Result<bool, ClientError> {
    let name = format!("{owner}/{stream}");
    if let Some(verdict) = cache.verdict(&name, issuer, committed_ms) {
        return Ok(verdict);
    }
    let scope = NameScope::of_owner(owner.to_owned());
    let empty_range = TimeQuery { until: Some(Time::ZERO), ..TimeQuery::default() };
    loop {
        return match node.readings_in(&scope, stream, &empty_range).await {
            Err(error) if error.is_transient() => {
                sleep(RETRY_PAUSE).await;
                continue;
            }
            // The owner has sold the device, or withdrawn its name.
            Err(error) if error.has_code(codes::PARAMETER) => Ok(false),
            Err(error) => Err(error),
            Ok(page) => Ok(cache.update(&name, issuer, committed_ms, Some(&page))),
        };
    }
}
