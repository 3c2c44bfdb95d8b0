//! Opens the databases that released versions wrote. The test is here because the handlers of sessions are private.

#[path = "../../../daemon-engine/src/tests/released/recording.rs"]
mod recording;

use http_body_util::BodyExt as _;
use messaging_tau::{TauEnvelope, TauIdentity};
use serde_json::{Value, json};

use super::{CloudSessionHandler, CloudSessionRequest};
use crate::mailbox::{self, TauSpineEnqueueOutcome};
use crate::store::LAYOUT;
use recording::ReleasedDataFixture;

#[tokio::test]
async fn spine_database_of_version_797eb4b6_opens_intact() {
    check_spine("797eb4b6/tau").await;
}

#[tokio::test]
async fn spine_database_of_version_f5648666_opens_intact() {
    check_spine("f5648666/tau").await;
}

#[tokio::test]
async fn spine_database_of_version_c68df36a_opens_intact() {
    check_spine("c68df36a/tau").await;
}

async fn check_spine(name: &str) {
    let fixture = ReleasedDataFixture::of(name);
    let store = fixture.open("spine.db", &LAYOUT);
    let bob = TauIdentity::from_file(fixture.text("identity.json").as_bytes()).unwrap();
    let card = mailbox::card(&store.view()).unwrap().unwrap();
    assert_eq!((card.sign_key, card.box_key), (bob.sign_key(), bob.box_key()));

    let updates = mailbox::updates(&store.view(), 0, 10).unwrap();
    let update: Value = serde_json::from_str(updates.last().unwrap()).unwrap();
    let TauEnvelope { header, sealed, .. } = TauEnvelope::parse(&update["envelope"]).unwrap();
    assert_eq!(sealed.open(header.associated_data(), &bob).unwrap().text(), "While you were away.");
    let dedup_key = (header.from.as_str(), header.id.as_str());
    let requeue_result =
        store.write(|tx| mailbox::queue(tx, dedup_key, "{}", fixture.time().seconds()));
    assert_eq!(requeue_result, Ok(TauSpineEnqueueOutcome::Duplicate));

    let session_request = CloudSessionRequest {
        sid: "s1".into(),
        aid: "a1".into(),
        limit: 10,
        ..CloudSessionRequest::default()
    };
    let expected_reads: [(CloudSessionHandler, Value); 5] = [
        (super::session, json!({"data": {"topic": "bees"}})),
        (super::meta, json!({"meta": {"title": "Bees"}})),
        (super::agent, json!({"data": {"role": "keeper"}})),
        (super::messages, json!({"messages": [{"text": "How many hives?"}]})),
        (super::events, json!({"events": [{"kind": "started"}]})),
    ];
    for (read, expected) in expected_reads {
        let reply = store.write(|tx| Ok(read(tx, &session_request).ok())).unwrap().unwrap();
        let body = reply.into_body().collect().await.unwrap().to_bytes();
        assert_eq!(serde_json::from_slice::<Value>(&body).unwrap(), expected);
    }
}
