//! Connection to the gateway of a company: its address, its token, and the exit codes of refusals.
//!
//! Invariant: a saved token goes only to the address with which the token was saved. The token in
//! the environment goes to no other saved company than that of `WEFT_TRACE`.

use std::{env, fmt};

use tokio::time::{Duration, Instant, sleep};
use weft_api::{CaptureJob, ClientError, EpcisClient};
use weft_sdk::{
    Client,
    files::contexts::{self, Contexts},
};
use weft_trace::Record;

use crate::{
    devices::ManageArgs,
    failure::{Exit, Failure},
    output::Output,
    target::{Target, open_client},
    time::now_ms,
};

/// Size of the records of one request: half of the limit of a gateway.
const REQUEST_BYTES: usize = 4 << 20;
/// Longest wait for room in the queue of the gateway, and for the finality of one request.
const PATIENCE: Duration = Duration::from_secs(120);
/// Pause between two requests during a wait.
const PAUSE: Duration = Duration::from_millis(200);

/// Arguments that select a company.
#[derive(clap::Args)]
pub(super) struct CompanyArgs {
    /// Your company: the name of its context, or its EPCIS address, such as
    /// `http://127.0.0.1:4880/epcis/packer`
    #[arg(long = "company", global = true, value_name = "NAME|URL", env = "WEFT_TRACE")]
    selected: Option<String>,
    /// Device token of the company; prefer the variable, which other users cannot see [default:
    /// that of its context]
    #[arg(long, global = true, value_name = "TOKEN")]
    #[arg(env = "WEFT_TRACE_TOKEN", hide_env_values = true)]
    company_token: Option<String>,
    #[command(flatten)]
    pub(super) registry: ManageArgs,
    #[command(flatten)]
    pub(super) target: Target,
}

impl CompanyArgs {
    /// A client for the ledger, which knows the devices of the registry.
    pub(super) fn library(&self, output: Output) -> Result<Client, Failure> {
        let mut settings = self.target.settings();
        settings.devices.clone_from(&self.registry.devices);
        open_client(settings, output)
    }

    pub(super) fn client(&self) -> Result<EpcisClient, Failure> {
        let selected = self.selected.as_deref().filter(|text| !text.is_empty());
        let all = Contexts::load()?;
        let unknown = || {
            Failure::usage("no company is selected").next(
                "create one with `weft device new NAME --company`, or set WEFT_TRACE and \
                 WEFT_TRACE_TOKEN",
            )
        };
        let given = self.company_token.as_deref().filter(|token| !token.is_empty());
        let selected = match selected {
            Some(selected) => selected,
            None => company_of_site(&all)?.ok_or_else(unknown)?,
        };
        let (url, token) = match selected {
            url if url.contains("/epcis/") => {
                let mut saved = [contexts::active()?].into_iter().chain(all.contexts.values());
                let saved = saved.find(|context| context.company.as_deref() == Some(url));
                (url, given.or_else(|| saved?.company_token.as_deref()))
            }
            url if url.contains('/') => {
                return Err(Failure::usage(format!("the address {url} names no company"))
                    .next("append /epcis/NAME"));
            }
            name => {
                let saved = all.named(name)?;
                let url = saved.company.as_deref().ok_or_else(unknown)?;
                let preferred = given.filter(|token| !is_for_another(token, &[name, url]));
                (url, preferred.or(saved.company_token.as_deref()).or(given))
            }
        };
        let token = token.ok_or_else(|| {
            Failure::usage(format!("no token is known for {url}"))
                .next("set WEFT_TRACE_TOKEN to the device token of the company")
        })?;
        EpcisClient::new(url, token, self.target.authorities()?).map_err(failure)
    }
}

/// The name of the saved company at the site in use. Fails if that site has several.
fn company_of_site(all: &Contexts) -> Result<Option<&str>, Failure> {
    let Some((url, _)) = contexts::active()?.site() else { return Ok(None) };
    let mut names = Vec::new();
    for (name, context) in &all.contexts {
        if context.company.is_some() && context.node.as_deref() == Some(url) {
            names.push(name.as_str());
        }
    }
    if names.len() > 1 {
        let cause = format!("the site has several companies: {}", names.join(", "));
        return Err(Failure::usage(cause).next("select one with --company NAME"));
    }
    Ok(names.pop())
}

/// Whether the environment pairs `token` with a company that has none of these names.
fn is_for_another(token: &str, names: &[&str]) -> bool {
    env::var("WEFT_TRACE_TOKEN").is_ok_and(|own| own == token)
        && env::var("WEFT_TRACE").is_ok_and(|own| !own.is_empty() && !names.contains(&own.as_str()))
}

/// Omits the token.
impl fmt::Debug for CompanyArgs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CompanyArgs").field("selected", &self.selected).finish_non_exhaustive()
    }
}

/// Captures `records` in one request. Waits while the gateway is busy.
pub(super) async fn capture(
    client: &EpcisClient,
    records: &[Record],
    partner: Option<&str>,
) -> Result<CaptureJob, Failure> {
    let document = weft_trace::document(records, now_ms().cast_signed());
    patiently(async || client.capture(&document, partner).await).await.map_err(failure)
}

/// Repeats a request while the gateway is busy.
pub(super) async fn patiently<T>(
    request: impl AsyncFn() -> Result<T, ClientError>,
) -> Result<T, ClientError> {
    let began = Instant::now();
    loop {
        match request().await {
            Err(ClientError::Refused(busy)) if busy.status == 503 && began.elapsed() < PATIENCE => {
                sleep(busy.retry_after.unwrap_or(PAUSE).clamp(PAUSE, PATIENCE)).await;
            }
            answer => return answer,
        }
    }
}

/// Splits records into requests of limited size, each with one JSON-LD context.
pub(super) fn requests(records: &[Record]) -> impl Iterator<Item = &[Record]> {
    let mut bytes = 0;
    records.chunk_by(move |last, next| {
        bytes += last.to_reading([0; 16]).len();
        let fits = bytes < REQUEST_BYTES && last.context == next.context;
        bytes = if fits { bytes } else { 0 };
        fits
    })
}

/// Waits until traces show the events of `job`.
pub(super) async fn finish(client: &EpcisClient, mut job: CaptureJob) -> Result<(), Failure> {
    let began = Instant::now();
    while job.running && began.elapsed() < PATIENCE {
        sleep(PAUSE).await;
        job = client.job(&job.id).await.map_err(failure)?;
    }
    let cause = match (job.running, job.success) {
        (false, true) => return Ok(()),
        (true, _) => format!("the events are stored, but not final after {} s", PATIENCE.as_secs()),
        (false, false) => format!("the capture {} failed", job.id),
    };
    Err(Failure::new(Exit::Refused, cause)
        .next("check the log of the gateway; a repeat of the command stores nothing twice"))
}

/// Converts the error of a request to the gateway.
pub(super) fn failure(error: ClientError) -> Failure {
    let (exit, url, reason) = match error {
        ClientError::Url { url, reason } => (Exit::Usage, url, reason),
        ClientError::Unreachable { url, reason, .. } | ClientError::NotANode { url, reason } => {
            (Exit::Unreachable, url, reason)
        }
        ClientError::Refused(problem) => {
            return match problem.status {
                400 => Failure::usage(problem.detail),
                401 => Failure::new(Exit::Refused, problem.detail).next(
                    "set WEFT_TRACE_TOKEN, or run `weft context save NAME --company-token TOKEN`",
                ),
                404 => Failure::new(Exit::NotFound, problem.detail),
                _ => Failure::new(Exit::Refused, problem.detail),
            };
        }
        other => return other.into(),
    };
    Failure::new(exit, format!("cannot reach the gateway at {url}: {reason}"))
        .next("start the gateway, or pass its address: --company http://HOST:PORT/epcis/NAME")
}

#[cfg(test)]
mod tests {
    use weft_trace::Id;

    use super::*;

    #[test]
    fn a_request_has_a_limited_size_and_one_context() {
        let record = Record::description(&Id::parse("urn:x:1").unwrap(), &"a".repeat(50_000));
        let mut records = vec![record; 100];
        records[1].context = "urn:other".into();
        assert_eq!(Vec::from_iter(requests(&records).map(<[_]>::len)), [1, 1, 84, 14]);
    }
}
