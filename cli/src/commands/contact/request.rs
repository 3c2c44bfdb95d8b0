//! `messaging contact request`.
//! Spec: §11, §6.9 "Message requests"

use clap_complete::ArgValueCompleter;
use messaging_actions::names::DisplayNames;
use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_harness::caller::ProcessCallerKind;
use messaging_harness::session_file::SessionFileRecord;
use messaging_ipc::call::{self, MsgSend};
use messaging_ipc::methods::msg::{self, ContactWish};
use messaging_ipc::methods::people::{ContactPreview, ContactRequest};
use messaging_ipc::scalars::{Email, List, Str};
use messaging_ipc::shapes::Part;

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::help::complete;
use crate::input::address::CliRecipient;
use crate::input::body::{self, TextPurpose};
use crate::mail::mailbox::CliMailbox;
use crate::terminal::render::CliOutput;

/// Ask a person outside your organisation to accept your messages
///
/// The person is found by exact email, if they allow that. Until they accept, they see only this text. Teammates can
/// always write to each other, so a team does not need this command. In an agent's shell it only suggests the contact
/// to the agent's person, who finds it in `messaging request list`.
///
/// Examples:
///   messaging contact request carol@example.com "Bob said you know the parser."
///   messaging contact request carol@example.com - < letter.txt
///
/// See also: messaging request list, messaging people search
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ContactRequestArgs {
    /// Person's exact email address
    #[arg(value_name = "EMAIL", value_parser = parse_email)]
    email: Email,
    /// Request text, or `-` to read standard input
    #[arg(value_name = "TEXT", allow_hyphen_values = true)]
    text: Option<String>,
    /// Resolve this contact suggestion from one of your agents
    #[arg(long, value_name = "ID", add = ArgValueCompleter::new(complete::requests))]
    suggestion: Option<Ulid>,
}

fn parse_email(text: &str) -> Result<Email, &'static str> {
    crate::input::name(text).map_err(|_| "an email address")
}

impl ContactRequestArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let purpose = TextPurpose::ContactRequest;
        let text = body::read_chat_text(context, self.text, purpose).await?;
        let text = Str::new(text).map_err(|_| {
            CliError::usage("the text is empty or too long", purpose.too_long_remedy())
        })?;
        let link = context.connect().await?;
        if let ProcessCallerKind::Agent(agent) = link.caller() {
            return send_contact_suggestion(&link, agent, self.email, text.into_string()).await;
        }
        let preview_params = ContactPreview {
            email: self.email.clone(),
            text: Some(text.clone()),
            suggestion: self.suggestion,
        };
        let preview = link.call::<call::ContactRequestPreview>(&preview_params).await;
        let preview = preview.map_err(|fault| {
            fault.with_remedy_for_code(
                Code::InvalidRequest,
                "write to them with `messaging dm <person>`.",
            )
        })?;
        if !preview.found {
            return Err(CliError::new(
                Code::NotFound,
                "no Messaging user with that email accepts requests",
            ));
        }
        let confirm_prompt = format!(
            "Ask {} to accept your messages. They will see your name and this text.",
            self.email.as_str()
        );
        if !context.confirm(&confirm_prompt).await? {
            return Ok(CliOutput::declined());
        }
        let request = ContactRequest { email: self.email, text, suggestion: self.suggestion };
        let request_result = link.call::<call::ContactRequest>(&request).await?;
        let text = format!(
            "sent a request to {}\n",
            DisplayNames::of(&link, &request_result)
                .await
                .format_room(&request_result.conversation)
        );
        Ok(CliOutput::of(&request_result, text))
    }
}

/// Sends the text to the agent's own person as a suggestion to contact someone, which the person
/// can follow or dismiss.
async fn send_contact_suggestion(
    link: &DaemonLink<'_>,
    agent: &SessionFileRecord,
    contact: Email,
    text: String,
) -> Result<CliOutput, CliError> {
    let (key, _) = CliMailbox::register_as_agent(link, agent).await?;
    let own_person_target = CliRecipient::parse("me")?.resolve(link).await?;
    let line = msg::Send::new(key, own_person_target, List::new(vec![Part::text(text)])?);
    let send_result =
        link.call::<MsgSend>(&msg::Send { request: Some(ContactWish { contact }), ..line }).await?;
    Ok(CliOutput::of(
        &send_result,
        "suggested the contact to your person, who decides whether to send the request\n",
    ))
}
