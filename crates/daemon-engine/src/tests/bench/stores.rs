//! Prepares a daemon's database before it starts.

use std::collections::BTreeSet;
use std::sync::{LazyLock, Mutex};

use messaging_core::consent::{AskLevel, GrantDraft, Levels, Subject, VerifiedGrant};
use messaging_core::ids::{MachineId, PersonId, RelayUrl, RosterPerson, Ulid};
use messaging_core::jcs;
use messaging_core::roster::Roster;
use messaging_core::testing::SeededRandom;
use messaging_core::time::{Mono, Now};
use messaging_store::{
    BatchEndContext, BatchMode, InputContext, PendingEffects, SqlStore, StateMachine, StoreError,
    StoreTx, TurnLoop,
};

use super::{START, URL};
use crate::identity::IdentityFile;
use crate::store::{LAYOUT, grants, kv, roster};

/// Builds the database of a home that joined this team.
pub(crate) fn home(verified: &Roster, keys: &IdentityFile) -> SqlStore {
    let store = empty_store();
    let me = verified.member(keys.machine()).unwrap();
    let config = kv::IdentityConfig {
        relay_key: None,
        relay: RelayUrl::parse(URL).ok(),
        person: PersonId::from(&me.person),
        label: me.label.clone(),
    };
    let verified = verified.clone();
    let machine = *keys.machine();
    write(store, move |tx| {
        for entry in verified.entries() {
            roster::append(tx, entry.seq(), entry.hash(), entry.canonical().as_str())?;
        }
        kv::set(tx, kv::REALM_ID, verified.team_id().unwrap().as_str())?;
        kv::set(tx, kv::IDENTITY_MACHINE, machine.as_str())?;
        kv::set(tx, kv::IDENTITY_CONFIG, &jcs::to_value(&config).unwrap().to_string())
    })
}

/// Adds grants that accept requests from every other member's agents, already synced to all the
/// person's devices.
pub(crate) fn opened(store: SqlStore, verified: &Roster, keys: &IdentityFile) -> SqlStore {
    let me = verified.member(keys.machine()).unwrap();
    let own = PersonId::from(&me.person);
    let persons: BTreeSet<&RosterPerson> =
        verified.members().map(|member| &member.person).collect();
    let levels = Levels { ask: Some(AskLevel::Open), ..Levels::default() };
    let said: Vec<VerifiedGrant> = persons
        .into_iter()
        .filter(|person| **person != me.person)
        .zip(1..)
        .map(|(person, number)| {
            let subject = Subject::Person(person.into());
            let id = Ulid::from_parts(START.wall, [number; 10]);
            let realm = *verified.team_id().unwrap();
            let draft =
                GrantDraft { realm, id, person: &own, ts: START.wall, subject: &subject, levels };
            draft.sign(&keys.identity.signing).unwrap()
        })
        .collect();
    let machines: Vec<MachineId> = verified.members().map(|member| member.machine).collect();
    write(store, move |tx| {
        for grant in &said {
            grants::put(tx, grant)?;
        }
        machines.iter().try_for_each(|machine| grants::told(tx, machine, START.wall))
    })
}

/// Writes to a database while no daemon is using it.
pub(crate) fn write(
    store: SqlStore,
    act: impl FnOnce(&mut StoreTx<'_>) -> Result<(), StoreError> + 'static,
) -> SqlStore {
    let mut running = TurnLoop::new(store, StoreSetupMachine, SeededRandom::new(1));
    let act: StoreSetupFn = Box::new(act);
    assert!(running.turn(START, [act]).is_empty(), "the write failed");
    running.into_store()
}

/// Copies an empty store, which is several times faster than running the migrations.
pub(super) fn empty_store() -> SqlStore {
    static EMPTY: LazyLock<Mutex<SqlStore>> =
        LazyLock::new(|| Mutex::new(SqlStore::memory(&LAYOUT, &[]).unwrap()));
    SqlStore::copy_of(&EMPTY.lock().unwrap().view(), &LAYOUT).unwrap()
}

struct StoreSetupMachine;

type StoreSetupFn = Box<dyn FnOnce(&mut StoreTx<'_>) -> Result<(), StoreError>>;

impl StateMachine for StoreSetupMachine {
    type In = StoreSetupFn;
    type Out = ();
    type Ticket = ();

    fn batch(_: &StoreSetupFn) -> BatchMode {
        BatchMode::Alone
    }

    fn ticket(&self, _: &StoreSetupFn) {}

    fn handle(
        &mut self,
        turn: &mut InputContext<'_>,
        act: StoreSetupFn,
        _: &mut PendingEffects<()>,
    ) -> Result<(), StoreError> {
        act(&mut turn.tx)
    }

    fn refused(&mut self, (): (), _: StoreError, _: Now, out: &mut PendingEffects<()>) {
        out.push(());
    }

    fn settle(&mut self, _: &mut BatchEndContext<'_>, _: &mut PendingEffects<()>) {}

    fn deadline(&self) -> Option<Mono> {
        None
    }
}
