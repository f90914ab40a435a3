//! Scripted node: answers requests by a function and records them.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::sync::{Arc, Mutex};

use serde_json::json;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
    sync::Notify,
};
use weft_api::NodeClient;
use weft_core::{
    codec::Decode as _,
    digest::TxId,
    keys::{HostKey, Scheme, Sign as _},
    tx::{SealedBody, Transaction},
};

/// Recorded request.
#[derive(Clone, Debug)]
pub struct Request {
    /// Method, such as `GET`.
    pub method: String,
    /// Path with query.
    pub target: String,
    /// Header `Last-Event-ID`.
    pub last_event_id: Option<String>,
    /// Header `Authorization`.
    pub authorization: Option<String>,
    /// Content.
    pub body: Vec<u8>,
}

impl Request {
    /// The content, as a transaction.
    pub fn transaction(&self) -> Transaction {
        Transaction::from_bytes(&self.body).unwrap()
    }

    /// The content, as a signed body.
    pub fn sealed_body(&self) -> SealedBody {
        SealedBody::from_bytes(&self.body).unwrap()
    }

    /// Method and path, without the query.
    pub fn route(&self) -> String {
        let path = self.target.split('?').next().unwrap();
        format!("{} {path}", self.method)
    }
}

/// Response of the script.
pub enum Reply {
    /// A status, and JSON.
    Json(u16, serde_json::Value),
    /// Binary content.
    Bytes(Vec<u8>),
    /// Beginning of an event stream; then the connection is closed.
    Events(String),
    /// No response: the connection is closed.
    Close,
    /// No response: the connection stays open. The notification reports that the request was read.
    NoAnswer(Arc<Notify>),
    /// Redirect of the same request to another address, with this status.
    Redirect(u16, String),
}

/// A node on a port of this machine.
pub struct ScriptedNode {
    /// A client of this node.
    pub client: NodeClient,
    requests: Arc<Mutex<Vec<Request>>>,
}

impl ScriptedNode {
    /// Answers by `script`, whose arguments are the request and the number of earlier requests to
    /// the same path.
    pub async fn start(script: impl Fn(&Request, usize) -> Reply + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = NodeClient::new(&format!("http://{}", listener.local_addr().unwrap()));
        let requests = Arc::new(Mutex::new(Vec::new()));
        let (script, log) = (Arc::new(script), Arc::clone(&requests));
        tokio::spawn(async move {
            loop {
                #[expect(clippy::disallowed_methods, reason = "a mock needs no limits")]
                let (socket, _) = listener.accept().await.unwrap();
                let (script, log) = (Arc::clone(&script), Arc::clone(&log));
                tokio::spawn(async move { serve(socket, &*script, &log).await });
            }
        });
        Self { client: client.unwrap(), requests }
    }

    /// Returns all requests in order.
    pub fn all_requests(&self) -> Vec<Request> {
        self.requests.lock().unwrap().clone()
    }

    /// Returns all requests to one route in order.
    pub fn requests(&self, route: &str) -> Vec<Request> {
        self.all_requests().into_iter().filter(|request| request.route() == route).collect()
    }
}

/// The answer to a request for tips. Each byte stands for an id that repeats it.
pub fn tips(tips: &[u8]) -> Reply {
    let tips: Vec<String> = tips.iter().map(|byte| TxId([*byte; 32]).to_string()).collect();
    let genesis = "abcdef01".repeat(8);
    Reply::Json(
        200,
        json!({ "tips": tips, "anchor": "00".repeat(32), "work_bits": 4, "network": "abcdef01",
            "genesis": genesis, "prefix": "tweft", "schemes": ["ml-dsa-44"],
            "version": env!("CARGO_PKG_VERSION") }),
    )
}

/// An account whose key is that of the seed with 32 bytes of 1.
pub fn account_with(next: u64, consumed: u64, gaps: &serde_json::Value) -> serde_json::Value {
    let key = HostKey::from_seed(Scheme::MlDsa44, &[1; 32]).unwrap().public_key().id();
    json!({ "address": "tweft1x", "next": next, "registered": next > 0, "exists": consumed > 0,
        "balance": "0", "consumed": consumed, "gaps": gaps, "key": key.to_string(),
        "admitted": true, "commit": 0 })
}

/// A refusal with this status and code.
pub fn problem(status: u16, code: &str, retry_after_ms: u64) -> Reply {
    let detail = format!("{code} happened; do something");
    Reply::Json(
        status,
        json!({ "type": format!("/problems/{code}"), "title": code, "status": status,
            "detail": detail, "code": code, "retry_after_ms": retry_after_ms }),
    )
}

/// The description of the body that `route` ends with, completed by the fields of `fate`.
pub fn described(route: &str, fate: &serde_json::Value) -> Reply {
    let id = route.rsplit('/').next().unwrap();
    let zero = "00".repeat(32);
    let content = json!({ "kind": "data", "stream": "hall", "content_type": 0 });
    let mut value = json!({ "id": "ab".repeat(32), "body": id, "position": "3", "parents": [],
        "anchor": zero, "issuer": "tweft1x", "sequence": 1, "time": 0, "expires": 0,
        "size": 2_600, "content": content, "key": zero, "scheme": "ml-dsa-44", "nonce": "1",
        "authentic": true });
    value.as_object_mut().unwrap().extend(fate.as_object().unwrap().clone());
    Reply::Json(200, value)
}

async fn serve(
    socket: TcpStream,
    script: &(impl Fn(&Request, usize) -> Reply + Send + Sync),
    log: &Mutex<Vec<Request>>,
) {
    let mut socket = BufReader::new(socket);
    let mut line = String::new();
    socket.read_line(&mut line).await.unwrap();
    let mut words = line.split_whitespace().map(str::to_owned);
    let (Some(method), Some(target)) = (words.next(), words.next()) else {
        return;
    };
    let (mut length, mut last_event_id, mut authorization) = (0, None, None);
    loop {
        let mut header = String::new();
        socket.read_line(&mut header).await.unwrap();
        let Some((name, value)) = header.trim().split_once(": ") else {
            break;
        };
        match name.to_lowercase().as_str() {
            "content-length" => length = value.parse().unwrap(),
            "last-event-id" => last_event_id = Some(value.to_owned()),
            "authorization" => authorization = Some(value.to_owned()),
            _ => {}
        }
    }
    let mut body = vec![0; length];
    socket.read_exact(&mut body).await.unwrap();
    let request = Request { method, target, last_event_id, authorization, body };
    let before = {
        let mut log = log.lock().unwrap();
        log.push(request.clone());
        log.iter().filter(|earlier| earlier.route() == request.route()).count() - 1
    };
    let (status, kind, body) = match script(&request, before) {
        Reply::Json(status, value) => (status, "application/json", value.to_string().into_bytes()),
        Reply::Bytes(bytes) => (200, "application/octet-stream", bytes),
        Reply::Events(text) => (200, "text/event-stream", text.into_bytes()),
        Reply::Close => return,
        Reply::NoAnswer(read) => {
            read.notify_one();
            // Until the client closes the connection.
            let _ = socket.read_u8().await;
            return;
        }
        Reply::Redirect(status, to) => {
            let head = format!("HTTP/1.1 {status} X\r\nlocation: {to}\r\nconnection: close\r\n");
            socket.write_all(format!("{head}content-length: 0\r\n\r\n").as_bytes()).await.unwrap();
            return;
        }
    };
    let head = format!("HTTP/1.1 {status} X\r\ncontent-type: {kind}\r\nconnection: close\r\n\r\n");
    socket.write_all(head.as_bytes()).await.unwrap();
    socket.write_all(&body).await.unwrap();
    socket.shutdown().await.unwrap();
}
