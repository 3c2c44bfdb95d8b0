//! Says when an agent will see a message, from the daemon's prediction and what that leaves out.
//! Spec: §8.2 "expect"

use messaging_core::stage::Stage;
use messaging_harness::table::Harness;
use messaging_ipc::call;
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::{Expect, SendResult};

use crate::computer::harness_setup::programs::is_hook_program_intact;
use crate::computer::health::harnesses::has_broken_hook_program;
use crate::context::{CliContext, DaemonLink};

/// What may keep a message from being seen when the daemon expects it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DeliveryCaveats {
    /// Whether the recipient's approval may be needed.
    pub(crate) asks_first: bool,
    fault: Option<LocalFault>,
}

/// A fault on the sender's own device.
#[derive(Clone, Copy, Debug)]
enum LocalFault {
    RelayUnreachable,
    HookProgramBroken,
}

impl DeliveryCaveats {
    /// Looks for a fault on this device that affects the message. JSON output has no forecast in words, and needs none.
    pub(crate) async fn fetch(
        context: &CliContext,
        link: &DaemonLink<'_>,
        result: &SendResult,
    ) -> Self {
        let fault = match (result.stage, result.expect) {
            _ if context.globals.json => None,
            (Stage::Accepted, _) => link.is_offline().await.then_some(LocalFault::RelayUnreachable),
            (Stage::Delivered, Some(Expect::Wake | Expect::NextTurn | Expect::NextPrompt)) => {
                let is_broken = needs_broken_hook_program(context, link, &result.to).await;
                is_broken.then_some(LocalFault::HookProgramBroken)
            }
            _ => None,
        };
        Self { asks_first: false, fault }
    }

    /// Whether a fault on this device replaces the daemon's prediction.
    pub(super) const fn has_local_fault(self) -> bool {
        self.fault.is_some()
    }

    /// Returns the words that follow the recipient's name in a report, if there are any.
    pub(super) fn describe(self, result: &SendResult) -> Option<String> {
        let timing = match (self.fault, result.expect) {
            (Some(LocalFault::RelayUnreachable), _) => Some("queued until the relay is reachable"),
            (Some(LocalFault::HookProgramBroken), _) => Some(
                "may not see it, because its hooks' program is missing or damaged; run `messaging doctor`",
            ),
            // An approval wakes an idle agent.
            (None, Some(Expect::NextPrompt)) if self.asks_first => None,
            // The prediction is from before a wait, in which either device may have reconnected.
            (None, Some(Expect::Offline)) if result.stage != Stage::Accepted => None,
            (None, expect) => expect.map(describe_prediction),
        };
        let approval = self.asks_first.then_some("may need the recipient's approval");
        let hints: Vec<_> = timing.into_iter().chain(approval).collect();
        (!hints.is_empty()).then(|| hints.join("; "))
    }
}

/// Whether an address is that of an agent on this device whose harness is set up with a hook program that does not run.
async fn needs_broken_hook_program(
    context: &CliContext,
    link: &DaemonLink<'_>,
    address: &str,
) -> bool {
    let Ok(contacts) = link.call::<call::ContactsList>(&Nothing {}).await else { return false };
    let agent = contacts.entry(address).filter(|entry| entry.own.is_some());
    let harness = agent.and_then(|entry| Harness::parse(entry.client.as_str()));
    harness.is_some_and(|harness| {
        !is_hook_program_intact() && has_broken_hook_program(context, &[harness])
    })
}

const fn describe_prediction(expect: Expect) -> &'static str {
    match expect {
        Expect::Offline => "waits, because its device is offline",
        Expect::Kept => "will see it when the agent is started",
        Expect::Wake => "will be woken",
        Expect::OnRead => "will see it when it checks its inbox",
        Expect::NextTurn => "will see it at its next turn",
        Expect::NextPrompt => "will see it when next prompted, or now if it asked for it",
    }
}
