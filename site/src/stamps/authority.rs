//! Authority: the service that stamps a batch, by RFC 3161 over HTTP.
//!
//! Invariant: no error has more of the URL than its origin, because the rest can be a secret.

use serde::{Deserialize, Serialize};
use weft_api::{Authorities, webhook::WebhookEndpoint};
use weft_sdk::{Error, ErrorKind};
use weft_site_api::stamps::NewAuthority;
use weft_stamp::{ANSWER_BYTES_MAX, Batch, Request, StampError, StoredStamp, TrustedAuthorities};

const MEDIA_TYPE: &str = "application/timestamp-query";

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Authority {
    url: String,
    /// In PEM. Without them, the site accepts each signer, and only the auditor checks the chain.
    pub(super) certificates: Option<String>,
}

impl Authority {
    pub(super) fn new(NewAuthority { url, certificates }: NewAuthority) -> Result<Self, Error> {
        let authority = Self { url: url.trim().to_owned(), certificates };
        authority.endpoint()?;
        authority.trusted()?;
        Ok(authority)
    }

    /// Scheme, host and port.
    pub(super) fn origin(&self) -> String {
        self.endpoint().map_or_else(|_| "an invalid URL".to_owned(), |it| it.origin())
    }

    /// Returns the stamp on `batch`, after all checks of the answer.
    pub(super) async fn stamp(&self, batch: Batch) -> Result<StoredStamp, Error> {
        let endpoint = self.endpoint()?;
        let origin = endpoint.origin();
        let mut random = [0; 8];
        aws_lc_rs::rand::fill(&mut random)
            .map_err(|_| Error::failed("the system has no random source"))?;
        let request = Request::new(&batch.message(), random);
        let answer = endpoint.post_bytes(MEDIA_TYPE, request.to_der(), ANSWER_BYTES_MAX).await;
        let answer = answer.map_err(|cause| {
            Error::new(ErrorKind::Unreachable, format!("the request to {origin} failed: {cause}"))
                .next("check the URL of the time-stamp authority, and the connection to it")
        })?;
        let refused = |error: StampError| {
            Error::new(ErrorKind::Refused, format!("the answer of {origin} is refused: {error}"))
                .next("check the URL and the certificate of the authority, or use another one")
        };
        let token = request.accept(&answer).map_err(refused)?;
        token.verify(self.trusted()?.as_ref()).map_err(refused)?;
        Ok(StoredStamp::new(batch, &token))
    }

    fn endpoint(&self) -> Result<WebhookEndpoint, Error> {
        WebhookEndpoint::new(&self.url, Authorities::default(), None).map_err(|error| {
            Error::usage(format!("invalid URL of the time-stamp authority: {error}"))
                .next("give the http:// or https:// address of a service for RFC 3161")
        })
    }

    fn trusted(&self) -> Result<Option<TrustedAuthorities>, Error> {
        let Some(pem) = &self.certificates else { return Ok(None) };
        let mut trusted = TrustedAuthorities::default();
        trusted.add(pem.as_bytes()).map_err(|cause| {
            Error::usage(format!("cannot use the file of the authority's certificate: {cause}"))
                .next("give the root certificate of the authority in PEM")
        })?;
        Ok(Some(trusted))
    }
}
