//! Sensor of a feed: the bodies that a stream name selects in events and in queries by cursor.
//!
//! Invariant: a name means the same sensor as in a query by time. A node that cannot tell which one
//! that is answers with an error, and never with the readings of all issuers.

use std::time::Duration;

use weft_core::{address::Address, digest::BodyId, machine::Archive, time::Time};
use weft_storage::Store;

use crate::api::{
    context::Api,
    http::problem::ApiResult,
    services::resolution::{NameRequest, NamedDevice, ResolvedBy},
};

/// Longest wait for the index of names.
pub(in crate::api::routes) const NAMES_PATIENCE: Duration = Duration::from_secs(10);

/// The accounts whose readings count. The default admits each one.
#[derive(Clone, Default)]
pub(in crate::api::routes) struct FollowedSensor {
    pub(in crate::api::routes) issuer: Option<Address>,
    pub(in crate::api::routes) device: Option<NamedDevice>,
}

impl FollowedSensor {
    /// Whether a reading counts. One without a commit needs the present signer of a device.
    pub(in crate::api::routes) fn admits(
        &self,
        stream: &str,
        issuer: Address,
        committed: Option<Time>,
    ) -> bool {
        self.issuer.is_none_or(|selected| selected == issuer)
            && self.device.as_ref().is_none_or(|device| device.admits(stream, issuer, committed))
    }

    /// The ledger time of a stored body, if it can matter to [`Self::admits`].
    pub(in crate::api::routes) fn commit_time(
        &self,
        store: &dyn Store,
        body: &BodyId,
    ) -> Option<Time> {
        self.device.as_ref()?;
        let archive = Archive::new(store);
        let attachments = store.attachments(body);
        let first = attachments.iter().filter_map(|id| Some(archive.place(id)?.index)).min()?;
        Some(archive.record(first)?.time)
    }

    const fn is_selected(&self) -> bool {
        self.issuer.is_some() || self.device.is_some()
    }
}

impl Api {
    /// The sensor that a request selects now. A running feed passes its `earlier` one, which it
    /// keeps when a stranger makes the name ambiguous. Before the first final reading of an
    /// unpublished name, each issuer counts.
    pub(in crate::api::routes) async fn followed_sensor(
        &self,
        stream: Option<&str>,
        request: &NameRequest,
        earlier: FollowedSensor,
    ) -> ApiResult<FollowedSensor> {
        let stream = stream.map(str::to_owned);
        let request = request.clone();
        if request.names_device() {
            let device = self.read_indexed(move |store| {
                store.resolver().named_device(stream.as_deref(), &request)
            });
            return Ok(FollowedSensor { issuer: None, device: Some(device.await?) });
        }
        let stream = match stream {
            Some(stream) if request.is_default() => stream,
            _ => return Ok(FollowedSensor { issuer: request.issuer(), device: None }),
        };
        self.await_times(NAMES_PATIENCE).await?;
        let sensor = self.read_index_as_is(move |store| {
            let Some(meaning) = store.resolver().resolve(&stream, &request)? else {
                return Ok(earlier);
            };
            match (meaning.device, meaning.signers.first()) {
                (Some(device), _) => Ok(FollowedSensor { issuer: None, device: Some(device) }),
                (None, Some(only)) => {
                    Ok(FollowedSensor { issuer: Some(only.account), device: None })
                }
                (None, None) if meaning.by == ResolvedBy::Ambiguous && !earlier.is_selected() => {
                    Err(store.ambiguity(&stream)?)
                }
                (None, None) => Ok(earlier),
            }
        });
        sensor.await
    }
}
