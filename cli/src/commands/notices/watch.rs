//! `messaging notices watch`.
//! Spec: §11, §8.2

use messaging_actions::names::DisplayNames;
use messaging_core::jcs;
use messaging_ipc::call;
use messaging_ipc::event::Event;
use messaging_ipc::methods::notice::Subscribe;
use messaging_ipc::scalars::Str;
use messaging_ipc::shapes::{Notice, NoticeCategory};

use crate::computer::status_report::waiting_counts::{fetch_waiting_counts, waiting_note};
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::{
    CliOutput, LocalTimeFormatter, safe_line, timestamp, wrap_with_prefix,
};
use crate::terminal::screen::{OutputSettings, TextStyle};

/// Print notifications as they arrive, starting with unacknowledged ones
///
/// Reconnects if the daemon restarts, and never prints a notification twice.
///
/// Examples:
///   messaging notices watch
///   messaging notices watch --lines --json
///
/// See also: messaging notices list, messaging chat
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct NoticesWatchArgs {
    /// Include the start of each chat message
    #[arg(long)]
    lines: bool,
}

impl NoticesWatchArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let time_formatter = LocalTimeFormatter::local();
        let mut names = DisplayNames::default();
        let mut link = context.connect().await?;
        // Items may be waiting that have no notification, either because it was acknowledged or
        // because the item arrived before such notifications existed.
        if let Some(note) = fetch_waiting_counts(&link).await.ok().as_ref().and_then(waiting_note) {
            context.print_note(&note);
        }
        let mut resume_cursor: Option<Str<0, 64>> = None;
        loop {
            let subscribe_params = Subscribe { after: resume_cursor.clone(), lines: self.lines };
            match link.call::<call::NoticeSubscribe>(&subscribe_params).await {
                Ok(_) => {}
                Err(fault) if fault.is_daemon_unavailable() => {
                    link = context.connect_again().await?;
                    continue;
                }
                Err(fault) => return Err(fault),
            }
            while let Some(event) = link.events.next().await {
                let Event::Notice { notice } = &event else { continue };
                resume_cursor = Str::new(notice.id.clone()).ok();
                names.load_more(&link, notice).await;
                let json = jcs::to_value(&event).unwrap_or_default();
                let text = render_notice(&context.screen, &time_formatter, &names, notice);
                if context.print_event(&json, &text).is_err() {
                    return Ok(CliOutput::already_printed());
                }
            }
            link = context.connect_again().await?;
        }
    }
}

fn render_notice(
    screen: &OutputSettings,
    clock: &LocalTimeFormatter,
    names: &DisplayNames,
    notice: &Notice,
) -> String {
    let from = super::sender_name(notice);
    let said = notice.line.as_deref().unwrap_or_default();
    if !screen.tty {
        let cells = [
            timestamp(notice.at),
            notice.id.clone(),
            super::category_name(notice).to_owned(),
            from,
            super::conversation_name(names, notice),
            said.to_owned(),
        ];
        return cells.map(|cell| safe_line(&cell)).join("\t") + "\n";
    }
    let conversation_name = super::conversation_name(names, notice);
    let description = match notice.category {
        NoticeCategory::Message if conversation_name.starts_with('#') => {
            format!("chat message in {conversation_name}")
        }
        NoticeCategory::Message if conversation_name.contains('/') => {
            format!("message from {conversation_name}")
        }
        NoticeCategory::Message => format!("chat message from {conversation_name}"),
        NoticeCategory::Request => format!("request from {conversation_name}"),
        NoticeCategory::Alert => "alert".to_owned(),
    };
    let from = if from.is_empty() || from == conversation_name {
        String::new()
    } else {
        format!(", {from}")
    };
    let header_line = format!("{}  {description}", clock.format_hour_minute(notice.at));
    let style = match notice.category {
        NoticeCategory::Alert => TextStyle::Warn,
        NoticeCategory::Message | NoticeCategory::Request => TextStyle::Plain,
    };
    let message_suffix = if said.is_empty() { from } else { format!("{from}: {said}") };
    let mut out = String::new();
    for row in wrap_with_prefix(screen.columns(), &header_line, "       ", &message_suffix) {
        out += &screen.paint(style, &row);
        out.push('\n');
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn chat_notification_names_its_sender_and_channel() {
        for (conversation, shown) in [
            ("dm:bob", "chat message from bob: Hi"),
            ("channel:ops", "chat message in #ops, bob: Hi"),
        ] {
            let notice = json!({
                "id": "m_1", "category": "message", "conversation": conversation,
                "from": {"name": "bob"}, "line": "Hi", "at": 0,
            });
            let notice: Notice = serde_json::from_value(notice).unwrap();
            let text = render_notice(
                &OutputSettings::terminal(),
                &LocalTimeFormatter::utc(),
                &DisplayNames::default(),
                &notice,
            );
            assert_eq!(text, format!("00:00  {shown}\n"));
        }
    }
}
