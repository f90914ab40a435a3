//! The site under test: a process of `weft up`, with the login of its owner.

use std::{
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    time::Duration,
};

use serde_json::Value;
use weft_api::{Authorities, GatewayClient, NodeClient, SiteRequest};
use weft_cli::{failure::Failure, ports::loopback};
use weft_testing::Wait;

use crate::process::{Service, reserve_ports, weft};

/// Limit of a request.
const REQUEST_TIME: Duration = Duration::from_secs(200);

/// Interval between two looks at the site. Each costs the site CPU time.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A running site. Killed when dropped.
pub(super) struct SiteProcess {
    process: Service,
    /// The folder of the benchmark, which has the site's folder and log.
    dir: PathBuf,
    api: GatewayClient,
    pub(super) node: NodeClient,
    pub(super) mqtt: SocketAddr,
}

impl SiteProcess {
    /// Creates a site in `dir`. `settings` are those of its gateway.
    pub(super) async fn create(dir: &Path, settings: &[String]) -> Result<Self, Failure> {
        let http = reserve_ports()?;
        let https = reserve_ports()?;
        let mqtt = reserve_ports()?;
        let ports = [
            ("https", https.api),
            ("mqtt", mqtt.api),
            ("mqtts", reserve_ports()?.api),
            ("peers", http.p2p),
            ("readers", https.p2p),
            ("coap", mqtt.p2p),
        ];
        let mut flags = vec!["--name=bench".to_owned(), format!("--port={}", http.api)];
        flags.extend(ports.map(|(name, port)| format!("--set=ports.{name}={port}")));
        flags.extend(settings.iter().map(|setting| format!("--set=gateway.{setting}")));
        let process = launch(dir, &flags).await?;

        let url = format!("http://{}", loopback(http.api));
        let login = fs::read_to_string(dir.join("site/local.token")).map_err(Failure::failed)?;
        Ok(Self {
            process,
            dir: dir.to_owned(),
            api: GatewayClient::new(&url, Authorities::default())?.with_token(login.trim()),
            node: NodeClient::new(&url)?.with_token(login.trim()),
            mqtt: loopback(mqtt.api),
        })
    }

    /// Asks the site to end, and waits for its end.
    pub(super) async fn stop(&mut self) -> Result<(), Failure> {
        self.process.stop().await?;
        Ok(())
    }

    /// Starts a stopped site.
    pub(super) async fn start(&mut self) -> Result<(), Failure> {
        self.process = launch(&self.dir, &[]).await?;
        Ok(())
    }

    pub(super) fn id(&self) -> u32 {
        self.process.id()
    }

    /// A file or folder of the site.
    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.dir.join("site").join(name)
    }

    pub(super) fn node_store(&self) -> PathBuf {
        self.path("node/store")
    }

    pub(super) fn private_store(&self) -> PathBuf {
        self.path("gateway/private")
    }

    /// Adds a device, and returns its token.
    pub(super) async fn add_device(&self, device: &Value) -> Result<String, Failure> {
        self.text(&self.call("POST", &["devices"], Some(device)).await?, "token")
    }

    /// Address of the account that signs the readings.
    pub(super) async fn issuer(&self) -> Result<String, Failure> {
        self.text(&self.call("GET", &["status"], None).await?, "gateway")
    }

    /// Ends the proof interval, and waits until all acknowledged readings are certified.
    pub(super) async fn prove_all(&self, patience: Duration) -> Result<(), Failure> {
        let wait = Wait::new(patience, POLL_INTERVAL);
        // A flush gives up after 30 s, which the first counts of many streams can exceed.
        let flushed = wait.retry_async(async || self.call("POST", &["flush"], None).await).await;
        flushed.map_err(|failure| failure.next("lower --rate, or raise --patience"))?;
        let newest = self.node.status().await?.finality.committed;
        let late = self.failure(&format!("commit {newest} gets no certificate"));
        wait.try_until_async(late, async || {
            Ok(self.node.status().await?.finality.certified >= newest)
        })
        .await
    }

    /// Calls a route below `/site/v1`.
    pub(super) async fn call(
        &self,
        method: &'static str,
        path: &[&str],
        body: Option<&Value>,
    ) -> Result<Value, Failure> {
        let body = body.map(|body| body.to_string().into_bytes());
        let request = SiteRequest { method, path, query: &[], body, timeout: Some(REQUEST_TIME) };
        let answer = self.api.site_request(request).await?;
        let status = answer.status();
        let value: Value =
            serde_json::from_slice(&answer.bytes().await?).map_err(Failure::failed)?;
        if status != 200 {
            let path = path.join("/");
            return Err(self.failure(&format!("{method} /site/v1/{path} answers {value}")));
        }
        Ok(value)
    }

    pub(super) fn failure(&self, cause: &str) -> Failure {
        Failure::failed(cause).next(format!("check {}", self.dir.join("site.log").display()))
    }

    fn text(&self, answer: &Value, field: &str) -> Result<String, Failure> {
        let text = answer[field].as_str().map(str::to_owned);
        text.ok_or_else(|| self.failure(&format!("the answer of the site has no {field}")))
    }
}

/// Starts `weft up`, and waits until it is ready.
async fn launch(dir: &Path, flags: &[String]) -> Result<Service, Failure> {
    let mut command = weft();
    command.args(["up", "--json", "--dir"]).arg(dir.join("site")).args(flags);
    // The commands of the user must not find this site, and it must join no network.
    command.env("XDG_CONFIG_HOME", dir.join("config")).env_remove("WEFT_JOIN");
    Service::start("the site", command, &dir.join("site.log")).await
}
