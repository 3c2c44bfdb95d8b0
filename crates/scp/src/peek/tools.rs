//! Remembers which tools an endpoint used in each turn, in memory only.

use std::collections::VecDeque;

use messaging_core::peek::TURNS;
use messaging_core::time::Ms;
use messaging_ipc::shapes::{AgentTurn, TurnRole};

/// The most names that a turn lists.
const NAMES: usize = 10;

#[derive(Clone, Default)]
pub(crate) struct ScpTurnTools {
    /// Each name once, in the order of first use.
    pub(super) since_last_turn: Vec<String>,
    /// Those of each assistant turn, with a time just before the daemon stored it.
    turns: VecDeque<(Ms, Vec<String>)>,
}

impl ScpTurnTools {
    pub(crate) fn add(&mut self, tool: &String) {
        if self.since_last_turn.len() < NAMES && !self.since_last_turn.contains(tool) {
            self.since_last_turn.push(tool.clone());
        }
    }

    pub(super) fn end_turn(&mut self, role: TurnRole, now: Ms) {
        let tools = std::mem::take(&mut self.since_last_turn);
        if role == TurnRole::Assistant {
            self.turns.push_back((now, tools));
            self.turns.drain(..self.turns.len().saturating_sub(TURNS));
        }
    }

    pub(super) fn of_turn(&self, turn: &AgentTurn) -> Vec<String> {
        match self.turns.iter().rfind(|(at, _)| *at <= turn.at) {
            Some((_, tools)) if turn.role == TurnRole::Assistant => tools.clone(),
            _ => Vec::new(),
        }
    }
}
