//! Short ids: an argument with the first digits of an id, which a node completes.
//!
//! Invariant: a short id that matches two ids selects neither.

pub mod prefix;

use std::{fmt, str::FromStr};

use weft_client::host::{NodeClient, codes};

use self::prefix::{find, parse_prefix};
use crate::{Error, ErrorKind};

/// An id, or its first digits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShortId(String);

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
}

impl ShortId {
    /// The whole id. An id with all digits needs no request.
    pub async fn resolve<T: FromStr>(&self, node: &NodeClient, kind: IdKind) -> Result<T, Error> {
        if let Ok(id) = self.0.parse() {
            return Ok(id);
        }
        let (kind, list) = kind.name_and_list();
        let ids = match node.ids(kind, &self.0).await {
            Err(error) if error.has_code(codes::NOT_FOUND) => {
                let cause = format!("the node at {} cannot complete the id {self}", node.url());
                return Err(Error::usage(cause).next("write all 64 digits, or upgrade the node"));
            }
            ids => ids?,
        };
        find(&self.0, ids)?.and_then(|id| id.parse().ok()).ok_or_else(|| {
            Error::new(ErrorKind::NotFound, format!("found no {kind} whose id begins with {self}"))
                .next(format!("check the id with `{list}`, or write all 64 digits"))
        })
    }

    /// Resolves an optional argument.
    pub async fn resolve_some<T: FromStr>(
        id: Option<&Self>,
        node: &NodeClient,
        kind: IdKind,
    ) -> Result<Option<T>, Error> {
        let Some(id) = id else { return Ok(None) };
        id.resolve(node, kind).await.map(Some)
    }
}

impl FromStr for ShortId {
    type Err = String;

    /// Accepts the ellipsis with which lists and the explorer shorten an id.
    fn from_str(text: &str) -> Result<Self, String> {
        parse_prefix(text.trim_end_matches(['…', '.'])).map(Self)
    }
}

impl fmt::Display for ShortId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
