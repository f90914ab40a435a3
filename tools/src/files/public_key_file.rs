//! Public key files (`node.pub`): the key with which governors make a node a validator.
//!
//! ```text
//! node = "the id of the key"
//! scheme = "ml-dsa-44"
//! key = "all its bytes in hexadecimal digits"
//! ```
//! Invariant: a file that loads contains the key of the node that the file names. Errors never
//! quote the file, which can be a secret key by mistake.

use std::{error::Error, path::Path};

use data_encoding::HEXLOWER_PERMISSIVE;
use serde::Deserialize;
use weft_core::keys::{PublicKey, Scheme};
use weft_text::{
    files::{create_file, load_file},
    format::hex,
};

use crate::failure::Failure;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Fields {
    node: String,
    scheme: String,
    key: String,
}

/// Creates a public key file. Never overwrites a file.
pub(crate) fn store(key: &PublicKey, file: &Path) -> Result<(), Failure> {
    let node = key.id();
    let scheme = key.scheme().name();
    let key = hex(key.as_bytes());
    let text = format!("node = \"{node}\"\nscheme = \"{scheme}\"\nkey = \"{key}\"\n");
    Ok(create_file(file, &text)?)
}

/// Reads a public key file.
pub(crate) fn load(file: &Path) -> Result<PublicKey, Failure> {
    Ok(load_file(file, "a public key file of a node", parse).map_err(|failure| {
        failure.next("name the node.pub of the node; `weft key public node.key` creates the file")
    })?)
}

fn parse(text: &str) -> Result<PublicKey, Box<dyn Error>> {
    let fields: Fields = toml::from_str(text).map_err(|error| error.message().to_owned())?;
    let bytes = HEXLOWER_PERMISSIVE.decode(fields.key.as_bytes())?;
    let key = PublicKey::new(fields.scheme.parse()?, bytes.into())?;
    if key.id().to_string() != fields.node {
        return Err(format!("the key has the id {}, but the file names another", key.id()).into());
    }
    if key.scheme() != Scheme::MlDsa44 {
        return Err(format!("the scheme is {}, and nodes use ml-dsa-44", key.scheme()).into());
    }
    Ok(key)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use weft_core::keys::Sign as _;
    use weft_keys::Seed;

    use super::*;

    #[test]
    fn refuses_changed_files_and_does_not_quote_secret_keys() {
        let dir = tempfile::tempdir().unwrap();
        let (public, secret) = (dir.path().join("node.pub"), dir.path().join("node.key"));
        let seed = Seed { scheme: Scheme::MlDsa44, bytes: [0x5e; 32] };
        let key = seed.key().unwrap().public_key().clone();
        seed.store(&secret).unwrap();
        store(&key, &public).unwrap();
        assert_eq!(load(&public).unwrap(), key);
        assert!(store(&key, &secret).unwrap_err().cause().contains("already exists"));
        assert!(!load(&secret).unwrap_err().cause().contains("5e5e5e5e"));

        let text = fs::read_to_string(&public).unwrap();
        fs::write(&public, text.replace(&hex(&key.as_bytes()[..4]), "00000000")).unwrap();
        assert!(load(&public).unwrap_err().cause().contains("names another"));
    }
}
