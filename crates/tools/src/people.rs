//! Finds people in a directory realm, where an address needs a person's id but an agent knows only
//! their handle.
//! Spec: §11 "Addresses"

use messaging_core::code::Code;
use messaging_core::ids::{Address, PersonId};
use messaging_core::random::Random;
use messaging_ipc::call::ContactsFind;
use messaging_ipc::methods::people::{FindContacts, FoundContacts, PeopleQuery};
use messaging_ipc::scalars::{Count, Email, Str};
use messaging_ipc::shapes::Person;

use crate::AgentTools;
use crate::address::{ResolvedToolAddress, ToolAddress};
use crate::error::ToolError;
use crate::guard::GUARDED;
use crate::link::{AgentLink, ToolSession};

/// The error codes that mean the directory did not answer a search.
const NO_ANSWER: [Code; 3] =
    [Code::DirectoryUnavailable, Code::RelayUnavailable, Code::RateLimited];

const FIND_OR_SUGGEST: &str = "use an address that messaging_contacts lists. \
For a new contact, send to \"me\" with their email address in request.contact.";

impl<L: AgentLink, R: Random + Send> AgentTools<L, R> {
    /// Resolves an address: replaces `me` and, in a directory realm, a handle or an email address with the person's id.
    pub(crate) async fn resolve_address(
        &self,
        mut address: ToolAddress,
        session: &ToolSession,
    ) -> Result<ResolvedToolAddress, ToolError> {
        let own_person = session.person();
        if let ToolAddress::Email(email, agent) = address {
            if own_person.as_ref().is_some_and(|own| !own.is_hosted()) {
                return Err(ToolError::new(
                    Code::InvalidRequest,
                    "team members are addressed by name, not by email",
                ));
            }
            let person = self.resolve_email(email).await?;
            address = match agent {
                Some((session, label)) => ToolAddress::Agent(Address { person, session, label }),
                None => ToolAddress::Person(person),
            };
        }

        let person = match &mut address {
            ToolAddress::Person(person) => Some(person),
            ToolAddress::Agent(agent) => Some(&mut agent.person),
            _ => None,
        };
        if let Some(person) = person.filter(|person| !person.is_hosted())
            && own_person.as_ref().is_some_and(PersonId::is_hosted)
        {
            *person = self.resolve_handle(person.as_str()).await?;
        }
        address
            .resolve_me(own_person.as_ref())
            .ok_or_else(|| ToolError::new(Code::NoIdentity, "this device has no identity yet"))
    }

    /// Whether `place` is a chat that the agent is allowed to write to.
    pub(crate) async fn is_allowed_recipient(
        &self,
        place: &ResolvedToolAddress,
        session: &ToolSession,
    ) -> bool {
        let Some(names) = &self.recipients else { return false };
        let ResolvedToolAddress::Person(person) = place else {
            return matches!(place, ResolvedToolAddress::Own(_));
        };
        for name in names {
            let resolved_address =
                self.resolve_address(ToolAddress::Person(name.clone()), session).await;
            if matches!(resolved_address, Ok(ResolvedToolAddress::Person(resolved_address)) if resolved_address == *person)
            {
                return true;
            }
        }
        false
    }

    /// Finds colleagues and contacts by the start of a name or handle. If the directory does not
    /// answer, returns only the matches known on this device, together with the directory's error.
    pub(crate) async fn find_contacts(
        &self,
        start: Str<1, 64>,
    ) -> Result<(FoundContacts, Option<ToolError>), ToolError> {
        let query = PeopleQuery::Name(start);
        let limit = Count::clamped(u64::MAX);
        let params = FindContacts { query, limit, local: false };
        match self.call_daemon::<ContactsFind>(&params).await {
            Err(error) if NO_ANSWER.contains(&error.code) => {
                let local_params = FindContacts { local: true, ..params };
                Ok((self.call_daemon::<ContactsFind>(&local_params).await?, Some(error)))
            }
            found => Ok((found?, None)),
        }
    }

    async fn resolve_handle(&self, handle: &str) -> Result<PersonId, ToolError> {
        let is_match = |person: &Person| {
            person.handle.as_ref().is_some_and(|theirs| theirs.as_untrusted() == handle)
        };
        self.find_only_person(handle, &format!("the handle \"{handle}\""), is_match).await
    }

    async fn resolve_email(&self, email: Email) -> Result<PersonId, ToolError> {
        // An agent may not look up a whole address, but it may search its organisation for the start of one.
        let start = email.as_str().split_inclusive('@').next().unwrap_or_default();
        let is_match = |person: &Person| {
            person.email.as_ref().is_some_and(|theirs| theirs.as_untrusted() == email.as_str())
        };
        self.find_only_person(start, "that email address", is_match).await
    }

    /// Searches for `start`, and returns the only match. `name` is for the errors.
    async fn find_only_person(
        &self,
        start: &str,
        name: &str,
        is_match: impl Fn(&Person) -> bool,
    ) -> Result<PersonId, ToolError> {
        let unknown_error = || {
            if self.link.is_guarded() {
                ToolError::new(Code::GuardedTurn, GUARDED)
            } else {
                ToolError {
                    step: Some(FIND_OR_SUGGEST),
                    ..ToolError::new(
                        Code::UnknownAddress,
                        format!("no colleague or contact has {name}"),
                    )
                }
            }
        };
        let (found, failed) =
            self.find_contacts(Str::cut(start).ok_or_else(unknown_error)?).await?;
        let mut matching_persons: Vec<PersonId> =
            found.persons.into_iter().filter(is_match).map(|one| one.person).collect();

        if matching_persons.len() > 1 {
            let ids: Vec<&str> = matching_persons.iter().map(PersonId::as_str).collect();
            let message = format!("{name} matches {}", ids.join(" and "));
            let remedy = Some("use the person's id instead; messaging_contacts shows who is who.");
            return Err(ToolError {
                code: Code::AmbiguousAddress,
                message,
                step: remedy,
                reason: None,
            });
        }
        matching_persons.pop().ok_or_else(|| failed.unwrap_or_else(unknown_error))
    }
}
