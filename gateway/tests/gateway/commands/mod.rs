//! Commands: a home with a relay and a lock, their owner, and senders with keys and tokens.

mod delivery;
mod rights;
mod strangers;
mod tokens;

use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    time::timeout,
};
use weft_api::{
    ClientError,
    commands::{Command, CommandQuery, CommandReport, CommandRequest, SignedCommandRequest},
};
use weft_core::{
    device::{AccountRef, Actions, Receiver, Rights, Scope},
    digest::BodyId,
    tx::{GrantIssuance, GrantUpdate, Payload},
};
use weft_gateway::{Clock, Gateway};
use weft_node::config::Readers;
use weft_registry::CommandChange;

use crate::{
    control::client,
    fleet::{Fleet, address, apply, key, write_claims},
    support::DEADLINE,
    transports::{read, text},
    wire::{link, packet, puback},
};

const RELAY: u8 = 20;
const LOCK: u8 = 21;
const GUEST: u8 = 30;

/// The network, and the tokens of the relay and of the lock.
struct Home {
    fleet: Fleet,
    tokens: [String; 2],
    clock: Clock,
}

/// The MQTT 3.1.1 connection of a device or of a sender.
struct Connection(TcpStream);

/// A received PUBLISH. The id is 0 with QoS 0.
#[derive(Debug)]
struct Received {
    topic: String,
    payload: String,
    id: u16,
}

impl Home {
    async fn start() -> (Self, Gateway) {
        let fleet = Fleet::start(Readers::Open, &[RELAY, LOCK]).await;
        let tokens = ["relay", "lock"].map(|name| fleet.network.device(name));
        write_claims(&fleet.network, &[("relay", RELAY), ("lock", LOCK)]);
        let home = Self { fleet, tokens, clock: Clock::default() };
        let level = json!({"topic": "cmnd/group/DIMMER", "range": "16..24"});
        let ask = json!({"topic": "cmnd/relay/STATUS", "answer": "stat/relay/STATUS"});
        let on = json!({"topic": "cmnd/relay/POWER", "payload": "ON"});
        home.change("relay", json!({"commands": {"on": on, "level": level, "ask": ask}}));
        let open = json!({"topic": "cmnd/group/DIMMER"});
        let ring = json!({"answer": "ctl/lock/command"});
        home.change("lock", json!({"commands": {"open": open, "pin": {}, "ring": ring}}));
        let gateway = home.gateway(home.fleet.api.url()).await;
        (home, gateway)
    }

    async fn gateway(&self, node: &str) -> Gateway {
        let network = &self.fleet.network;
        network.gateway_at(network.config(node), &self.clock).await
    }

    fn change(&self, device: &str, change: serde_json::Value) {
        let change: CommandChange = serde_json::from_value(change).unwrap();
        change.apply(&self.fleet.network.path("devices.toml"), &device.parse().unwrap()).unwrap();
    }

    /// Lets the owner give a Grant for all devices; to anyone without a number.
    async fn grant(&self, to: Option<u8>, scope: &str) -> BodyId {
        let account = |to| Receiver::Account(AccountRef { address: address(to), generation: 0 });
        let scope = Scope::parse(scope).unwrap();
        let rights = Rights::new(to.map_or(Receiver::Anyone, account), Actions::COMMAND, scope);
        let issuance = GrantIssuance::New { rights, expiry: None };
        apply(&self.fleet.owner, Payload::GrantIssuance(issuance.into())).await
    }

    async fn revoke(&self, grant: BodyId) {
        apply(&self.fleet.owner, Payload::GrantUpdate(GrantUpdate::Revoke([grant].into()))).await;
    }

    /// Connects the relay or the lock, with one filter.
    async fn connect(&self, gateway: &Gateway, device: &str, filter: (&str, u8)) -> Connection {
        Connection::open(gateway, (device, &self.tokens[usize::from(device == "lock")]), filter)
            .await
    }

    async fn end(self, gateway: Gateway) {
        gateway.shutdown().await;
        self.fleet.node.shutdown().await;
    }
}

impl Connection {
    async fn open(
        gateway: &Gateway,
        (user, password): (&str, &str),
        (filter, qos): (&str, u8),
    ) -> Self {
        let mut stream = link(gateway, user, password).await;
        let subscribe = packet(0x82, &[&[0, 1][..], &text(filter), &[qos]].concat());
        stream.write_all(&subscribe).await.unwrap();
        assert_eq!(read(&mut stream).await, [0x90, 3, 0, 1, qos]);
        Self(stream)
    }

    async fn write(&mut self, bytes: &[u8]) {
        self.0.write_all(bytes).await.unwrap();
    }

    /// Returns the next PUBLISH, which must be neither retained nor resent.
    async fn receive(&mut self) -> Received {
        loop {
            let [first, mut length] = read::<2>(&mut self.0).await.map(usize::from);
            if length > 127 {
                length += (usize::from(read::<1>(&mut self.0).await[0]) - 1) << 7;
            }
            let mut body = vec![0; length];
            self.0.read_exact(&mut body).await.unwrap();
            if first >> 4 == 3 {
                assert_eq!(first & 0x09, 0);
                let (topic, rest) = body[2..].split_at(body[1].into());
                let (id, payload) = rest.split_at(first & 2);
                let [topic, payload] =
                    [topic, payload].map(|it| str::from_utf8(it).unwrap().to_owned());
                return Received {
                    topic,
                    payload,
                    id: id.try_into().map_or(0, u16::from_be_bytes),
                };
            }
        }
    }

    async fn acknowledge(&mut self) -> Received {
        let received = self.receive().await;
        self.write(&puback(received.id)).await;
        received
    }

    /// Waits for the end of the connection, and returns whether that is a reset.
    async fn ends_with_reset(mut self) -> bool {
        timeout(DEADLINE, self.0.read_to_end(&mut Vec::new())).await.unwrap().is_err()
    }
}

/// Signs a request of the account `account` with the key `signer`.
async fn sign(
    gateway: &Gateway,
    (account, signer): (u8, u8),
    query: CommandQuery,
) -> SignedCommandRequest {
    let challenge = client(gateway, "").command_challenge(DEADLINE).await.unwrap().challenge;
    CommandRequest::new(challenge, address(account).first_key(), query).sign(&key(signer)).unwrap()
}

async fn ask<T: DeserializeOwned>(
    gateway: &Gateway,
    account: u8,
    query: CommandQuery,
) -> Result<T, ClientError> {
    let request = sign(gateway, (account, account), query).await;
    client(gateway, "").command_request(&request, DEADLINE).await
}

/// Returns a command that expires long after each wait of a test.
fn command(device: &str, name: &str) -> Command {
    let mut command = Command::new(device, name);
    command.expires_ms = Some(50_000);
    command
}

async fn send(gateway: &Gateway, account: u8, command: Command) -> CommandReport {
    ask(gateway, account, CommandQuery::Send(command)).await.unwrap()
}

/// Returns the code of a failure, or else the result.
async fn outcome(gateway: &Gateway, account: u8, command: Command) -> String {
    let report = send(gateway, account, command).await;
    report.code.unwrap_or_else(|| report.result.to_string())
}
