//! Resolves a message's recipients, and checks that the sender reaches each.

use super::ScpRecipient;
use crate::address::ScpAddress;
use crate::broker::{ScpBroker, ScpPresence};
use crate::error::{ScpError, ScpErrorKind, ScpResult};
use crate::groups;
use crate::limits::{FAN_OUT_MAX, FAN_OUT_TOTAL, RECIPIENTS};
use crate::reach::ScpAgentTreeNode;
use crate::store::{ScpDelivery, ScpParticipant};
use crate::view::{ScpEndpointView, ScpPeerList};

impl ScpRecipient {
    fn new(address: ScpAddress, view: Option<&ScpEndpointView>) -> Self {
        Self {
            address,
            is_offline: view.is_none_or(|view| view.presence == ScpPresence::Offline),
            last_seen: view.and_then(|view| view.last_seen),
        }
    }
}

/// Checks the list `to`, without looking anybody up.
pub(super) fn check_list(broker: &ScpBroker, to: &[String]) -> ScpResult<()> {
    let remote_count = to
        .iter()
        .filter(|to| broker.parse_address(to).is_ok_and(|address| !address.is_local()))
        .count();
    if !(1..=RECIPIENTS).contains(&to.len()) || (remote_count != 0 && remote_count != to.len()) {
        return Err(ScpError::invalid(
            "to names 1 to 16 recipients, all on this machine or all on others",
        ));
    }
    Ok(())
}

/// Returns the recipients, sorted and without duplicates. The daemon decides on a reply to the
/// sender of `parent`.
pub(super) async fn resolve(
    broker: &ScpBroker,
    me: &ScpParticipant,
    to: &[String],
    parent: Option<&ScpDelivery>,
) -> ScpResult<Vec<ScpRecipient>> {
    // The common case needs no list from the daemon, which checks the scopes itself.
    if let [only] = to
        && !me.is_script
        && !broker.has_rules()
        && let Ok(row) = broker.find_endpoint(only)
    {
        let node = ScpAgentTreeNode::of(broker, &row);
        let view = ScpEndpointView::of(broker, &row, &node);
        return Ok(vec![ScpRecipient::new(node.address, Some(&view))]);
    }

    let peer_list = ScpPeerList::fetch(broker).await?;
    let sender = peer_list.caller_node(me)?;
    let resolve_reachable = |address: ScpAddress| {
        let peer = peer_list.peer_at(&address);
        // An agent on another device may be unknown here. That device's daemon accepts or refuses
        // the message.
        let unlisted_node =
            (!address.is_local()).then(|| ScpAgentTreeNode::from_address(address.clone()));
        let node =
            peer.map(|peer| peer.node.clone()).or(unlisted_node).ok_or_else(ScpError::not_found)?;
        let display_address = broker.format_address(&address);
        let answered = parent.filter(|parent| parent.head.from.address == display_address);
        if !sender.reaches(&node) && answered.is_none() {
            return Err(ScpError::out_of_scope().with_recipient(display_address));
        }

        let is_reply =
            answered.is_some_and(|answered| has_same_holders(broker, me, &address, answered));
        peer_list
            .check_rules(&sender, &node, is_reply)
            .map_err(|error| error.with_recipient(display_address))?;
        Ok(ScpRecipient::new(address, peer.map(|peer| &peer.view)))
    };

    let mut recipients = Vec::new();
    for to in to {
        let names = if let Some(group) = to.strip_prefix("group:") {
            groups::recipients(broker, me, group).await?
        } else if to == "tree:children" {
            let children = peer_list
                .peers
                .iter()
                .filter(|peer| peer.node.ancestors.first() == Some(&me.handle));
            // A finished subagent reads no more mail.
            let is_finished = |address: &ScpAddress| {
                broker.endpoint_at(address).is_some_and(|row| row.is_subagent() && !row.is_present)
            };
            children
                .map(|peer| &peer.node.address)
                .filter(|address| !is_finished(address))
                .map(|address| address.name().clone())
                .collect()
        } else {
            recipients.push(resolve_reachable(broker.parse_address(to)?)?);
            continue;
        };
        let members: Vec<ScpRecipient> = names
            .into_iter()
            .map(|name| resolve_reachable(ScpAddress::Local(name)))
            .filter(|member| {
                member.as_ref().err().is_none_or(|error| error.kind == ScpErrorKind::PolicyRefused)
            })
            .collect::<ScpResult<_>>()?;
        match members.len() {
            0 => return Err(ScpError::not_found()),
            1..=FAN_OUT_MAX => recipients.extend(members),
            _ => {
                return Err(ScpErrorKind::TooLarge
                    .error(format!("a group reaches at most {FAN_OUT_MAX} endpoints")));
            }
        }
    }

    recipients.sort_by(|one, two| one.address.cmp(&two.address));
    recipients.dedup_by(|one, two| one.address == two.address);
    if recipients.len() > FAN_OUT_TOTAL {
        return Err(ScpErrorKind::TooLarge
            .error(format!("a message reaches at most {FAN_OUT_TOTAL} endpoints")));
    }
    Ok(recipients)
}

/// Whether neither name has gone to another agent since a delivery, so that a reply to it passes the lists.
fn has_same_holders(
    broker: &ScpBroker,
    me: &ScpParticipant,
    to: &ScpAddress,
    answered: &ScpDelivery,
) -> bool {
    let held_name_then =
        |row: &ScpParticipant| row.reset_at.is_none_or(|at| at <= answered.head.created_at.0);
    held_name_then(me)
        && broker
            .endpoint_at(to)
            .is_none_or(|row| row.id == answered.head.from.endpoint && held_name_then(&row))
}
