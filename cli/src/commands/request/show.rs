//! `messaging request show`.
//! Spec: §11, §6.9

use clap_complete::ArgValueCompleter;
use messaging_actions::names::DisplayNames;
use messaging_core::jcs;
use messaging_core::peer_text::PeerText;
use messaging_ipc::current::call;
use messaging_ipc::params::consent::GetRequest;
use messaging_ipc::shapes::{HeldAsk, RequestView};

use crate::complete;
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::item::PendingRequestRef;
use crate::render::{
    CliOutput, KeyValueList, approval, format_future_time, format_past_time, message,
    wrap_with_prefix,
};
use crate::screen::OutputSettings;

/// Show a request that is waiting for your approval
///
/// Shows everything that the agent would get: the whole text, data, links, and each file's name and size. Of a
/// permission prompt it shows the tool, the folder and the whole input.
///
/// Examples:
///   messaging request show 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D
///   messaging request show 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D --json
///
/// See also: messaging request list, messaging request once
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct RequestShowArgs {
    /// Request id, or its last four or more characters
    #[arg(value_name = "ID", add = ArgValueCompleter::new(complete::requests))]
    id: PendingRequestRef,
}

impl RequestShowArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        if let Some(approval) = self.id.find_approval(&link).await? {
            return Ok(CliOutput::of(
                &approval,
                approval::render_approval(&context.screen, &approval),
            ));
        }
        let request = self.id.find_request(&link).await?;
        report_request(&context.screen, &link, &request).await
    }
}

/// Renders a request, with the full text of a message or task.
pub(super) async fn report_request(
    screen: &OutputSettings,
    link: &DaemonLink<'_>,
    request: &RequestView,
) -> Result<CliOutput, CliError> {
    let names = link.fetch_display_names(request).await;
    let mut document = jcs::to_value(request).unwrap_or_default();
    let mut full_text = PeerText::default();
    if let RequestView::Message(held) | RequestView::Task(held) = request {
        full_text = link.call::<call::RequestGet>(&GetRequest { id: held.id }).await?.text;
        document["text"] = full_text.as_untrusted().into();
    }
    Ok(CliOutput::new(document, render_request(screen, &names, request, full_text.as_untrusted())))
}

fn render_request(
    screen: &OutputSettings,
    names: &DisplayNames,
    request: &RequestView,
    whole: &str,
) -> String {
    let mut facts = KeyValueList::default();
    facts.add("Id", request.id());

    let body_text = match request {
        RequestView::Message(held) => {
            add_held_request_facts(&mut facts, screen, names, "message", held);
            whole
        }
        RequestView::Task(held) => {
            add_held_request_facts(&mut facts, screen, names, "task", held);
            whole
        }
        RequestView::Contact {
            person,
            device,
            label,
            name,
            email,
            org,
            text,
            flags,
            at,
            exp,
            ..
        } => {
            facts.add("Kind", "message request").add("Person", names.typeable_name(person));
            facts.add("Name", name.as_untrusted());
            facts.add("Email", email.as_ref().map_or("none", |email| email.as_untrusted()));
            let org = org.as_ref().map_or("none", |org| org.as_untrusted());
            facts.add("Organisation", org.strip_prefix("domain:").unwrap_or(org));
            facts.add("Device", format!("{label} ({device})"));
            facts
                .add("Came", format_past_time(screen, *at))
                .add("Ends", format_future_time(screen, *exp));
            facts.add_optional("Flags", message::injection_warning_names(flags));
            text.as_untrusted()
        }
        RequestView::Suggestion { agent, email, at, .. } => {
            facts.add("Kind", "suggestion").add("Agent", agent);
            facts.add("Contact", email.as_untrusted()).add("Came", format_past_time(screen, *at));
            ""
        }
    };

    let mut out = facts.render(screen);
    if !body_text.is_empty() {
        out += &format!(
            "\n{}\n",
            wrap_with_prefix(screen.columns(), "  ", "  ", body_text).join("\n")
        );
    }
    out
}

fn add_held_request_facts(
    facts: &mut KeyValueList,
    screen: &OutputSettings,
    names: &DisplayNames,
    kind: &str,
    held: &HeldAsk,
) {
    facts
        .add("Kind", kind)
        .add("From", names.format_address(&held.address))
        .add("Device", held.device);
    facts.add("For", &held.to);
    facts
        .add("Came", format_past_time(screen, held.held_at))
        .add("Ends", format_future_time(screen, held.exp));
    if let Some(chain) = &held.chain {
        message::add_delegation_chain(facts, names, chain);
    }
    facts.add_optional("Flags", message::injection_warning_names(&held.flags));
    let reason =
        messaging_actions::wording::request_reason(held).map(|reason| reason.one_line(usize::MAX));
    facts.add_optional(held.reason_label(), reason);
}
