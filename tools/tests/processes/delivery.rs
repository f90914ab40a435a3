//! Delivery test: rumqttc with a persistent session, while the gateway is killed repeatedly.
//!
//! `testing/delivery/run.sh` runs the same test with clients in other languages.

use std::{collections::HashMap, env, time::Duration};

use rumqttc::{AsyncClient, Event, EventLoop, MqttOptions, Packet, QoS};
use serde_json::Value;
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

use crate::support::{DEADLINE, Gateway, Nodes, Process, base_port, json, run};

/// Number of kills.
const KILLS: usize = 5;

/// Maximum number of messages in flight.
const WINDOW: u16 = 100;

/// Pause before the client connects again.
const PAUSE: Duration = Duration::from_millis(100);

/// Number of messages to send.
fn count() -> usize {
    env::var("WEFT_DELIVERIES").map_or(900, |count| count.parse().unwrap())
}

/// Keeps the client connected, and counts its acknowledgements.
async fn follow(mut events: EventLoop, acknowledged: watch::Sender<usize>) {
    loop {
        match events.poll().await {
            Ok(Event::Incoming(Packet::PubAck(_))) => {
                acknowledged.send_modify(|count| *count += 1);
            }
            Ok(_) => {}
            Err(_) => sleep(PAUSE).await,
        }
    }
}

/// Waits until `count` messages are acknowledged.
async fn reach(heard: &mut watch::Receiver<usize>, count: usize) {
    timeout(DEADLINE, heard.wait_for(|heard| *heard >= count)).await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn rumqttc_loses_no_message_and_repeats_at_most_a_window_per_kill() {
    let nodes = Nodes::start_all(1);
    let (dir, node) = (nodes.dir(), nodes.url(0));
    let made = json(&run(dir, &["device", "new", "r", "--json", "--work", "99999999999"]).ok());
    let port = base_port();
    let flags = format!("--json --node {node} --set mqtt.listen=127.0.0.1:{port}");
    let start = || Gateway::start(dir, &flags).process;
    let mut gateway = start();

    let mut options = MqttOptions::new("fixed", "127.0.0.1", port);
    let token = made["token"].as_str().unwrap();
    options.set_credentials("r", token).set_clean_session(false).set_inflight(WINDOW);
    let (client, events) = AsyncClient::new(options, WINDOW.into());
    let (acknowledged, mut heard) = watch::channel(0);
    let following = tokio::spawn(follow(events, acknowledged));
    let count = count();
    let (publisher, mut window) = (client.clone(), heard.clone());
    let publishing = tokio::spawn(async move {
        for number in 0..count {
            // After a reconnection, rumqttc sends its whole queue regardless of the window, and
            // drops messages whose packet ids collide. So the queue must fit into the window.
            reach(&mut window, (number + 1).saturating_sub(WINDOW.into())).await;
            publisher.publish("up/r/n", QoS::AtLeastOnce, false, number.to_string()).await.unwrap();
        }
    });
    for life in 1..=KILLS {
        reach(&mut heard, life * count / (KILLS + 1)).await;
        gateway.kill();
        gateway = start();
    }
    reach(&mut heard, count).await;
    publishing.await.unwrap();
    client.publish("up/r/n", QoS::AtLeastOnce, false, "end").await.unwrap();

    let tail = Process::start(dir, "tail", &["tail", "r/n", "--from", "0", "--node", &node]);
    let mut times: HashMap<String, usize> = HashMap::new();
    loop {
        let reading: Value = json(&tail.line());
        match reading["text"].as_str().unwrap() {
            "end" => break,
            number => *times.entry(number.to_owned()).or_default() += 1,
        }
    }
    assert_eq!(times.len(), count, "each message arrived");
    let doubled = times.values().sum::<usize>() - count;
    // The client does not set the DUP flag of repeated messages.
    assert!(doubled <= KILLS * usize::from(WINDOW), "{doubled} doubled");
    following.abort();
    drop(tail);
    assert!(gateway.terminate().success());
}
