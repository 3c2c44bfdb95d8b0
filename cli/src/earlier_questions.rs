//! Finds what has been asked and answered about a line, in the mail that this device keeps.
//! Spec: §11 "Answers"

use std::collections::BTreeMap;

use messaging_core::ids::{Address, PersonId, Ulid};
use messaging_core::time::Ms;
use messaging_ipc::current::call;
use messaging_ipc::latest::{ExportMail, Held};
use messaging_ipc::params::archive::SearchMail;
use messaging_ipc::results::archive::HeldMail;
use messaging_ipc::scalars::{Count, Str, Target};
use messaging_ipc::shapes::Direction;
use messaging_transcripts::{CodeQuestion, QuestionSubject};

use crate::context::DaemonLink;
use crate::error::CliError;

/// How many pages of one correspondence are read, with 200 messages on each.
const MAX_PAGES: usize = 50;

/// A question about the same code.
pub(crate) struct EarlierQuestion {
    pub(crate) id: Ulid,
    /// Who was asked, or who asked.
    pub(crate) colleague: PersonId,
    pub(crate) words: String,
    /// When it was answered, or else asked.
    pub(crate) at: Ms,
    /// `None` while it waits.
    pub(crate) answer: Option<String>,
    pub(crate) answer_id: Option<Ulid>,
}

/// Lists the answered and the waiting questions that this device has sent, or has received, oldest first.
pub(crate) async fn find(
    link: &DaemonLink<'_>,
    subject: &QuestionSubject,
    direction: Direction,
) -> Result<Vec<EarlierQuestion>, CliError> {
    let reference = &subject.reference;
    let name = reference
        .lines
        .as_ref()
        .map_or(reference.commit.clone(), |lines| format!("{}:", lines.path));
    let Ok(query) = Str::new(format!("{name} commit")) else { return Ok(Vec::new()) };
    let search = SearchMail {
        query,
        with: None,
        since: None,
        cursor: None,
        limit: Count::clamped(u64::MAX),
    };
    let hits = link.call::<call::MailSearch>(&search).await?.hits;

    // A hit has neither the whole text nor the answer. The hits come newest first, so the oldest time remains.
    let starts: BTreeMap<_, _> = hits
        .into_iter()
        .filter(|hit| hit.direction == direction)
        .filter_map(|hit| Some(((hit.peer.person, hit.peer.agent?), hit.at)))
        .collect();
    let mut questions = Vec::new();
    for ((person, session), since) in starts {
        let mail = export(link, Address { person, session, label: None }, since).await?;
        let asked = mail.iter().filter(|message| message.direction == direction);
        questions.extend(asked.filter_map(|question| describe(question, &mail, subject)));
    }
    questions.sort_by_key(|question| question.at);
    Ok(questions)
}

async fn export(
    link: &DaemonLink<'_>,
    peer: Address,
    since: Ms,
) -> Result<Vec<HeldMail>, CliError> {
    let mut params = ExportMail::default();
    params.with = Some(Target::Agent(peer));
    params.since = Some(since);
    params.limit = Count::clamped(u64::MAX);

    let mut mail = Vec::new();
    for _ in 0..MAX_PAGES {
        let page = link.call::<call::MailExport>(&params).await?;
        mail.extend(page.entries.into_iter().filter_map(|entry| match entry {
            Held::Mail(message) => Some(message),
            _ => None,
        }));
        let Some(cursor) = page.cursor else { break };
        params.cursor = Some(Str::new(cursor)?);
    }
    Ok(mail)
}

/// Returns `None` for a message about something else, and for a question that has ended without an answer.
fn describe(
    question: &HeldMail,
    mail: &[HeldMail],
    subject: &QuestionSubject,
) -> Option<EarlierQuestion> {
    let text = question.message.as_ref()?.text();
    let parts = CodeQuestion::parse(&text);
    if !subject.is_subject_of(&parts) || question.stage.is_final() {
        return None;
    }

    let is_reply = |reply: &&HeldMail| {
        reply.reply_to == Some(question.id) && reply.direction != question.direction
    };
    let reply = mail.iter().rev().find(is_reply);
    let answer = match reply {
        Some(reply) => Some(reply.message.as_ref().filter(|answer| !answer.is_automatic())?.text()),
        None => None,
    };
    Some(EarlierQuestion {
        id: question.id,
        colleague: question.peer.person.clone(),
        words: parts.words.to_owned(),
        at: reply.unwrap_or(question).at,
        answer,
        answer_id: reply.map(|reply| reply.id),
    })
}
