//! HTTP: accepted requests, and the status and code of each refusal.

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use crate::support::{DEADLINE, TestNetwork, get, post, readings, texts, unreachable_node};

#[tokio::test(flavor = "multi_thread")]
async fn each_refusal_has_its_status_and_code() {
    let network = TestNetwork::new();
    let token = network.device_with("a", |device| device.quota.messages_per_day = 2);
    let off = network.device_with("off", |device| device.enabled = false);
    let gateway = network.gateway(&unreachable_node()).await;
    let json = [("content-type", "application/json")];
    let brotli = [("content-encoding", "br")];
    let gzip = [("content-encoding", "gzip")];
    let multipart = [("content-type", "multipart/form-data; boundary=x")];
    for (path, token, headers, body, status, code) in [
        ("/up/a/t", "wrong", &[][..], b"1".to_vec(), 401, "login"),
        ("/up/off/t", &off, &[], b"1".to_vec(), 401, "login"),
        ("/up/nobody/t", &token, &[], b"1".to_vec(), 401, "login"),
        ("/up/a/t", &token, &json, b"{".to_vec(), 400, "format"),
        ("/up/a/t", &token, &multipart, b"1".to_vec(), 415, "format"),
        ("/up/a/t", &token, &brotli, b"1".to_vec(), 415, "format"),
        ("/up/a/t", &token, &[], vec![b'1'; 16 * 1024 + 1], 413, "format"),
        ("/up/a/t", &token, &gzip, b"1".to_vec(), 400, "format"),
        ("/up/a/t", &token, &[], b"1".to_vec(), 201, ""),
        ("/up/a/t", &token, &[], b"1".to_vec(), 201, ""),
        ("/up/a/t", &token, &[], b"1".to_vec(), 429, "quota"),
    ] {
        let (actual, answer) = post(&gateway, path, token, headers, body).await;
        assert_eq!(actual, status, "{path} {answer}");
        assert_eq!(answer["code"].as_str().unwrap_or_default(), code, "{answer}");
    }
    let (status, metrics) = get(&gateway, "/metrics", "").await;
    assert_eq!(status, 200);
    for line in [
        "weft_gateway_accepted_total 2",
        "weft_gateway_waiting_messages 2",
        "weft_gateway_refused_total{reason=\"login\"} 3",
        "weft_gateway_refused_total{reason=\"quota\"} 1",
    ] {
        assert!(metrics.lines().any(|found| found == line), "{line}: {metrics}");
    }
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn idempotency_keys_and_receipts_belong_to_one_device() {
    let network = TestNetwork::new();
    let (a, b) = (network.device("a"), network.device("b"));
    let gateway = network.gateway(&unreachable_node()).await;
    let key = [("idempotency-key", "k1")];
    let (first, answer) = post(&gateway, "/up/a/t", &a, &key, "1").await;
    gateway.shutdown().await;
    let gateway = network.gateway(&unreachable_node()).await;
    let (second, repeat) = post(&gateway, "/up/a/t", &a, &key, "1").await;
    assert_eq!((first, second), (201, 200));
    assert_eq!(answer["messages"], repeat["messages"]);
    let (reused, cause) = post(&gateway, "/up/a/t", &a, &key, "2").await;
    assert_eq!((reused, cause["code"].as_str()), (422, Some("format")), "{cause}");
    assert_eq!(post(&gateway, "/up/b/t", &b, &key, "1").await.0, 201, "another device's key");

    let id = answer["messages"][0].as_str().unwrap();
    let (status, receipt) = get(&gateway, &format!("/receipts/a/{id}"), &a).await;
    assert_eq!((status, receipt.contains("accepted")), (200, true));
    assert_eq!(get(&gateway, &format!("/receipts/a/{id}"), &b).await.0, 401);
    assert_eq!(get(&gateway, &format!("/receipts/b/{id}"), &b).await.0, 404);
    assert_eq!(get(&gateway, "/receipts/a/xyz", &a).await.0, 404);
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_queue_refuses_messages_and_loses_none() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let mut config = network.config(&unreachable_node());
    config.queue.messages_max = 3;
    let gateway = network.gateway_with(config).await;
    let mut said = Vec::new();
    for _ in 0..5 {
        said.push(post(&gateway, "/up/a/t", &token, &[], "1").await.0);
    }
    assert_eq!(said, [201, 201, 201, 503, 503]);
    gateway.shutdown().await;
}

/// Sends a raw request and reads the response until the connection closes.
async fn exchange(gateway: &weft_gateway::Gateway, request: &str) -> String {
    let mut stream = TcpStream::connect(gateway.addresses().http).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    let read = tokio::time::timeout(DEADLINE, stream.read_to_string(&mut answer)).await;
    read.unwrap().unwrap();
    answer
}

#[tokio::test(flavor = "multi_thread")]
async fn all_authentication_methods_work_and_web_pages_are_refused() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let gateway = network.gateway(&unreachable_node()).await;
    let basic = |user: &str| {
        let client = weft_testing::http_client();
        let url = format!("http://{}/up/a/t", gateway.addresses().http);
        client.post(url).basic_auth(user, Some(&token)).body("1").send()
    };
    assert_eq!(basic("a").await.unwrap().status(), 201);
    let refused = basic("b").await.unwrap();
    assert_eq!(refused.status(), 401);
    // The challenge must not name Basic: a browser would ask for a password, and then add it to
    // requests of every page.
    assert_eq!(refused.headers()["www-authenticate"], "Bearer realm=\"weft gateway\"");

    let head = |method: &str, query: &str, header: &str| {
        format!(
            "{method} /up/a/ht?{query} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n{header}\r\n"
        )
    };
    let query = format!("token={token}&temp=19.5&hum=44");
    for (request, status) in [
        (head("GET", &query, ""), "200"),
        (head("GET", &query, "Origin: https://example.org\r\n"), "403"),
        (head("GET", &query, "Sec-Fetch-Site: cross-site\r\n"), "403"),
        (head("GET", &format!("token={token}"), ""), "400"),
        (head("GET", "temp=19.5", &format!("Authorization: Bearer {token}\r\n")), "401"),
        (head("HEAD", &query, ""), "405"),
        (head("DELETE", &query, "Content-Length: 0\r\n"), "405"),
    ] {
        let answer = exchange(&gateway, &request).await;
        assert!(answer.starts_with(&format!("HTTP/1.1 {status} ")), "{request} {answer}");
    }
    let answer = exchange(&gateway, &head("DELETE", "", "Content-Length: 0\r\n")).await;
    assert!(answer.contains("allow: ") && answer.contains("POST"), "{answer}");
    let (_, metrics) = get(&gateway, "/metrics", "").await;
    assert!(metrics.contains("weft_gateway_accepted_total 2\n"), "{metrics}");
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_get_stores_its_query_without_the_token() {
    let network = TestNetwork::new();
    let token = network.device("ht");
    let (node, client) = network.node().await;
    let gateway = network.gateway(client.url()).await;
    let (status, _) =
        get(&gateway, &format!("/up/ht/air?token={token}&temp=19.5&hum=44"), "").await;
    assert_eq!(status, 200);
    assert_eq!(texts(&readings(&client, "ht/air", 1).await), ["temp=19.5&hum=44"]);
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_without_a_request_release_their_slots() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let mut config = network.config(&unreachable_node());
    config.http.connections_max = 3;
    let gateway = network.gateway_with(config).await;
    let mut silent = Vec::new();
    for _ in 0..3 {
        let mut stream = TcpStream::connect(gateway.addresses().http).await.unwrap();
        stream.write_all(b"POST /up/a/t HTTP/1.1\r\nHo").await.unwrap();
        silent.push(stream);
    }
    // Waits for a slot until the gateway has closed one of the other connections.
    assert_eq!(post(&gateway, "/up/a/t", &token, &[], "1").await.0, 201);
    gateway.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_listed_origins_pass_a_preflight_and_they_still_need_a_token() {
    let network = TestNetwork::new();
    let token = network.device("a");
    let mut config = network.config(&unreachable_node());
    config.devices.cors_origins = vec!["HTTPS://Example.org/".to_owned().try_into().unwrap()];
    let gateway = network.gateway_with(config).await;
    let url = format!("http://{}/up/a/t", gateway.addresses().http);
    let client = weft_testing::http_client();
    let (listed, other) = ("https://example.org", "https://example.org.test");
    for (origin, method, token, status) in [
        (listed, "OPTIONS", "", 204),
        (listed, "POST", &token, 201),
        (listed, "POST", "wrong", 401),
        (other, "OPTIONS", "", 405),
        (other, "POST", "wrong", 401),
    ] {
        let request = client.request(method.parse().unwrap(), &url).header("origin", origin);
        let answer = request.bearer_auth(token).body("1").send().await.unwrap();
        let allowed = answer.headers().get("access-control-allow-origin");
        assert_eq!(answer.status(), status, "{origin} {method}");
        assert_eq!(allowed.map(|it| it.to_str().unwrap()), (origin == listed).then_some(listed));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_first_sends_a_large_body_gets_its_refusal() {
    let network = TestNetwork::new();
    let (token, body) = (network.device("a"), " ".repeat(12 << 20));
    let gateway = network.gateway(&unreachable_node()).await;
    for (path, token, status) in [
        ("/epcis/a/capture", "wrong", 401),
        ("/api/v2/write", "wrong", 401),
        ("/up/a/t", token.as_str(), 413),
        ("/nowhere", "wrong", 404),
    ] {
        let request = format!(
            "POST {path} HTTP/1.1\r\nHost: gateway\r\nAuthorization: Bearer {token}\r\n\
             Connection: close\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        let answer = exchange(&gateway, &request).await;
        assert!(answer.starts_with(&format!("HTTP/1.1 {status}")), "{path}: {answer}");
    }
    gateway.shutdown().await;
}
