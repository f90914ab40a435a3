//! JSON types of the routes below `/site/v1/credits`, and of the payment hook.

use serde::{Deserialize, Serialize};
use weft_text::Error;

/// The name of the hook's token among the credentials.
pub const HOOK_NAME: &str = "top-up";

/// An amount in a request. It can exceed the integers of JavaScript.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(untagged, expecting = "amount: expected a whole number, or its digits as a string")]
pub enum GivenAmount {
    Number(u64),
    Digits(String),
}

/// Request of `POST /credits`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct NewCredit {
    /// The provider's id of the payment. 1 to 255 printable ASCII characters.
    pub id: String,
    /// The address of the customer.
    pub to: String,
    /// In base units.
    pub amount: GivenAmount,
    /// Whether an owner only asks for the state of the payment.
    #[serde(default)]
    pub dry_run: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum CreditState {
    Credited,
    Waiting,
    Declined,
    /// Only in a dry run: the site does not know the payment.
    Missing,
}

/// Answer of `POST /credits` and of `POST /credits/decisions`, and an entry of [`CreditStatus`].
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ListedCredit {
    pub id: String,
    pub to: String,
    pub amount: String,
    pub state: CreditState,
    /// The transfer of a credited payment.
    pub body: Option<String>,
    /// Whether an earlier request has made that transfer.
    pub repeat: bool,
    /// The reason for which the credit has waited for the owner, and the start of that wait.
    pub cause: Option<String>,
    pub since: Option<u64>,
}

/// Answer of `GET /credits` and of `POST /hook`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct CreditStatus {
    pub has_hook: bool,
    /// The new token of the hook. The site keeps only its hash.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    pub daily_limit: String,
    /// The part of the limit that the last 24 hours have used.
    pub used: String,
    /// After a restore: the time until which each new credit of the hook waits for the owner, in ms
    /// since the Unix epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub waits_until: Option<u64>,
    /// The waiting and the declined credits, the oldest first.
    pub held: Vec<ListedCredit>,
}

/// Request of `POST /credits/decisions`.
#[derive(Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct CreditDecision {
    pub id: String,
    pub approve: bool,
}

/// Request of `POST /hook`. A site without a hook creates one.
#[derive(Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct HookChange {
    /// Base units per 24 hours. The first hook needs it.
    pub daily_limit: Option<GivenAmount>,
    /// Whether a new token replaces the present one.
    pub renew: bool,
}

impl NewCredit {
    pub fn new(id: &str, to: &str, amount: u64) -> Self {
        let amount = GivenAmount::Number(amount);
        Self { id: id.to_owned(), to: to.to_owned(), amount, dry_run: false }
    }
}

impl GivenAmount {
    pub fn parse(&self) -> Result<u64, Error> {
        match self {
            Self::Number(amount) => Ok(*amount),
            Self::Digits(text) => text.parse().map_err(|it| Error::usage(it).during("amount")),
        }
    }
}

impl ListedCredit {
    pub fn is_waiting(&self) -> bool {
        self.state == CreditState::Waiting
    }

    pub fn is_missing(&self) -> bool {
        self.state == CreditState::Missing
    }

    /// The state, for people.
    pub fn state_text(&self) -> String {
        match self.state {
            CreditState::Credited if self.repeat => "credited earlier".to_owned(),
            CreditState::Credited => "credited".to_owned(),
            CreditState::Declined => "declined".to_owned(),
            CreditState::Missing => "missing".to_owned(),
            CreditState::Waiting => {
                format!("waiting, because {}", self.cause.as_deref().unwrap_or_default())
            }
        }
    }

    pub fn summary(&self) -> String {
        format!("{}: {} for {}, {}", self.id, self.amount, self.to, self.state_text())
    }
}

impl CreditStatus {
    /// The limit and its used part, for people.
    pub fn usage(&self) -> String {
        format!("{} per 24 hours, of which {} are used", self.daily_limit, self.used)
    }
}
