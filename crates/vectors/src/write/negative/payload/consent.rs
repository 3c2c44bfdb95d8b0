//! Contact requests and cards that break their rules.

use serde_json::{Value, json};

use super::super::super::builder::{VectorFileBuilder, VectorWriteResult};
use super::super::super::envelope_fixture::{EnvelopeVectorFixture, JsonPointerEdit, conv, edited};
use super::{EnvelopeEndpointKinds, ULID, refuse};

pub(super) fn requests(
    book: &mut VectorFileBuilder,
    cast: &mut EnvelopeVectorFixture,
) -> VectorWriteResult {
    let request = |parts: Value| conv(parts, json!({"kind": "request"}));
    let good = request(json!([{"text": "May I?"}]));
    refuse(
        book,
        cast,
        "a request of class contact",
        EnvelopeEndpointKinds::Persons("contact"),
        &good,
    )?;
    refuse(book, cast, "a request of class self", EnvelopeEndpointKinds::Persons("self"), &good)?;
    for (name, parts) in [
        ("of 501 units", json!([{"text": "x".repeat(501)}])),
        ("of 251 pairs", json!([{"text": "\u{1f600}".repeat(251)}])),
        ("of no text", json!([{"text": ""}])),
        ("of two texts", json!([{"text": "a"}, {"text": "b"}])),
        ("of data", json!([{"data": "a"}])),
        ("of a link", json!([{"url": "https://x.example"}])),
        ("with a media type", json!([{"text": "a", "mediaType": "text/plain"}])),
        ("with a later member of the part", json!([{"text": "a", "later": 1}])),
    ] {
        refuse(
            book,
            cast,
            &format!("a request {name}"),
            EnvelopeEndpointKinds::Persons("request"),
            &request(parts),
        )?;
    }
    let rows: Vec<(&str, JsonPointerEdit<'_>)> = vec![
        ("metadata", ("/message/metadata", Some(json!({})))),
        ("a contextId", ("/message/contextId", Some(json!(ULID)))),
        ("no extensions", ("/message/extensions", Some(json!([])))),
        ("a later member of the message", ("/message/later", Some(json!(1)))),
        ("a later member of the payload", ("/later", Some(json!(1)))),
        ("a later member of the conv", ("/conv/later", Some(json!(1)))),
        ("wake", ("/wake", Some(json!(true)))),
    ];
    for (name, edit) in rows {
        let payload = edited(&good, &[edit])?;
        refuse(
            book,
            cast,
            &format!("a request with {name}"),
            EnvelopeEndpointKinds::Persons("request"),
            &payload,
        )?;
    }
    Ok(())
}

pub(super) fn cards(
    book: &mut VectorFileBuilder,
    cast: &mut EnvelopeVectorFixture,
) -> VectorWriteResult {
    let shape = json!({
        "v": "messaging/1", "realm": cast.realm, "from": "ben", "to": "ada", "by": cast.ben.machine(), "seq": 1,
        "ts": 1, "can": {"chat": true, "agentMail": false, "ask": "no"}, "sig": "A".repeat(86)
    });
    let card = |what: &str, data: Value| {
        conv(json!([{"data": data}]), json!({"kind": "card", "what": what}))
    };
    let good = card("card", json!({"card": shape}));
    let get = card("get", json!({"get": true}));

    for (name, payload) in [("a card", &good), ("the wish for a card", &get)] {
        refuse(
            book,
            cast,
            &format!("{name} between own devices"),
            EnvelopeEndpointKinds::Persons("self"),
            payload,
        )?;
        refuse(
            book,
            cast,
            &format!("{name} from an agent"),
            EnvelopeEndpointKinds::FromAgent("contact"),
            payload,
        )?;
        let rows: Vec<(&str, JsonPointerEdit<'_>)> = vec![
            ("metadata", ("/message/metadata", Some(json!({})))),
            ("a later member of the payload", ("/later", Some(json!(1)))),
            ("a later member of the conv", ("/conv/later", Some(json!(1)))),
        ];
        for (with, edit) in rows {
            let payload = edited(payload, &[edit])?;
            refuse(
                book,
                cast,
                &format!("{name} with {with}"),
                EnvelopeEndpointKinds::Persons("contact"),
                &payload,
            )?;
        }
    }

    let later_can = edited(&shape, &[("/can/ask", Some(json!("maybe")))])?;
    let to_self = edited(&shape, &[("/to", Some(json!("ben")))])?;
    let trusted = edited(&shape, &[("/can/trustedUntil", Some(json!(5)))])?;
    for (name, payload) in [
        ("that is a wish", card("card", json!({"get": true}))),
        ("that is text", card("card", json!({"card": "ben"}))),
        ("that is empty", card("card", json!({"card": {}}))),
        ("of no data", card("card", json!({}))),
        ("with more data", card("card", json!({"card": shape, "more": 1}))),
        ("with a level of a later version", card("card", json!({"card": later_can}))),
        ("to oneself", card("card", json!({"card": to_self}))),
        ("of trust without asks", card("card", json!({"card": trusted}))),
        (
            "of two parts",
            conv(
                json!([{"data": {"card": shape}}, {"text": "x"}]),
                json!({"kind": "card", "what": "card"}),
            ),
        ),
    ] {
        refuse(
            book,
            cast,
            &format!("a card {name}"),
            EnvelopeEndpointKinds::Persons("contact"),
            &payload,
        )?;
    }

    for (name, data) in [
        ("that is a card", json!({"card": shape})),
        ("that is none", json!({"get": false})),
        ("with more data", json!({"get": true, "more": 1})),
    ] {
        refuse(
            book,
            cast,
            &format!("the wish for a card {name}"),
            EnvelopeEndpointKinds::Persons("contact"),
            &card("get", data),
        )?;
    }
    Ok(())
}
