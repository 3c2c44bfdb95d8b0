//! Decides which mail the judge reads.
//! Spec: §11 "Pre-filter and judge"

use messaging_core::ids::PersonId;
use messaging_store::StoreError;

use super::AccessRules;
use crate::config::MailJudgeConfig;
use crate::inbound::IncomingMail;
use crate::people::approvers;
use crate::store::sessions;

/// Returns the judge, if it reviews mail to and from this person.
pub(crate) fn judge_for_person<'e>(
    rules: &AccessRules<'e>,
    person: &PersonId,
) -> Option<&'e MailJudgeConfig> {
    let judge = rules.config.judge.as_ref()?;
    rules.own_person().is_some_and(|own| own != person).then_some(judge)
}

/// Returns the judge, if it reviews this mail. The person's own mail is reviewed only between two agents, and only if
/// `reviews_own` is set.
pub(crate) fn judge_for_mail<'e>(
    rules: &AccessRules<'e>,

    incoming: &IncomingMail<'_>,
) -> Result<Option<&'e MailJudgeConfig>, StoreError> {
    let from = &incoming.envelope.from;
    if let Some(judge) = judge_for_person(rules, &from.person) {
        return Ok(Some(judge));
    }
    if !rules.realm.is_confirmed(&from.device) {
        return Ok(rules.config.judge.as_ref());
    }
    let judge = rules.config.judge.as_ref().filter(|judge| judge.reviews_own);
    let (Some(judge), Some(sender)) = (judge, rules.realm.device(&from.device)) else {
        return Ok(None);
    };

    // A guest does not count as an agent, so its mail is never held here. If the guest's session ended meanwhile,
    // nothing would show that a stranger wrote the mail.
    let is_agent = |name| {
        sessions::by_name(rules.view, name)
            .map(|row| row.is_some_and(|row| row.kind().is_persons_agent()))
    };
    let is_from_agent = if rules.is_this_device(&from.device) {
        is_agent(incoming.from)?
    } else {
        !rules.is_terminal(&sender.machine, incoming.from)?
            && !approvers::is_typed_on_approver(rules, incoming.envelope, incoming.payload)?
    };
    Ok((is_from_agent && is_agent(incoming.to)?).then_some(judge))
}
