//! `weft peer refresh`: fetches the state proofs of a device and of its Grants.
//!
//! Invariant: the file changes only after all proofs are verified against the trusted committee,
//! and never to an older state.

use std::path::PathBuf;

use serde_json::json;
use weft_client::{
    host::{ClientError, NodeClient, machine_time, names::PublishedName},
    peer::Credentials,
};
use weft_core::{
    address::Address,
    codec::Encode as _,
    device::{Actions, Device, GrantState},
    digest::BodyId,
    state_proof::StateProof,
    time::{Span, Time},
};
use weft_sdk::{
    account::is_taken,
    devices::{PAGE, await_proof, for_each},
    files::{committee_file, text_file},
    ids::{IdKind, ShortId},
};

use super::{
    DeviceArgs,
    files::{CredentialsFile, GRANTS_MAX},
};
use crate::{
    devices::view,
    failure::{Exit, Failure},
    output::Output,
    target::Target,
    time::span,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// Trusted genesis or committee file [default: that of the credentials, or that of `weft
    /// committee trust` if it is newer; else the genesis of the node]
    #[arg(long, value_name = "FILE")]
    committee: Option<PathBuf>,
    /// Also prove this grant, now and in later runs: a grant to anyone, or the parent of a token
    #[arg(long = "grant", value_name = "ID")]
    grants: Vec<ShortId>,
    #[command(flatten)]
    device: DeviceArgs,
    #[command(flatten)]
    target: Target,
}

pub(super) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let (node, address) = (args.target.client()?, args.device.address()?);
    let path = &args.device.credentials;
    let old = is_taken(path).then(|| args.device.load()).transpose();
    let old = old.map_err(|failure| failure.next("remove the file, or select another one"))?;
    let trust = match (&args.committee, &old) {
        (Some(file), _) => committee_file::load(file)?,
        (None, Some(old)) => committee_file::newer_than(old.trust.clone())?,
        (None, None) => committee_file::select_or_genesis(&node, None).await?,
    };
    let known = old.as_ref().and_then(|old| old.proved_grants().ok()).unwrap_or_default();
    let known = known.iter().map(|(grant, _)| grant.id).collect();

    let text = address.text(trust.kind);
    let device = await_proof(async || node.device_proof(&text).await).await?;
    let grants = prove_grants(&node, &text, (&args.grants, known), output).await?;
    let mut file = CredentialsFile { address, trust, handovers: Vec::new(), device, grants };
    // After the proofs, so that the handovers reach the committee that signed them.
    node.follow_handovers(&mut file.trust.clone(), |one| file.handovers.push(one.clone())).await?;
    let older = file.handovers.len().saturating_sub(Credentials::HANDOVERS_MAX);
    file.handovers.drain(..older).for_each(|verified| file.trust.assume(&verified));

    let (device, time) = verify(&file, &address)?;
    let before = old.as_ref().and_then(|old| verify(old, &address).ok());
    if before.is_some_and(|(_, before)| time < before) {
        let cause = format!("the state of the node is older than that in {}", path.display());
        return Err(Failure::new(Exit::Refused, cause).next("retry later, or ask another node"));
    }
    text_file::replace(path, &file.to_bytes())?;
    let (name, count, genesis) = (path.display(), file.grants.len(), file.trust.genesis);
    let value = json!({
        "file": name.to_string(), "address": text, "state": view::state(&device),
        "time": time.as_millis(), "grants": count, "genesis": genesis.to_string(),
    });
    output.show(&value, || {
        format!(
            "saved      {name}: state of {} ago\ndevice     {text}, {}\ngrants     {count}\n\
             genesis    {genesis}",
            span(machine_time().since(time).as_millis()),
            view::state(&device),
        )
    })
}

/// Proves the `named` Grants, the `known` ones that still exist, and those to `receiver`.
async fn prove_grants(
    node: &NodeClient,
    receiver: &str,
    (named, known): (&[ShortId], Vec<BodyId>),
    output: Output,
) -> Result<Vec<StateProof>, Failure> {
    let mut ids = Vec::new();
    let mut add = |id| {
        // One more than the limit shows the excess.
        if ids.len() <= GRANTS_MAX && !ids.contains(&id) {
            ids.push(id);
        }
    };
    for id in named {
        add(id.resolve(node, IdKind::Grant).await?);
    }
    for id in known {
        match node.grant(id).await {
            Ok(info) if !info.void => add(id),
            Err(error) if !is_missing(&error) => return Err(error.into()),
            _ => output.note(&format!("grant {id} has ended")),
        }
    }
    let fetch =
        async |after: Option<String>| node.grants_to(receiver, after.as_deref(), PAGE).await;
    for_each(fetch, |info| {
        let (grant, actions) = (info.decoded(), info.decoded().rights.actions);
        let is_usable = actions.includes(Actions::READ) || actions.includes(Actions::COMMAND);
        let is_name = PublishedName::of(grant).is_some();
        if is_usable && !is_name && !info.void && grant.state != GrantState::Requested {
            add(grant.id);
        }
        Ok(())
    })
    .await?;
    if ids.len() > GRANTS_MAX {
        output.note(&format!("only {GRANTS_MAX} grants are saved; select others with --grant ID"));
    }
    let mut proofs = Vec::new();
    for id in ids.into_iter().take(GRANTS_MAX) {
        proofs.push(await_proof(async || node.grant_proof(id).await).await?);
    }
    Ok(proofs)
}

fn is_missing(error: &ClientError) -> bool {
    error.problem().is_some_and(|problem| problem.status == 404)
}

/// Verifies all proofs, and returns the Device with the time of its proof.
fn verify(file: &CredentialsFile, address: &Address) -> Result<(Device, Time), Failure> {
    let invalid = |cause: &str| {
        Failure::new(Exit::NotProven, format!("invalid proof from the node: {cause}"))
            .next("check the committee file, or ask another node")
    };
    let mut verifier = file.verifier().map_err(|failure| invalid(failure.cause()))?;
    let mut verify =
        |proof| verifier.verify(proof, Span::default()).map_err(|why| invalid(&why.to_string()));
    file.grants.iter().try_for_each(|proof| verify(proof).map(drop))?;
    let state = verify(&file.device)?;
    let device = state.device(address).ok_or_else(|| invalid("it shows another device"))?;
    Ok((device.clone(), state.time))
}
