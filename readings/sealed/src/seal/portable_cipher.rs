//! ChaCha20-Poly1305 (RFC 8439) from libcrux, because `aws-lc-rs` does not build for WebAssembly.

use super::TAG_BYTES;

/// `None` if the tag is invalid.
pub(super) fn decrypt(
    key: &[u8; 32],
    nonce: [u8; 12],
    data: &[u8],
    sealed: &[u8],
) -> Option<Vec<u8>> {
    let mut bytes = vec![0; sealed.len().checked_sub(TAG_BYTES)?];
    libcrux_chacha20poly1305::decrypt(key, &mut bytes, sealed, data, &nonce).ok()?;
    Some(bytes)
}
