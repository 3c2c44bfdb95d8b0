//! The roster: a team's history, and invalid entries that must not extend it.

mod authority;
mod connection;
mod invites;
mod position;
mod shape;
mod tickets;
pub(super) mod xwing;

use messaging_core::code::Code;
use messaging_core::domain::Domain;
use messaging_core::ids::{EncKey, MachineId, Secret32Text};
use messaging_core::keys::Identity;
use messaging_core::limits::TTL_MS;
use messaging_core::random;
use messaging_core::roster::{Member, Op, Role, Roster, sign_genesis};
use messaging_core::testing::SeededRandom;
use messaging_core::ticket::InviteTicket;
use messaging_core::time::Ms;
use messaging_core::version::Version;
use serde_json::{Value, json};

use super::builder::{VectorFileBuilder, VectorWriteError, VectorWriteResult, or_write_error};

/// The creation time of this file's team.
const START: Ms = Ms(1_790_000_000_000);

pub(super) fn vector_file() -> Result<VectorFileBuilder, VectorWriteError> {
    let mut book = VectorFileBuilder::new(
        "A team's roster: entries that apply and entries that do not, replay, forks, invites and \
         their proofs, tickets, and the proofs of a connection (sections 4 and 7).",
    );
    let mut story = RosterVectorFixture::build(&mut book)?;
    story.chain(&mut book)?;
    position::write(&mut book, &story)?;
    shape::write(&mut book, &story)?;
    authority::write(&mut book, &story)?;
    invites::write(&mut book, &mut story)?;
    tickets::write(&mut book, &story)?;
    connection::write(&mut book, &story)?;
    Ok(book)
}

/// A team whose roster has every kind of entry.
///
/// Ada creates it and stays an admin. Ben joins by an invite and is rekeyed twice. Cyn is added and
/// becomes an admin. Dan is added and removed. A second invite is revoked. Eve is a stranger.
struct RosterVectorFixture {
    ada: Identity,
    ben: Identity,
    cyn: Identity,
    dan: Identity,
    eve: Identity,
    roster: Roster,
    /// The `$shared` references to the roster entries, in order.
    entries: Vec<Value>,
    /// The ticket that Ben used.
    ticket: InviteTicket,
    rng: SeededRandom,
}

impl RosterVectorFixture {
    fn build(book: &mut VectorFileBuilder) -> Result<Self, VectorWriteError> {
        let [ada, ben, cyn, dan, eve] =
            [("ada", 11), ("ben", 12), ("cyn", 13), ("dan", 14), ("eve", 15)]
                .map(|(name, number)| book.add_identity(name, number));
        let founder = Member { role: Role::Admin, ..member(&ada, "ada", "laptop")? };
        let name = or_write_error("name", "The \u{c4}lchemists".parse())?;
        let genesis =
            or_write_error("genesis", sign_genesis(&name, &founder, START, &ada.signing))?;
        let founded = or_write_error("genesis", Roster::from_entries([&genesis]))?;
        let mut rng = SeededRandom::new(16);
        let mut story = RosterVectorFixture {
            ada: ada.clone(),
            ben: ben.clone(),
            cyn: cyn.clone(),
            dan: dan.clone(),
            eve,
            roster: Roster::new(),
            entries: Vec::new(),
            ticket: ticket(&founded, "ben", Self::time_of_entry(1), &mut rng)?,
            rng,
        };
        story.append_entry(book, genesis)?;

        story.sign_and_append(book, &ada, &create(&story.ticket))?;
        let label = or_write_error("label", "desk".parse())?;
        let redeem = story.ticket.redeem(&story.ticket.team, &ben, &label);
        story.sign_and_append(book, &ben, &or_write_error("redeem", redeem)?)?;

        story.sign_and_append(book, &ada, &add(&member(&cyn, "cyn", "mini")?))?;
        story.sign_and_append(book, &ada, &add(&member(&dan, "dan", "box")?))?;
        story.sign_and_append(book, &ada, &role(cyn.machine(), Role::Admin))?;
        story.sign_and_append(book, &cyn, &remove(dan.machine()))?;
        story.sign_and_append(book, &ben, &rekey(ben.machine(), 0x41))?;
        story.sign_and_append(book, &ada, &rekey(ben.machine(), 0x42))?;

        let second = story.invite("dan")?;
        story.sign_and_append(book, &ada, &create(&second))?;
        story.sign_and_append(book, &cyn, &Op::InviteRevoke { invite_id: second.invite_id })?;
        Ok(story)
    }

    /// The time of the entry at this number.
    fn time_of_entry(seq: usize) -> Ms {
        let minutes = u64::try_from(seq).unwrap_or(u64::MAX);
        START.plus(minutes.saturating_mul(60_000))
    }

    /// The time of the next entry.
    fn now(&self) -> Ms {
        Self::time_of_entry(self.entries.len())
    }

    /// Builds the next entry of the example roster, signed by `who`.
    fn next(&self, who: &Identity, op: &Op) -> Result<Value, VectorWriteError> {
        or_write_error("entry", self.roster.sign_next(op, self.now(), &who.signing))
    }

    fn sign_and_append(
        &mut self,
        book: &mut VectorFileBuilder,
        who: &Identity,
        op: &Op,
    ) -> VectorWriteResult {
        let entry = self.next(who, op)?;
        self.append_entry(book, entry)
    }

    fn append_entry(&mut self, book: &mut VectorFileBuilder, entry: Value) -> VectorWriteResult {
        or_write_error("entry", self.roster.apply(&entry, None))?;
        let name = format!("entry {}", self.entries.len());
        self.entries.push(book.share(name, entry));
        Ok(())
    }

    /// A ticket for an invite made now.
    fn invite(&mut self, person: &str) -> Result<InviteTicket, VectorWriteError> {
        let now = self.now();
        ticket(&self.roster, person, now, &mut self.rng)
    }

    /// Returns a ticket that is valid for a minute, with an ID that the example roster never used.
    fn unused(&self) -> Result<InviteTicket, VectorWriteError> {
        let invite_id = or_write_error("id", "01KZZZZZZZZZZZZZZZZZZZZZZZ".parse())?;
        let expires = self.now().plus(60_000);
        Ok(InviteTicket { invite_id, expires, ..self.ticket.clone() })
    }

    /// Returns the arguments for applying `entry` after the first `seq` entries.
    fn on(&self, seq: usize, entry: &Value) -> Value {
        let before: Vec<&Value> = self.entries.iter().take(seq).collect();
        json!({"entries": before, "entry": entry})
    }

    /// Adds cases that apply each entry after its predecessors and replay the whole chain.
    fn chain(&self, book: &mut VectorFileBuilder) -> VectorWriteResult {
        for (seq, entry) in self.entries.iter().enumerate() {
            let kind = match self.roster.entries().get(seq) {
                Some(entry) => entry.op().name(),
                None => "?",
            };
            let name = format!("the story: {kind}, entry {seq}");
            book.record_result(name, "roster_apply", self.on(seq, entry))?;
        }
        book.record_result("the whole story", "roster_replay", json!({"entries": self.entries}))?;
        let mut fields = self.next(&self.ada, &rekey(self.ada.machine(), 0x43))?;
        drop_member(&mut fields, "sig");
        let input =
            json!({"seed": super::builder::text(&*self.ada.signing.seed()), "fields": fields});
        book.record_result("signing an entry", "roster_sign", input)
    }

    /// Adds a case for an entry that can be appended to the complete example roster.
    fn applies(
        &self,
        book: &mut VectorFileBuilder,
        name: &str,
        who: &Identity,
        op: &Op,
    ) -> VectorWriteResult {
        let entry = self.next(who, op)?;
        book.record_result(name, "roster_apply", self.on(self.entries.len(), &entry))
    }

    /// Adds a case for an entry that is refused when appended to the complete example roster.
    fn fails(
        &self,
        book: &mut VectorFileBuilder,
        name: &str,
        who: &Identity,
        op: &Op,
        code: Code,
    ) -> VectorWriteResult {
        let entry = self.next(who, op)?;
        self.fails_raw(book, name, &entry, code)
    }

    fn fails_raw(
        &self,
        book: &mut VectorFileBuilder,
        name: &str,
        entry: &Value,
        code: Code,
    ) -> VectorWriteResult {
        book.expect_refusal(name, "roster_apply", self.on(self.entries.len(), entry), code)
    }
}

/// A ticket for an invite of seven days.
fn ticket(
    roster: &Roster,
    person: &str,
    now: Ms,
    rng: &mut SeededRandom,
) -> Result<InviteTicket, VectorWriteError> {
    Ok(InviteTicket {
        v: Version,
        relay: or_write_error("relay", "wss://relay.example/v1/connect".parse())?,
        team: *or_write_error("team", roster.team_id().ok_or("no team"))?,
        invite_id: random::ulid(now, rng),
        secret: Secret32Text::from_bytes(&random::bytes(rng)),
        person: or_write_error("person", person.parse())?,
        expires: now.plus(TTL_MS),
        name: roster.name().cloned(),
    })
}

fn member(who: &Identity, person: &str, label: &str) -> Result<Member, VectorWriteError> {
    Ok(Member {
        machine: *who.machine(),
        enc: *who.enc.public(),
        person: or_write_error("person", person.parse())?,
        role: Role::Member,
        label: or_write_error("label", label.parse())?,
    })
}

fn add(member: &Member) -> Op {
    Op::MemberAdd { member: member.clone() }
}

fn remove(machine: &MachineId) -> Op {
    Op::MemberRemove { machine: *machine }
}

fn role(machine: &MachineId, role: Role) -> Op {
    Op::MemberRole { machine: *machine, role }
}

fn rekey(machine: &MachineId, byte: u8) -> Op {
    Op::MemberRekey { machine: *machine, enc: EncKey::from_bytes(&[byte; 32]) }
}

fn create(ticket: &InviteTicket) -> Op {
    Op::InviteCreate {
        invite_id: ticket.invite_id,
        invite_pub: ticket.invite_pub(),
        person: ticket.person.clone(),
        expires: ticket.expires,
    }
}

fn drop_member(value: &mut Value, name: &str) {
    if let Some(members) = value.as_object_mut() {
        members.remove(name);
    }
}

/// Re-signs an entry as `who`, without validating it.
fn sign_again(mut entry: Value, who: &Identity) -> Result<Value, VectorWriteError> {
    drop_member(&mut entry, "sig");
    let sig = or_write_error("entry", who.signing.sign_value(Domain::Roster, &entry))?;
    entry["sig"] = json!(sig);
    Ok(entry)
}

/// The entry with one member changed, signed again by `who`.
fn changed(
    entry: &Value,
    name: &str,
    value: impl Into<Value>,
    who: &Identity,
) -> Result<Value, VectorWriteError> {
    let mut entry = entry.clone();
    entry[name] = value.into();
    sign_again(entry, who)
}
