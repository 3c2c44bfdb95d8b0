//! Limits another person to the agents listed for them, as in `messaging grant set ada --agents shop`.
//! Spec: §6.9 "Enforcement"

use messaging_core::ids::{PersonId, SessionName};
use messaging_ipc::methods::agent_list::ExchangeDirection;
use messaging_store::StoreError;

use super::AccessRules;
use crate::clients::lineage;
use crate::store::session_kind::SessionKind;
use crate::store::sessions::SessionRow;
use crate::store::{agent_lists, sessions};

impl AccessRules<'_> {
    /// Whether a message between a person and a session may travel in `direction`.
    pub(super) fn list_admits(
        &self,
        person: &PersonId,
        session: &SessionRow,
        direction: ExchangeDirection,
        is_answer: bool,
    ) -> Result<bool, StoreError> {
        let list = agent_lists::get(self.view, person)?;
        let admits = |session: &SessionRow| match session.kind() {
            SessionKind::Terminal => true,
            SessionKind::Agent
            | SessionKind::Worker
            | SessionKind::Offer
            | SessionKind::Share
            | SessionKind::Guest => list.admits(&session.name, direction, is_answer),
        };
        if list.agents.is_none() {
            return Ok(admits(session));
        }

        // An agent can give any name to a session that it starts. A listed name therefore counts only if the session's
        // ancestors, and the agents that chose its name, are listed too.
        for ancestor in lineage::ancestors(self.view, session.id)? {
            if !sessions::get(self.view, ancestor)?.as_ref().is_some_and(admits) {
                return Ok(false);
            }
        }
        let choosers = lineage::name_choosers(self.view, session.id)?;
        Ok(admits(session) && choosers.iter().all(|name| list.admits(name, direction, is_answer)))
    }

    /// Whether the sender may reach a session, and so may everybody on whose behalf they ask (`chain`).
    pub(super) fn lists_admit_mail(
        &self,
        sender: &PersonId,
        chain: &[&str],
        session: &SessionRow,
        is_answer: bool,
    ) -> Result<bool, StoreError> {
        if self.is_own(sender) {
            return Ok(true);
        }

        for person in askers(sender, chain) {
            if !self.list_admits(&person, session, ExchangeDirection::In, is_answer)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether the sender may be told that no session is called `name`. A name outside their list is refused whether or
    /// not it exists, so that they cannot probe for agents.
    pub(super) fn lists_admit_name(
        &self,
        sender: &PersonId,
        chain: &[&str],
        name: &SessionName,
    ) -> Result<bool, StoreError> {
        for person in askers(sender, chain) {
            if !agent_lists::get(self.view, &person)?.admits(name, ExchangeDirection::In, false) {
                return Ok(self.is_own(sender));
            }
        }
        Ok(true)
    }
}

fn askers(sender: &PersonId, chain: &[&str]) -> impl Iterator<Item = PersonId> {
    chain.iter().filter_map(|person| PersonId::parse(person).ok()).chain([sender.clone()])
}
