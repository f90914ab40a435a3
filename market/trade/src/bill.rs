//! Bill of market folders: sums the bills of their stores, and asks the node about open channels.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

use futures_util::{StreamExt as _, TryStreamExt as _, future::BoxFuture, stream};
use tokio::task::spawn_blocking;
use weft_api::{
    ChannelState, NodeClient,
    bill::{Bill, BillRow, BillSide},
};
use weft_core::{address::NetworkKind, digest::BodyId};
use weft_market::{
    bill::{ChannelTally, Entry, Line, Month, Side, sum_lines},
    store::StoredBill,
};
use weft_sealed::store::FjallStore;
use weft_text::{Error, argument::DIRECTORY};

use crate::{
    MarketError,
    buy::stream_lock::typescript_records,
    folders::{LOCAL, MarketFolders, of_network},
    restores,
};

/// Levels of folders below a market directory that can have stores.
const DEPTH_MAX: usize = 3;

/// Maximum number of requests in flight.
const LOOKUPS_MAX: usize = 8;

/// The stores of a directory. Those that only earlier versions have opened have no bill.
type Stores = Vec<(PathBuf, Option<StoredBill>)>;

/// The rows of a `month` such as `2027-01`, or all rows, without names. An empty `directory` stands
/// for the folders of all accounts of this user. `None` if they have no store.
pub fn read_bill<'a>(
    node: &'a NodeClient,
    directory: &'a Path,
    month: Option<&'a str>,
) -> BoxFuture<'a, Result<Option<Bill>, Error>> {
    Box::pin(async move {
        let month = month.map(parse_month).transpose()?;
        let folders = of_network(directory, node).await?;
        sum_stores(node, &folders, month).await
    })
}

/// Makes an earlier version's folder below the current one known to the accounts of its bill.
pub async fn note_local_folder(node: &NodeClient) -> Result<(), Error> {
    let Some(bill) = read_bill(node, Path::new(LOCAL), None).await? else { return Ok(()) };
    let genesis = node.constants().await?.genesis;
    for account in BTreeSet::from_iter(bill.rows.iter().map(|row| row.account.as_str())) {
        MarketFolders::of_account(Path::new(""), genesis, account)?;
    }
    Ok(())
}

fn parse_month(text: &str) -> Result<Month, Error> {
    text.parse::<Month>().map_err(|error| Error::usage(format!("invalid month {text:?}: {error}")))
}

async fn sum_stores(
    node: &NodeClient,
    folders: &[PathBuf],
    month: Option<Month>,
) -> Result<Option<Bill>, Error> {
    let mut stores = Stores::new();
    for folder in folders {
        let path = folder.clone();
        let read = spawn_blocking(move || read_stores(&path, DEPTH_MAX));
        stores.extend(read.await.map_err(Error::failed)??);
    }
    if stores.is_empty() {
        return Ok(None);
    }
    let constants = node.constants().await?;
    let mut bill = Bill::default();
    bill.warnings.extend(describe_older_stores(&stores, month));
    bill.warnings.extend(folders.iter().filter_map(|it| restores::describe_for_bill(it, month)));
    if typescript_records(folders).next().is_some() {
        let warning = "the purchases of TypeScript programs are left out; their `bill()` has them";
        bill.warnings.push(warning.to_owned());
    }

    let mut lines = Vec::new();
    let mut lookups = Vec::new();
    for stored in stores.into_iter().filter_map(|(_, stored)| stored) {
        lines.extend(stored.lines);
        for (channel, tally) in stored.open {
            lookups.push(current_lines(node, channel, tally));
        }
    }
    lines.extend(stream::iter(lookups).buffer_unordered(LOOKUPS_MAX).try_concat().await?);

    // Each network has its own money, so the amounts of two networks cannot be added.
    if lines.extract_if(.., |line| line.trade.network != constants.network).count() > 0 {
        let warning = "trades in another network are left out; a node of that network shows them";
        bill.warnings.push(warning.to_owned());
    }
    if month.is_some() {
        if lines.iter().any(|line| line.month.is_none()) {
            let warning = "trades without a month are left out; the bill of all months has them";
            bill.warnings.push(warning.to_owned());
        }
        lines.retain(|line| line.month == month);
    }
    bill.rows = sum_lines(lines).into_iter().map(|line| to_row(line, constants.kind)).collect();
    Ok(Some(bill))
}

fn read_stores(dir: &Path, depth: usize) -> Result<Stores, Error> {
    let failed = |error: io::Error| {
        Error::failed(format!("cannot read {}: {error}", dir.display()))
            .next(format!("run as the owner of the directory, or name another with {DIRECTORY:#}"))
    };
    if FjallStore::exists(dir) {
        return Ok(vec![(dir.to_owned(), StoredBill::read(dir).map_err(MarketError::from)?)]);
    }
    let mut stores = Stores::new();
    if depth == 0 || !dir.try_exists().map_err(failed)? {
        return Ok(stores);
    }
    for entry in fs::read_dir(dir).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        if path.is_dir() && !path.ends_with("lost+found") {
            stores.extend(read_stores(&path, depth - 1)?);
        }
    }
    Ok(stores)
}

fn describe_older_stores(stores: &Stores, month: Option<Month>) -> Option<String> {
    let lacks_trades = |stored: &StoredBill| stored.began.is_some() && month <= stored.began;
    let older = stores.iter().filter(|(_, stored)| stored.as_ref().is_none_or(lacks_trades));
    let older = Vec::from_iter(older.map(|(dir, _)| dir));
    let first = older.iter().min()?.display();
    let folders = match older.len() {
        1 => first.to_string(),
        count => format!("{count} folders, such as {first}"),
    };
    Some(format!(
        "an earlier version, which kept no bill, has used {folders}; its trades are missing or \
         have no month, and `weft statement --cause channel` lists their payments"
    ))
}

/// A store learns of claims only while its seller or buyer runs.
async fn current_lines(
    node: &NodeClient,
    channel: BodyId,
    mut tally: ChannelTally,
) -> Result<Vec<Line>, Error> {
    let entry = match node.channel(channel).await {
        Ok(found) if matches!(found.state, ChannelState::Open | ChannelState::Due) => {
            Entry::Claimed(found.claimed)
        }
        Ok(ended) => Entry::Ended(Some(ended.claimed)),
        // The node no longer knows the channel, so the amount that was finally claimed is unknown.
        Err(error) if error.problem().is_some_and(|it| matches!(it.status, 404 | 410)) => {
            Entry::Ended(None)
        }
        Err(error) => return Err(error.into()),
    };
    tally.apply(&entry);
    Ok(tally.lines())
}

fn to_row(Line { month, trade, ticks }: Line, kind: NetworkKind) -> BillRow {
    let worth = |ticks: u64| u128::from(ticks) * u128::from(trade.price.0);
    let mut row = BillRow::default();
    row.month = month.map(|month| month.to_string());
    row.side = match trade.side {
        Side::Buyer => BillSide::Bought,
        Side::Seller => BillSide::Sold,
    };
    row.account = trade.account.text(kind);
    row.partner = trade.partner.text(kind);
    row.stream = trade.stream.as_str().to_owned();
    row.unit = trade.unit_name().to_owned();
    row.quantity = ticks.paid;
    row.unit_price = trade.price.0;
    row.amount = worth(ticks.paid);
    row.undelivered = worth(ticks.undelivered);
    row.lapsed = worth(ticks.lapsed);
    row.unconfirmed = worth(ticks.unconfirmed);
    row
}
