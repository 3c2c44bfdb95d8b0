//! Finds the presence and the mail of agents that are no endpoints, after each change in the daemon.

use std::collections::{BTreeMap, HashMap};

use messaging_core::ids::Ulid;
use messaging_core::time::Ms;
use messaging_ipc::call as ipc;
use messaging_ipc::methods::archive::{ExportMail, Held, HeldMail};
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{Count, Str};
use messaging_ipc::shapes::Direction;
use messaging_runtime::clock::wall;

use super::{ScpWatchEvent, notify_if, notify_message_in};
use crate::address::{MAILBOX, ScpAddress};
use crate::broker::{ScpBroker, ScpPresence};
use crate::delivery;
use crate::envelope::ScpMessageKind;
use crate::error::ScpResult;
use crate::protocol::derived_id;
use crate::reach::ScpAgentTreeNode;
use crate::view::ScpPeerList;

/// What the watchers know of native agents.
pub(crate) struct ScpNativeWatchState {
    present: BTreeMap<ScpAddress, ScpAgentTreeNode>,
    /// When the last read began.
    since: Ms,
    /// The mail since then, which the next read returns again.
    known: HashMap<Ulid, Ms>,
}

/// Reports what has changed since the last call, and asks the daemon for its next `changed` event.
pub(crate) async fn report_native_changes(broker: &ScpBroker) -> ScpResult<()> {
    let mut state = broker.native_watch.lock().await;
    if broker.watchers.borrow().iter().all(|watcher| watcher.strong_count() == 0) {
        return Ok(());
    }
    broker.call::<ipc::ChangesWatch>(&Nothing {}).await?;

    let peer_list = ScpPeerList::fetch(broker).await?;
    let present = peer_list.peers.iter().filter(|peer| {
        let address = &peer.node.address;
        let is_native =
            address.is_own() && !address.is_human() && broker.endpoint_at(address).is_none();
        is_native && peer.view.presence != ScpPresence::Offline
    });
    let present_nodes: BTreeMap<_, _> =
        present.map(|peer| (peer.node.address.clone(), peer.node.clone())).collect();
    let Some(state) = state.as_mut() else {
        *state = Some(ScpNativeWatchState {
            present: present_nodes,
            since: wall(),
            known: HashMap::new(),
        });
        return Ok(());
    };

    let report_presence =
        |now: &BTreeMap<_, ScpAgentTreeNode>, other: &BTreeMap<_, _>, presence| {
            for (address, node) in now.iter().filter(|(address, _)| !other.contains_key(*address)) {
                let event =
                    ScpWatchEvent::Presence { endpoint: broker.format_address(address), presence };
                notify_if(broker, &peer_list, &event, |viewer| peer_list.sees(viewer, node));
            }
        };
    report_presence(&present_nodes, &state.present, ScpPresence::Online);
    state.report_mail(broker, &peer_list).await?;
    report_presence(&state.present, &present_nodes, ScpPresence::Offline);
    state.present = present_nodes;
    Ok(())
}

impl ScpNativeWatchState {
    async fn report_mail(&mut self, broker: &ScpBroker, fleet: &ScpPeerList) -> ScpResult<()> {
        let began = wall();
        let mut export_params = ExportMail {
            with: None,
            since: Some(self.since),
            cursor: None,
            limit: Count::clamped(200),
            copies: false,
            questions: None,
        };
        loop {
            let page = broker.call::<ipc::MailExport>(&export_params.clone()).await?;
            for entry in page.entries {
                let Held::Mail(mail) = entry else { continue };
                if let Some(ends) = unreported_mail_addresses(broker, &mail)?
                    && self.known.insert(mail.id, mail.at).is_none()
                {
                    report_message(broker, fleet, &mail, &ends);
                }
            }
            let Some(cursor) = page.cursor else { break };
            export_params.cursor = Some(Str::new(cursor)?);
        }

        self.since = began;
        self.known.retain(|_, at| *at >= began);
        Ok(())
    }
}

/// Returns the sender and the recipient of mail, unless this server has sent or delivered it itself.
fn unreported_mail_addresses(
    broker: &ScpBroker,
    mail: &HeldMail,
) -> ScpResult<Option<[ScpAddress; 2]>> {
    let own_address = ScpAddress::Local(mail.session.clone());
    let agent = mail.peer.agent.clone().map_or_else(|| MAILBOX.parse(), Ok)?;
    let peer = broker.daemon_link()?.device.address(
        mail.peer.person.clone(),
        mail.peer.label.clone(),
        agent,
    );
    let [from, to] = match mail.direction {
        Direction::In => [peer, own_address],
        // Mail between two agents of this device counts when it has arrived.
        Direction::Out if peer.is_local() => return Ok(None),
        Direction::Out => [own_address, peer],
    };

    let is_sent_here = match broker.endpoint_at(&from) {
        Some(sender) => {
            broker.sending.borrow().contains(mail.message_id.as_untrusted())
                || broker.db.sent_copy(&sender.id, &mail.id)?.is_some()
        }
        None => false,
    };
    Ok((!is_sent_here && broker.endpoint_at(&to).is_none()).then_some([from, to]))
}

fn report_message(
    broker: &ScpBroker,
    fleet: &ScpPeerList,
    mail: &HeldMail,
    [from, to]: &[ScpAddress; 2],
) {
    let kind = match (mail.reply_to, mail.task_id) {
        (Some(_), _) => ScpMessageKind::Reply,
        (None, Some(_)) => ScpMessageKind::Request,
        (None, None) => ScpMessageKind::Message,
    };
    let event = ScpWatchEvent::Message {
        id: &derived_id("msg", mail.sent_at, mail.id.as_str()),
        thread: &delivery::thread_of(mail.context_id.as_untrusted()),
        kind,
        from: &broker.format_address(from),
        to: [&broker.format_address(to)],
        hop: 0,
    };
    notify_message_in(broker, fleet, [from, to], &event);
}
