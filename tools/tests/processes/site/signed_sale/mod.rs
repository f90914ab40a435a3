//! From the sensor to the buyer, as in the README: a sensor signs, its owner keeps the readings
//! private, and a stranger, a partner and an auditor verify the sensor's own signature.
//!
//! `WEFT_SENSOR_READINGS=1000` raises the number of readings.

mod board;
mod cheat;

use std::{env, fs, ops::Range, time::SystemTime};

use weft_api::time_text::{self, TimeZone};
use weft_core::time::Time;

use self::{
    board::{Board, value_at},
    cheat::{Cheat, Fraud},
};
use super::*;

const STREAM: &str = "attic/temp";
const VALUE_START: &str = "21.000";
const DAY_S: u64 = 86_400;
const PRICE: u64 = 2;

/// A customer without a site.
struct Stranger {
    user: TestSite,
    shop: String,
}

impl Stranger {
    /// Pays at the provider, which calls the hook of the shop.
    fn top_up(site: &TestSite) -> Self {
        let shop = format!("--node http://127.0.0.1:{}", site.port + 7);
        let user = TestSite::stopped();
        let address = user.value(&format!("address {shop}"))["address"].take();
        let hook = site.value("market hook --limit 500000")["token"].take();
        let credit = format!(r#"{{"id": "pay-1", "to": {address}, "amount": 100000}}"#);
        let answer = site.http("POST", "/site/v1/credits", hook.as_str().unwrap(), &credit);
        assert_eq!(json(&answer.unwrap().1)["state"], "credited");
        Self { user, shop }
    }

    fn run(&self, line: &str) -> Ended {
        self.user.run(&format!("{line} {}", self.shop))
    }

    fn await_output(&self, line: &str, part: &str) -> String {
        self.user.await_output(&format!("{line} {}", self.shop), part)
    }
}

fn rows(output: &str) -> Vec<Value> {
    output.lines().map(json).collect()
}

fn values(rows: &[Value]) -> Vec<(u64, String)> {
    let value = |row: &Value| (row["time"].as_u64().unwrap(), row["text"].as_str().unwrap().into());
    rows.iter().map(value).collect()
}

fn period(times_s: &Range<u64>) -> String {
    let text = |time_s| time_text::format(Time::from_millis(time_s * 1_000), &TimeZone::UTC);
    format!("--since {} --until {}", text(times_s.start), text(times_s.end))
}

#[track_caller]
fn assert_signed(rows: &[Value], sensor: &str) {
    for row in rows {
        assert!(row["signature"] == "signed" && row["sensor"] == sensor, "{row}");
    }
}

#[test]
#[ignore = "long"]
fn a_stranger_buys_one_day_with_the_signatures_of_a_private_sensor() {
    let count = env::var("WEFT_SENSOR_READINGS").map_or(60, |text| text.parse().unwrap());
    let today_s = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() / DAY_S * DAY_S;
    let day = today_s - 2 * DAY_S..today_s - DAY_S;
    let mut site = TestSite::stopped();
    site.up(&format!("--name acme --set ports.buyers={}", site.port + 7));
    let mut partner = site.add_partner("bolt", "");
    let device = site.add_sensor("attic");
    let mut board = Board::new(&site, &device);
    board.measure(count, today_s - 3 * DAY_S..today_s);
    assert!(board.power_cuts >= count / 6, "only {} power cuts", board.power_cuts);
    let sensor = &board.address(&site);
    site.flush();
    assert_eq!(site.value("device show attic")["sensor"], **sensor);

    // A reading whose write was cut may have arrived too.
    let mut stored = values(&rows(&site.run(&format!("read {STREAM} --since 5d --json")).ok()));
    assert!(stored.is_sorted_by(|one, next| one.0 < next.0), "a reading is stored twice");
    assert!(stored.iter().all(|(time, value)| *value == value_at(time / 1_000)));
    assert!(board.recorded.iter().all(|reading| stored.contains(reading)));

    let offer = site.value(&format!("market sell {STREAM} --price {PRICE} --site"))["offer"].take();
    let buy = format!("market buy {} --max 50000", offer.as_str().unwrap());
    let stranger = Stranger::top_up(&site);
    let listed = stranger.await_output("market list", "each reading is signed by the sensor");
    assert!(listed.contains(sensor) && listed.contains("no manufacturer vouches"), "{listed}");
    stranger.await_output(&format!("{buy} --quote"), &format!("{} readings", stored.len()));
    stored.retain(|(time, _)| day.contains(&(time / 1_000)));
    buy_day(&stranger, &format!("{buy} {}", period(&day)), sensor, &stored);

    partner.kill();
    assert!(!has_text(&partner.folder(), VALUE_START), "another node has a value");
    partner.up("");
    share_and_report(&site, &partner, sensor, &day, &stored);
    refuse_changed_values(&site, &stranger, sensor);

    // A clock that is ahead breaks neither the promise of the offer nor the partner's copy.
    let now_s = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let today = format!("{buy} {}", period(&(today_s..today_s + 2 * DAY_S)));
    board.deliver(&[now_s, now_s + 7_200]);
    site.flush();
    stranger.await_output(&today, r#""signature":"undated""#);
    stranger.await_output("market list", "each reading is signed by the sensor");
    partner.await_output("doctor", "the copy leaves out the newest readings");

    // Each holder of the device's token can still send a bare reading.
    site.publish(&device, "19.5");
    site.flush();
    stranger.await_output("market list", "some readings are signed by the sensor");
    stranger.await_output(&today, r#""signature":"unsigned""#);
    stranger.run(&format!("{today} --sensor-signature any")).fails(6, &["lacks the signature"]);
    board.deliver(&[now_s + 1]);
    site.flush();
    continue_copy(&site, &partner, now_s);
    board.measure(3, now_s + 2..now_s + 5);
    pass_unsigned_chunk(&site, &buy, &period(&day), stored.len());

    // An erasure cuts the chunk of the day, and takes only the signature of its own message.
    let first_s = board.recorded[0].0 / 1_000;
    let erase = site.run(&format!("device erase attic {} --yes", period(&(first_s..first_s + 1))));
    assert!(format!("{erase:?}").contains("lose the signature of their sensor"), "{erase:?}");
    erase.ok();
    let read = format!("read acme/{STREAM} {} --sensor-signature {sensor} --json", period(&day));
    assert_eq!(values(&rows(&partner.run(&read).ok())), stored);

    let owner = site.value("address")["address"].take();
    let owner = owner.as_str().unwrap();
    partner.run(&format!("share acme/attic --accept --sensor-signature {owner}")).ok();
    partner.await_output("doctor", &format!("{sensor} instead of {owner}"));
}

/// Of the readings since `now_s`, the partner gets only the two with a signed time.
fn continue_copy(site: &TestSite, partner: &TestSite, now_s: u64) {
    let since = period(&(now_s..now_s + DAY_S));
    assert_eq!(rows(&site.run(&format!("read {STREAM} {since} --json")).ok()).len(), 4);
    let read = rows(&partner.run(&format!("read acme/{STREAM} {since} --json")).ok());
    let signed = [now_s, now_s + 1].map(|time_s| (time_s * 1_000, value_at(time_s)));
    assert_eq!(values(&read), signed);
    // The warning ends once the copy has the later reading.
    let start = Instant::now();
    while partner.run("doctor").out.contains("the copy leaves out") {
        assert!(start.elapsed() < DEADLINE, "the copy has stopped");
        sleep(Duration::from_millis(200));
    }
}

/// A new customer meets the bare reading with a demand. It blocks nothing that comes after it.
fn pass_unsigned_chunk(site: &TestSite, buy: &str, day: &str, day_readings: usize) {
    site.flush();
    let user = TestSite::stopped();
    let shop = format!("--node http://127.0.0.1:{}", site.port + 7);
    let address = user.value(&format!("address {shop}"))["address"].take();
    site.run(&format!("send {} 100000", address.as_str().unwrap())).ok();
    let customer = Stranger { user, shop };
    let buy = format!("{buy} --sensor-signature any");

    let stopped = customer.run(&format!("{buy} --from 0"));
    assert!(!stopped.out.contains("unsigned") && !stopped.err.contains("lost"), "{stopped:?}");
    let channel = channel_of(&stopped);
    stopped.fails(4, &["only some readings", "1 reading is left out", "continues behind"]);
    assert_eq!(rows(&customer.run(&format!("{buy} --limit 1")).ok())[0]["signature"], "signed");
    withdraw_at_once(&customer, &channel, &customer.shop);
    assert_eq!(rows(&customer.run(&format!("{buy} {day}")).ok()).len(), day_readings);
    let balance = customer.run("balance").ok();
    assert!(!balance.contains("or more"), "{balance}");
}

fn channel_of(purchase: &Ended) -> String {
    let mut channels = purchase.err.lines().filter_map(|line| line.strip_prefix("channel "));
    channels.next_back().expect(&purchase.err).to_owned()
}

#[track_caller]
fn withdraw_at_once(customer: &Stranger, channel: &str, node: &str) {
    let withdrawn = customer.user.run(&format!("market withdraw {channel} {node}"));
    let is_late =
        ["no refund at once", "has not closed"].iter().any(|it| withdrawn.err.contains(it));
    assert!(!is_late, "{withdrawn:?}");
    withdrawn.ok();
}

fn buy_day(stranger: &Stranger, buy: &str, sensor: &str, expected: &[(u64, String)]) {
    let own = stranger.user.value(&format!("address {}", stranger.shop))["address"].take();
    let other = format!("{buy} --sensor-signature {}", own.as_str().unwrap());
    stranger.run(&other).fails(4, &[&format!("{sensor} instead of"), "nothing was locked"]);

    let quote = json(&stranger.run(&format!("{buy} --quote --json")).ok());
    let bought = rows(&stranger.run(&format!("{buy} --sensor-signature {sensor}")).ok());
    assert_eq!(values(&bought), expected);
    assert_signed(&bought, sensor);
    // Signatures cost nothing. The first and the last chunk can reach beyond the day.
    let spent = 100_000 - PRICE * quote["readings"].as_u64().unwrap();
    stranger.await_output("balance --json", &format!(r#""balance":"{spent}""#));
    println!("{} readings of the day, in chunks with {}", expected.len(), quote["readings"]);
}

fn share_and_report(
    site: &TestSite,
    partner: &TestSite,
    sensor: &str,
    day: &Range<u64>,
    expected: &[(u64, String)],
) {
    let day = period(day);
    let demand = format!("--sensor-signature {sensor}");
    site.run("share attic --with bolt --since 30d").ok();
    partner.await_output("share", "acme/attic");
    partner.run(&format!("share acme/attic --accept {demand}")).ok();
    partner.await_output("share --json", r#""state":"current""#);
    let shared = rows(&partner.run(&format!("read acme/{STREAM} {day} {demand} --json")).ok());
    assert_eq!(values(&shared), expected);
    assert_signed(&shared, sensor);

    site.run(&format!("proof {STREAM} {day} --max 30 --out day.html")).ok();
    let verdict = site.run(&format!("verify day.html {demand}")).ok();
    let count = expected.len();
    let finding = format!("The sensor {sensor} has signed {count} of {count} readings itself");
    assert!(verdict.contains(&finding), "{verdict}");
    assert!(fs::read_to_string(site.home.path().join("day.html")).unwrap().contains(&finding));
    let owner = site.value("address")["address"].take();
    let other = format!("verify day.html --sensor-signature {}", owner.as_str().unwrap());
    site.run(&other).fails(6, &[&format!("{sensor} instead of")]);
}

fn refuse_changed_values(site: &TestSite, stranger: &Stranger, sensor: &str) {
    for (fraud, cause) in [
        (Fraud::KeepsSignature, "differs from what the sensor has signed"),
        (Fraud::WithholdsSignature, "lacks the signature of its sensor"),
    ] {
        let cheat = Cheat::start(site, sensor, fraud);
        let node = format!("--node http://127.0.0.1:{}", site.port);
        let buy = format!("market buy {} --from 0 --max 5000 {node}", cheat.offer);
        let refused = stranger.user.run(&buy);
        assert_eq!(rows(&refused.out).len(), cheat.true_readings, "{refused:?}");
        let channel = channel_of(&refused);
        let (_, lost) = refused.err.split_once("; lost ").expect(&refused.err);
        let lost: usize = lost.split(' ').next().unwrap().parse().unwrap();
        refused.fails(4, &["chunk 1 was paid but is refused", cause]);
        // A second try pays nothing either.
        let repeated = stranger.user.run(&buy);
        assert!(!repeated.err.contains("; lost"), "{repeated:?}");
        repeated.fails(4, &["stays refused", cause]);
        assert_eq!(cheat.paid_readings(), cheat.true_readings + lost);
        withdraw_at_once(stranger, &channel, &node);
    }
}
