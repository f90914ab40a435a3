//! `weft command log`: shows the commands to a device with their senders, and audits its gateway.
//!
//! Invariant: the command fails if the ledger has a root over a receipt that the gateway did not
//! return unchanged, or if a command differs from the digest in its receipt.

use std::path::PathBuf;

use data_encoding::HEXLOWER;
use serde_json::json;
use weft_client::host::commands::{CommandEntry, CommandLogPage, CommandQuery, CommandResult};
use weft_core::{
    address::Address,
    codec::{Decode as _, Encode as _},
    commit::merkle,
    device::Actions,
    time::Time,
};
use weft_market::access::{Receipt, ReceiptLog, ReceiptPage, Response};
use weft_sdk::{
    devices::{Ledger, names::default_registry, parse_start},
    private::gateway::BodyProver,
    text::{date, hex},
};

use super::SenderArgs;
use crate::{
    devices::audit::{Audit, PostedRoot, check_gateway, not_proven, proof_text, unproved_note},
    failure::Failure,
    output::Output,
};

#[derive(Debug, clap::Args)]
pub(super) struct Args {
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

pub(super) async fn run(
    devices: Option<PathBuf>,
    args: Args,
    output: Output,
) -> Result<(), Failure> {
    let registry = devices.clone().unwrap_or_else(default_registry);
    let sender = args.sender.open(devices, output)?;
    let ledger = args.sender.signer.read(Some(&registry), output).await?;
    // An earlier owner still has the name in its files.
    let device = ledger.account(ledger.names.address(&args.device).unwrap_or(&args.device)).await?;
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
                    show(&ledger, entry, *result, receipt, path, proved, output)?;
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

fn show(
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
