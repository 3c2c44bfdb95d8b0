//! A colleague's question, and the agent whose copy can draft the answer.
//! Spec: §11 "Answers"

use std::path::PathBuf;

use messaging_core::ids::SessionName;
use messaging_core::peer_text::PeerText;
use messaging_ipc::methods::answer::EarlierAnswer;
use messaging_ipc::methods::people::AgentView;
use messaging_share::{Exchange, Question, ShareHarness};

/// A question, with the exchange that it continues.
#[derive(Clone, Debug)]
pub struct DraftQuestion {
    /// The name of the person who asks.
    pub asker: String,
    /// The name of the person who answers.
    pub owner: String,
    /// The question.
    pub text: PeerText,
    /// The questions that it follows up, oldest first.
    pub earlier: Vec<EarlierAnswer>,
    /// The agent that was asked, unless the question is for the person.
    pub agent: Option<DraftAgent>,
    /// The harness's id of that agent's conversation.
    pub conversation: Option<String>,
}

/// An agent of Claude Code or Codex on this device.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DraftAgent {
    /// Its name.
    pub name: SessionName,
    /// Its harness.
    pub harness: ShareHarness,
    /// Its folder.
    pub folder: PathBuf,
}

impl DraftAgent {
    /// Returns `None` for an agent of another harness, or without a folder.
    #[must_use]
    pub fn of(agent: &AgentView) -> Option<Self> {
        let folder = PathBuf::from(agent.folder.as_ref()?.as_untrusted());
        let harness = agent.client.as_ref()?.as_str().parse().ok()?;
        folder.is_absolute().then(|| Self { name: agent.agent.clone(), harness, folder })
    }
}

impl DraftQuestion {
    /// Lists the questions of its exchange, oldest first.
    pub(crate) fn texts(&self) -> impl Iterator<Item = &str> {
        let earlier = self.earlier.iter().map(|earlier| &earlier.question);
        earlier.chain([&self.text]).map(PeerText::as_untrusted)
    }

    pub(crate) fn for_model(&self) -> Question {
        let earlier = self.earlier.iter().map(|earlier| Exchange {
            question: earlier.question.as_untrusted().to_owned(),
            answer: earlier.answer.as_untrusted().to_owned(),
        });
        Question {
            asker: self.asker.clone(),
            text: self.text.as_untrusted().to_owned(),
            earlier: earlier.collect(),
        }
    }
}
