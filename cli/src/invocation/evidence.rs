//! Finds evidence that the person runs a command, and passes it on to the daemon.
//! Spec: §8.2 "Two sockets"
//!
//! For example, Bob types `messaging send alice/api hello` after `docker exec`. The daemon does not know that terminal,
//! so it holds the message. The command then asks Bob whether he has started it, and releases the message at his yes.

use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use messaging_client::Client;
use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_core::peer_text::one_line;
use messaging_harness::caller::ProcessCallerKind;
use messaging_ipc::call::{CallerConfirm, RequestAnswer};
use messaging_ipc::methods::Method;
use messaging_ipc::methods::consent::{Answer, AnswerRequest};
use messaging_ipc::methods::session::ConfirmCaller;
use messaging_ipc::shapes::Waiting;
use messaging_runtime::ancestry::ProcessAncestry;
use serde_json::{Value, json};

use crate::context::CliContext;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::mail::waiting;
use crate::terminal::prompt;
use crate::terminal::render::CliOutput;

/// How long the question waits, so that a script in a terminal that nobody watches goes on.
const ANSWER_TIME: Duration = Duration::from_secs(20);

/// What a command has learnt about its caller while it ran.
#[derive(Debug, Default)]
pub(crate) struct CallerEvidence {
    /// The answer to the question, which is asked only once.
    answer: OnceLock<bool>,
    /// The messages of a script that the daemon has held.
    held: Mutex<Vec<Ulid>>,
}

impl CallerEvidence {
    /// Whether the person has said on the terminal that they started the command.
    pub(crate) fn has_answered(&self) -> bool {
        self.answer.get() == Some(&true)
    }
}

/// Whether the person runs the command. A script's terminal is asked, whatever `--yes` says.
pub(crate) fn find(context: &CliContext) -> bool {
    match context.caller() {
        ProcessCallerKind::Person => true,
        ProcessCallerKind::Script => *context.evidence.answer.get_or_init(ask),
        ProcessCallerKind::Agent(_) | ProcessCallerKind::SomeAgent => false,
    }
}

fn ask() -> bool {
    let arguments = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned());
    let sentence = format!(
        "An agent could have started `messaging {}`. Answer within {} seconds.",
        one_line(&arguments.collect::<Vec<_>>().join(" "), 300),
        ANSWER_TIME.as_secs()
    );
    prompt::confirm_within(&sentence, "Did you start it yourself?", ANSWER_TIME)
}

/// Whether the person has typed the command, so that its text is their own instruction.
pub(crate) fn is_typed(context: &CliContext) -> bool {
    let reads_known_terminal =
        || ProcessAncestry::current().is_some_and(|family| family.reads_known_terminal());
    (matches!(context.caller(), ProcessCallerKind::Person) && reads_known_terminal())
        || (context.evidence.has_answered() && prompt::can_ask())
}

/// Tells the daemon that the person runs the command, if there is evidence of that. Returns whether it agrees.
pub(crate) async fn confirm(context: &CliContext, client: &Client) -> bool {
    // The question blocks, and Ctrl-C must still end the command.
    let own_context = context.clone();
    if !tokio::task::spawn_blocking(move || find(&own_context)).await.unwrap_or_default() {
        return false;
    }
    let params = ConfirmCaller { answered: context.evidence.has_answered() };
    client.call::<CallerConfirm>(&params).await.is_ok()
}

/// Releases the messages that a call's result shows as held, if the person turns out to have sent them.
pub(crate) async fn release_own_messages(
    context: &CliContext,
    client: &Client,
    method: Method,
    result: &mut Value,
) -> Result<(), CliError> {
    let held = find_held(method, result);
    if held.is_empty() || (context.caller().is_agent() && !context.caller().is_persons_command()) {
        return Ok(());
    }
    if !confirm(context, client).await {
        let mut all_held = context.evidence.held.lock().unwrap_or_else(PoisonError::into_inner);
        all_held.extend(held.iter().map(|(id, ..)| id));
        return Ok(());
    }

    for (id, members, mark) in held {
        client.call::<RequestAnswer>(&AnswerRequest::new(id, Answer::Once)).await?;
        members.remove(mark);
    }
    Ok(())
}

type JsonMembers = serde_json::Map<String, Value>;

/// Lists the held messages in a result: each id, its object, and the member that marks it as held.
fn find_held(method: Method, result: &mut Value) -> Vec<(Ulid, &mut JsonMembers, &'static str)> {
    let (objects, id, mark): (Vec<_>, _, _) = match method {
        Method::TaskUpdate => (vec![result], "held", "held"),
        Method::MsgSend => {
            let results = result.get_mut("results").and_then(Value::as_array_mut);
            let all = results.into_iter().flatten();
            let held = all.filter(|sent| sent["waiting"] == json!(Waiting::FOR_PERSON));
            (held.collect(), "envelopeId", "waiting")
        }
        _ => return Vec::new(),
    };
    objects
        .into_iter()
        .filter_map(|object| {
            Some((Ulid::parse(object.get(id)?.as_str()?).ok()?, object.as_object_mut()?, mark))
        })
        .collect()
}

/// Makes a command fail if its script's message has not left, because a script reads only the status.
pub(crate) async fn fail_if_held(context: &CliContext, mut output: CliOutput) -> CliOutput {
    let held = context.evidence.held.lock().unwrap_or_else(PoisonError::into_inner).clone();
    if held.is_empty() || output.exit != CliExitCode::Done {
        return output;
    }

    // The person may have sent it during a wait.
    let link = context.connect().await.ok();
    for id in held {
        let has_left = match &link {
            Some(link) => waiting::has_left_hold(link, id).await,
            None => false,
        };
        if !has_left {
            output.exit = CliExitCode::of(Code::Refused);
        }
    }
    output
}
