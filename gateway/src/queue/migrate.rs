//! Migration of queues from earlier formats.
//!
//! Format 1 has no format number. Keys with `o` repeat the messages of a body in flight, `r` and
//! `q` contain delivery keys, and `f` contains the whole receipt of a body for each of its
//! messages.
//!
//! Format 2 keeps messages in `w` until they are final. Delivery keys and receipts are slots that
//! are overwritten.
//!
//! Invariant: after each batch this module can continue the migration, so a crash loses nothing.
//! The format number is written last.
//!
//! Receipts of format 1 are not migrated, because they may occupy gigabytes. They remain readable
//! and expire at the usual age.

use fjall::Keyspace;
use weft_core::{
    codec::{Decode, DecodeError, Encode as _, Reader},
    units::Sequence,
};
use weft_durable::Database;

use super::{
    Entry, Outgoing, StoreError,
    deliveries::{DeliveryRecord, KnownDelivery},
    entry::{BODY_MESSAGES_MAX, CONTENT_BYTES_MAX, InFlightRecord},
    policies::POLICY,
    quotas::USAGE,
    store::{BUNDLES, FORMAT, NEXT_ID, OLD_RECEIPTS, counter, key, little, waiting},
};
use crate::upload::MessageId;

/// Format that this program writes.
const CURRENT: u64 = 2;

/// Maximum records per batch.
const BATCH: usize = 4_096;

/// Set once each device of a version up to 0.3.0 has its record of a policy.
pub(super) const HAS_POLICIES: &[u8] = b"mpolicies";

/// Takes each step that the queue still lacks.
pub(super) fn run(database: &Database, records: &Keyspace) -> Result<(), StoreError> {
    raise_format(database, records)?;
    mark_earlier_devices(database, records)
}

fn raise_format(database: &Database, records: &Keyspace) -> Result<(), StoreError> {
    match counter(records, FORMAT)? {
        CURRENT => return Ok(()),
        0 => {}
        found => return Err(StoreError::Format { found, known: CURRENT }),
    }
    let is_new = records.is_empty()?;
    bodies(database, records)?;
    deliveries(database, records)?;

    let mut batch = database.batch();
    let old_receipts = counter(records, NEXT_ID)?;
    batch.insert(records, OLD_RECEIPTS, old_receipts.to_le_bytes());
    if is_new {
        batch.insert(records, BUNDLES, 1_u64.to_le_bytes());
    }
    batch.insert(records, FORMAT, CURRENT.to_le_bytes());
    database.write(batch)?;
    Ok(database.sync()?)
}

/// Gives each device that has sent to a version up to 0.3.0 an open record (`policies`).
fn mark_earlier_devices(database: &Database, records: &Keyspace) -> Result<(), StoreError> {
    if counter(records, HAS_POLICIES)? > 0 {
        return Ok(());
    }
    let mut batch = database.batch();
    for item in database.prefix([USAGE]) {
        batch.insert(records, key(POLICY, item.key()?.get(1..).unwrap_or_default()), "");
    }
    batch.insert(records, HAS_POLICIES, 1_u64.to_le_bytes());
    // The sync of the first message covers this write.
    Ok(database.write(batch)?)
}

/// Body in flight in format 1.
struct OldOutgoing(Outgoing);

impl Decode for OldOutgoing {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let sequence = reader.u64()?;
        Ok(Self(Outgoing {
            sequence: (sequence != u64::MAX).then_some(Sequence(sequence)),
            sealed: reader.blob("body", CONTENT_BYTES_MAX)?.to_vec(),
            entries: reader.list("messages", BODY_MESSAGES_MAX)?,
        }))
    }
}

/// Moves the messages of bodies in flight to `w`, one batch per body.
fn bodies(database: &Database, records: &Keyspace) -> Result<(), StoreError> {
    for item in database.prefix(b"o") {
        let (old, value) = item.into_inner()?;
        let OldOutgoing(outgoing) = OldOutgoing::from_bytes(&value)
            .map_err(|error| StoreError::Record(error.to_string()))?;
        let mut batch = database.batch();
        for entry in &outgoing.entries {
            batch.insert(records, waiting(&entry.device, entry.id), Entry::to_bytes(entry));
        }
        if let Some(in_flight) = InFlightRecord::of(&outgoing) {
            let body = old.get(1..).unwrap_or_default();
            batch.insert(records, key(b'b', body), in_flight.to_bytes());
        }
        batch.remove(records, old);
        database.write(batch)?;
    }
    Ok(())
}

/// Moves delivery keys to their slots and removes the separate order.
fn deliveries(database: &Database, records: &Keyspace) -> Result<(), StoreError> {
    let mut batch = database.batch();
    for item in database.prefix(b"r").chain(database.prefix(b"q")) {
        let (old, value) = item.into_inner()?;
        if old.first() == Some(&b'r') {
            let record = old_record(&old, &value);
            let record =
                record.ok_or_else(|| StoreError::Record("an old delivery record".to_owned()))?;
            batch.insert(records, record.slot(), record.to_bytes());
        }
        batch.remove(records, old);
        if batch.len() >= BATCH {
            database.write(std::mem::replace(&mut batch, database.batch()))?;
        }
    }
    Ok(database.write(batch)?)
}

fn old_record(key: &[u8], value: &[u8]) -> Option<DeliveryRecord> {
    let name = key.get(1..)?.try_into().ok()?;
    let mut numbers = value.chunks(8).map(little);
    let id = numbers.next()??;
    let at_ms = numbers.next()??;
    let number = numbers.next()??;
    Some(DeliveryRecord::new(number, name, KnownDelivery { id: MessageId(id), at_ms, content: 0 }))
}
