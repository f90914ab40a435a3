//! `weft command`: defines the commands of a claimed device, sends them, and shows their log.
//!
//! Invariant: the log fails if the ledger has a root over a receipt that the gateway did not
//! return unchanged, or if a command differs from the digest in its receipt.
//!
//! Invariant: `send` ends with 0 for sent, acknowledged or answered. With `--json`, each result is
//! printed, also before an error.

mod define;
mod peer;

use std::{path::PathBuf, sync::Arc};

use data_encoding::HEXLOWER;
use serde::de::DeserializeOwned;
use serde_json::json;
use weft_api::{
    commands::{
        Command, CommandEntry, CommandLogPage, CommandQuery, CommandReport, CommandResult,
        CommandSummary, CommandToken,
    },
    time_text::parse_span,
};
use weft_core::{
    address::Address,
    codec::{Decode as _, Encode as _},
    commit::merkle,
    device::Actions,
    time::{Span, Time},
};
use weft_keys::Key;
use weft_readings::private::BodyProver;
use weft_sdk::{
    Client,
    account::{named_or_default_key, open_unlocked},
    commands::{CommandGateway, require_success},
    devices::{Ledger, names::default_registry},
    ids::IdKind,
};
use weft_sealed::access::{Receipt, ReceiptLog, ReceiptPage, Response};
use weft_text::{
    files::beside,
    format::{date, hex, until_text},
    ids::ShortId,
    labels,
    parse::parse_start,
};

use crate::{
    devices::{
        ManageArgs, SignerArgs,
        audit::{Audit, PostedRoot, check_gateway, not_proven, proof_text, unproved_note},
    },
    failure::Failure,
    output::Output,
    peers::request::{parse_name, with_id},
    print::list::List,
    signals::shutdown_signal,
};

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    registry: ManageArgs,
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Add a command of a claimed device at its gateway, or change the given parts of one
    #[command(alias = "add")]
    Define(define::DefineArgs),
    /// Remove a command
    Remove(define::RemoveArgs),
    /// Set how long the gateway decides without the network
    Set(define::SetArgs),
    /// List the commands of a device that you may send
    List {
        /// Name at the gateway, label or address of the device
        device: String,
        #[command(flatten)]
        sender: SenderArgs,
    },
    /// Send a command once, as the owner or with a grant
    Send(SendArgs),
    /// Get a token for a grant, with which Home Assistant or Node-RED send over MQTT or HTTP
    Token(TokenArgs),
    /// Show who sent which commands to your device, and prove it against the ledger
    Log(LogArgs),
}

/// Arguments that select a gateway and an account.
#[derive(Debug, clap::Args)]
struct SenderArgs {
    /// URL of the gateway, such as `https://HOST:4883` [default: the gateway of --devices]
    #[arg(long, value_name = "URL")]
    gateway: Option<String>,
    #[command(flatten)]
    signer: SignerArgs,
}

/// An account at a gateway.
struct Sender {
    gateway: CommandGateway,
    account: Address,
    key: Arc<Key>,
}

pub(crate) async fn run(Args { registry, action }: Args, output: Output) -> Result<(), Failure> {
    let devices = registry.devices.clone();
    match action {
        Action::Define(args) => define::define(&registry, args, output).await,
        Action::Remove(args) => define::remove(&registry, args, output).await,
        Action::Set(args) => define::set(&registry, args, output).await,
        Action::List { device, sender } => {
            list(&sender.open(devices, output).await?, &device, output).await
        }
        Action::Send(args) => send(devices, args, output).await,
        Action::Token(args) => token(devices, args, output).await,
        Action::Log(args) => log(devices, args, output).await,
    }
}

impl SenderArgs {
    fn client(&self, devices: Option<PathBuf>, output: Output) -> Result<Client, Failure> {
        let mut settings = self.signer.target.settings();
        settings.key.clone_from(&self.signer.key);
        settings.devices = devices;
        Ok(Client::of_gateway(settings)?.with_notes(output.notes()))
    }

    async fn open(&self, devices: Option<PathBuf>, output: Output) -> Result<Sender, Failure> {
        let client = self.client(devices, output)?;
        let gateway = client.internal().command_gateway(self.gateway.as_deref()).await?;
        let (account, key) = open_unlocked(self.signer.key.as_deref(), output.notes())?;
        Ok(Sender { gateway, account, key })
    }
}

impl Sender {
    async fn ask<T: DeserializeOwned>(&self, query: CommandQuery) -> Result<T, Failure> {
        Ok(self.gateway.ask((self.account, &*self.key), query).await?)
    }
}

/// Replaces a label by its address. The gateway resolves a name.
fn device_text(text: &str) -> Result<String, Failure> {
    Ok(labels::find(text)?.unwrap_or_else(|| text.to_owned()))
}

fn parse_duration(text: &str) -> Result<Span, &'static str> {
    parse_span(text).ok_or("expected a span such as 5s, 15m or 7d")
}

async fn list(sender: &Sender, device: &str, output: Output) -> Result<(), Failure> {
    let query = CommandQuery::List { device: device_text(device)? };
    let commands: Vec<CommandSummary> = sender.ask(query).await?;
    if commands.is_empty() {
        output.note(&format!("{device} has no commands; its owner runs `weft command define`"));
    }
    let mut list = List::new(["COMMAND", "VALUES"], output);
    for command @ CommandSummary { name, values, tenants, .. } in &commands {
        let values = values.as_deref().unwrap_or("no value").escape_debug();
        let tenants = if *tenants { "; for tenants" } else { "" };
        list.add(command, || [name.escape_debug().to_string(), format!("{values}{tenants}")])?;
    }
    list.finish()
}

#[derive(Debug, clap::Args)]
struct TokenArgs {
    /// Id of a grant with --command to your account; the token ends with it
    #[arg(value_name = "ID")]
    grant: ShortId,
    #[command(flatten)]
    sender: SenderArgs,
}

async fn token(devices: Option<PathBuf>, args: TokenArgs, output: Output) -> Result<(), Failure> {
    let sender = args.sender.open(devices, output).await?;
    let url = sender.gateway.client().url();
    if !sender.gateway.client().is_confidential() {
        return Err(Failure::usage(format!("{url} would send the token without encryption"))
            .next("use the HTTPS port of the gateway, or run this on its machine"));
    }
    let grant = IdKind::Grant.resolve(&args.grant, &args.sender.signer.target.client()?).await?;
    let issued: CommandToken = sender.ask(CommandQuery::Token { grant }).await?;
    output.show(&issued, || {
        let until = until_text(issued.until.map(Time::from_millis));
        format!(
            "token      {}\nsends      {}, {until}\nHTTP       POST {}/commands/DEVICE/NAME\n\
             MQTT       publish to command/DEVICE/NAME, with the token as password",
            issued.token,
            issued.scope,
            url.trim_end_matches('/')
        )
    })
}

#[derive(Debug, clap::Args)]
struct LogArgs {
    /// Name or address of the device; after its sale, the address
    device: String,
    /// Show only commands from this time on: a date or time in UTC, or a span before now (7d)
    #[arg(long, value_name = "TIME", value_parser = parse_start)]
    since: Option<Time>,
    /// Genesis or committee file; that committee or a successor must certify the proofs [default:
    /// that of `weft committee trust`, or else the genesis that the node reports]
    #[arg(long, value_name = "FILE")]
    committee: Option<PathBuf>,
    /// Account with which the gateway posts its receipts; later calls remember it [default: the
    /// one that the gateway named at the first call]
    #[arg(long, value_name = "ADDRESS")]
    gateway_account: Option<String>,
    #[command(flatten)]
    sender: SenderArgs,
}

async fn log(devices: Option<PathBuf>, args: LogArgs, output: Output) -> Result<(), Failure> {
    let registry = devices.clone().unwrap_or_else(default_registry);
    let sender = args.sender.open(devices, output).await?;
    let ledger = args.sender.signer.read(Some(&registry), output).await?;
    let device = ledger.account(&args.device).await?;
    let prover = BodyProver::open(&ledger.node, args.committee.as_deref()).await?;
    let commit = ledger.node.network().await?.last_commit.index;
    let read = async |from| {
        sender
            .ask::<CommandLogPage>(CommandQuery::Log { device: device.text(ledger.kind), from })
            .await
    };
    let mut page = read(0).await?;
    let gateway = page.gateway.parse().map(Address::of).map_err(|_| invalid_page())?;
    check_gateway(&ledger, device, gateway, args.gateway_account.as_deref(), output).await?;
    let log = ReceiptLog { device, owner: sender.account };
    let mut audit = Audit::open(&ledger, &prover, gateway, log, commit).await?;
    let mut shown = 0;
    let mut unproved = 0;
    let mut altered = Vec::new();
    let mut from = 0;
    loop {
        let (checked, proved) = audit.handle_page(receipts_of(&page)?).await?;
        for (receipt, path) in checked.receipts.iter().filter(|it| it.0.action == Actions::COMMAND)
        {
            let found = page.commands.iter().find(|(number, ..)| *number == receipt.number);
            match found.filter(|(_, entry, _)| entry.digest() == receipt.stream) {
                None => altered.push(receipt.number),
                Some(_) if args.since.is_some_and(|since| receipt.time < since) => {}
                Some((_, entry, result)) => {
                    shown += 1;
                    unproved += usize::from(proved.is_none());
                    show_entry(&ledger, entry, *result, receipt, path, proved, output)?;
                }
            }
        }
        if page.next >= page.end || page.next <= from {
            break;
        }
        from = page.next;
        page = read(from).await?;
    }
    let totals = json!({
        "commands": shown, "unproved": unproved, "refused": page.refused,
        "gateway": gateway.text(ledger.kind),
    });
    output.show(&totals, || format!("commands: {shown}; refused tries: {}", page.refused))?;
    audit.finish(page.next)?;
    if let Some(first) = altered.first() {
        let count = altered.len();
        return Err(not_proven(format!(
            "{count} commands differ from their receipts, first {first}"
        )));
    }
    if unproved > 0 {
        output.note(&unproved_note(unproved, shown));
    }
    Ok(())
}

fn receipts_of(page: &CommandLogPage) -> Result<ReceiptPage, Failure> {
    let bytes = HEXLOWER.decode(page.receipts.as_bytes()).map_err(|_| invalid_page())?;
    match Response::from_bytes(&bytes) {
        Ok(Response::Receipts(receipts)) => Ok(receipts),
        _ => Err(invalid_page()),
    }
}

fn invalid_page() -> Failure {
    not_proven("the gateway returned no valid page of its log".to_owned())
}

fn show_entry(
    ledger: &Ledger,
    entry: &CommandEntry,
    result: CommandResult,
    receipt: &Receipt,
    path: &merkle::Path,
    proved: Option<PostedRoot>,
    output: Output,
) -> Result<(), Failure> {
    let Receipt { number, time, grant, reader: sender, .. } = receipt;
    let CommandEntry { id, name, value, key, .. } = entry;
    let fields = json!({
        "number": number, "time": time.as_millis(), "sender": sender.text(ledger.kind), "key": key,
        "grant": grant.map(|grant| grant.to_string()), "id": id, "name": name, "value": value,
        "result": result, "bytes": hex(&receipt.to_bytes()), "proved": proved.is_some(),
        "proof": proved.map(|posted| posted.proof(path)),
    });
    output.show(&fields, || {
        let right = grant.map_or("owner".to_owned(), |id| format!("grant {:.8}", id.to_string()));
        let command = value.as_ref().map_or(name.clone(), |value| format!("{name} {value}"));
        format!(
            "{number}  {}  {}  {}  {result}  {right}  {}",
            date(time.as_millis()),
            ledger.named(sender),
            command.escape_debug(),
            proof_text(proved),
        )
    })
}

#[derive(Debug, clap::Args)]
struct SendArgs {
    /// Name at the gateway, label or address of the device; weft:ADDRESS@HOST:PORT for a device
    /// that runs `weft peer listen`
    device: String,
    /// Name of the command
    name: String,
    /// The value, for a command that takes one
    #[arg(allow_negative_numbers = true)]
    value: Option<String>,
    /// An own id. A repeat with the same id sends nothing, and returns the first result
    #[arg(long, visible_alias = "once")]
    id: Option<String>,
    /// Drop the command unless it can leave within this time, from 2s to 1h. With 0s, only ask for
    /// the result of --id
    #[arg(long, value_name = "SPAN", default_value = "10s", value_parser = parse_duration)]
    expires: Span,
    /// For a peer: file with your state proofs, which this command keeps current [default: beside
    /// the key]
    #[arg(long, value_name = "FILE")]
    credentials: Option<PathBuf>,
    #[command(flatten)]
    sender: SenderArgs,
}

async fn send(devices: Option<PathBuf>, args: SendArgs, output: Output) -> Result<(), Failure> {
    let mut command = Command::new(args.device, args.name);
    command.value = args.value;
    command.id = args.id;
    command.expires_ms = Some(args.expires.as_millis());
    command.check().map_err(Failure::usage)?;
    if command.expires_ms == Some(0) && command.id.is_none() {
        return Err(Failure::usage("--expires 0s only asks for a result").next("add its --id"));
    }
    let report = if is_peer(&command.device) {
        let signer = &args.sender.signer;
        let request = with_id(&parse_name(&command.name).map_err(Failure::usage)?)?;
        let key_file = named_or_default_key(signer.key.as_deref(), output.notes())?;
        let (address, key) = open_unlocked(Some(&key_file), output.notes())?;
        let path = args.credentials.unwrap_or_else(|| beside(&key_file, ".credentials"));
        peer::send(&command, request, address, key, &path, &signer.target, output).await?
    } else {
        command.device = device_text(&command.device)?;
        let client = args.sender.client(devices, output)?;
        let internal = client.internal();
        tokio::select! {
            report = internal.command(&command, args.sender.gateway.as_deref()) => report?,
            Ok(()) = shutdown_signal() => {
                return Err(Failure::failed("interrupted: the command can leave until its expiry")
                    .next("check the device; its owner finds the result with `weft command log`"));
            }
        }
    };
    if output.is_json() || report.result.is_success() {
        output.show(&report, || report_text(&report))?;
    }
    let next = (report.result == CommandResult::Open).then(|| {
        format!("check the device; the same line with --id {} sends nothing twice", report.id)
    });
    require_success(report).map(drop).map_err(|error| match next {
        Some(next) => error.next(next).into(),
        None => error.into(),
    })
}

fn report_text(CommandReport { id, result, repeat, answer, .. }: &CommandReport) -> String {
    let repeat = if *repeat { ", before; nothing was sent now" } else { "" };
    let answer = answer.as_ref().map(|answer| format!("\n{answer}")).unwrap_or_default();
    format!("{result}{repeat} (id {id}){answer}")
}

/// Whether `device` is a `weft:` address.
fn is_peer(device: &str) -> bool {
    device.split_once(':').is_some_and(|(scheme, _)| scheme.eq_ignore_ascii_case("weft"))
}
