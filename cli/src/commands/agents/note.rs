//! `messaging agents note`.
//! Spec: §11 "Groups, notes and peek"

use clap::builder::{PossibleValuesParser, TypedValueParser};
use messaging_core::peer_text::PeerText;
use messaging_ipc::call;
use messaging_ipc::methods::peek::SetNote;
use messaging_ipc::scalars::Str;
use messaging_ipc::shapes::WorkState;

use crate::context::CliContext;
use crate::error::CliError;
use crate::mail::mailbox::CliMailbox;
use crate::terminal::render::{CliOutput, KeyValueList};

/// Set the title and status of the agent that runs this command
///
/// They are shown by `messaging agents`, and stay on this device. An empty text clears the title or the line. Without
/// options, the command prints the current note.
///
/// Examples:
///   messaging agents note --title "Upgrade tokio" --state working
///   messaging agents note --state blocked --now "The tests need a database."
///
/// See also: messaging agents list, messaging agents peek
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct AgentsNoteArgs {
    /// Describe the work in one line of up to 64 characters
    #[arg(long, value_name = "TEXT")]
    title: Option<String>,
    /// Say how the work is going
    #[arg(long, value_name = "STATE", value_parser = work_state_parser())]
    state: Option<WorkState>,
    /// Describe the current step in one line of up to 280 characters
    #[arg(long, value_name = "TEXT")]
    now: Option<String>,
}

fn work_state_parser() -> impl TypedValueParser<Value = WorkState> {
    PossibleValuesParser::new(WorkState::ALL.map(WorkState::as_str))
        .try_map(|name| WorkState::parse(&name).ok_or("unknown state"))
}

pub(super) fn parse_single_line<const MAX: usize>(
    option: &str,
    text: &str,
) -> Result<Str<0, MAX>, CliError> {
    let line = Str::new(text.trim()).ok().filter(|line| !line.contains(char::is_control));
    line.ok_or_else(|| {
        CliError::usage(
            format!("invalid value for {option}"),
            format!("use one line of up to {MAX} characters."),
        )
    })
}

impl AgentsNoteArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let title = self.title.map(|text| parse_single_line("--title", &text)).transpose()?;
        let now = self.now.map(|text| parse_single_line("--now", &text)).transpose()?;
        let link = context.connect().await?;
        let mailbox_key = CliMailbox::of(context, None)?.open(&link).await?;
        let note = link
            .call::<call::SessionNote>(&SetNote { key: mailbox_key, title, state: self.state, now })
            .await?;
        let to_one_line =
            |text: &Option<PeerText>| text.as_ref().map(|text| text.one_line(usize::MAX));
        let mut facts = KeyValueList::default();
        facts.add("Title", to_one_line(&note.title).as_deref().unwrap_or("none"));
        facts
            .add_optional("State", note.state.map(WorkState::as_str))
            .add_optional("Now", to_one_line(&note.now));
        Ok(CliOutput::of(&note, facts.render(&context.screen)))
    }
}
