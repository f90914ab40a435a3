//! `weft device claim`, `presence`, `pair` and `login`: a device proves its key through a gateway.
//!
//! The consent to a claim comes from its key file, or from the device through its gateway.
//!
//! In a presence check, a person presses the button of a device. A device with a copied label lacks
//! the key, and the original is not in pairing mode.

use std::path::PathBuf;

use serde_json::json;
use tokio::time::{Duration, Instant, sleep};
use weft_api::{Authorities, ClientError, GatewayClient, LoginError, codes, machine_time};
use weft_core::{
    address::Address,
    codec::{Decode, Encode as _},
    digest::KeyId,
    keys::{HostVerifier, Verify as _},
    tx::{DeviceClaim, Payload},
};
use weft_device::{
    pairing::{
        ClaimRequest, Nonce, PAIRING_TIME, PairingResponder, PairingTopic, PresenceProof,
        decode_answer,
    },
    peer::{PeerError, Refusal},
};
use weft_registry::{Claim, DeviceName};
use weft_sdk::{
    Error, NamedDevice,
    account::address_of,
    addresses,
    devices::{Ledger, registry::RegistryAccess},
    files::committee_file,
    key_source,
};
use weft_text::labels;

use super::change::SignedBy;
use crate::{
    devices::{ManageArgs, SignerArgs, address_list::find_proof},
    failure::{Exit, Failure},
    output::Output,
};

/// HTTP address of a gateway with default settings.
const DEFAULT_GATEWAY: &str = "http://127.0.0.1:4880";

/// Pause between two requests to a gateway.
const POLL_PAUSE: Duration = Duration::from_millis(250);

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
    async fn ask<T: Decode>(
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
            let cause = format!("{url} would get the operator token without encryption");
            return Err(Failure::usage(cause).next(
                "use the HTTPS port of the gateway; in a trusted network, select the gateway with \
                 --devices http+insecure://HOST:PORT",
            ));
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
fn invalid_answer(cause: impl std::fmt::Display) -> Failure {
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

#[derive(Debug, clap::Args)]
#[command(mut_arg("signed_by", |argument| argument.requires("plain")))]
pub(super) struct ClaimArgs {
    /// Name of a device of the gateway. Without --plain, the device signs its consent in pairing
    /// mode. With --name: the address on its label, which the answer must match
    #[arg(required_unless_present = "device_key", conflicts_with = "device_key")]
    device: Option<String>,
    /// The device is a plain MQTT, HTTP or CoAP sensor without a key; also publishes its name
    #[arg(long, conflicts_with_all = ["device_key", "name", "proof"])]
    plain: bool,
    #[command(flatten)]
    signed_by: SignedBy,
    /// Key file of the device, which signs its consent. If others had the file, replace the key
    /// with `weft device key`
    #[arg(long, value_name = "FILE")]
    device_key: Option<PathBuf>,
    /// Name of the device on this machine; stored in claimed.toml beside the registry
    #[arg(long)]
    name: Option<DeviceName>,
    /// File of `weft device batch`, or its line for this device: proves manufacturer and model
    #[arg(long, value_name = "FILE")]
    proof: Option<PathBuf>,
    #[command(flatten)]
    pairing: PairingArgs,
    #[command(flatten)]
    signer: SignerArgs,
}

pub(super) async fn claim(
    gateway: &ManageArgs,
    args: ClaimArgs,
    output: Output,
) -> Result<(), Failure> {
    if args.plain {
        return args.claim_plain(gateway, output).await;
    }
    let registry = &gateway.open(args.signer.target.ca.as_deref(), output)?;
    let mut session = args.signer.manager(registry)?.session().await?;
    let genesis = session.poster.genesis();
    let owner = session.account.address();
    let sequence = session.reserve().await?;
    let (mut claim, name) = match &args.device_key {
        Some(file) => {
            let key = key_source::open(file)?;
            let device = address_of(Some(file))?;
            let claim = DeviceClaim::new(&genesis, &owner, sequence, device, &*key);
            (claim?, args.name.clone())
        }
        None => {
            let request = ClaimRequest { genesis, owner, sequence };
            let (claim, name) = args.pair(registry, &session.ledger, request, output).await?;
            (claim, Some(name))
        }
    };
    if claim.device == owner {
        return Err(Failure::usage("an account cannot claim itself")
            .next("pass the key of the device with --device-key, and your own with --key"));
    }
    let address = claim.device.text(session.ledger.kind);
    if let Some(file) = &args.proof {
        claim.batch = Some(find_proof(file, &address)?);
    }
    name.iter().try_for_each(|name| session.ledger.names.check_free(name, &address))?;
    let signed = session.sign(Payload::DeviceClaim(Box::new(claim)), Some(sequence)).await?;
    let applied = session.send(&signed).await?;
    output.applied(&applied, "claimed", &address, &[("device", address.clone())])?;
    let Some(name) = name else { return Ok(()) };
    let generation = session.ledger.node.device(&address).await.map_or(1, |one| one.generation);
    registry.link(&name, Claim::new(address, generation), &session.ledger.names).await?;
    output.note(&format!("`weft device name {name}` publishes the name for other machines"));
    Ok(())
}

impl ClaimArgs {
    async fn claim_plain(&self, gateway: &ManageArgs, output: Output) -> Result<(), Failure> {
        let client = self.signer.managing(gateway, output)?;
        let name = self.device.as_deref().unwrap_or_default();
        let signed_by = self.signed_by.signed_by.as_deref();
        let NamedDevice { address, signer, .. } =
            client.internal().claim_device(name, signed_by).await?;
        let value = json!({ "device": address, "name": name, "signer": signer });
        output.show(&value, || format!("claimed    {name} ({address})\nsigned by  {signer}"))
    }

    /// Returns the verified consent of a device of the gateway, and the name of the device.
    async fn pair(
        &self,
        registry: &RegistryAccess,
        ledger: &Ledger,
        request: ClaimRequest,
        output: Output,
    ) -> Result<(DeviceClaim, DeviceName), Failure> {
        let (name, label) = self.name_and_label(ledger)?;
        ledger.notes.note(&format!(
            "a plain MQTT sensor cannot pair: end this, and run `weft device claim {name} --plain`"
        ));
        let encoded = request.to_bytes();
        let claim: DeviceClaim = self
            .pairing
            .ask(registry, &name, PairingTopic::Claim, &encoded, &self.signer, output)
            .await?;
        let ClaimRequest { genesis, owner, sequence } = request;
        let message = DeviceClaim::message(&genesis, &owner, sequence, &claim.device);
        HostVerifier.verify(&claim.key, &message, &claim.signature).map_err(invalid_answer)?;
        if label.is_some_and(|label| label != claim.device) {
            let address = claim.device.text(ledger.kind);
            return Err(invalid_answer(format!(
                "{name} is {address}, not the device of the label"
            )));
        }
        Ok((claim, name))
    }

    fn name_and_label(&self, ledger: &Ledger) -> Result<(DeviceName, Option<Address>), Failure> {
        let device = self.device.as_deref().unwrap_or_default();
        if let Some(name) = &self.name {
            return Ok((name.clone(), Some(ledger.address(device)?)));
        }
        let name = device.parse().map_err(|error| {
            Failure::usage(error).next("with an address, pass the name at the gateway with --name")
        })?;
        Ok((name, None))
    }
}

#[derive(Debug, clap::Args)]
pub(super) struct PresenceArgs {
    /// Address on the label, or name of a claimed device
    device: String,
    /// Name of the device at the gateway [default: its name in claimed.toml]
    #[arg(long)]
    name: Option<DeviceName>,
    #[command(flatten)]
    pairing: PairingArgs,
    #[command(flatten)]
    signer: SignerArgs,
}

pub(super) async fn presence(
    registry: &RegistryAccess,
    args: PresenceArgs,
    output: Output,
) -> Result<(), Failure> {
    let ledger = args.signer.manager(registry)?.ledger().await?;
    let device = ledger.account(&args.device).await?;
    let address = device.text(ledger.kind);
    let name = args.name.as_ref().or_else(|| ledger.names.name(&address)).ok_or_else(|| {
        Failure::usage(format!("{address} has no name in claimed.toml"))
            .next("pass the name of the device at the gateway with --name")
    })?;
    let mut nonce = Nonce::default();
    getrandom::fill(&mut nonce).map_err(Failure::failed)?;
    let topic = PairingTopic::Presence;
    let proof: PresenceProof =
        args.pairing.ask(registry, name, topic, &nonce, &args.signer, output).await?;
    proof.verify(&nonce, &HostVerifier).map_err(invalid_answer)?;
    if proof.device != device || !is_current(&ledger, &device, proof.key.id()).await? {
        let cause = format!("{name} does not have the key of {address}; the label may be a copy");
        return Err(invalid_answer(cause));
    }
    let value = json!({ "device": address, "name": name, "present": true });
    output.show(&value, || format!("present    {name} ({address}) signed in pairing mode"))
}

/// Whether `key` signs for the account, or will do so once its device is enabled.
async fn is_current(ledger: &Ledger, account: &Address, key: KeyId) -> Result<bool, Failure> {
    let address = account.text(ledger.kind);
    match ledger.node.device(&address).await {
        Ok(device) => return Ok(device.key == Some(key)),
        Err(error) if error.has_code(codes::NOT_FOUND) => {}
        Err(error) => return Err(error.into()),
    }
    let stored = ledger.node.account(&address).await?.ledger;
    Ok(if stored.exists { stored.key == key.to_string() } else { account.first_key() == key })
}

#[derive(Debug, clap::Args)]
pub(super) struct PairArgs {
    /// Name of this device at its gateway
    name: DeviceName,
    /// Key file of this device
    #[arg(long, value_name = "FILE")]
    key: PathBuf,
    /// Token of this device; prefer the variable, which other users cannot see
    #[arg(long, value_name = "TOKEN", env = "WEFT_DEVICE_TOKEN", hide_env_values = true)]
    token: String,
    #[command(flatten)]
    gateway: GatewayArgs,
}

pub(super) async fn pair(args: PairArgs, output: Output) -> Result<(), Failure> {
    let key = key_source::open(&args.key)?;
    let name = args.name.as_str();
    let failed = |error| gateway_failure(&args.gateway.gateway, error);
    let gateway = args.gateway.client()?.with_token(&args.token);
    let mut device = PairingResponder::new(address_of(Some(&args.key))?, None);
    let start = machine_time();
    device.start_pairing(start);
    output.note("in pairing mode for 2 minutes; run `weft device claim` or `weft device presence`");
    for topic in [PairingTopic::Claim, PairingTopic::Presence].into_iter().cycle() {
        let request = gateway.take_request(name, topic).await.map_err(failed)?;
        let now = machine_time();
        if now >= start + PAIRING_TIME {
            break;
        }
        let Some(request) = request else {
            sleep(POLL_PAUSE).await;
            continue;
        };
        let answer = device.handle_request(topic, &request, &*key, now);
        match gateway.answer(name, topic, &answer.map_err(Failure::failed)?).await {
            Err(error) if error.has_code(codes::NO_REQUEST) => continue,
            answered => answered.map_err(failed)?,
        }
        if device.signed() == Some((topic, &request)) {
            let topic = topic.as_str();
            let value = json!({ "device": name, "signed": topic });
            return output.show(&value, || format!("signed     {topic} request for {name}"));
        }
    }
    Err(Failure::new(Exit::NotFound, "the pairing mode ended without a request")
        .next("run this command again, and `weft device claim` within 2 minutes"))
}

#[derive(Debug, clap::Args)]
pub(super) struct LoginArgs {
    /// Address or label of the gateway's account: `weft address --key weft-gateway.key`
    account: String,
    /// Key file of this device
    #[arg(long, value_name = "FILE")]
    key: PathBuf,
    /// Genesis or committee file of the network [default: that of `weft committee trust`]
    #[arg(long, value_name = "FILE")]
    committee: Option<PathBuf>,
    /// Id of the gateway's key after a rotation: `weft key show` at the gateway [default: the first
    /// key of its account]
    #[arg(long, value_name = "ID")]
    gateway_key: Option<KeyId>,
    #[command(flatten)]
    gateway: GatewayArgs,
}

pub(super) async fn login(args: LoginArgs, output: Output) -> Result<(), Failure> {
    let trust = committee_file::require(args.committee.as_deref())?;
    let account = addresses::parse(&labels::resolve(&args.account)?, trust.kind, Error::usage)?;
    let key = key_source::open(&args.key)?;
    let device = address_of(Some(&args.key))?;
    let mut seed = [0; 32];
    getrandom::fill(&mut seed).map_err(Failure::failed)?;
    let client = args.gateway.client()?;
    let pinned = args.gateway_key.unwrap_or(account.first_key());
    let login = client.login_at((trust, account), pinned, (device, &*key), &seed).await;
    let login = login.map_err(|error| match error {
        LoginError::Client(error) => gateway_failure(&args.gateway.gateway, error),
        LoginError::Handshake(PeerError::Key(error)) => Failure::from(error),
        LoginError::Handshake(refusal @ PeerError::Refused(_)) => {
            Failure::new(Exit::Refused, refusal)
                .next("check the device with `weft device show`, and devices.owners of the gateway")
        }
        LoginError::Handshake(PeerError::Unverified(Refusal::WrongKey)) => {
            Failure::new(Exit::NotProven, format!("the gateway does not sign with key {pinned}"))
                .next("check its address; after its rotation, name its key with --gateway-key ID")
        }
        other => Failure::new(Exit::NotProven, other).next("check the address of the gateway"),
    })?;
    let name = login.name;
    let token = login.token;
    let seconds = login.validity.as_millis() / 1_000;
    let value = json!({ "device": name, "token": token, "valid_seconds": seconds });
    output.show(&value, || {
        format!("device  {name}\ntoken   {token}  (valid for {} h)", seconds / 3_600)
    })
}
