//! Deduplication: finds the message that an earlier delivery stored.
//!
//! An MQTT client reuses a packet identifier after it received the acknowledgement. A PUBLISH
//! without DUP is therefore a new message. A PUBLISH with DUP is a repeat if the last message with
//! its identifier had the same topic and payload. The exception is a client that is known to have
//! received the acknowledgement of that message. Then the identifier was free, and the first
//! delivery of the new message was lost.
//!
//! Some libraries never set DUP. So a reading that states its time is also a repeat if it is the
//! first with its identifier in a resumed session, and equals the unconfirmed message before.
//!
//! The last 131,072 delivery keys are stored with the queue. A repeat of an older delivery is
//! stored twice, but never lost.

use std::{collections::HashMap, mem, sync::Arc};

use parking_lot::{Mutex, MutexGuard};
use weft_core::time::Time;

use super::{Store, StoreError, WriteBatch, deliveries::KnownDelivery};
use crate::upload::{Delivery, MessageId, PacketDelivery};

/// Maximum clients with pending records between two groups of messages.
const SEEN_MAX: usize = 1 << 16;

/// Acknowledgements that clients are known to have received, until the writer stores them.
#[derive(Debug, Default)]
pub(crate) struct ConfirmedAcks(Mutex<Noted>);

/// Last acknowledged message by client, and the time from which on it counts.
type Noted = HashMap<[u8; 32], (MessageId, Time)>;

impl ConfirmedAcks {
    /// Records that `client` has received the acknowledgements of all messages up to `id`. This
    /// holds for messages that arrive at `from` or later.
    pub(crate) fn record(&self, client: [u8; 32], id: MessageId, from: Time) {
        let mut seen = self.lock();
        if seen.len() < SEEN_MAX || seen.contains_key(&client) {
            seen.insert(client, (id, from));
        }
    }

    fn lock(&self) -> MutexGuard<'_, Noted> {
        self.0.lock()
    }
}

/// Delivery keys, stored and of the current group.
pub(super) struct Deduplicator {
    store: Arc<Store>,
    confirmed_acks: Arc<ConfirmedAcks>,
    /// Number of the next delivery.
    next: u64,
    group: HashMap<[u8; 32], KnownDelivery>,
}

impl Deduplicator {
    pub(super) fn open(
        store: Arc<Store>,
        confirmed_acks: Arc<ConfirmedAcks>,
    ) -> Result<Self, StoreError> {
        let next = store.next_delivery()?;
        Ok(Self { store, confirmed_acks, next, group: HashMap::new() })
    }

    /// Begins a group, after the previous one is stored durably.
    pub(super) fn begin(&mut self, writes: &mut WriteBatch<'_>) {
        self.group.clear();
        let seen = mem::take(&mut *self.confirmed_acks.lock());
        for (client, (id, from)) in seen {
            self.remember(
                client,
                KnownDelivery { id, at_ms: from.as_millis(), content: 0 },
                writes,
            );
        }
    }

    /// Returns the message that an earlier delivery with the same key stored.
    pub(super) fn find(
        &self,
        delivery: Delivery,
        now: Time,
    ) -> Result<Option<MessageId>, StoreError> {
        let known = match delivery {
            Delivery::Untracked => None,
            Delivery::Once(key) | Delivery::Keyed { key, .. } => self.known(&key)?,
            Delivery::Within(key, span) => self.known(&key)?.filter(|known| {
                u128::from(now.as_millis().saturating_sub(known.at_ms)) < span.as_millis()
            }),
            Delivery::Version(version) => {
                self.known(&version.point)?.filter(|last| version.is_repeat(last.content))
            }
            Delivery::Packet(packet) if packet.is_resent => return self.find_packet(&packet, now),
            Delivery::Packet(packet) => self.find_unmarked(&packet)?,
        };
        Ok(known.map(|known| known.id))
    }

    /// Whether an idempotency key was used before with another payload.
    pub(super) fn is_reused(&self, delivery: Delivery) -> Result<bool, StoreError> {
        let Delivery::Keyed { key, content } = delivery else { return Ok(false) };
        // Version 0.1 stored keys without a content hash.
        let known = self.known(&key)?.filter(|known| known.content != 0);
        Ok(known.is_some_and(|known| known.content != content))
    }

    fn find_packet(
        &self,
        packet: &PacketDelivery,
        now: Time,
    ) -> Result<Option<MessageId>, StoreError> {
        let last = match self.known(&packet.slot)? {
            Some(last) => Some(last).filter(|last| last.content == packet.content()),
            // Queues of version 0.1 have a key for each content instead of one per packet
            // identifier.
            None => self.known(&packet.key)?,
        };
        let seen = self.known(&packet.client)?.filter(|seen| seen.at_ms <= now.as_millis());
        let is_free = |last: &KnownDelivery| seen.is_some_and(|seen| last.id <= seen.id);
        Ok(last.filter(|last| !is_free(last)).map(|last| last.id))
    }

    /// Finds the message that a client repeats without DUP.
    fn find_unmarked(&self, packet: &PacketDelivery) -> Result<Option<KnownDelivery>, StoreError> {
        let Some(resumed) = packet.resumed else { return Ok(None) };
        let seen = self.known(&packet.client)?;
        Ok(self.known(&packet.slot)?.filter(|last| {
            last.content == packet.content()
                && last.at_ms < resumed.as_millis()
                && seen.is_none_or(|seen| seen.id < last.id)
        }))
    }

    /// Records that `delivery` repeated message `id`. The next packet without DUP on the same
    /// connection is then a new message.
    pub(super) fn add_repeat(
        &mut self,
        delivery: Delivery,
        id: MessageId,
        now: Time,
        writes: &mut WriteBatch<'_>,
    ) {
        if matches!(delivery, Delivery::Packet(PacketDelivery { resumed: Some(_), .. })) {
            self.add(delivery, id, now, writes);
        }
    }

    /// Records that `delivery` stored message `id`.
    pub(super) fn add(
        &mut self,
        delivery: Delivery,
        id: MessageId,
        now: Time,
        writes: &mut WriteBatch<'_>,
    ) {
        let (key, content) = match delivery {
            Delivery::Untracked => return,
            Delivery::Once(key) | Delivery::Within(key, _) => (key, 0),
            Delivery::Keyed { key, content } => (key, content),
            Delivery::Version(version) => {
                let last = self.known(&version.point).ok().flatten();
                (version.point, version.content_after(last.map(|last| last.content)))
            }
            Delivery::Packet(packet) => (packet.slot, packet.content()),
        };
        self.remember(key, KnownDelivery { id, at_ms: now.as_millis(), content }, writes);
    }

    fn remember(&mut self, key: [u8; 32], known: KnownDelivery, writes: &mut WriteBatch<'_>) {
        writes.add_delivery(self.next, &key, known);
        self.group.insert(key, known);
        self.next += 1;
    }

    fn known(&self, key: &[u8; 32]) -> Result<Option<KnownDelivery>, StoreError> {
        match self.group.get(key) {
            Some(known) => Ok(Some(*known)),
            None => self.store.known(key),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::upload::delivery_key;

    const NOW: Time = Time::from_millis(1_760_000_000_000);

    fn packet(id: u8, payload: u8, is_resent: bool) -> PacketDelivery {
        let key = delivery_key(&[b"content", &[id, payload]]);
        let slot = delivery_key(&[b"slot", &[id]]);
        PacketDelivery { client: delivery_key(&[b"client"]), slot, key, is_resent, resumed: None }
    }

    /// Runs the steps of the writer for each message, in a separate group.
    struct Queue {
        store: Arc<Store>,
        dedup: Deduplicator,
        stored: Vec<u8>,
    }

    impl Queue {
        fn open(dir: &std::path::Path) -> Self {
            let store = Arc::new(Store::open(dir).unwrap());
            let dedup = Deduplicator::open(store.clone(), Arc::default()).unwrap();
            Self { store, dedup, stored: Vec::new() }
        }

        /// Returns the message number, which is its index among the stored messages.
        fn take(&mut self, packet: PacketDelivery, payload: u8) -> MessageId {
            let mut writes = self.store.write_batch();
            self.dedup.begin(&mut writes);
            let delivery = Delivery::Packet(packet);
            let found = self.dedup.find(delivery, NOW).unwrap();
            let id = found.unwrap_or(MessageId(self.stored.len() as u64));
            if found.is_none() {
                self.stored.push(payload);
                self.dedup.add(delivery, id, NOW, &mut writes);
            }
            writes.commit(None).unwrap();
            id
        }
    }

    /// Result of one delivery attempt.
    #[derive(Clone, Copy, Debug, PartialEq)]
    enum Try {
        Lost,
        Unacknowledged,
        Acknowledged,
    }

    fn tries() -> impl Strategy<Value = Vec<Try>> {
        let failed = prop_oneof![Just(Try::Lost), Just(Try::Unacknowledged)];
        proptest::collection::vec(failed, 0..3)
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]

        /// Few identifiers and payloads, so that most messages look like an earlier one.
        #[test]
        fn each_message_is_stored_once_despite_lost_packets(
            messages in proptest::collection::vec((1_u8..3, 0_u8..2, tries()), 1..30),
        ) {
            let dir = tempfile::tempdir().unwrap();
            let mut queue = Queue::open(dir.path());
            for (id, payload, tries) in &messages {
                let mut is_resent = false;
                for one in tries.iter().chain([&Try::Acknowledged]) {
                    if *one != Try::Lost {
                        let number = queue.take(packet(*id, *payload, is_resent), *payload);
                        if *one == Try::Acknowledged {
                            let client = packet(*id, 0, false).client;
                            queue.dedup.confirmed_acks.record(client, number, NOW);
                        }
                    }
                    is_resent = true;
                }
            }
            let sent: Vec<u8> = messages.iter().map(|(_, payload, _)| *payload).collect();
            prop_assert_eq!(queue.stored, sent);
        }
    }

    #[test]
    fn a_confirmed_acknowledgement_counts_from_its_time_on() {
        let dir = tempfile::tempdir().unwrap();
        let mut queue = Queue::open(dir.path());
        let number = queue.take(packet(1, 5, false), 5);
        let later = Time::from_millis(NOW.as_millis() + 1);
        queue.dedup.confirmed_acks.record(packet(1, 5, true).client, number, later);
        assert_eq!(queue.take(packet(1, 5, true), 5), number);
        let delivery = Delivery::Packet(packet(1, 5, true));
        let mut writes = queue.store.write_batch();
        queue.dedup.begin(&mut writes);
        assert_eq!(queue.dedup.find(delivery, NOW).unwrap(), Some(number));
        assert_eq!(queue.dedup.find(delivery, later).unwrap(), None);
    }

    #[test]
    fn repeats_are_detected_after_a_restart_and_in_queues_of_version_0_1() {
        let dir = tempfile::tempdir().unwrap();
        let mut queue = Queue::open(dir.path());
        assert_eq!(queue.take(packet(1, 5, false), 5), MessageId(0));
        // Format of version 0.1: the key of the content, and a value of 24 bytes.
        let mut writes = queue.store.write_batch();
        let known = KnownDelivery { id: MessageId(40), at_ms: 1, content: 0 };
        writes.add_delivery(1, &packet(2, 6, false).key, known);
        writes.commit(None).unwrap();
        drop(queue);
        let mut queue = Queue::open(dir.path());
        assert_eq!(queue.take(packet(1, 5, true), 5), MessageId(0));
        assert_eq!(queue.take(packet(2, 6, true), 6), MessageId(40));
        assert!(queue.stored.is_empty(), "both were there");
        assert_eq!(queue.take(packet(1, 6, true), 6), MessageId(0), "another payload");
        assert_eq!(queue.stored, [6]);
    }
}
