//! Values that the nodes of a world share: messages, verified transactions and checkpoints.
//!
//! Real nodes each have their own copy. Here a message is encoded once for all its receivers, and
//! their machines and stores point to the same bytes. Each node still runs all checks and is
//! charged their modelled cost; only a signature that is known to be valid is not computed again.
//!
//! Invariant: a value is shared only among equal bytes, so sharing changes no result. The table has
//! a bounded size, and a value that has left it is only computed again.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash as _, Hasher as _},
    sync::Arc,
};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use weft_core::{
    admit::Verified,
    checkpoint::VerifiedCheckpoint,
    codec::{Decode as _, DecodeError, Encode as _},
    digest::{Domain, Hasher, KeyId, TxId},
    ingest::Checked,
    keys::{PublicKey, Signature, SignatureError, Verify},
    machine::Input,
    message::Message,
    tx::Transaction,
};

/// Bytes of the values in each of the two generations of the table.
const GENERATION_BYTES: usize = 64 << 20;

/// Number of first bytes that select the place of a value in the table.
const PREFIX_BYTES: usize = 256;

/// A message after its encoding.
#[derive(Debug)]
pub(crate) struct Encoded {
    /// Length of the encoding.
    pub(crate) length: usize,
    /// Digest of the encoding.
    pub(crate) digest: [u8; 32],
    /// The message that a receiver decodes.
    pub(crate) decoded: Result<Message, DecodeError>,
}

impl Encoded {
    fn new(message: &Message) -> Arc<Self> {
        let bytes = message.to_bytes();
        let digest = Hasher::new(Domain::Content).chain(&bytes).finish();
        // An equal message points to the bytes of the sender.
        let share = |decoded| if decoded == *message { message.clone() } else { decoded };
        let decoded = Message::from_bytes(&bytes).map(share);
        Arc::new(Self { length: bytes.len(), digest, decoded })
    }

    fn is_of(&self, message: &Message) -> bool {
        self.decoded.as_ref().is_ok_and(|decoded| decoded == message)
    }
}

/// The results that are known for the bytes of a transaction or checkpoint.
#[derive(Debug, Default)]
struct Entry {
    bytes: Bytes,
    encoded: Option<Arc<Encoded>>,
    valid: Vec<ValidSignature>,
    transaction: Option<Arc<Verified>>,
    checkpoint: Option<Arc<VerifiedCheckpoint>>,
}

#[derive(Debug, Default)]
struct Table {
    /// Entries by a hash of their first bytes. An entry replaces another with the same hash.
    young: BTreeMap<u64, Entry>,
    old: BTreeMap<u64, Entry>,
    young_bytes: usize,
    /// The last message of any other kind, which often goes to several peers in a row.
    last: Option<Arc<Encoded>>,
}

impl Table {
    fn entry(&mut self, bytes: &Bytes) -> &mut Entry {
        if self.young_bytes > GENERATION_BYTES {
            self.old = std::mem::take(&mut self.young);
            self.young_bytes = 0;
        }
        let mut hasher = DefaultHasher::new();
        (bytes.len(), bytes.get(..PREFIX_BYTES).unwrap_or(bytes)).hash(&mut hasher);
        let place = hasher.finish();
        let entry = self.young.entry(place).or_insert_with(|| {
            self.young_bytes += bytes.len() + size_of::<Entry>();
            self.old.remove(&place).unwrap_or_default()
        });
        if !std::ptr::eq::<[u8]>(&*entry.bytes, &**bytes) && entry.bytes != *bytes {
            *entry = Entry { bytes: bytes.clone(), ..Entry::default() };
        }
        entry
    }
}

/// A handle to the shared values of one world.
#[derive(Clone, Debug, Default)]
pub(crate) struct SharedValues(Arc<Mutex<Table>>);

impl SharedValues {
    fn table(&self) -> MutexGuard<'_, Table> {
        self.0.lock()
    }

    /// Encodes a message for a receiver.
    pub(crate) fn encode(&self, message: &Message) -> Arc<Encoded> {
        let mut table = self.table();
        let known = match message {
            Message::Transaction(bytes) | Message::Checkpoint(bytes) => {
                &mut table.entry(bytes).encoded
            }
            _ => &mut table.last,
        };
        known.take_if(|known| !known.is_of(message));
        Arc::clone(known.get_or_insert_with(|| Encoded::new(message)))
    }

    /// The id of an encoded transaction.
    pub(crate) fn transaction_id(&self, bytes: &Bytes) -> Result<TxId, DecodeError> {
        let known = self.table().entry(bytes).transaction.as_ref().map(|tx| tx.id());
        known.map_or_else(|| Transaction::from_shared(bytes).map(|tx| tx.id()), Ok)
    }

    /// Runs the checks of the transaction or checkpoint in `bytes`. If they pass, the result is the
    /// value that other nodes have too.
    pub(crate) fn check(
        &self,
        bytes: &Bytes,
        verifier: &dyn Verify,
        checks: impl FnOnce(&dyn Verify) -> Checked,
    ) -> Checked {
        let mut table = self.table();
        let entry = table.entry(bytes);
        let verifier = Remembering { valid: Mutex::new(&mut entry.valid), verifier };
        let mut checked = checks(&verifier);
        match &mut checked {
            Checked::Ready { input: Some(Input::Admitted { tx, .. }), .. } => {
                *tx = Arc::clone(entry.transaction.get_or_insert_with(|| Arc::clone(tx)));
            }
            Checked::Ready { input: Some(Input::Checkpoint { checkpoint: new, .. }), .. } => {
                *new = Arc::clone(entry.checkpoint.get_or_insert_with(|| Arc::clone(new)));
            }
            _ => {}
        }
        checked
    }
}

#[derive(Debug)]
struct ValidSignature {
    key: KeyId,
    message: Vec<u8>,
    signature: Signature,
}

/// A verifier that computes each valid signature once.
struct Remembering<'a> {
    valid: Mutex<&'a mut Vec<ValidSignature>>,
    verifier: &'a dyn Verify,
}

impl Verify for Remembering<'_> {
    fn verify(
        &self,
        key: &PublicKey,
        message: &[u8],
        signature: &Signature,
    ) -> Result<(), SignatureError> {
        let mut valid = self.valid.lock();
        let is_same = |known: &ValidSignature| {
            known.key == key.id() && known.message == message && known.signature == *signature
        };
        if !valid.iter().any(is_same) {
            self.verifier.verify(key, message, signature)?;
            let signature = signature.clone();
            valid.push(ValidSignature { key: key.id(), message: message.to_vec(), signature });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use weft_core::{keys::Sign as _, params::IDS_MAX};

    use super::*;
    use crate::world::toy::{ToyKey, ToyVerifier};

    #[derive(Default)]
    struct Counting(AtomicU64);

    impl Verify for Counting {
        fn verify(
            &self,
            key: &PublicKey,
            message: &[u8],
            signature: &Signature,
        ) -> Result<(), SignatureError> {
            self.0.fetch_add(1, Ordering::Relaxed);
            ToyVerifier.verify(key, message, signature)
        }
    }

    #[test]
    fn only_the_same_key_message_and_signature_are_not_verified_again() {
        let [key, other] = [1, 2].map(|seed| ToyKey::from_seed(&[seed; 32]));
        let [good, forged] = [&key, &other].map(|key| key.sign(b"a").unwrap());
        let (shared, counting) = (SharedValues::default(), Counting::default());
        let is_valid = |key: &ToyKey, message: &[u8], signature| {
            let mut is_valid = false;
            shared.check(&Bytes::from_static(b"bytes"), &counting, |verifier| {
                is_valid = verifier.verify(key.public_key(), message, signature).is_ok();
                Checked::Ready { input: None, tag: None }
            });
            is_valid
        };
        assert!(is_valid(&key, b"a", &good) && is_valid(&key, b"a", &good));
        assert_eq!(counting.0.load(Ordering::Relaxed), 1);
        for _ in 0..2 {
            assert!(!is_valid(&other, b"a", &good));
            assert!(!is_valid(&key, b"b", &good));
            assert!(!is_valid(&key, b"a", &forged));
        }
    }

    #[test]
    fn equal_messages_share_their_encoding_and_others_do_not() {
        let shared = SharedValues::default();
        let bytes = |last: u8| Bytes::from([vec![7; PREFIX_BYTES], vec![last]].concat());
        let first = shared.encode(&Message::Transaction(bytes(1)));
        assert!(Arc::ptr_eq(&first, &shared.encode(&Message::Transaction(bytes(1)))));
        for other in [Message::Checkpoint(bytes(1)), Message::Transaction(bytes(2))] {
            let encoded = shared.encode(&other);
            assert!(encoded.is_of(&other) && encoded.digest != first.digest);
        }
        assert!(shared.encode(&Message::Have(vec![TxId::ZERO; IDS_MAX + 1])).decoded.is_err());
    }

    #[test]
    fn the_table_releases_old_values() {
        let shared = SharedValues::default();
        let bytes = |byte: u8| Bytes::from(vec![byte; 1 << 20]);
        let first = Arc::downgrade(&shared.encode(&Message::Transaction(bytes(0))));
        assert!(first.upgrade().is_some());
        for byte in 1..=130 {
            shared.table().entry(&bytes(byte));
        }
        assert!(first.upgrade().is_none());
    }
}
