//! A real site in the test's process, and tables of requests with their answers.

mod routes;

use std::{
    fs,
    sync::{Arc, mpsc::sync_channel},
    thread::{self, JoinHandle},
};

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{runtime::Runtime, sync::Notify};
use weft_node::Setting;
use weft_sdk::site::finder::LOGIN_FILE;
use weft_site::{Folder, Site, StartOptions, prepare};
use weft_testing::{DEADLINE, base_port, http_request};

use super::serve;
use crate::{STACK_BYTES, failure::Failure, output::Output};

/// Token, method with path, and body of a request; then status and error code of its answer.
type Row<'a> = (&'a str, &'a str, &'a str, u16, &'a str);

/// A site that runs until the drop.
struct TestSite {
    /// The HTTP port. A site stores its ports before it binds them, so it cannot use port 0.
    port: u16,
    /// The port at which the parts of the site reach its node.
    node_port: u16,
    /// The login of this machine.
    owner: String,
    stop: Arc<Notify>,
    thread: Option<JoinHandle<()>>,
    _dir: TempDir,
}

impl TestSite {
    /// Creates a site with the settings of `weft up --set`, and waits until it is usable.
    fn start(settings: &[Setting]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let folder = Folder::at(dir.path()).unwrap();
        let port = base_port();
        let mut set = settings.to_vec();
        for (key, offset) in [("ports.mqtt", 2), ("ports.mqtts", 5), ("ports.coap", 6)] {
            set.push(Setting::new(key, (port + offset).to_string()));
        }
        let host = Some("127.0.0.1".to_owned());
        let options = StartOptions { port: Some(port), host, set, ..StartOptions::default() };

        let (usable, until_usable) = sync_channel::<u16>(1);
        let on_start = async move |site: &Site| -> Result<(), Failure> {
            site.await_usable().await;
            let (_, node_port) = site.node_url().rsplit_once(':').unwrap();
            usable.send(node_port.parse().unwrap()).map_err(Failure::failed)
        };
        let stop = Arc::new(Notify::new());
        let stopped = stop.clone();
        let run = move || {
            let _lock = folder.lock().unwrap();
            let runtime = Runtime::new().unwrap();
            let prepared = runtime.block_on(prepare(&folder, options, |_| {})).unwrap();
            let asked = async {
                stopped.notified().await;
                Ok::<(), Failure>(())
            };
            let served = serve(&folder, prepared, on_start, asked, Output::new(false));
            runtime.block_on(served).unwrap();
            runtime.shutdown_timeout(DEADLINE);
        };
        let thread = thread::Builder::new().stack_size(STACK_BYTES).spawn(run).unwrap();
        let node_port = until_usable.recv_timeout(DEADLINE).expect("the site starts");
        let owner = fs::read_to_string(dir.path().join(LOGIN_FILE)).unwrap().trim().to_owned();
        Self { port, node_port, owner, stop, thread: Some(thread), _dir: dir }
    }

    /// The answer to a request that must succeed; `null` for a body that is no JSON.
    #[track_caller]
    fn call(&self, token: &str, request: &str, body: &str) -> Value {
        let (status, answer) = send(self.port, token, request, body);
        assert_eq!(status / 100, 2, "{request}: {answer}");
        serde_json::from_str(&answer).unwrap_or_default()
    }

    /// Adds a private device, and returns its token.
    fn add_sensor(&self, name: &str) -> String {
        let device = json!({ "name": name }).to_string();
        let added = self.call(&self.owner, "POST /site/v1/devices", &device);
        added["token"].as_str().unwrap().to_owned()
    }

    /// Returns the token of a new login, as a browser gets it.
    fn log_in(&self, name: &str, role: &str) -> String {
        let wanted = json!({ "name": name, "role": role }).to_string();
        let issued = self.call(&self.owner, "POST /site/v1/login-codes", &wanted);
        let (_, secret) = issued["links"][0].as_str().unwrap().rsplit_once(['#', '=']).unwrap();
        let login = self.call("", "POST /site/v1/logins", &json!({ "secret": secret }).to_string());
        login["token"].as_str().unwrap().to_owned()
    }
}

impl Drop for TestSite {
    fn drop(&mut self) {
        self.stop.notify_one();
        let ended = self.thread.take().unwrap().join();
        assert!(ended.is_ok() || thread::panicking(), "the site has failed");
    }
}

/// Sends the requests in their order, compares each answer, and returns the bodies.
#[track_caller]
fn check(port: u16, rows: &[Row<'_>]) -> Vec<String> {
    let mut answers = Vec::new();
    for (index, &(token, request, body, status, code)) in rows.iter().enumerate() {
        let (actual, answer) = send(port, token, request, body);
        let problem: Value = serde_json::from_str(&answer).unwrap_or_default();
        let actual_code = problem["code"].as_str().unwrap_or_default();
        assert_eq!((actual, actual_code), (status, code), "row {index}, {request}: {answer}");
        answers.push(answer);
    }
    answers
}

#[track_caller]
fn send(port: u16, token: &str, request: &str, body: &str) -> (u16, String) {
    let (method, path) = request.split_once(' ').unwrap();
    http_request(&format!("127.0.0.1:{port}"), method, path, token, body).expect("an answer")
}
