//! Recovery files: a handover without signatures, which each operator accepts for the own node.
//!
//! Invariant: the id of a file that loads covers network, config and last commit, so operators can
//! compare files by their ids.

use std::{error::Error, path::Path};

use data_encoding::HEXLOWER;
use serde::Deserialize;
use weft_api::{NodeClient, network::TrustError};
use weft_core::{
    codec::{Decode as _, Encode as _},
    epoch::{Handover, Trust},
    tx::NetworkId,
};
use weft_text::{
    files::{create_file, load_file},
    format::hex,
};

use crate::failure::Failure;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Fields {
    id: String,
    handover: String,
}

/// The id of the file with `handover`.
pub(super) fn id(handover: &Handover) -> String {
    handover.vote().id.to_string()
}

/// Creates a recovery file. Never overwrites a file.
pub(super) fn store(handover: &Handover, file: &Path) -> Result<(), Failure> {
    let text = format!(
        "# Recovery file of a Weft network, for `weft committee recover FILE`. Not secret.\n\
         id = \"{}\"\nhandover = \"{}\"\n",
        id(handover),
        hex(&handover.to_bytes()),
    );
    Ok(create_file(file, &text)?)
}

/// Whether the node has started an epoch with `handover`.
pub(super) async fn is_applied(handover: &Handover, node: &NodeClient) -> Result<bool, Failure> {
    match node.network_config(handover.config.number).await {
        Err(error) if error.problem().is_some_and(|problem| problem.status == 404) => Ok(false),
        known => Ok(known?.handover() == Some(handover)),
    }
}

/// Fails unless signatures lead from `trust` to the committee that `handover` replaces. Otherwise
/// an earlier recovery lies between, after which the trusted committee proves nothing.
pub(super) async fn check_next(
    trust: &Trust,
    handover: &Handover,
    node: &NodeClient,
) -> Result<(), TrustError> {
    let mut reached = trust.clone();
    let epoch = handover.config.number;
    let replaced = handover.last.leader.round.epoch();
    match node.advance_trust(&mut reached).await {
        Err(TrustError::Unsigned(next)) if next == epoch && reached.config.number >= replaced => {
            Ok(())
        }
        Err(error) if !matches!(error, TrustError::Unsigned(next) if next >= epoch) => Err(error),
        _ => Err(TrustError::OtherConfig(replaced)),
    }
}

/// Whether `file` has the fields of a recovery file.
pub(super) fn is_one(file: &Path) -> bool {
    load_file(file, "a recovery file", toml_fields).is_ok()
}

fn toml_fields(text: &str) -> Result<Fields, String> {
    toml::from_str(text).map_err(|error| error.message().to_owned())
}

/// Reads a recovery file of `network`.
pub(super) fn load(file: &Path, network: NetworkId) -> Result<Handover, Failure> {
    let loaded = load_file(file, "a valid recovery file", |text| parse(text, network));
    Ok(loaded
        .map_err(|failure| failure.next("use the file of `weft committee recover --out FILE`"))?)
}

fn parse(text: &str, network: NetworkId) -> Result<Handover, Box<dyn Error>> {
    let fields = toml_fields(text)?;
    let handover = Handover::from_bytes(&HEXLOWER.decode(fields.handover.as_bytes())?)?;
    if id(&handover) != fields.id {
        return Err("the content differs from the id".into());
    }
    if handover.last.network != network {
        return Err(format!("its network is {}, not {network}", handover.last.network).into());
    }
    handover.config.check()?;
    Ok(handover)
}
