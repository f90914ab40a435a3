//! Login to a PKCS #11 token: loads the module, finds the token and presents the PIN.
//!
//! Invariant: a PIN that the token rejected is not presented again, because tokens lock themselves
//! after a few wrong PINs. The final try of a token needs the consent of the user.

use std::{env, fs, mem, path::Path};

use cryptoki::{
    context::{CInitializeArgs, CInitializeFlags, Pkcs11},
    error::{Error, RvError},
    session::{Session, UserType},
    slot::{Slot, TokenInfo},
    types::RawAuthPin,
};
use weft_core::digest::{DIGEST_BYTES, Hasher};

use super::{token_failed, uri::Uri};
use crate::{BackendError, Location, key_file::refuse_open, location::credential_file};

/// Variable by which the user allows the final try of a PIN.
const FINAL_TRY_VARIABLE: &str = "WEFT_PIN_FINAL_TRY";

/// An initialised module, which opens sessions with the token of a URI.
pub(super) struct Login {
    module: Pkcs11,
    /// Digest of the PIN that the token rejected last.
    rejected: Option<[u8; DIGEST_BYTES]>,
}

impl Login {
    /// Loads and initialises the module.
    pub(super) fn load(uri: &Uri) -> Result<Self, BackendError> {
        let path = uri.module();
        let unusable = |step: &str, error: Error, next: &str| {
            let cause = format!("cannot {step} the PKCS #11 module {}: {error}", path.display());
            BackendError::setup(cause, next)
        };
        let module = Pkcs11::new(&path).map_err(|error| {
            unusable("load", error, "install the library of the token, or correct module-path=")
        })?;
        // All keys of this process share the state of a module, so it is never unloaded.
        mem::forget(module.clone());
        match module.initialize(CInitializeArgs::new(CInitializeFlags::OS_LOCKING_OK)) {
            Ok(()) | Err(Error::Pkcs11(RvError::CryptokiAlreadyInitialized, _)) => {
                Ok(Self { module, rejected: None })
            }
            Err(error) => Err(unusable("initialise", error, "check the settings of the module")),
        }
    }

    /// Opens a session in which the user is logged in.
    pub(super) fn open_session(
        &mut self,
        uri: &Uri,
        writes: bool,
    ) -> Result<Session, BackendError> {
        let (slot, token) = self.find_token(uri)?;
        let open = if writes { Pkcs11::open_rw_session } else { Pkcs11::open_ro_session };
        let session = open(&self.module, slot).map_err(token_failed)?;
        match uri.pin_source() {
            Some(source) => self.present_pin(&session, &source, &token)?,
            None if token.protected_authentication_path() => {
                logged_in(session.login(UserType::User, None)).map_err(token_failed)?;
            }
            None if token.login_required() => {
                let cause = format!("token {:?} needs a PIN", token.label());
                return Err(BackendError::setup(cause, "add &pin-source=FILE to the URI"));
            }
            None => {}
        }
        Ok(session)
    }

    fn find_token(&self, uri: &Uri) -> Result<(Slot, TokenInfo), BackendError> {
        let slots = self.module.get_slots_with_token().map_err(token_failed)?;
        // A faulty token in another slot does not concern this key.
        let describe = |slot| Some((slot, self.module.get_token_info(slot).ok()?));
        let mut tokens: Vec<_> = slots.into_iter().filter_map(describe).collect();
        tokens.retain(|(_, token)| token.token_initialized());
        let labels: Vec<_> = tokens.iter().map(|(_, token)| token.label().to_owned()).collect();
        tokens.retain(|(slot, token)| is_selected(uri, *slot, token));
        match (tokens.pop(), tokens.len()) {
            (Some(token), 0) => Ok(token),
            // A guess could present the PIN to the wrong token, and use up one of its tries.
            (Some(_), _) => Err(BackendError::setup(
                format!("several tokens match the URI; the module has {labels:?}"),
                "select one with token= or serial=",
            )),
            (None, _) => Err(BackendError::unavailable(
                format!("no token matches the URI; the module has {labels:?}"),
                "connect and initialise the token, or correct token=",
            )),
        }
    }

    fn present_pin(
        &mut self,
        session: &Session,
        source: &Path,
        token: &TokenInfo,
    ) -> Result<(), BackendError> {
        let pin = read_pin(source)?;
        let label = token.label();
        let digest = Hasher::personal(b"weft.pin").chain(&pin).finish();
        let pin = RawAuthPin::new(Box::new(pin));
        let wrong = BackendError::setup(
            format!("token {label:?} rejects the PIN in {}", source.display()),
            "correct the PIN first: a token locks itself after a few wrong PINs",
        );
        if self.rejected == Some(digest) {
            return Err(wrong);
        }
        if token.user_pin_final_try() && env::var_os(FINAL_TRY_VARIABLE).is_none_or(|it| it != "1")
        {
            return Err(BackendError::setup(
                format!("token {label:?} has one try left, so the PIN was not presented"),
                format!(
                    "check the PIN in {}, then run one command with {FINAL_TRY_VARIABLE}=1; a \
                     wrong PIN locks the token",
                    source.display()
                ),
            ));
        }
        match logged_in(session.login_with_raw(UserType::User, &pin)) {
            Ok(()) => Ok(()),
            Err(Error::Pkcs11(
                RvError::PinIncorrect | RvError::PinInvalid | RvError::PinLenRange,
                _,
            )) => {
                self.rejected = Some(digest);
                Err(wrong)
            }
            Err(Error::Pkcs11(RvError::PinLocked | RvError::PinExpired, _)) => {
                let cause = format!("the PIN of token {label:?} is locked or has expired");
                Err(BackendError::setup(cause, "set a new PIN with the tools of the token"))
            }
            Err(error) => Err(token_failed(error)),
        }
    }
}

fn is_selected(uri: &Uri, slot: Slot, token: &TokenInfo) -> bool {
    let attributes = [
        ("token", token.label()),
        ("manufacturer", token.manufacturer_id()),
        ("model", token.model()),
        ("serial", token.serial_number()),
        ("slot-id", &slot.id().to_string()),
    ];
    attributes.iter().all(|(name, actual)| uri.value(name).is_none_or(|v| v == actual.as_bytes()))
}

/// A login holds for all sessions of a process, so another key may have logged in.
fn logged_in(login: Result<(), Error>) -> Result<(), Error> {
    match login {
        Err(Error::Pkcs11(RvError::UserAlreadyLoggedIn, _)) => Ok(()),
        other => other,
    }
}

/// Reads the first line of a file or a credential, without a byte order mark.
fn read_pin(source: &Path) -> Result<Vec<u8>, BackendError> {
    let unusable = |reason: &dyn std::fmt::Display| {
        BackendError::setup(
            format!("cannot use the PIN in {}: {reason}", source.display()),
            "write the PIN to that file, in UTF-8 and with mode 600",
        )
    };
    let bytes = if let Location::Credential(name) = Location::of(source) {
        weft_durable::read_file(credential_file(name)?)
    } else {
        let metadata = fs::metadata(source).map_err(|error| unusable(&error))?;
        refuse_open(source, &metadata).map_err(|_| unusable(&"other users can read the file"))?;
        weft_durable::read_file(source)
    };
    let bytes = bytes.map_err(|error| unusable(&error))?;
    // A file in UTF-16 has null bytes. Its PIN would be rejected, and use up a try.
    let text = str::from_utf8(&bytes).ok().filter(|text| !text.contains('\0'));
    let text = text.ok_or_else(|| unusable(&"the file has another encoding"))?;
    match text.trim_start_matches('\u{feff}').split(['\r', '\n']).next() {
        None | Some("") => Err(unusable(&"the first line is empty")),
        Some(pin) => Ok(pin.into()),
    }
}
