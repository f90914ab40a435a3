//! Counted streams of a fleet: the faucet pays the bonds, with the consent of the gateway.

use std::{path::Path, sync::Arc, time::Duration};

use weft_api::{Attach, FinalOutcome, Poster};
use weft_cli::failure::Failure;
use weft_core::{
    address::Address,
    epoch::PROTOCOL_BUNDLES,
    keys::Sign as _,
    tx::{CountStart, Payload, StreamName},
};
use weft_keys::key_file::Seed;

use super::deployment::Deployment;
use crate::gateway::stream;

/// Longest wait for the outcome of one body.
const OUTCOME_TIME_MAX: Duration = Duration::from_secs(60);

/// Starts a count for the stream of each sensor, and waits until all are final.
pub(super) async fn start(deployment: &Deployment, sensors: u32) -> Result<(), Failure> {
    let Deployment { net, gateway_key, protocol, .. } = deployment;
    if *protocol < PROTOCOL_BUNDLES {
        let cause = format!("counted streams need protocol 8, but the program has {protocol}");
        return Err(Failure::usage(cause).next("leave out --counted, or select a newer --program"));
    }
    let faucet = Arc::new(Seed::load(Path::new(&net.path("faucet.key")))?.key()?);
    let payer = Poster::open(net.client(0).clone(), faucet, Attach::Here).await?;
    let names = (0..sensors).map(|sensor| StreamName::parse(&stream(sensor)));
    let mut names = names.collect::<Result<Vec<_>, _>>().map_err(Failure::failed)?;
    names.sort_unstable();
    let issuer = Address::of(gateway_key.public_key().id());
    for streams in names.chunks(CountStart::STREAMS_MAX) {
        let start = CountStart { issuer, streams: streams.to_vec(), consent: None };
        let sequence = payer.next_sequence().await;
        let start = start.with_consent(&payer.genesis(), &payer.issuer(), sequence, gateway_key);
        let payload = Payload::CountStart(start.map_err(Failure::failed)?.into());
        let posted = payer.post_draft(|draft, next| draft.payload(next, payload.clone())).await?;
        let outcome = match payer.finish(posted.body, OUTCOME_TIME_MAX).await? {
            FinalOutcome::Outcome(status) => status.outcome.map(|outcome| outcome.code),
            FinalOutcome::Expired => None,
        };
        if outcome.as_deref() != Some("applied") {
            let outcome = outcome.as_deref().unwrap_or("expired");
            return Err(net.failure(&format!("the start of the counts has the outcome {outcome}")));
        }
    }
    Ok(())
}
