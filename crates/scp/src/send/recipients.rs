//! Resolves a message's recipients, and checks that the sender reaches each.

use super::Recipient;
use crate::address::Address;
use crate::broker::{Broker, Presence};
use crate::error::{Error, Kind, Result};
use crate::groups;
use crate::limits::{FAN_OUT_MAX, FAN_OUT_TOTAL, RECIPIENTS};
use crate::reach::Node;
use crate::store::{Delivery, Endpoint};
use crate::view::{Fleet, View};

impl Recipient {
    fn new(address: Address, view: Option<&View>) -> Self {
        Self {
            address,
            is_offline: view.is_none_or(|view| view.presence == Presence::Offline),
            last_seen: view.and_then(|view| view.last_seen),
        }
    }
}

/// Checks the list `to`, without looking anybody up.
pub(super) fn check_list(broker: &Broker, to: &[String]) -> Result<()> {
    let remote =
        to.iter().filter(|to| broker.parse(to).is_ok_and(|address| !address.is_local())).count();
    if !(1..=RECIPIENTS).contains(&to.len()) || (remote != 0 && remote != to.len()) {
        return Err(Error::invalid(
            "to names 1 to 16 recipients, all on this machine or all on others",
        ));
    }
    Ok(())
}

/// Returns the recipients, sorted and without duplicates. A reply to the sender of `parent` is
/// always allowed.
pub(super) async fn resolve(
    broker: &Broker,
    me: &Endpoint,
    to: &[String],
    parent: Option<&Delivery>,
) -> Result<Vec<Recipient>> {
    // The common case needs no list from the daemon, which checks the scopes itself.
    if let [only] = to
        && !me.is_script
        && let Ok(row) = broker.find(only)
    {
        let node = Node::of(broker, &row);
        let view = View::of(broker, &row, &node);
        return Ok(vec![Recipient::new(node.address, Some(&view))]);
    }

    let fleet = Fleet::fetch(broker).await?;
    let sender = fleet.caller(me)?;
    let reach = |address: Address| {
        let peer = fleet.at(&address);
        // An agent on another device may be unknown here. That device's daemon accepts or refuses
        // the message.
        let unlisted = (!address.is_local()).then(|| Node::at(address.clone()));
        let node = peer.map(|peer| peer.node.clone()).or(unlisted).ok_or_else(Error::not_found)?;
        let shown = broker.show(&address);
        if !sender.reaches(&node) && parent.is_none_or(|parent| parent.head.from.address != shown) {
            return Err(Error::out_of_scope().with_recipient(shown));
        }
        Ok(Recipient::new(address, peer.map(|peer| &peer.view)))
    };

    let mut found = Vec::new();
    for to in to {
        let names = if let Some(group) = to.strip_prefix("group:") {
            groups::recipients(broker, me, group).await?
        } else if to == "tree:children" {
            let children =
                fleet.0.iter().filter(|peer| peer.node.ancestors.first() == Some(&me.handle));
            // A finished subagent reads no more mail.
            let is_finished = |address: &Address| {
                broker.at(address).is_some_and(|row| row.is_subagent() && !row.is_present)
            };
            children
                .map(|peer| &peer.node.address)
                .filter(|address| !is_finished(address))
                .map(|address| address.name().clone())
                .collect()
        } else {
            found.push(reach(broker.parse(to)?)?);
            continue;
        };
        let members: Vec<Recipient> =
            names.into_iter().filter_map(|name| reach(Address::Local(name)).ok()).collect();
        match members.len() {
            0 => return Err(Error::not_found()),
            1..=FAN_OUT_MAX => found.extend(members),
            _ => {
                return Err(Kind::TooLarge
                    .error(format!("a group reaches at most {FAN_OUT_MAX} endpoints")));
            }
        }
    }

    found.sort_by(|one, two| one.address.cmp(&two.address));
    found.dedup_by(|one, two| one.address == two.address);
    if found.len() > FAN_OUT_TOTAL {
        return Err(
            Kind::TooLarge.error(format!("a message reaches at most {FAN_OUT_TOTAL} endpoints"))
        );
    }
    Ok(found)
}
