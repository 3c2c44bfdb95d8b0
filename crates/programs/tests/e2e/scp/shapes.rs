//! The members and types that SCP gives each result. The test client checks every answer against them.
//!
//! A shape is an example value. `name?` may be absent, and `name~` may be null. `{}` is any object, and `{"or": [...]}` is a choice.

use serde_json::{Value, json};

/// Panics if `result` lacks a member of this method's result, has an unknown one, or has one of another type.
#[track_caller]
pub(super) fn check(method: &str, result: &Value) {
    if let Err(place) = fit(&shape(method), result) {
        panic!("{method}{place} does not have SCP's shape: {result}");
    }
}

/// Returns the path of the first difference.
fn fit(shape: &Value, value: &Value) -> Result<(), String> {
    match (shape, value) {
        _ if shape["or"].as_array().into_iter().flatten().any(|one| fit(one, value).is_ok()) => {
            Ok(())
        }
        (Value::Array(shape), Value::Array(items)) => {
            items.iter().try_for_each(|item| fit(&shape[0], item))
        }
        (Value::Object(shape), Value::Object(_)) if shape.is_empty() => Ok(()),
        (Value::Object(shape), Value::Object(members)) => {
            let mut members = members.clone();
            for (key, shape) in shape {
                let name = key.trim_end_matches(['?', '~']);
                match members.remove(name) {
                    None if key.contains('?') => {}
                    None => return Err(format!(".{name}")),
                    Some(Value::Null) if key.contains('~') => {}
                    Some(value) => fit(shape, &value).map_err(|place| format!(".{name}{place}"))?,
                }
            }
            members.keys().next().map_or(Ok(()), |unknown| Err(format!(".{unknown}")))
        }
        _ if std::mem::discriminant(shape) == std::mem::discriminant(value) => Ok(()),
        _ => Err(String::new()),
    }
}

fn both(mut shape: Value, more: Value) -> Value {
    shape.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    shape
}

/// The 59 limits that `hello` must have.
fn limits() -> Value {
    let names = "bodyBytes recipients attachments ttlDefaultS ttlMaxS purgeAfterS inboxMax inboxPage waitMaxS hopMax threadMax
        causalWindowS pairBurstWindowS pingPongAlternations pingPongWindowS pingPongBlockS onlineWithinS hookOnlineS hookIdleS
        hookEndedGraceS restartGraceS injectMessages injectBytes pushBytes pushes pushGapS pushQuietS pushGraceS stopBlocks
        directiveHolds injectHoldS deferredShowS deferredSettleMs listOfflineWithinS handleBoundS endpointRetireS~ endpointRetireMax~
        historicAfterS~ idempotencyS auditKeepS noteChars handbackBytes stderrBytes activityKeep activitySummaryChars textField
        lineageMax depthMax fanOutMax fanOutTotal treePauseS grantTtlS groupIdleS policyLoadsKept titleRefreshTurns wakeDebounceS
        wakeBackoffMaxS wakeRefChars wakeEtaMaxS";
    names.split_whitespace().map(|name| (name, 0)).collect()
}

fn envelope() -> Value {
    json!({
        "seq?": 0, "id": "", "thread": "", "reply_to~": "", "kind": "", "to": "", "body": {"text": "", "mime": ""}, "data_class": "",
        "from": {
            "address": "", "endpoint": "", "user": "", "auth": "", "machine?": "", "account?": "", "human?": true,
            "claims": {"harness~": "", "model~": "", "tty?": true},
        },
        "attachments": [{"kind": "", "path": ""}], "hop": 0, "created_at": "", "expires_at": "", "require_reply?": true, "shown_at?": "",
        "relation?": "", "parent_key?": "",
    })
}

fn shape(method: &str) -> Value {
    let envelope = envelope();
    let status = json!({"state": "", "note": ""});
    let known = json!({"address": "", "kind": "", "presence": "", "title~": "", "status~": status});
    let view = both(
        known.clone(),
        json!({"id": "", "harness~": "", "model~": "", "cwd~": "", "labels": {}, "last_seen~": "", "parent?~": "", "depth?": 0, "scope?": ""}),
    );
    let activity = json!({"id": 0, "at": "", "endpoint": "", "kind": "", "tool~": "", "summary~": "", "agent~": ""});
    let sent = json!({
        "id": "", "thread": "", "hop": 0, "duplicate?": true, "warnings?": [""], "held?": {"hold_id": "", "side": ""},
        "deliveries": [{"endpoint": "", "address": "", "seq": 0, "offline": true, "last_seen~": ""}],
    });
    let outcome = json!({
        "id": "", "reply?": envelope, "pending?": true, "expired?": true, "ended?": [{"address": "", "state~": ""}], "held?": {"hold_id": "", "side": ""},
    });
    let offer =
        json!({"messages": [envelope], "offered": [0], "hold~": "", "more": 0, "brief?": true});
    let hold = json!({
        "id": "", "from": "", "to": [""], "state": "", "created_at": "", "expires_at": "", "categories": [""], "reason": "", "boundary": "",
        "source": "", "bytes": 0, "by~": "", "resolved_at~": "",
    });
    match method {
        "hello" => {
            json!({"endpoint~": view, "capabilities": [""], "server_time": "", "limits": limits(), "preamble": "", "broker": {}, "token?": "", "subagent?": true})
        }
        "whoami" | "title" | "status" => view,
        "list" => {
            json!({"or": [{"endpoints": [view]}, {"contacts": [{"address": "", "harness~": "", "presence": ""}]}]})
        }
        "peers" => json!({"peers": [both(known, json!({"reason": ""}))]}),
        "snapshot" | "watch" => {
            json!({"endpoints": [view], "activity": [activity], "unread": {}, "broker": {}})
        }
        "why" => json!({"allowed": true, "reasons": [""], "pair?": {"paused_until": ""}}),
        "log" => {
            json!({"rows": [{"id": 0, "at": "", "event": "", "endpoint~": "", "ref~": "", "detail": {}}]})
        }
        "send" | "hold_release" => sent,
        "ask" => both(sent, outcome),
        "ask_wait" => outcome,
        "receipts" => {
            json!({"id": "", "thread": "", "recipients": [{"address": "", "read_at~": "", "shown_at~": ""}]})
        }
        "inbox" => json!({"messages": [envelope], "next": 0, "hold?~": ""}),
        "ack" => json!({"acked": 0}),
        "message" => {
            json!({"message~": {"or": [envelope, {"id": "", "thread": "", "kind": "", "created_at": "", "from": {"address": "", "endpoint": ""}}]}})
        }
        "inject" => both(
            offer,
            json!({
                "unread": 0, "block": true, "forced?": true, "awaiting?": 0, "nudge?": [{"seq": 0, "from": "", "id": "", "unread": true}], "nudge_more?": 0,
                "workers?": 0, "worker_unread?": 0, "pushes_left?": 0, "prompts?": 0, "intro?": "", "intro_key?": "", "directives?": [envelope],
                "directive_seqs?": [0],
            }),
        ),
        "injected" => json!({"injected": 0}),
        "prompted" => json!({"prompted": true}),
        "stop_wait" => both(
            offer,
            json!({"workers": [""], "starting": 0, "others": 0, "pushes_left": 0, "prompted?": true}),
        ),
        "event" => activity,
        "grant" => json!({"token": "", "env": {}, "steer?": {"key": "", "parent": ""}}),
        "spawn_exit" => json!({"joined": true, "name~": "", "endpoint~": view, "handback~": ""}),
        "spawn_steers" => {
            json!({"session~": "", "steers": [envelope], "transcript~": "", "joined": true})
        }
        "group" => json!({"or": [
            {"name": "", "owner": "", "tree~": "", "pinned": true, "policy": true, "rules": {}, "members": [""]},
            [{"name": "", "owner": "", "members": 0, "pinned": true, "policy": true}],
            {"name": "", "endpoint": "", "member": true},
            {"name": "", "dropped": true},
        ]}),
        "peek" => json!({
            "endpoint": "", "at": "", "level~": "", "source": "", "turns": [{"role": "", "at": "", "text": "", "tools": [""]}], "recent_tools": [""],
            "status~": status, "title~": "", "unread": 0, "truncated": true,
        }),
        "peek_set" => json!({"endpoint": "", "peek~": ""}),
        "peek_turn" => json!({"stored": true}),
        "peek_who" => json!({"peeked_by": [{"at": "", "by": "", "auth": "", "turns": 0}]}),
        "holds" => json!({"holds": [hold]}),
        "hold_show" => both(hold, json!({"body?": ""})),
        "hold_refuse" => hold,
        "rules" | "rules_set" | "rules_lift" => json!({
            "address": "", "tree~": "", "parent~": "", "depth": 0, "rules": {"in?": [""], "out?": [""]}, "groups": [""], "preset": "",
            "caps": [{"id": "", "dir": "", "by": "", "sels": [{"sel": "", "via?": "", "base?": true}]}],
        }),
        "rules_widen" => json!({
            "added": [""], "clipped": [""], "mirrored?": [{"endpoint": "", "dir": "", "added": [""]}],
            "refused?": [{"endpoint": "", "dir": "", "fix": ""}],
        }),
        "policy" => json!({"file?~": "", "state": "", "error?": "", "policy~": {}}),
        "policy_check" => json!({"allowed": true, "reason~": "", "file?~": ""}),
        "admin" => json!([{"subject": "", "tree?": "", "group?": "", "granted_at": ""}]),
        "title_infer" | "subagent_title" | "wake" => json!({"changed": true}),
        _ => panic!("{method} has no shape"),
    }
}
