//! Describes an agent's permission prompt.
//! Spec: §11 "Activity and approvals"

use messaging_ipc::shapes::Approval;

use super::{DetailBody, DetailChoice, FactAudience, FactValue, ItemDetail};
use crate::action::UserAction;
use crate::{permission, wording};

impl ItemDetail {
    /// Describes a prompt with its whole input.
    pub fn of_prompt(approval: &Approval) -> Self {
        let mut detail = Self::new("Permission prompt", approval.asker());
        detail.add("Id", approval.id).audience = FactAudience::Script;
        detail.add("Kind", "permission prompt").audience = FactAudience::Script;
        detail.add("Agent", approval.asker());
        for (label, value) in permission::prompt_context_rows(approval) {
            detail.add(label, value);
        }
        detail.add_value("Arrived", FactValue::Past(approval.since));
        if approval.can_deny {
            detail.add_value("Answer by", FactValue::Future(approval.exp));
        }

        let fields = permission::input_fields(approval).into_iter();
        Self {
            warnings: permission::caveats(approval).collect(),
            sections: fields.map(|field| (field.label, DetailBody::Exact(field.text))).collect(),
            choices: prompt_choices(approval),
            ..detail
        }
    }
}

fn prompt_choices(approval: &Approval) -> Vec<DetailChoice> {
    let id = approval.id;
    let allow = if approval.questions().is_empty() {
        let action = UserAction::Allow(id, wording::describe_answer(approval, true));
        DetailChoice::new("allow once", action, format!("allow {id}"))
            .with_question(permission::once_question(approval))
    } else {
        let action = UserAction::AnswerQuestions(id, String::new());
        DetailChoice::new("answer", action, format!("allow {id} --answer NUMBER"))
            .with_question(permission::HOW_TO_ANSWER)
    };
    let always =
        DetailChoice::new("always", UserAction::AllowAlways(id), format!("allow {id} --always"))
            .with_question(permission::always_question(approval));
    let denial = UserAction::Deny(id, String::new(), wording::describe_answer(approval, false));
    let deny = DetailChoice::new("deny", denial, format!("deny {id}"))
        .with_question(format!("Deny the call of {}; the reason is optional", approval.asker()));

    let choices = [
        approval.can_allow.then_some(allow),
        approval.can_always.then_some(always),
        approval.can_deny.then_some(deny),
    ];
    choices.into_iter().flatten().collect()
}
