//! Key schedule: the transcript digest, key derivation, and the cipher of one direction.
//!
//! ```text
//! t    = genesis id, then H("weft.m2k", 0 | t | part) for each part
//! key  = H("weft.m2k", label 1 | secret 32 | t)
//! ```
//!
//! The input of a key has a fixed length, and BLAKE2s has no length extension. So the digest with
//! the secret as a prefix is a pseudorandom function.
//!
//! Invariant: a key encrypts in one direction only, and each nonce once.

use alloc::{vec, vec::Vec};

use libcrux_chacha20poly1305::{NONCE_LEN, TAG_LEN, decrypt, encrypt};
use weft_core::digest::{DIGEST_BYTES, GenesisId, Hasher};
use zeroize::Zeroizing;

use super::{FRAME_BYTES_MAX, PeerError};

const DOMAIN: &[u8; 8] = b"weft.m2k";
const TRANSCRIPT_LABEL: u8 = 0;

/// 32 bytes that are wiped when dropped.
pub(super) type Secret = Zeroizing<[u8; DIGEST_BYTES]>;

/// The purpose of a derived value.
#[derive(Clone, Copy)]
#[repr(u8)]
pub(super) enum Label {
    // From the KEM secret.
    AnswerKey = 1,
    FinishKey = 2,
    InitiatorKey = 3,
    ResponderKey = 4,
    // From the random seed of one side. `d`, `z` and `m` are the inputs of FIPS 203.
    Nonce = 5,
    KemD = 6,
    KemZ = 7,
    KemM = 8,
}

/// The digest over the network, the transport and all handshake fields so far.
#[derive(Clone, Copy)]
pub(super) struct Transcript(pub(super) [u8; DIGEST_BYTES]);

impl Transcript {
    pub(super) fn new(genesis: GenesisId, binding: &[u8]) -> Self {
        Self(genesis.0).with(binding)
    }

    #[must_use]
    pub(super) fn with(self, part: &[u8]) -> Self {
        Self(
            Hasher::personal(DOMAIN).chain(&[TRANSCRIPT_LABEL]).chain(&self.0).chain(part).finish(),
        )
    }

    pub(super) fn derive(&self, label: Label, secret: &[u8; DIGEST_BYTES]) -> Secret {
        Hasher::personal(DOMAIN).chain(&[label as u8]).chain(secret).chain(&self.0).finish().into()
    }

    pub(super) fn cipher(&self, label: Label, secret: &Secret) -> Cipher {
        Cipher { key: self.derive(label, secret), count: 0 }
    }
}

/// ChaCha20-Poly1305 (RFC 8439) for one direction. The nonce is the number of earlier frames.
pub(super) struct Cipher {
    key: Secret,
    count: u64,
}

impl Cipher {
    /// The frame of `header` and the encrypted `content`. The header is the associated data.
    pub(super) fn seal(&mut self, header: &[u8], content: &[u8]) -> Result<Vec<u8>, PeerError> {
        let sealed_bytes = content.len() + TAG_LEN;
        PeerError::check_limit("bytes", header.len() + sealed_bytes, FRAME_BYTES_MAX)?;
        let mut sealed = vec![0; sealed_bytes];
        encrypt(&self.key, content, &mut sealed, header, &self.nonce())
            .expect("the buffer fits, and a frame is below 4 GiB");
        self.count_frame();
        Ok([header, &sealed].concat())
    }

    /// The content of `frame`, if `frame` is the next frame and begins with `header`.
    pub(super) fn open(&mut self, header: &[u8], frame: &[u8]) -> Result<Vec<u8>, PeerError> {
        let sealed = frame.strip_prefix(header).filter(|_| frame.len() <= FRAME_BYTES_MAX);
        let sealed = sealed.ok_or(PeerError::Discarded)?;
        let mut content = vec![0; sealed.len().saturating_sub(TAG_LEN)];
        decrypt(&self.key, &mut content, sealed, header, &self.nonce())
            .map_err(|_| PeerError::Discarded)?;
        self.count_frame();
        Ok(content)
    }

    fn nonce(&self) -> [u8; NONCE_LEN] {
        let [a, b, c, d, e, f, g, h] = self.count.to_le_bytes();
        [0, 0, 0, 0, a, b, c, d, e, f, g, h]
    }

    const fn count_frame(&mut self) {
        self.count = self.count.checked_add(1).expect("no session has 2^64 frames");
    }
}
