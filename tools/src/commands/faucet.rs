//! `weft faucet`: sends test value from the faucet account of a test network.
//!
//! Invariant: an address gets value at most once a minute, recorded in a file beside the key. The
//! limit prevents mistakes, not theft: the key file gives full access to the account.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::Duration,
};

use weft_sdk::{
    account::Account,
    session::{journal::Journal, payment::Payment},
};
use weft_text::{
    files::{beside, replace_file},
    parse::parse_amount,
};

use crate::{
    account::AccountArgs,
    failure::{Exit, Failure},
    output::Output,
    target::Target,
    time::now_ms,
};

/// Key of the faucet, as seen from the folder in which `weft dev` runs.
const DEV_FAUCET: &str = "weft-dev/faucet.key";

/// Minimum time between two payments to an address, in ms.
const PAUSE_MS: u64 = 60_000;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    account: AccountArgs,
    /// Amount in base units
    #[arg(
        long,
        value_name = "AMOUNT",
        default_value_t = 1_000_000,
        allow_negative_numbers = true,
        value_parser = parse_amount,
    )]
    amount: u64,
    /// Key file of the faucet: `faucet.key` in the folder of the network, which `weft dev` or `weft
    /// init` created
    #[arg(long, value_name = "FILE", env = "WEFT_FAUCET_KEY", default_value = DEV_FAUCET)]
    faucet_key: PathBuf,
    /// Wait, instead of failing, if the address got test money less than a minute ago
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    target: Target,
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    if args.faucet_key == Path::new(DEV_FAUCET) && !args.faucet_key.exists() {
        return Err(Failure::usage(format!(
            "no faucet is selected, and {DEV_FAUCET} does not exist"
        ))
        .next("run this command where `weft dev` runs, or pass --faucet-key FILE"));
    }
    let client = args.account.client(&args.target, output)?;
    let address = match args.account.named() {
        Some(name) => client.internal().account(name).await?,
        None => client.address().await?,
    };
    let node = client.node().clone();
    // The lock of the account also protects the file of payments.
    let mut account = Account::open(Some(&args.faucet_key), output.notes())?;
    // The limit does not apply to the repeat of a payment.
    let tips = node.tips().await?;
    let journal = Journal::new(account.stem(), tips.genesis, account.address().text(tips.kind));
    let is_repeat = journal.recall()?;
    if args.wait
        && !is_repeat
        && let Some(seconds) = Payments::open(account.stem()).pause(&address, now_ms())
    {
        output.note(&format!("waiting {seconds} s, because {address} has just got test money"));
        // Other addresses get value meanwhile.
        drop(account);
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        account = Account::open(Some(&args.faucet_key), output.notes())?;
    }
    let mut payments = Payments::open(account.stem());
    let now = now_ms();
    if let Some(seconds) = payments.pause(&address, now).filter(|_| !is_repeat) {
        let cause = format!("{address} got test money less than a minute ago");
        return Err(Failure::new(Exit::Refused, cause)
            .next(format!("retry in {seconds} s, or use `weft send` with another account")));
    }
    let payment = Payment { to: &address, amount: args.amount, reference: "faucet" };
    let paid = payment.pay(&mut account, node, true).await?;
    payments.record(&address, now)?;
    output.paid(&paid)
}

/// Payments of the last minute: time by address.
struct Payments {
    file: PathBuf,
    times: BTreeMap<String, u64>,
}

impl Payments {
    fn open(key: &Path) -> Self {
        let file = beside(key, ".given");
        let text = weft_durable::read_text(&file).unwrap_or_default();
        Self { file, times: serde_json::from_str(&text).unwrap_or_default() }
    }

    /// Time until `address` can get value again, in seconds.
    fn pause(&self, address: &str, now: u64) -> Option<u64> {
        let since = now.saturating_sub(*self.times.get(address)?);
        (since < PAUSE_MS).then(|| (PAUSE_MS - since).div_ceil(1_000))
    }

    fn record(&mut self, address: &str, now: u64) -> Result<(), Failure> {
        self.times.retain(|_, then| now.saturating_sub(*then) < PAUSE_MS);
        self.times.insert(address.to_owned(), now);
        let text = serde_json::to_string_pretty(&self.times).map_err(Failure::failed)?;
        Ok(replace_file(&self.file, &text)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faucet_pays_an_address_once_a_minute() {
        let dir = tempfile::tempdir().unwrap();
        let key = dir.path().join("faucet.key");
        let mut payments = Payments::open(&key);
        assert_eq!(payments.pause("a", 1_000), None);
        payments.record("a", 1_000).unwrap();
        let payments = Payments::open(&key);
        assert_eq!(payments.pause("a", 60_999), Some(1));
        assert_eq!(payments.pause("a", 61_000), None);
        assert_eq!(payments.pause("b", 1_000), None);
    }
}
