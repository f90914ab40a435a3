//! Transfer in a proof: reads its body, and verifies its seal (docs/spec/transactions.md).

use weft_core::{
    address::Address,
    digest::{BodyId, Domain, Hasher, KeyId},
    keys::{Scheme, key_id},
    params::{OUTPUTS_MAX, PROTOCOL_VERSION, REFERENCE_BYTES_MAX},
    time::Time,
    tx::{CommitRef, Head, NetworkId},
    units::{Amount, CommitIndex, Sequence},
};

use super::{
    Payment, PaymentError, PaymentVerifier, TRANSFER,
    certificate::SIGNATURE_BYTES_MAX,
    order::OUTPUT_BYTES,
    source::{Source, Tee, require},
};

/// Parts of a transaction in a proof. The seal of a registration contains its key.
const BODY: u8 = 0;
const BODY_AND_SEAL: u8 = 1;
const BODY_SEAL_AND_KEY: u8 = 2;

/// Length of time, expiry and beacon of a body, in bytes.
const TIMES_BYTES: usize = 8 + 8 + 32;

/// Returns the transfer, without its place in the ledger.
pub(super) fn read_sealed(
    source: &mut dyn Source,
    verifier: &PaymentVerifier<'_>,
) -> Result<Payment, PaymentError> {
    let parts = source.u8()?;
    let mut hasher = Hasher::new(Domain::Body);
    let hashed = &mut Tee(source, &mut hasher);
    let head = read_head(hashed)?;
    if head.network != verifier.committee.network {
        return Err(PaymentError::Network);
    }
    let payment = read_transfer(hashed, head.issuer, verifier.account)?;
    let body = BodyId(hasher.finish());
    if parts != BODY {
        let registers = head.sequence.registers();
        require(parts == if registers { BODY_AND_SEAL } else { BODY_SEAL_AND_KEY })?;
        verify_seal(source, &head, body, verifier)?;
    }
    Ok(Payment { body, ..payment })
}

/// Returns the head without its times and its beacon, which the ledger has checked.
fn read_head(source: &mut dyn Source) -> Result<Head, PaymentError> {
    require(source.u8()? == PROTOCOL_VERSION)?;
    let head = Head {
        network: NetworkId(source.array()?),
        issuer: Address::of(KeyId(source.array()?)),
        signer: source.optional_digest()?.map(KeyId),
        sequence: Sequence(source.u64()?),
        time: Time::ZERO,
        expires: Time::ZERO,
        beacon: CommitRef::NONE,
    };
    require(head.check().is_ok())?;
    source.skip(TIMES_BYTES).map(|()| head)
}

fn read_transfer(
    source: &mut dyn Source,
    payer: Address,
    account: Address,
) -> Result<Payment, PaymentError> {
    require(source.u8()? == TRANSFER)?;
    let content_bytes = source.u32()? as usize;
    let outputs = source.count(OUTPUTS_MAX)?;
    require(outputs > 0)?;
    let mut total = 0_u64;
    let mut received = 0;
    for _ in 0..outputs {
        let to = Address::of(KeyId(source.array()?));
        let amount = source.u64()?;
        total = total.checked_add(amount).filter(|_| amount > 0).ok_or(PaymentError::Invalid)?;
        received += if to == account { amount } else { 0 };
    }
    let rest = content_bytes.checked_sub(2 + outputs * OUTPUT_BYTES);
    let mut reference = [0; REFERENCE_BYTES_MAX];
    let reference_bytes = source.take(rest.ok_or(PaymentError::Invalid)?, &mut reference)?.len();
    Ok(Payment {
        payer,
        amount: Amount(received),
        body: BodyId::ZERO,
        commit: CommitIndex::ZERO,
        leaf: 0,
        time: Time::ZERO,
        reference,
        reference_bytes,
    })
}

/// Not inlined, so that its buffers and those of a certificate share their stack.
#[inline(never)]
fn verify_seal(
    source: &mut dyn Source,
    head: &Head,
    body: BodyId,
    verifier: &PaymentVerifier<'_>,
) -> Result<(), PaymentError> {
    let mut key = [0; Scheme::MlDsa65.public_key_bytes()];
    let mut signature = [0; SIGNATURE_BYTES_MAX];
    let scheme = source.scheme()?;
    let (key, signature) = if head.sequence.registers() {
        let key = source.take(scheme.public_key_bytes(), &mut key)?;
        (key, source.take(scheme.signature_bytes(), &mut signature)?)
    } else {
        let signature = source.take(scheme.signature_bytes(), &mut signature)?;
        require(source.scheme()? == scheme)?;
        (source.take(scheme.public_key_bytes(), &mut key)?, signature)
    };
    require(key_id(scheme, key) == head.signer.unwrap_or(head.issuer.first_key()))?;
    require((verifier.verify)(scheme, key, body.as_bytes(), signature))
}
