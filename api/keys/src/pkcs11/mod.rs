//! PKCS #11 back end: finds or generates an ML-DSA key pair in a token, and signs with it.
//!
//! Invariant: a generated private key is sensitive and not extractable.
//!
//! One session signs, one message at a time. A failure closes the session and the next attempt
//! logs in again, so a key survives a restart of its token.

mod login;
mod thread;
mod uri;

use std::{mem, sync::Arc};

use cryptoki::{
    error::{Error, RvError},
    mechanism::{
        Mechanism,
        dsa::{HedgeType, SignAdditionalContext},
    },
    object::{Attribute, AttributeType, KeyType, MlDsaParameterSetType, ObjectClass, ObjectHandle},
    session::Session,
};
use parking_lot::Mutex;
use weft_core::keys::{PublicKey, Scheme};

use self::{login::Login, uri::Uri};
use super::{Backend, BackendError, Key};

/// Opens the key of the URI with `attributes`. With a scheme in `create`, generates the key first.
pub(super) fn open(attributes: &str, create: Option<Scheme>) -> Result<Key, BackendError> {
    let uri = Uri::parse(attributes)?;
    thread::call(move || connect(uri, create))
}

fn connect(uri: Uri, create: Option<Scheme>) -> Result<Key, BackendError> {
    let mut login = Login::load(&uri)?;
    let session = login.open_session(&uri, create.is_some())?;
    if let Some(scheme) = create {
        generate(&session, &uri, scheme)?;
    }
    let private = find_key(&session, &uri, ObjectClass::PRIVATE_KEY)?;
    let public = read_public_key(&session, &uri)?;
    let connection = Connection { uri, login, session: Some((session, private)) };
    Ok(Key::external(TokenKey(Arc::new(Mutex::new(connection))), public, None))
}

struct TokenKey(Arc<Mutex<Connection>>);

impl Backend for TokenKey {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, BackendError> {
        let connection = self.0.clone();
        let message = message.to_vec();
        thread::call(move || connection.lock().sign(&message))
    }
}

struct Connection {
    uri: Uri,
    login: Login,
    /// The session and its handle of the private key; `None` after a failure.
    session: Option<(Session, ObjectHandle)>,
}

impl Connection {
    fn sign(&mut self, message: &[u8]) -> Result<Vec<u8>, BackendError> {
        let mechanism = Mechanism::MlDsa(SignAdditionalContext::new(HedgeType::Preferred, None));
        // A token may have ended an idle session, so this failure is not final.
        if let Some((session, private)) = &self.session
            && let Ok(signature) = session.sign(&mechanism, *private, message)
        {
            return Ok(signature);
        }
        self.session = None;
        let session = self.login.open_session(&self.uri, false)?;
        let private = find_key(&session, &self.uri, ObjectClass::PRIVATE_KEY)?;
        let signature = session.sign(&mechanism, private, message).map_err(token_failed)?;
        self.session = Some((session, private));
        Ok(signature)
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        // The session ends with the process: a background thread may drop a key during the exit,
        // when the module is no longer safe to call.
        mem::forget(self.session.take());
    }
}

fn generate(session: &Session, uri: &Uri, scheme: Scheme) -> Result<(), BackendError> {
    let parameters = match scheme {
        Scheme::MlDsa44 => MlDsaParameterSetType::ML_DSA_44,
        Scheme::MlDsa65 => MlDsaParameterSetType::ML_DSA_65,
        Scheme::Dilithium2 => {
            let cause = format!("PKCS #11 has no scheme {scheme}");
            return Err(BackendError::setup(cause, "select ml-dsa-44 or ml-dsa-65"));
        }
    };
    // A token accepts several objects with one name, and the URI would then open neither key.
    if !session.find_objects(&names(uri)).map_err(token_failed)?.is_empty() {
        let cause = format!("the token already has an object {}", uri.key_name());
        return Err(BackendError::setup(cause, "select another name: a key is never replaced"));
    }
    let public = [
        Attribute::Token(true),
        Attribute::Verify(true),
        Attribute::ParameterSet(parameters.into()),
    ];
    let private = [
        Attribute::Token(true),
        Attribute::Sign(true),
        Attribute::Private(true),
        Attribute::Sensitive(true),
        Attribute::Extractable(false),
    ];
    let [public, private] = [&public[..], &private].map(|own| [own, &names(uri)].concat());
    let generated = session.generate_key_pair(&Mechanism::MlDsaKeyPairGen, &public, &private);
    generated.map(drop).map_err(token_failed)
}

/// Label and id, which both halves of the key have.
fn names(uri: &Uri) -> Vec<Attribute> {
    let label = uri.value("object").map(|label| Attribute::Label(label.to_vec()));
    label.into_iter().chain(uri.value("id").map(|id| Attribute::Id(id.to_vec()))).collect()
}

fn find_key(
    session: &Session,
    uri: &Uri,
    class: ObjectClass,
) -> Result<ObjectHandle, BackendError> {
    let mut template = names(uri);
    template.extend([Attribute::Class(class), Attribute::KeyType(KeyType::ML_DSA)]);
    let half = if class == ObjectClass::PRIVATE_KEY { "private" } else { "public" };
    let name = uri.key_name();
    match session.find_objects(&template).map_err(token_failed)?.as_slice() {
        [key] => Ok(*key),
        [] => Err(BackendError::setup(
            format!("the token has no {half} ML-DSA key {name}"),
            "correct object=, or create the key with `weft key new URI`",
        )),
        several => Err(BackendError::setup(
            format!("the token has {} {half} keys {name}", several.len()),
            "select one with object= and id=",
        )),
    }
}

fn read_public_key(session: &Session, uri: &Uri) -> Result<PublicKey, BackendError> {
    let handle = find_key(session, uri, ObjectClass::PUBLIC_KEY)?;
    let read = session.get_attributes(handle, &[AttributeType::Value]).map_err(token_failed)?;
    let bytes = match read.as_slice() {
        [Attribute::Value(bytes)] => bytes.as_slice(),
        _ => &[],
    };
    let of_scheme = |scheme| PublicKey::new(scheme, bytes.to_vec().into()).ok();
    [Scheme::MlDsa44, Scheme::MlDsa65].into_iter().find_map(of_scheme).ok_or_else(|| {
        let name = uri.key_name();
        let length = bytes.len();
        BackendError::setup(
            format!("the public key {name} has {length} bytes: neither ML-DSA-44 nor ML-DSA-65"),
            "create a key with `weft key new URI`",
        )
    })
}

fn token_failed(error: Error) -> BackendError {
    match error {
        Error::Pkcs11(RvError::MechanismInvalid, _) => BackendError::setup(
            "the token does not support ML-DSA (CKM_ML_DSA of PKCS #11 3.2)",
            "update the token and its module, or use a key file with `weft key serve`",
        ),
        Error::Pkcs11(code, function) => BackendError::unavailable(
            format!("the token failed in {function} with {code:?}"),
            "check the connection and the log of the token",
        ),
        other => BackendError::unavailable(
            format!("the PKCS #11 module failed: {other}"),
            "check the log of the module",
        ),
    }
}
