//! Request: the parameters and the token of `/query`, as the clients of InfluxDB send them.

use data_encoding::BASE64;

use crate::{
    error::Result,
    syntax::{self, Parameters, Statement},
    time::{self, Nanos},
};

/// The parameters that have an effect. `chunked` and `pretty` have none: an answer is one chunk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Request {
    /// The statements.
    pub q: String,
    /// Name of the database. A device's name adds its measurements; a server can select its source.
    pub db: String,
    /// The retention policy of measurements that name none; empty for the default.
    pub rp: String,
    /// Unit of the times in the answer; empty for RFC 3339.
    pub epoch: String,
    /// JSON object with the values of `$name`; can be empty.
    pub params: String,
    /// The header `Accept`; can be empty.
    pub accept: String,
}

impl Request {
    /// Decodes the query of the URL and the body of a POST. A parameter of the body wins.
    pub fn from_forms(query: &str, body: &[u8]) -> Self {
        let mut request = Self::default();
        for (name, value) in [query.as_bytes(), body].into_iter().flat_map(form_urlencoded::parse) {
            match &*name {
                "q" => request.q = value.into_owned(),
                "db" => request.db = value.into_owned(),
                "rp" => request.rp = value.into_owned(),
                "epoch" => request.epoch = value.into_owned(),
                "params" => request.params = value.into_owned(),
                _ => {}
            }
        }
        request
    }

    /// Sets the header `Accept`.
    #[must_use]
    pub fn with_accept(self, accept: Option<&str>) -> Self {
        Self { accept: accept.unwrap_or_default().to_owned(), ..self }
    }

    /// Clients that prefer MessagePack also read JSON. Those that ask for CSV do not.
    pub(crate) fn wants_csv(&self) -> bool {
        matches!(self.accept.trim(), "application/csv" | "text/csv")
    }

    /// Returns the statements, and the unit of times.
    pub(crate) fn parse(&self) -> Result<(Vec<Statement>, Option<Nanos>)> {
        let epoch = match self.epoch.as_str() {
            "" | "rfc3339" => None,
            "n" => Some(1),
            unit => Some(time::unit(unit).ok_or("unknown epoch; use ns, u, ms, s, m or h")?),
        };
        let parameters = match self.params.as_str() {
            "" => Parameters::new(),
            json => serde_json::from_str(json)
                .map_err(|_| "invalid params; send a JSON object with the value of each $name")?,
        };
        Ok((syntax::parse(&self.q, &parameters)?, epoch))
    }
}

/// Finds the token in the header `Authorization`, or else in the parameter `p` of the URL's query.
///
/// The schemes are `Bearer`, `Token` and `Basic`. In `Basic`, the token is the password, and the
/// user has no effect.
pub fn token(authorization: Option<&str>, query: &str) -> Option<String> {
    let in_header = || {
        let (scheme, value) = authorization?.trim().split_once(' ')?;
        let token = match scheme.to_ascii_lowercase().as_str() {
            "bearer" | "token" => value.trim().to_owned(),
            "basic" => {
                let pair = String::from_utf8(BASE64.decode(value.trim().as_bytes()).ok()?).ok()?;
                pair.split_once(':')?.1.to_owned()
            }
            _ => return None,
        };
        Some(token).filter(|token| !token.is_empty())
    };
    let in_query = || {
        let mut parameters = form_urlencoded::parse(query.as_bytes());
        Some(parameters.find(|(name, value)| name == "p" && !value.is_empty())?.1.into_owned())
    };
    in_header().or_else(in_query)
}
