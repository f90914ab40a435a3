//! A step of the clock is a halt of the ledger: an offer and an agreement outlast it.

use std::assert_matches;

use data_encoding::BASE64;
use weft_api::{Attach, machine_time};
use weft_core::{
    agreement::{Action, Agreement, Step},
    codec::Decode,
    tx::{Bundle, BundleMember, ContentType, Data, Payload, StreamName},
};
use weft_testing::WAIT;

use super::Site;
use crate::support::{Ended, json, run};

const HALT_S: u64 = 20 * 3_600;

impl Site {
    fn run(&self, line: &str) -> Ended {
        let line = format!("{line} --node {}", self.nodes.url(0));
        run(self.nodes.dir(), &Vec::from_iter(line.split(' ')))
    }

    /// Starts an agreement whose source posts a bundle, and presents one member.
    async fn start_agreement(&self) -> String {
        let poster = self.nodes.poster(0, 1, Attach::Here).await;
        let seller = self.run("address --key net/demo1.key").ok();
        let terms = "cold-chain --profile gdp-2-8 --pay 1200 --arrival-by 2h --key net/demo0.key";
        let parties = format!("--to {} --sensor {}/box/temp", seller.trim(), poster.address());
        let proposed = json(&self.run(&format!("agree new {terms} {parties} --json")).ok());
        let id = proposed["agreement"].as_str().unwrap();
        self.run(&format!("agree accept {id} --yes --key net/demo1.key")).ok();
        let members = [("box/door", "1"), ("box/temp", "5.5")].map(|(stream, text)| {
            let stream = StreamName::parse(stream).unwrap();
            let data = Data { stream, content_type: ContentType::TEXT, bytes: text.into() };
            BundleMember { time: machine_time(), data }
        });
        let payload = Payload::Bundle(Bundle::new([7; 16], members.into()).unwrap());
        let posted = poster.post_draft(|builder, next| builder.payload(next, payload.clone()));
        let member = posted.await.unwrap().body.member(1);
        self.fresh_ledger_time();
        let presented = self.run(&format!("agree evidence {id} {member} --key net/demo1.key")).ok();
        assert!(presented.contains("evidence   box/temp: 5.5"), "{presented}");
        id.to_owned()
    }
}

fn decoded<T: Decode>(base64: &serde_json::Value) -> T {
    T::from_bytes(&BASE64.decode(base64.as_str().unwrap().as_bytes()).unwrap()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs LD_PRELOAD")]
#[ignore = "long"]
async fn an_offer_is_renewed_and_an_agreement_extended_after_a_halt() {
    let site = Site::new(HALT_S);
    let _node = site.start_node();
    site.nodes.wait_for_first_upgrade();
    let (id, node) = (site.start_agreement().await, site.nodes.client(0));
    let sell = "sell hall/temp - --price 1 --days 1 --listen 127.0.0.1:0 --key net/demo1.key";
    let sell = format!("{sell} --node {}", site.nodes.url(0));
    let (_seller, opened) = site.start("market", &Vec::from_iter(sell.split(' ')));
    let offer = opened["offer"].as_str().unwrap().parse().unwrap();
    let before = node.detailed_offer(offer).await.unwrap();
    assert_eq!(before.revision, 0);

    site.set_stepped(true);
    let is_renewed = async || node.detailed_offer(offer).await.unwrap().revision != 0;
    WAIT.every_ms(100).until_async(is_renewed).await;
    assert!(
        node.offer(offer).await.unwrap().offer.expiry > before.listed.offer.expiry + HALT_S * 999
    );
    assert!(site.run(&format!("agree show {id}")).ok().contains("extended by halts"));
    assert!(
        site.run(&format!("agree show {id} --steps")).ok().contains("halt       of the ledger")
    );

    let current = node.agreement(&id.parse().unwrap()).await.unwrap().unwrap();
    let shown = json(&site.get(&format!("/v1/agreements/{id}")).1);
    assert!(current.end_in_force() > current.spec.end);
    let Agreement { spec, extension, .. } = decoded(&shown["bytes"]);
    assert_eq!((spec, extension), (current.spec, current.extension));
    let page = json(&site.get(&format!("/v1/agreements/{id}/steps")).1);
    let halt = page["steps"].as_array().unwrap().iter().find(|step| step["action"] == "halt");
    assert_matches!(decoded::<Step>(&halt.unwrap()["bytes"]).action, Action::Halt { .. });
}
