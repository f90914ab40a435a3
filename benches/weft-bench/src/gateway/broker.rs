//! Brokers to compare the gateway with: an MQTT server, or NATS with JetStream.
//!
//! The operator starts the broker and chooses its durability (`benches/brokers/run.sh`). NATS gets
//! its native protocol, which is faster than its MQTT interface, and no message ids to deduplicate.

use std::{net::SocketAddr, str::FromStr};

use serde_json::{Value, json};
use weft_cli::failure::Failure;

use super::{
    load::{Connection, Load},
    protocol::{Protocol, Response},
    report,
};

/// Address of a running broker without authentication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Broker {
    Mqtt(SocketAddr),
    Nats(SocketAddr),
}

impl FromStr for Broker {
    type Err = &'static str;

    fn from_str(url: &str) -> Result<Self, Self::Err> {
        match url.split_once("://").map(|(scheme, address)| (scheme, address.parse())) {
            Some(("mqtt", Ok(address))) => Ok(Self::Mqtt(address)),
            Some(("nats", Ok(address))) => Ok(Self::Nats(address)),
            _ => Err("write mqtt://IP:PORT or nats://IP:PORT"),
        }
    }
}

impl Broker {
    /// Runs the load and returns the report. NATS must store as many messages as it acknowledged.
    pub(super) async fn measure(self, load: Load, streams: u32) -> Result<Value, Failure> {
        let address = match self {
            Self::Nats(address) => address,
            Self::Mqtt(address) => {
                let logs = load.run(address, Protocol::Mqtt, |_| None).await?;
                return Ok(report::load_value("mqtt", load, &logs));
            }
        };
        let config = |stream| {
            json!({ "name": format!("bench-{stream}"), "subjects": [format!("up.{stream}.*")],
                "storage": "file" })
            .to_string()
        };
        let before = stored(address, streams, "CREATE", config).await?;
        let logs = load.run(address, Protocol::Nats(streams), |_| None).await?;
        let added = stored(address, streams, "INFO", |_| String::new()).await?;
        let added = added.saturating_sub(before);
        let acknowledged: u64 = logs.iter().map(|log| u64::from(log.acknowledged.count())).sum();
        if added != acknowledged {
            let cause = format!("NATS acknowledged {acknowledged} messages and stored {added}");
            return Err(Failure::failed(cause).next("use a server without other clients"));
        }
        let mut value = report::load_value("nats", load, &logs);
        report::extend(&mut value, json!({ "streams": streams }));
        Ok(value)
    }
}

/// Calls `verb` of the JetStream API for each stream, and returns the sum of their messages.
async fn stored(
    address: SocketAddr,
    streams: u32,
    verb: &str,
    body: impl Fn(u32) -> String,
) -> Result<u64, Failure> {
    let failed = |cause| {
        Failure::failed(format!("cannot use JetStream at {address}: {cause}"))
            .next("start nats-server with JetStream and an empty store")
    };
    let opened = Connection::open(address, Protocol::Nats(streams), 0, None).await;
    let mut connection = opened.map_err(failed)?;
    let mut sum = 0;
    for stream in 0..streams {
        let subject = format!("$JS.API.STREAM.{verb}.bench-{stream}");
        let body = body(stream);
        let request = format!("PUB {subject} ack.bench-0 {}\r\n{body}\r\n", body.len());
        let messages = |response: Response<'_>| match response {
            Response::Reply(json) => {
                serde_json::from_slice::<Value>(json).ok()?.pointer("/state/messages")?.as_u64()
            }
            _ => None,
        };
        sum += connection.request(request.as_bytes(), messages).await.map_err(failed)?;
    }
    Ok(sum)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_has_a_protocol_and_an_address() {
        let address = SocketAddr::from(([127, 0, 0, 1], 4_222));
        assert_eq!("nats://127.0.0.1:4222".parse(), Ok(Broker::Nats(address)));
        assert_eq!("mqtt://127.0.0.1:4222".parse(), Ok(Broker::Mqtt(address)));
        for wrong in ["127.0.0.1:4222", "http://127.0.0.1:4222", "mqtt://127.0.0.1"] {
            assert!(wrong.parse::<Broker>().is_err(), "{wrong}");
        }
    }
}
