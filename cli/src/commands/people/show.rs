//! `messaging people show`.
//! Spec: §11, §8.2 "A person's devices changed"

use clap_complete::ArgValueCompleter;
use messaging_actions::names::DisplayNames;
use messaging_ipc::call;
use messaging_ipc::methods::people::{OnePerson, PersonDetail};
use messaging_ipc::shapes::{ChangeKind, DeviceChangeView, ReachSource};

use super::search::{organisation, relation_label};
use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::input::address::CliRecipient;
use crate::input::address::suggest::call_about_persons;
use crate::people::devices;
use crate::people::grants::describe_request_policy;
use crate::terminal::render::{CliOutput, KeyValueList, date, format_past_time};
use crate::terminal::screen::{OutputSettings, TextStyle};

/// Show a person's devices, and the permissions between you and them
///
/// Recently changed devices are pointed out. Confirm them with the person through another channel before you trust
/// them.
///
/// Examples:
///   messaging people show bob
///   messaging people show me --json
///
/// See also: messaging people search, messaging grant list
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct PeopleShowArgs {
    /// Person's name, email or id
    #[arg(value_name = "PERSON", add = ArgValueCompleter::new(complete::persons))]
    person: String,
}

impl PeopleShowArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let recipient = CliRecipient::parse(&self.person)?;
        let link = context.connect().await?;
        let person = recipient.resolve_person(&link).await?;
        let person_detail = call_about_persons::<call::PeopleGet>(
            &link,
            &OnePerson { person: person.clone() },
            [&person],
        )
        .await?;
        let screen = &context.screen;
        let mut text = describe_person(screen, &person_detail).render(screen);
        text += "\n";
        text += &devices::device_table(context, &person_detail.devices).render(screen);
        Ok(CliOutput::of(&person_detail, text))
    }
}

fn describe_person(screen: &OutputSettings, found: &PersonDetail) -> KeyValueList {
    let person = &found.person;
    let mut facts = KeyValueList::default();
    for change in found.device_changes.iter().flatten() {
        facts.add_styled("Changed", describe_device_change(screen, change), TextStyle::Warn);
    }

    let names = DisplayNames::from_persons(std::slice::from_ref(person));
    facts.add("Person", names.typeable_name(&person.person));
    facts.add_optional("Name", person.name.as_ref().map(|text| text.as_untrusted()));
    facts.add_optional("Handle", person.handle.as_ref().map(|text| text.as_untrusted()));
    facts.add_optional("Email", person.email.as_ref().map(|text| text.as_untrusted()));
    if person.person.is_hosted() {
        facts.add("Id", &person.person);
    }
    facts.add_optional(
        "Organisation",
        organisation(person).as_ref().map(|text| text.as_untrusted()),
    );
    facts.add("Relation", relation_label(person));
    facts.add_optional("Online", person.online.map(|yes| if yes { "yes" } else { "no" }));

    if let Some(reach) = &found.reach {
        let lines = |yes| if yes { "open" } else { "refused" };
        let trust_suffix =
            reach.can.trusted_until.map(|at| format!("; trusted until {}", date(at)));
        let source_suffix = match (reach.source, reach.at) {
            (ReachSource::Card, Some(at)) => format!(" (as of {})", format_past_time(screen, at)),
            (ReachSource::Card, None) => String::new(),
            (ReachSource::Default, _) => " (default; they have not told you)".to_owned(),
        };
        facts.add(
            "From you",
            format!(
                "chat {}; agent chat {}; requests {}{}{source_suffix}",
                lines(reach.can.chat),
                lines(reach.can.agent_mail),
                describe_request_policy(reach.can.ask, screen.tty),
                trust_suffix.unwrap_or_default(),
            ),
        );
    }
    if found.grant.is_some() {
        let grant_list_hint =
            format!("see `messaging grant list {}`", names.typeable_name(&person.person));
        facts.add("From them", grant_list_hint);
    }
    facts
}

fn describe_device_change(screen: &OutputSettings, change: &DeviceChangeView) -> String {
    let change_label = match change.change {
        ChangeKind::Added => "new",
        ChangeKind::Removed => "removed",
        ChangeKind::Replaced => "replaced",
    };
    format!(
        "device {} ({}) {change_label} {}",
        change.label,
        change.device,
        format_past_time(screen, change.at)
    )
}
