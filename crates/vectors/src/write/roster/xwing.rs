//! Which X-Wing key a roster selects. Every entry applies, whatever its `xwing` holds.

use messaging_core::b64;
use messaging_core::code::Code::BadSignature;
use messaging_core::keys::Identity;
use messaging_core::roster::{Member, Op, Role, Roster, sign_genesis};
use messaging_core::testing::SeededRandom;
use messaging_core::xwing::XWingSecret;
use serde_json::{Value, json};

use super::{START, add, changed, create, drop_member, member, rekey, remove, role, ticket};
use crate::write::builder::{
    VectorFileBuilder, VectorWriteError, VectorWriteResult, or_write_error, text,
};
use crate::write::envelope_fixture::EnvelopeVectorFixture;

/// A roster and its entries.
#[derive(Clone, Default)]
struct XWingRosterFixture {
    roster: Roster,
    entries: Vec<Value>,
}

impl XWingRosterFixture {
    fn with(&self, entry: Value) -> Result<Self, VectorWriteError> {
        let mut next = self.clone();
        or_write_error("entry", next.roster.apply(&entry, None))?;
        next.entries.push(entry);
        Ok(next)
    }

    /// Returns the chain with one more entry, signed by `who`.
    fn then(
        &self,
        who: &Identity,
        op: &Op,
        xwing: Option<&Value>,
    ) -> Result<Self, VectorWriteError> {
        let entry = or_write_error("entry", self.roster.sign_next(op, START, &who.signing))?;
        match xwing {
            Some(xwing) => self.with(changed(&entry, "xwing", xwing.clone(), who)?),
            None => self.with(entry),
        }
    }

    fn selects(
        &self,
        book: &mut VectorFileBuilder,
        name: &str,
        of: &Identity,
        key: Option<&Value>,
    ) -> VectorWriteResult {
        let input = json!({"entries": self.entries, "machine": of.machine()});
        book.expect_result(format!("select: {name}"), "xwing_select", input, json!({"xwing": key}))
    }
}

pub(in crate::write) fn write(
    book: &mut VectorFileBuilder,
    cast: &EnvelopeVectorFixture,
    adas: &str,
) -> VectorWriteResult {
    let EnvelopeVectorFixture { ada, ben, dan, .. } = cast;
    let [first, second] =
        [0x21, 0x22].map(|byte| json!(XWingSecret::from_seed([byte; 32]).public().encode()));
    let team = team(book, cast, adas, &first)?;
    team.selects(book, "a genesis", ada, Some(&json!(adas)))?;
    team.selects(book, "an invite.redeem", ben, Some(&first))?;

    let added = team.then(ada, &add(&member(dan, "dan", "box")?), Some(&second))?;
    added.selects(book, "a member.add, which an admin signs", dan, None)?;
    let rotated = added.then(dan, &rekey(dan.machine(), 0x41), Some(&second))?;
    rotated.selects(book, "the first rekey after a member.add", dan, Some(&second))?;

    let new_key = rekey(ben.machine(), 0x42);
    for (name, by, op, xwing, selected) in [
        ("a rekey", ben, &new_key, Some(&second), Some(&second)),
        ("a rekey without xwing", ben, &new_key, None, None),
        ("an admin's rekey", ada, &new_key, Some(&second), None),
        (
            "an entry that sets no enc",
            ada,
            &role(ben.machine(), Role::Admin),
            Some(&second),
            Some(&first),
        ),
        ("a removed device", ada, &remove(ben.machine()), None, None),
    ] {
        team.then(by, op, xwing)?.selects(book, name, ben, selected)?;
    }

    for (name, xwing) in malformed(adas)? {
        team.then(ben, &new_key, Some(&xwing))?.selects(book, name, ben, None)?;
    }

    let mut stripped = team.then(ben, &new_key, Some(&second))?.entries.pop().unwrap_or_default();
    drop_member(&mut stripped, "xwing");
    let input = json!({"entries": team.entries, "entry": stripped});
    book.expect_refusal("apply: xwing removed by the relay", "roster_apply", input, BadSignature)
}

/// Returns a team that Ada created and Ben joined, each with an X-Wing key.
fn team(
    book: &mut VectorFileBuilder,
    EnvelopeVectorFixture { ada, ben, .. }: &EnvelopeVectorFixture,
    adas: &str,
    bens: &Value,
) -> Result<XWingRosterFixture, VectorWriteError> {
    let founder = Member { role: Role::Admin, ..member(ada, "ada", "laptop")? };
    let name = or_write_error("name", "Hybrid".parse())?;
    let genesis = or_write_error("genesis", sign_genesis(&name, &founder, START, &ada.signing))?;
    let founded = XWingRosterFixture::default().with(changed(&genesis, "xwing", adas, ada)?)?;

    let invite = ticket(&founded.roster, "ben", START, &mut SeededRandom::new(17))?;
    let label = or_write_error("label", "desk".parse())?;
    let redeem = or_write_error("redeem", invite.redeem(&invite.team, ben, &label))?;
    let mut team = founded.then(ada, &create(&invite), None)?.then(ben, &redeem, Some(bens))?;

    for (seq, entry) in team.entries.iter_mut().enumerate() {
        *entry = book.share(format!("entry {seq}"), entry.take());
    }
    Ok(team)
}

fn malformed(valid: &str) -> Result<[(&'static str, Value); 7], VectorWriteError> {
    let [a, b, rest @ ..] = or_write_error("key", b64::decode_array::<1_216>(valid))?;
    let starting = |start: &[u8]| json!(text(&[start, rest.as_slice()].concat()));
    Ok([
        ("a coefficient of 3,329", starting(&[0x01, (b & 0xf0) | 0x0d])),
        ("a key of 1,215 bytes", starting(&[b])),
        ("a key of 1,217 bytes", starting(&[0, a, b])),
        ("base64url with padding", json!(format!("{valid}=="))),
        ("an empty key", json!("")),
        ("a number", json!(7)),
        ("null", Value::Null),
    ])
}
