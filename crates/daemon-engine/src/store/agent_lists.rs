//! The agents that each other person is limited to, in `kv`.
//! Spec: §6.9 "Enforcement"

use messaging_core::ids::PersonId;
use messaging_ipc::methods::agent_list::AgentList;
use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::kv;

/// Returns a person's list.
pub(crate) fn get(view: &StoreReader<'_>, person: &PersonId) -> Result<AgentList, StoreError> {
    match kv::get(view, &key(person))? {
        Some(text) => parse(&text),
        None => Ok(AgentList::unlimited(person.clone())),
    }
}

/// Returns the lists that limit something.
pub(crate) fn all(view: &StoreReader<'_>) -> Result<Vec<AgentList>, StoreError> {
    let sql = "SELECT value FROM kv WHERE key GLOB ?1 || '*' ORDER BY key";
    let texts: Vec<String> = view.rows(sql, params![kv::AGENT_LIST], |row| row.get(0))?;
    texts.iter().map(|text| parse(text)).collect()
}

/// Replaces a person's list.
pub(crate) fn set(tx: &mut StoreTx<'_>, list: &AgentList) -> Result<(), StoreError> {
    if list.is_unlimited() {
        return kv::delete(tx, &key(&list.person));
    }
    kv::set(tx, &key(&list.person), &serde_json::to_string(list).map_err(|_| StoreError::Other)?)
}

fn key(person: &PersonId) -> String {
    format!("{}{person}", kv::AGENT_LIST)
}

fn parse(text: &str) -> Result<AgentList, StoreError> {
    serde_json::from_str(text).map_err(|_| StoreError::Corrupt)
}
