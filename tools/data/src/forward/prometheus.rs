//! Prometheus remote write 1.0: each number is a sample of the metric `weft_reading`.
//!
//! A server refuses a whole request for one late sample. The request is then split, so that only
//! the refused samples are lost.

use std::{collections::BTreeMap, time::Duration};

use prometheus_remote_write::{
    CONTENT_TYPE, HEADER_NAME_REMOTE_WRITE_VERSION, LABEL_NAME, Label, REMOTE_WRITE_VERSION_01,
    Sample, TimeSeries, WriteRequest,
};
use reqwest::{Client, header, redirect::Policy};

use super::{
    endpoint::{Endpoint, SendError},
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
        let builder = builder.tls_backend_preconfigured(tls_config(endpoint.remote)?);
        let builder = if is_local(&endpoint.url) { builder.no_proxy() } else { builder };
        let mut url = endpoint.url.clone();
        url.set_username("").expect("the URL has a host");
        if url.path().len() <= 1 {
            url.set_path("/api/v1/write");
        }
        let url = url.as_str().trim_start_matches("prometheus+").to_owned();
        Ok(Self {
            client: builder.build().map_err(Failure::failed)?,
            url,
            login: endpoint.login(),
            output,
        })
    }

    pub(super) async fn send(&self, messages: &[Message]) -> Result<(), SendError> {
        let mut numbers = Vec::from_iter(messages.iter().filter(|message| message.value.is_some()));
        numbers.sort_by_key(|message| message.time);
        let (mut parts, mut refused, mut reason) = (vec![numbers.as_slice()], 0, String::new());
        while let Some(part) = parts.pop().filter(|part| !part.is_empty()) {
            let Some(cause) = self.write(part).await? else { continue };
            if part.len() == 1 {
                (refused, reason) = (refused + 1, cause);
            } else {
                let (earlier, later) = part.split_at(part.len() / 2);
                parts.extend([later, earlier]);
            }
        }
        if refused > 0 {
            self.output.note(&format!(
                "note: Prometheus refused {refused} samples ({reason}); its setting \
                 out_of_order_time_window admits late samples"
            ));
        }
        Ok(())
    }

    /// Returns the reason if the server refuses a sample.
    async fn write(&self, messages: &[&Message]) -> Result<Option<String>, SendError> {
        let request = self.client.post(&self.url).body(encode(messages)?);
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

fn encode(messages: &[&Message]) -> Result<Vec<u8>, Failure> {
    let mut series = BTreeMap::<_, Vec<_>>::new();
    for Message { stream, issuer, name, unit, value, time, .. } in messages {
        let labels = [METRIC, issuer, name, stream, unit.as_deref().unwrap_or_default()];
        let sample = value.map(|value| Sample { value, timestamp: time.cast_signed() });
        series.entry(labels).or_default().extend(sample);
    }
    let timeseries = series.into_iter().map(|(values, samples)| {
        let pairs = [LABEL_NAME, "issuer", "name", "stream", "unit"].into_iter().zip(values);
        let pairs = pairs.filter(|(_, value)| !value.is_empty());
        let labels = pairs.map(|(name, value)| Label { name: name.into(), value: value.into() });
        TimeSeries { labels: labels.collect(), samples }
    });
    WriteRequest { timeseries: timeseries.collect() }.encode_compressed().map_err(Failure::failed)
}
