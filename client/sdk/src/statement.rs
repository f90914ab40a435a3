//! Statements: the options that select the entries of an account.

use weft_api::{
    NodeClient,
    statement::{StatementQuery, parse_cause},
    time_text::TimeZone,
};
use weft_text::{argument::parse_optional, parse::parse_period};

use crate::{Error, devices::resolver};

/// The entries that a statement selects. The default selects all that the node has.
#[derive(Clone, Debug, Default, serde::Deserialize)]
#[non_exhaustive]
pub struct StatementOptions {
    /// The address, label or device name of the account. The default is the account of the key.
    pub account: Option<String>,
    /// The start of the period in ledger time, in the forms of [`ReadOptions`](crate::ReadOptions).
    pub since: Option<String>,
    /// The end of the period, exclusive.
    pub until: Option<String>,
    /// The address, label or device name of the only partner.
    pub partner: Option<String>,
    /// The only cause, such as `transfer`, `channel` or `agreement`.
    pub cause: Option<String>,
}

impl StatementOptions {
    /// Checks all options but the account. `zone` is that of the times.
    #[doc(hidden)]
    pub async fn query(&self, node: &NodeClient, zone: &TimeZone) -> Result<StatementQuery, Error> {
        let mut query = StatementQuery::default();
        let period = parse_period(self.since.as_deref(), self.until.as_deref(), zone)?;
        query.since = period.as_ref().filter(|_| self.since.is_some()).map(|times| times.start);
        query.until = period.filter(|_| self.until.is_some()).map(|times| times.end);
        let cause = parse_optional("cause", self.cause.as_deref(), parse_cause)?;
        query.cause = cause.map(|cause| cause.name().to_owned());
        if let Some(partner) = &self.partner {
            query.partner = Some(resolver::account(node, partner, None).await?);
        }
        Ok(query)
    }
}
