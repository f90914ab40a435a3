//! Entries of the registry: `weft device new` and `token`.

use std::net::SocketAddr;

use clap::ArgGroup;
use weft_gateway::device::DeviceName;
use weft_sdk::{
    DeviceToken, NewDevice,
    devices::{names::DEV_REGISTRY, registry::RegistryAccess},
};

use super::{
    company::{self, CompanyArgs},
    input::InputArgs,
    name::SignedBy,
};
use crate::{
    devices::SignerArgs, failure::Failure, files::platform::canonical_path, output::Output,
};

#[derive(Debug, clap::Args)]
#[command(mut_arg("signed_by", |argument| argument.requires("claimed")))]
#[command(group = ArgGroup::new("claimed").args(["claim", "company"]).multiple(true))]
#[command(group = ArgGroup::new("sealed").args(["private", "company"]).multiple(true))]
pub(super) struct NewArgs {
    /// Name: 1 to 48 letters, digits or characters of `._-:@`
    name: DeviceName,
    /// Also become its owner on the ledger and publish its name; for a sensor without a key
    #[arg(long)]
    claim: bool,
    #[command(flatten)]
    signed_by: SignedBy,
    /// Batch readings: post up to 256 readings of a stream, or those of ten seconds, as one
    /// transaction
    #[arg(long)]
    batch: bool,
    /// Maximum number of messages per day [default: 1000000]
    #[arg(long, value_name = "COUNT")]
    messages: Option<u64>,
    /// Maximum number of bytes per day [default: 536870912]
    #[arg(long, value_name = "BYTES")]
    bytes: Option<u64>,
    /// Maximum proof of work that the gateway spends per day, in hash attempts: about 4096 per
    /// transaction on a `weft dev` network [default: 8589934592]
    #[arg(long, value_name = "TRIES")]
    work: Option<u64>,
    /// Keep the readings at the gateway, and post only sealed batches. Readers need a grant, and
    /// each access leaves a receipt. The device must be claimed under this name
    #[arg(long)]
    private: bool,
    /// UDP address on which the gateway serves the readers of all private devices [default:
    /// unchanged; at first 127.0.0.1:4884, and all interfaces with an advertised host]
    #[arg(long, value_name = "ADDRESS:PORT", requires = "sealed", value_parser = parse_listen)]
    listen: Option<SocketAddr>,
    #[command(flatten)]
    company: CompanyArgs,
    #[command(flatten)]
    input: InputArgs,
    #[command(flatten)]
    signer: SignerArgs,
}

pub(super) fn parse_listen(text: &str) -> Result<SocketAddr, &'static str> {
    let address = text.parse().ok().filter(|address: &SocketAddr| address.port() != 0);
    address.ok_or("expected an IP address with a port other than 0, such as 0.0.0.0:4884")
}

pub(super) async fn add(
    registry: &RegistryAccess,
    args: NewArgs,
    output: Output,
) -> Result<(), Failure> {
    let context = args.company.context(registry, &args.name, &args.signer)?;
    let is_company = context.is_some();
    let mut device = NewDevice::new(args.name.as_str());
    device.claim = args.claim || is_company;
    device.signed_by = args.signed_by.signed_by;
    device.batch = args.batch || is_company;
    device.private = args.private || is_company;
    device.listen = args.listen;
    device.input = args.input.into_settings();
    let quota = &mut device.quota;
    quota.messages_per_day = args.messages.unwrap_or(quota.messages_per_day);
    quota.bytes_per_day = args.bytes.unwrap_or(quota.bytes_per_day);
    quota.work_per_day = args.work.unwrap_or(quota.work_per_day);
    let advertiser = args.signer.target.advertiser(output)?;
    let token = args.signer.manager(registry)?.add(&device, advertiser.clone()).await?;
    let epcis = context.as_ref().and_then(|context| context.company.as_deref());
    show_token(registry, &token, epcis, output)?;
    if let Some(url) = epcis.and_then(|url| advertiser.url(url)) {
        output
            .note(&format!("other machines use {url}, if http.listen of the gateway admits them"));
    }
    context.map_or(Ok(()), |context| company::save(&args.name, context, &token.token, output))
}

/// Prints a new token. `epcis` is the address of a company.
pub(super) fn show_token(
    registry: &RegistryAccess,
    DeviceToken { name, token, address, endpoint, .. }: &DeviceToken,
    epcis: Option<&str>,
    output: Output,
) -> Result<(), Failure> {
    let [address, endpoint] = [address, endpoint].map(Option::as_deref);
    let file = canonical_path(registry.location()).ok();
    let path = file.as_deref().unwrap_or(registry.location()).display().to_string();
    let is_dev = canonical_path(DEV_REGISTRY).ok().zip(file).map(|(dev, file)| dev == file);
    let mut fields = vec![("device", name.as_str()), ("token", token), ("file", &path)];
    fields.extend(endpoint.map(|endpoint| ("gateway", endpoint)));
    fields.extend(address.map(|address| ("address", address)));
    fields.extend(epcis.map(|url| ("epcis", url)));
    output.show(&serde_json::Value::from_iter(fields), || {
        let mut lines = vec![format!("device  {name}\ntoken   {token}  (shown only once)")];
        lines.extend(address.map(|address| format!("claimed {address}")));
        let claim = format!("weft device claim {name} --plain");
        let publish = format!("mosquitto_pub -t up/{name}/temp -u {name} -P {token} -q 1 -m 21.4");
        lines.push(match (address, endpoint) {
            (None, None) => format!("try     {publish}\nown it  {claim}"),
            (None, Some(_)) => {
                format!("private refuses readings until claimed: {claim}\nthen    {publish}")
            }
            (Some(_), None) => format!("try     {publish}"),
            (Some(_), Some(_)) => match epcis {
                Some(url) => format!("epcis   {url}\ntry     weft trace capture FILE"),
                None => format!("private readers need a grant\ntry     {publish}"),
            },
        });
        lines.extend(endpoint.map(|endpoint| format!("readers use --gateway {endpoint}")));
        lines.push(match is_dev {
            _ if registry.is_remote() => format!("stored  at the gateway {path}"),
            Some(true) => format!("file    {path}, read by the gateway of `weft dev`"),
            _ => format!("file    {path}, read by `weft gateway --devices {path}`"),
        });
        lines.join("\n")
    })?;
    if is_dev == Some(false) {
        output.note(&format!(
            "the gateway of `weft dev` reads another file; select it with --devices {DEV_REGISTRY}"
        ));
    }
    Ok(())
}
