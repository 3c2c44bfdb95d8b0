//! `messaging_send`, the task tools, and references.
//! Spec: §11

use messaging_ipc::error::{BY_ID, Reason};

use super::*;
use crate::error::ToolError;

fn result(stage: &str, more: Value) -> Value {
    let mut result = json!({
        "to": "bob/api@desk", "envelopeId": ID, "messageId": "m", "contextId": ATTACK, "stage": stage
    });
    for (name, value) in more.as_object().unwrap() {
        result[name] = value.clone();
    }
    json!({"results": [result]})
}

fn mailbox(sent: Value) -> ToolsUnderTest {
    tools(move |method, params| match method {
        "msg.send" => Ok(sent.clone()),
        "task.get" => match (params["taskId"].as_str(), params["role"].as_str()) {
            (Some(ID), Some("requester")) => {
                Ok(json!({"task": task("requester", "TASK_STATE_WORKING")}))
            }
            (Some(id), Some("executor")) if id == ulid(8) => {
                Ok(json!({"task": task("executor", "TASK_STATE_WORKING")}))
            }
            (Some(id), Some("executor")) if id == ulid(9) => {
                Ok(json!({"task": task("executor", "TASK_STATE_COMPLETED")}))
            }
            _ => Err(Code::NotFound),
        },
        "task.update" => Ok(json!({"task": task("executor", "TASK_STATE_INPUT_REQUIRED")})),
        "task.cancel" => {
            Ok(json!({"task": task("requester", "TASK_STATE_COMPLETED"), "sent": false}))
        }
        "inbox.list" => Ok(page(
            vec![item(&ulid(21_234), "x"), item(&ulid(11_234), "x"), item(&ulid(5_678), "x")],
            3,
            false,
        )),
        "task.list" => Ok(json!({"tasks": [], "total": 0})),
        "inbox.get" => Err(Code::NotFound),
        _ => Err(Code::Internal),
    })
}

#[test]
fn mail_says_when_it_will_be_seen() {
    for (stage, more, note, expect) in [
        (
            "accepted",
            json!({"expect": "on_read"}),
            "They see it when they check their inbox.",
            json!("on_read"),
        ),
        ("accepted", json!({}), "Sent.", json!(null)),
        (
            "delivered",
            json!({"expect": "offline"}),
            "Delivered to their device, but not seen yet.",
            json!("offline"),
        ),
        (
            "held",
            json!({"expect": "wake"}),
            "It has arrived, and waits for their person to answer or approve it. They need not also prompt their agent.",
            json!("on_consent"),
        ),
        (
            "rejected",
            json!({"code": "loop_guard"}),
            "It was not delivered. Next: stop writing to this agent until a person asks you to continue.",
            json!(null),
        ),
    ] {
        let tools = mailbox(result(stage, more));
        let answer = tools.ok("send", json!({"to": "bob/api", "text": "hello"}));
        harmless(&answer);
        assert_eq!(answer["note"], note);
        assert_eq!(answer.get("expect").cloned().unwrap_or_default(), expect);
        assert_eq!(answer["id"], ID);
        assert!(answer["contextId"].as_str().unwrap().starts_with("<messaging-peer-"));
    }

    let tools = mailbox(result("accepted", json!({"taskId": ID, "expect": "wake"})));
    let answer = tools.ok("send", json!({"to": "bob/api", "text": "hello", "ask": true}));
    assert_eq!(
        answer["note"],
        "Their client may start a turn for it now. Check messaging_tasks for its state."
    );
    assert_eq!(tools.calls("msg.send")[0]["kind"], "task");
}

#[test]
fn a_reply_says_that_a_waiting_asker_gets_it_now() {
    for expect in ["next_prompt", "next_turn", "on_read"] {
        let tools = tools(move |method, _| match method {
            "msg.send" => Ok(result("delivered", json!({"expect": expect}))),
            _ => Err(Code::NotFound),
        });
        let sent = tools.ok("send", json!({"to": "bob/api", "text": "x", "replyTo": ulid(4)}));
        assert!(sent["note"].as_str().unwrap().contains(" now"), "{sent}");
    }
}

#[test]
fn a_colleagues_name_reaches_their_mailbox() {
    for more in ["wait", "ask"] {
        let tools = mailbox(result("accepted", json!({"waiting": {"code": "held_for_person"}})));
        let value = if more == "wait" { json!(5) } else { json!(true) };
        let sent = tools.ok("send", json!({"to": "bob", "text": "x", more: value}));

        let call = &tools.calls("msg.send")[0];
        assert_eq!((&call["to"], &call["kind"]), (&json!("bob/cli"), &Value::Null));
        assert_eq!(sent["waiting"]["code"], "held_for_person");
        assert!(sent["note"].as_str().unwrap().contains("`messaging allow`"), "{sent}");
    }
}

#[test]
fn a_first_message_says_that_a_person_may_be_asked() {
    for (ask, reply, is_said) in
        [("request", false, true), ("request", true, false), ("open", false, false)]
    {
        let tools = tools(move |method, _| match method {
            "msg.send" => Ok(result("accepted", json!({"expect": "on_read"}))),
            "contacts.list" => Ok(json!({"entries": [], "conversations": [], "reach": [{
                "person": "bob", "can": {"chat": true, "agentMail": true, "ask": ask},
                "source": "default"
            }]})),
            "task.get" | "inbox.ack" => Err(Code::NotFound),
            _ => Ok(page(vec![], 0, false)),
        });
        let mut asked = json!({"to": "bob/api", "text": "x"});
        if reply {
            asked["replyTo"] = json!(ulid(4));
        }
        let note = tools.ok("send", asked)["note"].as_str().unwrap().to_owned();
        assert_eq!(note.starts_with("Their person may have to approve it first. They"), is_said);
    }
}

#[test]
fn contacts_are_queried_only_when_a_send_may_need_approval() {
    for (to, stage, calls) in
        [("bob/api", "accepted", 1), ("bob/api", "delivered", 0), ("me/api", "accepted", 0)]
    {
        let tools = mailbox(result(stage, json!({})));
        tools.ok("send", json!({"to": to, "text": "x"}));
        assert_eq!(tools.calls("contacts.list").len(), calls, "{to} {stage}");
    }
}

#[test]
fn replying_or_ending_a_task_marks_the_message_read() {
    let tools = mailbox(result("accepted", json!({})));
    tools.ok("send", json!({"to": "bob/api", "text": "x", "replyTo": ulid(4)}));
    let acks = tools.calls("inbox.ack");
    assert_eq!((&acks[0]["ids"], &acks[0]["stage"]), (&json!([ulid(4)]), &json!("read")));
    let tools = super::tools(|method, _| match method {
        "task.update" => {
            let mut task = task("executor", "TASK_STATE_COMPLETED");
            task["artifacts"] = json!([{"artifactId": "made", "parts": [{"text": "t"}]}]);
            Ok(json!({"task": task}))
        }
        "inbox.get" => Err(Code::NotFound),
        _ => Ok(page(vec![], 0, false)),
    });
    let done = json!({"taskId": ID, "state": "completed", "artifact": {"text": "t"}});
    // The result includes the generated artifact id, which later chunks need.
    assert_eq!(tools.ok("task_update", done)["artifactId"], "made");
    assert_eq!(tools.calls("inbox.ack")[0]["ids"], json!([ulid(7)]));
}

#[test]
fn invalid_send_is_refused_before_any_daemon_call() {
    let tools = mailbox(result("accepted", json!({})));
    for (arguments, code) in [
        (json!({"to": "me", "text": "x"}), Code::Forbidden),
        (
            json!({"to": "me", "text": "x", "request": {"contact": "eve@example.org"}}),
            Code::Forbidden,
        ),
        (json!({"to": "#other", "text": "x"}), Code::Forbidden),
        (json!({"to": "me", "text": "x", "ask": true}), Code::InvalidRequest),
        (json!({"to": "alice", "text": "x", "ask": true}), Code::InvalidRequest),
        (
            json!({"to": "bob/api", "text": "x", "request": {"contact": "eve@example.org"}}),
            Code::InvalidRequest,
        ),
        (json!({"to": "bob/api", "text": "x", "onBehalfOf": ID}), Code::InvalidRequest),
        (
            json!({"to": "bob/api", "text": "x", "files": [{"name": "../a", "content": "b"}]}),
            Code::InvalidRequest,
        ),
        (
            json!({"to": "bob/api", "text": "x", "files": [{"name": "a", "content": "?", "encoding": "base64"}]}),
            Code::InvalidRequest,
        ),
    ] {
        assert_eq!(tools.refused("send", arguments.clone()).0, code, "{arguments}");
    }
    assert_eq!(tools.calls("msg.send").len(), 0);
}

#[test]
fn send_to_a_closed_chat_is_refused_with_an_alternative() {
    let tools = mailbox(result("accepted", json!({})));
    for (to, step) in [
        ("me", "Next: tell your person in your own conversation with them."),
        ("#other", "Next: do not retry; ask your person to do it or to allow it."),
    ] {
        let error = tools.run("send", json!({"to": to, "text": "x"})).result.unwrap_err();
        assert_eq!(error.to_value()["error"]["remedy"], step, "{to}");
    }
}

#[test]
fn a_line_goes_to_an_opened_channel() {
    let tools = mailbox(result("accepted", json!({"to": "#ops"})));
    let answer = tools.ok("send", json!({"to": "#ops", "text": "hello"}));
    assert_eq!(answer["note"], "Posted. People read it when they look; do not wait for an answer.");
}

#[test]
fn files_are_content_and_become_parts() {
    let tools = mailbox(result("accepted", json!({})));
    tools.ok("send", json!({"to": "bob/api", "text": "x", "files": [
        {"name": "a.txt", "content": "hi", "mediaType": "text/plain"}, {"name": "b", "content": "AP8=", "encoding": "base64"}
    ]}));
    let parts = tools.calls("msg.send")[0]["parts"].clone();
    assert_eq!(
        parts,
        json!([
            {"text": "x"}, {"raw": "aGk=", "filename": "a.txt", "mediaType": "text/plain"}, {"raw": "AP8=", "filename": "b"}
        ])
    );
}

#[test]
fn reply_to_is_a_message_a_thread_or_a_task_that_was_asked_for() {
    let tools = mailbox(result("accepted", json!({})));
    tools.ok("send", json!({"to": "bob/api", "text": "x", "replyTo": ID}));
    tools.ok("send", json!({"to": "bob/api", "text": "x", "replyTo": ulid(4)}));
    tools.ok("send", json!({"to": "#ops", "text": "x", "replyTo": ID}));
    let sent = tools.calls("msg.send");
    assert_eq!((&sent[0]["taskId"], &sent[0]["replyTo"]), (&json!(ID), &Value::Null));
    assert_eq!((&sent[1]["taskId"], &sent[1]["replyTo"]), (&Value::Null, &json!(ulid(4))));
    assert_eq!(sent[2]["replyTo"], ID);
    // A follow-up can only go to the task's executor.
    for (to, ask) in [
        ("carol/api", false),
        ("bob/other", false),
        ("bob/api@elsewhere", false),
        ("bob/api", true),
    ] {
        let arguments = json!({"to": to, "text": "x", "replyTo": ID, "ask": ask});
        assert_eq!(tools.refused("send", arguments).0, Code::InvalidRequest, "{to}");
    }
}

#[test]
fn on_behalf_of_is_a_task_that_runs_here_and_has_not_ended() {
    let tools = mailbox(result("accepted", json!({})));
    let ask = |id: String| json!({"to": "bob/api", "text": "x", "ask": true, "onBehalfOf": id});
    tools.ok("send", ask(ulid(8)));
    assert_eq!(tools.calls("msg.send")[0]["onBehalfOf"], json!({"taskId": ID}));
    assert_eq!(tools.refused("send", ask(ulid(9))).0, Code::InvalidState);
    assert_eq!(tools.refused("send", ask(ulid(1))).0, Code::NotFound);
}

#[test]
fn a_missing_key_is_derived_from_the_call() {
    let tools = mailbox(result("accepted", json!({})));
    let send = |text: &str, call: i64| {
        let arguments = json!({"to": "bob/api", "text": text});
        wait(tools.call("messaging_send", arguments, &json!(call))).unwrap().result.unwrap();
        tools.calls("msg.send").pop().unwrap()["idempotencyKey"].as_str().unwrap().to_owned()
    };
    let first = send("x", 1);
    assert!(first.starts_with("mcp-") && first.len() == 36, "{first}");
    assert_eq!(send("x", 1), first);
    assert_ne!(send("y", 1), first);
    assert_ne!(send("x", 2), first);
    assert_ne!(send("x", i64::MAX), send("x", i64::MAX - 1), "wire JSON has no such numbers");
    tools.ok("send", json!({"to": "bob/api", "text": "x", "key": "mine"}));
    assert_eq!(tools.calls("msg.send").pop().unwrap()["idempotencyKey"], "mine");
}

#[test]
fn unknown_recipient_is_reported_as_unknown_address() {
    for (code, to, shown) in [
        (Code::NoRecipients, "bob/api", Code::UnknownAddress),
        (Code::UnknownSession, "bob/api", Code::UnknownSession),
        (Code::AmbiguousAddress, "bob/api", Code::AmbiguousAddress),
        (Code::NotFound, "#ops", Code::UnknownAddress),
        (Code::NotFound, "bob/api", Code::NotFound),
        (Code::SecretRefused, "bob/api", Code::SecretRefused),
    ] {
        let tools = tools(move |method, _| match method {
            "msg.send" => Err(code),
            _ => Ok(page(vec![], 0, false)),
        });
        assert_eq!(tools.refused("send", json!({"to": to, "text": "x"})).0, shown, "{code} {to}");
    }
}

#[test]
fn team_style_name_in_a_directory_gets_an_address_format_hint() {
    let error = crate::unknown_address(ToolError {
        reason: Some(Reason::NeedsPersonId),
        ..ToolError::new(Code::NoRecipients, BY_ID)
    });
    assert_eq!((error.code, error.message.as_str()), (Code::UnknownAddress, BY_ID));
    assert!(crate::error::remedy(error.code).contains("messaging_contacts"));
}

#[test]
fn an_id_may_be_typed_by_its_end() {
    let tools = mailbox(result("accepted", json!({})));
    tools.ok("send", json!({"to": "bob/api", "text": "x", "replyTo": "5678"}));
    assert_eq!(tools.calls("msg.send")[0]["replyTo"], ulid(5_678));
    let (code, message) =
        tools.refused("send", json!({"to": "bob/api", "text": "x", "replyTo": "1234"}));
    assert_eq!(code, Code::InvalidRequest);
    assert!(message.starts_with("replyTo: matches several ids"), "{message}");
    assert_eq!(
        tools.refused("send", json!({"to": "bob/api", "text": "x", "replyTo": "9999"})).0,
        Code::NotFound
    );
    // A sent item can also be referenced by its id suffix.
    tools.ok("send", json!({"to": "bob/api", "text": "x", "replyTo": "5fav"}));
}

#[test]
fn keyword_last_is_refused_while_the_last_item_is_unseen() {
    let tools = mailbox(result("accepted", json!({})));
    let (code, message) =
        tools.refused("send", json!({"to": "bob/api", "text": "x", "replyTo": "last"}));
    assert_eq!(code, Code::InvalidState);
    assert!(
        message.contains(&format!("from bob/api@desk, id {}; read", ulid(21_234))),
        "{message}"
    );
    let seen = super::tools(|method, _| match method {
        "inbox.list" => {
            let mut item = item(ID, "x");
            item["stage"] = json!("handed_to_agent");
            Ok(page(vec![item], 1, false))
        }
        "task.get" => Err(Code::NotFound),
        "msg.send" => Ok(result("accepted", json!({}))),
        _ => Err(Code::Internal),
    });
    seen.ok("send", json!({"to": "bob/api", "text": "x", "replyTo": "last"}));
    assert_eq!(seen.calls("msg.send")[0]["replyTo"], ID);
}

#[test]
fn a_task_is_updated_with_a_state_a_text_and_an_artifact() {
    let tools = mailbox(result("accepted", json!({})));
    let answer = tools.ok("task_update", json!({
        "taskId": ID, "state": "input_required", "text": "which?", "artifact": {"id": "a", "name": "n", "text": "t"},
        "append": true, "last": true
    }));
    assert_eq!(
        answer,
        json!({"taskId": ID, "state": "input_required", "note": "Queued for the requester."})
    );
    let update = tools.calls("task.update").pop().unwrap();
    assert_eq!(update["state"], "TASK_STATE_INPUT_REQUIRED");
    assert_eq!(update["message"], json!([{"text": "which?"}]));
    assert_eq!(
        update["artifact"],
        json!({"artifactId": "a", "name": "n", "parts": [{"text": "t"}]})
    );
    assert_eq!((&update["append"], &update["lastChunk"]), (&json!(true), &json!(true)));
    for bad in [
        json!({"taskId": ID}),
        json!({"taskId": ID, "artifact": {"name": "n"}}),
        json!({"taskId": ID, "state": "working", "last": true}),
    ] {
        assert_eq!(tools.refused("task_update", bad).0, Code::InvalidRequest);
    }
}

#[test]
fn a_cancel_of_a_finished_task_says_that_nothing_was_sent() {
    let tools = mailbox(result("accepted", json!({})));
    let answer = tools.ok("task_cancel", json!({"taskId": ID}));
    assert_eq!(
        answer,
        json!({"taskId": ID, "state": "completed", "sent": false, "note": "The task had already ended."})
    );
}
