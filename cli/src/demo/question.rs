//! The demo's first part: Bob asks why a line was changed, and Alice answers from a conversation that she has closed.
//! Spec: §11 "Answers"

use std::fs;

use messaging_ipc::shapes::InboxItem;
use messaging_share::{ShareError, ShareHarness};
use messaging_transcripts::{
    CodePlace, FilePlace, LineRange, PlaceError, PlaceHistory, SettingsFolder, StoryQuery,
    TranscriptCatalog,
};
use messaging_worktree::repository::Repository;
use serde_json::json;

use super::people::wait_for_request;
use super::printer::DemoPrinter;
use super::protocol::missing_result_error;
use super::shell::{DemoShell, ShownOutput};
use super::team::{DemoTeam, next_item, session_key};
use crate::context::CliContext;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::why::passages;
use crate::why::why_page::{PageStyle, StoryPage};

pub(super) const QUESTION: &str = "Why no cache?";
pub(super) const ANSWER: &str = "Refunds got stale prices, even with a short expiry.";
pub(super) const FILE: &str = "price.py";
pub(super) const CODE: &str = "price = fetch_price(item)\n";

/// Returns the question. Without a repository, there is no line to ask about and no passage.
pub(super) async fn run(
    context: &CliContext,
    team: &mut DemoTeam,
    shell: &DemoShell<'_>,
    printer: &mut DemoPrinter<'_>,
    has_repository: bool,
) -> Result<InboxItem, CliError> {
    let line = LineRange { path: FILE.to_owned(), first: 1, last: 1 };
    let place = line.to_string();
    let (shown, recipient) = if has_repository {
        (["why", &place, QUESTION], Some("--to=alice/cli@desk"))
    } else {
        (["ask", "alice/cli@desk", QUESTION], None)
    };
    let ask = |wait, output, status| {
        let args: Vec<_> = shown.into_iter().chain(recipient).chain(["--key=demo", wait]).collect();
        shell.for_bob().run_messaging(&args, output, status)
    };

    printer.begin_step("Bob asks why you changed a line").await;
    team.alice.register_agent("cli", "cli", "main").await?;
    printer.print_command("messaging", &shown, Some("on Bob's computer"));
    ask("--wait=0", ShownOutput::Nothing, CliExitCode::WaitEnded as i32)?;
    let request = wait_for_request(&team.alice.0).await?;

    printer
        .begin_step("You answer from the conversation that did the work, although it is closed")
        .await;
    printer.print_command(
        "messaging",
        &["answer"],
        Some("it needs your keyboard, so the demo acts it out"),
    );
    if has_repository {
        show_passage(context, shell, &line, printer).await?;
    }
    printer.print_fact("you write", ANSWER);
    team.alice.call("request.answer", json!({"id": request.id, "answer": "once"})).await?;
    let question = next_item(&mut team.alice_events).await?;
    team.alice.reply(&session_key("cli"), &question, ANSWER).await?;

    ask("--wait=60", ShownOutput::Nothing, 0)?;
    printer.print_fact("Bob gets", "that answer, and nothing of your conversation");
    Ok(question)
}

/// Saves a conversation as Claude Code would have, and searches for it as `answer` does.
async fn show_passage(
    context: &CliContext,
    shell: &DemoShell<'_>,
    line: &LineRange,
    printer: &DemoPrinter<'_>,
) -> Result<(), CliError> {
    let repository = Repository::isolated(&shell.project_dir(), shell.bin_dir().as_os_str())
        .map_err(PlaceError::from)?;
    let file =
        FilePlace { commit: None, path: line.path.clone(), lines: Some((line.first, line.last)) };
    let change = PlaceHistory::read(&repository, &CodePlace::File(file))?.changes.swap_remove(0);
    let at = change
        .commit
        .as_ref()
        .and_then(|commit| jiff::Timestamp::from_millisecond(commit.authored_at.as_i64()).ok())
        .unwrap_or_default();
    let messages = [
        ("user", json!("The refund test still fails with the short expiry. Take the cache out.")),
        (
            "assistant",
            json!([{"type": "tool_use", "id": "call", "name": "Write", "input": {"file_path": FILE, "content": CODE}}]),
        ),
        ("user", json!([{"type": "tool_result", "tool_use_id": "call"}])),
        ("assistant", json!("Removed. It served stale prices after a refund.")),
    ];
    let records = messages.map(|(role, content)| json!({"type": role, "cwd": repository.root().to_string_lossy(), "timestamp": at.to_string(), "message": {"content": content}}).to_string());

    let settings =
        SettingsFolder { harness: ShareHarness::ClaudeCode, path: shell.home().join("saved") };
    let folder = settings.path.join("projects");
    fs::create_dir_all(&folder)
        .and_then(|()| fs::write(folder.join("demo.jsonl"), records.join("\n")))
        .map_err(ShareError::from)?;

    let query = StoryQuery { change: Some(change), ..StoryQuery::default() };
    let catalog = TranscriptCatalog::read(&[settings]);
    let story = passages::find_story(context, catalog, repository, query).await?;
    let found =
        story.conversations.first().ok_or_else(|| missing_result_error("the conversation"))?;
    let page = StoryPage::new(&story, PageStyle::for_screen(context.screen.clone()));
    printer.print_line(&page.conversation_rows(found, usize::MAX).join("\n"));
    Ok(())
}
