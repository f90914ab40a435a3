//! Devices: accounts that create, sign and attach bodies.

use bytes::Bytes;
use weft_core::{
    address::Address,
    admit::Rules,
    codec::Encode as _,
    digest::TxId,
    keys::Sign as _,
    pow::Search,
    time::Time,
    tx::{
        Attachment, Body, CommitRef, ContentType, Data, NetworkId, Payload, Seal, SealedBody,
        StreamName, Transaction, choose_parents,
    },
    units::Sequence,
};

use crate::{
    kernel::random::Dice,
    world::{Party, World, signer::Key, toy::ToyKey},
};

/// An account with its key and next sequence number.
#[derive(Clone, Debug)]
pub struct Device {
    key: Key,
    address: Address,
    network: NetworkId,
    next: Sequence,
}

impl Device {
    /// The device with the simulated key derived from `seed`.
    pub fn new(seed: &[u8; 32], network: NetworkId) -> Self {
        Self::of(ToyKey::from_seed(seed), network)
    }

    /// The device with this key.
    pub fn of(key: impl Into<Key>, network: NetworkId) -> Self {
        let key = key.into();
        let address = Address::of(key.public_key().id());
        Self { key, address, network, next: Sequence::ZERO }
    }

    /// Address of the account.
    pub const fn address(&self) -> Address {
        self.address
    }

    /// Signs with `key` from now on.
    pub fn sign_with(&mut self, key: impl Into<Key>) {
        self.key = key.into();
    }

    /// The same key, naming another account as the issuer of its bodies.
    #[must_use]
    pub fn naming(&self, address: Address) -> Self {
        Self { address, ..self.clone() }
    }

    /// Returns the next sequence number and advances it.
    ///
    /// # Panics
    /// After 2^63 bodies.
    pub fn take_sequence(&mut self) -> Sequence {
        let taken = self.next;
        self.next = taken.checked_add(1).expect("nobody posts 2^63 bodies");
        taken
    }

    /// Network of the device.
    pub const fn network(&self) -> NetworkId {
        self.network
    }

    /// Key of the device.
    pub const fn key(&self) -> &Key {
        &self.key
    }

    /// Creates and signs the next body with the reading `content`. The first body registers the
    /// account.
    ///
    /// # Panics
    /// `content` is longer than a payload.
    pub fn body(&mut self, content: Vec<u8>, time: Time) -> SealedBody {
        let sequence = self.take_sequence();
        self.say(sequence, reading(content), time)
    }

    /// Creates and signs a body with this sequence number.
    ///
    /// # Panics
    /// Never: both simulated and ML-DSA keys sign every message.
    pub fn say(&self, sequence: Sequence, payload: Payload, time: Time) -> SealedBody {
        let key = self.key.public_key().id();
        let body = Body {
            network: self.network,
            issuer: self.address,
            signer: (key != self.address.first_key()).then_some(key),
            sequence,
            time,
            expires: Time::ZERO,
            beacon: CommitRef::NONE,
            payload,
        };
        let seal = Seal::new(&body, &self.key).expect("a complete key signs every message");
        SealedBody { body, seal }
    }
}

/// A payload with a sensor reading.
///
/// # Panics
/// `content` is longer than a payload.
pub fn reading(content: Vec<u8>) -> Payload {
    let stream = StreamName::parse("reading").expect("a short name without control characters");
    Payload::Data(Data { stream, content_type: ContentType::RAW, bytes: content.into() })
}

impl World {
    /// Tips and anchor of a running node, and the rules for attachments with that anchor.
    pub(crate) fn attach_point(&self, at: usize) -> Option<(Vec<TxId>, CommitRef, Rules)> {
        let Party::Node(node) = self.party(at) else { return None };
        let status = node.status()?;
        Some((status.tips.clone(), status.anchor, self.rules.under(&status.epoch.anchor_config)))
    }
}

/// Attaches `sealed` to two random `tips`, with the work that `rules` require.
pub fn attach(
    sealed: &SealedBody,
    tips: &[TxId],
    anchor: CommitRef,
    rules: &Rules,
    dice: &mut Dice,
) -> Transaction {
    let parents = choose_parents(tips, [dice.draw(), dice.draw()]);
    attach_to(sealed, parents, anchor, rules, dice.draw())
}

/// Attaches `sealed` to `parents`; the nonce search starts at `nonce`.
///
/// # Panics
/// No nonce is found, which does not happen at the difficulty of a simulation.
pub fn attach_to(
    sealed: &SealedBody,
    parents: [TxId; 2],
    anchor: CommitRef,
    rules: &Rules,
    nonce: u64,
) -> Transaction {
    let mut tx = sealed.clone().attach(Attachment::new(parents, anchor));
    let prefix = tx.attachment.work_prefix(&tx.body_id());
    let found = Search::new(&prefix, rules.work_bits(&tx), nonce).step(1 << 24);
    tx.attachment.nonce = found.expect("2^24 tries find a few zero bits");
    tx
}

/// The encoded transaction.
pub fn bytes_of(tx: &Transaction) -> Bytes {
    tx.to_bytes().into()
}
