//! PKCS #11 URI (RFC 7512): the attributes that select module, token, key and PIN.
//!
//! An unknown attribute is an error, because ignoring it could select another key.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use percent_encoding::percent_decode_str;

use crate::BackendError;

const PATH_ATTRIBUTES: [&str; 8] =
    ["token", "manufacturer", "model", "serial", "slot-id", "object", "id", "type"];
const QUERY_ATTRIBUTES: [&str; 2] = ["module-path", "pin-source"];

const FORM: &str = "write pkcs11:token=TOKEN;object=KEY?module-path=MODULE&pin-source=FILE, in \
                    quotes for a shell";

/// The decoded attributes of a URI.
pub(super) struct Uri(BTreeMap<&'static str, Vec<u8>>);

impl Uri {
    /// Parses the text after `pkcs11:`. Errors repeat no value, which could be a PIN.
    pub(super) fn parse(text: &str) -> Result<Self, BackendError> {
        let (path, query) = text.split_once('?').unwrap_or((text, ""));
        let mut uri = Self(BTreeMap::new());
        path.split(';').try_for_each(|attribute| uri.add(attribute, &PATH_ATTRIBUTES))?;
        query.split('&').try_for_each(|attribute| uri.add(attribute, &QUERY_ATTRIBUTES))?;
        if uri.value("object").or(uri.value("id")).is_none() {
            return Err(invalid("it names no key with object= or id="));
        }
        if uri.value("module-path").is_none() {
            return Err(invalid("it names no module with module-path="));
        }
        if !matches!(uri.value("type"), None | Some(b"private" | b"public")) {
            return Err(invalid("type= must be private or public"));
        }
        Ok(uri)
    }

    /// The bytes of an attribute.
    pub(super) fn value(&self, name: &str) -> Option<&[u8]> {
        self.0.get(name).map(Vec::as_slice)
    }

    /// The library of the token.
    pub(super) fn module(&self) -> PathBuf {
        self.text("module-path").unwrap_or_default().into()
    }

    /// The path or the `credential:` URI of the PIN. A `file:` URI becomes its path.
    pub(super) fn pin_source(&self) -> Option<PathBuf> {
        let source = self.text("pin-source")?;
        let path = source.strip_prefix("file://").or(source.strip_prefix("file:"));
        Some(Path::new(path.unwrap_or(&source)).to_owned())
    }

    /// The key as errors name it.
    pub(super) fn key_name(&self) -> String {
        let id = || data_encoding::HEXLOWER.encode(self.value("id").unwrap_or_default());
        self.text("object").map_or_else(|| format!("with id {}", id()), |name| format!("{name:?}"))
    }

    fn text(&self, name: &str) -> Option<String> {
        self.value(name).map(|bytes| String::from_utf8_lossy(bytes).into_owned())
    }

    fn add(&mut self, attribute: &str, known: &[&'static str]) -> Result<(), BackendError> {
        if attribute.is_empty() {
            return Ok(());
        }
        let (name, value) =
            attribute.split_once('=').ok_or_else(|| invalid("an attribute has no `=`"))?;
        if name == "pin-value" {
            return Err(BackendError::setup(
                "pin-value= is not accepted: other users see arguments, and logs contain URIs",
                "write the PIN to a file with mode 600, and use pin-source=FILE",
            ));
        }
        let Some(name) = known.iter().find(|known| **known == name) else {
            return Err(invalid(&format!("found {name:?}, expected one of {}", known.join(", "))));
        };
        match self.0.insert(name, percent_decode_str(value).collect()) {
            None => Ok(()),
            Some(_) => Err(invalid(&format!("{name}= occurs twice"))),
        }
    }
}

fn invalid(reason: &str) -> BackendError {
    BackendError::setup(format!("invalid PKCS #11 URI: {reason}"), FORM)
}
