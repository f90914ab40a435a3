//! `weft send`: transfers value to an address.
//!
//! Invariant: the command succeeds only if the transfer took effect, unless `--wait attached` is
//! set.

use std::{path::PathBuf, time::Duration};

use serde_json::{Value, json};
use weft_client::host::{Attach, FinalOutcome, NodeClient, Posted, Poster};
use weft_core::{
    address::Address,
    keys::Sign as _,
    time::{Span, Time},
    tx::{CommitRef, Output as Paid},
    units::Amount,
};

use super::post::key_check::require_in_force;
use crate::{
    account::Account,
    failure::{Exit, Failure},
    labels::{self, labelled},
    output::Output,
    target::Target,
    time::now_ms,
};

/// How long to wait for the outcome.
const FINAL_TIME: Duration = Duration::from_secs(60);

/// Time for which a payment or another change can take effect. A body that the ledger refused
/// without using its sequence must not take effect much later.
pub(crate) const LIFETIME: Span = Span::from_secs(600);

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Address or label of the receiver
    address: String,
    /// Amount in base units, the smallest amount: a whole number
    #[arg(allow_negative_numbers = true, value_parser = parse_amount)]
    amount: u64,
    /// Key file of the account that pays [default: ~/.config/weft/key]
    #[arg(long, value_name = "FILE", env = "WEFT_KEY")]
    key: Option<PathBuf>,
    /// Payment reference, at most 64 bytes
    #[arg(long, value_name = "TEXT", default_value = "")]
    reference: String,
    /// When to return: once the node has stored the payment (attached), or once the payment is
    /// final (committed)
    #[arg(long, value_enum, default_value_t = Wait::Committed)]
    wait: Wait,
    #[command(flatten)]
    target: Target,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Wait {
    Attached,
    Committed,
}

/// Parses an amount. Refuses separators: a comma or a point has another meaning in other countries.
pub(super) fn parse_amount(text: &str) -> Result<u64, String> {
    let digits = text.bytes().all(|byte| byte.is_ascii_digit());
    let amount = text.parse().ok().filter(|amount| digits && *amount > 0);
    amount.ok_or_else(|| "expected a whole number of base units above 0, such as 1500".into())
}

pub(crate) async fn run(args: Args, output: Output) -> Result<(), Failure> {
    let node = args.target.client()?;
    let to = labels::resolve(&args.address)?;
    let mut account = Account::open(args.key.as_deref(), output)?;
    let payment = Payment { to: &to, amount: args.amount, reference: &args.reference };
    let waits = args.wait == Wait::Committed;
    let (value, text) = payment.pay(&mut account, node, waits).await?;
    output.show(&value, || text)
}

/// A transfer to one address.
pub(super) struct Payment<'a> {
    pub(super) to: &'a str,
    pub(super) amount: u64,
    pub(super) reference: &'a str,
}

impl Payment<'_> {
    /// Posts the transfer and waits for its outcome if `waits` is set. Returns JSON and text to
    /// print.
    pub(super) async fn pay(
        &self,
        account: &mut Account,
        node: NodeClient,
        waits: bool,
    ) -> Result<(Value, String), Failure> {
        let kind = node.tips().await?.kind;
        let to = Address::parse(self.to, kind).map_err(Failure::usage)?;
        // Refers to the last commit, so the proof of the transfer has a lower bound for its time.
        let beacon = last_commit(&node).await;
        let poster = account.poster(node.clone(), Attach::Here).await?;
        self.check_supply(&node, &poster).await?;
        require_in_force(&node, &poster.address(), account.key().public_key().id()).await?;
        let ledger_time = node.commit(None).await.map_or(0, |commit| commit.time);
        let expires = Time::from_millis(now_ms().max(ledger_time)) + LIFETIME;
        let posted = poster.post_draft(|builder, sequence| {
            let outputs = vec![Paid { to, amount: Amount(self.amount) }];
            let draft = builder.transfer(sequence, outputs, self.reference)?;
            Ok(draft.time(Time::from_millis(now_ms())).beacon(beacon).expires(expires))
        });
        let posted = posted.await;
        account.remember(&poster).await?;
        let posted = posted?;
        let mut value = json!({
            "id": posted.id.to_string(), "body": posted.body.to_string(),
            "sequence": posted.sequence.0, "from": poster.address(), "to": self.to,
            "amount": self.amount.to_string(), "state": "attached",
        });
        if !waits {
            return Ok((value, posted.id.to_string()));
        }
        let commit = settle(&poster, &posted, &mut value).await?;
        let (id, amount, to) = (posted.id, self.amount, labelled(self.to));
        Ok((value, format!("{id}\nsent {amount} to {to}, final in commit {commit}")))
    }

    /// Refuses an amount above the total supply before it consumes a sequence number. A balance
    /// that is too low is no reason to refuse: value may be in flight to the account.
    async fn check_supply(&self, node: &NodeClient, poster: &Poster) -> Result<(), Failure> {
        let balance = node.account(&poster.address()).await?.ledger.balance;
        if balance.parse().is_ok_and(|balance: u64| self.amount <= balance) {
            return Ok(());
        }
        match node.genesis().await?.supply() {
            Some(Amount(supply)) if self.amount > supply => {
                let amount = self.amount;
                let cause =
                    format!("amount {amount} exceeds the total supply of {supply} base units");
                Err(Failure::new(Exit::Refused, cause)
                    .next("check your balance with `weft balance`"))
            }
            _ => Ok(()),
        }
    }
}

/// Waits until a posted transaction took effect and adds its outcome to `value`. Returns the index
/// of the commit.
pub(crate) async fn settle(
    poster: &Poster,
    posted: &Posted,
    value: &mut Value,
) -> Result<u64, Failure> {
    let refused = |why: &str| {
        let cause = format!("transaction {} had no effect: {why}", posted.id);
        Failure::new(Exit::Refused, cause).next("check `weft balance` and `weft history`")
    };
    let status = match poster.finish(posted.body, FINAL_TIME).await? {
        FinalOutcome::Outcome(status) => status,
        FinalOutcome::Expired => return Err(refused("it expired")),
    };
    let failed = status.outcome.clone().filter(|outcome| !outcome.is_applied());
    if let Some(outcome) = failed {
        return Err(refused(&outcome.detail));
    }
    if let (Some(fields), Ok(Value::Object(more))) =
        (value.as_object_mut(), serde_json::to_value(&status))
    {
        fields.extend(more);
    }
    Ok(status.commit.unwrap_or_default())
}

/// The last commit, as the field `beacon` of a body refers to it; none before the first commit.
pub(super) async fn last_commit(node: &NodeClient) -> CommitRef {
    let commit = node.commit(None).await.ok();
    let reference = commit.and_then(|commit| commit.beacon());
    reference.unwrap_or(CommitRef::NONE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepts_only_whole_amounts_without_separators() {
        assert_eq!(parse_amount("1500"), Ok(1_500));
        for text in
            ["", "0", "-5", "+5", "1,5", "1.5", "1e3", "1 000", "1_000", "99999999999999999999"]
        {
            let refused = parse_amount(text).unwrap_err();
            assert!(refused.contains("whole number of base units"), "{text}: {refused}");
        }
    }
}
