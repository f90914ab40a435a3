//! Check of funds: states the costs of payloads, and compares them with the balance.
//!
//! Invariant: each cost is stated once, before its payload is signed.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use tokio::{sync::Mutex, time::sleep};
use weft_api::{NodeClient, locks::LockKind};
use weft_core::{
    address::{Address, NetworkKind},
    tx::Payload,
    units::Amount,
};
use weft_text::format::grouped;

use super::{
    costs::{Cost, Payer},
    once,
};
use crate::{Error, ErrorKind, Notes};

/// Time in which a node executes a payment that another node has reported.
const PATIENCE: Duration = Duration::from_secs(1);

/// The funds of the account of a command.
pub struct Funds {
    payer: Payer,
    /// Costs of [`Self::announce`] whose payloads are not signed yet.
    announced: Mutex<Vec<Cost>>,
    /// Whether the last check has failed. Its retries state no costs until they are covered.
    is_short: AtomicBool,
    notes: Notes,
}

impl Funds {
    pub fn new(node: &NodeClient, account: Address, notes: Notes) -> Self {
        Self {
            payer: Payer { node: node.clone(), account },
            announced: Mutex::default(),
            is_short: AtomicBool::new(false),
            notes,
        }
    }

    /// States and checks the costs of all `payloads`, so that a command does not stop halfway.
    pub async fn announce(&self, payloads: &[Payload]) -> Result<(), Error> {
        let mut costs = Vec::new();
        for payload in payloads {
            costs.extend(self.payer.costs(payload).await?);
        }
        // A publication and the proposal after it need the same bond.
        costs.dedup_by(|one, other| one == other && one.lock == Some(LockKind::Module));
        self.require(costs.clone()).await?;
        self.announced.lock().await.extend(costs);
        Ok(())
    }

    /// States and checks those costs of `payload` that were not announced.
    pub async fn check(&self, payload: &Payload) -> Result<(), Error> {
        self.require(self.payer.costs(payload).await?).await
    }

    async fn require(&self, mut costs: Vec<Cost>) -> Result<(), Error> {
        self.announced.lock().await.retain(|announced| {
            let index = costs.iter().position(|cost| cost == announced);
            index.map(|index| costs.remove(index)).is_none()
        });
        let total = Amount(costs.iter().map(|cost| cost.amount.0).fold(0, u64::saturating_add));
        // The first call has paid these costs.
        if total == Amount::ZERO || once::is_repeat() {
            return Ok(());
        }
        let Payer { node, account } = &self.payer;
        let mut balance = self.payer.balance_of(account).await?;
        if balance < total {
            sleep(PATIENCE).await;
            balance = self.payer.balance_of(account).await?;
        }
        let was_short = self.is_short.swap(balance < total, Ordering::Relaxed);
        if balance >= total || !was_short {
            costs.iter().for_each(|cost| self.notes.note(&cost.to_string()));
        }
        let needs = grouped(total);
        let has = grouped(balance);
        if balance >= total {
            if costs.len() > 1 {
                self.notes.note(&format!("in total   {needs} of your balance of {has}"));
            }
            return Ok(());
        }
        let kind = node.kind().await?;
        let address = account.text(kind);
        let missing = total.0 - balance.0;
        let currency = node.currency().await;
        let next = currency.top_up_advice(&address).unwrap_or_else(|| match kind {
            NetworkKind::Test => format!("get test money with `weft faucet {address}`"),
            NetworkKind::Public => format!("fund the account with `weft send {address} {missing}`"),
        });
        let needs = currency.amount(needs);
        let cause = format!("insufficient balance: the account needs {needs}, has {has}");
        Err(Error::new(ErrorKind::Refused, currency.with_advice(cause)).next(next))
    }
}
