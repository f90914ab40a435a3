//! Stored sessions of MQTT readers: subscriptions, and the ledger cursor at which to continue.
//!
//! Invariants: a record contains no reading and no token. A login replaces only its own sessions.

use std::num::NonZeroU16;

use fjall::Readable as _;
use weft_api::LedgerCursor;
use weft_core::{
    codec::{Decode, DecodeError, Encode, Reader, encode_blob},
    time::Time,
};

use super::{
    Store, StoreError, WriteBatch,
    store::{key, little},
};

const PREFIX: u8 = b'e';

/// Kind of the record with [`ReaderProgress::live`]. Older programs refuse a longer session.
const LIVE_PREFIX: u8 = b'p';

/// Kind of the record with [`ReaderProgress::shared`].
const SHARED_PREFIX: u8 = b'k';

/// Maximum sessions of all logins.
const SESSIONS_MAX: usize = 256;

/// Maximum sessions of one login. A new one replaces the one that was unused for the longest time.
const LOGIN_SESSIONS_MAX: usize = 64;

/// Maximum length of a filter in a packet, in bytes.
const FILTER_BYTES_MAX: usize = 1 << 16;

/// Owner of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ReaderKey {
    /// Hash of the credential.
    pub(crate) login: [u8; 32],
    /// Hash of the client identifier.
    pub(crate) client: [u8; 32],
}

/// First message that a reader may lack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReaderProgress {
    pub(crate) cursor: LedgerCursor,
    /// Position in the private readings, if the session gets them.
    pub(crate) live: Option<u64>,
    /// Position in the shared readings, if the session gets them.
    pub(crate) shared: Option<u64>,
    /// Packet identifier of the first message with QoS 1.
    pub(crate) packet_id: NonZeroU16,
    /// Number of messages with QoS 1 from here on that were sent before.
    pub(crate) sent: u16,
}

/// Stored subscription.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SubscriptionRecord {
    pub(crate) filter: String,
    /// Whether the messages have QoS 1.
    pub(crate) is_acknowledged: bool,
    pub(crate) retain_as_published: bool,
    /// Subscription Identifier; 0 for none.
    pub(crate) id: u32,
}

/// Stored session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReaderRecord {
    /// Lifetime without a connection, in seconds.
    pub(crate) expiry_s: u32,
    /// Time of the last use.
    pub(crate) used: Time,
    pub(crate) progress: ReaderProgress,
    pub(crate) subscriptions: Vec<SubscriptionRecord>,
}

impl ReaderKey {
    fn login_prefix(&self) -> Vec<u8> {
        key(PREFIX, &self.login)
    }

    fn to_bytes(self) -> Vec<u8> {
        [&self.login_prefix()[..], &self.client].concat()
    }
}

impl Encode for ReaderRecord {
    fn encode(&self, out: &mut Vec<u8>) {
        let ReaderProgress { cursor, packet_id, sent, .. } = self.progress;
        out.extend(self.expiry_s.to_le_bytes());
        out.extend(self.used.as_millis().to_le_bytes());
        out.extend(cursor.commit.to_le_bytes());
        out.extend([cursor.number, cursor.row].map(u32::to_le_bytes).as_flattened());
        out.extend([packet_id.get(), sent].map(u16::to_le_bytes).as_flattened());
        for subscription in &self.subscriptions {
            encode_blob(subscription.filter.as_bytes(), out);
            out.extend(
                [subscription.is_acknowledged, subscription.retain_as_published].map(u8::from),
            );
            out.extend(subscription.id.to_le_bytes());
        }
    }
}

impl Decode for ReaderRecord {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let invalid = |field, rule| DecodeError::NotCanonical { field, rule };
        let expiry_s = reader.u32()?;
        let used = Time::from_millis(reader.u64()?);
        let cursor =
            LedgerCursor { commit: reader.u64()?, number: reader.u32()?, row: reader.u32()? };
        let packet_id = NonZeroU16::new(reader.u16()?).ok_or(invalid("packet id", "not 0"))?;
        let progress =
            ReaderProgress { cursor, live: None, shared: None, packet_id, sent: reader.u16()? };
        let mut subscriptions = Vec::new();
        while reader.remaining() > 0 {
            let filter = str::from_utf8(reader.blob("filter", FILTER_BYTES_MAX)?);
            subscriptions.push(SubscriptionRecord {
                filter: filter.map_err(|_| invalid("filter", "UTF-8"))?.to_owned(),
                is_acknowledged: reader.flag()?,
                retain_as_published: reader.flag()?,
                id: reader.u32()?,
            });
        }
        Ok(Self { expiry_s, used, progress, subscriptions })
    }
}

impl Store {
    /// Returns the session of a reader.
    pub(crate) fn reader_session(
        &self,
        key: ReaderKey,
    ) -> Result<Option<ReaderRecord>, StoreError> {
        let key = key.to_bytes();
        // Both records are from one write, even if an earlier connection stores its session now.
        let view = self.database.snapshot();
        let Some(value) = view.get(&self.records, &key)? else { return Ok(None) };
        let mut record = decoded(&value)?;
        let live = view.get(&self.records, position_key(LIVE_PREFIX, &key))?;
        record.progress.live = live.and_then(|value| little(&value));
        let shared = view.get(&self.records, position_key(SHARED_PREFIX, &key))?;
        record.progress.shared = shared.and_then(|value| little(&value));
        Ok(Some(record))
    }

    /// Stores a session durably, and returns whether there was room for it. A new session first
    /// removes those that have expired.
    pub(crate) fn set_reader_session(
        &self,
        key: ReaderKey,
        record: &ReaderRecord,
        has_expired: impl Fn(&ReaderRecord) -> bool,
    ) -> Result<bool, StoreError> {
        let mut writes = self.write_batch();
        let has_room = self.records.get(key.to_bytes())?.is_some()
            || self.make_room_for_reader(key, has_expired, &mut writes)?;
        if has_room {
            writes.insert(key.to_bytes(), record.to_bytes());
            let ReaderProgress { live, shared, .. } = record.progress;
            for (kind, position) in [(LIVE_PREFIX, live), (SHARED_PREFIX, shared)] {
                if let Some(position) = position {
                    writes.insert(position_key(kind, &key.to_bytes()), position.to_le_bytes());
                }
            }
            writes.commit(None)?;
        }
        Ok(has_room)
    }

    /// Removes the session of a reader durably.
    pub(crate) fn remove_reader_session(&self, key: ReaderKey) -> Result<(), StoreError> {
        let mut writes = self.write_batch();
        remove_session(&key.to_bytes(), &mut writes);
        writes.commit(None)
    }

    fn make_room_for_reader(
        &self,
        new: ReaderKey,
        has_expired: impl Fn(&ReaderRecord) -> bool,
        writes: &mut WriteBatch<'_>,
    ) -> Result<bool, StoreError> {
        let login = new.login_prefix();
        let mut own = Vec::new();
        let mut count = 0;
        for item in self.database.prefix([PREFIX]) {
            let (key, value) = item.into_inner()?;
            let record = decoded(&value)?;
            if has_expired(&record) {
                remove_session(&key, writes);
                continue;
            }
            count += 1;
            if key.starts_with(&login) {
                own.push((record.used, key));
            }
        }
        if count < SESSIONS_MAX && own.len() < LOGIN_SESSIONS_MAX {
            return Ok(true);
        }
        let Some((_, oldest)) = own.into_iter().min() else { return Ok(false) };
        remove_session(&oldest, writes);
        Ok(true)
    }
}

fn position_key(kind: u8, session: &[u8]) -> Vec<u8> {
    key(kind, session.get(1..).unwrap_or_default())
}

fn remove_session(session: &[u8], writes: &mut WriteBatch<'_>) {
    writes.remove(session);
    writes.remove(position_key(LIVE_PREFIX, session));
    writes.remove(position_key(SHARED_PREFIX, session));
}

fn decoded(value: &[u8]) -> Result<ReaderRecord, StoreError> {
    ReaderRecord::from_bytes(value).map_err(|error| StoreError::Record(error.to_string()))
}

#[cfg(test)]
mod tests {
    use data_encoding::HEXLOWER;

    use super::*;

    fn record(used: u64) -> ReaderRecord {
        let cursor = LedgerCursor { commit: 3, number: 4, row: 5 };
        let progress = ReaderProgress {
            cursor,
            live: None,
            shared: None,
            packet_id: NonZeroU16::MAX,
            sent: 6,
        };
        let filter = "#".to_owned();
        let subscription =
            SubscriptionRecord { filter, is_acknowledged: true, retain_as_published: false, id: 7 };
        let used = Time::from_millis(used);
        ReaderRecord { expiry_s: 1, used, progress, subscriptions: vec![subscription] }
    }

    #[test]
    fn the_stored_form_has_these_bytes() {
        let bytes = "01000000 0200000000000000 0300000000000000 04000000 05000000 ffff 0600 \
                     0100000023 01 00 07000000";
        let bytes = HEXLOWER.decode(bytes.replace(' ', "").as_bytes()).unwrap();
        assert_eq!((record(2).to_bytes(), decoded(&bytes).unwrap()), (bytes, record(2)));
    }

    #[test]
    fn a_session_that_is_being_stored_has_the_positions_of_one_write() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path()).unwrap();
        let key = ReaderKey { login: [1; 32], client: [2; 32] };
        std::thread::scope(|threads| {
            let writer = threads.spawn(|| {
                for position in 0..100 {
                    let mut record = record(position);
                    record.progress.live = Some(position);
                    assert!(store.set_reader_session(key, &record, |_| false).unwrap());
                }
            });
            while !writer.is_finished() {
                let Some(found) = store.reader_session(key).unwrap() else { continue };
                assert_eq!(found.progress.live, Some(found.used.as_millis()));
            }
        });
    }

    #[test]
    fn a_login_replaces_only_its_own_sessions_and_expired_ones() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path()).unwrap();
        let key = |login, client| ReaderKey { login: [login; 32], client: [client; 32] };
        let exists = |login, client| store.reader_session(key(login, client)).unwrap().is_some();
        let add = |login, client, oldest| {
            let has_expired = |it: &ReaderRecord| it.used.as_millis() < oldest;
            store.set_reader_session(key(login, client), &record(99), has_expired).unwrap()
        };
        let fill = |login| {
            let mut writes = store.write_batch();
            for client in 0..64 {
                writes.insert(key(login, client).to_bytes(), record(client.into()).to_bytes());
            }
            writes.commit(None).unwrap();
        };
        fill(0);
        assert!(add(0, 5, 0) && exists(0, 0), "a known session needs no room");
        assert!(add(0, 64, 0) && !exists(0, 0) && exists(0, 1));
        (1..4).for_each(fill);
        assert!(!add(4, 0, 0) && !exists(4, 0) && exists(1, 0));
        assert!(add(4, 0, 1) && exists(4, 0) && !exists(1, 0) && exists(1, 1));
    }
}
