//! Finds the person in messaging who made a commit. An author can be forged, so this grants nothing.
//! Spec: §11 "Answers"

mod file;

use messaging_core::code::Code;
use messaging_core::ids::PersonId;
use messaging_core::peer_text::{PeerText, one_line};
use messaging_ipc::call;
use messaging_ipc::methods::people::{OnePerson, PeopleQuery};
use messaging_ipc::scalars::{Count, Str};
use messaging_ipc::shapes::{Person, Relation};
use messaging_runtime::home_file;
use messaging_transcripts::{CommitAuthor, CommitSummary, GitIdentity};
use messaging_worktree::repository::Repository;

pub(crate) use self::file::FILE;
use self::file::{AuthorsFile, NamedPerson};
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::input::address::person::find_person;
use crate::input::address::{CliRecipient, own_person, search};
use crate::terminal::prompt;
use crate::terminal::render::safe_line;

/// The author of a commit that git does not count as the person's own.
pub(crate) struct OtherAuthor<'a> {
    commit: &'a CommitSummary,
    /// `None` for a bot's commit without a single human co-author. Nobody is remembered for that.
    human: Option<CommitAuthor>,
}

impl<'a> OtherAuthor<'a> {
    pub(crate) fn of(repository: &Repository, commit: &'a CommitSummary) -> Option<Self> {
        let is_own = GitIdentity::of(repository).has_made(commit, repository);
        (!is_own).then(|| Self { commit, human: commit.human_author(repository) })
    }

    /// Says that a co-author stands in for a bot, if one does.
    pub(crate) fn describe_stand_in(&self) -> Option<String> {
        let human = self.human.as_ref().filter(|human| human.name != self.commit.author)?;
        Some(format!(
            "A bot made that commit, with {} as its co-author.",
            one_line(&human.name, 60)
        ))
    }

    /// Connects to the daemon, and returns who this device's person is.
    pub(crate) async fn connect<'c>(
        &self,
        context: &'c CliContext,
    ) -> Result<(DaemonLink<'c>, PersonId), CliError> {
        let has_home = context.home()?.exists();
        let explain = |fault: CliError| {
            let is_new =
                !has_home || fault.code == Code::NoIdentity && fault.message.contains("not set up");
            let (cause, remedy) = if is_new {
                ("you have no team yet", "run `messaging invite NAME`.")
            } else {
                (&*fault.message, &*fault.remedy)
            };
            let message = format!("cannot ask {}: {cause}", self.describe()).into();
            let remedy = format!("{remedy} If that is you, add `--to me`.").into();
            CliError { message, remedy, ..fault }
        };
        let link = context.connect().await.map_err(explain)?;
        let own = own_person(&link).await.map_err(explain)?;
        Ok((link, own))
    }

    /// Returns whom the person has named for this author, if that name still means the same person.
    pub(crate) async fn recall(
        &self,
        context: &CliContext,
        link: &DaemonLink<'_>,
    ) -> Result<Option<PersonId>, CliError> {
        let file = home_file::read::<AuthorsFile>(&context.home()?, FILE)?;
        let Some(named) = self.human.as_ref().and_then(|author| file.named(author)) else {
            return Ok(None);
        };
        let current = match look_up(link, &named.person).await {
            Err(fault) if fault.code == Code::NotFound => return Ok(None),
            current => current?,
        };
        if !current.is_same_as(named) {
            return Ok(None);
        }

        // They may replace their devices one by one.
        if current != *named {
            self.remember(context, current)?;
        }
        Ok(Some(named.person.clone()))
    }

    /// Asks the person who this author is, and remembers the answer.
    pub(crate) async fn ask(
        &self,
        context: &CliContext,
        link: &DaemonLink<'_>,
    ) -> Result<PersonId, CliError> {
        let unknown = || {
            let problem = match self.human {
                Some(_) => format!("unknown author {}", self.describe()),
                None => format!("{} seems to be a bot", self.describe()),
            };
            CliError::usage(
                format!("{problem}; nothing was sent"),
                "name the colleague with --to, or yourself with `--to me`.",
            )
        };
        if !context.prints_for_person() || !prompt::can_ask() {
            return Err(unknown());
        }

        let proposal = self.propose(context, link).await?;
        let default = match &proposal {
            Some(person) => format!(" [{}]", link.fetch_name(person).await),
            None => String::new(),
        };
        let question = match self.human {
            Some(_) => format!("Who is {}?", self.describe()),
            None => format!("{} seems to be a bot. Who made this change?", self.describe()),
        };
        let request = format!("Type their name in messaging, or me{default}: ");
        let mut question = format!("{question}\n{request}");
        let person = loop {
            let name = prompt::ask_for_word(&question).await?.ok_or_else(unknown)?;
            if name.is_empty() {
                break proposal.ok_or_else(unknown)?;
            }
            if let Ok(recipient) = CliRecipient::parse(&name) {
                match find_person(link, recipient).await {
                    Err(fault) if fault.code == Code::NotFound => {}
                    found => break found?,
                }
            }
            question = format!("Nobody here is called \"{}\".\n{request}", safe_line(&name));
        };

        self.remember(context, look_up(link, &person).await?)?;
        Ok(person)
    }

    /// Offers to record `chosen` for this author, if the person has named somebody else before.
    pub(crate) async fn offer_correction(
        &self,
        context: &CliContext,
        chosen: Option<&PersonId>,
    ) -> Result<(), CliError> {
        if !context.is_typed_command() || !prompt::can_ask() || context.globals.yes {
            return Ok(());
        }
        // `--to me` needs neither a daemon nor a readable record.
        let file = home_file::read::<AuthorsFile>(&context.home()?, FILE).unwrap_or_default();
        let Some(named) = self.human.as_ref().and_then(|author| file.named(author)) else {
            return Ok(());
        };
        let Ok((link, own)) = self.connect(context).await else { return Ok(()) };
        let chosen = chosen.unwrap_or(&own);
        if *chosen == named.person {
            return Ok(());
        }

        let question = format!(
            "You have said that {} is {}.\nUse {} from now on, and not only this time? [y/N] ",
            self.describe(),
            link.fetch_name(&named.person).await,
            link.fetch_name(chosen).await
        );
        if prompt::ask_yes_or_no(&question).await? {
            self.remember(context, look_up(&link, chosen).await?)?;
        }
        Ok(())
    }

    /// Returns the person in an older record, or else the only colleague with the author's name or address.
    async fn propose(
        &self,
        context: &CliContext,
        link: &DaemonLink<'_>,
    ) -> Result<Option<PersonId>, CliError> {
        let Some(author) = &self.human else { return Ok(None) };
        let first_name = author.name.split_whitespace().next().unwrap_or_default();
        let mailbox = author.email.split('@').next().unwrap_or_default();
        let mut matching = std::collections::BTreeSet::new();
        for start in [first_name, mailbox] {
            let Ok(start) = Str::new(start.to_lowercase()) else { continue };
            let found = search(link, PeopleQuery::Name(start), Count::clamped(u64::MAX)).await;
            let persons = found.into_iter().flat_map(|(people, _)| people.persons);
            let names = [first_name, mailbox, &author.name, &author.email];
            matching.extend(persons.filter(|one| has_name(one, &names)).map(|one| one.person));
        }
        if matching.len() == 1 {
            return Ok(matching.pop_first());
        }

        let mut emails = vec![author.email.as_str()];
        // Version 0.6.0 did not use `.mailmap`.
        if author.email == self.commit.email {
            emails.push(&self.commit.recorded_email);
        }
        let file = home_file::read::<AuthorsFile>(&context.home()?, FILE)?;
        let Some(person) = file.proposal(&emails) else { return Ok(None) };
        let current = look_up(link, person).await.ok().filter(|named| !named.devices.is_empty());
        Ok(current.map(|named| named.person))
    }

    fn remember(&self, context: &CliContext, person: NamedPerson) -> Result<(), CliError> {
        if let Some(author) = &self.human {
            let record = |file: &mut AuthorsFile| file.record(author, person);
            home_file::change(&context.home()?, FILE, record)?;
        }
        Ok(())
    }

    fn describe(&self) -> String {
        let bot = || format!("{} <{}>", self.commit.author, self.commit.email);
        safe_line(&one_line(&self.human.as_ref().map_or_else(bot, ToString::to_string), 120))
    }
}

async fn look_up(link: &DaemonLink<'_>, person: &PersonId) -> Result<NamedPerson, CliError> {
    let detail = link.call::<call::PeopleGet>(&OnePerson { person: person.clone() }).await?;
    let devices = detail.devices.iter().map(|view| view.device).collect();
    Ok(NamedPerson { person: person.clone(), devices })
}

/// A stranger never matches, because anybody can choose their name.
fn has_name(person: &Person, names: &[&str]) -> bool {
    let profile = [&person.name, &person.handle, &person.email];
    let mut own =
        profile.into_iter().flatten().map(PeerText::as_untrusted).chain([person.person.as_str()]);
    person.relation != Relation::Stranger
        && own.any(|own| names.iter().any(|name| name.to_lowercase() == own.to_lowercase()))
}
