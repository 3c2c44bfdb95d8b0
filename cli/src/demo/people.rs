//! The second half of `demo --protocol`: Bob's approval, a chat message between the people, and an approved
//! task.
//! Spec: §11

use messaging_client::Client;
use messaging_core::ids::Ulid;
use messaging_core::task::TaskState;
use messaging_ipc::call::{self, MsgSend};
use messaging_ipc::event::Event;
use messaging_ipc::methods::consent::{Answer, AnswerRequest, ListRequests};
use messaging_ipc::methods::conv::{ConvPage, PersonSend, Read};
use messaging_ipc::methods::msg;
use messaging_ipc::methods::task::Update;
use messaging_ipc::scalars::{Conversation, List, Room, Str, Target};
use messaging_ipc::shapes::{A2aObject, HeldAsk, Part, RequestView, TaskOrMessage};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::printer::DemoPrinter;
use super::protocol::{DemoParticipant, POLL, STEP_TIMEOUT, missing_result_error, timeout_error};
use crate::error::CliError;

/// Bob's chat message to Alice.
const LINE: &str = "Shipped. Your agent asks good questions.";
/// The task from Alice's agent, and the result from Bob's.
const TASK: &str = "Find out why the nightly build was slow.";
const RESULT: &str = "The cache was cold: 14 minutes of 20.";

/// Waits for a request to Bob, shows the preview of the answer, and sends the answer.
pub(super) async fn approve_next_request(
    bob: &DemoParticipant,
    printer: &mut DemoPrinter<'_>,
    answer: Answer,
) -> Result<String, CliError> {
    let held_request = wait_for_request(&bob.client).await?;
    printer.print_fact(
        "waits",
        format!("{} from {} for {}", held_request.id, held_request.address, held_request.to),
    );
    let params = AnswerRequest::new(held_request.id, answer);
    let preview = bob.call::<call::RequestAnswerPreview>(&params).await?;
    printer.print_fact("what it means", &preview.sentence);
    bob.call::<call::RequestAnswer>(&params).await?;
    let verb = if answer == Answer::Always { "always" } else { "once" };
    printer.print_fact("Bob", format!("messaging request {verb} {}", held_request.id));
    Ok(preview.sentence)
}

/// Waits for a message or task that needs approval.
pub(super) async fn wait_for_request(daemon: &Client) -> Result<HeldAsk, CliError> {
    let deadline = Instant::now() + STEP_TIMEOUT;
    while Instant::now() < deadline {
        let waiting_requests =
            daemon.call::<call::RequestList>(&ListRequests::WAITING).await?.requests;
        let held_requests = waiting_requests.into_iter().filter_map(|request| match request {
            RequestView::Message(held) | RequestView::Task(held) => Some(held),
            RequestView::Contact { .. } | RequestView::Suggestion { .. } => None,
        });
        if let Some(held) = held_requests.into_iter().next() {
            return Ok(held);
        }
        sleep(POLL).await;
    }
    Err(timeout_error("the request"))
}

/// Sends a chat message from Bob, and checks that Alice can read it.
pub(super) async fn run_chat_step(
    alice: &DemoParticipant,
    bob: &DemoParticipant,
    printer: &mut DemoPrinter<'_>,
) -> Result<String, CliError> {
    printer.begin_step("Bob sends Alice a direct message").await;
    let dm_room = |person: &str| {
        Room::parse(&format!("dm:{person}")).map_err(|_| missing_result_error("a room"))
    };
    let send = PersonSend {
        files: None,
        conversation: dm_room("alice")?,
        text: Str::new(LINE.to_owned())?,
        thread: None,
        client_id: None,
    };
    bob.call::<call::PersonSend>(&send).await?;
    let read_params = Read {
        key: None,
        conversation: Conversation::Room(dm_room("bob")?),
        thread: None,
        before: None,
        after: None,
        limit: None,
        copies: false,
        from_unread: false,
        by_time: false,
    };
    let deadline = Instant::now() + STEP_TIMEOUT;
    while Instant::now() < deadline {
        if let ConvPage::Lines(page) = alice.call::<call::ConvRead>(&read_params.clone()).await?
            && let Some(line) = page.lines.last()
        {
            let text = line.text.as_untrusted().to_owned();
            printer.print_fact("alice reads", format!("{}: {text}", line.person));
            return if text == LINE {
                Ok(text)
            } else {
                Err(missing_result_error("the original chat message"))
            };
        }
        sleep(POLL).await;
    }
    Err(timeout_error("the chat message"))
}

/// Sends a task from Alice's agent, which Bob approves with `always` and his agent completes.
pub(super) async fn run_task_step(
    alice: &mut DemoParticipant,
    bob: &mut DemoParticipant,
    printer: &mut DemoPrinter<'_>,
) -> Result<Value, CliError> {
    printer.begin_step("Alice's agent sends a task, and Bob allows all her future requests").await;
    let target = Target::parse("bob/api").map_err(|_| missing_result_error("an address"))?;
    let parts = List::new(vec![Part::text(TASK)])?;
    let request = msg::Send {
        kind: Some(TaskOrMessage::Task),
        ..msg::Send::new(alice.key()?, target, parts)
    };
    let sent = alice.call::<MsgSend>(&request).await?;
    let id = sent
        .results
        .first()
        .and_then(|sent| sent.task_id)
        .ok_or_else(|| missing_result_error("a task"))?;
    printer.print_fact("task", format!("{id}: {TASK}"));

    let approval_preview = approve_next_request(bob, printer, Answer::Always).await?;
    bob.wait_for_event("the task", |event| match event {
        Event::Inbox { item, .. } => item.task_id.filter(|task| *task == id),
        _ => None,
    })
    .await?;

    let completion_update = Update {
        key: bob.key()?,
        task_id: id,
        state: Some(TaskState::Completed),
        message: Some(List::new(vec![Part::text(RESULT)])?),
        artifact: None,
        append: false,
        last_chunk: None,
        metadata: None,
    };
    bob.call::<call::TaskUpdate>(&completion_update).await?;

    let final_message = wait_for_completion(alice, id).await?;
    printer.print_fact("bob's agent", &final_message);
    if final_message != RESULT {
        return Err(missing_result_error("the original result"));
    }
    Ok(
        json!({"id": id, "state": "completed", "result": final_message, "allowed": approval_preview}),
    )
}

/// Waits for the task to end, and returns its final status message.
async fn wait_for_completion(alice: &mut DemoParticipant, id: Ulid) -> Result<String, CliError> {
    alice
        .wait_for_event("the result", |event| match event {
            Event::Task { task, .. } if task.id == id && task.status.state.is_terminal() => {
                Some(task.status.message.as_ref().map(A2aObject::text).unwrap_or_default())
            }
            _ => None,
        })
        .await
}
