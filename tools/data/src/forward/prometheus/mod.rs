//! Prometheus remote write 1.0: each number is a sample of the metric `weft_reading`.
//!
//! Invariant: a sample counts as refused only if the server accepts the request without samples.

mod isolate;
mod labels;
mod losses;

use std::{collections::BTreeMap, mem, time::Duration};

use prometheus_remote_write::{
    CONTENT_TYPE, HEADER_NAME_REMOTE_WRITE_VERSION, REMOTE_WRITE_VERSION_01, Sample, TimeSeries,
    WriteRequest,
};
use reqwest::{Client, header, redirect::Policy};
use weft_api::machine_time;

use self::losses::Cause;
pub(super) use self::losses::Losses;
use super::{
    address::REMOTE_WRITE_PATH,
    endpoint::{Endpoint, SendError, Totals},
    message::Message,
};
use crate::{
    failure::{Exit, Failure},
    output::Output,
    remote::{is_local, root_cause, tls_config},
};

const METRIC: &str = "weft_reading";

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Prometheus {
    client: Client,
    url: String,
    login: (Option<String>, Option<String>),
    output: Output,
}

impl Prometheus {
    pub(super) fn new(endpoint: &Endpoint<'_>, output: Output) -> Result<Self, Failure> {
        let builder = Client::builder().timeout(REQUEST_TIMEOUT).redirect(Policy::none());
        let builder = builder.user_agent(format!("weft/{}", weft_job::VERSION));
        let builder = builder.tls_backend_preconfigured(tls_config(endpoint.remote)?);
        let mut url = endpoint.address.url.clone();
        let builder =
            if url.host_str().is_some_and(is_local) { builder.no_proxy() } else { builder };
        url.set_username("").expect("the URL has a host");
        if url.path().len() <= 1 {
            url.set_path(REMOTE_WRITE_PATH);
        }
        let url = url.as_str().trim_start_matches("prometheus+").to_owned();
        Ok(Self {
            client: builder.build().map_err(Failure::failed)?,
            url,
            login: endpoint.login(),
            output,
        })
    }

    pub(super) async fn send(
        &self,
        messages: &[Message],
        losses: &mut Losses,
    ) -> Result<Totals, SendError> {
        let now = machine_time();
        let mut numbers = Vec::new();
        let mut lost = Vec::new();
        for message in messages.iter().filter(|message| message.value.is_some()) {
            match Cause::to_omit(message, now) {
                Some(cause) => lost.push((cause, message)),
                None => numbers.push(message),
            }
        }
        numbers.sort_by_key(|message| message.time);
        let mut is_checked = false;
        let write = async |part: &[&Message]| {
            let refusal = self.write(to_series(part)).await?;
            if refusal.is_some() && !mem::replace(&mut is_checked, true) {
                self.check_empty_request().await?;
            }
            Ok::<_, SendError>(refusal)
        };
        let now_ms = now.as_millis();
        let (refused, reason) = isolate::write_all(&numbers, |it| it.time, now_ms, write).await?;
        lost.extend(refused.iter().map(|message| (Cause::Refused, **message)));
        let refused = refused.len();
        if refused > 0 {
            // The server can have changed since the first refusal.
            self.check_empty_request().await?;
            let is_late = isolate::is_too_old(&reason) || reason.contains("out of order");
            let hint = if is_late {
                "; its setting out_of_order_time_window admits late samples"
            } else {
                ""
            };
            self.output.note(&format!(
                "note: Prometheus refused {refused} samples (last: {reason}){hint}"
            ));
        }
        let mut early = lost.iter().filter(|(cause, _)| *cause == Cause::ClockAhead);
        if let Some((_, Message { stream, .. })) = early.next() {
            let count = 1 + early.count();
            self.output.note(&format!(
                "note: omitted {count} samples from the future; correct the clock of {stream:?}"
            ));
        }
        lost.iter().for_each(|(cause, message)| losses.add(*cause, &message.stream));
        let skipped = messages.len() - numbers.len();
        Ok(Totals { accepted: numbers.len() - refused, refused, skipped })
    }

    /// Empties `losses` if the server accepts their report.
    pub(super) async fn report(&self, losses: &mut Losses) {
        let series = losses.to_series(machine_time());
        if !series.is_empty() && matches!(self.write(series).await, Ok(None)) {
            *losses = Losses::default();
        }
    }

    /// HTTP 400 is also the answer of a port with TLS, or of another service.
    async fn check_empty_request(&self) -> Result<(), SendError> {
        let Some(text) = self.write(Vec::new()).await? else { return Ok(()) };
        Err(Failure::new(Exit::Refused, format!("Prometheus refuses all requests: {text}"))
            .next("check the URL; a server with TLS needs prometheus+https://")
            .into())
    }

    /// Returns the reason if the server refuses the content.
    async fn write(&self, timeseries: Vec<TimeSeries>) -> Result<Option<String>, SendError> {
        let body = WriteRequest { timeseries }.encode_compressed().map_err(Failure::failed)?;
        let request = self.client.post(&self.url).body(body);
        let request = request.header(header::CONTENT_TYPE, CONTENT_TYPE);
        let request = request.header(header::CONTENT_ENCODING, "snappy");
        let request = request.header(HEADER_NAME_REMOTE_WRITE_VERSION, REMOTE_WRITE_VERSION_01);
        let request = match &self.login {
            (Some(user), password) => request.basic_auth(user, password.as_ref()),
            (None, Some(token)) => request.bearer_auth(token),
            (None, None) => request,
        };
        let mut response =
            request.send().await.map_err(|it| SendError::Transient(root_cause(&it)))?;
        let start = response.chunk().await.ok().flatten().unwrap_or_default();
        let text = String::from_utf8_lossy(&start);
        let text: String = text.chars().filter(|it| !it.is_control()).take(200).collect();
        match response.status().as_u16() {
            200..300 => Ok(None),
            400 => Ok(Some(text)),
            // The answer of Prometheus 2.42 to a sample before its `out_of_order_time_window`.
            500 if text.contains("too old sample") => Ok(Some(text)),
            status @ (408 | 429 | 500..) => {
                Err(SendError::Transient(format!("HTTP {status}: {text}")))
            }
            status => Err(Failure::new(
                Exit::Refused,
                format!("Prometheus answers HTTP {status}: {text}"),
            )
            .next("check URL and login; start Prometheus with --web.enable-remote-write-receiver")
            .into()),
        }
    }
}

fn to_series(messages: &[&Message]) -> Vec<TimeSeries> {
    let mut series = BTreeMap::<_, Vec<_>>::new();
    for Message { stream, issuer, name, own_name, tags, unit, value, time, .. } in messages {
        let [field, unit] = [own_name, unit].map(|text| text.as_deref().unwrap_or_default());
        let own = [METRIC, field, issuer, name, stream, unit];
        let sample = value.map(|value| Sample { value, timestamp: time.cast_signed() });
        series.entry((own, tags)).or_default().extend(sample);
    }
    let timeseries = series.into_iter().map(|((own, tags), samples)| TimeSeries {
        labels: labels::of_series(own, tags.iter().flat_map(|tags| tags.iter())),
        samples,
    });
    timeseries.collect()
}
