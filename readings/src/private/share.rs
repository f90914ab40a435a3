//! Shares: the gateway and the Grant for a private device of another machine.

use std::{fmt, str::FromStr};

use weft_api::FixedPeer;
use weft_text::ids::ShortId;

/// The way to a private stream, written `[GRANT@]ID@HOST:PORT`. It is no secret.
#[derive(Clone, Debug)]
pub struct Share {
    /// `None` for the owner.
    #[doc(hidden)]
    pub grant: Option<ShortId>,
    #[doc(hidden)]
    pub gateway: FixedPeer,
}

impl FromStr for Share {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (grant, gateway) = match text.split_once('@') {
            Some((grant, gateway)) if gateway.contains('@') => (Some(grant.parse()?), gateway),
            _ => (None, text),
        };
        let expected = |_| "expected GRANT@ID@HOST:PORT, as `weft grant create` prints it";
        Ok(Self { grant, gateway: gateway.parse().map_err(expected)? })
    }
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.grant.iter().try_for_each(|grant| write!(f, "{grant}@"))?;
        self.gateway.fmt(f)
    }
}
