//! Calls for proofs: `genesis`, `proof`, and `verify`, which needs no node.

use std::path::PathBuf;

use serde::Deserialize;
use serde_json::Value;
use weft_core::{
    codec::{Decode as _, Encode as _},
    genesis::Genesis,
};
use weft_sdk::{Client, Error, ErrorKind, files::committee_file, text::hex};

use crate::caller::HexBytes;

/// A proof, and the committee that must have signed it.
#[derive(Deserialize)]
pub(crate) struct Claim {
    proof: Input,
    trust: Input,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Input {
    Bytes(HexBytes),
    File(PathBuf),
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Verdict {
    Proven(Value),
    Refused(String),
}

pub(crate) async fn genesis(client: &Client) -> Result<String, Error> {
    Ok(hex(&client.node().genesis().await?.to_bytes()))
}

pub(crate) async fn proof(client: &Client, id: &str) -> Result<String, Error> {
    Ok(hex(&client.proof(id).await?))
}

impl Claim {
    /// Returns the statements of the proof, as a browser gets them.
    pub(crate) fn verify(&self) -> Result<Value, Error> {
        let mut trust = self.trust.read()?;
        if let Input::File(file) = &self.trust
            && Genesis::from_bytes(&trust).is_err()
        {
            trust = committee_file::load(file)?.to_string().into_bytes();
        }
        let verdict = weft_verifier::check_proof(&trust, &self.proof.read()?);
        match serde_json::from_str(&verdict).map_err(Error::failed)? {
            Verdict::Proven(statements) => Ok(statements),
            Verdict::Refused(cause) => Err(Error::new(ErrorKind::NotProven, cause)
                .next("do not rely on the content; as `trust`, pass the path of its genesis file")),
        }
    }
}

impl Input {
    fn read(&self) -> Result<Vec<u8>, Error> {
        match self {
            Self::Bytes(bytes) => Ok(bytes.0.clone()),
            Self::File(file) => weft_durable::read_file(file)
                .map_err(|error| Error::usage(format!("cannot read {}: {error}", file.display()))),
        }
    }
}
