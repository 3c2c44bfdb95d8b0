//! Describes a request, a permission prompt, a task or an agent. Every view draws this, and chooses no fact itself.
//! Spec: §11

mod agent;
mod held_message;
mod prompt;
mod request;
mod task;

use messaging_core::peer_text::PeerText;
use messaging_core::time::Ms;
use messaging_ipc::shapes::DelegationSummary;

use crate::action::UserAction;
use crate::content::DisplayedBody;
use crate::lossless_text::LosslessEscapedText;
use crate::names::DisplayNames;
use crate::worker_rows::StateTone;
pub use held_message::{held_message, send_grant_hint, without_files};
pub use request::RequestRecipient;
pub use task::task_tone;

/// One thing that the person reads whole. Its texts may be a peer's, so a view escapes them.
#[derive(Debug, Default)]
pub struct ItemDetail {
    pub title: String,
    /// Whom it is from or about.
    pub subject: String,
    pub facts: Vec<DetailFact>,
    /// What the person must know before choosing, in our own words.
    pub warnings: Vec<&'static str>,
    /// Long texts, each with its heading, which may be empty.
    pub sections: Vec<(String, DetailBody)>,
    /// The most likely choice comes first.
    pub choices: Vec<DetailChoice>,
}

/// A short value with its label.
#[derive(Debug)]
pub struct DetailFact {
    pub label: &'static str,
    pub value: FactValue,
    pub tone: StateTone,
    pub audience: FactAudience,
}

#[derive(Debug)]
pub enum FactValue {
    Text(String),
    Past(Ms),
    Future(Ms),
}

/// Who gets a fact. A script gets ids and the protocol's words, where a person gets a title and everyday words.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FactAudience {
    All,
    Person,
    Script,
}

#[derive(Debug)]
pub enum DetailBody {
    Text(PeerText),
    /// A command or a path, in which every character matters.
    Exact(LosslessEscapedText),
    Message(DisplayedBody),
}

/// Something that the person can do with an item.
#[derive(Debug)]
pub struct DetailChoice {
    pub label: &'static str,
    /// The action. A text that the person has yet to type is empty.
    pub action: UserAction,
    /// What the person reads first. Without it, the daemon describes the answer.
    pub question: Option<String>,
    /// The arguments of `messaging` that do the same.
    pub command: String,
}

impl DetailChoice {
    fn new(label: &'static str, action: UserAction, command: String) -> Self {
        Self { label, action, question: None, command }
    }

    fn with_question(self, question: impl Into<String>) -> Self {
        Self { question: Some(question.into()), ..self }
    }
}

impl ItemDetail {
    /// Lists the facts that a screen shows.
    pub fn shown_facts(&self) -> impl Iterator<Item = &DetailFact> {
        self.facts.iter().filter(|fact| fact.audience != FactAudience::Script)
    }

    fn new(title: impl Into<String>, subject: impl Into<String>) -> Self {
        Self { title: title.into(), subject: subject.into(), ..Self::default() }
    }

    fn add_value(&mut self, label: &'static str, value: FactValue) -> &mut DetailFact {
        let index = self.facts.len();
        self.facts.push(DetailFact {
            label,
            value,
            tone: StateTone::Plain,
            audience: FactAudience::All,
        });
        &mut self.facts[index]
    }

    fn add(&mut self, label: &'static str, text: impl ToString) -> &mut DetailFact {
        self.add_value(label, FactValue::Text(text.to_string()))
    }

    fn add_optional(&mut self, label: &'static str, text: Option<&PeerText>) {
        if let Some(text) = text {
            self.add(label, text.as_untrusted());
        }
    }

    fn add_chain(&mut self, names: &DisplayNames, chain: Option<&DelegationSummary>) {
        for (label, text) in chain.into_iter().flat_map(|chain| chain_facts(names, chain)) {
            self.add(label, text).tone = StateTone::Warn;
        }
    }
}

/// Describes a delegation chain, if it adds anything to the sender's name.
pub fn chain_facts(names: &DisplayNames, chain: &DelegationSummary) -> Vec<(&'static str, String)> {
    if chain.depth < 2 && chain.scope.is_none() {
        return Vec::new();
    }

    let addresses: Vec<_> =
        chain.addresses.iter().map(|address| names.format_address(address)).collect();
    let mut facts = vec![("Chain", addresses.join(" > "))];
    if let Some(scope) = &chain.scope {
        let labels: Vec<_> = scope.iter().map(ToString::to_string).collect();
        facts.push((
            "Scope",
            if labels.is_empty() { "nothing".to_owned() } else { labels.join(", ") },
        ));
    }
    facts
}
