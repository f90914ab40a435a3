//! Amounts that people have named: the unit of an agreement, starting balances, and leaving.

use super::*;

const TERMS: &str = "agree new cold-chain --max=-15 --pay 5000 --arrival-by 1d";

fn balance(site: &TestSite) -> Value {
    site.value("balance")["balance"].take()
}

fn ticket(site: &TestSite, line: &str) -> String {
    site.value(&format!("invite {line}"))["code"].as_str().unwrap().to_owned()
}

#[test]
#[ignore = "long"]
fn an_agreement_counts_in_the_described_unit_or_is_refused() {
    let acme = TestSite::start("--name acme");
    let carrier = acme.add_partner("carrier", "");
    let reefer = acme.add_sensor("reefer");
    acme.run("value set reefer/temp --unit °F").ok();

    // The carrier has no share, so only the site of the sensor knows the unit.
    let foreign = carrier
        .await_output(&format!("{TERMS} --to acme --sensor acme/reefer/temp --json"), "agreement");
    let foreign = json(foreign.lines().next().unwrap())["agreement"].take();
    let foreign = foreign.as_str().unwrap();
    acme.await_output(&format!("agree show {foreign}"), "proposed");
    acme.run(&format!("agree accept {foreign} --yes")).fails(4, &["measures in °F"]);
    acme.run(&format!("agree decline {foreign}")).ok();

    let own = format!("{TERMS} --to carrier --sensor reefer/temp");
    acme.run(&format!("{own} --field-unit Cel")).fails(4, &["measures in °F"]);
    let proposed = acme.value(&own);
    assert_eq!(proposed["sources"][0]["definition"], "reefer/temp#@°F:Cel");
    let id = proposed["agreement"].as_str().unwrap();
    carrier.await_output(&format!("agree show {id}"), "sent in °F");
    carrier.run(&format!("agree accept {id} --yes")).ok();
    WAIT.every_ms(500).until(|| {
        acme.publish(&reefer, "-4");
        acme.run(&format!("agree show {id}")).out.contains("newest     -20 Cel")
    });

    acme.run("value set reefer/temp --unit °C").fails(4, &["measures in °C", "agree settle"]);
    acme.run("value set reefer/temp --unit degF --name Air").ok();
    acme.run("device remove reefer").fails(4, &["depend on reefer", "weft device off"]);
    let leave = carrier.run("invite acme --end --leave");
    leave.fails(2, &["this site is the seller in the open agreement", "--yes"]);
}

#[test]
#[ignore = "long"]
fn money_with_a_value_moves_only_as_named() {
    let mut acme = TestSite::start("--name acme");
    let early = ticket(&acme, "early");
    acme.kill();
    acme.up("--set node.currency.value=0.0001EUR");
    let mut early = TestSite::start(&format!("--join {early}"));
    assert_eq!(balance(&early), "0");

    acme.run("invite lab").fails(2, &["0.0001 EUR", "--balance"]);
    assert_eq!(acme.value("invite lab --balance 1000000")["value"], "100 EUR");
    let mut lab = TestSite::start(&format!("--join {}", ticket(&acme, "lab")));
    assert_eq!(balance(&lab), "1000000");
    WAIT.every_ms(200).until(|| lab.run("invite other").err.contains("0.0001 EUR"));

    acme.add_sensor("freezer");
    acme.run("share freezer --with lab").ok();
    acme.run("invite lab --end --leave").fails(4, &["weft committee remove acme"]);
    acme.run("invite lab --end").fails(2, &["lab has a balance of 1,000,000 (100 EUR)", "--yes"]);
    let unconfirmed = acme.http("DELETE", "/site/v1/partners/lab", &acme.login(), "").unwrap();
    assert_eq!(unconfirmed.0, 409);
    lab.run("invite acme --end --leave").fails(2, &["this site has a balance of 1,000,000"]);
    let address = lab.run("address").ok();
    lab.run("invite acme --end --leave --yes").ok();
    WAIT.every_ms(200).until(|| acme.run("share --json").ok().trim().is_empty());
    acme.run(&format!("send {address} 5000")).fails(4, &["lab has left the network"]);
    lab.run(&format!("send {} 5000", acme.run("address").ok())).fails(4, &["this site has left"]);
    let hook = acme.value("market hook --limit 9000")["token"].take();
    let top_up = format!(r#"{{"id": "p1", "to": "{}", "amount": 5000}}"#, address.trim());
    let held = acme.http("POST", "/site/v1/credits", hook.as_str().unwrap(), &top_up).unwrap();
    assert_eq!(held.0, 202);
    acme.run("market credits approve p1").fails(4, &["lab has left the network"]);

    // The repeat of the first invitation pays no second time.
    lab.kill();
    lab.up(&format!("--join {}", ticket(&acme, "lab --balance 1000000")));
    acme.run("send lab 20000").ok();
    WAIT.every_ms(200).until(|| balance(&lab) == "1020000");

    // This site has never got a starting balance.
    acme.run("invite early --end").ok();
    early.kill();
    early.up(&format!("--join {}", ticket(&acme, "early --balance 30000")));
    WAIT.every_ms(200).until(|| balance(&early) == "30000");
    assert_eq!(balance(&lab), "1020000");
}
