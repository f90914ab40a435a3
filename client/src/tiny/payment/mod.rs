//! Payments: seals a transfer, and verifies a payment from a proof that is read in pieces.
//!
//! The [journal](super::journal) has the state of both sides. `Journal::seal_payment` binds a
//! [`PaymentOrder`] to one sequence, and `Journal::accept_payment` takes each [`Payment`] once.
//!
//! ```text
//! proof   handovers | attachment | body, seal | outcome | paths and records | certificate | beacon
//!         committee.rs             body.rs                commit.rs           certificate.rs
//! ```
//!
//! Invariant: [`PaymentVerifier::verify`] accepts a proof exactly if `InclusionProof::verify`
//! accepts it, and the proof shows an applied transfer to the account. Each byte is read once and
//! in order, so a source cannot change a byte after its check.
//!
//! Left out on purpose: recovery files, to which no signatures lead. The firmware then needs a new
//! committee from its owner.

mod body;
mod certificate;
mod commit;
mod committee;
mod error;
mod order;
mod source;

pub use committee::handover_bytes;
pub use error::PaymentError;
pub use order::PaymentOrder;

use weft_core::{
    address::Address,
    codec::Decode as _,
    digest::BodyId,
    keys::Scheme,
    params::REFERENCE_BYTES_MAX,
    time::Time,
    tx::Attachment,
    units::{Amount, CommitIndex},
};

use self::{
    commit::Record,
    committee::Committee,
    source::{Pieces, Source, require},
};

const MAGIC: [u8; 8] = *b"weft.prf";
/// Payload kind of a transfer.
const TRANSFER: u8 = 1;
/// Tag of the outcome `applied`.
const APPLIED: u8 = 0;

/// Returns whether a key of this scheme has signed a message, as `weft_signer::verify` does.
pub type VerifySignature = fn(Scheme, key: &[u8], message: &[u8], signature: &[u8]) -> bool;

/// A transfer to the device that the ledger has applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Payment {
    /// The account that has paid.
    pub payer: Address,
    /// The sum of the outputs to the device.
    pub amount: Amount,
    /// The id of the transfer.
    pub body: BodyId,
    /// The commit that has applied the transfer.
    pub commit: CommitIndex,
    /// The index of the transfer in that commit.
    pub leaf: u32,
    /// The ledger time of that commit.
    pub time: Time,
    reference: [u8; REFERENCE_BYTES_MAX],
    reference_bytes: usize,
}

impl Payment {
    /// The payment reference, whose meaning payer and receiver agree on.
    pub fn reference(&self) -> &[u8] {
        self.reference.get(..self.reference_bytes).unwrap_or_default()
    }
}

/// Verifier of the payments to one account.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct PaymentVerifier<'a> {
    committee: Committee<'a>,
    account: Address,
    verify: VerifySignature,
}

impl<'a> PaymentVerifier<'a> {
    /// Trusts `committee`, which has the bytes that `weft firmware provision` writes. Further bytes
    /// may follow them, such as the rest of a flash page.
    pub fn new(
        committee: &'a [u8],
        account: Address,
        verify: VerifySignature,
    ) -> Result<Self, PaymentError> {
        let committee = Committee::parse(committee).or(Err(PaymentError::Committee))?;
        Ok(Self { committee, account, verify })
    }

    /// The trusted epoch, for the parameter `trust` of the request for a proof.
    pub const fn epoch(&self) -> u32 {
        self.committee.epoch
    }

    /// Verifies a proof of `proof_bytes`. `read` fills a buffer with the bytes at an offset, and
    /// returns false on failure.
    ///
    /// If the proof has handovers to a later committee, the result has that committee too, which
    /// the firmware stores in place of the trusted one. Only handovers need `memory`
    /// ([`handover_bytes`]).
    ///
    /// A valid proof stays valid, so pass the payment to `Journal::accept_payment` before acting.
    pub fn verify<'m>(
        &self,
        proof_bytes: usize,
        read: &mut dyn FnMut(usize, &mut [u8]) -> bool,
        memory: &'m mut [u8],
    ) -> Result<(Payment, Option<&'m [u8]>), PaymentError> {
        let mut pieces = Pieces { read, offset: 0, length: proof_bytes };
        let source: &mut dyn Source = &mut pieces;
        let mut later = None;
        let mut version = read_version(source)?;
        if version == 2 {
            later = committee::follow(source, self.committee, self.verify, memory)?;
            version = read_version(source)?;
        }
        require(version == 1)?;
        let committee = later.map_or(Ok(self.committee), Committee::parse)?;
        let verifier = PaymentVerifier { committee, account: self.account, verify: self.verify };
        let (payment, outcome) = verifier.read_inclusion(source)?;
        require(pieces.offset == proof_bytes)?;
        // These two errors are statements of a valid proof, and no damage can cause them.
        if outcome != APPLIED {
            return Err(PaymentError::Refused(outcome));
        }
        if payment.amount == Amount::ZERO {
            return Err(PaymentError::Receiver);
        }
        Ok((payment, later))
    }

    /// Verifies a proof of version 1 after its header. Returns the transfer with its outcome.
    fn read_inclusion(&self, source: &mut dyn Source) -> Result<(Payment, u8), PaymentError> {
        let network = self.committee.network;
        let attachment = Attachment::from_bytes(&source.array::<{ Attachment::BYTES }>()?);
        let attachment = attachment.or(Err(PaymentError::Invalid))?;
        let payment = body::read_sealed(source, self)?;
        let outcome = source.u8()?;
        let leaf = source.u32()?;
        let ids = [attachment.id(&payment.body).0, payment.body.0];
        let record = commit::read_ordering(source, &[ids.as_flattened(), &[outcome]], leaf)?;

        let mut certified = record;
        if source.flag()? {
            certified = Record::read(source)?;
            certified.check_follows(&record, source)?;
        }
        require(record.network == network && certified.network == network)?;
        require(source.array()? == certified.vote())?;
        certificate::verify(source, &certified.vote(), &self.committee, self.verify)?;
        if source.flag()? {
            let beacon = Record::read(source)?;
            require(beacon.network == network)?;
            certified.check_follows(&beacon, source)?;
        }
        Ok((
            Payment { commit: CommitIndex(record.index), leaf, time: record.time, ..payment },
            outcome,
        ))
    }
}

fn read_version(source: &mut dyn Source) -> Result<u8, PaymentError> {
    require(source.array()? == MAGIC)?;
    source.u8()
}

#[cfg(all(test, feature = "alloc"))]
pub(super) mod tests;
