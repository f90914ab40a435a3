//! Series: selections, summaries, CSV and InfluxQL, compared with the posted readings.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use weft_core::{
    codec::Encode as _,
    market::batch::{Chunk, Reading},
    time::Time,
    tx::{ContentType, Data, Payload, SealedBody, StreamName},
};

use crate::{
    access,
    support::{World, account::Account, http::Api},
    time_queries::get,
};

/// 2025-10-09T00:00:00Z.
const START_MS: u64 = 1_759_968_000_000;
const HOUR_MS: u64 = 3_600_000;

/// Number of a reading, from which its time and its content follow.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Sample(u64);

impl Sample {
    const fn time(self) -> u64 {
        START_MS + self.0 * 7_000
    }

    /// The cellar falls silent early.
    fn room(self) -> &'static str {
        if self.0 < 20 {
            "cellar"
        } else {
            ["freezer", "kitchen"][usize::from(self.0.is_multiple_of(3))]
        }
    }

    const fn value(self) -> u64 {
        self.0 * 37 % 101
    }

    const fn has_door(self) -> bool {
        self.0 % 400 == 7
    }

    fn reading(self) -> Reading {
        let mut content = json!({ "room": self.room(), "t": self.value() });
        if self.has_door() {
            content["door"] = json!("open");
        }
        let (time, bytes) = (Time::from_millis(self.time()), content.to_string().into());
        Reading { time, content_type: ContentType::JSON, bytes }
    }
}

fn batch(account: &Account, stream: &str, samples: impl Iterator<Item = Sample>) -> SealedBody {
    account.say(Payload::Data(Data {
        stream: StreamName::parse(stream).unwrap(),
        content_type: ContentType::BATCH,
        bytes: Chunk::new(samples.map(Sample::reading).collect()).unwrap().to_bytes().into(),
    }))
}

/// The times of all pages of a query.
async fn times(api: &Api, query: &str) -> Vec<u64> {
    let (mut found, mut after) = (Vec::new(), "0".to_owned());
    loop {
        let page = get(api, &format!("/v1/readings?stream=hall/air&{query}&after={after}")).await;
        let readings = page["readings"].as_array().unwrap().iter();
        found.extend(readings.map(|it| it["time"].as_u64().unwrap()));
        if page["more"] == false {
            return found;
        }
        after = page["next"].as_str().unwrap().to_owned();
    }
}

async fn check_selections(api: &Api, all: &[Sample]) {
    let first_per = |key: &dyn Fn(Sample) -> u64, samples: &mut dyn Iterator<Item = &Sample>| {
        let mut seen = BTreeSet::new();
        Vec::from_iter(samples.copied().filter(|it| seen.insert((it.room(), key(*it)))))
    };
    let with =
        |test: fn(Sample) -> bool| Vec::from_iter(all.iter().copied().filter(|it| test(*it)));
    let hour = |sample: Sample| sample.time() / HOUR_MS;
    let freezer = with(|it| it.room() == "freezer");
    for (query, expected) in [
        ("tags=room=cellar", with(|it| it.room() == "cellar")),
        ("fields=door", with(Sample::has_door)),
        ("tags=room=freezer&last=3", freezer[freezer.len() - 3..].to_vec()),
        ("tags=room=attic", Vec::new()),
        ("per=series&last=1&order=desc", first_per(&|_| 0, &mut all.iter().rev())),
        ("every=3600000&fields=t", first_per(&hour, &mut all.iter())),
        ("every=3600000&fields=t&order=desc", first_per(&hour, &mut all.iter().rev())),
    ] {
        let expected = Vec::from_iter(expected.into_iter().map(Sample::time));
        for limit in ["", "&limit=2"] {
            assert_eq!(times(api, &format!("{query}{limit}")).await, expected, "{query}{limit}");
        }
    }
}

async fn check_summaries(api: &Api, all: &[Sample]) {
    let mut hours = BTreeMap::<_, Vec<u64>>::new();
    for sample in all {
        let start = sample.time() / HOUR_MS * HOUR_MS;
        hours.entry((sample.room(), start)).or_default().push(sample.value());
    }
    let row = |((room, start), values): (&(&str, u64), &Vec<u64>)| {
        let (sum, max) = (values.iter().sum::<u64>(), *values.iter().max().unwrap());
        json!([room, start, values.len(), sum as f64, max as f64, values[0] as f64])
    };
    let page = get(api, "/v1/series?stream=hall/*&every=1h").await;
    let mut found = Vec::new();
    for series in page["series"].as_array().unwrap() {
        for it in series["intervals"].as_array().unwrap() {
            let room = &series["tags"]["room"];
            found.push(json!([room, it["time"], it["count"], it["sum"], it["max"], it["first"]]));
        }
    }
    assert_eq!(found, Vec::from_iter(hours.iter().map(row)));
    let answer = get(api, "/query?q=SELECT count(t) FROM \"hall/air\"").await;
    assert_eq!(answer["results"][0]["series"][0]["values"][0][1], all.len());
}

async fn check_csv(api: &Api, all: &[Sample]) {
    let answer = api.get("/v1/readings.csv?stream=hall/*&columns=room,t,door").await.expect(200);
    let line = |it: &Sample| {
        format!("{},{},{}", it.room(), it.value(), if it.has_door() { "open" } else { "" })
    };
    let text = String::from_utf8_lossy(&answer.bytes);
    assert_eq!(Vec::from_iter(text.lines().skip(1)), Vec::from_iter(all.iter().map(line)));
}

#[tokio::test(flavor = "multi_thread")]
async fn late_readings_count_also_after_a_rebuild() {
    // Each batch spans all times, so its readings are late, and join blocks that are full.
    const BATCHES: u64 = 12;
    const READINGS: u64 = 200;
    let world = World::of_one(&[]);
    let (mut node, ann) = (world.start("a", &[]).await, Account::new(&world.genesis, 1));
    let api = Api::of(&node);
    for number in (0..BATCHES).rev() {
        let samples = (0..READINGS).map(|item| Sample(item * BATCHES + number));
        let settled = api.settle(&batch(&ann, "hall/air", samples)).await;
        if number == 0 {
            api.until_certified(settled.json["commit"].as_u64().unwrap()).await;
        }
    }
    let all = Vec::from_iter((0..BATCHES * READINGS).map(Sample));
    for is_rebuilt in [false, true] {
        if is_rebuilt {
            node.shutdown().await;
            std::fs::remove_dir_all(world.data_dir("a").join("store/index")).unwrap();
            node = world.start("a", &[]).await;
        }
        let api = Api::of(&node);
        check_summaries(&api, &all).await;
        check_selections(&api, &all).await;
        check_csv(&api, &all).await;
    }
}

const STATEMENTS: [&str; 12] = [
    "SHOW MEASUREMENTS",
    "SHOW MEASUREMENTS WITH MEASUREMENT =~ /./ WHERE room =~ /./",
    "SHOW SERIES",
    "SHOW FIELD KEYS",
    "SHOW TAG KEYS",
    "SHOW TAG VALUES WITH KEY =~ /./",
    "SHOW TAG VALUES FROM \"vault/x\" WITH KEY = \"sensor\"",
    "SELECT * FROM /./",
    "SELECT * FROM \"vault/x\"",
    "SELECT * FROM \"hall/air\", \"vault/x\"",
    "SELECT last(*) FROM /./ GROUP BY * SLIMIT 1 SOFFSET 1",
    "SELECT count(pin) FROM /vault/",
];

async fn answers(api: &Api, token: &str) -> Vec<Value> {
    let paths = STATEMENTS.map(|statement| format!("/query?q={statement}"));
    let mut answers = Vec::new();
    for path in paths.iter().map(String::as_str).chain(["/v1/series?stream=*"]) {
        let mut answer = api.get_with_token(path, token).await;
        while answer.status == 503 {
            answer = api.get_with_token(path, token).await;
        }
        answers.push(answer.expect(200).json);
    }
    answers
}

#[tokio::test(flavor = "multi_thread")]
async fn another_stream_changes_no_answer_to_a_token() {
    let world = World::of_one(&[]);
    let (_node, api, store) = access::start(&world).await;
    let token = access::add(&store, "ann", &access::hall());
    let account = Account::new(&world.genesis, 1);
    api.settle(&account.reading("hall/air", r#"{"room":"kitchen","t":21}"#)).await;
    api.settle(&account.reading("hall/air", r#"{"room":"kitchen","t":22}"#)).await;
    api.get_with_token("/v1/series?stream=hall/air", token.as_str()).await;
    let before = answers(&api, token.as_str()).await;
    assert_eq!(before[2]["results"][0]["series"][0]["values"], json!([["hall/air,room=kitchen"]]));
    for account in [account, Account::new(&world.genesis, 2)] {
        api.settle(&account.reading("vault/x", r#"{"sensor":"safe","pin":4711}"#)).await;
        assert_eq!(answers(&api, token.as_str()).await, before);
    }
    let refused = api.get("/query?q=SHOW MEASUREMENTS").await.expect(401);
    assert!(refused.text("error").contains("token"));
    let path = format!("/query?u=any&p={}&q=SHOW SERIES", token.as_str());
    assert_eq!(api.send("POST", &path).await.expect(200).json, before[2]);
    api.send("POST", "/query?q=SHOW SERIES").await.expect(401);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_database_selects_among_issuers() {
    let world = World::of_one(&[]);
    let node = world.start("a", &[]).await;
    let (api, [ann, eve]) = (Api::of(&node), [1, 2].map(|seed| Account::new(&world.genesis, seed)));
    api.settle(&ann.reading("hall/air", r#"{"t":21}"#)).await;
    api.settle(&eve.reading("hall/air", r#"{"t":99}"#)).await;
    assert_eq!(get(&api, "/v1/series?stream=*").await["ambiguous"], json!(["hall/air"]));
    let path = |db: &str| format!("/query?db={db}&q=SELECT max(t) FROM \"hall/air\"");
    let answer = get(&api, &path("weft")).await;
    assert!(answer["results"][0]["error"].as_str().unwrap().contains("ambiguous"));
    let answer = get(&api, &path(&ann.address_text())).await;
    assert_eq!(answer["results"][0]["series"][0]["values"][0][1].as_f64(), Some(21.0));
    api.get(&path(&format!("{}q", ann.address_text()))).await.expect(400);
}
