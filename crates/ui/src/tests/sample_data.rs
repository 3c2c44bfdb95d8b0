//! The data that the tests and the screenshot show.

use messaging_actions::content::{
    ContentRequest, ConversationEntry, ConversationRef, DiffRequest, DisplayedBody, LoadedContent,
};
use messaging_actions::exchange::ExchangeMessage;
use messaging_actions::names::DisplayNames;
use messaging_actions::overview::{ConversationListEntry, DeviceOverview};
use messaging_core::ids::Ulid;
use messaging_core::time::Ms;
use messaging_ipc::methods::notice::Counts;
use messaging_ipc::shapes::Worker;
use messaging_worker::{
    ChangedFile, ChangesByFile, CheckState, WorkReviewFacts, WorkerAwaitingReview, WorkerRunRecord,
    WorkerStage,
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// 14:30 on 1 January 2026.
pub(super) const NOW: Ms = Ms(1_767_225_600_000 + 870 * 60_000);
pub(super) const KEY: &str = "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo";

pub(super) fn of<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).unwrap()
}

pub(super) fn id(number: u64) -> Ulid {
    Ulid::parse(&format!("01JZ3V7H2Q4W8X9Y0Z1A{number:06}")).unwrap()
}

fn ago(minutes: u64) -> Ms {
    NOW.minus(minutes * 60_000)
}

pub(super) fn with(mut base: Value, more: Value) -> Value {
    base.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    base
}

pub(super) fn peer(person: &str, agent: &str) -> Value {
    let label = if person == "alice" { "desk" } else { "laptop" };
    json!({"person": person, "device": KEY, "label": label, "agent": agent, "address": format!("{person}/{agent}@{label}")})
}

fn text(text: &str) -> Value {
    json!({"parts": [{"text": text}]})
}

pub(super) fn request(number: u64, preview: &str) -> Value {
    let chain = json!({"addresses": ["carol/lead@mac", "bob/review@laptop"], "depth": 2, "maxDepth": 4, "exp": NOW});
    let more = json!({
        "kind": "task", "id": id(number), "to": "api", "preview": preview, "heldAt": ago(2), "exp": NOW.plus(86_400_000),
        "chain": chain, "hold": {},
    });
    with(peer("bob", "review"), more)
}

fn task(number: u64, session: &str, peer: Value, state: &str, title: &str) -> Value {
    json!({
        "id": id(number), "contextId": "c", "role": "requester", "session": session, "peer": peer, "title": title,
        "status": {"state": format!("TASK_STATE_{state}")}, "requestId": id(number), "createdAt": ago(40), "updatedAt": ago(number),
    })
}

fn tasks() -> [Value; 3] {
    [
        task(11, "web", peer("bob", "review"), "COMPLETED", "Review the new checkout form"),
        task(12, "cli", peer("alice", "docs"), "INPUT_REQUIRED", "Write the release notes"),
        task(13, "web", peer("alice", "tests"), "WORKING", "Run the checkout tests"),
    ]
}

fn activity(state: &str, minutes: u64, call: Option<(&str, &str)>) -> Value {
    json!({"state": state, "since": ago(minutes), "tool": call.map(|call| call.0), "detail": call.map(|call| call.1)})
}

/// The scene with a permission prompt for `command`, a question, and a worker's unmerged work.
pub(super) fn busy(command: &str) -> DeviceOverview {
    let mut overview = overview();
    overview.approvals.approvals = vec![of(json!({
        "id": id(41), "agent": "web", "device": KEY, "tool": "Bash", "detail": command.lines().next(), "folder": "/home/alice/shop/web",
        "input": {"command": command, "description": "Apply the new migration"}, "since": NOW.minus(20_000), "exp": NOW.plus(300_000),
        "canAllow": true, "canDeny": true, "inTerminal": true, "unsandboxed": false,
    }))];
    let waits = json!({"state": "approval", "since": NOW.minus(20_000), "tool": "Bash", "detail": command.lines().next()});
    overview.attention.activities.insert(of(json!("web")), of(waits));
    overview.attention.activities.insert(of(json!("docs")), of(activity("idle", 4, None)));
    overview
        .attention
        .panes
        .insert(of(json!("web")), of(json!({"socket": "/tmp/tmux", "id": "%3"})));
    overview.attention.questions = vec![of(json!({
        "id": id(32), "from": peer("alice", "docs"), "to": "cli", "kind": "message", "messageId": "m", "contextId": "c", "attachments": 0,
        "preview": "Should the notes mention refunds?", "stage": "delivered", "wake": false, "requireReply": false, "sentAt": 1, "at": 1, "exp": NOW,
    }))];
    let question = json!({
        "id": id(32), "direction": "in", "peer": peer("alice", "docs"), "session": "cli", "state": "with_person",
        "preview": "Should the notes mention refunds?",
    });
    overview.attention.exchanges.insert(0, of(question));
    overview.attention.workers = vec![of(json!({
        "name": "labels", "parent": "cli", "depth": 1, "task": id(42), "scope": "tree", "title": "Label the address fields", "steerKey": "k",
        "state": "ended", "startedAt": 1, "cwd": "/home/alice/shop.messaging-worktrees/labels-4k2pd", "branch": "worker-labels-4k2pd",
        "result": {"reason": "exited", "exit": 0, "output": "I could not run the tests.", "stderr": "", "cut": false, "unread": [], "endedAt": 2},
    }))];
    let mut record = WorkerRunRecord::from(overview.attention.workers[0].clone());
    record.observed.refused.push("Bash npm test");
    record.observed.files.push("M form.html");
    overview.waiting = vec![WorkerAwaitingReview {
        record,
        stage: WorkerStage::ToReview,
        is_half_merged: false,
        facts: Default::default(),
    }];
    overview
}

/// The scene with ten workers in two repositories.
pub(super) fn ten_workers() -> DeviceOverview {
    use CheckState::{Failed, OutOfDate, Passed};
    use WorkerStage::{Conflict, ToReview, Working};

    let mut overview = busy("npm run migrate -- --env staging");
    overview.waiting.clear();
    let workers = [
        ("tax", "shop", ToReview, 40, Some(Passed), "Added the tax rates of 40 regions."),
        ("labels", "shop", ToReview, 1, Some(OutOfDate), "Every address field has a label."),
        ("coupons", "shop", ToReview, 6, Some(Failed), "Coupons now stack, up to three."),
        ("search", "shop", Conflict, 9, None, "Search ignores accents."),
        ("tests", "shop", Working, 0, None, "Run the checkout tests"),
        ("claude-r74oe", "shop", Working, 0, None, "Find the slow query"),
        ("refunds", "billing", ToReview, 12, Some(Passed), "Partial refunds keep their fees."),
        ("invoices", "billing", ToReview, 3, None, "Invoices show the buyer's tax id."),
        ("retries", "billing", Working, 0, None, "Retry failed charges"),
        ("codex-2k9fa", "billing", Working, 0, None, "Upgrade the payment library"),
    ];

    for ((name, repository, stage, files, check, text), number) in workers.into_iter().zip(50..) {
        let minutes = (60 - number) * 4;
        let result = json!({"reason": "exited", "exit": 0, "output": text, "stderr": "", "cut": false, "unread": [], "endedAt": ago(minutes)});
        let mut record = WorkerRunRecord::from(of::<Worker>(json!({
            "name": name, "parent": "cli", "depth": 1, "task": id(number), "scope": "tree", "title": text, "steerKey": "k",
            "state": if stage == Working { "running" } else { "ended" }, "startedAt": ago(minutes), "harness": "codex",
            "cwd": format!("/home/alice/{repository}.messaging-worktrees/{name}-4k2pd"), "branch": format!("worker-{name}-4k2pd"),
            "result": (stage != Working).then_some(result),
        })));
        record.checkout = Some(format!("/home/alice/{repository}").into());
        record.observed.files.total = files;

        if stage == Working {
            overview.running.push(record);
        } else {
            let facts = WorkReviewFacts { check, ..WorkReviewFacts::default() };
            overview.waiting.push(WorkerAwaitingReview {
                record,
                stage,
                is_half_merged: false,
                facts,
            });
        }
    }
    overview
}

pub(super) fn overview() -> DeviceOverview {
    let agent = |name: &str, client: &str, state: &str, more: Value| {
        let folder = format!("/home/alice/shop/{name}");
        with(
            json!({"agent": name, "client": client, "state": state, "conversations": 1, "unread": 0, "folder": folder}),
            more,
        )
    };
    let entry = |person: &str, name: &str, expect: &str, more: Value| {
        let own = json!({"client": "codex", "state": "busy", "tier": "push", "since": 0, "online": true, "features": [], "expect": expect});
        with(with(peer(person, name), own), more)
    };
    let own = |name, expect| entry("alice", name, expect, json!({"self": true}));
    let room = |name: &str, unread, minutes| ConversationListEntry {
        thread: ConversationRef::Room(of(json!(name))),
        unread,
        last: (unread > 0).then(|| of(line(23, "It has a task for your api agent, too.", None))),
        last_at: Some(ago(minutes)),
    };
    let mail = |session: &str, person: &str, agent: &str, minutes| ConversationListEntry {
        thread: ConversationRef::Mail {
            session: of(json!(session)),
            person: of(json!(person)),
            agent: of(json!(agent)),
        },
        unread: 0,
        last: None,
        last_at: Some(ago(minutes)),
    };
    let blocked = json!({"state": "blocked", "note": "The staging database refuses my password"});
    let text = "Find out why the nightly build took 20 minutes, and propose a fix.";
    let held: messaging_ipc::shapes::RequestView = of(request(1, text));
    DeviceOverview {
        status: of(json!({
            "version": "0.1.0", "protocol": 1, "storeSchema": 7, "pid": 1, "startedAt": 0, "state": "running", "realm": {"kind": "roster"},
            "identity": {"device": KEY, "person": "alice", "label": "desk", "enc": KEY},
            "relay": {"url": "wss://relay.example/v1/connect", "state": "connected"},
        })),
        counts: Counts { unread: 2, ..Counts::default() },
        alarms: Vec::new(),
        alerts: Vec::new(),
        approvals: Default::default(),
        attention: of(json!({"exchanges": [{
            "id": id(12), "taskId": id(12), "direction": "out", "peer": peer("alice", "docs"), "session": "cli", "state": "needs_input", "preview": "",
        }], "activities": {
            "web": activity("working", 3, Some(("Bash", "npm test -- checkout"))),
            "tests": activity("working", 1, Some(("replace", "tests/checkout.spec.ts"))),
            "api": activity("idle", 12, None),
        }, "panes": {}, "turns": {}, "questions": [], "workers": []})),
        running: Vec::new(),
        waiting: Vec::new(),
        tau_requests: Vec::new(),
        offers: [].into(),
        request_texts: [(held.id(), of(json!({"text": text})))].into(),
        requests: vec![held],
        sessions: of(json!([
            agent("web", "claude-code", "busy", json!({"branch": "checkout"})),
            agent(
                "tests",
                "gemini-cli",
                "busy",
                json!({"branch": "checkout", "parent": "web", "worker": true})
            ),
            agent(
                "api",
                "codex",
                "idle",
                json!({"branch": "refunds", "unread": 1, "status": blocked})
            ),
            agent("docs", "opencode", "idle", json!({"branch": "翻訳-🚀"})),
            agent("cli", "cli", "kept", json!({})),
        ])),
        directory: of(json!([
            own("web", "next_turn"),
            own("tests", "next_turn"),
            own("api", "wake"),
            own("docs", "next_prompt"),
            own("cli", "kept"),
            entry(
                "bob",
                "review",
                "next_turn",
                json!({"branch": "main", "doing": "Reviewing the checkout form"})
            ),
            entry("carol", "lead", "offline", json!({"online": false})),
        ])),
        threads: vec![
            room("dm:bob", 2, 1),
            mail("web", "bob", "review", 11),
            mail("cli", "alice", "docs", 12),
            room("channel:release", 0, 2_000),
        ],
        tasks: of(json!(tasks())),
        names: DisplayNames::default(),
    }
}

/// A chat message of Bob's, or of Alice's if it has a delivery state.
pub(super) fn line(seq: u64, text: &str, state: Option<&str>) -> Value {
    let (person, direction) = if state.is_some() { ("alice", "out") } else { ("bob", "in") };
    json!({
        "id": id(seq), "conversation": "dm:bob", "seq": seq, "at": ago(5), "person": person, "device": KEY, "direction": direction,
        "text": text, "state": state,
    })
}

/// Returns 40 files for the worker `tax`, and one for any other.
fn changes(request: &DiffRequest) -> ChangesByFile {
    let mut patches =
        vec![("form.html".to_owned(), "-<input>\n+<label><input></label>\n".to_owned())];
    if request.cwd.contains("/tax-") {
        let file = |number| {
            let added = (1..=number * 3)
                .map(|line| format!("+\tconst rate{line} = rateOf({number}, {line})\n"));
            (
                format!("src/tax/region{number:02}.ts"),
                " export function rates() {\n-\treturn FLAT\n".to_owned()
                    + &added.into_iter().collect::<String>(),
            )
        };
        patches = (1..=40).map(file).collect();
    }

    let file = |(name, patch): &(String, String)| ChangedFile {
        path: name.into(),
        old_path: None,
        lines: Some(
            ['+', '-']
                .map(|sign| patch.lines().filter(|line| line.starts_with(sign)).count() as u64),
        ),
        has_match: !request.search.is_empty()
            && patch.to_lowercase().contains(&request.search.to_lowercase()),
    };
    let files: Vec<_> = patches.iter().map(file).collect();
    let current =
        files.iter().position(|file| Some(&file.path) == request.file.as_ref()).unwrap_or(0);
    let (name, lines) = &patches[current];
    let patch =
        format!("diff --git a/{name} b/{name}\n--- a/{name}\n+++ b/{name}\n@@ -1 +1 @@\n{lines}");
    ChangesByFile { files, current, patch, unshown: Vec::new() }
}

pub(super) fn content(wanted: &ContentRequest) -> LoadedContent {
    match wanted {
        ContentRequest::Output(task) => {
            LoadedContent::Output(*task, (1..=99).map(|n| format!("line {n}\n")).collect())
        }
        ContentRequest::Diff(request) => LoadedContent::Diff(changes(request)),
        ContentRequest::Task(id) => {
            let listed = tasks().into_iter().find(|task| task["id"] == json!(id)).unwrap();
            let request = text(listed["title"].as_str().unwrap());
            let artifact = json!({"name": "review", "parts": [{"text": "Two fields lack labels."}, {"raw": "YWJj", "filename": "fix.patch"}]});
            let steps =
                json!([{"stage": "accepted", "at": ago(40)}, {"stage": "read", "at": ago(39)}]);
            let more = json!({"request": request, "history": [request], "artifacts": [artifact], "deliveryHistory": steps});
            LoadedContent::Task(of(with(listed, more)))
        }
        ContentRequest::Thread { thread: ConversationRef::Room(_), .. }
        | ContentRequest::Answer(ConversationRef::Room(_), _) => {
            let lines = json!([
                line(21, "Is the checkout ready for review?", Some("delivered")),
                line(
                    22,
                    "Almost. My agent found two things:\n1. labels\n2. the 住所 field 👍",
                    None
                ),
                line(23, "It has a task for your api agent, too. Can you allow it?", None),
            ]);
            LoadedContent::Lines { lines: of(lines), more: false, notes: Vec::new() }
        }
        ContentRequest::Answer(ConversationRef::Mail { person, agent, .. }, answer) => {
            let entry = json!({
                "type": "mail", "id": answer, "at": ago(11), "direction": "in", "stage": "delivered",
                "peer": peer(person.as_str(), agent.as_str()), "messageId": "m", "contextId": "c",
            });
            let body = text(&format!("Start of {answer}\n{}", "More.\n".repeat(40)));
            let entries = vec![conversation_entry(entry, body)];
            LoadedContent::Mail { entries, more: false }
        }
        ContentRequest::Thread { thread: ConversationRef::Mail { person, agent, .. }, .. } => {
            let entry = |number, direction: &str, stage: &str, body: Value| {
                let entry = json!({
                    "type": "mail", "id": id(number), "at": ago(11), "direction": direction, "stage": stage,
                    "peer": peer(person.as_str(), agent.as_str()), "messageId": "m", "contextId": "c",
                });
                conversation_entry(entry, body)
            };
            let patch = json!({"parts": [{"text": "Yes. Here is a patch."}, {"raw": "YWJj", "filename": "fix.patch"}]});
            let entries = vec![
                entry(31, "out", "replied", text("Do the labels matter?")),
                entry(32, "in", "delivered", patch),
            ];
            LoadedContent::Mail { entries, more: false }
        }
    }
}

pub(super) fn conversation_entry(entry: Value, body: Value) -> ConversationEntry {
    let bodies = vec![DisplayedBody::of(&of(body))];
    ConversationEntry { entry: of(entry), bodies, message: ExchangeMessage::default() }
}
