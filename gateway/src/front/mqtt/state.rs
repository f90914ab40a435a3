//! Client session state: subscriptions, and their lifetime without a connection.
//!
//! The Session Present flag of CONNACK determines what clients do with messages in flight: with 1
//! they retransmit them, with 0 they drop them (MQTT-3.2.2-5). Therefore a session is stored
//! durably before the first CONNACK, and survives a restart of the gateway.

use std::collections::BTreeSet;

use rmqtt_codec::types::QoS;
use tokio::task::spawn_blocking;
use weft_core::time::Time;
use weft_registry::DeviceName;

use super::{
    Connections, client_name,
    packets::{FilterResult, Subscription},
    topics,
};
use crate::{
    queue::{MqttSession, StoreError},
    upload::Refusal,
};

/// Maximum filters per session. ESPHome has one for each switch and light of a device.
const FILTERS_MAX: usize = 64;

/// Maximum length of a filter for commands, in bytes.
const COMMAND_FILTER_BYTES_MAX: usize = 256;

/// Maximum age of the stored time of the last use, in milliseconds.
const USED_PERIOD_MS: u64 = 24 * 3_600_000;

/// Session of a connected client.
pub(super) struct ClientState<'a> {
    connections: &'a Connections,
    device: DeviceName,
    client: [u8; 32],
    session: MqttSession,
    resumed: Option<Time>,
}

impl<'a> ClientState<'a> {
    /// Resumes the session of a client, or creates one with the lifetime `expiry_s`. Also returns
    /// whether there was an earlier session.
    pub(super) async fn open(
        connections: &'a Connections,
        device: DeviceName,
        client: &str,
        is_clean: bool,
        expiry_s: u32,
    ) -> Result<(Self, bool), Refusal> {
        let client = client_name(&device, client);
        let now = connections.clock.now();
        let current = connections.current.clone();
        let key = (device.clone(), client);
        let found = blocking(move || current.store()?.session(&key.0, &key.1)).await?;
        let resumed = found
            .clone()
            .filter(|session| !is_clean && !has_expired(session, connections.started, now));
        let is_present = resumed.is_some();
        let session = match resumed {
            Some(session) => MqttSession { expiry_s, used: now, ..session },
            None => MqttSession {
                expiry_s,
                used: now,
                filters: Vec::new(),
                acknowledged: BTreeSet::new(),
            },
        };
        let state =
            Self { connections, device, client, session, resumed: is_present.then_some(now) };
        let is_kept = match &found {
            None => expiry_s == 0,
            Some(found) => {
                let age_ms = now.as_millis().saturating_sub(found.used.as_millis());
                let is_same = found.expiry_s == expiry_s && found.filters == state.session.filters;
                is_same && age_ms < USED_PERIOD_MS
            }
        };
        if !is_kept {
            state.keep().await?;
        }
        Ok((state, is_present))
    }

    /// Returns the key of the client.
    pub(super) const fn client(&self) -> [u8; 32] {
        self.client
    }

    /// Returns the start of the connection, if it resumed an earlier session.
    pub(super) const fn resumed(&self) -> Option<Time> {
        self.resumed
    }

    pub(super) fn filters(&self) -> &[String] {
        &self.session.filters
    }

    /// Whether a command at `topic` has QoS 1.
    pub(super) fn acknowledges(&self, topic: &str) -> bool {
        self.session.acknowledged.iter().any(|filter| topics::matches(filter, topic))
    }

    /// Whether a filter of the session matches `topic`.
    pub(super) fn matches(&self, topic: &str) -> bool {
        self.session.filters.iter().any(|filter| topics::matches(filter, topic))
    }

    /// Adds filters, and returns whether each was granted.
    pub(super) async fn subscribe(
        &mut self,
        subscriptions: Vec<Subscription>,
    ) -> Result<Vec<FilterResult>, Refusal> {
        let before = self.session.clone();
        let granted = subscriptions.into_iter().map(|one| self.add(one)).collect();
        if self.session.expiry_s > 0 && self.session != before {
            self.keep().await?;
        }
        Ok(granted)
    }

    fn add(&mut self, Subscription { filter, options, .. }: Subscription) -> FilterResult {
        let is_known = self.session.filters.contains(&filter);
        let has_room = is_known || self.session.filters.len() < FILTERS_MAX;
        let is_for_commands = filter.len() <= COMMAND_FILTER_BYTES_MAX
            && topics::is_for_commands(&self.device, &filter);
        let is_granted =
            (is_for_commands || topics::may_subscribe(&self.device, &filter)) && has_room;
        let mut result = FilterResult::new(&filter, is_granted);
        self.session.acknowledged.remove(&filter);
        if is_granted && is_for_commands && options.qos != QoS::AtMostOnce {
            self.session.acknowledged.insert(filter.clone());
            result = FilterResult::GrantedAtLeastOnce;
        }
        if is_granted && !is_known {
            self.session.filters.push(filter);
        }
        result
    }

    /// Removes filters.
    pub(super) async fn unsubscribe(&mut self, filters: &[String]) -> Result<(), Refusal> {
        let before = self.session.filters.len();
        self.session.filters.retain(|filter| !filters.contains(filter));
        self.session.acknowledged.retain(|filter| !filters.contains(filter));
        if self.session.expiry_s > 0 && self.session.filters.len() != before {
            self.keep().await?;
        }
        Ok(())
    }

    /// Ends the connection. `expiry_s` is the new lifetime of the session, if DISCONNECT contained
    /// one. Returns the lifetime that applies, in seconds.
    pub(super) async fn close(&mut self, expiry_s: Option<u32>) -> u32 {
        let before = self.session.expiry_s;
        // MQTT-3.1.2-23: a session without a lifetime cannot get one at its end.
        self.session.expiry_s = expiry_s.filter(|_| before > 0).unwrap_or(before);
        self.session.used = self.connections.clock.now();
        // The lifetime starts now, so the time must be stored.
        if self.session.expiry_s != before || !matches!(before, 0 | u32::MAX) {
            // The error is logged. After a restart, the lifetime counts from the start of the
            // gateway.
            let _ = self.keep().await;
        }
        self.session.expiry_s
    }

    /// Stores the session, or removes it if it has no lifetime beyond its connection.
    async fn keep(&self) -> Result<(), Refusal> {
        let current = self.connections.current.clone();
        let device = self.device.clone();
        let client = self.client;
        let session = Some(self.session.clone()).filter(|session| session.expiry_s > 0);
        let connected = self.connections.clients(&device);
        blocking(move || {
            current.store()?.set_session(&device, &client, session.as_ref(), &connected)
        })
        .await
    }
}

/// Whether the lifetime of a session is over. The client may have been connected until the previous
/// gateway process stopped, so the lifetime counts from `started` at the earliest.
fn has_expired(session: &MqttSession, started: Time, now: Time) -> bool {
    let since = session.used.max(started).as_millis();
    let lasts_ms = u64::from(session.expiry_s) * 1_000;
    session.expiry_s != u32::MAX && now.as_millis().saturating_sub(since) > lasts_ms
}

/// Runs an operation of the session store.
pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, StoreError> + Send + 'static,
) -> Result<T, Refusal> {
    let done = spawn_blocking(work).await.map_err(|_| Refusal::Storage)?;
    done.map_err(|error| {
        tracing::error!(%error, "cannot store an MQTT session");
        Refusal::Storage
    })
}
