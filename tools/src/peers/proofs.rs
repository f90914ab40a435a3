//! Proofs for peers: fetches the state proofs of an account and of its Grants into its credentials.
//!
//! Invariant: the file changes only after all proofs are verified against the trusted committee,
//! and never to an older state.

use std::{collections::BTreeSet, path::Path};

use weft_api::{ClientError, NodeClient, codes, names::PublishedName};
use weft_core::{
    address::Address,
    codec::Encode as _,
    device::{Actions, Device, Grant, GrantState},
    digest::BodyId,
    state_proof::StateProof,
    time::{Span, Time},
};
use weft_device::peer::Credentials;
use weft_readings::trusted;
use weft_sdk::{
    devices::{PAGE, await_proof, for_each},
    files::committee_file,
    ids::IdKind,
};
use weft_text::{
    files::{is_taken, replace_file},
    ids::ShortId,
};

use super::files::{CredentialsFile, GRANTS_MAX};
use crate::{
    failure::{Exit, Failure},
    output::Output,
};

/// The credentials to fetch.
pub(crate) struct Refresh<'a> {
    pub(crate) path: &'a Path,
    pub(crate) address: Address,
    pub(crate) committee: Option<&'a Path>,
    /// Further Grants to prove.
    pub(crate) grants: &'a [ShortId],
    /// A device whose Grants come first, so that no number of other Grants displaces them.
    pub(crate) peer: Option<Address>,
}

impl Refresh<'_> {
    /// Replaces the file, and returns its content.
    pub(crate) async fn run(
        &self,
        node: &NodeClient,
        output: Output,
    ) -> Result<CredentialsFile, Failure> {
        let Self { path, address, .. } = *self;
        let old = is_taken(path).then(|| CredentialsFile::load(path, &address)).transpose();
        let old = old.map_err(|failure| failure.next("remove the file, or select another one"))?;
        let trust = match (self.committee, &old) {
            (Some(file), _) => trusted::load(file)?,
            (None, Some(old)) => committee_file::newer_than(old.trust.clone())?,
            (None, None) => trusted::select_or_genesis(node, None).await?,
        };
        let known = old.as_ref().and_then(|old| old.proved_grants().ok()).unwrap_or_default();
        let known = known.iter().map(|(grant, _)| grant.id).collect();

        let text = address.text(trust.kind);
        let device = prove_self(node, &text).await?;
        let peer = match self.peer {
            Some(peer) => Some(node.device(&peer.text(trust.kind)).await?),
            None => None,
        };
        let mut grants = Vec::new();
        for id in self.find_grants(node, &text, peer.as_ref(), known, output).await? {
            grants.push(await_proof(async || node.grant_proof(id).await).await?);
        }
        let mut file = CredentialsFile { address, trust, handovers: Vec::new(), device, grants };
        // After the proofs, so that the handovers reach the committee that signed them.
        node.follow_handovers(&mut file.trust.clone(), |one| file.handovers.push(one.clone()))
            .await?;
        let older = file.handovers.len().saturating_sub(Credentials::HANDOVERS_MAX);
        file.handovers.drain(..older).for_each(|verified| file.trust.assume(&verified));

        let time = verify(&file)?;
        if old.as_ref().and_then(|old| verify(old).ok()).is_some_and(|before| time < before) {
            let cause = format!("the state of the node is older than that in {}", path.display());
            return Err(Failure::new(Exit::Refused, cause).next("retry later, or ask another node"));
        }
        replace_file(path, &file.to_bytes())?;
        Ok(file)
    }

    /// Returns the named Grants, those for `peer`, the `known` ones that still exist, and the
    /// others to `receiver`, up to the limit of a file.
    async fn find_grants(
        &self,
        node: &NodeClient,
        receiver: &str,
        peer: Option<&Device>,
        known: Vec<BodyId>,
        output: Output,
    ) -> Result<Vec<BodyId>, Failure> {
        let mut ids = Vec::new();
        let mut others = Vec::new();
        for id in self.grants {
            ids.push(IdKind::Grant.resolve(id, node).await?);
        }
        let is_for_peer = |grant: &Grant| {
            let named = grant.rights.device.map(|device| device.address);
            peer.is_some_and(|peer| grant.giver == peer.owner || named == Some(peer.id))
        };
        let fetch =
            async |after: Option<String>| node.grants_to(receiver, after.as_deref(), PAGE).await;
        for_each(fetch, |info| {
            let grant = info.decoded();
            let actions = info.decoded().rights.actions;
            let is_usable = actions.includes(Actions::READ) || actions.includes(Actions::COMMAND);
            let is_name = PublishedName::of(grant).is_some();
            let list = if is_for_peer(grant) { &mut ids } else { &mut others };
            // One more than the limit shows the excess.
            let has_room = list.len() <= GRANTS_MAX;
            if is_usable
                && !is_name
                && !info.void
                && grant.state != GrantState::Requested
                && has_room
            {
                list.push(grant.id);
            }
            Ok(())
        })
        .await?;
        for id in known {
            match node.grant(id).await {
                Ok(info) if !info.void => ids.push(id),
                Err(error) if !is_missing(&error) => return Err(error.into()),
                _ => output.note(&format!("grant {id} has ended")),
            }
        }
        let mut seen = BTreeSet::new();
        ids.append(&mut others);
        ids.retain(|id| seen.insert(*id));
        if ids.len() > GRANTS_MAX {
            output.note(&format!(
                "only {GRANTS_MAX} grants are saved; select others with --grant ID"
            ));
        }
        ids.truncate(GRANTS_MAX);
        Ok(ids)
    }
}

/// Returns the proof of the Device at `address`, or of its account if that is no Device.
async fn prove_self(node: &NodeClient, address: &str) -> Result<StateProof, Failure> {
    match await_proof(async || node.device_proof(address).await).await {
        Err(error) if error.code() == Some(codes::NOT_FOUND) => {}
        proof => return Ok(proof?),
    }
    await_proof(async || node.account_proof(address).await).await.map_err(|error| {
        let is_missing = error.code() == Some(codes::NOT_FOUND);
        let next = "claim a device with `weft device claim`; the account of a person needs any \
                    payment to it";
        if is_missing { error.next(next).into() } else { error.into() }
    })
}

fn is_missing(error: &ClientError) -> bool {
    error.problem().is_some_and(|problem| problem.status == 404)
}

/// Verifies all proofs, and returns the time of the own one.
fn verify(file: &CredentialsFile) -> Result<Time, Failure> {
    let invalid = |cause: &str| {
        Failure::new(Exit::NotProven, format!("invalid proof from the node: {cause}"))
            .next("check the committee file, or ask another node")
    };
    let mut verifier = file.verifier().map_err(|failure| invalid(failure.cause()))?;
    for proof in &file.grants {
        verifier.verify(proof, Span::default()).map_err(|why| invalid(&why.to_string()))?;
    }
    Ok(file.own_state().map_err(|failure| invalid(failure.cause()))?.1)
}
