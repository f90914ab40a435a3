//! Calls for proofs: `genesis`, `proof`, and `verify`, which needs no node.

use std::{path::PathBuf, time::Duration};

use serde::Deserialize;
use serde_json::Value;
use weft_core::{
    codec::{Decode as _, Encode as _},
    genesis::Genesis,
};
use weft_sdk::{files::committee_file, query::proof, text::hex};

use super::{caller::HexBytes, client::Client};
use crate::failure::{Exit, Failure};

/// Time to wait for the signatures of the committee.
const PATIENCE: Duration = Duration::from_secs(30);

/// A proof, and the committee that must have signed it.
#[derive(Deserialize)]
pub(super) struct Claim {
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

impl Client {
    pub(super) async fn genesis(&self) -> Result<String, Failure> {
        Ok(hex(&self.node.genesis().await?.to_bytes()))
    }

    pub(super) async fn proof(&self, id: &str) -> Result<String, Failure> {
        let id = id.parse().map_err(Failure::usage)?;
        Ok(hex(&proof::download(&self.node, &id, 0, PATIENCE).await?))
    }
}

impl Claim {
    /// Returns the statements of the proof, as a browser gets them.
    pub(super) fn verify(&self) -> Result<Value, Failure> {
        let mut trust = self.trust.read()?;
        if let Input::File(file) = &self.trust
            && Genesis::from_bytes(&trust).is_err()
        {
            trust = committee_file::load(file)?.to_string().into_bytes();
        }
        let verdict = weft_verifier::check_proof(&trust, &self.proof.read()?);
        match serde_json::from_str(&verdict).map_err(Failure::failed)? {
            Verdict::Proven(statements) => Ok(statements),
            Verdict::Refused(cause) => Err(Failure::new(Exit::NotProven, cause)
                .next("do not rely on the content; as `trust`, pass the path of its genesis file")),
        }
    }
}

impl Input {
    fn read(&self) -> Result<Vec<u8>, Failure> {
        match self {
            Self::Bytes(bytes) => Ok(bytes.0.clone()),
            Self::File(file) => weft_durable::read_file(file).map_err(|error| {
                Failure::usage(format!("cannot read {}: {error}", file.display()))
            }),
        }
    }
}
