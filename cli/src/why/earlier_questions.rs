//! Finds what has been asked and answered about a line, in the mail that this device keeps.
//! Spec: §11 "Answers"

use messaging_core::ids::{PersonId, Ulid};
use messaging_core::time::Ms;
use messaging_ipc::call;
use messaging_ipc::methods::archive::{ExportMail, Held, HeldMail, SearchMail};
use messaging_ipc::scalars::{Count, List, Str};
use messaging_ipc::shapes::Direction;
use messaging_transcripts::{CodeQuestion, QuestionSubject};

use crate::context::DaemonLink;
use crate::error::CliError;

/// How many pages of questions and replies are read, with 200 messages on each.
const MAX_PAGES: usize = 10;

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

    // A hit has neither the whole text nor the answer.
    let ids = hits.iter().filter(|hit| hit.direction == direction).map(|hit| hit.id);
    let Ok(ids) = List::new(ids.collect()) else { return Ok(Vec::new()) };
    let mail = export(link, ids).await?;
    let asked = mail.iter().filter(|message| message.direction == direction);
    let mut questions: Vec<_> =
        asked.filter_map(|question| describe(question, &mail, subject)).collect();
    questions.sort_by_key(|question| question.at);
    Ok(questions)
}

/// Returns these questions with their replies.
async fn export(
    link: &DaemonLink<'_>,
    questions: List<Ulid, 1, 200>,
) -> Result<Vec<HeldMail>, CliError> {
    let mut params = ExportMail {
        questions: Some(questions),
        limit: Count::clamped(u64::MAX),
        ..ExportMail::default()
    };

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
        reply.reply_to == Some(question.id)
            && reply.direction != question.direction
            && reply.peer.person == question.peer.person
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
