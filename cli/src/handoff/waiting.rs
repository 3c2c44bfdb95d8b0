//! Chooses the handoff to continue, and tells its sender.
//! Spec: §11 "Handoffs"

use messaging_actions::handoff::HandoffSender;
use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_core::peer_text::one_line;
use messaging_ipc::call;
use messaging_ipc::methods::answer::{AnswerText, ReplyToRequest};
use messaging_ipc::methods::consent::{GetRequest, RequestText};
use messaging_ipc::methods::exchange::OpenExchange;
use messaging_ipc::methods::msg;
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{List, Target};
use messaging_ipc::shapes::{Direction, Part, PeerRef};

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::input::address::own_person;
use crate::input::address::person::mailbox_of;
use crate::input::item::MailboxItemRef;
use crate::mail::answering::question::has_id;
use crate::mail::mailbox::CliMailbox;
use crate::mail::sending::reply::fetch_item;
use crate::terminal::prompt;

const TAKEN_OVER: &str = "I have taken this over.";

pub(crate) struct ReceivedHandoff {
    pub(crate) id: Ulid,
    pub(crate) sender: HandoffSender,
    pub(crate) content: RequestText,
    peer: PeerRef,
    /// Whether its sender still waits for an answer.
    is_open: bool,
}

impl ReceivedHandoff {
    /// Finds the waiting handoff with this id or sender, or an answered one by its id. Returns `None` if the person
    /// chooses none of several.
    pub(crate) async fn choose(
        context: &CliContext,
        typed: Option<&str>,
    ) -> Result<Option<Self>, CliError> {
        let link = context.connect().await?;
        let typed = typed.map(messaging_core::input::value);
        let mut waiting = Vec::new();
        for exchange in link.call::<call::AgentsAttention>(&Nothing {}).await?.exchanges {
            if exchange.handoff && exchange.direction == Direction::In {
                let sender = sender_of(&link, &exchange.peer).await?;
                let is_meant = |typed: &str| {
                    has_id(&exchange, typed) || typed.eq_ignore_ascii_case(&sender.name())
                };
                if typed.is_none_or(is_meant) {
                    waiting.push((sender, exchange));
                }
            }
        }

        let index = match (waiting.len(), typed) {
            (0, Some(typed)) => return Self::find_answered(context, &link, typed).await.map(Some),
            (0, None) => {
                return Err(CliError::new(Code::NotFound, "no handoff is waiting")
                    .with_remedy("to hand your own work over, see `messaging help handoff`."));
            }
            (1, _) => Some(0),
            _ if prompt::can_ask() && !context.globals.yes => {
                let describe = |(sender, exchange): &(HandoffSender, OpenExchange)| {
                    format!("{}: {}", sender.name(), exchange.preview.one_line(200))
                };
                prompt::pick("Which handoff?", &Vec::from_iter(waiting.iter().map(describe)))
                    .await?
            }
            (count, _) => {
                return Err(CliError::usage(
                    format!("{count} handoffs are waiting"),
                    "name one by the id that `messaging status` shows.",
                ));
            }
        };
        match index {
            Some(index) => Self::load(&link, &waiting[index].1).await.map(Some),
            None => Ok(None),
        }
    }

    pub(crate) async fn load(link: &DaemonLink<'_>, open: &OpenExchange) -> Result<Self, CliError> {
        Ok(Self {
            id: open.id,
            sender: sender_of(link, &open.peer).await?,
            content: link.call::<call::RequestGet>(&GetRequest { id: open.id }).await?,
            peer: open.peer.clone(),
            is_open: true,
        })
    }

    async fn find_answered(
        context: &CliContext,
        link: &DaemonLink<'_>,
        typed: &str,
    ) -> Result<Self, CliError> {
        let find = async {
            let mailbox = CliMailbox::of(context, None).ok()?;
            let key = mailbox.open(link).await.ok()?;
            let item = fetch_item(link, &key, &typed.parse::<MailboxItemRef>().ok()?).await.ok()?;
            let content = link.call::<call::RequestGet>(&GetRequest { id: item.id }).await.ok()?;
            let sender = sender_of(link, &item.from).await.ok()?;
            content.handoff.then_some(Self {
                id: item.id,
                sender,
                content,
                peer: item.from,
                is_open: false,
            })
        };
        find.await.ok_or_else(|| {
            let why = format!("no handoff has the id or the sender \"{}\"", one_line(typed, 40));
            CliError::new(Code::NotFound, why).with_remedy("see `messaging status`.")
        })
    }

    /// Errors: it comes from a device that has the person's name, and that they have not confirmed.
    pub(crate) async fn require_confirmed(&self, context: &CliContext) -> Result<(), CliError> {
        let attention = context.connect().await?.call::<call::AgentsAttention>(&Nothing {}).await?;
        let mut unconfirmed = attention.unconfirmed.iter();
        match unconfirmed.find(|new| new.has_own_name && new.device == self.peer.device) {
            Some(new) => Err(CliError::new(
                Code::Forbidden,
                format!("you have not confirmed that the device {} is yours", new.label),
            )
            .with_remedy(format!("run `messaging device confirm {}@{}`.", new.person, new.label))),
            None => Ok(()),
        }
    }

    /// Errors: it has stopped waiting since it was chosen.
    pub(crate) async fn require_waiting(&self, context: &CliContext) -> Result<(), CliError> {
        let attention = context.connect().await?.call::<call::AgentsAttention>(&Nothing {}).await?;
        if !self.is_open || attention.exchanges.iter().any(|exchange| exchange.id == self.id) {
            return Ok(());
        }
        let why = "the handoff was withdrawn or answered meanwhile, so nothing was changed";
        Err(CliError::new(Code::InvalidState, why).with_remedy("see `messaging status`."))
    }

    /// Answers it, so that it stops waiting on both sides.
    pub(crate) async fn answer(&self, context: &CliContext) -> Result<(), CliError> {
        let link = context.connect().await?;
        match &self.sender {
            _ if !self.is_open => {}
            HandoffSender::Colleague(_) => {
                let reply = ReplyToRequest::new(self.id, AnswerText::new(TAKEN_OVER.to_owned())?);
                link.call::<call::RequestReply>(&reply).await?;
            }
            HandoffSender::OwnDevice(_) => {
                let PeerRef { person, label, agent, .. } = self.peer.clone();
                let mut to = mailbox_of(person)?;
                to.session = agent.unwrap_or(to.session);
                to.label = Some(label);
                let key = CliMailbox::of(context, None)?.open(&link).await?;
                let parts = List::new(vec![Part::text(TAKEN_OVER.to_owned())])?;
                // An agent must not take this for an instruction.
                let reply = msg::Send {
                    reply_to: Some(self.id),
                    wake: Some(false),
                    ..msg::Send::new(key, Target::Agent(to), parts)
                };
                link.call::<call::MsgSend>(&reply).await?;
            }
        }
        Ok(())
    }
}

async fn sender_of(link: &DaemonLink<'_>, peer: &PeerRef) -> Result<HandoffSender, CliError> {
    Ok(if peer.person == own_person(link).await? {
        HandoffSender::OwnDevice(peer.label.to_string())
    } else {
        HandoffSender::Colleague(link.fetch_name(&peer.person).await)
    })
}
