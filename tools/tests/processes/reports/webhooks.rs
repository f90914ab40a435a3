//! `weft agree watch` with a receiver that fails, and with restarts of watcher and node.

use super::{
    Shipment,
    inbox::{Inbox, Request, secret},
};
use crate::support::{Process, ended};

impl Inbox {
    /// Accepts repeats of earlier steps, and returns the request of step `number`.
    fn step(&self, number: u64) -> Request {
        loop {
            let request = self.next();
            if request.data["number"].as_u64() >= Some(number) {
                assert_eq!(request.data["number"], number);
                return request;
            }
            request.answer(200);
        }
    }
}

fn watch(shipment: &Shipment, arguments: &str) -> Process {
    let mut command = shipment.command(&format!("agree watch {arguments}"));
    command.env("WEFT_WEBHOOK_SECRET", secret());
    Process::spawn(shipment.nodes.dir(), "watch", command)
}

#[test]
fn steps_arrive_in_order_despite_failures_and_restarts() {
    let (mut shipment, inbox) = (Shipment::start(), Inbox::open());
    let id = shipment.id.clone();
    let arguments = format!("{id} --post {}", inbox.url);
    let watcher = watch(&shipment, &arguments);
    for status in [307, 204] {
        let request = inbox.next();
        assert_eq!(request.id, format!("step_{id}_0"));
        request.answer(status);
    }
    assert!(watcher.line().contains("proposed"));
    shipment.run(&format!("agree watch {arguments}")).fails(1, &["other `weft agree watch`"]);
    inbox.step(1).answer(200);
    let unanswered = inbox.step(2);
    watcher.kill();
    drop(unanswered);

    let watcher = watch(&shipment, &arguments);
    inbox.step(2).answer(500);
    for number in 2..4 {
        inbox.step(number).answer(200);
    }
    watcher.line_with("started");
    shipment.nodes.take(0).kill();
    shipment.nodes.start(0);
    shipment.run(&format!("agree report {id} 9.5 --key weft-gateway.key")).ok();
    let last = inbox.next().answer(200);
    assert_eq!((&last["number"], &last["ends"]), (&4.into(), &true.into()));
    assert!(watcher.line_with("120,000 to buyer").contains("returned"));
    assert!(!watcher.errors().contains("WEFT_WEBHOOK_SECRET"), "{}", watcher.errors());
    assert!(watcher.wait().success());

    let again = shipment.run(&format!("agree watch {arguments}"));
    assert!(again.err.contains("no step is left"), "{again:?}");
    assert_eq!(again.ok(), "");
    let printed = shipment.lines(&format!("agree watch {id} --json"));
    assert_eq!((printed.len(), &printed[4]), (5, &last));
    let mut short = shipment.command(&format!("agree watch {arguments}"));
    ended(short.env("WEFT_WEBHOOK_SECRET", "whsec_AAAA")).fails(2, &["at least 24 bytes"]);
    shipment.run(&format!("agree watch {id} --post ftp://localhost")).fails(2, &["https://"]);
}

#[test]
fn one_cursor_covers_all_agreements_of_an_account() {
    let (shipment, inbox) = (Shipment::start(), Inbox::open());
    let buyer = shipment.address("net/demo1.key");
    let arguments = format!("--account {buyer} --post {} --cursor buyer.cursor", inbox.url);
    let watcher = watch(&shipment, &arguments);
    for number in 0..4 {
        assert_eq!(inbox.next().answer(200)["number"], number);
    }
    watcher.line_with("started");
    assert!(watcher.terminate().success());

    let second = shipment.propose("net/demo0.key");
    let watcher = watch(&shipment, &arguments);
    for number in 0..3 {
        let step = inbox.next().answer(200);
        assert_eq!((&step["agreement"], &step["number"]), (&second.clone().into(), &number.into()));
    }
    inbox.next().answer(410);
    assert_eq!(watcher.wait().code(), Some(4));
    let other = shipment.run(&format!("agree watch {second} --cursor buyer.cursor"));
    other.fails(2, &["is the cursor of account", "--cursor"]);
}
