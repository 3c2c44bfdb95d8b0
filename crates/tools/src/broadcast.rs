//! `messaging_send` to a group: sends each member a separate message, all with the same context id.
//! Spec: §11 "Groups, notes and peek"

use messaging_core::code::Code;
use messaging_core::ids::Address;
use messaging_core::random::Random;
use messaging_core::stage::Stage;
use messaging_ipc::call::{GroupResolve, MsgSend};
use messaging_ipc::methods::group::Resolve;
use messaging_ipc::methods::msg::Send as SendParams;
use messaging_ipc::scalars::{Broadcast, Printable, Target};
use messaging_ipc::shapes::Part;
use serde_json::{Value, json};

use crate::address::ResolvedToolAddress;
use crate::arguments::SendToolArgs;
use crate::error::ToolError;
use crate::link::{AgentLink, ToolSession};
use crate::results::mail::{GroupMemberOutput, SendOutput};
use crate::{AgentTools, notes};

impl<L: AgentLink, R: Random + Send> AgentTools<L, R> {
    pub(crate) async fn broadcast(
        &self,
        session: &ToolSession,
        to: Broadcast,
        args: SendToolArgs,
        (call, arguments): (&Value, &Value),
    ) -> Result<SendOutput, ToolError> {
        let single_recipient_fields = ["ask", "wait", "replyTo", "onBehalfOf", "request"];
        if let Some(field) = single_recipient_fields
            .into_iter()
            .find(|name| arguments.get(name).is_some_and(|value| *value != false))
        {
            return Err(ToolError::invalid_field(field, "not with a group"));
        }

        let (parts, _) = self
            .build_parts(
                Some(Part::text(args.text.into_string())),
                args.files.as_deref(),
                "files",
                &Default::default(),
            )
            .await?;
        let key = args.key.map_or_else(|| self.derive_idempotency_key(call, arguments), Ok)?;
        let members = self
            .call_daemon::<GroupResolve>(&Resolve { key: session.key.clone(), to })
            .await?
            .members;

        let mut results = Vec::new();
        let mut context = None;
        let mut any_reached = false;
        for member in members {
            let address = Address::parse(member.as_str())
                .map_err(|error| ToolError::new(error.code, "invalid member"))?;
            let params = SendParams {
                context_id: context.clone(),
                metadata: crate::send::reply_metadata(args.require_reply, false),
                idempotency_key: Some(member_key(&key, member.as_str())?),
                ..SendParams::new(
                    session.key.clone(),
                    Target::Agent(address.clone()),
                    parts.clone(),
                )
            };
            match self
                .call_daemon::<MsgSend>(&params)
                .await
                .map(|sent| sent.results.into_iter().next())
            {
                Ok(Some(sent)) => {
                    self.remember_sent(sent.envelope_id);
                    any_reached |= sent.stage != Stage::Rejected;
                    context = context.or(Printable::parse(sent.context_id.as_untrusted()).ok());
                    let recipient = ResolvedToolAddress::Agent(address);
                    let output = self.render_sent(&sent, &recipient, false, false, false);
                    results.push(GroupMemberOutput::Sent(Box::new(output)));
                }
                Err(error) if matches!(error.code, Code::DaemonUnavailable | Code::Internal) => {
                    let partial_send_note = format!(
                        "it may have been sent to some members under key \"{}\"",
                        key.as_str()
                    );
                    return Err(
                        error.warn_if_maybe_executed(&partial_send_note, notes::REPEAT_SEND)
                    );
                }
                // These errors concern the message itself, so every member would get the same
                // refusal.
                Err(error) if matches!(error.code, Code::SecretRefused | Code::TooLarge) => {
                    return Err(error);
                }
                other => results.push(GroupMemberOutput::Failed {
                    to: member.as_str().to_owned(),
                    code: other.err().map(|error| error.code),
                }),
            }
        }

        if !any_reached {
            let error_message =
                format!("no member could be reached: {}", join_error_codes(&results));
            return Err(ToolError::new(Code::NoRecipients, error_message));
        }
        Ok(SendOutput::Group { results })
    }
}

/// Derives the idempotency key for one member's copy, so that a repeated call sends each copy only
/// once.
fn member_key(key: &Printable<1, 128>, member: &str) -> Result<Printable<1, 128>, ToolError> {
    let hash = messaging_core::jcs::canonical(&json!([key, member])).ok().map(|text| text.hash());
    hash.and_then(|hash| Printable::parse(hash.as_str()).ok())
        .ok_or_else(|| ToolError::invalid_field("key", "invalid"))
}

fn join_error_codes(results: &[GroupMemberOutput]) -> String {
    let codes = results.iter().filter_map(|result| match result {
        GroupMemberOutput::Sent(sent) => sent.code,
        GroupMemberOutput::Failed { code, .. } => *code,
    });
    let codes: std::collections::BTreeSet<&str> = codes.map(Code::as_str).collect();
    codes.into_iter().collect::<Vec<_>>().join(", ")
}
