//! CORS: listed origins read responses, and no origin reaches paid streams.

use weft_node::config::Readers;

use crate::support::{World, http::Api};

const PAGE: &str = "https://page.example";
const ALLOWED: &str = "access-control-allow-origin";

#[tokio::test(flavor = "multi_thread")]
async fn only_listed_origins_are_allowed_and_never_for_paid_streams() {
    let world = World::new();
    let other = "https://page.example.org";
    for (origins, allowed) in [(&[][..], &[][..]), (&[PAGE], &[PAGE]), (&["*"], &[PAGE, other])] {
        let mut config = world.config("a", &[]);
        config.api.readers = Readers::Tokens;
        config.api.cors_origins = serde_json::from_value(serde_json::json!(origins)).unwrap();
        let node = world.start_with("a", config).await;
        let api = Api::of(&node);
        for (origin, method) in
            [(PAGE, "GET"), (PAGE, "OPTIONS"), (other, "GET"), (other, "OPTIONS")]
        {
            let answer = api.send_from(origin, method, "/v1/readings?stream=s").await;
            let header = answer.headers.get(ALLOWED).map(|value| value.to_str().unwrap());
            assert_eq!(header, allowed.contains(&origin).then_some(origin));
            assert_eq!(
                answer.status,
                if header.is_some() && method == "OPTIONS" { 204 } else { 401 }
            );
            assert_eq!(answer.headers.contains_key("vary"), !origins.is_empty());
            let live = format!("/v1/market/streams/{}/live", "00".repeat(32));
            let answer = api.send_from(origin, method, &live).await;
            assert!(answer.status.is_client_error() && !answer.headers.contains_key(ALLOWED));
        }
        node.shutdown().await;
    }
}
