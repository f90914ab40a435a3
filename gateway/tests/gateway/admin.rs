//! Management routes: the operator token, changes that apply at once, and the health of the files.

use std::fs;

use serde_json::{Value, json};
use weft_core::{
    address::{Address, NetworkKind},
    digest::KeyId,
};
use weft_gateway::Gateway;
use weft_registry::Token;
use weft_testing::WAIT;

use crate::support::{TestNetwork, get, post, unreachable_node};

struct Operator {
    gateway: Gateway,
    client: reqwest::Client,
    token: String,
}

impl Operator {
    async fn start(network: &TestNetwork) -> Self {
        let mut config = network.config(&unreachable_node());
        config.devices.cors_origins = vec!["*".to_owned().try_into().unwrap()];
        let gateway = network.gateway_with(config).await;
        let token = fs::read_to_string(network.path("operator.token")).unwrap().trim().to_owned();
        Self { gateway, client: weft_testing::http_client(), token }
    }

    /// `route` is a method and a path.
    fn request(&self, route: &str) -> reqwest::RequestBuilder {
        let (method, path) = route.split_once(' ').unwrap();
        let url = format!("http://{}{path}", self.gateway.addresses().http);
        self.client.request(method.parse().unwrap(), url)
    }

    async fn send(&self, route: &str, body: Value) -> (u16, Value) {
        let request = self.request(route).bearer_auth(&self.token).body(body.to_string());
        let response = request.send().await.unwrap();
        (response.status().as_u16(), response.json().await.unwrap_or_default())
    }

    async fn read(&self, path: &str) -> Value {
        serde_json::from_str(&get(&self.gateway, path, &self.token).await.1).unwrap()
    }

    async fn patch(&self, body: Value) -> u16 {
        self.send("PATCH /admin/devices/pump", body).await.0
    }

    async fn upload(&self, token: &Token) -> u16 {
        post(&self.gateway, "/up/pump/t", token.as_str(), &[], "1").await.0
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_route_refuses_a_missing_token_a_device_and_a_web_page() {
    let network = TestNetwork::new();
    let device = network.device("operator");
    let operator = Operator::start(&network).await;
    let registry = fs::read(network.path("devices.toml")).unwrap();
    // The router and this list come from one table.
    let routes = operator.read("/admin").await["routes"].as_array().unwrap().clone();
    assert!(routes.contains(&json!("PATCH /admin/devices/{name}")), "{routes:?}");
    for route in routes {
        let route = route.as_str().unwrap().replace("{name}", "operator");
        let request = || operator.request(&route).body(r#"{"enabled":false}"#);
        for (request, status) in [
            (request(), 401),
            (request().bearer_auth(""), 401),
            (request().bearer_auth(&device), 401),
            (request().basic_auth("operator", Some(&device)), 401),
            (request().bearer_auth(&operator.token).header("origin", "https://example.org"), 403),
        ] {
            assert_eq!(request.send().await.unwrap().status(), status, "{route}");
        }
    }
    assert_eq!(fs::read(network.path("devices.toml")).unwrap(), registry);
    fs::remove_file(network.path("operator.token")).unwrap();
    for token in ["", &operator.token] {
        assert_eq!(get(&operator.gateway, "/admin", token).await.0, 401);
    }
    operator.gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_applies_with_its_answer_and_a_repeat_changes_nothing() {
    let network = TestNetwork::new();
    let operator = Operator::start(&network).await;
    let [first, second, third] = [(); 3].map(|()| Token::generate().unwrap());
    let listen =
        std::net::UdpSocket::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string();
    let input = json!({ "time_field": "ts", "zone": "-05:00", "topics": ["a/#=b"] });
    for (name, body, status) in [
        ("pump", json!({ "token": first }), 201),
        ("pump", json!({ "token": first }), 201),
        ("pump", json!({ "token": second }), 409),
        ("valve", json!({ "token": first }), 400),
        ("valve", json!({ "token": "secret" }), 400),
        ("valve", json!({ "token": third, "privat": true }), 400),
        ("valve", json!({ "token": third, "input": { "zone": "UTC" } }), 400),
        ("valve", json!({ "token": "0".repeat(300_000) }), 413),
        (
            "valve",
            json!({ "token": third, "private": true, "listen": listen, "input": input }),
            201,
        ),
    ] {
        assert_eq!(operator.send(&format!("PUT /admin/devices/{name}"), body).await.0, status);
    }
    assert_eq!(operator.upload(&first).await, 201);
    assert_eq!(operator.patch(json!({ "token": second })).await, 204);
    assert_eq!([operator.upload(&first).await, operator.upload(&second).await], [401, 201]);
    for (enabled, status) in [(false, 401), (true, 201)] {
        assert_eq!(operator.patch(json!({ "enabled": enabled })).await, 204);
        assert_eq!(operator.upload(&second).await, status);
    }
    let half_valid = json!({ "enabled": false, "reports": { "valve/t": null } });
    assert_eq!([operator.patch(half_valid).await, operator.upload(&second).await], [400, 201]);

    let claim = |byte, generation: u32| {
        let address = Address::of(KeyId([byte; 32])).text(NetworkKind::Test);
        json!({ "claim": { "address": address, "generation": generation } })
    };
    assert_eq!([operator.patch(claim(1, 1)).await, operator.patch(claim(2, 1)).await], [204, 409]);
    assert_eq!(operator.upload(&second).await, 201);
    assert_eq!([operator.patch(claim(1, 2)).await, operator.upload(&second).await], [204, 401]);

    operator.send("PATCH /admin/devices/valve", json!({ "input": { "reply": "[]" } })).await;
    let valve = operator.read("/admin/devices/valve").await;
    let settings = ["zone", "reply", "topics"].map(|name| &valve["input"][name]);
    assert_eq!(json!([valve["private"], settings]), json!([true, ["-05:00", "[]", ["a/#=b"]]]));
    let page = operator.read("/admin/devices?limit=1").await;
    assert_eq!(page["devices"][0]["claim"], claim(1, 2)["claim"]);
    assert_eq!(page["next"], "pump");
    let last = operator.read("/admin/devices?limit=1&after=pump").await;
    assert_eq!(last, json!({ "devices": [valve], "next": null }));
    assert_eq!(operator.read("/admin/devices/fan").await["code"], "unknown_device");
    assert!(operator.read("/admin").await["endpoint"].as_str().unwrap().ends_with(&listen));
    operator.gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_or_vanished_file_fails_the_health_check() {
    let network = TestNetwork::new();
    let token = network.device("pump");
    let operator = Operator::start(&network).await;
    let health = async || get(&operator.gateway, "/healthz", "").await;
    let names = ["claimed.toml", "inputs.toml", "private.toml", "reports.toml", "trace.toml"];
    names.iter().for_each(|name| fs::write(network.path(name), "=").unwrap());
    WAIT.until_async(async || {
        let (status, text) = health().await;
        status == 503 && names.iter().all(|name| text.contains(name))
    })
    .await;
    assert_eq!(operator.patch(json!({ "enabled": false })).await, 204);
    assert_eq!(post(&operator.gateway, "/up/pump/t", &token, &[], "1").await.0, 401);
    names.iter().for_each(|name| fs::write(network.path(name), "").unwrap());
    network.change(|registrar| {
        registrar.store_private(&weft_registry::PrivateDevices::generate().unwrap()).unwrap();
    });
    WAIT.until_async(async || health().await.0 == 200).await;
    fs::remove_file(network.path("devices.toml")).unwrap();
    let (status, text) = health().await;
    assert!(status == 503 && text.starts_with("devices.toml has vanished"), "{text}");
    assert_eq!(operator.patch(json!({ "enabled": true })).await, 500);
    operator.gateway.shutdown().await;
}
