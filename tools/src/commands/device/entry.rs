//! Entries of the registry: `weft device new` and `token`.
//!
//! Invariant: a token is printed once, when it is created. The file holds only its hash.

use std::path::Path;

use clap::{ArgGroup, builder::Resettable};
use weft_gateway::device::{Device, DeviceName, Quota, Registrar, Registry};
use weft_sdk::devices::{
    names::{DEV_REGISTRY, DeviceNames},
    private::{Credential, advertised_listen, socket},
};

use super::{
    company::{self, CompanyArgs},
    name::SignedBy,
    plain,
};
use crate::{
    devices::{SignerArgs, input::InputArgs, private},
    failure::Failure,
    files::platform::canonical_path,
    output::Output,
};

#[derive(Debug, clap::Args)]
#[command(mut_arg("signed_by", |argument| argument.requires("claimed")))]
#[command(mut_arg("listen", |argument| argument.requires(Resettable::Reset).requires("sealed")))]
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
    /// Maximum number of messages per day [default: 200000]
    #[arg(long, value_name = "COUNT")]
    messages: Option<u64>,
    /// Maximum number of bytes per day [default: 67108864]
    #[arg(long, value_name = "BYTES")]
    bytes: Option<u64>,
    /// Maximum proof of work that the gateway spends per day, in hash attempts: about 4096 per
    /// transaction on a `weft dev` network [default: 8589934592]
    #[arg(long, value_name = "TRIES")]
    work: Option<u64>,
    #[command(flatten)]
    private: private::Args,
    #[command(flatten)]
    company: CompanyArgs,
    #[command(flatten)]
    input: InputArgs,
    #[command(flatten)]
    signer: SignerArgs,
}

pub(super) async fn add(file: &Path, mut args: NewArgs, output: Output) -> Result<(), Failure> {
    let context = args.company.context(file, &args.name, &args.signer)?;
    if context.is_some() {
        (args.claim, args.batch, args.private.private) = (true, true, true);
    }
    let (name, usual) = (&args.name, Quota::default());
    let mut advertiser = args.signer.target.advertiser(output)?;
    // The claim comes first: a refused claim leaves no entry whose token nobody has seen.
    if args.claim {
        args.check_new(&Registry::load(file)?)?;
        let mut session = args.signer.open(Some(file), output).await?;
        advertiser = session.ledger.advertiser()?;
        let gateway = args.signed_by.account(file, &session.ledger).await?;
        plain::claim(file, name, gateway, &mut session, output).await?;
    }
    if args.private.private && args.private.listen.is_none() {
        args.private.listen = advertised_listen(file, &advertiser).await?;
    }
    let quota = Quota {
        messages_per_day: args.messages.unwrap_or(usual.messages_per_day),
        bytes_per_day: args.bytes.unwrap_or(usual.bytes_per_day),
        work_per_day: args.work.unwrap_or(usual.work_per_day),
    };
    let mut registrar = Registrar::open(file)?;
    args.check_new(&registrar.registry)?;
    args.input.apply(&registrar, file, name)?;
    args.private.apply(&registrar, file, name)?;
    let token = Credential::generate(file, name)?;
    let device = Device { batch: args.batch, quota, ..Device::new(token.hash) };
    registrar.registry.devices.insert(name.clone(), device);
    registrar.store()?;
    show_token(
        file,
        name,
        &token,
        context.as_ref().and_then(|one| one.company.as_deref()),
        output,
    )?;
    if args.private.private {
        // Warns if partners cannot reach the printed endpoint.
        advertiser.reader_endpoint(socket(file)?);
    }
    let Some(context) = context else { return Ok(()) };
    if let Some(url) = context.company.as_deref().and_then(|url| advertiser.url(url)) {
        output
            .note(&format!("other machines use {url}, if http.listen of the gateway admits them"));
    }
    company::save(name, context, &token.token, output)
}

impl NewArgs {
    fn check_new(&self, registry: &Registry) -> Result<(), Failure> {
        let name = &self.name;
        if !registry.devices.contains_key(name) {
            return Ok(());
        }
        Err(Failure::usage(format!("device {name} already exists")).next(if self.claim {
            format!("claim it with `weft device claim {name} --plain`")
        } else {
            format!("replace its token with `weft device token {name}`")
        }))
    }
}

/// Gives the device a new token, which ends the old one.
pub(super) fn replace_token(file: &Path, name: &DeviceName) -> Result<Credential, Failure> {
    let token = Credential::generate(file, name)?;
    change(file, name, |device| device.token = token.hash)?;
    Ok(token)
}

pub(super) fn change(
    file: &Path,
    name: &DeviceName,
    change: impl FnOnce(&mut Device),
) -> Result<(), Failure> {
    let mut registrar = Registrar::open(file)?;
    change(registrar.registry.devices.get_mut(name).ok_or_else(|| not_listed(file, name))?);
    Ok(registrar.store()?)
}

pub(super) fn not_listed(file: &Path, name: &DeviceName) -> Failure {
    Failure::usage(format!("{} does not contain device {name}", file.display()))
        .next("list the devices with `weft device list`")
}

/// Prints a new token. `epcis` is the address of a company.
pub(super) fn show_token(
    file: &Path,
    name: &DeviceName,
    Credential { token, endpoint, .. }: &Credential,
    epcis: Option<&str>,
    output: Output,
) -> Result<(), Failure> {
    // A damaged file of names must not hide the token.
    let names = DeviceNames::load(file).unwrap_or_default();
    let (address, endpoint) = (names.address(name.as_str()), endpoint.as_deref());
    let file = canonical_path(file).unwrap_or_else(|_| file.to_owned());
    let (token, path) = (token.as_str(), file.display().to_string());
    let is_dev = canonical_path(DEV_REGISTRY).ok().map(|dev| dev == file);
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
