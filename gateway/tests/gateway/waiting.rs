//! Posts that wait for their final receipt, and the sync of a journal over HTTP and CoAP.

use std::ffi::CStr;

use futures_util::{StreamExt as _, stream::FuturesUnordered};
use serde_json::Value;
use tokio::{runtime::Handle, task::block_in_place, time::timeout};
use weft_client::tiny::journal::{
    GatewayLink, Geometry, Journal, JournalError, JournalFlash, Response, Sender, SyncStep,
};
use weft_core::{
    keys::{Scheme, SeedKey},
    time::{Span, Time},
    tx::{ContentType, Reading},
};
use weft_gateway::Gateway;

use crate::{
    coap,
    support::{DEADLINE, TestNetwork, get, post, readings, unreachable_node},
};

struct Flash([u8; 2_048]);

impl JournalFlash for Flash {
    fn geometry(&self) -> Geometry {
        Geometry::new(4, 512, 4)
    }

    fn read(&mut self, offset: u32, bytes: &mut [u8]) -> Result<(), JournalError> {
        bytes.copy_from_slice(&self.0[offset as usize..][..bytes.len()]);
        Ok(())
    }

    fn write(&mut self, offset: u32, bytes: &[u8]) -> Result<(), JournalError> {
        self.0[offset as usize..][..bytes.len()].copy_from_slice(bytes);
        Ok(())
    }

    fn erase(&mut self, offset: u32) -> Result<(), JournalError> {
        self.write(offset, &[0xff; 512])
    }
}

/// The device `coap` or `http`, which uses the protocol of its name.
struct Link<'a> {
    gateway: &'a Gateway,
    device: &'a str,
    token: &'a str,
    /// Statuses so far. The third request, which is the first batch, gets a damaged signature.
    statuses: Vec<u16>,
}

impl Link<'_> {
    async fn ask(&self, path: &str, body: Option<&[u8]>) -> (u16, Vec<u8>) {
        if self.device == "coap" {
            coap::request(self.gateway.addresses().coap, path, self.token, body).await
        } else if let Some(body) = body {
            let (status, json) = post(self.gateway, path, self.token, &[], body).await;
            (status, json.to_string().into())
        } else {
            let (status, text) = get(self.gateway, path, self.token).await;
            (status, text.into())
        }
    }
}

impl GatewayLink for Link<'_> {
    fn device(&self) -> &[u8] {
        self.device.as_bytes()
    }

    fn wait_seconds(&self) -> u32 {
        60
    }

    fn counter(&mut self) -> Option<Span> {
        Some(Span::from_millis(1))
    }

    fn request(&mut self, path: &CStr, body: Option<&[u8]>, out: &mut Response) -> Option<u16> {
        let mut body = body.map(<[u8]>::to_vec);
        if self.statuses.len() == 2 {
            body.as_mut()?[1_000] ^= 1;
        }
        let asked = self.ask(path.to_str().ok()?, body.as_deref());
        let (status, answer) = block_in_place(|| Handle::current().block_on(asked));
        out.answer[..answer.len()].copy_from_slice(&answer);
        out.answer_bytes = answer.len();
        self.statuses.push(status);
        Some(status)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_journal_syncs_without_polling_also_after_its_erasure() {
    let network = TestNetwork::new();
    let devices = ["http", "coap"].map(|name| (name, network.device(name)));
    let (node, client) = network.node().await;
    let gateway = network.gateway(client.url()).await;
    let id = client.tips().await.unwrap().network;
    for (device, token) in &devices {
        let seed = [device.as_bytes()[0]; 32];
        let sender = Sender::new(id, SeedKey::new(Scheme::MlDsa44, &seed).unwrap());
        let mut link = Link { gateway: &gateway, device, token, statuses: Vec::new() };
        let reading = Reading { stream: device, content_type: ContentType::TEXT, bytes: b"1" };
        for _ in 0..2 {
            let mut journal = Journal::open(Flash([0xff; 2_048])).unwrap();
            journal.record(&reading, Time::ZERO).unwrap();
            let mut step = SyncStep::Again;
            while step == SyncStep::Again {
                step = journal.sync(&sender, &mut link, &mut [0; 4_000]).unwrap();
            }
            assert_eq!(step, SyncStep::Delivered, "{device}: {:?}", link.statuses);
        }
        assert_eq!(readings(&client, device, 2).await.len(), 2);
    }
    gateway.shutdown().await;
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wait_without_a_node_ends_with_the_acceptance() {
    let network = TestNetwork::new();
    let devices = ["http", "coap"].map(|name| (name, network.device(name)));
    let gateway = network.gateway(&unreachable_node()).await;
    for (device, token) in &devices {
        let link = Link { gateway: &gateway, device, token, statuses: Vec::new() };
        let post =
            async |wait| link.ask(&format!("/up/{device}/t?wait_final={wait}"), Some(b"1")).await;
        assert_eq!(post(61).await.0, 400);
        let accepted: Value = serde_json::from_slice(&post(1).await.1).unwrap();
        assert_eq!(accepted["state"], "accepted");

        // The ninth request of a device does not wait.
        let number = accepted["messages"][0].as_str().unwrap();
        let path = format!("/receipts/{device}/{number}?wait_final=60");
        let mut requests = FuturesUnordered::from_iter((0..9).map(|_| link.ask(&path, None)));
        let (_, first) = timeout(DEADLINE / 2, requests.next()).await.unwrap().unwrap();
        assert_eq!(serde_json::from_slice::<Value>(&first).unwrap(), accepted);

        let unknown = format!("/receipts/{device}/0000000000000fff?wait_final=60");
        assert_eq!(link.ask(&unknown, None).await.0, 404);
        let stranger = Link { token: "wrong", statuses: Vec::new(), ..link };
        for path in [&path, &format!("/time/{device}")] {
            assert_eq!(stranger.ask(path, None).await.0, 401);
        }
    }
    gateway.shutdown().await;
}
