//! Calls for proofs: `genesis`, `proof` and `range_proof`, and their verification without a node.

use std::path::PathBuf;

use serde::Deserialize;
use serde_json::Value;
use weft_core::{
    codec::{Decode as _, Encode as _},
    genesis::Genesis,
};
use weft_readings::trusted;
use weft_sdk::{Client, Error, ErrorKind, RangeCheck};
use weft_text::format::hex;

use super::{
    caller::{Caller, HexBytes},
    read,
};

/// Bytes of a range proof in one item.
const ITEM_BYTES: usize = 64 << 10;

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

/// Reports the file in pieces.
pub(crate) async fn range_proof(
    client: &Client,
    args: read::Args,
    caller: &Caller,
) -> Result<(), Error> {
    let (stream, options) = args.parse()?;
    for piece in client.range_proof(&stream, &options).await?.chunks(ITEM_BYTES) {
        caller.item(hex(piece)).await?;
    }
    Ok(())
}

impl Claim {
    /// Returns the statements of the proof, as a browser gets them.
    pub(crate) fn verify(&self) -> Result<Value, Error> {
        let verdict = weft_verifier::check_proof(&self.trusted()?, &self.proof.read()?);
        match serde_json::from_str(&verdict).map_err(Error::failed)? {
            Verdict::Proven(statements) => Ok(statements),
            Verdict::Refused(cause) => Err(Error::new(ErrorKind::NotProven, cause)
                .next("do not rely on the content; as `trust`, pass the path of its genesis file")),
        }
    }

    /// Reports the statement of a range proof, and then each reading.
    pub(crate) async fn verify_range(
        &self,
        check: &RangeCheck,
        caller: &Caller,
    ) -> Result<(), Error> {
        let trust = weft_verifier::read_trust(&self.trusted()?).map_err(|cause| {
            Error::usage(cause).next("as `trust`, pass the path of a genesis or committee file")
        })?;
        let range = check.verify(&self.proof.read()?, &trust)?;
        caller.item(&range).await?;
        for reading in range.readings() {
            caller.item(reading).await?;
        }
        Ok(())
    }

    /// An encoded genesis, or the text of a committee file.
    fn trusted(&self) -> Result<Vec<u8>, Error> {
        let bytes = self.trust.read()?;
        match &self.trust {
            Input::File(file) if Genesis::from_bytes(&bytes).is_err() => {
                Ok(trusted::load(file)?.to_string().into_bytes())
            }
            _ => Ok(bytes),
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
