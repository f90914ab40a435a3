//! Key back ends: opens a signing key by path or URI, with the account that it signs for.
//!
//! | URI | Secret |
//! |---|---|
//! | a path | in a key file |
//! | `credential:NAME` | in a key file that systemd passes to the service |
//! | `agent:SOCKET` | in the process of `weft key serve` |
//! | `site:owner`, `site:node` | in the site of the context, which `weft-sdk` asks |
//! | `pkcs11:token=..;object=..?module-path=..` | in a token with `CKM_ML_DSA` (RFC 7512) |
//!
//! Invariant: a signature of an agent or a token is verified before use, with the public key that
//! the back end had when the key was opened.
//!
//! A token may randomise its signatures. No id covers the signature of a body or of a checkpoint,
//! so only the replay of a simulation needs deterministic ones.

pub mod account_file;
pub mod agent;
pub mod committee_file;
mod error;
pub mod genesis_file;
pub mod key_file;
mod location;
#[cfg(feature = "pkcs11")]
mod pkcs11;
mod retrying;

use std::{fmt, mem, path::Path, sync::Arc};

use parking_lot::Mutex;
use weft_core::{
    address::Address,
    keys::{
        Dilithium2Key, HostKey, HostVerifier, KeyError, PublicKey, Scheme, Sign, Signature,
        Verify as _,
    },
    tx::Body,
};

pub use weft_core::keys::{BackendError, Fault};

pub use self::{error::OpenError, key_file::Seed, location::Location, retrying::RetryingKey};
use crate::key_file::KeyFileError;

/// Opens the key at `uri`, with the account of its [account file](account_file), which
/// [`Sign::signs_for`] returns. Blocks while an agent or a token answers.
pub fn open(uri: &Path) -> Result<Key, OpenError> {
    let key = open_secret(uri)?;
    let account = account_file::find(uri, &key)?;
    Ok(Key { account: Some(account), ..key })
}

fn open_secret(uri: &Path) -> Result<Key, OpenError> {
    match Location::of(uri) {
        Location::File(path) => Ok(Key::from_file(path, &key_file::load(path)?)?),
        Location::Credential(name) => {
            let path = location::credential_file(name)?;
            Ok(Key::from_file(&path, &key_file::read(&path)?)?)
        }
        Location::Agent(socket) => Ok(agent::open(socket)?),
        Location::Pkcs11(attributes) => Ok(pkcs11::open(attributes, None)?),
        Location::Site => Err(BackendError::setup(
            format!("{} is a key of a site, and works only in commands", uri.display()),
            "name a key file",
        )
        .into()),
    }
}

/// Creates a key in a file or in a token, and opens it. Never replaces a key.
pub fn create(uri: &Path, scheme: Scheme) -> Result<Key, OpenError> {
    match Location::of(uri) {
        Location::File(path) if scheme == Scheme::Dilithium2 => {
            let key = Dilithium2Key::generate();
            key_file::create(path, &key.to_stored())?;
            Ok(Key::of(Secret::Dilithium2(key)))
        }
        Location::File(path) => {
            let seed = Seed::generate(scheme)?;
            // Checks the seed before it is stored.
            let key = Key::from_seed(&seed)?;
            seed.store(path)?;
            Ok(key)
        }
        Location::Credential(_) | Location::Agent(_) | Location::Site => Err(BackendError::setup(
            format!("cannot create a key at {}", uri.display()),
            "create a key file, and pass it to LoadCredential= or `weft key serve`",
        )
        .into()),
        Location::Pkcs11(attributes) => Ok(pkcs11::open(attributes, Some(scheme))?),
    }
}

/// A signing key of any back end.
pub struct Key {
    secret: Secret,
    /// The account, for a key that [`open`] has returned.
    account: Option<Address>,
}

enum Secret {
    Local { key: Arc<HostKey>, seed: Seed },
    Dilithium2(Dilithium2Key),
    External(ExternalKey),
}

/// A key whose secret is outside this process.
struct ExternalKey {
    backend: Box<dyn Backend>,
    public: PublicKey,
    account: Option<Address>,
    /// The failure of the last request, so that the log has each cause once.
    failure: Mutex<Option<BackendError>>,
}

/// An agent or a token. The returned signatures are not verified yet.
trait Backend: Send + Sync {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, BackendError>;

    fn sign_body(&self, body: &Body) -> Result<Vec<u8>, BackendError> {
        self.sign(body.id().as_bytes())
    }
}

struct Remote<F>(F);

impl<F: Fn(&[u8]) -> Result<Vec<u8>, BackendError> + Send + Sync> Backend for Remote<F> {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, BackendError> {
        self.0(message)
    }
}

impl Key {
    const fn of(secret: Secret) -> Self {
        Self { secret, account: None }
    }

    /// Derives a key in this process.
    pub fn from_seed(seed: &Seed) -> Result<Self, KeyFileError> {
        Ok(Self::of(Secret::Local { key: Arc::new(seed.key()?), seed: seed.clone() }))
    }

    /// Opens the key in the `content` of the key file at `path`.
    fn from_file(path: &Path, content: &[u8]) -> Result<Self, KeyFileError> {
        if content.len() != Dilithium2Key::STORED_BYTES || str::from_utf8(content).is_ok() {
            return Self::from_seed(&Seed::parse(path, content)?);
        }
        let key = Dilithium2Key::from_stored(content).map_err(|error| KeyFileError::Malformed {
            path: path.into(),
            cause: format!("{error}; the public key must stand before the secret key"),
        })?;
        Ok(Self::of(Secret::Dilithium2(key)))
    }

    fn external(
        backend: impl Backend + 'static,
        public: PublicKey,
        account: Option<Address>,
    ) -> Self {
        let backend = Box::new(backend);
        let failure = Mutex::default();
        Self::of(Secret::External(ExternalKey { backend, public, account, failure }))
    }

    /// A key whose signatures come from `sign`, such as a request to a site.
    #[doc(hidden)]
    pub fn remote(
        public: PublicKey,
        account: Address,
        sign: impl Fn(&[u8]) -> Result<Vec<u8>, BackendError> + Send + Sync + 'static,
    ) -> Self {
        Self::external(Remote(sign), public, Some(account))
    }

    /// The seed, unless an agent or a token keeps the secret. A key of Dilithium2 has none.
    pub const fn seed(&self) -> Option<&Seed> {
        match &self.secret {
            Secret::Local { seed, .. } => Some(seed),
            Secret::Dilithium2(_) | Secret::External(_) => None,
        }
    }

    /// The account that the key signs for, if the back end knows it.
    pub const fn account(&self) -> Option<Address> {
        match &self.secret {
            Secret::Local { .. } | Secret::Dilithium2(_) => None,
            Secret::External(external) => external.account,
        }
    }

    /// Fails unless the back end signs messages that are not bodies, as a node needs.
    pub fn check_signing(&self) -> Result<(), BackendError> {
        const PROBE: &[u8] = b"weft key check";
        let Secret::External(external) = &self.secret else { return Ok(()) };
        external.verify(PROBE, external.backend.sign(PROBE)?).map(drop)
    }
}

impl Sign for Key {
    fn public_key(&self) -> &PublicKey {
        match &self.secret {
            Secret::Local { key, .. } => key.public_key(),
            Secret::Dilithium2(key) => key.public_key(),
            Secret::External(external) => &external.public,
        }
    }

    fn sign(&self, message: &[u8]) -> Result<Signature, KeyError> {
        match &self.secret {
            Secret::Local { key, .. } => key.sign(message),
            Secret::Dilithium2(key) => key.sign(message),
            Secret::External(external) => external.accept(message, external.backend.sign(message)),
        }
    }

    fn sign_body(&self, body: &Body) -> Result<Signature, KeyError> {
        match &self.secret {
            Secret::Local { key, .. } => key.sign_body(body),
            Secret::Dilithium2(key) => key.sign_body(body),
            Secret::External(external) => {
                external.accept(body.id().as_bytes(), external.backend.sign_body(body))
            }
        }
    }

    fn signs_for(&self) -> Address {
        self.account.or(self.account()).unwrap_or(Address::of(self.public_key().id()))
    }

    fn sign_once(&self, message: &[u8]) -> Result<Signature, KeyError> {
        let Secret::External(external) = &self.secret else { return self.sign(message) };
        // The caller logs the failure, which a stranger can provoke.
        let answer = external.backend.sign(message);
        let verified = answer.and_then(|bytes| external.verify(message, bytes));
        verified.map_err(|error| KeyError::Backend(Box::new(error)))
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Key").field(&self.public_key().id()).finish()
    }
}

impl ExternalKey {
    /// Verifies the answer of the back end. Logs the start and the end of a series of failures.
    fn accept(
        &self,
        message: &[u8],
        answer: Result<Vec<u8>, BackendError>,
    ) -> Result<Signature, KeyError> {
        let verified = answer.and_then(|bytes| self.verify(message, bytes));
        let failure = verified.as_ref().err();
        let previous = mem::replace(&mut *self.failure.lock(), failure.cloned());
        match failure {
            None if previous.is_some() => tracing::info!("key signs again"),
            Some(error) if previous.as_ref() != Some(error) => {
                tracing::error!(%error, "key does not sign");
            }
            _ => {}
        }
        verified.map_err(|error| KeyError::Backend(Box::new(error)))
    }

    fn verify(&self, message: &[u8], bytes: Vec<u8>) -> Result<Signature, BackendError> {
        let signature = Signature::new(self.public.scheme(), bytes.into()).ok();
        let is_valid = |one: &Signature| HostVerifier.verify(&self.public, message, one).is_ok();
        signature.filter(is_valid).ok_or_else(|| {
            BackendError::unavailable(
                format!("the key back end returned no valid signature of key {}", self.public.id()),
                "check that the agent or the token still has this key",
            )
        })
    }
}

/// Replaces the back end in a static program, which cannot load a module.
#[cfg(not(feature = "pkcs11"))]
mod pkcs11 {
    use super::{BackendError, Key, Scheme};

    pub(super) fn open(_: &str, _: Option<Scheme>) -> Result<Key, BackendError> {
        Err(BackendError::setup(
            "this build of weft is static and cannot load a PKCS #11 module",
            "run `weft key serve --key URI` with a weft from `cargo build --release`, and use \
             agent:SOCKET here",
        ))
    }
}
