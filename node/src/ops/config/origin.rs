//! Web origins in the setting `api.cors_origins`: the node's names for the types of `weft-tls`.

use std::borrow::Borrow;

use serde::{Deserialize, Serialize};
use weft_tls::cors::{Origin, OriginError};

/// Origin of web pages as browsers send it, such as `https://example.org`; or `*` for all.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct WebOrigin(Origin);

/// Error of an invalid origin.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(transparent)]
pub struct ParseOriginError(OriginError);

impl Borrow<Origin> for WebOrigin {
    fn borrow(&self) -> &Origin {
        &self.0
    }
}

impl TryFrom<String> for WebOrigin {
    type Error = ParseOriginError;

    fn try_from(text: String) -> Result<Self, ParseOriginError> {
        text.try_into().map(Self).map_err(ParseOriginError)
    }
}
