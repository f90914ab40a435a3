//! Requests to a device in pairing mode, through its gateway.

use std::path::PathBuf;

use tokio::time::{Duration, Instant, sleep};
use weft_client::{
    host::{Authorities, ClientError, GatewayClient, codes},
    pairing::{PairingTopic, decode_answer},
};
use weft_core::codec::Decode;
use weft_gateway::device::DeviceName;
use weft_sdk::devices::registry::RegistryAccess;

use crate::{
    devices::SignerArgs,
    failure::{Exit, Failure},
    output::Output,
};

/// HTTP address of a gateway with default settings.
const DEFAULT_GATEWAY: &str = "http://127.0.0.1:4880";

/// Pause between two requests to a gateway.
pub(super) const POLL_PAUSE: Duration = Duration::from_millis(250);

/// Arguments of commands that ask a device.
#[derive(Debug, clap::Args)]
pub(super) struct PairingArgs {
    /// HTTP address of the gateway of the device [default: that of the registry's running gateway,
    /// or `http://127.0.0.1:4880`]
    #[arg(long, value_name = "URL")]
    gateway: Option<String>,
    /// How long to wait for the pairing mode of the device, in seconds
    #[arg(long, value_name = "S", default_value_t = 120)]
    patience: u32,
}

/// Arguments of commands that run on a device, and need no node.
#[derive(Debug, clap::Args)]
pub(super) struct GatewayArgs {
    /// HTTP address of the gateway
    #[arg(long, value_name = "URL", default_value = DEFAULT_GATEWAY)]
    pub(super) gateway: String,
    /// PEM file with additional trusted certificate authorities
    #[arg(long, value_name = "FILE", env = "WEFT_CA_FILE")]
    ca: Option<PathBuf>,
}

impl GatewayArgs {
    pub(super) fn client(&self) -> Result<GatewayClient, Failure> {
        let authorities = self.ca.as_deref().map(Authorities::load).transpose();
        let authorities = authorities.map_err(Failure::usage)?.unwrap_or_default();
        GatewayClient::new(&self.gateway, authorities)
            .map_err(|error| gateway_failure(&self.gateway, error))
    }
}

impl PairingArgs {
    /// Repeats a request until the device signs it. `registry` selects the operator token.
    pub(super) async fn ask<T: Decode>(
        &self,
        registry: &RegistryAccess,
        name: &DeviceName,
        topic: PairingTopic,
        request: &[u8],
        signer: &SignerArgs,
        output: Output,
    ) -> Result<T, Failure> {
        // The token of a selected URL goes to no other address.
        let url = gateway_url(self.gateway.as_deref().filter(|_| !registry.is_remote()), registry);
        let failed = |error| gateway_failure(&url, error);
        let gateway = GatewayClient::new(&url, signer.authorities()?).map_err(failed)?;
        let gateway = gateway.with_token(&registry.operator_token(name)?);
        if self.gateway.is_some() && !registry.is_remote() && !gateway.is_confidential() {
            output.note(&format!("warning: {url} gets the operator token without encryption"));
        }
        let until = Instant::now() + Duration::from_secs(self.patience.into());
        output.note(&format!("waiting for {name}: press its pairing button"));
        loop {
            let state = match gateway.ask(name.as_str(), topic, request).await {
                Ok(answer) => match decode_answer(&answer).map_err(invalid_answer)? {
                    Some(answer) => return Ok(answer),
                    None => "is not in pairing mode",
                },
                Err(ClientError::Refused(problem)) if problem.code == codes::NO_ANSWER => {
                    "does not answer"
                }
                Err(error) if error.has_code("no_device") && lacks(registry, name).await => {
                    return Err(registry.unknown(name).into());
                }
                Err(error) => return Err(failed(error)),
            };
            if Instant::now() >= until {
                return Err(Failure::new(Exit::Refused, format!("device {name} {state}")).next(
                    "connect the device and press its pairing button; if you did, its label may \
                     be a copy",
                ));
            }
            sleep(POLL_PAUSE).await;
        }
    }
}

/// Whether `registry` is that of a running gateway, and has no entry for `name`.
async fn lacks(registry: &RegistryAccess, name: &DeviceName) -> bool {
    registry.url().is_some() && matches!(registry.is_listed(name).await, Ok(false))
}

/// The HTTP address `given`, or else that of the gateway of `registry`.
pub(super) fn gateway_url(given: Option<&str>, registry: &RegistryAccess) -> String {
    let known = given.map(str::to_owned).or_else(|| registry.url());
    known.unwrap_or_else(|| DEFAULT_GATEWAY.to_owned())
}

/// Failure for an answer that proves nothing.
pub(super) fn invalid_answer(cause: impl std::fmt::Display) -> Failure {
    Failure::new(Exit::NotProven, format!("invalid answer of the device: {cause}"))
        .next("do not trust this device; check its label and its name at the gateway")
}

/// Failure of a request to the gateway at `url`.
pub(super) fn gateway_failure(url: &str, error: ClientError) -> Failure {
    let (exit, reason) = match error {
        ClientError::Url { reason, .. } => (Exit::Usage, reason),
        ClientError::Unreachable { reason, .. } => (Exit::Unreachable, reason),
        other => return Failure::from(other).during(format!("the gateway at {url} refused")),
    };
    Failure::new(exit, format!("cannot reach the gateway at {url}: {reason}"))
        .next("pass the HTTP address that `weft gateway` prints with --gateway")
}
