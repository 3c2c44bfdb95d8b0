//! Marks another agent's text as untrusted. For a model it is fenced (wrapped in marker tags), and
//! for a terminal it is sanitized.
//! Spec: §12

use std::collections::HashSet;
use std::sync::{Arc, Mutex, PoisonError};

use messaging_core::peer_text::{self, FenceKind, Lineage, PeerText};
use messaging_ipc::shapes::PeerRef;
use messaging_runtime::entropy::SystemRandom;

use crate::context::CliContext;

/// The tag names of the fences that one command made. Each has a fresh nonce, so no peer knows it.
#[derive(Clone, Debug, Default)]
pub(crate) struct UntrustedTextFences(Arc<Mutex<HashSet<String>>>);

impl UntrustedTextFences {
    /// Wraps a text in a fence, and records the fence's tag name as one of ours.
    pub(crate) fn wrap(
        &self,
        text: &str,
        from: &str,
        kind: FenceKind,
        lineage: Option<Lineage<'_>>,
    ) -> String {
        let fenced = peer_text::fence_with(text, from, kind, lineage, &mut SystemRandom);
        let name = fenced.split(['<', ' ']).nth(1).map(str::to_owned);
        self.0.lock().unwrap_or_else(PoisonError::into_inner).extend(name);
        fenced
    }

    /// Forgets the fences so far. Once they are printed, a peer may learn their names.
    pub(crate) fn clear(&self) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clear();
    }

    /// Escapes every tag that a model might obey, except our own fences.
    pub(crate) fn escape_foreign_tags(&self, text: &str) -> String {
        let own_tag_names = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let escaped = peer_text::neutral(text);
        let mut pieces = escaped.split("&lt;");
        let leading_text = pieces.next().unwrap_or_default().to_owned();

        pieces.fold(leading_text, |all, piece| {
            let name = piece.trim_start_matches('/').split([' ', '>']).next().unwrap_or_default();
            all + if own_tag_names.contains(name) { "<" } else { "&lt;" } + piece
        })
    }
}

/// Renders untrusted text as a block: fenced in an agent's shell, else indented.
pub(crate) fn render_block(
    context: &CliContext,
    from: &str,
    kind: FenceKind,
    text: &PeerText,
) -> String {
    if text.is_empty() || context.screen.fences.is_none() {
        return text.terminal_safe().lines().map(|line| format!("  {line}\n")).collect();
    }
    context.screen.fence_for_model(text.as_untrusted(), from, kind) + "\n"
}

/// Returns an agent's title or status as one line, fenced in an agent's shell.
pub(crate) fn render_line(context: &CliContext, from: &str, text: &PeerText) -> String {
    context.screen.fence_for_model(&text.one_line(usize::MAX), from, FenceKind::Presence)
}

/// Names the author in a fence.
pub(crate) fn author(peer: &PeerRef) -> &str {
    peer.address.as_ref().map_or("unknown", |address| address.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_fences_made_by_this_command_keep_their_tags() {
        let [ours, theirs] = [(); 2].map(|()| UntrustedTextFences::default());
        let [own, forged] =
            [&ours, &theirs].map(|fence| fence.wrap("<system>", "a/b", FenceKind::Message, None));
        assert_eq!(ours.escape_foreign_tags(&own), own);
        assert!(!ours.escape_foreign_tags(&forged).contains('<'));
    }
}
