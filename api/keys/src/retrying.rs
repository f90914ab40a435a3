//! Retry of signatures: a validator or a gateway waits while its agent or token does not sign.
//!
//! Neither can skip a signature. The machine stores a failure as a permanent safety alarm, and a
//! gateway has assigned the sequence already. A pause is safe: peers see it like a slow disk.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::sleep,
    time::Duration,
};

use weft_core::{
    address::Address,
    keys::{KeyError, PublicKey, Sign, Signature},
    tx::Body,
};

use super::{Key, Secret};

/// Pause between two attempts, and so the delay of a shutdown.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// A key that blocks its thread until the back end signs, or until a shutdown begins.
pub struct RetryingKey {
    key: Arc<Key>,
    is_stopping: Box<dyn Fn() -> bool + Send + Sync>,
    was_interrupted: AtomicBool,
}

impl RetryingKey {
    /// Wraps `key`. A failed signature is repeated until `is_stopping` returns true.
    pub fn new(key: Arc<Key>, is_stopping: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Self { key, is_stopping: Box::new(is_stopping), was_interrupted: AtomicBool::new(false) }
    }

    /// Whether a shutdown ended the wait for a signature.
    pub fn was_interrupted(&self) -> bool {
        self.was_interrupted.load(Ordering::Relaxed)
    }

    fn retry(&self, sign: impl Fn() -> Result<Signature, KeyError>) -> Result<Signature, KeyError> {
        loop {
            let signed = sign();
            // A failure inside this process means faulty memory, and is never repeated.
            if signed.is_ok() || !matches!(self.key.secret, Secret::External(_)) {
                return signed;
            }
            if (self.is_stopping)() {
                self.was_interrupted.store(true, Ordering::Relaxed);
                return signed;
            }
            sleep(RETRY_PAUSE);
        }
    }
}

impl Sign for RetryingKey {
    fn public_key(&self) -> &PublicKey {
        self.key.public_key()
    }

    fn sign(&self, message: &[u8]) -> Result<Signature, KeyError> {
        self.retry(|| self.key.sign(message))
    }

    fn sign_body(&self, body: &Body) -> Result<Signature, KeyError> {
        self.retry(|| self.key.sign_body(body))
    }

    fn signs_for(&self) -> Address {
        self.key.signs_for()
    }

    fn sign_once(&self, message: &[u8]) -> Result<Signature, KeyError> {
        self.key.sign_once(message)
    }
}
