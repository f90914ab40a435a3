//! Expiry checks for `weft doctor`: a coming expiry is a warning, and an expired certificate fails.

use weft_api::{
    ClientError,
    expiry::{self, ExpiryKind, WARNING_TIME},
    machine_time,
};
use weft_core::time::Time;
use weft_node::config::TlsConfig;
use weft_text::format::span;
use weft_tls::ServedCertificate;

use super::Finding;
use crate::failure::Failure;

pub(super) const NAME: &str = "expiry";

/// Distance from which an expiry stands for none, as in the certificate of a site: 100 years.
const NEVER_SECONDS: i64 = 100 * 365 * 86_400;

/// Checks the expiries in the metrics of a running node or gateway.
pub(super) fn of_metrics(metrics: Result<String, ClientError>) -> Vec<Finding> {
    match metrics.map(|text| expiry::parse_metrics(&text)) {
        Ok(found) if found.is_empty() => vec![Finding::fine(NAME, "no expiry is reported")],
        Ok(found) => found.into_iter().map(finding).collect(),
        Err(error) => vec![Finding::failure(NAME, &Failure::from(error))],
    }
}

/// Checks the certificate of a node that is not running.
pub(super) fn of_files(tls: &TlsConfig) -> Option<Finding> {
    let opened =
        tls.is_on().then(|| ServedCertificate::open(&tls.certificate_file, &tls.key_file))?;
    let kind = ExpiryKind::Certificate;
    match opened {
        Ok(certificate) => {
            let at = Time::from_millis(certificate.expiry_ms()?);
            expiry::earliest(&[(kind, at)], machine_time()).pop().map(finding)
        }
        Err(error) => Some(Finding::wrong(NAME, error.to_string(), kind.describe().1)),
    }
}

fn finding((kind, seconds): (ExpiryKind, i64)) -> Finding {
    let (thing, next) = kind.describe();
    if seconds > NEVER_SECONDS {
        return Finding::fine(NAME, format!("{thing} does not expire"));
    }
    let distance_ms = seconds.unsigned_abs().saturating_mul(1_000);
    if seconds < 0 {
        let detail = format!("{thing} expired {} ago", span(distance_ms));
        // The end of a token or a Grant can be intended.
        return Finding {
            ok: kind != ExpiryKind::Certificate,
            ..Finding::wrong(NAME, detail, next)
        };
    }
    let next = (distance_ms < WARNING_TIME.as_millis()).then(|| next.to_owned());
    Finding { next, ..Finding::fine(NAME, format!("{thing} expires in {}", span(distance_ms))) }
}
