//! A site that is killed again and again, from its first start on, loses and repeats nothing.

use std::{
    collections::BTreeSet,
    env,
    sync::atomic::{AtomicBool, Ordering},
    thread,
};

use super::*;

const FLAGS: &str = "--set gateway.queue.proof_interval=1s";

/// Number of kills, of which a fifth hit the first start.
fn kills() -> u64 {
    env::var("WEFT_KILLS").map_or(15, |count| count.parse().unwrap())
}

/// Sends numbers to three streams until `stop` is set, and returns those that were acknowledged.
fn publish_until(port: u16, sensors: &[Sensor], stop: &AtomicBool) -> BTreeSet<u64> {
    let address = format!("127.0.0.1:{port}");
    let mut acknowledged = BTreeSet::new();
    for (number, Sensor { name, token }) in (0_u64..).zip(sensors.iter().cycle()) {
        if stop.load(Ordering::Relaxed) {
            break;
        }
        let answer = http(&address, "POST", &format!("/up/{name}/t"), token, &number.to_string());
        acknowledged.extend(answer.is_some_and(|(status, _)| status == 201).then_some(number));
        sleep(Duration::from_millis(20));
    }
    acknowledged
}

#[test]
#[ignore = "long"]
fn each_acknowledged_reading_is_there_once_and_is_proved() {
    let mut site = TestSite::stopped();
    // The pauses grow, so that the kills hit the files, the stores and the first commits in turn.
    for number in 0..kills() / 5 {
        site.spawn(FLAGS);
        sleep(Duration::from_millis(20 + 12 * number * number));
        site.kill();
    }
    site.up(FLAGS);
    let sensors = ["a", "b", "c"].map(|name| site.add_sensor(name));
    let owner = site.run("address").ok();

    let stop = AtomicBool::new(false);
    let port = site.port;
    let acknowledged = thread::scope(|scope| {
        let publisher = scope.spawn(|| publish_until(port, &sensors, &stop));
        for number in 0..kills() - kills() / 5 {
            sleep(Duration::from_millis(number * 377 % 1_600));
            site.kill();
            site.up("");
        }
        stop.store(true, Ordering::Relaxed);
        publisher.join().unwrap()
    });
    site.flush();

    assert_eq!(site.run("address").ok(), owner);
    let read = |flags: &str| {
        let lines = site.run(&format!("read # --since 1h --json {flags}")).ok();
        let readings = lines.lines().map(json).filter(|it| it["stream"] != "weft-gateway");
        let numbers = readings.filter_map(|it| it["text"].as_str()?.parse::<u64>().ok());
        let mut numbers = Vec::from_iter(numbers);
        numbers.sort_unstable();
        numbers
    };
    let stored = read("--live");
    assert!(acknowledged.len() > 20 && stored.is_sorted_by(|one, next| one < next));
    assert!(acknowledged.iter().all(|number| stored.binary_search(number).is_ok()));
    assert_eq!(read(""), stored);
    let proved = |Sensor { name, .. }: &Sensor| {
        let range = site.value(&format!("proof {name}/t --out {name}.range"));
        assert_eq!(range["unopened"], 0);
        range["count"].as_u64().unwrap()
    };
    assert_eq!(sensors.iter().map(proved).sum::<u64>(), stored.len() as u64);
}
