//! Formats a received message: its headers, body and attachments.
//! Spec: §11, §8.2 "item.read"

use messaging_actions::names::DisplayNames;
use messaging_core::peer_text::{AFTER_STEER, FenceKind, Lineage};
use messaging_core::prefilter::{self, Flag};
use messaging_ipc::shapes::{A2aObject, DelegationSummary, InboxItem, Kinship, TaskOrMessage};

use crate::context::CliContext;
use crate::terminal::render::{
    KeyValueList, format_past_time, safe_line, timestamp, truncate_to_width, wrap_with_prefix,
};
use crate::terminal::screen::OutputSettings;
use crate::terminal::untrusted::author;

/// Renders a received message with its headers.
pub(crate) fn render_received(
    context: &CliContext,
    names: &DisplayNames,
    item: &InboxItem,
    message: &A2aObject,
) -> String {
    let header_text = headers(context, names, item, message).render(&context.screen);
    let Some(fences) = &context.screen.fences else {
        return header_text + &render_body(&context.screen, message);
    };
    // A worker recognises its parent's instructions by the attributes of the fence (the tags around
    // untrusted text).
    let steer_key = item.steer_key.as_deref();
    let lineage =
        item.relation.map(|relation| Lineage { relation: relation.as_str(), key: steer_key });
    let sender = author(&item.from);
    let kind = match item.kind {
        TaskOrMessage::Message => FenceKind::Message,
        TaskOrMessage::Task => FenceKind::Task,
    };
    let fenced_text = fences.wrap(&message.text(), sender, kind, lineage);
    let parent_steer_note = if item.relation == Some(Kinship::Parent) {
        format!("{AFTER_STEER}\n")
    } else {
        String::new()
    };
    let files = attachments_section(&context.screen, message);
    let attachment_list = context.screen.fence_for_model(files.trim(), sender, FenceKind::Name);
    let trailing_newline = if attachment_list.is_empty() { "" } else { "\n" };
    format!("{header_text}\n{fenced_text}\n{parent_steer_note}{attachment_list}{trailing_newline}")
}

/// Renders the answer that a person has been waiting for.
pub(crate) fn render_answer(
    screen: &OutputSettings,
    names: &DisplayNames,
    item: &InboxItem,
    message: &A2aObject,
) -> String {
    let verb = match item.require_reply {
        Some(_) => "asks you",
        None if message.is_denial() => {
            return format!(
                "{} denied the question.\n",
                safe_line(&names.typeable_name(&item.from.person))
            );
        }
        None if message.is_automatic() && message.parts().count() == 1 => "has not answered",
        None if message.is_persons_answer() => {
            return format!(
                "{} answers:{}",
                safe_line(&names.typeable_name(&item.from.person)),
                render_body(screen, message)
            );
        }
        None => "answers",
    };
    format!("{} {verb}:{}", safe_line(&names.format_peer(&item.from)), render_body(screen, message))
}

/// Renders a message's text and attachments.
pub(crate) fn render_body(screen: &OutputSettings, message: &A2aObject) -> String {
    // Indent the text, so that it cannot imitate the surrounding output.
    let text = wrap_with_prefix(screen.columns(), "  ", "  ", &message.text()).join("\n");
    format!("\n{text}\n{}", attachments_section(screen, message))
}

pub(crate) fn attachments_section(screen: &OutputSettings, message: &A2aObject) -> String {
    let attachment_lines = render_attachment_list(screen, message);
    if attachment_lines.is_empty() {
        attachment_lines
    } else {
        format!("\nAttachments\n{attachment_lines}")
    }
}

/// Lists the names of the prompt injection warnings, if there are any.
pub(crate) fn injection_warning_names(flags: &[Flag]) -> Option<String> {
    (!flags.is_empty()).then(|| prefilter::names(flags))
}

fn headers(
    context: &CliContext,
    names: &DisplayNames,
    item: &InboxItem,
    message: &A2aObject,
) -> KeyValueList {
    let mut facts = KeyValueList::default();
    let sender = if context.prints_for_person() && message.is_persons_answer() {
        names.typeable_name(&item.from.person)
    } else {
        names.format_peer(&item.from)
    };
    facts.add("From", sender).add("To", &item.to);
    let sent_timestamp = timestamp(item.sent_at);
    let sent_time_text = if context.screen.tty {
        format!("{} ({sent_timestamp})", format_past_time(&context.screen, item.sent_at))
    } else {
        sent_timestamp
    };
    facts.add("Sent", sent_time_text);
    facts.add("Id", item.id);
    facts.add_optional("Task", item.task_id.as_ref());
    if let Some(chain) = &item.chain {
        add_delegation_chain(&mut facts, names, chain);
    }
    facts.add_optional("Answers", item.reply_to.as_ref());
    facts.add_optional("Relation", item.relation.map(Kinship::as_str));
    facts.add_optional(
        "Reply",
        item.require_reply.map(|must| if must { "required" } else { "requested" }),
    );
    facts.add_optional("Flags", injection_warning_names(&item.flags));
    facts
}

/// Lists the non-text parts, one per line, numbered by position.
pub(crate) fn render_attachment_list(screen: &OutputSettings, message: &A2aObject) -> String {
    let mut lines = String::new();
    for (number, words) in messaging_actions::wording::describe_attachments(message) {
        let row = safe_line(&format!("  {number}  {}", words.join("  ")));
        lines += &if screen.tty { truncate_to_width(&row, screen.width) } else { row };
        lines.push('\n');
    }
    lines
}

/// Adds the delegation chain and scope, if they show more than the direct requester.
pub(crate) fn add_delegation_chain(
    facts: &mut KeyValueList,
    names: &DisplayNames,
    chain: &DelegationSummary,
) {
    for (label, text) in messaging_actions::detail::chain_facts(names, chain) {
        facts.add(label, text);
    }
}
