//! Statements: the credits, debits, locks and refunds of an account.
//!
//! The comments of the types and fields are their descriptions in the OpenAPI document.

use serde::{Deserialize, Serialize};
use weft_core::{
    address::{Address, NetworkKind},
    digest::{BodyId, KeyId},
    statement::{Cause, Entry},
    time::Time,
    units::CommitIndex,
};

use super::{
    content::foreign,
    text,
    time_text::{self, TimeZone},
};

/// Statement of an account, or one page of it. Amounts are decimal strings in base units.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Statement {
    /// Address of the account.
    pub address: String,
    /// Balance before the first commit of this page.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub opening: u64,
    /// Balance after its last commit. Without a filter: `opening` and the sum of all `change`.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub closing: u64,
    /// The entries, in the order of the ledger.
    pub entries: Vec<StatementEntry>,
    /// If the node lacks the start of the period: the ledger time at which the statement begins,
    /// in ms since the Unix epoch. The node has pruned earlier commits, or has not executed them.
    pub pruned_before: Option<u64>,
    /// Cursor of the next page; null after the last page.
    pub next: Option<String>,
}

/// One movement of value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct StatementEntry {
    /// Ledger time, in ms since the Unix epoch.
    pub time: u64,
    /// Index of the commit.
    pub commit: u64,
    /// `credit`, `debit`, `lock` or `refund`.
    pub kind: String,
    /// `transfer`, `channel` or `agreement`, or the object of a bond: `offer`, `device`, `grant`,
    /// `recovery`, `module`, `count` or `selector`.
    pub cause: String,
    /// Moved amount.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub amount: u64,
    /// Change of the balance; 0 for a debit that a locked deposit has paid.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub change: i128,
    /// Balance after this entry.
    #[serde(with = "text")]
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub balance: u64,
    /// Address of the other account, if there is one.
    pub partner: Option<String>,
    /// Id of the object: an address for a device or a policy, and the body id for a transfer.
    pub id: String,
    /// Text that the payer of a transfer has added.
    pub reference: Option<String>,
}

/// The entries that a statement selects. The default selects all stored ones.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct StatementQuery {
    /// Start of the period in ledger time, inclusive.
    pub since: Option<Time>,
    /// End of the period, exclusive.
    pub until: Option<Time>,
    /// Address of the partner.
    pub partner: Option<String>,
    /// Name of the cause.
    pub cause: Option<String>,
    /// The `next` of the previous page.
    pub after: Option<String>,
}

impl StatementEntry {
    /// Column names of [`Self::cells`].
    pub const COLUMNS: [&'static str; 10] = [
        "time",
        "kind",
        "cause",
        "amount",
        "change",
        "balance",
        "partner",
        "reference",
        "id",
        "commit",
    ];

    /// The view of an entry of the commit `at`, after which the account has `balance`.
    pub fn new(entry: &Entry, at: (CommitIndex, Time), balance: u64, kind: NetworkKind) -> Self {
        Self {
            time: at.1.as_millis(),
            commit: at.0.0,
            kind: entry.kind.name().to_owned(),
            cause: entry.cause.name().to_owned(),
            amount: entry.amount.0,
            change: entry.change(),
            balance,
            partner: entry.partner.map(|partner| partner.text(kind)),
            id: match entry.cause {
                Cause::Device | Cause::Recovery => Address::of(KeyId(entry.object)).text(kind),
                _ => BodyId(entry.object).to_string(),
            },
            reference: None,
        }
    }

    /// The row of a CSV file. No spreadsheet executes its text.
    pub fn cells(&self, zone: &TimeZone) -> [String; 10] {
        let cell = |text: &str| foreign::cell(text).into_owned();
        [
            time_text::format(Time::from_millis(self.time), zone),
            cell(&self.kind),
            cell(&self.cause),
            self.amount.to_string(),
            self.change.to_string(),
            self.balance.to_string(),
            cell(self.partner.as_deref().unwrap_or_default()),
            cell(self.reference.as_deref().unwrap_or_default()),
            cell(&self.id),
            self.commit.to_string(),
        ]
    }
}

/// Reads the name of a cause, also in the plural.
pub fn parse_cause(text: &str) -> Result<Cause, String> {
    let name = text.trim().to_lowercase();
    let found = Cause::ALL.iter().find(|cause| cause.name() == name.trim_end_matches('s'));
    found.copied().ok_or_else(|| {
        let names = Vec::from_iter(Cause::ALL.iter().map(|cause| cause.name()));
        format!("expected one of {}", names.join(", "))
    })
}
