//! Tests of whole requests against a source in memory.

use proptest::prelude::*;
use serde_json::{Value, json};
use weft_core::tx::ContentType;
use weft_series::MemorySource;

use super::*;

/// 2026-10-25 00:00 UTC. An hour later, Berlin sets its clocks back.
const AUTUMN: u64 = 1_792_886_400_000;
const HOUR: u64 = 3_600_000;

fn ask(query: &str) -> Value {
    let mut source = MemorySource::default();
    let points = [("a", 1, 0), ("a", 3, 0), ("a", 8, 2), ("b", -18, 1)];
    for ((room, t, hours), position) in points.into_iter().zip(0..) {
        let line = format!("air,room={room} t={t}");
        let time = AUTUMN + hours * HOUR + position;
        let decoded = weft_formats::decode("air", ContentType::TEXT, line.as_bytes(), time);
        source.add("air", &decoded[0], position);
    }
    let request = Request { q: query.to_owned(), epoch: "h".to_owned(), ..Request::default() };
    serde_json::from_slice(&answer(&request, AUTUMN + 2 * HOUR + 9, &source).body).unwrap()
}

#[test]
fn statements_give_their_rows() {
    let at = AUTUMN / HOUR;
    let hourly = r#"FROM "autogen"."air" WHERE "room"::tag =~ /^a$/ GROUP BY time(1h)"#;
    for (query, rows) in [
        ("SHOW measurements", json!([["air"]])),
        ("SHOW FIELD KEYS FROM air", json!([["t", "float"]])),
        ("SHOW TAG VALUES WITH KEY = room WHERE room != 'a'", json!([["room", "b"]])),
        ("SELECT * FROM air ORDER BY time DESC LIMIT 1 OFFSET 1", json!([[at + 1, "b", -18]])),
        ("SELECT last(*) FROM /air/", json!([[at + 2, 8]])),
        ("SELECT min(t), room FROM air", json!([[at + 1, -18, "b"]])),
        ("SELECT sum(t) / count(t) FROM air WHERE t > 1", json!([[0, 5.5]])),
        (&format!("SELECT mean(t) {hourly}"), json!([[at, 2], [at + 1, null], [at + 2, 8]])),
        (
            &format!("SELECT max(t) {hourly} fill(linear) OFFSET 1 "),
            json!([[at + 1, 5.5], [at + 2, 8]]),
        ),
        (&format!("SELECT derivative(mean(t), 1h) {hourly}"), json!([[at + 2, 3]])),
        ("SELECT count(t) FROM air GROUP BY time(1d) tz('Europe/Berlin')", json!([[at - 2, 4]])),
        (
            "SELECT count(t) FROM air WHERE time < '2026-10-26T12:00:00Z' \
             GROUP BY time(1w, 4d) tz('Europe/Berlin')",
            json!([[at - 6 * 24 - 2, 4], [at + 23, 0]]),
        ),
        ("SELECT sum(t) FROM air GROUP BY * SLIMIT 1 SOFFSET 1", json!([[0, -18]])),
    ] {
        assert_eq!(ask(query)["results"][0]["series"][0]["values"], rows, "{query}");
    }
}

#[test]
fn errors_name_their_cause() {
    for (query, cause) in [
        ("DROP MEASUREMENT air", "DROP is not supported"),
        ("SELECT top(t, 3) FROM air", "top() is not supported"),
        ("SELECT t FROM (SELECT t FROM air)", "subquery is not supported"),
        ("SELECT mean(t) FROM air GROUP BY time(1ms)", "64 MiB of memory"),
        (&format!("SELECT {}t FROM air", "(".repeat(9_999)), "64 levels"),
        (&format!("SELECT t{} FROM air", "+t".repeat(9_999)), "64 levels"),
    ] {
        assert!(ask(query).to_string().contains(cause), "{cause}");
    }
}

#[test]
fn token_keeps_its_colons() {
    for header in ["Bearer grant:a", "token grant:a", "Basic dTpncmFudDph", "Basic dTo="] {
        let query = if header.ends_with('=') { "u=u&p=grant%3Aa" } else { "p=other" };
        assert_eq!(token(Some(header), query).as_deref(), Some("grant:a"), "{header}");
    }
}

proptest! {
    #[test]
    fn damaged_statement_gets_an_answer(place in 0..110_usize, text in "[ -~µ]{0,3}") {
        let mut query = "SELECT derivative(mean(\"t\"), 1h) * 2 FROM air WHERE room =~ /a/ AND \
            time > now() - 1d GROUP BY time(1h, 5m), * fill(0) LIMIT 5".to_owned();
        query.replace_range(place..=place, &text);
        let answer = ask(&query);
        prop_assert!(answer["error"].is_string() != answer["results"].is_array());
    }
}
