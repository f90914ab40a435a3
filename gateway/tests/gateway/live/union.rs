//! Series at the node of a site: the readers and the requests that get private streams.

use serde_json::Value;
use weft_core::address::NetworkKind;
use weft_gateway::Clock;
use weft_node::{Clock as NodeClock, Node, config::Readers};

use super::{flush, reader_token, send, site};
use crate::{
    private::private_device,
    support::{TestNetwork, open, post_final},
};

async fn get(node: &Node, path: &str, token: &str) -> (u16, Value) {
    let request = weft_testing::http_client().get(format!("http://{}{path}", node.api_addr()));
    let response = request.bearer_auth(token).send().await.unwrap();
    (response.status().as_u16(), response.json().await.unwrap())
}

/// Returns the stream and the sum of each series.
pub(crate) async fn sums(node: &Node, query: &str, token: &str) -> Vec<String> {
    let (status, page) = get(node, &format!("/v1/series?{query}"), token).await;
    assert_eq!(status, 200, "{page}");
    let sum =
        |it: &Value| format!("{} {}", it["stream"].as_str().unwrap(), it["intervals"][0]["sum"]);
    page["series"].as_array().unwrap().iter().map(sum).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_token_gets_both_parts_of_its_streams_and_none_of_a_stranger() {
    let network = TestNetwork::new();
    let (node, api) =
        network.node_with(NodeClock::start(), |it| it.api.readers = Readers::Tokens).await;
    let public = network.device("hall");
    let stranger = network.other_gateway_at(api.url(), &Clock::default()).await;
    for stream in ["hall/t", "hall/new"] {
        post_final(&stranger, stream, &public, b"1000").await;
    }
    let other = stranger.account().text(NetworkKind::Test);
    stranger.shutdown().await;
    let earlier = open(network.config(api.url()), 9, &Clock::default()).await;
    post_final(&earlier, "hall/t", &public, b"1").await;
    earlier.shutdown().await;

    let private = private_device(&network);
    let gateway = site(&network, Some(&node)).await;
    node.add_series(gateway.live().series());
    send(&gateway, "hall/t", &private, "20").await;
    flush(&gateway).await;
    for (stream, text) in [("hall/t", "300"), ("hall/new", "4"), ("hall/unknown", "5")] {
        send(&gateway, stream, &private, text).await;
    }
    let ann = reader_token(&network, "ann", "hall/*");
    let all = ["hall/new 4.0", "hall/t 321.0", "hall/unknown 5.0"];
    assert_eq!(sums(&node, "stream=*", &ann).await, all);
    assert_eq!(sums(&node, "stream=hall/t", &ann).await, ["hall/t 321.0"]);
    for selection in ["issuer", "caller"] {
        let query = format!("stream=hall/t&{selection}={other}");
        assert_eq!(sums(&node, &query, &ann).await, ["hall/t 1000.0"]);
    }
    assert_eq!(sums(&node, &format!("stream=*&owner={other}"), &ann).await, [""; 0]);
    let (_, answer) = get(&node, "/query?q=SELECT count(*) FROM \"hall/t\"", &ann).await;
    assert_eq!(answer["results"][0]["series"][0]["values"][0][1], 3, "{answer}");

    let bob = reader_token(&network, "bob", "hall/new");
    assert_eq!(sums(&node, "stream=*", &bob).await, ["hall/new 4.0"]);
    assert_eq!(get(&node, "/v1/series?stream=hall/unknown", &bob).await.0, 403);
    assert_eq!(get(&node, "/v1/series?stream=hall/unknown", "bob.0").await.0, 401);
    node.shutdown().await;

    let (node, _) = network.node().await;
    node.add_series(gateway.live().series());
    assert_eq!(sums(&node, "stream=hall/unknown", &ann).await, [""; 0], "the node is open");
    gateway.shutdown().await;
    node.shutdown().await;
}
