//! Caller of an EPCIS route: the authenticated company, and the partner in the path.

use std::sync::Arc;

use axum::{
    extract::{FromRequestParts, Path},
    http::request::Parts,
};
use serde::Deserialize;
use weft_core::tx::StreamName;
use weft_registry::{DeviceName, TokenHash};

use super::{Problem, ProblemKind};
use crate::{
    epcis::{Company, EpcisError, Scope, blocking},
    front::http::{Http, login},
    hosted::plain::Transport,
};

/// An authenticated request.
pub(super) struct Caller {
    pub(super) company: Arc<Company>,
    /// `None` for the operator, who may only read.
    pub(super) device: Option<DeviceName>,
    /// Stream of the partner in the path.
    pub(super) partner: Option<StreamName>,
    /// Names of all partners.
    pub(super) partners: Vec<DeviceName>,
    /// The decoded rest of the path; empty if the route has none.
    pub(super) id: String,
}

#[derive(Deserialize)]
struct Segments {
    device: String,
    partner: Option<String>,
    #[serde(default)]
    id: String,
}

impl Caller {
    /// Returns the records that the base URL shows.
    pub(super) fn scope(&self) -> Scope {
        self.partner.clone().map_or(Scope::All, Scope::Partner)
    }
}

impl FromRequestParts<Arc<Http>> for Caller {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, http: &Arc<Http>) -> Result<Self, Problem> {
        let path = Path::from_request_parts(parts, http).await;
        let Path(Segments { device: name, partner, id }) =
            path.map_err(|error| Problem::new(ProblemKind::Query, error))?;
        let mut token = login::header_token(&parts.headers, &name).into_bytes();
        if let Some(key) = parts.headers.get("x-api-key").filter(|_| token.is_empty()) {
            token = key.as_bytes().to_vec();
        }
        // The folder of a store is too long for the name of a device.
        let is_folder = name.parse::<DeviceName>().is_err() && partner.is_none();
        if is_folder && http.operator.matches(&token) {
            let unknown = "unknown trace store; name a folder in `trace` of the data directory";
            let company = http.epcis.stored_in(&name).await?;
            let company = company.ok_or_else(|| Problem::new(ProblemKind::NotFound, unknown))?;
            return Ok(Self { company, device: None, partner: None, partners: Vec::new(), id });
        }
        // A command may have changed a file just now. The periodic reload logs the errors.
        let devices = http.ingest.devices.clone();
        blocking(move || Ok(devices.reload())).await?;
        let Ok(transport) = Transport::from_request_parts(parts, http).await;
        let device = http.ingest.authenticate(&name, &token, transport);
        let device = device.map_err(EpcisError::from)?;
        let (company, settings) = http.epcis.company(&device, TokenHash::of(&token)).await?;
        let partners = settings.map(|settings| settings.partners).unwrap_or_default();
        let stream_of = |name: String| {
            let partner = name.parse().ok().and_then(|name| partners.get(&name));
            partner.and_then(|partner| StreamName::parse(&partner.stream).ok()).ok_or_else(|| {
                let detail =
                    format!("{device} has no partner {name:?}; add one with `weft trace share`");
                Problem::new(ProblemKind::UnknownPartner, detail)
            })
        };
        let partner = partner.map(stream_of).transpose()?;
        let partners = partners.into_keys().collect();
        Ok(Self { company, device: Some(device), partner, partners, id })
    }
}
