//! Stored MQTT sessions: the state that outlives a connection.
//!
//! Invariant: a stored session survives a crash, so that its client retransmits unacknowledged
//! messages instead of dropping them (MQTT-4.4.0-1).

use std::collections::BTreeSet;

use weft_core::{
    codec::{Decode, DecodeError, Encode, Reader, encode_blob},
    time::Time,
};
use weft_registry::DeviceName;

use super::{Store, StoreError, WriteBatch, store::key};

/// Maximum sessions per device. A new session replaces the one that was unused for the longest
/// time.
const SESSIONS_MAX: usize = 64;

/// Maximum length of a filter in a packet, in bytes.
const FILTER_BYTES_MAX: usize = 1 << 16;

/// State of a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MqttSession {
    /// Lifetime without a connection, in seconds; [`u32::MAX`]: unlimited.
    pub(crate) expiry_s: u32,
    /// Time of the last use.
    pub(crate) used: Time,
    pub(crate) filters: Vec<String>,
    /// The part of `filters` that has QoS 1.
    pub(crate) acknowledged: BTreeSet<String>,
}

impl Encode for MqttSession {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.expiry_s.to_le_bytes());
        out.extend_from_slice(&self.used.as_millis().to_le_bytes());
        // A filter with QoS 1 appears twice, so that earlier releases still read the record.
        for filter in self.filters.iter().chain(&self.acknowledged) {
            encode_blob(filter.as_bytes(), out);
        }
    }
}

impl Decode for MqttSession {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let expiry_s = reader.u32()?;
        let used = Time::from_millis(reader.u64()?);
        let mut filters = Vec::new();
        let mut acknowledged = BTreeSet::new();
        while reader.remaining() > 0 {
            let filter = String::from_utf8(reader.blob("filter", FILTER_BYTES_MAX)?.to_vec());
            let wrong = DecodeError::NotCanonical { field: "filter", rule: "UTF-8" };
            let filter = filter.map_err(|_| wrong)?;
            if filters.contains(&filter) {
                acknowledged.insert(filter);
            } else {
                filters.push(filter);
            }
        }
        Ok(Self { expiry_s, used, filters, acknowledged })
    }
}

impl Store {
    /// Returns the session of a client.
    pub(crate) fn session(
        &self,
        device: &DeviceName,
        client: &[u8; 32],
    ) -> Result<Option<MqttSession>, StoreError> {
        let found = self.records.get(session(device, client))?;
        found.map(|value| decoded(&value)).transpose()
    }

    /// Stores the session of a client durably, or removes it. If the device has too many sessions,
    /// those of the clients in `connected` are kept.
    pub(crate) fn set_session(
        &self,
        device: &DeviceName,
        client: &[u8; 32],
        state: Option<&MqttSession>,
        connected: &[[u8; 32]],
    ) -> Result<(), StoreError> {
        let own = session(device, client);
        let mut writes = self.write_batch();
        match state {
            None => writes.remove(own),
            Some(state) => {
                self.make_room(device, &own, connected, &mut writes)?;
                writes.insert(own, state.to_bytes());
            }
        }
        writes.commit(None)
    }

    fn make_room(
        &self,
        device: &DeviceName,
        own: &[u8],
        connected: &[[u8; 32]],
        writes: &mut WriteBatch<'_>,
    ) -> Result<(), StoreError> {
        let mut others = 0;
        let mut oldest = None;
        for item in self.database.prefix(sessions(device)) {
            let (key, value) = item.into_inner()?;
            if key == own {
                return Ok(());
            }
            others += 1;
            let used = decoded(&value)?.used;
            let is_connected = connected.iter().any(|client| key.ends_with(client));
            if !is_connected && oldest.as_ref().is_none_or(|(before, _)| used < *before) {
                oldest = Some((used, key));
            }
        }
        if others >= SESSIONS_MAX
            && let Some((_, key)) = oldest
        {
            writes.remove(key);
        }
        Ok(())
    }
}

fn decoded(value: &[u8]) -> Result<MqttSession, StoreError> {
    MqttSession::from_bytes(value).map_err(|error| StoreError::Record(error.to_string()))
}

/// Key prefix of a device. Device names never contain the separator.
fn sessions(device: &DeviceName) -> Vec<u8> {
    key(b's', &[device.as_str().as_bytes(), b"\0"].concat())
}

fn session(device: &DeviceName, client: &[u8; 32]) -> Vec<u8> {
    [&sessions(device)[..], client].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(used: u64) -> MqttSession {
        let filters = vec!["dn/a/#".to_owned(), "dn/a/ü".to_owned()];
        MqttSession {
            expiry_s: 60,
            used: Time::from_millis(used),
            filters,
            acknowledged: ["dn/a/#".to_owned()].into(),
        }
    }

    #[test]
    fn sessions_are_kept_until_they_end_or_are_the_oldest() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path()).unwrap();
        let (device, other): (DeviceName, DeviceName) =
            ("a".parse().unwrap(), "ab".parse().unwrap());
        let keep = |device, client, used| {
            store.set_session(device, &[client; 32], Some(&state(used)), &[[0; 32]]).unwrap();
        };
        keep(&other, 0, 0);
        (0..64).for_each(|client| keep(&device, client, client.into()));
        let found = |device, client| store.session(device, &[client; 32]).unwrap();
        assert_eq!(found(&device, 5), Some(state(5)));
        keep(&device, 5, 70);
        assert!((0..64).all(|client| found(&device, client).is_some()), "there is room for 64");
        keep(&device, 64, 71);
        assert_eq!(found(&device, 1), None, "the oldest but for the one that is connected");
        assert!(found(&device, 0).is_some() && found(&other, 0).is_some());
        store.set_session(&device, &[5; 32], None, &[]).unwrap();
        assert_eq!(found(&device, 5), None);
    }
}
