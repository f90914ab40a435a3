//! Access at a site: the decisions that a gateway leaves to the site, and the facts for them.

use std::{collections::BTreeMap, sync::Arc};

use axum::{extract::Request, http::header::AUTHORIZATION};
use weft_core::{address::Address, time::Time};
use weft_registry::DeviceName;
use weft_routes::{
    Audience,
    audiences::{DEVICE_TRAFFIC, GRANTED_COMMANDS, READINGS},
};
pub use weft_sealed::access::TokenGroup;
use weft_sealed::access::{Denial, PrivateStore, Query, QueryToken, SignedRequest};

use crate::{
    agreements::ReportedStreams, device::DeviceDirectory, private::ChunkStore, queue::CurrentStore,
};

/// The kinds of MQTT session, as routes of a site's table.
pub(crate) const MQTT_DEVICE: &str = "MQTT up/…";
pub(crate) const MQTT_READER: &str = "MQTT weft/…";
pub(crate) const MQTT_SENDER: &str = "MQTT command/…";

/// The decisions of a site.
pub trait AccessRules: Send + Sync {
    /// Whether a route of MQTT or CoAP is open. The gateway still checks the token.
    fn is_open(&self, route: &str) -> bool;

    /// Returns the login that has signed a request for private readings, which is empty for any
    /// other signer; `None` refuses the request. An open session asks repeatedly.
    fn admit(&self, request: &ReaderRequest<'_>) -> Option<String>;

    /// Learns that a query token of this group was used.
    fn note_use(&self, group: &TokenGroup);
}

/// An authentic request at the endpoint for readers.
pub struct ReaderRequest<'a> {
    /// The signature of the request.
    pub signature: &'a [u8],
    /// The device, if the request asks for a query token.
    pub token_for: Option<Address>,
}

/// The rules of the host. The default is those of a plain gateway, which refuse nothing.
#[derive(Clone, Default)]
pub(crate) struct HostRules(pub(super) Option<Arc<dyn AccessRules>>);

/// Extension of a request for `/query` that has the token of a device.
#[derive(Clone, Copy)]
pub(crate) struct WriterQuery;

/// Extension of a request that a site admits without a credential. Its metrics name no device.
#[derive(Clone, Copy)]
pub struct AnonymousRequest;

/// The state behind a site's list of credentials.
#[derive(Clone)]
pub struct AccessHandle {
    current: Arc<CurrentStore>,
    chunks: Arc<ChunkStore>,
    reported: Arc<ReportedStreams>,
    devices: Arc<DeviceDirectory>,
}

/// The routes of MQTT and CoAP about which a gateway asks [`AccessRules::is_open`].
pub fn device_routes() -> Vec<(String, &'static Audience)> {
    let mut routes = vec![
        (MQTT_DEVICE.to_owned(), &DEVICE_TRAFFIC),
        (MQTT_READER.to_owned(), &READINGS),
        (MQTT_SENDER.to_owned(), &GRANTED_COMMANDS),
    ];
    for root in crate::front::coap::ROOTS {
        routes.push((coap_route(root), &DEVICE_TRAFFIC));
    }
    routes
}

pub(crate) fn coap_route(root: &str) -> String {
    format!("CoAP /{root}/…")
}

impl HostRules {
    pub(crate) fn is_open(&self, route: &str) -> bool {
        self.0.as_ref().is_none_or(|rules| rules.is_open(route))
    }

    pub(crate) fn admit(&self, signed: &SignedRequest) -> Result<String, Denial> {
        let Some(rules) = &self.0 else { return Ok(String::new()) };
        let request = &signed.request;
        let token_for = matches!(request.query, Query::Token(_)).then_some(request.device);
        let request = ReaderRequest { signature: signed.signature.as_bytes(), token_for };
        rules.admit(&request).ok_or(Denial::BadSignature)
    }

    pub(crate) fn note_use(&self, group: &TokenGroup) {
        if let Some(rules) = &self.0 {
            rules.note_use(group);
        }
    }
}

/// Whether a request has a query token, or is the query of a device. Only the gateway checks these.
pub fn has_gateway_token(request: &Request) -> bool {
    presented_token(request).as_deref().and_then(QueryToken::parse).is_some()
        || is_device_query(request)
}

/// Whether a request is for `/query`, and has a device token that the gateway has accepted.
pub fn is_device_query(request: &Request) -> bool {
    request.extensions().get::<WriterQuery>().is_some()
}

/// The token of a request, in each form that the clients of InfluxDB use.
pub fn presented_token(request: &Request) -> Option<String> {
    let header = request.headers().get(AUTHORIZATION).and_then(|value| value.to_str().ok());
    weft_influxql::token(header, request.uri().query().unwrap_or_default())
}

impl AccessHandle {
    pub(crate) fn new(
        queue: &super::QueueHandle,
        reported: &Arc<ReportedStreams>,
        devices: &Arc<DeviceDirectory>,
    ) -> Self {
        let reported = reported.clone();
        let devices = devices.clone();
        Self { current: queue.current.clone(), chunks: queue.chunks.clone(), reported, devices }
    }

    /// Applies the device files that the site has written itself to the next message. Blocks.
    pub fn reload_devices(&self) {
        self.devices.reload_all();
    }

    /// The time of the last message of a device. Blocks.
    pub fn last_message(&self, device: &DeviceName) -> Option<Time> {
        let last = self.current.store().ok()?.usage(device).last;
        (last != Time::ZERO).then_some(last)
    }

    /// The number of refused logins of each device that has sent nothing since the first. Blocks.
    pub fn refused_logins(&self) -> BTreeMap<DeviceName, u32> {
        self.devices.refused_logins(|device| self.last_message(device))
    }

    /// Whether an agreement gets readings of the device.
    pub fn has_agreement(&self, device: &DeviceName) -> bool {
        !self.reported.agreements_of(device).is_empty()
    }

    /// The groups of query tokens that `account` has.
    pub async fn query_tokens(&self, account: Address) -> Result<Vec<TokenGroup>, String> {
        let Some(store) = self.store().await? else { return Ok(Vec::new()) };
        store.token_groups(account).await.map_err(|error| error.to_string())
    }

    /// Ends the query tokens of a group.
    pub async fn end_query_tokens(&self, group: &TokenGroup) -> Result<(), String> {
        let Some(store) = self.store().await? else { return Ok(()) };
        store.end_tokens(group).await.map_err(|error| error.to_string())
    }

    /// `None` before the first private reading.
    async fn store(&self) -> Result<Option<&PrivateStore>, String> {
        if !self.chunks.exists() {
            return Ok(None);
        }
        self.chunks.open().await.map(Some).map_err(|error| error.to_string())
    }
}
