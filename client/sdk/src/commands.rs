//! Commands at a gateway: selects the gateway, signs requests, and asks after a lost answer.
//!
//! Invariant: one call sends a command in one request. Each further request only asks for the
//! result, so no lost answer can switch a device twice.

use std::{path::PathBuf, time::Duration};

use data_encoding::HEXLOWER;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep};
use weft_api::{
    ClientError, GatewayClient, codes,
    commands::{
        Challenge, Command, CommandQuery, CommandReport, CommandRequest, CommandResult, EXPIRY_MIN,
        SignedCommandRequest,
    },
};
use weft_core::{address::Address, codec::Decode as _, keys::Sign};
use weft_site_api::{SiteClient, api::HexBytes};

use crate::{
    Error, ErrorKind, Notes, Settings,
    devices::{
        names::is_url,
        registry::{remote, running},
    },
};

/// Timeout of a request, in addition to the expiry of its command.
const ANSWER_TIME: Duration = Duration::from_secs(10);

/// Pauses before the questions for a lost answer. A gateway restarts within their sum.
const PAUSES_MS: [u64; 4] = [100, 500, 1_500, 3_000];

/// The code of an error whose command may have arrived.
const OPEN: &str = "open";

/// An account with its current key.
pub type Signer<'a> = (Address, &'a dyn Sign);

/// The HTTP port of a gateway.
pub struct CommandGateway {
    client: GatewayClient,
    /// Signs in place of the key, for a login that gets no signature of arbitrary bytes.
    site: Option<SiteClient>,
}

impl CommandGateway {
    /// Selects `url`, or else the gateway of the registry of `settings`. Sends no request.
    pub fn select(url: Option<&str>, settings: &Settings, notes: Notes) -> Result<Self, Error> {
        let registry =
            || settings.devices.clone().unwrap_or_else(|| running::find_registry(notes).0);
        let of_registry = |registry: PathBuf| match is_url(&registry) {
            true => Some(registry.to_string_lossy().into_owned()),
            false => running::url_of(&registry),
        };
        let url = url.map(str::to_owned).or_else(|| of_registry(registry())).ok_or_else(|| {
            let cause = "no gateway is selected, and none runs on this machine";
            Error::new(ErrorKind::Unreachable, cause)
                .next("start `weft gateway` or `weft dev`, or pass --gateway https://HOST:4883")
        })?;
        let url = url.replacen(remote::INSECURE, "http://", 1);
        let client = GatewayClient::new(&url, settings.authorities()?);
        Ok(Self { client: client.map_err(|error| remote::failure(&url, error))?, site: None })
    }

    pub(crate) fn signed_by(self, site: Option<SiteClient>) -> Self {
        Self { site, ..self }
    }

    pub const fn client(&self) -> &GatewayClient {
        &self.client
    }

    /// Sends a command, and returns its result. After an error, the command has not left.
    pub async fn send(
        &self,
        signer: Signer<'_>,
        command: &Command,
    ) -> Result<CommandReport, Error> {
        command.check().map_err(Error::usage)?;
        let start = Instant::now();
        let challenge = self.challenge().await?;
        let command = &shortened(command, start.elapsed())?;
        let mut question = command.clone().with_id(command.id.as_ref().unwrap_or(&challenge.id));
        question.expires_ms = Some(0);
        let timeout = ANSWER_TIME + Duration::from_millis(command.expiry().as_millis());
        let query = CommandQuery::Send(command.clone());
        let lost = match self.exchange(signer, challenge, query, timeout).await? {
            Ok(report) => return Ok(report),
            Err(error) if error.problem().is_some_and(|problem| problem.status < 500) => {
                return Err(self.failure(error));
            }
            Err(error) => self.failure(error),
        };
        for pause in PAUSES_MS {
            sleep(Duration::from_millis(pause)).await;
            let Ok(challenge) = self.challenge().await else { continue };
            let query = CommandQuery::Send(question.clone());
            // A refusal of the question says nothing about the command.
            if let Ok(Ok::<CommandReport, _>(mut report)) =
                self.exchange(signer, challenge, query, timeout).await
                && report.repeat
            {
                report.repeat = false;
                return Ok(report);
            }
        }
        let mut report = CommandReport::failure(CommandResult::Open, "no_answer", lost.cause())
            .with_next("the command may have arrived, so check the device");
        report.id = question.id.unwrap_or_default();
        Ok(report)
    }

    /// Returns the answer to a query that sends no command.
    pub async fn ask<T: DeserializeOwned>(
        &self,
        signer: Signer<'_>,
        query: CommandQuery,
    ) -> Result<T, Error> {
        let challenge = self.challenge().await?;
        self.exchange(signer, challenge, query, ANSWER_TIME)
            .await?
            .map_err(|error| self.failure(error))
    }

    async fn challenge(&self) -> Result<Challenge, Error> {
        self.client.command_challenge(ANSWER_TIME).await.map_err(|error| self.failure(error))
    }

    /// The outer error is that of the key, before the request.
    async fn exchange<T: DeserializeOwned>(
        &self,
        (account, key): Signer<'_>,
        challenge: Challenge,
        query: CommandQuery,
        timeout: Duration,
    ) -> Result<Result<T, ClientError>, Error> {
        let request = CommandRequest::new(challenge.challenge, account.first_key(), query);
        let signed = match &self.site {
            Some(site) => {
                let signed: HexBytes = site.post(&["commands", "signatures"], &request).await?;
                let bytes = HEXLOWER.decode(signed.bytes.as_bytes()).map_err(Error::failed)?;
                SignedCommandRequest::from_bytes(&bytes).map_err(Error::failed)?
            }
            None => request.sign(key)?,
        };
        Ok(self.client.command_request(&signed, timeout).await)
    }

    fn failure(&self, error: ClientError) -> Error {
        let url = self.client.url();
        match error {
            ClientError::Refused(problem) if problem.code == codes::NOT_FOUND => {
                Error::new(ErrorKind::Refused, format!("{url} has no routes for commands"))
                    .next("check that this is the URL of the gateway")
            }
            ClientError::Refused(problem) if problem.status < 500 || problem.code == "stale" => {
                refusal(&problem.code, &problem.detail, problem.next.as_deref())
            }
            other => {
                let is_tls = other.is_tls();
                let error = remote::failure(url, other);
                if is_tls { error } else { error.next("check that the gateway runs, and its URL") }
            }
        }
    }
}

/// Takes the wait for the challenge off the expiry, which the gateway counts from that challenge.
fn shortened(command: &Command, waited: Duration) -> Result<Command, Error> {
    let mut command = command.clone();
    let least = EXPIRY_MIN.as_millis();
    if command.expires_ms != Some(0) {
        let waited = u64::try_from(waited.as_millis()).unwrap_or(u64::MAX);
        let left = command.expiry().as_millis().saturating_sub(waited);
        // With the shortest expiry, a command leaves within its first half.
        if left < least / 2 {
            return Err(Error::new(ErrorKind::Refused, "the gateway answered too late")
                .with_code("expired")
                .next("check the link to it"));
        }
        command.expires_ms = Some(left.max(least));
    }
    Ok(command)
}

/// Returns the report of a command that has arrived, and the error of each other one.
pub fn require_success(report: CommandReport) -> Result<CommandReport, Error> {
    let detail = report.detail.as_deref().unwrap_or_default();
    let earlier = if report.repeat { "the first result of this id stays: " } else { "" };
    let detail = &format!("{earlier}{detail}");
    let error = |code: &str| refusal(code, detail, report.next.as_deref());
    match report.result {
        result if result.is_success() => Ok(report),
        CommandResult::Refused => Err(error(report.code.as_deref().unwrap_or("refused"))),
        CommandResult::Expired => Err(error("expired")),
        _ => Err(error(OPEN).during(format!("command {} is open", report.id))),
    }
}

/// `detail` has the cause, and ends with the step `next`.
fn refusal(code: &str, detail: &str, next: Option<&str>) -> Error {
    let kind = match code {
        "no_device" | "no_command" => ErrorKind::NotFound,
        _ => ErrorKind::Refused,
    };
    let parts = match next {
        Some(next) => detail.strip_suffix(&format!("; {next}")).map(|cause| (cause, next)),
        // A gateway of 0.4.0 has the next step only after the last semicolon.
        None => detail.rsplit_once("; "),
    };
    let error = match parts {
        Some((cause, next)) => Error::new(kind, cause).next(next),
        None => Error::new(kind, detail),
    };
    error.with_code(code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_for_a_challenge_counts_against_the_expiry() {
        let left = |ms| shortened(&Command::new("lock", "open"), Duration::from_millis(ms)).ok();
        let lefts = [3_000, 8_500, 9_500].map(|ms| left(ms).and_then(|it| it.expires_ms));
        assert_eq!(lefts, [Some(7_000), Some(2_000), None]);
    }
}
