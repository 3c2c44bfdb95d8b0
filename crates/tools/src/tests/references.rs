//! Tests the forms of reference that can replace an id.
//! Spec: §11

use super::*;

const ONE: &str = "01ARZ3NDEKTSV4RRFFQ69G5FAV";
const TWO: &str = "01ARZ3NDEKTSV4RRFFQ69H5FAV";

/// Scripts an inbox with two items and one task. The newest item is at `stage`.
fn inbox(stage: &'static str) -> ToolsUnderTest {
    tools(move |method, params| match method {
        "inbox.list" => {
            let mut newest = item(ONE, "new");
            newest["stage"] = json!(stage);
            newest["from"]["address"] = json!("bob/api@desk");
            Ok(page(vec![newest, item(TWO, "old")], 1, false))
        }
        "inbox.get" => Ok(
            json!({"item": item(params["id"].as_str().unwrap(), "p"), "message": {"parts": [{"text": "x"}]}}),
        ),
        "item.read" => Ok(
            json!({"kind": "received", "item": item(params["id"].as_str().unwrap(), "p"), "message": {}}),
        ),
        "task.list" => {
            let mut one = task("requester", "TASK_STATE_WORKING");
            one["id"] = json!(ulid(55_501));
            one["delivery"] = json!({"stage": "read", "at": 1});
            Ok(json!({"tasks": [one], "total": 1}))
        }
        "msg.send" => Ok(json!({"results": [{
            "to": "bob/api@desk", "envelopeId": ulid(9), "messageId": "m", "contextId": "c", "stage": "accepted"
        }]})),
        "task.get" => Err(Code::NotFound),
        _ => Ok(json!({"acked": []})),
    })
}

#[test]
fn the_end_of_an_id_names_it_when_it_is_long_enough_and_the_only_one() {
    let tools = inbox("delivered");
    assert_eq!(tools.ok("read", json!({"id": "69g5fav"}))["id"], ONE);
    let (code, message) = tools.refused("read", json!({"id": "5fav"}));
    assert_eq!(code, Code::InvalidRequest);
    assert!(message.contains("several"), "{message}");
    for short in ["FAV", "V", ""] {
        assert_eq!(tools.refused("read", json!({"id": short})).0, Code::InvalidRequest);
    }
}

#[test]
fn an_id_of_another_session_is_not_found_by_its_end() {
    let tools = inbox("delivered");
    let (code, message) = tools.refused("read", json!({"id": "ZZZZ"}));
    assert_eq!(code, Code::NotFound);
    assert!(message.contains("in this session"), "{message}");
    // Only this session's own lists were requested from the daemon.
    let own_lists = ["inbox.list", "task.list", "news.list"];
    assert!(
        tools.names().iter().all(|name| own_lists.contains(&name.as_str())),
        "{:?}",
        tools.names()
    );
}

#[test]
fn keyword_last_can_be_read_but_not_answered_while_unseen() {
    let tools = inbox("delivered");
    assert_eq!(tools.ok("read", json!({"id": "last"}))["id"], ONE);
    let reply = json!({"to": "bob/api", "text": "yes", "replyTo": "last"});
    let (code, message) = tools.refused("send", reply.clone());
    assert_eq!(code, Code::InvalidState);
    let expected = format!("a newer message arrived from bob/api@desk, id {ONE}; read it first");
    assert_eq!(message, expected);
    assert_eq!(tools.calls("msg.send").len(), 0);
    let seen = inbox("handed_to_agent");
    seen.ok("send", reply);
    assert_eq!(seen.calls("msg.send")[0]["replyTo"], ONE);
    for (tool, arguments) in [
        ("task_update", json!({"taskId": "last", "state": "working"})),
        ("task_cancel", json!({"taskId": "last"})),
    ] {
        assert_eq!(tools.refused(tool, arguments).0, Code::InvalidState, "{tool}");
    }
}

#[test]
fn a_task_is_named_by_the_mail_that_asked_for_it_too() {
    fn request() -> Value {
        let mut request = item(ONE, "Count.");
        request["kind"] = json!("task");
        request["taskId"] = json!(ulid(5));
        request["stage"] = json!("handed_to_agent");
        request
    }

    let tools = tools(|method, params| match method {
        "inbox.list" => Ok(page(vec![request()], 0, false)),
        "inbox.get" if params["id"] == ONE => Ok(json!({"item": request()})),
        "inbox.get" => Err(Code::NotFound),
        "task.list" => Ok(json!({"tasks": [], "total": 0})),
        "task.get" | "task.update" => Ok(json!({"task": task("executor", "TASK_STATE_WORKING")})),
        "task.cancel" => Ok(json!({"task": task("requester", "TASK_STATE_WORKING"), "sent": true})),
        "msg.send" => Ok(json!({"results": [{
            "to": "bob/api@desk", "envelopeId": ulid(9), "messageId": "m", "contextId": "c",
            "stage": "accepted"
        }]})),
        _ => Err(Code::Internal),
    });

    let id = ulid(5);
    for named in ["last", ONE, "69g5fav", id.as_str()] {
        tools.ok("task_update", json!({"taskId": named, "state": "working"}));
        tools.ok("task_cancel", json!({"taskId": named}));
        let part = json!({"to": "bob/api", "text": "x", "ask": true, "onBehalfOf": named});
        tools.ok("send", part);

        for method in ["task.update", "task.cancel", "task.get"] {
            let call = tools.calls(method).pop().unwrap();
            assert_eq!(call["taskId"], json!(id), "{method} {named}");
        }
    }
}

#[test]
fn a_task_is_cancelled_by_the_id_that_its_request_was_sent_with() {
    let tools = tools(|method, params| match method {
        "inbox.get" => Err(Code::NotFound),
        // The task is on the second page.
        "task.list" if params.get("cursor").is_none() => {
            let mut other = listed("requester");
            other["requestId"] = json!(ulid(8));
            Ok(json!({"tasks": [other], "total": 2, "nextCursor": "c"}))
        }
        "task.list" => {
            let mut meant = listed("requester");
            meant["id"] = json!(ulid(5));
            Ok(json!({"tasks": [meant], "total": 2}))
        }
        "task.cancel" => Ok(json!({"task": task("requester", "TASK_STATE_WORKING"), "sent": true})),
        _ => Err(Code::Internal),
    });
    for (named, task) in [(ulid(7), ulid(5)), (ulid(5), ulid(5)), (ulid(9), ulid(9))] {
        tools.ok("task_cancel", json!({"taskId": named}));
        assert_eq!(tools.calls("task.cancel").pop().unwrap()["taskId"], json!(task), "{named}");
    }
    assert!(tools.calls("task.list").iter().all(|list| list["role"] == "requester"));
}
