//! Statistics of benchmarks: latency histograms, medians and rounding.

use std::{iter::Sum, time::Duration};

use hdrhistogram::Histogram;
use serde_json::{Map, Value, json};

/// Maximum recorded latency, in microseconds.
const LATENCY_MAX_US: u64 = 600_000_000;

/// A latency histogram.
#[derive(Clone)]
pub(super) struct Latencies(Histogram<u64>);

impl Default for Latencies {
    /// # Panics
    /// Never: the bounds are valid constants.
    fn default() -> Self {
        let empty = Histogram::new_with_bounds(1, LATENCY_MAX_US, 3);
        Self(empty.expect("1 us to 10 min at three digits"))
    }
}

impl Sum for Latencies {
    fn sum<I: Iterator<Item = Self>>(parts: I) -> Self {
        parts.fold(Self::default(), |sum, part| Self(sum.0 + part.0))
    }
}

impl Latencies {
    pub(super) fn record(&mut self, took: Duration) {
        self.0.saturating_record(u64::try_from(took.as_micros()).unwrap_or(u64::MAX));
    }

    /// Number of recorded latencies.
    pub(super) fn count(&self) -> u64 {
        self.0.len()
    }

    /// Percentile in microseconds.
    pub(super) fn us(&self, quantile: f64) -> u64 {
        self.0.value_at_quantile(quantile)
    }

    /// Percentile in milliseconds.
    pub(super) fn ms(&self, quantile: f64) -> f64 {
        millis(self.us(quantile))
    }

    /// Count, percentiles and maximum as JSON.
    pub(super) fn value(&self) -> Value {
        json!({ "count": self.count(), "p50_ms": self.ms(0.5), "p90_ms": self.ms(0.9),
            "p99_ms": self.ms(0.99), "max_ms": millis(self.0.max()) })
    }
}

/// Formats such values as a table with a row for each stage.
pub(super) fn latency_table<'a>(stages: impl IntoIterator<Item = (&'a str, &'a Value)>) -> String {
    let mut text =
        format!("{:<22}     count      p50 ms      p90 ms      p99 ms      max ms\n", "stage");
    for (stage, value) in stages {
        let ms = |name: &str| value[name].as_f64().unwrap_or(0.0);
        text.push_str(&format!(
            "{stage:<22} {:>9} {:>11.1} {:>11.1} {:>11.1} {:>11.1}\n",
            value["count"].to_string(),
            ms("p50_ms"),
            ms("p90_ms"),
            ms("p99_ms"),
            ms("max_ms"),
        ));
    }
    text
}

fn millis(micros: u64) -> f64 {
    tenths(micros as f64 / 1_000.0)
}

/// Maps each name to its value, rounded to tenths.
pub(super) fn by_name(names: &[&str], figure: impl Fn(usize) -> f64) -> Map<String, Value> {
    let named = names.iter().enumerate();
    named.map(|(at, name)| ((*name).to_owned(), tenths(figure(at)).into())).collect()
}

/// Formats such a map in the order of `names`.
pub(super) fn split(value: &Value, names: &[&str]) -> String {
    Vec::from_iter(names.iter().map(|name| format!("{} {}", label(name), value[*name]))).join(", ")
}

/// The words for a JSON field. Most fields are plain words already.
fn label(field: &str) -> &str {
    match field {
        "api" => "API",
        "mqtt" => "MQTT",
        "net_api" => "network and API",
        "cpu_us" => "CPU us",
        "wire_bytes" => "wire bytes",
        "written_bytes" => "written bytes",
        "memory_mib" => "memory in MiB",
        "verify_us" => "us to verify",
        "hash_us" => "us to hash",
        "handle_us" => "us to handle",
        "store_us" => "us to store",
        "sync_us" => "us to sync",
        word => word,
    }
}

/// The median, or the upper one of two middle values. 0 for an empty list.
pub(super) fn median(mut figures: Vec<f64>) -> f64 {
    figures.sort_by(f64::total_cmp);
    figures.get(figures.len() / 2).copied().unwrap_or_default()
}

pub(super) fn tenths(number: f64) -> f64 {
    (number * 10.0).round() / 10.0
}

pub(super) fn hundredths(number: f64) -> f64 {
    (number * 100.0).round() / 100.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_for_people_has_words_in_place_of_fields() {
        let value = json!({ "cpu_us": 7, "net_api": 2, "store": 1 });
        let line = split(&value, &["cpu_us", "net_api", "store"]);
        assert_eq!(line, "CPU us 7, network and API 2, store 1");
    }
}
