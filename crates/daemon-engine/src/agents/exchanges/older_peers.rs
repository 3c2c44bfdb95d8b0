//! Recognises the notices of versions before 0.6.0, which state a delay only in words.
//! Spec: §11 "After-tool delivery"

use serde_json::Value;

use crate::clients::views;
use crate::store::reminders::AnswerDelayReason;

pub(super) fn delay_in_words(message: &Value) -> Option<AnswerDelayReason> {
    let text = views::preview(message);
    AnswerDelayReason::ALL.into_iter().find(|delay| text.starts_with(delay.notice()))
}
