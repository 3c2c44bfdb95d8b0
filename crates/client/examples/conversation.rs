//! Registers two agents with a running daemon. One asks, and the other replies.
//!
//! After `messaging init`, run it with `cargo run -p messaging-client --example conversation -- ~/.messaging`.
#![allow(clippy::print_stdout, reason = "an example")]

use std::path::Path;

use messaging_client::{Client, Events, Place, Socket};
use messaging_core::ids::Ulid;
use messaging_core::{b64, random};
use messaging_ipc::call;
use messaging_ipc::event::Event;
use messaging_ipc::methods::inbox::{Ack, AckStage, GetItem};
use messaging_ipc::methods::msg;
use messaging_ipc::methods::session::Register;
use messaging_ipc::params::KeyOnly;
use messaging_ipc::scalars::{List, SessionKey, Target};
use messaging_ipc::shapes::Part;
use messaging_runtime::entropy::SystemRandom;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let home = std::env::args_os().nth(1).ok_or("usage: conversation HOME")?;
    let place = Place::home(Path::new(&home));
    let mut shop = Agent::register(&place, "example-shop").await?;
    let mut billing = Agent::register(&place, "example-billing").await?;

    shop.send(&billing.address, "Which port do you use?", None).await?;
    let question = billing.receive().await?;
    billing.send(&shop.address, "Port 8080.", Some(question)).await?;
    shop.receive().await?;

    for Agent { client, key, .. } in [shop, billing] {
        client.call::<call::SessionUnregister>(&KeyOnly { key }).await?;
    }
    Ok(())
}

struct Agent {
    client: Client,
    events: Events,
    /// The secret that identifies the session. Store it to get the same inbox after a restart.
    key: SessionKey,
    address: Target,
}

impl Agent {
    async fn register(place: &Place, name: &str) -> Result<Self> {
        let (client, events) = Client::connect(place, Socket::Agent).await?;
        let secret: [u8; 32] = random::bytes(&mut SystemRandom);
        let key = SessionKey::parse(&b64::encode(&secret))?;

        let register = Register {
            name: Some(name.parse()?),
            ..Register::new(key.clone(), "example".parse()?)
        };
        let session = client.call::<call::SessionRegister>(&register).await?;
        client.call::<call::EventsSubscribe>(&KeyOnly { key: key.clone() }).await?;

        let address = session.address.ok_or("run `messaging init` first")?;
        Ok(Self { client, events, key, address: Target::parse(address.as_str())? })
    }

    async fn send(&self, to: &Target, text: &str, reply_to: Option<Ulid>) -> Result<()> {
        let parts = List::new(vec![Part::text(text)])?;
        let send = msg::Send { reply_to, ..msg::Send::new(self.key.clone(), to.clone(), parts) };
        self.client.call::<call::MsgSend>(&send).await?;
        Ok(())
    }

    /// Waits for a message, prints it, marks it as read and returns its id.
    async fn receive(&mut self) -> Result<Ulid> {
        let id = loop {
            let event = self.events.next().await.ok_or("the daemon has stopped")?;
            if let Event::Inbox { item, .. } = event {
                break item.id;
            }
        };

        let get = GetItem { key: self.key.clone(), id, message: true };
        let entry = self.client.call::<call::InboxGet>(&get).await?;
        // Debug formatting escapes the control characters in a sender's text.
        println!("{} reads {:?}", self.address, entry.message.ok_or("no message")?.text());

        let ack = Ack { key: self.key.clone(), ids: List::new(vec![id])?, stage: AckStage::Read };
        self.client.call::<call::InboxAck>(&ack).await?;
        Ok(id)
    }
}
