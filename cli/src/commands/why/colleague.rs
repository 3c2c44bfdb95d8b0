//! Asks a colleague about a change.
//! Spec: §11 "Answers"

use messaging_core::ids::PersonId;
use messaging_core::peer_text::one_line;
use messaging_ipc::call;
use messaging_ipc::methods::people::OnePerson;
use messaging_ipc::shapes::{Direction, Relation};
use messaging_transcripts::{
    ChangeStory, ChangedLines, CodeChange, CodePlace, CodeQuestion, CommitSummary, QuestionSubject,
};

use super::{TracedPlace, WhyArgs};
use crate::commands::ask::AskArgs;
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::input::address::person::{find_person, mailbox_of};
use crate::input::address::{CliRecipient, own_person};
use crate::mail::last_read;
use crate::teams::folders;
use crate::terminal::prompt;
use crate::terminal::render::CliOutput;
use crate::terminal::render::question::{render_question, render_section};
use crate::why::authors::OtherAuthor;
use crate::why::earlier_questions;
use crate::why::passages::format_day;
use crate::why::why_page::wording::history_limit;
use crate::why::why_page::{PageStyle, StoryPage};

/// How many of the earlier questions about a line are shown.
const MAX_EARLIER: usize = 5;

pub(super) struct ColleagueQuestion<'a> {
    context: &'a CliContext,
    args: &'a WhyArgs,
    traced: &'a TracedPlace,
    change: &'a CodeChange,
    /// Whether the person is at the keyboard, and has not asked this question before.
    is_interactive: bool,
    has_shown_change: bool,
}

impl<'a> ColleagueQuestion<'a> {
    pub(super) fn new(
        context: &'a CliContext,
        args: &'a WhyArgs,
        traced: &'a TracedPlace,
        change: &'a CodeChange,
    ) -> Self {
        let is_interactive = context.is_typed_command() && prompt::can_ask() && args.key.is_none();
        Self { context, args, traced, change, is_interactive, has_shown_change: false }
    }

    /// Returns `None` if the change turns out to be the person's own.
    pub(super) async fn run(
        mut self,
        to: Option<CliRecipient>,
    ) -> Result<Option<CliOutput>, CliError> {
        let Some(commit) = &self.change.commit else { return Ok(None) };
        let author = OtherAuthor::of(&self.traced.repository, commit);
        let is_agent = to.as_ref().is_some_and(CliRecipient::is_agent);
        let person = match (to, &author) {
            (None, None) => None,
            (None, Some(author)) => self.identify(author).await?,
            (Some(to), _) => {
                let person = self.resolve(to).await?;
                if !is_agent && let Some(author) = author {
                    author.offer_correction(self.context, person.as_ref()).await?;
                }
                person
            }
        };
        if person.is_none() && !is_agent {
            return Ok(None);
        }

        if person.is_some() {
            folders::require_decided(self.context, self.traced.repository.root()).await?;
        }

        if self.args.question.is_none() && self.is_interactive {
            self.show_change();
        } else if !self.has_shown_change {
            self.describe_change(commit);
        }
        self.ask(person).await.map(Some)
    }

    /// Returns the colleague whom `--to` names. An agent is none.
    async fn resolve(&self, to: CliRecipient) -> Result<Option<PersonId>, CliError> {
        if to == CliRecipient::Me || to.is_agent() {
            return Ok(None);
        }
        let link = self.context.connect().await?;
        let own = own_person(&link).await?;
        Ok(Some(find_person(&link, to).await?).filter(|person| *person != own))
    }

    /// Returns the colleague who made the commit.
    async fn identify(&mut self, author: &OtherAuthor<'_>) -> Result<Option<PersonId>, CliError> {
        let (link, own) = author.connect(self.context).await.inspect_err(|_| self.show_change())?;
        if let Some(note) = author.describe_stand_in() {
            self.context.print_note(&note);
        }
        let person = match author.recall(self.context, &link).await? {
            Some(person) => person,
            None => {
                self.show_change();
                author.ask(self.context, &link).await?
            }
        };
        Ok((person != own).then_some(person))
    }

    /// Sends the question to a colleague's mailbox, or else to the agent that `--to` names.
    async fn ask(&self, person: Option<PersonId>) -> Result<CliOutput, CliError> {
        let context = self.context;
        let link = context.connect().await?;
        let not_sent = || CliOutput::already_printed().with_note("Nothing was sent.");
        let Some(subject) = QuestionSubject::of(&self.traced.repository, self.change) else {
            return Ok(not_sent());
        };
        let name = match &person {
            Some(person) => link.fetch_name(person).await,
            None => self.args.to.clone().unwrap_or_default(),
        };

        let is_answered = self.is_interactive && self.show_earlier(&link, &subject).await;
        let Some(words) = self.choose_words(&name, is_answered).await? else {
            return Ok(not_sent());
        };

        let quote = match &person {
            Some(person) if is_in_same_organisation(&link, person).await => {
                self.change.lines.as_ref().and_then(ChangedLines::quote)
            }
            _ => None,
        };
        let text = CodeQuestion { words: words.trim(), quote, reference: Some(subject.reference) }
            .to_string();
        let address = match person {
            Some(person) => mailbox_of(person)?.to_string(),
            None => name.clone(),
        };

        context.print_note(
            render_question(&context.screen, &format!("Asking {name}"), &text).trim_end(),
        );
        let args = AskArgs::new(address, text, self.args.wait, self.args.key.clone());
        if self.args.no_wait { args.send(context).await } else { args.run(context).await }
    }

    /// Returns `None` if the person decides not to ask.
    async fn choose_words(
        &self,
        name: &str,
        is_answered: bool,
    ) -> Result<Option<String>, CliError> {
        let may_prompt = self.is_interactive && !self.context.globals.yes;
        match &self.args.question {
            Some(words) if is_answered && may_prompt => {
                let is_wanted =
                    prompt::ask_yes_or_no(&format!("Ask {name} anyway? [y/N] ")).await?;
                Ok(is_wanted.then(|| words.clone()))
            }
            Some(words) => Ok(Some(words.clone())),
            None if may_prompt => {
                prompt::write(&format!("Your question for {name}, or Enter for none:\n"));
                Ok(Some(prompt::editor::read_line("> ").await?)
                    .filter(|words| !words.trim().is_empty()))
            }
            None => Ok(Some("Why was this changed?".to_owned())),
        }
    }

    /// Shows what the person has asked about this code before. Returns whether any of it has an answer.
    async fn show_earlier(&self, link: &DaemonLink<'_>, subject: &QuestionSubject) -> bool {
        // A failed search must not keep the person from asking.
        let earlier =
            earlier_questions::find(link, subject, Direction::Out).await.unwrap_or_default();
        let screen = &self.context.screen;
        for question in &earlier[earlier.len().saturating_sub(MAX_EARLIER)..] {
            let name = link.fetch_name(&question.colleague).await;
            let day = format_day(question.at);
            let text = match &question.answer {
                Some(answer) => {
                    render_section(screen, "You asked:", &question.words)
                        + &render_section(screen, &format!("{name} answered on {day}:"), answer)
                }
                None => {
                    let heading = format!("Your question of {day} has no answer from {name} yet:");
                    render_section(screen, &heading, &question.words)
                }
            };
            self.context.print_to_stderr(&(text + "\n"));
            if let Some(id) = question.answer_id {
                last_read::record(self.context, id);
            }
        }
        earlier.iter().any(|question| question.answer.is_some())
    }

    /// Shows a person the lines and the commit, once.
    fn show_change(&mut self) {
        if self.has_shown_change || !self.context.prints_for_person() {
            return;
        }
        self.has_shown_change = true;

        let story = ChangeStory::unsearched(self.traced.repository.clone(), self.change.clone());
        let mut page = StoryPage::new(&story, PageStyle::for_screen(self.context.screen.clone()));
        page.limits = &self.traced.history.limits;
        if let CodePlace::File(file) = &self.traced.place {
            page.path = Some(&file.path);
        }
        self.context.print_to_stderr(&(page.render_change() + "\n"));
    }

    fn describe_change(&self, commit: &CommitSummary) {
        let verb = match &self.change.lines {
            None => "made that commit",
            Some(changed) if changed.is_filtered => "last changed that file",
            Some(changed) if changed.are_removed => "removed lines there",
            Some(changed) if changed.lines.len() == 1 => "changed that line",
            Some(_) => "changed those lines",
        };
        self.context.print_note(&format!(
            "{} {verb} on {}: \"{}\".",
            one_line(&commit.author, 60),
            format_day(commit.authored_at),
            one_line(&commit.subject, 120)
        ));
        for limit in &self.traced.history.limits {
            self.context.print_note(&history_limit(limit));
        }
    }
}

/// Whether a person is in the team or the organisation. Anybody else may not be allowed to see the code.
async fn is_in_same_organisation(link: &DaemonLink<'_>, person: &PersonId) -> bool {
    let detail = link.call::<call::PeopleGet>(&OnePerson { person: person.clone() }).await;
    detail.is_ok_and(|detail| detail.person.relation == Relation::Org)
}
