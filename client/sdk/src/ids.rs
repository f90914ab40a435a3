//! Short ids: a node completes the first digits of an id.
//!
//! Invariant: a short id that matches two ids selects neither.

use std::str::FromStr;

use weft_api::NodeClient;
use weft_text::ids::{ShortId, find_by_prefix};

use crate::{Error, ErrorKind};

/// The kind of object that an id names.
#[derive(Clone, Copy, Debug)]
pub enum IdKind {
    Agreement,
    Grant,
    Offer,
    Channel,
    Transaction,
}

impl IdKind {
    /// The name in the node API, and the command that lists such ids.
    const fn name_and_list(self) -> (&'static str, &'static str) {
        match self {
            Self::Agreement => ("agreement", "weft agree list"),
            Self::Grant => ("grant", "weft grant list"),
            Self::Offer => ("offer", "weft market list"),
            Self::Channel => ("channel", "weft market channels"),
            Self::Transaction => ("transaction", "weft history"),
        }
    }

    /// The whole id. An id with all digits needs no request.
    pub async fn resolve<T: FromStr>(self, id: &ShortId, node: &NodeClient) -> Result<T, Error> {
        let digits = id.to_string();
        if let Ok(id) = digits.parse() {
            return Ok(id);
        }
        let (kind, list) = self.name_and_list();
        let ids = node.ids(kind, &digits).await?;
        find_by_prefix(&digits, ids)?.and_then(|id| id.parse().ok()).ok_or_else(|| {
            Error::new(ErrorKind::NotFound, format!("found no {kind} whose id begins with {id}"))
                .next(format!("check the id with `{list}`, or write all 64 digits"))
        })
    }

    /// Resolves an optional argument.
    pub async fn resolve_some<T: FromStr>(
        self,
        id: Option<&ShortId>,
        node: &NodeClient,
    ) -> Result<Option<T>, Error> {
        let Some(id) = id else { return Ok(None) };
        self.resolve(id, node).await.map(Some)
    }
}
