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
        (
            "SHOW TAG VALUES WITH KEY = room WHERE t::field > 0 AND room = 'b'",
            json!([["room", "b"]]),
        ),
        ("SHOW MEASUREMENTS WHERE t::field > 0", json!([["air"]])),
        ("SELECT top(t, 2) FROM air", json!([[at, 3], [at + 2, 8]])),
        ("SELECT top(t, room, 2) FROM air", json!([[at + 1, -18, "b"], [at + 2, 8, "a"]])),
        ("SELECT bottom(t, 1), room FROM air", json!([[at + 1, -18, "b"]])),
        ("SELECT DISTINCT t FROM air WHERE t < 2", json!([[0, 1], [0, -18]])),
        ("SELECT mode(room), count(distinct(room)) FROM (SELECT * FROM air)", json!([[0, "a", 2]])),
        (&format!("SELECT round(integral(t, 1h)) {hourly}"), json!([[at, 4], [at + 2, 7]])),
        ("SELECT sum(max) FROM (SELECT max(t) FROM air GROUP BY room)", json!([[0, -10]])),
        ("SELECT * FROM (SELECT sum(t) FROM air GROUP BY *) WHERE sum > 0", json!([[0, "a", 12]])),
        (
            "SELECT difference(sum(max)) FROM (SELECT max(t) FROM air) \
             WHERE time >= '2026-10-25T02:00:00Z' GROUP BY time(1h)",
            json!([[at + 2, 26]]),
        ),
    ] {
        assert_eq!(ask(query)["results"][0]["series"][0]["values"], rows, "{query}");
    }
}

#[test]
fn errors_name_their_cause() {
    for (query, cause) in [
        ("DROP MEASUREMENT air", "DROP is not supported"),
        ("CREATE DATABASE a WITH DURATION 1d", "retention policy"),
        ("SELECT sample(t, 3) FROM air", "sample() is not supported"),
        ("SELECT top(t, 0) FROM air", "a whole number from 1"),
        ("SELECT distinct(t), max(t) FROM air", "no other function"),
        ("SELECT mean(room) FROM (SELECT * FROM air)", "has texts"),
        ("SELECT difference(sum) FROM (SELECT sum(t) FROM air GROUP BY *)", "one value per time"),
        ("SELECT integral(t) FROM (SELECT t FROM air), (SELECT t FROM air)", "one value per time"),
        (&"SELECT t FROM (".repeat(999), "8 levels of subqueries"),
        (&format!("SELECT t FROM {}air", "(SELECT t FROM air), ".repeat(65)), "64 subqueries"),
        (
            &format!(
                "{}SELECT t FROM air{}",
                "SELECT max(t) AS t, difference(max(t)) FROM (".repeat(8),
                ") WHERE time > now() - 1d GROUP BY time(1h)".repeat(8)
            ),
            "64 subqueries",
        ),
        ("SELECT mean(t) FROM air GROUP BY time(1ms)", "64 MiB of memory"),
        (&format!("SELECT {}t FROM air", "(".repeat(9_999)), "64 levels"),
        (&format!("SELECT t{} FROM air", "+t".repeat(9_999)), "64 levels"),
    ] {
        assert!(ask(query).to_string().contains(cause), "{cause}");
    }
}

/// The result of a query of the lines of each stream.
fn result_in(streams: &[(&str, &str)], db: &str, query: &str) -> Value {
    let mut source = MemorySource::default();
    for (stream, lines) in streams {
        let readings = weft_formats::decode(stream, ContentType::TEXT, lines.as_bytes(), 0);
        for (decoded, position) in readings.iter().zip(0..) {
            source.add(stream, decoded, position);
        }
    }
    let request = Request::from_forms(&format!("epoch=s&db={db}"), b"");
    let request = Request { q: query.into(), ..request };
    let answer: Value = serde_json::from_slice(&answer(&request, AUTUMN, &source).body).unwrap();
    answer["results"][0].clone()
}

fn series_in(streams: &[(&str, &str)], db: &str, query: &str) -> Value {
    result_in(streams, db, query)["series"].clone()
}

#[test]
fn stored_points_with_a_mark_merge() {
    let lines = include_str!("../../../testing/compat/files/merged-points.txt");
    let series = series_in(&[("mains", lines)], "", "SELECT volts * amps FROM mains");
    let rows = json!([[1_760_000_000, 460], [1_760_000_060, null], [1_760_000_060, null]]);
    assert_eq!(series[0]["values"], rows);
}

#[test]
fn strings_of_marked_points_stay_texts() {
    let lines = "disp last\\ v=\"1.10\",av=1.10 01760000000000000000\n\
                 disp last\\ v=\"error\" 01760000001000000000";
    let series = series_in(&[("disp", lines)], "", "SELECT * FROM disp");
    let rows = json!([[1_760_000_000, 1.1, "1.10"], [1_760_000_001, null, "error"]]);
    assert_eq!(series[0]["values"], rows);
}

#[test]
fn database_of_a_device_adds_its_measurements() {
    let streams = [
        ("shop/air", "air t=2"),
        ("hall/air", "air t=3"),
        ("shop/hall/air", "air t=4"),
        ("weft/air", "air t=5"),
    ];
    for (db, from, name, t) in [
        ("shop", "air", "air", 2),
        ("shop", "/^air$/", "air", 2),
        ("shop", r#""shop/air""#, "shop/air", 2),
        ("shop", "/^shop.air/", "shop/air", 2),
        ("shop", r#""hall/air""#, "hall/air", 3),
        ("shop", "/^hall/", "hall/air", 3),
        ("shop", "hall.autogen.air", "air", 3),
        ("", "(SELECT t FROM hall..air)", "air", 3),
    ] {
        let wanted = json!([{ "name": name, "columns": ["time", "t"], "values": [[0, t]] }]);
        assert_eq!(series_in(&streams, db, &format!("SELECT t FROM {from}")), wanted, "{from}");
    }
    let databases = series_in(&streams, "", "SHOW DATABASES");
    assert_eq!(databases[0]["values"], json!([["weft"], ["hall"], ["shop"]]));
}

#[test]
fn retention_policy_selects_its_own_measurements() {
    let streams = [
        ("shop/air", "air t=2"),
        ("shop/door", "door t=3"),
        ("shop/rp.hourly/air", "air t=4"),
        ("shop/rp.hourly/means", "means t=5"),
    ];
    for (db, from, t) in [
        ("shop", "air", json!(2)),
        ("shop", "autogen.air", json!(2)),
        ("shop", "one_year.air", json!(2)),
        ("shop", "hourly.air", json!(4)),
        ("shop", "hourly./^a/", json!(4)),
        ("shop", "hourly.door", json!(null)),
        ("shop", "means", json!(null)),
        ("shop&rp=hourly", "air", json!(4)),
        ("shop&rp=hourly", "autogen.air", json!(2)),
        ("weft", "shop.hourly.air", json!(4)),
        ("weft", r#"hourly."shop/air""#, json!(4)),
        ("weft", r#""shop/rp.hourly/air""#, json!(4)),
    ] {
        let series = series_in(&streams, db, &format!("SELECT t FROM {from}"));
        assert_eq!((&series[0]["values"][0][1], &series[1]), (&t, &json!(null)), "{db} {from}");
    }
    let listed = |query| series_in(&streams, "shop", query)[0]["values"].clone();
    assert_eq!(listed("SHOW RETENTION POLICIES")[1][0], "hourly");
    let names = listed("SHOW MEASUREMENTS WITH MEASUREMENT =~ /^(air|means)$/");
    assert_eq!(names, json!([["air"], ["means"]]));
}

#[test]
fn database_of_a_device_finds_a_measurement_of_any_length() {
    for name in (50..200).map(|length| "m".repeat(length)) {
        for shorten in [stream_name::short_with_end, stream_name::short_with_levels] {
            let stream =
                stream_name::whole("shop", &name).unwrap_or_else(|| shorten("shop", &name));
            for (column, from) in
                [("t", &*name), ("*", "/^m+$/"), ("mean(t)", &name), ("median(t)", &name)]
            {
                let query = format!("SELECT {column} FROM {from}");
                let series = series_in(&[(&stream, &format!("{name} t=2"))], "shop", &query);
                assert_eq!(series[0]["name"], name);
                assert_eq!(series[0]["values"], json!([[0, 2]]), "{query}");
            }
        }
    }
}

#[test]
fn pattern_that_reaches_beyond_the_device_has_a_warning() {
    let streams = [("shop/air", "air t=2"), ("farm/air", "air t=3")];
    for (db, from, is_mixed) in
        [("shop", "/air/", true), ("shop", "/^air/", false), ("x", "/air/", false)]
    {
        let result = result_in(&streams, db, &format!("SELECT t FROM {from}"));
        assert_eq!(result["messages"].to_string().contains("farm/air"), is_mixed, "{db} {from}");
    }
}

#[test]
fn integral_does_not_depend_on_the_order_of_lines() {
    let lines = [("a", 0, 1), ("b", 100, 1), ("a", 0, 2), ("b", 100, 2)]
        .map(|(line, w, second)| format!("load,line={line} w={w} 176000000{second}000000000"));
    for order in [[0, 1, 2, 3], [0, 1, 3, 2], [1, 0, 2, 3], [3, 2, 1, 0]] {
        let text = order.map(|place| lines[place].as_str()).join("\n");
        let series = series_in(&[("load", &text)], "", "SELECT integral(w) FROM load");
        assert_eq!(series[0]["values"], json!([[0, 50]]), "{order:?}");
    }
}

#[test]
fn database_changes_no_series_that_full_names_give() {
    let all = [("air", "m t=1"), ("shop/air", "m t=2"), ("shop/shop/air", "m t=3")];
    let statements = ["SELECT t FROM", "SHOW SERIES FROM", "SHOW MEASUREMENTS WITH MEASUREMENT =~"];
    for streams in (1..=all.len()).flat_map(|count| all.windows(count)) {
        let mut queries = vec!["SHOW MEASUREMENTS".to_owned(), "SHOW FIELD KEYS".to_owned()];
        for from in ["air", r#""shop/air""#, "/air/", "/^air/", "/^shop/"] {
            queries.extend(statements.map(|statement| format!("{statement} {from}")));
        }
        for query in queries {
            let wanted = series_in(streams, "weft", &query);
            assert!(wanted.is_null() || series_in(streams, "shop", &query) == wanted, "{query}");
        }
    }
    for (from, is_hidden) in [("air", true), ("/^air/", true), ("/air/", false)] {
        let result = result_in(&all, "shop", &format!("SELECT t FROM {from}"));
        assert_eq!(result["messages"].to_string().contains("left out"), is_hidden, "{from}");
    }
}

#[test]
fn writer_only_prepares_its_database() {
    let ask = |query: &str| answer_writer(&Request::from_forms(query, b""), "shop");
    let prepared = ask("q=CREATE DATABASE home WITH NAME autogen; SHOW DATABASES").body;
    assert!(String::from_utf8(prepared).unwrap().contains(r#"[["weft"],["shop"]]"#));
    assert_eq!(ask("q=SHOW DATABASES; SHOW MEASUREMENTS").status, 401);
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
