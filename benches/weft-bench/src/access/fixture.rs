//! Fixture: a node of protocol 4, and a private device that its owner shares with anyone.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use rumqttc::{AsyncClient, MqttOptions, QoS};
use weft_cli::failure::Failure;
use weft_client::host::market::BuyerEndpoint;
use weft_core::{
    address::{Address, NetworkKind},
    digest::BodyId,
    keys::Sign,
    message::PeerAddress,
    tx::StreamName,
};
use weft_gateway::PrivateDevices;
use weft_market::access::{AccessClient, AccessClientError, ChunkQuery, Query, Request};
use weft_node::key_file::Seed;
use weft_testing::ChildProcess;

use crate::{
    process::{command, reserve_ports, spawn},
    testnet::Testnet,
};

const STREAM: &str = "meter/power";

/// Key file of the owner: a funded account.
const OWNER: &str = "demo0.key";

pub(super) struct Fixture {
    pub(super) net: Testnet,
    pub(super) device: Address,
    /// Endpoint of the gateway for readers.
    pub(super) endpoint: PeerAddress,
    pub(super) owner: Address,
    owner_key: Arc<dyn Sign>,
    grant: BodyId,
    mqtt_port: u16,
    token: String,
    socket: Arc<BuyerEndpoint>,
}

impl Fixture {
    pub(super) async fn start(dir: &Path) -> Result<Self, Failure> {
        let net = Testnet::start(dir, 1, 0, &["machine.protocol_max=4"]).await?;
        net.change(&["network", "upgrade"]).await?;
        let ports = reserve_ports()?;
        let signer = format!("--key {OWNER} --node {}", net.client(0).url());
        let run = async |line: String, field| command(dir, &line, field).await;
        run("key new meter.key".to_owned(), "").await?;
        let claim = format!("device claim --device-key meter.key --name meter {signer}");
        let device = Address::parse(&run(claim, "device").await?, NetworkKind::Test);
        let new = format!("device new meter --private --listen {}", ports.p2p_address());
        let token = run(new, "token").await?;
        let create = format!("grant create meter --read {STREAM} --since all --to anyone {signer}");
        let grant = run(create, "grant").await?.parse().map_err(Failure::failed)?;
        let private = PrivateDevices::load(&dir.join("devices.toml"))?;
        let endpoint = private.ok_or_else(|| net.failure("private.toml is missing"))?.endpoint()?;
        let owner_key = Arc::new(Seed::load(&dir.join(OWNER))?.key()?);
        Ok(Self {
            net,
            device: device.map_err(Failure::failed)?,
            endpoint,
            owner: Address::of(owner_key.public_key().id()),
            owner_key,
            grant,
            mqtt_port: ports.api,
            token,
            socket: BuyerEndpoint::open().await?,
        })
    }

    pub(super) async fn start_gateway(&self) -> Result<ChildProcess, Failure> {
        let args = [
            "gateway".to_owned(),
            format!("--node={}", self.net.client(0).url()),
            format!("--devices={}", self.net.path("devices.toml")),
            format!("--key={}", self.net.path("gateway.key")),
            format!("--data-dir={}", self.net.path("queue")),
            format!("--set=mqtt.listen=127.0.0.1:{}", self.mqtt_port),
            "--set=http.listen=127.0.0.1:0".to_owned(),
            "--set=coap.listen=127.0.0.1:0".to_owned(),
        ];
        spawn("gateway", &args, Path::new(&self.net.path("gateway.log"))).await
    }

    pub(super) fn private_store(&self) -> PathBuf {
        self.net.path("queue/private").into()
    }

    /// Sends `count` readings, and waits until the last one is readable.
    pub(super) async fn publish(&self, count: u32) -> Result<(), Failure> {
        let mut options = MqttOptions::new("bench", "127.0.0.1", self.mqtt_port);
        options.set_credentials("meter", &self.token);
        let (device, mut events) = AsyncClient::new(options, count as usize);
        for number in 0..count {
            let topic = format!("up/{STREAM}");
            let sent = device.try_publish(topic, QoS::AtLeastOnce, false, number.to_string());
            sent.map_err(Failure::failed)?;
        }
        let is_readable = async || {
            let query = self.query(None, u64::from(count) - 1)?;
            let Ok(mut client) = self.connect_owner(query).await else { return Ok(false) };
            Ok(client.next_chunk().await?.is_some())
        };
        let send = async {
            loop {
                if let Err(error) = events.poll().await {
                    return self.net.failure(&format!("cannot send the readings: {error}"));
                }
            }
        };
        tokio::select! {
            result = self.net.wait_for("the last chunk", is_readable) => result,
            failure = send => Err(failure),
        }
    }

    /// The query of a reader for the whole stream.
    pub(super) fn reader_query(&self) -> Result<Query, Failure> {
        self.query(Some(self.grant), 0)
    }

    pub(super) async fn connect_owner(
        &self,
        query: Query,
    ) -> Result<AccessClient, AccessClientError> {
        let request = Request { account: self.owner, device: self.device, query };
        AccessClient::connect(&*self.socket, self.endpoint, request, &*self.owner_key).await
    }

    fn query(&self, grant: Option<BodyId>, next: u64) -> Result<Query, Failure> {
        let stream = StreamName::parse(STREAM).map_err(Failure::failed)?;
        Ok(Query::Chunks(ChunkQuery { grant, stream, next, follow: false }))
    }
}
