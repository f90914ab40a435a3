//! Signing agent: answers one request within the limits, and logs payments and refusals.

use std::sync::Arc;

use parking_lot::Mutex;
use weft_core::{
    address::Address,
    codec::Decode as _,
    keys::{KeyError, Sign as _, Signature},
    tx::Body,
};
use weft_keys::{
    Key,
    agent::{MESSAGE_BYTES_MAX, Reason, Request, Response},
};

use super::{
    limits::{Limits, amount_of},
    spending::Spending,
};
use crate::{output::Output, time::now_ms};

/// A key with its limits.
pub(super) struct Agent {
    pub(super) key: Arc<Key>,
    pub(super) account: Address,
    pub(super) limits: Limits,
    /// `None` without a daily amount.
    pub(super) spending: Option<Mutex<Spending>>,
    pub(super) output: Output,
}

impl Agent {
    /// Answers the bytes of a request. Blocks for the key and for the disk.
    pub(super) fn answer(&self, request: &[u8]) -> Response {
        let response = self.execute(request).unwrap_or_else(|response| response);
        match &response {
            Response::Done(_) => {}
            Response::Refused(reason) => self.output.note(&format!("refused: {}", reason.cause)),
            Response::Failed(reason) => self.output.note(&format!("failed: {}", reason.cause)),
        }
        response
    }

    fn execute(&self, request: &[u8]) -> Result<Response, Response> {
        let invalid = |cause: String| {
            failed(format!("invalid request: {cause}"), "use one version of weft for both sides")
        };
        if request.len() > MESSAGE_BYTES_MAX {
            return Err(invalid(format!("more than {MESSAGE_BYTES_MAX} bytes")));
        }
        let request = Request::from_bytes(request).map_err(|error| invalid(error.to_string()))?;
        let signature = match request {
            Request::Describe => {
                return Ok(Response::description(self.key.public_key(), &self.account));
            }
            Request::SignBody(body) => self.sign_body(&body)?,
            Request::SignMessage(message) => {
                self.limits.check_message(&message).map_err(Response::Refused)?;
                self.key.sign(&message).map_err(key_failed)?
            }
        };
        Ok(Response::Done(signature.as_bytes().to_vec()))
    }

    fn sign_body(&self, body: &Body) -> Result<Signature, Response> {
        self.limits.check_payload(&body.payload).map_err(Response::Refused)?;
        let sign = || self.key.sign_body(body).map_err(key_failed);
        let amount = amount_of(&body.payload);
        let Some(spending) = self.spending.as_ref().filter(|_| amount > 0) else { return sign() };
        // Locked from the check to the record, so that two payments cannot use the same rest.
        let mut spending = spending.lock();
        spending.check(amount, now_ms()).map_err(Response::Refused)?;
        let signature = sign()?;
        spending
            .record(amount, now_ms())
            .map_err(|failure| failed(failure.cause(), "check the disk of the agent"))?;
        self.output.note(&format!("signed: amount {amount} in body {}", body.id()));
        Ok(signature)
    }
}

fn key_failed(error: KeyError) -> Response {
    match error {
        KeyError::Backend(failure) => failed(failure.cause.as_str(), &failure.next),
        other => failed(other.to_string(), "restart the agent"),
    }
}

fn failed(cause: impl Into<String>, next: &str) -> Response {
    Response::Failed(Reason { cause: cause.into(), next: next.to_owned() })
}
