//! Creates a team of two, then encrypts, verifies and decrypts one message.
//!
//! Run it with `cargo run -p messaging-core --example seal`.
#![allow(clippy::print_stdout, clippy::expect_used, reason = "an example")]

use std::error::Error;
use std::fs::File;
use std::io::Read as _;
use std::time::UNIX_EPOCH;

use messaging_core::envelope::{Checked, End, SealedType};
use messaging_core::ids::{Label, RosterPerson, TeamName};
use messaging_core::keys::Identity;
use messaging_core::random::{self, Random};
use messaging_core::realm::{Anchor, RealmView as _, RosterView};
use messaging_core::roster::{self, Member, Op, Role, Roster};
use messaging_core::seal::{SealRequest, seal};
use messaging_core::time::Ms;
use messaging_core::verify::{SelfRef, verify};
use serde_json::json;

/// The crate does no I/O: the caller supplies randomness and the time.
struct SystemRandom(File);

impl Random for SystemRandom {
    fn fill(&mut self, bytes: &mut [u8]) {
        self.0.read_exact(bytes).expect("the system provides random bytes");
    }
}

/// A device's roster entry, and the address of one of its agents.
fn device(keys: &Identity, person: &str, role: Role) -> Result<(Member, End), Box<dyn Error>> {
    let machine = *keys.machine();
    let person = RosterPerson::parse(person)?;
    let end = End { person: (&person).into(), device: machine, agent: Some("api".parse()?) };
    let label = Label::parse("laptop")?;
    Ok((Member { machine, enc: *keys.enc.public(), person, role, label }, end))
}

fn main() -> Result<(), Box<dyn Error>> {
    let rng = &mut SystemRandom(File::open("/dev/urandom")?);
    let now = Ms(UNIX_EPOCH.elapsed()?.as_millis().try_into()?);
    let alice = Identity::generate(rng);
    let bob = Identity::generate(rng);
    let (admin, from) = device(&alice, "alice", Role::Admin)?;
    let (member, to) = device(&bob, "bob", Role::Member)?;

    // Alice creates the team and adds Bob. Every device keeps a copy of the roster.
    let mut team = Roster::new();
    let name = TeamName::parse("Example")?;
    team.apply(&roster::sign_genesis(&name, &admin, now, &alice.signing)?, None)?;
    team.apply(&team.sign_next(&Op::MemberAdd { member }, now, &alice.signing)?, None)?;
    let (view, head) = RosterView::new(&team).zip(team.head()).ok_or("the roster is empty")?;

    // Alice encrypts a message to Bob's device and signs it.
    let id = random::ulid(now, rng);
    let payload = json!({"kind": "message", "message": {
        "messageId": id, "contextId": id, "role": "ROLE_USER", "parts": [{"text": "Hello, Bob"}],
    }});
    let request = SealRequest {
        id,
        kind: SealedType::Message,
        realm: *view.realm(),
        from: &from,
        to: &to,
        ts: now,
        exp: now.plus(60_000),
        anchor: Anchor::Roster { seq: head.seq, hash: head.hash },
        reply_to: None,
        payload: &payload,
        recipient: *bob.enc.public(),
        identity: &alice.signing,
    };
    let envelope = seal(&request, random::bytes(rng), random::bytes(rng))?.envelope;
    println!("The relay sees: {}", envelope["body"]);

    // Bob verifies the sender against the roster, then decrypts.
    let received = Checked::read(envelope)?;
    let own = SelfRef { device: &to.device, person: &to.person };
    let opened = verify(&received, &view, now, Some(own), None)?.open(&[&bob.enc])?;
    println!("Bob reads: {}", opened.raw["message"]["parts"][0]["text"]);
    Ok(())
}
