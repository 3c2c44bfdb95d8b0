//! Shows a held message or a draft, and lets the person send, edit or discard it.
//! Spec: §11 "Held messages"

use std::borrow::Borrow as _;
use std::path::Path;

use messaging_actions::detail::{held_message, send_grant_hint, without_files};
use messaging_actions::{copy, held_text};
use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_core::peer_text::PeerText;
use messaging_harness::unsent_answer::UnsentAnswer;
use messaging_ipc::call;
use messaging_ipc::methods::answer::AnswerText;
use messaging_ipc::methods::consent::{Answer, AnswerRequest, Answered, RequestText};
use messaging_ipc::methods::folders::HeldTeam;
use messaging_ipc::shapes::{A2aObject, HeldAsk, HoldCause, Part};

use super::input::{self, UNKNOWN_KEY};
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::handoff::preview::show_held;
use crate::input::item::PendingRequestRef;
use crate::mail::files;
use crate::teams::folders;
use crate::terminal::prompt;
use crate::terminal::render::question::render_section;
use crate::terminal::render::{CliOutput, safe_line};
use crate::terminal::screen::OutputSettings;

/// A message that waits for the person, with its whole content.
pub(crate) struct HeldMessage {
    summary: HeldAsk,
    content: RequestText,
    recipient: String,
}

/// What the person has done with it.
pub(crate) enum HeldDecision {
    Sent(CliOutput),
    Discarded(CliOutput),
    Later(CliOutput),
}

impl HeldDecision {
    pub(crate) fn into_output(self) -> CliOutput {
        let (Self::Sent(output) | Self::Discarded(output) | Self::Later(output)) = self;
        output
    }
}

impl HeldMessage {
    /// Returns `None` unless the id is that of a held message.
    pub(crate) async fn find(
        link: &DaemonLink<'_>,
        id: &PendingRequestRef,
    ) -> Result<Option<Self>, CliError> {
        let request = id.find_request(link).await.ok();
        let Some(summary) = request.as_ref().and_then(held_message).cloned() else {
            return Ok(None);
        };
        let content = held_text::read(link.borrow(), summary.id).await?;
        let recipient = summary.hold.outgoing_to.clone().unwrap_or_default().one_line(usize::MAX);
        Ok(Some(Self { summary, content, recipient }))
    }

    fn id(&self) -> Ulid {
        self.summary.id
    }

    pub(crate) const fn is_handoff(&self) -> bool {
        self.content.handoff
    }

    fn is_draft(&self) -> bool {
        self.summary.hold.cause == Some(HoldCause::Draft)
    }

    /// Prints the question that it answers.
    pub(crate) fn show_question(&self, context: &CliContext) {
        if let Some(question) = &self.content.question {
            let heading = format!("{} asked:", self.recipient);
            let screen = OutputSettings::for_questions();
            context.print_to_stderr(&render_section(&screen, &heading, question.as_untrusted()));
        }
    }

    /// Prints all that the recipient would get.
    pub(crate) fn show(&self, context: &CliContext) {
        let Self { summary, recipient, .. } = self;
        let heading = match summary.hold.cause {
            _ if self.content.task.is_some() => format!("The worker's result for {recipient}:"),
            Some(HoldCause::Draft) => format!("The draft for {recipient}:"),
            Some(HoldCause::Script) => {
                format!("A script, or a job of an agent, wrote to {recipient} in your name:")
            }
            Some(HoldCause::AfterDenial) => format!(
                "After you denied their request, your agent {} wrote to {recipient}:",
                summary.agent
            ),
            _ => format!("Your agent {} wrote to {recipient}:", summary.agent),
        };
        input::show_outgoing_text(context, &heading, self.content.text.as_untrusted());
    }

    /// Asks which team is meant, if the agent's folder is in none, and says what sending adds to this one. Returns the report
    /// if it is not to be sent here.
    async fn settle_team(&self, context: &CliContext) -> Result<Option<CliOutput>, CliError> {
        let team = &self.summary.hold.team;
        if let Some(report) = folders::confirm_team(context, team).await? {
            return Ok(Some(CliOutput {
                text: context.screen.wrap(&report) + "\n",
                ..CliOutput::declined()
            }));
        }
        // The command has named its team already.
        if let Some(note) = (HeldTeam { name: None, ..team.clone() }).describe() {
            context.print_to_stderr(&format!("{}\n", note.one_line(usize::MAX)));
        }
        Ok(None)
    }

    /// Shows what the files of a handoff hold. Errors: they cannot be shown, so it must not be sent.
    async fn show_handoff(&self, context: &CliContext, is_whole: bool) -> Result<(), CliError> {
        let shown = show_held(context, &self.content, &self.recipient, is_whole).await;
        shown.map_err(|fault| {
            fault.with_remedy(format!(
                "run the command in the agent's checkout, or `messaging deny {}`.",
                self.id()
            ))
        })
    }

    /// Returns the text with which an edit starts, if the message can be edited.
    fn original_text(&self) -> Option<&str> {
        let text = self.content.editable.as_ref().map(PeerText::as_untrusted);
        text.filter(|text| !text.is_empty() && !self.is_handoff())
    }

    fn render_menu(&self, is_edited: bool) -> String {
        let can_edit = self.original_text().is_some();
        let has_files = !self.content.files.is_empty() && !is_edited;
        let choices = [
            Some(if is_edited { "[s] send this edit" } else { "[s] send" }),
            can_edit.then_some("[e] edit"),
            is_edited.then_some("[o] go back to the original"),
            (can_edit && has_files).then_some("[d] drop the files"),
            self.content.task.map(|_| "[c] ask for a change"),
            self.is_handoff().then_some("[m] read all of it"),
            has_files.then_some("[f] save the files"),
        ];
        let choices: Vec<_> = choices.into_iter().flatten().collect();
        let gap = if choices.len() > 2 { "\n" } else { "   " };
        format!("{}{gap}[x] discard   [Enter] later", choices.join("   "))
    }

    /// Shows it until the person decides. An edit that is not sent is offered again the next time.
    pub(crate) async fn review(&self, context: &CliContext) -> Result<HeldDecision, CliError> {
        let original = self.original_text();
        let kept = UnsentAnswer::of(&context.socket_location()?, self.id());
        let earlier = original.and(kept.as_ref()).and_then(UnsentAnswer::load);
        let mut edit = earlier.map(|text| input::sendable_text(&text));
        let replace_edit = |edit: &mut Option<String>, text: Option<String>| {
            match (&kept, &text) {
                (Some(kept), Some(text)) => drop(kept.save(text)),
                (Some(kept), None) => kept.delete(),
                (None, _) => {}
            }
            if text.is_none() {
                self.show(context);
            }
            *edit = text;
        };

        self.show(context);
        if self.is_handoff() {
            self.show_handoff(context, false).await?;
        }
        if let Some(report) = self.settle_team(context).await? {
            return Ok(HeldDecision::Later(report));
        }
        if edit.is_some() {
            context.print_to_stderr("An earlier edit of this message was not sent.\n");
        }
        let decision = loop {
            if let Some(text) = &edit {
                let files = without_files(&self.content);
                let heading = format!("{} gets only this edit{files}:", self.recipient);
                input::show_outgoing_text(context, &heading, text);
            }
            let typed = input::ask_menu(&self.render_menu(edit.is_some())).await?;
            match typed.unwrap_or_default().to_ascii_lowercase().as_str() {
                "" | "later" => return Ok(HeldDecision::Later(self.report_later())),
                "s" | "send" => match self.release(context, edit.clone()).await {
                    // The members of a channel have changed, or the message is gone.
                    Err(fault) if matches!(fault.code, Code::InvalidState | Code::NotFound) => {
                        return Err(explain_kept_edit(fault, edit.and(kept)));
                    }
                    Err(fault) => input::report(context, "Sending failed", &fault.message),
                    Ok(output) => break HeldDecision::Sent(output),
                },
                "e" | "edit" if original.is_some() => {
                    let before = edit.as_deref().or(original).unwrap_or_default();
                    let text = input::sendable_text(&input::edit(context, before)?);
                    let is_edit = edit.is_some() || text != input::sendable_text(before);
                    if !is_edit {
                        context.print_to_stderr("Nothing was changed. This is the original.\n");
                    }
                    replace_edit(&mut edit, is_edit.then_some(text));
                }
                "o" if edit.is_some() => replace_edit(&mut edit, None),
                "d" if edit.is_none() && original.is_some() && !self.content.files.is_empty() => {
                    replace_edit(&mut edit, original.map(input::sendable_text));
                }
                "c" if self.content.task.is_some() => match self.ask_for_change(context).await {
                    Ok(Some(output)) => break HeldDecision::Later(output),
                    Ok(None) => {}
                    Err(fault) => {
                        input::report(context, "The worker did not start", &fault.message)
                    }
                },
                "m" if self.content.handoff => self.show_handoff(context, true).await?,
                "f" if !self.content.files.is_empty() => {
                    let folder = format!("messaging-{}", self.id());
                    match self.save_files(context, Path::new(&folder)).await {
                        Ok(text) => context.print_to_stderr(&text),
                        Err(fault) => input::report(context, "Saving failed", &fault.message),
                    }
                }
                "x" | "discard" if self.confirm_discard(context).await? => {
                    break HeldDecision::Discarded(self.discard(context).await?);
                }
                "x" | "discard" => {}
                _ => context.print_to_stderr(UNKNOWN_KEY),
            }
        };
        kept.inspect(UnsentAnswer::delete);
        Ok(decision)
    }

    /// Continues the worker whose result this is. Returns `None` if the person types nothing.
    async fn ask_for_change(&self, context: &CliContext) -> Result<Option<CliOutput>, CliError> {
        context.print_to_stderr("What should the worker change? (An empty line ends it.)\n");
        let instruction = prompt::editor::read_paragraphs(String::new()).await?;
        if instruction.trim().is_empty() {
            return Ok(None);
        }
        let Some(task) = self.content.task else { return Ok(None) };
        let place = context.socket_location()?;
        let link = context.connect().await?;
        let offer = &self.summary.agent;
        let result = (task, self.id());
        let worker =
            copy::ask_for_change(link.borrow(), &place, offer, result, instruction).await?;
        let text =
            format!("{worker} goes on. Its new result will wait for you in `messaging allow`.");
        Ok(Some(CliOutput::of(
            &serde_json::json!({"worker": worker}),
            context.screen.wrap(&text) + "\n",
        )))
    }

    /// Sends it as it was written. Errors: the person has begun an edit, which they may expect to leave.
    pub(crate) async fn send(&self, context: &CliContext) -> Result<CliOutput, CliError> {
        let kept = UnsentAnswer::of(&context.socket_location()?, self.id());
        if self.original_text().and(kept).is_some_and(|kept| kept.load().is_some()) {
            let remedy =
                format!("run `messaging allow {}` in a terminal, without --yes.", self.id());
            let why = "this message has an edit that was not sent, so choose between the two";
            return Err(CliError::new(Code::InvalidState, why).with_remedy(remedy));
        }
        match self.settle_team(context).await? {
            Some(report) => Ok(report),
            None => self.release(context, None).await,
        }
    }

    /// Sends it, or else only `edit`.
    async fn release(
        &self,
        context: &CliContext,
        edit: Option<String>,
    ) -> Result<CliOutput, CliError> {
        let too_long = CliError::usage("a message has 1 to 32,000 characters", "change the text.");
        let text = edit.map(AnswerText::new).transpose().or(Err(too_long))?;
        let answered = self.answer(context, Answer::Once, text).await?;
        let output = CliOutput::of(&answered, format!("Sent to {}.\n", self.recipient));
        Ok(match send_grant_hint(&self.summary) {
            Some(hint) => output.with_note(hint),
            None => output,
        })
    }

    /// Asks only if the discard also denies a request.
    async fn confirm_discard(&self, context: &CliContext) -> Result<bool, CliError> {
        if self.is_draft() || self.content.question.is_none() {
            return Ok(true);
        }
        prompt::confirm(&self.describe_discard(context).await?).await
    }

    pub(crate) async fn describe_discard(&self, context: &CliContext) -> Result<String, CliError> {
        let params = AnswerRequest::new(self.id(), Answer::Decline);
        Ok(context.connect().await?.call::<call::RequestAnswerPreview>(&params).await?.sentence)
    }

    pub(crate) async fn discard(&self, context: &CliContext) -> Result<CliOutput, CliError> {
        let answered = self.answer(context, Answer::Decline, None).await?;
        let text = if self.is_draft() {
            format!("The draft is discarded. The question from {} keeps waiting.\n", self.recipient)
        } else {
            format!("The message to {} is discarded, and your agent is told.\n", self.recipient)
        };
        Ok(CliOutput::of(&answered, text))
    }

    /// Writes its files into a folder, and returns the lines that say so.
    pub(crate) async fn save_files(
        &self,
        context: &CliContext,
        folder: &Path,
    ) -> Result<String, CliError> {
        let parts = A2aObject::of_parts(self.content.files.iter().cloned().map(Part::into_value));
        let names = files::save(context, folder, &parts, self.summary.agent.as_str()).await?;
        let paths = names.iter().map(|name| folder.join(name).display().to_string());
        Ok(paths.fold(String::new(), |text, path| text + "saved " + &safe_line(&path) + "\n"))
    }

    async fn answer(
        &self,
        context: &CliContext,
        answer: Answer,
        text: Option<AnswerText>,
    ) -> Result<Answered, CliError> {
        let params = AnswerRequest { text, ..AnswerRequest::new(self.id(), answer) };
        let answered = context.connect().await?.call::<call::RequestAnswer>(&params).await;
        answered.map_err(|fault| {
            fault.with_remedy_for_code(Code::Forbidden, "type the command in your own terminal.")
        })
    }

    fn report_later(&self) -> CliOutput {
        let text = format!("Nothing was sent. `messaging allow {}` shows it again.\n", self.id());
        CliOutput { text, ..CliOutput::declined() }
    }
}

fn explain_kept_edit(fault: CliError, kept: Option<UnsentAnswer>) -> CliError {
    match kept {
        Some(kept) => fault.with_remedy(format!("your edit is kept in {}.", kept.path.display())),
        None => fault.with_remedy("see `messaging status`."),
    }
}
