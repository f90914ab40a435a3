//! Certificate in a proof: verifies each signer as it arrives (docs/spec/consensus.md).
//!
//! Invariant: signers ascend by author, so none counts twice.

use weft_core::{
    digest::{DIGEST_BYTES, Domain, Hasher},
    keys::Scheme,
    params::VOTES_MAX,
    tx::NetworkId,
};

use super::{
    PaymentError, VerifySignature,
    commit::{self, Digest, Vote},
    committee::{Committee, VALIDATORS_MAX},
    source::{Source, Tee, require},
};

pub(super) const SIGNATURE_BYTES_MAX: usize = Scheme::MlDsa65.signature_bytes();

/// Length of the signed core of a checkpoint, in bytes.
const CORE_BYTES: usize = 160;
const TIME_LIMIT_MS: u64 = 1 << 48;

/// A signer, up to its signature.
struct Signer {
    core: [u8; CORE_BYTES],
    network: NetworkId,
    author: usize,
    /// Whether the core names a list of votes that has the expected one.
    has_voted: bool,
    scheme: Scheme,
}

/// Reads a list of signers, which must be a quorum of `committee` for `vote`.
#[inline(never)]
pub(super) fn verify(
    source: &mut dyn Source,
    vote: &Vote,
    committee: &Committee<'_>,
    verify: VerifySignature,
) -> Result<(), PaymentError> {
    let mut buffer = [0; SIGNATURE_BYTES_MAX];
    let mut weight = 0;
    let mut next_author = 0;
    for _ in 0..source.count(VALIDATORS_MAX)? {
        let Signer { core, network, author, has_voted, scheme } = Signer::read(source, vote)?;
        require(has_voted && network == committee.network && author >= next_author)?;
        let signature = source.take(scheme.signature_bytes(), &mut buffer)?;
        let validator = committee.validators().nth(author).filter(|validator| {
            validator.scheme == scheme && verify(scheme, validator.key, &core, signature)
        });
        weight += u64::from(validator.ok_or(PaymentError::Untrusted)?.weight);
        next_author = author + 1;
    }
    if weight >= committee.quorum() { Ok(()) } else { Err(PaymentError::Untrusted) }
}

/// Reads a list of signers, and checks only its encoding.
pub(super) fn skip(source: &mut dyn Source, vote: &Vote) -> Result<(), PaymentError> {
    for _ in 0..source.count(VALIDATORS_MAX)? {
        let scheme = Signer::read(source, vote)?.scheme;
        source.skip(scheme.signature_bytes())?;
    }
    Ok(())
}

impl Signer {
    #[inline(never)]
    fn read(source: &mut dyn Source, vote: &Vote) -> Result<Self, PaymentError> {
        let core: [u8; CORE_BYTES] = source.array()?;
        let fields: &mut dyn Source = &mut core.as_slice();
        require(fields.array()? == *b"wcp1")?;
        let network = NetworkId(fields.array()?);
        let flags = fields.array()?;
        let round = fields.u64()?;
        let author = fields.u16()?.into();
        let time_ms = fields.u64()?;
        // The digests of references and tips.
        fields.skip(2 * DIGEST_BYTES)?;
        let votes: Digest = fields.array()?;
        let extensions: Digest = fields.array()?;
        require(flags == [0; 6] && extensions == [0; DIGEST_BYTES])?;
        require(round > 0 && time_ms < TIME_LIMIT_MS)?;

        let mut hasher = Hasher::new(Domain::Checkpoint);
        let list: &mut dyn Source = &mut Tee(source, &mut hasher);
        let mut is_listed = false;
        let mut previous = None;
        for _ in 0..list.count(VOTES_MAX)? {
            let index = list.u64()?;
            require(previous.replace(index) < Some(index))?;
            is_listed |= commit::vote(index, &list.array()?) == *vote;
        }
        let has_voted = is_listed && hasher.finish() == votes;
        Ok(Self { core, network, author, has_voted, scheme: source.scheme()? })
    }
}
