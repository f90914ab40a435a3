//! Scripted node: answers requests by a function and records them.

use std::sync::{Arc, Mutex};

use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::{TcpListener, TcpStream},
    sync::Notify,
};
use weft_api::NodeClient;
use weft_core::{
    codec::Decode as _,
    tx::{SealedBody, Transaction},
};

/// Recorded request.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) method: String,
    /// Path with query.
    pub(crate) target: String,
    pub(crate) last_event_id: Option<String>,
    pub(crate) authorization: Option<String>,
    pub(crate) body: Vec<u8>,
}

impl Request {
    pub(crate) fn transaction(&self) -> Transaction {
        Transaction::from_bytes(&self.body).unwrap()
    }

    pub(crate) fn sealed_body(&self) -> SealedBody {
        SealedBody::from_bytes(&self.body).unwrap()
    }

    /// Method and path, without the query.
    pub(crate) fn route(&self) -> String {
        let path = self.target.split('?').next().unwrap();
        format!("{} {path}", self.method)
    }
}

/// Response of the script.
pub(crate) enum Reply {
    Json(u16, serde_json::Value),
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

pub(crate) struct ScriptedNode {
    pub(crate) client: NodeClient,
    requests: Arc<Mutex<Vec<Request>>>,
}

impl ScriptedNode {
    /// Answers by `script`, whose arguments are the request and the number of earlier requests to
    /// the same path.
    pub(crate) async fn start(
        script: impl Fn(&Request, usize) -> Reply + Send + Sync + 'static,
    ) -> Self {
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
    pub(crate) fn all_requests(&self) -> Vec<Request> {
        self.requests.lock().unwrap().clone()
    }

    /// Returns all requests to one route in order.
    pub(crate) fn requests(&self, route: &str) -> Vec<Request> {
        self.all_requests().into_iter().filter(|request| request.route() == route).collect()
    }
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
