//! A contact's list of agents, and its direction.

use serde_json::json;

use super::client::ScpTestServer;
use crate::harness::E2eFixture;

#[test]
fn contact_exchanges_messages_only_with_listed_agents_in_the_allowed_direction() {
    let (_fixture, alice, bob) = E2eFixture::alice_and_bob();
    let server = ScpTestServer::start(&alice, "scp/1");
    let [mut shop, mut docs] = ["shop", "docs"].map(|name| server.claim(name));
    let mut api = bob.agent_known_to(&alice, "bob/api@desk");
    bob.knows("alice/docs@laptop");

    let report = alice.ok(&["grant", "set", "bob", "--agents", "me/Shop, later", "--yes"]);
    assert!(report.contains("later, shop") && report.contains("other devices"), "{report}");
    api.send_until("alice/docs", "x", "rejected");
    api.send("alice/shop", "Is it open?");
    let question = shop.receive();
    assert_eq!([shop.reached("bob/desk/api"), docs.reached("bob/desk/api")], ["bob/desk/api", ""]);

    alice.ok(&["grant", "set", "bob", "--direction", "in", "--yes"]);
    assert_eq!(
        alice.json(&["grant", "list"])["agentLists"],
        json!([{"person": "bob", "agents": ["later", "shop"], "direction": "in"}])
    );
    assert_eq!(shop.reached("bob/desk/api"), "");
    shop.call("send", json!({"to": "bob/desk/api", "body": "Yes.", "reply_to": question["id"]}));
    assert_eq!(api.holds(2), ["x", "Yes."]);

    for names in ["", ",", "*", "all", "default,shop", "shop@laptop"] {
        assert_eq!(alice.run(&["grant", "set", "bob", "--agents", names, "--yes"]).status, 2);
    }
    alice.ok(&["grant", "clear", "bob", "--yes"]);
    assert_eq!(docs.reached("bob/desk/api"), "bob/desk/api");
}
