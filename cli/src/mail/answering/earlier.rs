//! Finds what the person has already told somebody about the line of a question.
//! Spec: §11 "Answers"

use messaging_ipc::shapes::Direction;
use messaging_transcripts::{ChangeStory, QuestionSubject};

use super::question::WaitingQuestion;
use crate::context::CliContext;
use crate::terminal::render::question::render_section;
use crate::terminal::screen::OutputSettings;
use crate::why::earlier_questions;
use crate::why::passages::format_day;

/// How many rows of it the page shows. The person sees all of it before it is sent.
const SHOWN_ROWS: usize = 5;

pub(super) struct GivenAnswer {
    heading: String,
    pub(super) text: String,
}

impl GivenAnswer {
    /// Returns the latest one. Only this clone's copy of the line is compared, because a quote can be forged.
    pub(super) async fn find(
        context: &CliContext,
        question: &WaitingQuestion,
        story: &ChangeStory,
    ) -> Option<Self> {
        // A follow-up is shown with its own exchange.
        if !question.content.earlier.is_empty() {
            return None;
        }
        let subject = QuestionSubject::of(&story.repository, story.change.as_ref()?)?;
        let link = context.connect().await.ok()?;
        let mut questions = earlier_questions::find(&link, &subject, Direction::In).await.ok()?;
        questions.retain(|earlier| earlier.answer.is_some() && earlier.id != question.exchange.id);

        let latest = questions.pop()?;
        let asker = link.fetch_name(&latest.colleague).await;
        let heading = format!("On {} you told {asker}:", format_day(latest.at));
        Some(Self { heading, text: latest.answer? })
    }

    pub(super) fn render(&self, screen: &OutputSettings) -> String {
        let section = render_section(screen, &self.heading, &self.text);
        let mut rows: Vec<_> = section.lines().collect();
        if rows.len() > SHOWN_ROWS {
            rows.splice(SHOWN_ROWS - 1.., ["  […]"]);
        }
        rows.join("\n") + "\n"
    }
}
