//! `messaging people search`.
//! Spec: §11

use messaging_actions::names::DisplayNames;
use messaging_core::peer_text::PeerText;
use messaging_ipc::methods::people::PeopleQuery;
use messaging_ipc::scalars::{Count, Email, Str};
use messaging_ipc::shapes::{Person, Relation};

use crate::context::CliContext;
use crate::error::CliError;
use crate::input::address;
use crate::terminal::render::{CliOutput, OutputTable, TableCell};

/// Find people by the start of their name, or by full email address
///
/// In a team, searches the team's members.
///
/// Examples:
///   messaging people search bo
///   messaging people search bob@example.com --json
///
/// See also: messaging people show, messaging contact list
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct PeopleSearchArgs {
    /// Start of a name, or a full email address
    #[arg(value_name = "QUERY", value_parser = parse_query)]
    query: PeopleQuery,
    /// Show at most this many results
    #[arg(short = 'n', long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=25))]
    limit: u64,
}

fn parse_query(text: &str) -> Result<PeopleQuery, &'static str> {
    if let Ok(email) = crate::input::name::<Email>(text) {
        return Ok(PeopleQuery::Email(email));
    }
    Str::new(text.trim().trim_start_matches('@').to_owned())
        .map(PeopleQuery::Name)
        .map_err(|_| "1 to 64 characters")
}

impl PeopleSearchArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let (found, failed) =
            address::search(&link, self.query, Count::clamped(self.limit)).await?;
        let partial_failure = match failed {
            Some(fault) if found.persons.is_empty() => return Err(fault),
            failed => failed,
        };
        let mut table = OutputTable::new(
            &["PERSON", "NAME", "EMAIL", "ORGANISATION", "RELATION", "ONLINE"],
            "No matching people.",
        );
        let names = DisplayNames::from_persons(&found.persons);
        for person in &found.persons {
            table.add_row(person_row(&names, person));
        }
        let report = CliOutput::of(&found, table.render(&context.screen));
        Ok(if let Some(fault) = partial_failure {
            report.with_note(format!(
                "Only people known on this device are listed: {}.",
                fault.message
            ))
        } else if found.more {
            report.with_note("More people match: type more of the name.")
        } else {
            report
        })
    }
}

fn person_row(names: &DisplayNames, person: &Person) -> [TableCell; 6] {
    let text = |text: &Option<PeerText>| {
        text.as_ref().map_or_else(TableCell::empty, TableCell::from_peer_text)
    };
    [
        TableCell::id(names.typeable_name(&person.person)),
        text(&person.name),
        text(&person.email),
        organisation(person).map_or_else(TableCell::empty, |org| TableCell::from_peer_text(&org)),
        TableCell::new(relation_label(person)),
        person
            .online
            .map_or_else(TableCell::empty, |yes| TableCell::new(if yes { "yes" } else { "no" })),
    ]
}

/// Returns the organisation's display name: the directory's `domain:example.org` without the
/// `domain:` prefix.
pub(super) fn organisation(person: &Person) -> Option<PeerText> {
    let org = person.org.as_ref()?.as_untrusted();
    Some(PeerText::new(org.strip_prefix("domain:").unwrap_or(org)))
}

/// Describes a person's relation to the user.
pub(super) fn relation_label(person: &Person) -> &'static str {
    match person.relation {
        Relation::Own => "you",
        // Team members have no organisation.
        Relation::Org if person.org.is_none() => "your team",
        Relation::Org => "your organisation",
        Relation::Contact => "contact",
        Relation::Stranger => "stranger",
    }
}
