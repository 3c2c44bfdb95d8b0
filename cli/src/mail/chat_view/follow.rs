//! `messaging chat --follow`: shows a conversation live and sends typed messages.
//! Spec: §11, §8.2 "Resuming"

mod output;

use std::collections::{BTreeMap, BTreeSet};

use messaging_actions::chat_text::missing_message_notes;
use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_core::{b64, random};
use messaging_ipc::call::{self, ConvSubscribe};
use messaging_ipc::event::{ConvChange, Event};
use messaging_ipc::methods::conv::{PersonSend, Subscribe};
use messaging_ipc::scalars::{Printable, Room, Str};
use messaging_ipc::shapes::{ChatLine, LineState};
use messaging_runtime::entropy::SystemRandom;
use messaging_ui::editor::LineEditorOutcome;
use messaging_ui::keyboard::{self, KeyboardInput, KeyboardReader, TerminalMode};
use tokio::time::{MissedTickBehavior, interval};

use self::output::{ChatOutputMode, write};
use crate::context::{AGAIN, CliContext, DaemonLink};
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::invocation::globals::GlobalArgs;
use crate::mail::chat_view::live::{CLEAR, LiveChatView};
use crate::mail::chat_view::transcript::ChatRenderer;
use crate::mail::chat_view::{can_type, fetch_page, mark_shown, page_params};
use crate::terminal::render::CliOutput;

/// The state of a followed conversation.
pub(super) struct ChatFollower {
    /// The command's context with `quiet` set, so that no progress is drawn over the transcript.
    context: CliContext,
    room: Room,
    /// The room's display name.
    with: String,
    thread: Option<Ulid>,
    reads: bool,
    /// The sequence number after which messages are new.
    last: u64,
    /// The sequence numbers of the messages shown.
    shown: BTreeSet<u64>,
    /// The person's own messages whose delivery is still pending, with their sequence numbers.
    open: BTreeMap<Ulid, u64>,
    /// A message that may not have been sent, with its idempotency key.
    unsent: Option<(String, ChatIdempotencyKey)>,
}

type ChatIdempotencyKey = Printable<1, 128>;

const NOT_A_COMMAND: &str = "Not sent. /quit or Ctrl-D ends the chat. Type //word to send /word.";

/// Returns the name of the command, if a line is only a slash and a word, such as `/quit`.
fn slash_command(line: &str) -> Option<String> {
    let word = line.trim().strip_prefix('/').filter(|word| !word.is_empty())?;
    word.chars().all(|c| c.is_ascii_alphabetic() || c == '?').then(|| word.to_ascii_lowercase())
}

/// Why the loop ends.
enum ChatFollowEnd {
    /// The person quit, or the channel was deleted.
    Done,
    /// Ctrl-C or a signal.
    Interrupted,
    /// The output pipe was closed.
    Closed,
    /// An unrecoverable error.
    Failed(CliError),
}

impl From<CliError> for ChatFollowEnd {
    fn from(fault: CliError) -> Self {
        Self::Failed(fault)
    }
}

impl From<std::io::Error> for ChatFollowEnd {
    fn from(_: std::io::Error) -> Self {
        Self::Closed
    }
}

/// An input to the event loop.
enum ChatFollowInput {
    Event(Option<Box<Event>>),
    Keys(KeyboardInput),
    Look,
}

impl ChatFollower {
    /// Creates a follower for a room or one of its threads. If `reads` is set, shown messages are
    /// marked as read.
    pub(crate) fn new(
        context: &CliContext,
        room: Room,
        with: String,
        thread: Option<Ulid>,
        reads: bool,
    ) -> Self {
        let globals = GlobalArgs { quiet: true, ..context.globals.clone() };
        let context = CliContext::new(globals, context.environment.clone(), context.screen.clone());
        Self {
            context,
            room,
            with,
            thread,
            reads,
            last: 0,
            shown: BTreeSet::new(),
            open: BTreeMap::new(),
            unsent: None,
        }
    }

    /// Shows the latest messages, then live updates until the chat ends.
    pub(crate) async fn run(
        mut self,
        transcript: ChatRenderer,
        limit: Option<u64>,
    ) -> Result<CliOutput, CliError> {
        let screen = &self.context.screen;
        let mode =
            if self.context.environment.dumb { TerminalMode::Lines } else { TerminalMode::Keys };
        let open_keyboard = || {
            let warn =
                |error: &_| self.context.print_note(&format!("You cannot type here: {error}."));
            KeyboardReader::open(mode).inspect_err(warn).ok()
        };
        if can_type(&self.context) {
            // The question cannot be asked once the chat reads the keys.
            crate::invocation::evidence::find(&self.context);
        }
        let mut keyboard = can_type(&self.context).then(open_keyboard).flatten();
        let draws_input_line = keyboard.is_some() && mode == TerminalMode::Keys;
        let mut output_mode = if self.context.globals.json {
            ChatOutputMode::Json
        } else if screen.tty {
            let prompt = draws_input_line.then(|| format!("to {}", self.with));
            let live_view = LiveChatView::new(screen.clone(), transcript, prompt);
            ChatOutputMode::Terminal(Box::new(live_view), Box::default())
        } else {
            ChatOutputMode::Pipe(Box::new(transcript))
        };
        let context = self.context.clone();
        let follow_result = self.follow(&context, &mut output_mode, &mut keyboard, limit).await;
        if draws_input_line {
            // Clear the prompt, if the terminal is still there.
            let _ = write(CLEAR);
        }
        drop(keyboard);
        match follow_result {
            Ok(()) | Err(ChatFollowEnd::Done | ChatFollowEnd::Closed) => {
                Ok(CliOutput::already_printed())
            }
            Err(ChatFollowEnd::Interrupted) => {
                Ok(CliOutput { exit: CliExitCode::Interrupted, ..CliOutput::already_printed() })
            }
            Err(ChatFollowEnd::Failed(fault)) => Err(fault),
        }
    }

    async fn follow(
        &mut self,
        context: &CliContext,
        stage: &mut ChatOutputMode,
        keyboard: &mut Option<KeyboardReader>,
        limit: Option<u64>,
    ) -> Result<(), ChatFollowEnd> {
        let mut link = Some(context.connect().await?);
        if let Some(link) = &link {
            self.subscribe_and_show_latest(link, stage, limit).await?;
        }

        let mut poll_timer = interval(AGAIN);
        poll_timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let next_input = tokio::select! {
                event = next_event(&mut link), if link.is_some() => ChatFollowInput::Event(event),
                keys = next_keyboard_input(keyboard), if keyboard.is_some() => ChatFollowInput::Keys(keys),
                _ = poll_timer.tick(), if link.is_none() => ChatFollowInput::Look,
            };

            stage.refresh_width();
            let handle_result = match (next_input, &link) {
                (ChatFollowInput::Event(Some(event)), Some(link)) => {
                    self.handle_event(link, stage, &event).await
                }
                (ChatFollowInput::Event(None), _) => Err(disconnected_error()),
                (ChatFollowInput::Keys(KeyboardInput::Event(key)), link) => {
                    self.handle_key(link.as_ref(), stage, &key).await
                }
                (ChatFollowInput::Keys(KeyboardInput::Interrupt), _) => {
                    Err(ChatFollowEnd::Interrupted)
                }
                (ChatFollowInput::Keys(KeyboardInput::End), _) => Err(ChatFollowEnd::Done),
                (ChatFollowInput::Look, _) => match context.reconnect().await {
                    Ok(found) => match self.resubscribe(&found, stage).await {
                        Ok(()) => {
                            stage.print_connection_change(context, true)?;
                            link = Some(found);
                            Ok(())
                        }
                        Err(ChatFollowEnd::Failed(fault)) if fault.is_daemon_unavailable() => {
                            Ok(())
                        }
                        failed => failed,
                    },
                    Err(fault) if fault.is_daemon_unavailable() => Ok(()),
                    Err(fault) => Err(fault.into()),
                },
                (ChatFollowInput::Event(Some(_)), None) => Ok(()),
            };

            match handle_result {
                Err(ChatFollowEnd::Failed(fault)) if fault.is_daemon_unavailable() => {
                    if link.take().is_some() {
                        stage.print_connection_change(context, false)?;
                    }
                }
                handle_result => handle_result?,
            }
        }
    }

    /// Subscribes, and shows the latest messages.
    async fn subscribe_and_show_latest(
        &mut self,
        link: &DaemonLink<'_>,
        stage: &mut ChatOutputMode,
        limit: Option<u64>,
    ) -> Result<(), ChatFollowEnd> {
        // Subscribe before fetching, so that no message is missed.
        let newest =
            link.call::<ConvSubscribe>(&Subscribe { since: None, copies: true }).await?.seq;
        let mut params = page_params(&self.room, self.thread, None, limit);
        params.from_unread = self.reads;
        params.by_time = !self.context.globals.json;

        // Each page starts at the first unread message, until the latest page has that.
        let mut page = fetch_page(link, &params).await?;
        for note in &missing_message_notes(&page) {
            stage.show_note(note)?;
        }
        self.show_page(link, stage, &page.lines).await?;
        while page.newer {
            page = fetch_page(link, &params).await?;
            self.show_page(link, stage, &page.lines).await?;
        }
        stage.end_history()?;

        self.last = newest;
        self.read_new(link, stage).await
    }

    /// Subscribes again after a reconnect, and shows the updates that were missed.
    async fn resubscribe(
        &mut self,
        link: &DaemonLink<'_>,
        stage: &mut ChatOutputMode,
    ) -> Result<(), ChatFollowEnd> {
        link.call::<ConvSubscribe>(&Subscribe { since: None, copies: true }).await?;
        self.read_new(link, stage).await?;
        for id in self.open.keys().copied().collect::<Vec<_>>() {
            self.refresh_delivery_state(link, stage, id).await?;
        }
        Ok(())
    }

    async fn handle_event(
        &mut self,
        link: &DaemonLink<'_>,
        stage: &mut ChatOutputMode,
        event: &Event,
    ) -> Result<(), ChatFollowEnd> {
        let Event::Conv { conversation, id, change, deleted, .. } = event else { return Ok(()) };
        if *conversation != self.room {
            return Ok(());
        }
        if deleted.is_some() {
            stage.show_removed_note(&self.context, event, &self.with)?;
            return Err(ChatFollowEnd::Done);
        }
        match (change, id) {
            (ConvChange::Line | ConvChange::Channel, _) => self.read_new(link, stage).await,
            (ConvChange::State, Some(id)) => self.refresh_delivery_state(link, stage, *id).await,
            (ConvChange::State, None) => Ok(()),
        }
    }

    /// Shows the messages after the last one shown.
    async fn read_new(
        &mut self,
        link: &DaemonLink<'_>,
        stage: &mut ChatOutputMode,
    ) -> Result<(), ChatFollowEnd> {
        loop {
            let mut page =
                fetch_page(link, &page_params(&self.room, self.thread, Some(self.last), Some(100)))
                    .await?;
            let Some(last) = page.lines.last() else { return Ok(()) };
            self.last = last.seq;
            // A script that acts on each row must not get the old messages of a newly linked device.
            let shows_all = matches!(stage, ChatOutputMode::Terminal(..));
            page.lines.retain(|line| {
                shows_all || line.copied_from.is_none() || line.at >= self.context.screen.now
            });
            self.show_page(link, stage, &page.lines).await?;
            if !page.more {
                return Ok(());
            }
        }
    }

    /// Shows the messages that were not shown yet, and marks them as read if that is wanted.
    async fn show_page(
        &mut self,
        link: &DaemonLink<'_>,
        stage: &mut ChatOutputMode,
        lines: &[ChatLine],
    ) -> Result<(), ChatFollowEnd> {
        stage.load_names(link, lines).await;
        for line in lines.iter().filter(|line| self.shown.insert(line.seq)) {
            if matches!(line.state, Some(LineState::Sent | LineState::Held)) {
                self.open.insert(line.id, line.seq);
            }
            stage.print_message(&self.context, line)?;
        }

        if self.reads && !lines.is_empty() {
            mark_shown(link, &self.room, lines).await?;
        }
        Ok(())
    }

    /// Refreshes the delivery state of one of the person's own messages.
    async fn refresh_delivery_state(
        &mut self,
        link: &DaemonLink<'_>,
        stage: &mut ChatOutputMode,
        id: Ulid,
    ) -> Result<(), ChatFollowEnd> {
        let Some(seq) = self.open.get(&id).copied() else { return Ok(()) };
        let previous_seq = seq.saturating_sub(1);
        let message_page =
            fetch_page(link, &page_params(&self.room, self.thread, Some(previous_seq), Some(1)))
                .await?;
        stage.load_names(link, &message_page.lines).await;
        // Stop tracking a message that retention has deleted.
        let Some(line) = message_page.lines.first().filter(|line| line.id == id) else {
            self.open.remove(&id);
            return Ok(());
        };
        if !matches!(line.state, Some(LineState::Sent | LineState::Held)) {
            self.open.remove(&id);
        }
        stage.print_delivery_state(&self.context, line)
    }

    async fn handle_key(
        &mut self,
        link: Option<&DaemonLink<'_>>,
        stage: &mut ChatOutputMode,
        key: &keyboard::Event,
    ) -> Result<(), ChatFollowEnd> {
        let ChatOutputMode::Terminal(live, editor) = stage else { return Ok(()) };
        let editor_action = editor.handle_event(key);
        write(&live.render_input_line(editor))?;
        let text = match editor_action {
            Some(LineEditorOutcome::End) => return Err(ChatFollowEnd::Done),
            Some(LineEditorOutcome::Line(text)) if !text.trim().is_empty() => text,
            _ => return Ok(()),
        };
        match slash_command(&text).as_deref() {
            None => {
                let unescaped_text =
                    text.strip_prefix('/').filter(|rest| slash_command(rest).is_some());
                self.send(link, stage, unescaped_text.unwrap_or(&text).to_owned()).await
            }
            Some("quit" | "exit" | "q") => Err(ChatFollowEnd::Done),
            Some(_) => stage.show_note(NOT_A_COMMAND),
        }
    }

    /// Sends a message. On failure the text returns to the editor, and Enter retries with the same
    /// key, so it is sent only once.
    async fn send(
        &mut self,
        link: Option<&DaemonLink<'_>>,
        stage: &mut ChatOutputMode,
        text: String,
    ) -> Result<(), ChatFollowEnd> {
        let idempotency_key = match self.unsent.take() {
            Some((unsent, key)) if unsent == text => key,
            _ => Printable::parse(&b64::encode(&random::bytes::<16>(&mut SystemRandom)))
                .map_err(|_| CliError::new(Code::Internal, "could not generate a key"))?,
        };
        let send_result = match link {
            None => Err(CliError::new(Code::DaemonUnavailable, "the daemon is not running")),
            Some(link) => {
                let line = PersonSend {
                    files: None,
                    conversation: self.room.clone(),
                    text: Str::new(text.clone())
                        .map_err(|_| CliError::new(Code::TooLarge, "the message is too long"))?,
                    thread: self.thread,
                    client_id: Some(idempotency_key.clone()),
                };
                link.call::<call::PersonSend>(&line).await
            }
        };
        let fault = match send_result.map(|sent| sent.describe_agents()) {
            Ok(None) => return Ok(()),
            Ok(Some(note)) => return stage.show_note(&note),
            Err(fault) => fault,
        };
        self.unsent = Some((text.clone(), idempotency_key));
        stage.print_send_failure(&text, &fault)?;
        if fault.is_daemon_unavailable() && link.is_some() { Err(fault.into()) } else { Ok(()) }
    }
}

fn disconnected_error() -> ChatFollowEnd {
    CliError::new(Code::DaemonUnavailable, "the daemon closed the connection").into()
}

/// Returns the connection's next event, or `None` without a connection.
async fn next_event(link: &mut Option<DaemonLink<'_>>) -> Option<Box<Event>> {
    link.as_mut()?.events.next().await.map(Box::new)
}

/// Returns the next keyboard input, or the end of input without a keyboard.
async fn next_keyboard_input(keyboard: &mut Option<KeyboardReader>) -> KeyboardInput {
    match keyboard {
        Some(keyboard) => keyboard.next().await,
        None => KeyboardInput::End,
    }
}
