//! Tests of `weft post --csv` and `--lines` with files of spreadsheets and loggers.

use std::{collections::BTreeSet, fs, process::Stdio};

use serde_json::{Value, json};
use weft_core::{
    codec::Encode as _,
    market::batch::{Chunk, Reading},
    time::Time,
    tx::ContentType,
};

use super::posts::SingleNode;
use crate::support::{Process, ended_with, weft};

impl SingleNode {
    /// Time and text of the readings in a stream, by sequence number.
    fn timed(&self, name: &str, count: usize) -> Vec<(u64, String)> {
        let count = count.to_string();
        let text = self.run(&["tail", name, "--from", "0", "--limit", &count]).ok();
        let mut readings: Vec<Value> =
            text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        readings.sort_by_key(|reading| reading["sequence"].as_u64());
        let shown = |reading: &Value| {
            (reading["time"].as_u64().unwrap(), reading["text"].as_str().unwrap().to_owned())
        };
        readings.iter().map(shown).collect()
    }
}

#[test]
fn posts_a_table_with_detected_format() {
    let node = SingleNode::start();
    // A file of a German logger in Windows-1252.
    let table = b"Station Hafen\r\n\r\nDatum;Uhrzeit;Wasser \xb0C;Pegel\r\n;;\xb0C;cm\r\n\
        03.01.2026;23:50;4,25;1.204,5\r\n04.01.2026;00:00;-0,5;\r\n;;;\r\n";
    node.write("pegel.csv", table);
    let args = ["post", "pegel", "--csv", "pegel.csv", "--time", "Datum", "--time", "Uhrzeit"];
    let posted = node.run(&[&args[..], &["--zone", "Europe/Berlin"]].concat());
    for note in ["Windows-1252", "begins on line 3", "line 4 holds units"] {
        assert!(posted.err.contains(note), "{note:?} is missing: {posted:?}");
    }
    assert_eq!(posted.ok().lines().count(), 2);
    let row = |date: &str, clock: &str, water: &str, level: &str| {
        format!(r#"{{"Datum":"{date}","Uhrzeit":"{clock}","Wasser °C":{water},"Pegel":{level}}}"#)
    };
    let expected = [
        (1_767_480_600_000, row("03.01.2026", "23:50", "4.25", r#"1204.5,"Pegel_unit":"cm""#)),
        (1_767_481_200_000, row("04.01.2026", "00:00", "-0.5", "null")),
    ];
    assert_eq!(node.timed("pegel", 2), expected);

    let lines = "\u{feff}{\"at\":1767480600,\"v\":\"°\"}\r\n\r\n{\"at\":1767480601.5,\"v\":2}\r\n";
    let utf16: Vec<u8> = lines.encode_utf16().flat_map(u16::to_le_bytes).collect();
    node.write("lines.jsonl", &utf16);
    assert_eq!(node.post(&["lines", "--lines", "lines.jsonl", "--time", "at"]).len(), 2);
    let expected = [
        (1_767_480_600_000, r#"{"at":1767480600,"v":"°"}"#.to_owned()),
        (1_767_480_601_500, r#"{"at":1767480601.5,"v":2}"#.to_owned()),
    ];
    assert_eq!(node.timed("lines", 2), expected);
}

#[test]
fn refuses_an_ambiguous_file_before_posting() {
    let node = SingleNode::start();
    for (table, more, parts) in [
        ("t;v\n1;2\n2;1,234\n", &[][..], &["line 3", "1,234", "--decimal"][..]),
        ("t,v\n05/06/2026,1\n", &["--time", "t", "--zone", "UTC"], &["line 2", "--time-format"]),
        ("t,v\n2026-06-05 12:00,1\n", &["--time", "t"], &["line 2", "--zone"]),
        ("t,v\n1,2\n", &["--time", "x"], &["\"x\"", "columns: t, v"]),
        ("1,2\n3,4\n", &[], &["column names", "--header"]),
    ] {
        node.write("table.csv", table.as_bytes());
        let failed = node.run(&[&["post", "s", "--csv", "table.csv"], more].concat());
        assert_eq!(failed.out, "", "{table:?}");
        failed.fails(2, &[&["table.csv"], parts].concat());
    }
    node.write("lines.jsonl", b"{\"v\":1}\n{\"v\":NaN}\n");
    node.run(&["post", "s", "--lines", "lines.jsonl"]).fails(2, &["line 2", "--content-type"]);
    node.run(&["post", "s", "--data", "1", "--time", "t"]).fails(2, &["--csv"]);
    // The options resolve the ambiguity.
    node.write("table.csv", b"t;v\n05/06/2026 12:00;1,234\n");
    let options = ["--decimal", ",", "--time", "t", "--zone", "UTC", "--time-format", "day-first"];
    node.post(&[&["s", "--csv", "table.csv"], &options[..]].concat());
    let expected = (1_780_660_800_000, r#"{"t":"05/06/2026 12:00","v":1.234}"#.to_owned());
    assert_eq!(node.timed("s", 1), [expected]);
}

#[test]
#[ignore = "long"]
fn interrupted_import_resumes_without_gap_or_duplicate() {
    const ROWS: usize = 700;
    let node = SingleNode::start();
    let dir = node.nodes.dir();
    let mut table = "n,room\n".to_owned();
    (0..ROWS).for_each(|row| table.push_str(&format!("{row},hall\n")));
    node.write("table.csv", table.as_bytes());
    let args = ["post", "s", "--csv", "table.csv", "--node", &node.url];
    // Kills in the first group, which registers the account, and in two later ones.
    for ids in [1, 100, 250] {
        let import = Process::start(dir, "import", &args);
        (0..ids).for_each(|_| drop(import.line()));
        import.kill();
        node.post(&["other", "--data", "between"]);
    }
    let last = node.run(&args[..4]);
    assert!(last.err.contains("of 700 readings are already posted"), "{last:?}");
    last.ok();
    node.post(&["s", "--data", "end"]);
    let stream = node.stream("s", ROWS + 1);
    let rows: BTreeSet<_> = stream.iter().map(|(_, text)| text).collect();
    assert_eq!(rows.len(), ROWS + 1, "each row once");
    assert_eq!(node.stream("other", 3).len(), 3);

    check_batches(&node);

    // A complete import of a table without times is posted again.
    node.write("short.csv", b"n\n1\n2\n");
    for _ in 0..2 {
        assert_eq!(node.post(&["again", "--csv", "short.csv"]).len(), 2);
    }
}

/// Changes `--batch` between an interrupted import and its repeat, and imports rows with times.
fn check_batches(node: &SingleNode) {
    // The repeat prints the ids of the interrupted group, in its form, and then those of the rest.
    for (stream, rows, flags, ids) in [
        ("plain", 600, ["--json", "--batch"], 256 + 2),
        ("many", 4_099, ["--batch", "--json"], 16 + 3),
    ] {
        let lines: String = (0..rows).map(|row| format!("{row}\n")).collect();
        node.write("many.txt", lines.as_bytes());
        let args = |flag| ["post", stream, "--lines", "many.txt", flag];
        // A full output ends the command at its first id.
        let mut command = weft(node.nodes.dir(), &args(flags[0]));
        command.args(["--node", &node.url]);
        let Ok(full) = fs::File::options().write(true).open("/dev/full") else { continue };
        assert_eq!(command.stdout(full).stderr(Stdio::null()).status().unwrap().code(), Some(1));
        assert_eq!(node.run(&args(flags[1])).ok().lines().count(), ids);
        node.post(&[stream, "--data", "end"]);
        let read = node.stream(stream, rows + 1).into_iter().map(|(_, text)| text);
        assert!(read.eq(lines.lines().chain(["end"])), "each row once, in order");
    }

    let rows = (0..300).map(|row| format!("{},{row}\n", 1_767_480_600 - row));
    node.write("timed.csv", format!("t,v\n{}", rows.collect::<String>()).as_bytes());
    let posted = node.post(&["timed", "--csv", "timed.csv", "--time", "t", "--batch", "--json"]);
    let count = |line: &String| serde_json::from_str::<Value>(line).unwrap()["readings"].clone();
    assert_eq!(Vec::from_iter(posted.iter().map(count)), [256, 44]);
    let times = node.timed("timed", 300).into_iter().map(|(time, _)| time);
    assert!(times.eq((0..300).map(|row| (1_767_480_600 - row) * 1_000)));
    fs::copy(node.nodes.dir().join("timed.csv"), node.nodes.dir().join("copy.csv")).unwrap();
    assert!(node.post(&["timed", "--csv", "copy.csv", "--time", "t"]).is_empty());
    node.run(&["post", "timed", "--data", "1", "--batch"]).fails(2, &["--batch"]);
}

#[test]
fn repeated_import_posts_only_new_rows() {
    let node = SingleNode::start();
    let args = ["s", "--csv", "log.csv", "--time", "t"];
    let mut table = "t,v\n2026-01-01T00:00Z,1\n2026-01-01T00:10Z,1\n".to_owned();
    for (new, row) in [(2, "2026-01-01T00:20Z,1\n"), (1, ""), (0, "")] {
        node.write("log.csv", table.as_bytes());
        assert_eq!(node.post(&args).len(), new);
        table.push_str(row);
    }
    assert_eq!(node.timed("s", 3).len(), 3);
    // Another file with the same name, as after a log rotation.
    node.write("log.csv", b"t,v\n2026-01-02T00:00Z,1\n");
    assert_eq!(node.post(&args).len(), 1);
    // An equal row that the logger appends is a reading of its own.
    node.write("log.csv", b"t,v\n2026-01-02T00:00Z,1\n2026-01-02T00:00Z,1\n");
    assert_eq!(node.post(&args).len(), 1);

    // Another export in another form, with the newest row first.
    let export =
        "v;t\n1,0;3.1.2026 0:00Z\n1,0;2.1.2026 0:00Z\n2,0;1.1.2026 0:20Z\n1,0;1.1.2026 0:00Z";
    node.write("export.csv", export.as_bytes());
    let posted = node.run(&["post", "s", "--csv", "export.csv", "--time", "t"]);
    for note in ["rows skipped: 2", "line 4: the stream has other content"] {
        assert!(posted.err.contains(note), "{posted:?}");
    }
    assert_eq!(posted.ok().lines().count(), 2);
    let args = ["--json", "post", "s", "--csv", "-", "--time", "t", "--node", &node.url];
    let mut pipe = Process::start(node.nodes.dir(), "pipe", &args);
    pipe.write(export);
    pipe.end_input();
    assert!(pipe.wait().success());
    assert_eq!(node.run(&["export", "s", "--jsonl"]).ok().lines().count(), 7);
}

#[test]
fn rows_without_times_keep_their_order() {
    let node = SingleNode::start();
    let rows: Vec<_> = (0..150).map(|row| row.to_string()).collect();
    node.write("rows.csv", format!("n\n{}", rows.join("\n")).as_bytes());
    for attach in ["self", "node"] {
        let ids = node.post(&[attach, "--csv", "rows.csv", "--attach", attach]);
        node.await_final(ids.last().unwrap());
        let export = node.run(&["export", attach, "--columns", "n"]).ok();
        assert_eq!(export.lines().skip(1).collect::<Vec<_>>(), rows);
    }
}

#[test]
fn posts_a_pipe_row_by_row_and_validates_a_redirected_file() {
    let node = SingleNode::start();
    let dir = node.nodes.dir();
    let args = ["--json", "post", "pipe", "--csv", "-", "--node", &node.url];
    let mut post = Process::start(dir, "post", &args);
    post.write("t;v");
    for (sequence, row) in ["1;2,5", "2;3,5"].iter().enumerate() {
        post.write(row);
        assert_eq!(post.json()["sequence"], sequence);
    }
    post.end_input();
    assert!(post.wait().success());
    let texts: Vec<_> = node.stream("pipe", 2).into_iter().map(|(_, text)| text).collect();
    assert_eq!(texts, [r#"{"t":1,"v":2.5}"#, r#"{"t":2,"v":3.5}"#]);

    node.write("ragged.csv", b"a,b\n1,2\n3,4,5\n");
    let table = fs::File::open(dir.join("ragged.csv")).unwrap();
    let mut command = weft(dir, &["post", "file", "--csv", "-", "--node", &node.url]);
    let ended = ended_with(&mut command, table, Stdio::piped());
    assert_eq!(ended.out, "");
    ended.fails(2, &["line 3 has 3 fields"]);
}

#[test]
fn tail_prints_the_readings_of_a_batch() {
    let node = SingleNode::start();
    let reading = |ms, text: &str| Reading {
        time: Time::from_millis(ms),
        content_type: ContentType::TEXT,
        bytes: text.into(),
    };
    let chunk =
        Chunk::new(vec![reading(1_767_480_601_000, "21.4"), reading(1_767_480_602_000, "21.5")])
            .unwrap();
    node.write("batch", &chunk.to_bytes());
    node.post(&["s", "--file", "batch", "--content-type", &ContentType::BATCH.0.to_string()]);
    let texts = [(1_767_480_601_000, "21.4".to_owned()), (1_767_480_602_000, "21.5".to_owned())];
    assert_eq!(node.timed("s", 1), texts, "a batch is not divided");
    let line = node.run(&["tail", "s", "--from", "0", "--limit", "2"]).ok();
    let first: Value = serde_json::from_str(line.lines().next().unwrap()).unwrap();
    assert_eq!(first["content_type_name"], json!("text"));
}
