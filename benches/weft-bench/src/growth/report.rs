//! Report of `weft bench growth`.

use serde_json::{Value, json};
use weft_core::{
    keys::Scheme,
    tx::{Attachment, ContentType, Head, Reading, seal_bytes},
};

use super::measure::{EmptyNode, IngestCost, Measurement};
use crate::{
    bound::STAGES,
    issuers::STREAM,
    stats::{by_name, hundredths, split, tenths},
    usage::GROUPS,
};

pub(super) const MIB: f64 = 1024.0 * 1024.0;

/// Result for one size. Each `ratio` compares a value with its reference of the same run.
pub(super) fn growth(
    stored: usize,
    measured: &Measurement,
    empty: &EmptyNode,
    read_at: &Value,
    export: Option<&Value>,
) -> Value {
    let IngestCost { count, before, after, bound } = &measured.cost;
    let node_us = after.cpu_us(before, *count);
    let group = |at: usize| after.group_us(before, at, *count);
    let stage = |at: usize| bound.0.get(at).copied().unwrap_or_default();
    let read = measured.reads.us(0.5);
    let answer = measured.answers.us(0.5);
    let of = |bytes: u64| bytes as f64 / stored as f64;
    let ms = |time: std::time::Duration| tenths(time.as_secs_f64() * 1e3);
    let ratio = |figure: f64, bound: f64| hundredths(figure / bound.max(f64::MIN_POSITIVE));
    json!({
        "event": "growth", "stored": stored,
        "cpu": {
            "readings": count,
            "node_us": tenths(node_us), "node_split_us": by_name(&GROUPS, group),
            "bound_us": tenths(bound.sum()), "bound_split_us": by_name(&STAGES, stage),
            "ratio": ratio(node_us, bound.sum()),
        },
        "memory": {
            "mib": tenths(measured.usage.memory_bytes as f64 / MIB),
            "empty_mib": tenths(empty.memory_bytes as f64 / MIB),
            "ratio": ratio(measured.usage.memory_bytes as f64, empty.memory_bytes as f64),
        },
        "disk": {
            "bytes_each": of(measured.disk_bytes).round(),
            "sent_each": of(measured.stored_bytes).round(),
            "ratio": ratio(measured.disk_bytes as f64, measured.stored_bytes as f64),
        },
        "written": {
            "mib": tenths(measured.usage.written_bytes as f64 / MIB),
            "sent_mib": tenths(measured.taken_bytes as f64 / MIB),
            "ratio": ratio(measured.usage.written_bytes as f64, measured.taken_bytes as f64),
        },
        "read": {
            "count": measured.reads.count(), "p50_us": read,
            "p99_us": measured.reads.us(0.99),
            "bare_p50_us": answer, "bare_p99_us": measured.answers.us(0.99),
            "ratio": ratio(read as f64, answer as f64),
        },
        "read_at": read_at, "export": export,
        "start": {
            "ms": ms(measured.start), "empty_ms": ms(empty.start),
            "ratio": ratio(measured.start.as_secs_f64(), empty.start.as_secs_f64()),
        },
        "idle": { "percent_of_a_core": hundredths(measured.idle * 100.0) },
    })
}

/// Text for either kind of result.
pub(crate) fn text(value: &Value) -> String {
    if value["event"] == "seals" {
        seals_text(value)
    } else {
        growth_text(value) + &queries_text(value)
    }
}

fn growth_text(value: &Value) -> String {
    let part = |path: &str| value.pointer(path).unwrap_or(&Value::Null);
    let at = |path: &str| part(path).to_string();
    format!(
        "{} stored transactions; the last value of a line is the ratio\n\
         cpu      {} us per transaction for the last {}: {}\n\
         bound    {} us for bare libraries with a store of the same size: {}; {}\n\
         memory   {} MiB, empty node {} MiB: {}\n\
         disk     {} bytes per transaction, {} sent: {}\n\
         written  {} MiB since the last start, {} MiB sent: {}\n\
         read     p50 {} us, p99 {} us; without the store p50 {} us, p99 {} us: {}\n\
         start    {} ms until ready, empty node {} ms: {}\n\
         idle     {} % of a core; the limit is 1 %\n",
        at("/stored"),
        at("/cpu/node_us"),
        at("/cpu/readings"),
        split(part("/cpu/node_split_us"), &GROUPS),
        at("/cpu/bound_us"),
        split(part("/cpu/bound_split_us"), &STAGES),
        at("/cpu/ratio"),
        at("/memory/mib"),
        at("/memory/empty_mib"),
        at("/memory/ratio"),
        at("/disk/bytes_each"),
        at("/disk/sent_each"),
        at("/disk/ratio"),
        at("/written/mib"),
        at("/written/sent_mib"),
        at("/written/ratio"),
        at("/read/p50_us"),
        at("/read/p99_us"),
        at("/read/bare_p50_us"),
        at("/read/bare_p99_us"),
        at("/read/ratio"),
        at("/start/ms"),
        at("/start/empty_ms"),
        at("/start/ratio"),
        at("/idle/percent_of_a_core"),
    )
}

fn queries_text(value: &Value) -> String {
    let read = &value["read_at"];
    let export = &value["export"];
    let mut text = format!(
        "read at  p50 {} ms, max {} ms among {} readings; `weft status` p50 {} ms: {}\n",
        read["p50_ms"], read["max_ms"], read["readings"], read["bare_p50_ms"], read["ratio"],
    );
    if export.is_object() {
        text += &format!(
            "export   {} rows, complete and in order, in {} s with at most {} MiB\n",
            export["rows"], export["seconds"], export["peak_mib"],
        );
    }
    text
}

/// Share of the signature in a transaction with a reading of `reading_bytes` bytes.
pub(super) fn seals(reading_bytes: usize) -> Value {
    let signature = Scheme::MlDsa44.signature_bytes();
    let reading = vec![0; reading_bytes];
    let reading = Reading { stream: STREAM, content_type: ContentType::TEXT, bytes: &reading };
    let body = Head::BYTES + Reading::FRAME_BYTES + reading.content_bytes();
    let all = Attachment::BYTES + body + seal_bytes(Scheme::MlDsa44, false);
    json!({
        "event": "seals", "measured": false, "bytes": all, "signature_bytes": signature,
        "percent": tenths(signature as f64 / all as f64 * 100.0),
    })
}

fn seals_text(value: &Value) -> String {
    format!(
        "calculated, not measured: {} of the {} bytes of such a transaction are its signature \
         ({} %). No setting removes signatures alone; node.retention removes whole transactions \
         by age.\n",
        value["signature_bytes"], value["bytes"], value["percent"],
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signatures_dominate_small_transactions() {
        assert_eq!(seals(32)["bytes"], 104 + 94 + 5 + 3 + 12 + 32 + 1 + 2_420);
        assert!(seals_text(&seals(32)).starts_with("calculated, not measured: 2420 of the 2671 "));
    }
}
