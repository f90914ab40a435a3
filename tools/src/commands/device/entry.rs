//! `weft device new`, `set` and `token`: the entry of a device or a company at its gateway.

use std::{net::SocketAddr, path::Path};

use clap::{ArgGroup, builder::NonEmptyStringValueParser};
use jiff::tz::TimeZone;
use serde_json::json;
use weft_api::NodeClient;
use weft_core::{address::NetworkKind, tx::NetworkId};
use weft_input::timestamp::parse_zone;
use weft_registry::{
    DeviceName, DeviceRecord, InputSettings, Quota, QuotaChange, RetainMode, TopicPattern,
    TopicRule,
};
use weft_sdk::{
    Client, DeviceToken, Error, NewDevice, Notes,
    addresses::remembered_kind,
    advertise::Advertiser,
    devices::{
        names::{DEV_REGISTRY, is_url},
        registry::RegistryAccess,
    },
    files::contexts::{self, Context, Contexts, VARIABLE},
};
use weft_site_api::{api::SiteStatus, rights::DeviceRights};
use weft_text::format::url_host;

use super::{
    change::SignedBy,
    correct::{Privacy, set_privacy},
    gateway_location,
    pairing::{gateway_failure, gateway_url},
    parse_name, rights,
};
use crate::{
    args::declaration::DeclarationArgs,
    devices::{ManageArgs, SignerArgs},
    failure::{Exit, Failure},
    files::platform::canonical_path,
    output::Output,
};

/// The readers of a device of a site.
const ONLY_YOU: &str = "private: only you read it, until you share it";
const AT_THE_SITE: &str = "private: its readings stay off the ledger";
const PUBLIC: &str = "public: each node of the network gets its readings";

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
    #[command(flatten)]
    quota: QuotaArgs,
    /// Keep the readings at the gateway, and post only sealed batches. Readers need a grant, and
    /// each access leaves a receipt. The device must be claimed under this name
    #[arg(long)]
    private: bool,
    /// Put its readings on the ledger, where each node has them for good [default: private at a
    /// site; elsewhere public, after a question at a terminal]
    #[arg(long, conflicts_with = "sealed")]
    public: bool,
    /// At a site: extend the earlier sales, reader tokens and shares whose patterns match the
    /// device to it [default: ask at a terminal, and otherwise leave the device out]
    #[arg(long)]
    inherit: bool,
    /// UDP address on which the gateway serves the readers of all private devices [default:
    /// unchanged; at first 127.0.0.1:4884, and all interfaces with an advertised host]
    #[arg(long, value_name = "ADDRESS:PORT", requires = "sealed", value_parser = parse_listen)]
    listen: Option<SocketAddr>,
    /// Shorten a topic that exceeds a stream name level by level, so that patterns such as
    /// `zigbee2mqtt/#` still match it; the default at a site
    #[arg(long)]
    keep_levels: bool,
    #[command(flatten)]
    company: CompanyArgs,
    #[command(flatten)]
    input: InputArgs,
    #[command(flatten)]
    signer: SignerArgs,
}

/// Options for the daily quota of one device.
#[derive(Debug, clap::Args)]
pub(super) struct QuotaArgs {
    /// Maximum number of messages per day [default for a new device: 1000000]
    #[arg(long, value_name = "COUNT")]
    messages: Option<u64>,
    /// Maximum number of bytes per day [default for a new device: 536870912]
    #[arg(long, value_name = "BYTES")]
    bytes: Option<u64>,
    /// Maximum proof of work that the gateway spends per day, in hash attempts: about 4096 per
    /// transaction on a `weft dev` network [default for a new device: 8589934592]
    #[arg(long, value_name = "TRIES")]
    work: Option<u64>,
}

impl QuotaArgs {
    pub(super) fn change(&self) -> QuotaChange {
        QuotaChange {
            messages_per_day: self.messages,
            bytes_per_day: self.bytes,
            work_per_day: self.work,
        }
    }

    /// Changes the quota of a device, unless no option is set. Returns the new quota.
    async fn apply(&self, client: &Client, name: &DeviceName) -> Result<Option<Quota>, Failure> {
        if self.change() == QuotaChange::default() {
            return Ok(None);
        }
        Ok(client.internal().set_device_quota(name, self.change()).await?)
    }
}

pub(super) fn parse_listen(text: &str) -> Result<SocketAddr, &'static str> {
    let address = text.parse().ok().filter(|address: &SocketAddr| address.port() != 0);
    address.ok_or("expected an IP address with a port other than 0, such as 0.0.0.0:4884")
}

pub(super) async fn add(
    gateway: &ManageArgs,
    args: NewArgs,
    output: Output,
) -> Result<(), Failure> {
    let client = args.signer.managing(gateway, output)?;
    let context = args.company.context(&client, &args.name, &args.signer)?;
    let is_company = context.is_some();
    let mut device = NewDevice::new(args.name.as_str());
    device.claim = args.claim || is_company;
    device.signed_by = args.signed_by.signed_by;
    device.batch = args.batch || is_company;
    device.private = args.private || is_company;
    device.public = args.public;
    device.listen = args.listen;
    device.input = args.input.into_settings();
    device.input.keep_levels = args.keep_levels.then_some(true);
    device.quota = args.quota.change().applied_to(device.quota);
    let location = gateway_location(&client)?;
    if args.inherit {
        client.internal().require_site()?;
    }
    let name = args.name.as_str();
    if !device.private && !device.public && client.internal().site().is_none() {
        confirm_public(name, &location, output)?;
    }
    let token = client.add_device(&device).await?;
    let mut inherited = Ok(());
    if args.inherit {
        let inherit = async {
            let site = client.internal().require_site()?;
            let withheld = site.device_rights(name).await?.withheld();
            rights::extend(&site, name, &withheld).await.map(drop)
        };
        inherited = inherit.await;
    }
    let epcis = context.as_ref().and_then(|context| context.company.as_deref());
    let all = rights::known(&client, name, output).await;
    let readers = match &all {
        Some(DeviceRights { rights, .. }) if rights.iter().all(|right| right.withheld) => ONLY_YOU,
        _ => AT_THE_SITE,
    };
    print_token(&client, &location, &token, epcis, readers, output).await?;
    let advertiser = Advertiser::offline(NetworkKind::Test, output.notes())?;
    if let Some(url) = epcis.and_then(|url| advertiser.url(url)) {
        output
            .note(&format!("other machines use {url}, if http.listen of the gateway admits them"));
    }
    context.map_or(Ok(()), |context| save_company(&args.name, context, &token.token, output))?;
    inherited.map_err(|error| error.during("added, but without the earlier rights"))?;
    let Some(all) = all else { return Ok(()) };
    all.notes(name).iter().for_each(|note| output.note(note));
    rights::offer(&client, name, output).await
}

/// Asks a person before a separate gateway publishes the readings of a new device.
fn confirm_public(name: &str, location: &Path, output: Output) -> Result<(), Failure> {
    if !output.is_attended() || is_dev_registry(location) == Some(true) {
        return Ok(());
    }
    if output.confirm(&format!("{name} will be {PUBLIC}, for good. Add it?")) {
        return Ok(());
    }
    Err(Failure::usage(format!("{name} was not added"))
        .next("add --claim --private to keep its readings at the gateway, or --public"))
}

/// `None` if either registry is no file.
fn is_dev_registry(location: &Path) -> Option<bool> {
    Some(canonical_path(DEV_REGISTRY).ok()? == canonical_path(location).ok()?)
}

/// Prints the new token of an existing device, and the rights that reach that device.
pub(super) async fn show_token(
    client: &Client,
    location: &Path,
    token: &DeviceToken,
    output: Output,
) -> Result<(), Failure> {
    print_token(client, location, token, None, AT_THE_SITE, output).await?;
    if let Some(all) = rights::known(client, &token.name, output).await {
        all.notes(&token.name).iter().for_each(|note| output.note(note));
    }
    Ok(())
}

/// `epcis` is the address of a company, and `readers` describes a private device of a site.
async fn print_token(
    client: &Client,
    location: &Path,
    DeviceToken { name, token, address, endpoint, .. }: &DeviceToken,
    epcis: Option<&str>,
    readers: &str,
    output: Output,
) -> Result<(), Failure> {
    let [address, endpoint] = [address, endpoint].map(Option::as_deref);
    let file = canonical_path(location).ok();
    let path = file.as_deref().unwrap_or(location).display().to_string();
    let is_dev = is_dev_registry(location);
    let mut fields = vec![("device", name.as_str()), ("token", token), ("file", &path)];
    fields.extend(endpoint.map(|endpoint| ("gateway", endpoint)));
    fields.extend(address.map(|address| ("address", address)));
    fields.extend(epcis.map(|url| ("epcis", url)));
    let value = serde_json::Value::from_iter(fields);
    // The token is in force already, so no failure may hide it.
    if epcis.is_none()
        && let Some(api) = client.internal().site()
        && let Ok(site) = api.status().await
    {
        let is_private = endpoint.is_some();
        let network = api.network().await.ok();
        let firmware = firmware_settings(name, token, is_private, &site, network);
        let readers = if is_private { readers } else { PUBLIC };
        return output.show(&value, || sensor_settings(name, token, readers, &site) + &firmware);
    }
    output.show(&value, || {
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
                Some(url) => {
                    format!("epcis   {url}\ntry     weft trace capture FILE --company {name}")
                }
                None => format!("private readers need a grant\ntry     {publish}"),
            },
        });
        lines.extend(endpoint.map(|endpoint| format!("readers use --gateway {endpoint}")));
        lines.push(match is_dev {
            _ if is_url(location) => format!("stored  at the gateway {path}"),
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

/// The settings to enter in a sensor of a site.
fn sensor_settings(name: &str, token: &str, readers: &str, site: &SiteStatus) -> String {
    let host = &site.sensor_host;
    let server = url_host(host);
    let mqtt = site.ports.mqtt;
    let http = site.ports.http;
    format!(
        "device  {name}, {readers}\n\
         token   {token}  (shown only once)\n\
         MQTT    host {host}, port {mqtt}, user {name}, the token as password, topic \
         up/{name}/temp\n\
         HTTP    POST http://{server}:{http}/up/{name}/temp, with Authorization: Bearer TOKEN\n\
         try     mosquitto_pub -h {host} -p {mqtt} -u {name} -P {token} -t up/{name}/temp \
         -q 1 -m 21.4\n\
         then    weft read {name}/temp"
    )
}

/// The lines for a firmware with the tiny client. Any account can post a public reading, so only a
/// private device learns its signer by itself.
fn firmware_settings(
    name: &str,
    token: &str,
    is_private: bool,
    site: &SiteStatus,
    network: Option<NetworkId>,
) -> String {
    let Some(NetworkId(network)) = network else { return String::new() };
    let network = network.map(|byte| format!("{byte:#04x}")).join(", ");
    let host = &site.sensor_host;
    let port = site.ports.http;
    let mut lines = format!(
        "\n\nFor a firmware that signs with the tiny client:\n\
         #define WEFT_HOST \"{host}\"\n\
         #define WEFT_PORT {port}\n\
         #define WEFT_DEVICE \"{name}\"\n\
         #define WEFT_TOKEN \"{token}\"\n\
         #define WEFT_NETWORK {{{network}}}"
    );
    if !is_private {
        lines += &format!(
            "\nIts readings appear once you accept the address that the firmware prints:\n\
             weft device name {name} --signed-by ADDRESS"
        );
    }
    lines
}

#[derive(Debug, clap::Args)]
pub(super) struct CompanyArgs {
    /// The device is a company for `weft trace`: implies --claim, --private and --batch, and saves
    /// its address and token as the context NAME
    #[arg(long)]
    company: bool,
    /// With --company: HTTP address of the gateway [default: that of the registry's running
    /// gateway, or `http://127.0.0.1:4880`]
    #[arg(long, value_name = "URL", requires = "company")]
    gateway: Option<String>,
}

impl CompanyArgs {
    /// The context of the company, without its token; `None` for another device.
    fn context(
        &self,
        client: &Client,
        name: &DeviceName,
        signer: &SignerArgs,
    ) -> Result<Option<Context>, Failure> {
        if !self.company {
            return Ok(None);
        }
        // The addition of the device gives the notes on this selection.
        let registry = &RegistryAccess::open(client.settings(), Notes::NONE)?;
        let url = gateway_url(self.gateway.as_deref(), registry);
        let gateway = NodeClient::new(&url).map_err(|error| gateway_failure(&url, error))?;
        let company = Some(format!("{}/epcis/{name}", gateway.url()));
        let node = signer.target.job()?;
        if Contexts::load()?.contexts.get(name.as_str()).is_some_and(|old| old.company != company) {
            return Err(Failure::usage(format!("the context {name} already exists"))
                .next(format!("select another name, or run `weft context remove {name}`")));
        }
        let key = signer.key.clone();
        let devices = Some(registry.location().to_owned());
        let context = Context {
            node: Some(node.url),
            key,
            devices,
            ca: node.ca,
            company,
            company_token: None,
            advertise: contexts::active()?.advertise.clone(),
            network: remembered_kind(&signer.target.settings()),
            operator_token: registry.remote_token().map(str::to_owned),
        };
        Ok(context.absolute().map(Some)?)
    }
}

/// Saves the context of a company, and selects it. The owner of a site keeps the present context.
fn save_company(
    name: &DeviceName,
    context: Context,
    token: &str,
    output: Output,
) -> Result<(), Failure> {
    let context = Context { company_token: Some(token.to_owned()), ..context };
    let is_at_site = context.site().is_some();
    let is_active = Contexts::update(|all| {
        all.contexts.insert(name.to_string(), context);
        if !is_at_site {
            all.selected = Some(name.to_string());
        }
        Ok(all.active_name() == all.selected)
    })?;
    output.note(&if is_at_site {
        format!("saved the context {name}; `weft context use {name}` makes it your default company")
    } else if is_active {
        format!("the context {name} is in use from now on")
    } else {
        format!("saved the context {name}; {VARIABLE} selects another one in this terminal")
    });
    Ok(())
}

/// Options for the messages of one device.
#[derive(Debug, clap::Args)]
pub(super) struct InputArgs {
    /// Member with the time of each reading, such as ts or rxInfo.0.time [default: the time of
    /// arrival]
    #[arg(long, value_name = "PATH", value_parser = NonEmptyStringValueParser::new())]
    time_field: Option<String>,
    /// Time zone of times without one, such as Europe/Berlin, UTC or +01:00
    #[arg(long, value_name = "ZONE", allow_hyphen_values = true, value_parser = parse_zone)]
    zone: Option<TimeZone>,
    #[command(flatten)]
    declaration: DeclarationArgs,
    /// Body of each HTTP and CoAP response, such as `[]` or `success` [default: the delivery
    /// receipt]
    #[arg(long, value_name = "TEXT")]
    reply: Option<String>,
    /// Map topics to streams, as in `tele/+/SENSOR=energy` for the stream DEVICE/energy, or
    /// `tele/{name}/SENSOR` for DEVICE/{name}. Can be repeated; the first matching rule applies
    #[arg(long, value_name = "RULE")]
    topic: Vec<TopicRule>,
    /// Acknowledge, but do not store, the topics of a filter such as `homeassistant/#`. Can be
    /// repeated
    #[arg(long, value_name = "FILTER")]
    ignore: Vec<TopicPattern>,
    /// Never let a reading wait for a bundle; --immediate=false ends this
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true")]
    immediate: Option<bool>,
    /// Let a point of the InfluxDB write API replace earlier values of its series and time in
    /// InfluxQL queries. On by default at a site; --merge-points=false ends this
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true")]
    merge_points: Option<bool>,
    /// Store equal messages once if they state a time, for a device that sends old readings again;
    /// --deduplicate=false ends this
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true")]
    deduplicate: Option<bool>,
    /// Messages that a new MQTT subscriber gets: `flagged` for only those with RETAIN, or `last`
    /// for the newest reading of each stream [default: flagged at a site, otherwise last]
    #[arg(long, value_name = "MODE", value_parser = parse_retain)]
    retain: Option<RetainMode>,
}

fn parse_retain(text: &str) -> Result<RetainMode, &'static str> {
    serde_json::from_value(text.into()).map_err(|_| "expected flagged or last")
}

/// Arguments of `weft device set`.
#[derive(Debug, clap::Args)]
pub(super) struct SetArgs {
    /// Name of the device
    pub(super) name: String,
    /// Keep later readings at the gateway, and print a new token; claims a device without an owner
    #[arg(long, conflicts_with = "public")]
    private: bool,
    /// Post later readings to the ledger, where anybody can read them, and print a new token
    #[arg(long)]
    public: bool,
    /// Remove the settings that this command does not repeat; the quota stays
    #[arg(long)]
    reset: bool,
    /// Remove this entry of --ignore, --topic or --tag-field, which add to their lists
    #[arg(long, value_name = "ENTRY", conflicts_with = "reset")]
    without: Vec<String>,
    #[command(flatten)]
    quota: QuotaArgs,
    #[command(flatten)]
    input: InputArgs,
    #[command(flatten)]
    pub(super) signer: SignerArgs,
}

impl SetArgs {
    pub(super) const fn privacy(&self) -> Option<Privacy> {
        match (self.private, self.public) {
            (true, _) => Some(Privacy::Private),
            (_, true) => Some(Privacy::Public),
            _ => None,
        }
    }
}

impl InputArgs {
    pub(super) fn into_settings(self) -> InputSettings {
        let mut settings = InputSettings::default();
        settings.time_field = self.time_field;
        self.declaration.apply(&mut settings);
        settings.zone = self.zone;
        settings.reply = self.reply;
        settings.topics = self.topic;
        settings.ignore = self.ignore;
        settings.immediate = self.immediate;
        settings.merge_points = self.merge_points;
        settings.deduplicate = self.deduplicate;
        settings.retain = self.retain;
        settings
    }
}

/// Changes a device. The settings come first, so that they apply to the first reading with a new
/// token. If a later part fails, they return to what they were.
pub(super) async fn set(client: &Client, args: SetArgs, output: Output) -> Result<(), Failure> {
    let privacy = args.privacy();
    let SetArgs { name, reset, without, quota, input, .. } = args;
    let name = parse_name(&name)?;
    let devices = client.internal();
    let before = devices.device_record(&name).await?;
    // A typing error must not pass for the removal of an entry.
    if let Some(entry) = without.iter().find(|entry| !before.input.has_entry(entry)) {
        let cause = format!("{name} has no ignored topic, topic rule or tag field {entry:?}");
        return Err(Failure::new(Exit::NotFound, cause)
            .next(format!("`weft device set {name}` shows the entries")));
    }
    let mut input = input.into_settings();
    input.without = without;
    let mut settings = before.input.clone();
    if reset || input != InputSettings::default() {
        settings = devices.set_device_input(&name, input, reset).await?;
    }
    let rest = async {
        let quota = quota.apply(client, &name).await?;
        if let Some(privacy) = privacy {
            set_privacy(client, &name, privacy, output).await?;
        }
        Ok::<_, Failure>(quota)
    };
    let quota = match rest.await {
        Ok(quota) => quota,
        Err(failure) => {
            if let Err(error) = undo(client, &before).await {
                output.note(&format!("warning: the other settings may have changed: {error}"));
            }
            return Err(failure);
        }
    };
    if settings.tag_fields != before.input.tag_fields
        || settings.name_fields != before.input.name_fields
    {
        output.note(
            "warning: later readings can form new series; an agreement or alarm rule that selects \
             an earlier tag or record name then gets no readings, and an open alarm stays until \
             its rule is replaced; check `weft agree list` and `weft alarm list`",
        );
    }
    if privacy.is_some() { Ok(()) } else { show_settings(&name, &settings, quota, output) }
}

/// Restores the settings and the quota of `before`. A device that has become public or private
/// keeps the new ones, because they can ignore the topics that must not be published.
async fn undo(client: &Client, before: &DeviceRecord) -> Result<(), Error> {
    let devices = client.internal();
    let now = devices.device_record(&before.name).await?;
    if now.private != before.private {
        return Ok(());
    }
    if now.input != before.input {
        devices.set_device_input(&before.name, before.input.clone(), true).await?;
    }
    if let (Some(old), Some(new)) = (&before.entry, &now.entry)
        && old.quota != new.quota
    {
        let change = QuotaChange {
            messages_per_day: Some(old.quota.messages_per_day),
            bytes_per_day: Some(old.quota.bytes_per_day),
            work_per_day: Some(old.quota.work_per_day),
        };
        devices.set_device_quota(&before.name, change).await?;
    }
    Ok(())
}

fn show_settings(
    name: &DeviceName,
    settings: &InputSettings,
    quota: Option<Quota>,
    output: Output,
) -> Result<(), Failure> {
    let settings = json!(settings);
    let quota = quota.map(|quota| json!(quota));
    let mut fields = vec![("device", json!(name)), ("settings", settings.clone())];
    fields.extend(quota.clone().map(|quota| ("quota", quota)));
    output.show(&serde_json::Value::from_iter(fields), || {
        let set = settings.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null());
        let mut lines = String::from_iter(set.map(|(key, value)| format!("\n{key:<12}{value}")));
        lines.extend(quota.map(|quota| format!("\n{:<12}{quota}", "quota")));
        format!("{:<12}{name}{lines}", "device")
    })
}
