//! ChaCha20-Poly1305 (RFC 8439) from `aws-lc-rs`.

use aws_lc_rs::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};

/// Encrypts `bytes` in place, and appends the tag.
pub(super) fn encrypt(key: &[u8; 32], nonce: [u8; 12], data: &[u8], bytes: &mut Vec<u8>) {
    cipher(key)
        .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::from(data), bytes)
        .expect("a chunk is far below the 256 GiB that the cipher takes");
}

/// `None` if the tag is invalid.
pub(super) fn decrypt(
    key: &[u8; 32],
    nonce: [u8; 12],
    data: &[u8],
    sealed: &[u8],
) -> Option<Vec<u8>> {
    let mut bytes = sealed.to_vec();
    let nonce = Nonce::assume_unique_for_key(nonce);
    let length = cipher(key).open_in_place(nonce, Aad::from(data), &mut bytes).ok()?.len();
    bytes.truncate(length);
    Some(bytes)
}

fn cipher(key: &[u8; 32]) -> LessSafeKey {
    let key = UnboundKey::new(&CHACHA20_POLY1305, key).expect("the cipher takes keys of 32 bytes");
    LessSafeKey::new(key)
}
