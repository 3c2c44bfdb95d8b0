//! Groups. The daemon stores their members. This server additionally stores each group's owner, and
//! groups that are still empty.

use std::collections::BTreeMap;

use messaging_core::ids::{GroupName, SessionName};
use messaging_ipc::call as ipc;
use messaging_ipc::methods::group::{ChangeGroup, GROUPS_PER_AGENT, GroupAction, Resolve};
use messaging_ipc::params::KeyOnly;
use messaging_ipc::scalars::{Broadcast, List};
use serde::{Deserialize, Serialize};

use crate::address;
use crate::broker::ScpBroker;
use crate::error::{ScpError, ScpErrorKind, ScpResult};
use crate::hello::ScpConnectionMode;
use crate::methods::ScpCallContext;
use crate::params::ScpUnsupportedParam;
use crate::rules::{ScpAgentSelector, persistent_selectors};
use crate::store::{self, HUMAN, ScpGroupRecord, ScpParticipant};

const MAX_GROUPS: usize = 1_000;

pub(crate) type ScpGroupNames = List<GroupName, 0, GROUPS_PER_AGENT>;

pub(crate) struct ScpGroup {
    /// An endpoint's id. The person owns a group that was made with `messaging group`.
    owner: String,
    pub(crate) members: Vec<SessionName>,
}

impl ScpGroup {
    /// Whether an endpoint may join by itself: it is the owner or descends from it. The person's groups need an invitation.
    fn admits(&self, broker: &ScpBroker, row: &ScpParticipant) -> bool {
        row.id == self.owner
            || (self.owner != HUMAN && broker.is_in_subtree(row, &self.owner))
            || self.members.contains(&row.handle)
    }

    fn is_visible(&self, broker: &ScpBroker, viewer: &ScpParticipant) -> bool {
        broker.controls(viewer, &self.owner) || self.admits(broker, viewer)
    }
}

pub(crate) async fn fetch_groups(broker: &ScpBroker) -> ScpResult<BTreeMap<GroupName, ScpGroup>> {
    let group_records = broker.db.groups()?.into_iter();
    let mut groups: BTreeMap<_, _> = group_records
        .map(|ScpGroupRecord { name, owner }| (name, ScpGroup { owner, members: Vec::new() }))
        .collect();
    for native in
        broker.call::<ipc::GroupList>(&KeyOnly { key: broker.human_endpoint()?.key }).await?.groups
    {
        let default_group = ScpGroup { owner: HUMAN.to_owned(), members: Vec::new() };
        groups.entry(native.name).or_insert(default_group).members = native.members;
    }
    Ok(groups)
}

/// Records a group's owner, so that nobody else can take its name when it is empty.
pub(crate) async fn keep_name(broker: &ScpBroker, name: &GroupName) -> ScpResult<()> {
    let group = fetch_groups(broker)
        .await?
        .remove(name)
        .ok_or_else(|| ScpErrorKind::NotFound.error("no such group"))?;
    let record = ScpGroupRecord { name: name.clone(), owner: group.owner };
    Ok(broker.db.write(|tx| store::put_group(tx, &record))?)
}

/// Gives the person each unowned group that their lists name, so that no agent admits itself by creating it.
pub(crate) fn reserve_for_person<'a>(
    broker: &ScpBroker,
    actor: &ScpParticipant,
    selectors: impl Iterator<Item = &'a ScpAgentSelector>,
) -> ScpResult<()> {
    for selector in selectors {
        if let ScpAgentSelector::Group(name) = selector
            && actor.is_human()
        {
            let records = broker.db.groups()?;
            if records.iter().all(|record| record.name != *name) {
                create(broker, records.len(), name, HUMAN)?;
            }
        }
    }
    Ok(())
}

/// Returns the groups of a session that `viewer` may see.
pub(crate) async fn visible_groups_of(
    broker: &ScpBroker,
    viewer: &ScpParticipant,
    member: &SessionName,
) -> ScpResult<Vec<GroupName>> {
    let groups = fetch_groups(broker).await?.into_iter();
    Ok(groups
        .filter(|(_, group)| group.members.contains(member) && group.is_visible(broker, viewer))
        .map(|(name, _)| name)
        .collect())
}

/// Returns a group's other members, if the sender is one of them or the person.
pub(crate) async fn recipients(
    broker: &ScpBroker,
    sender: &ScpParticipant,
    name: &str,
) -> ScpResult<Vec<SessionName>> {
    let group = fetch_groups(broker).await?.into_iter().find(|(found, _)| found.as_str() == name);
    let group = group
        .filter(|(_, group)| sender.is_at_terminal() || group.members.contains(&sender.handle));
    let Some((name, group)) = group else { return Ok(Vec::new()) };

    // The daemon counts the group's rate. Its limit on members does not apply, because SCP first
    // leaves out those that are out of scope.
    let resolve_params = Resolve { key: sender.key.clone(), to: Broadcast::Group(name) };
    match broker.call::<ipc::GroupResolve>(&resolve_params).await {
        Err(error) if error.kind == ScpErrorKind::RateLimited => Err(error),
        _ => Ok(group.members.into_iter().filter(|member| *member != sender.handle).collect()),
    }
}

fn check_name(name: &GroupName) -> ScpResult<()> {
    if name.as_str().len() > 63 || ["self", "all"].contains(&name.as_str()) {
        return Err(ScpError::invalid(
            "a group's name has at most 63 characters, and is not self or all",
        ));
    }
    Ok(())
}

/// Checks each named group that exists.
async fn check_named_groups(
    broker: &ScpBroker,
    names: &[GroupName],
    is_allowed: impl Fn(&ScpGroup) -> bool,
) -> ScpResult<()> {
    if names.is_empty() {
        return Ok(());
    }
    for name in names {
        check_name(name)?;
    }
    let groups = fetch_groups(broker).await?;
    if names.iter().filter_map(|name| groups.get(name)).all(is_allowed) {
        return Ok(());
    }
    Err(ScpErrorKind::ScopeRefused
        .error("only its owner and the owner's descendants join a group; ask the owner to add you"))
}

/// Checks that an endpoint may join groups by itself.
pub(crate) async fn check_join(
    broker: &ScpBroker,
    row: &ScpParticipant,
    names: &[GroupName],
) -> ScpResult<()> {
    check_named_groups(broker, names, |group| group.admits(broker, row)).await
}

/// Checks that an endpoint may put its descendants into groups.
pub(crate) async fn check_invite(
    broker: &ScpBroker,
    actor: &ScpParticipant,
    names: &[GroupName],
) -> ScpResult<()> {
    check_named_groups(broker, names, |group| broker.controls(actor, &group.owner)).await
}

/// Adds an endpoint to groups. Call it after `check_join` or `check_invite`. Groups that do not
/// exist are created with `owner` as their owner.
pub(crate) async fn join(
    broker: &ScpBroker,
    row: &ScpParticipant,
    owner: &str,
    names: &[GroupName],
) -> ScpResult<()> {
    for name in names {
        let groups = fetch_groups(broker).await?;
        if !groups.contains_key(name) {
            create(broker, groups.len(), name, owner)?;
        }
        apply_group_action(broker, row, GroupAction::Add, name, vec![row.handle.clone()]).await?;
    }
    Ok(())
}

pub(crate) async fn leave_all(broker: &ScpBroker, row: &ScpParticipant) -> ScpResult<()> {
    for name in visible_groups_of(broker, row, &row.handle).await? {
        apply_group_action(broker, row, GroupAction::Remove, &name, vec![row.handle.clone()])
            .await?;
    }
    Ok(())
}

/// Gives the groups that `owner` owns to `heir`.
pub(crate) fn transfer_ownership(broker: &ScpBroker, owner: &str, heir: &str) -> ScpResult<()> {
    for group in broker.db.groups()?.into_iter().filter(|group| group.owner == owner) {
        broker.db.write(|tx| {
            store::put_group(tx, &ScpGroupRecord { owner: heir.to_owned(), ..group })
        })?;
    }
    Ok(())
}

fn create(broker: &ScpBroker, count: usize, name: &GroupName, owner: &str) -> ScpResult<()> {
    check_name(name)?;
    if count >= MAX_GROUPS {
        return Err(ScpErrorKind::RateLimited
            .error(format!("there are {MAX_GROUPS} groups, which is the limit")));
    }
    let group = ScpGroupRecord { name: name.clone(), owner: owner.to_owned() };
    Ok(broker.db.write(|tx| store::put_group(tx, &group))?)
}

async fn apply_group_action(
    broker: &ScpBroker,
    actor: &ScpParticipant,
    action: GroupAction,
    group: &GroupName,
    agents: Vec<SessionName>,
) -> ScpResult<()> {
    let change = ChangeGroup {
        key: actor.key.clone(),
        action,
        group: group.clone(),
        agents: List::new(agents)?,
    };
    broker.call::<ipc::GroupChange>(&change).await.map(drop)
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum ScpGroupAction {
    Create,
    Add,
    Remove,
    Show,
    Ls,
    Drop,
}

#[derive(Deserialize)]
pub(crate) struct ScpGroupParams {
    action: ScpGroupAction,
    name: Option<GroupName>,
    endpoint: Option<String>,
    #[serde(default)]
    rules: ScpUnsupportedParam,
    #[serde(default)]
    scope: ScpUnsupportedParam,
    #[serde(default)]
    r#in: ScpUnsupportedParam,
    #[serde(default)]
    out: ScpUnsupportedParam,
    #[serde(default)]
    allow: ScpUnsupportedParam,
    #[serde(default, alias = "pinned")]
    pin: ScpUnsupportedParam,
}

#[derive(Serialize)]
#[serde(untagged)]
pub(crate) enum ScpGroupResult {
    Listing(Vec<ScpGroupSummary<usize>>),
    Group {
        #[serde(flatten)]
        summary: ScpGroupSummary<Vec<String>>,
        tree: Option<String>,
        rules: BTreeMap<String, ()>,
    },
    Membership {
        name: GroupName,
        endpoint: String,
        member: bool,
    },
    Dropped {
        name: GroupName,
        dropped: bool,
    },
}

#[derive(Serialize)]
pub(crate) struct ScpGroupSummary<Members> {
    name: GroupName,
    owner: String,
    members: Members,
    pinned: bool,
    policy: bool,
}

fn summary<Members>(
    broker: &ScpBroker,
    name: &GroupName,
    group: &ScpGroup,
    members: Members,
) -> ScpGroupSummary<Members> {
    let owner =
        broker.endpoint(&group.owner).map_or_else(|_| "me/".to_owned(), |row| row.address());
    ScpGroupSummary { name: name.clone(), owner, members, pinned: false, policy: false }
}

fn describe(broker: &ScpBroker, name: &GroupName, group: &ScpGroup) -> ScpGroupResult {
    let summary = summary(
        broker,
        name,
        group,
        group.members.iter().map(address::format_local_address).collect(),
    );
    ScpGroupResult::Group {
        tree: (group.owner != HUMAN).then(|| summary.owner.clone()),
        summary,
        rules: BTreeMap::new(),
    }
}

pub(crate) async fn group(
    call @ ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    params: ScpGroupParams,
) -> ScpResult<ScpGroupResult> {
    let ScpGroupParams { action, rules, scope, r#in, out, allow, pin, .. } = params;
    for (name, member) in [
        ("rules", rules),
        ("scope", scope),
        ("in", r#in),
        ("out", out),
        ("allow", allow),
        ("pin", pin),
    ] {
        member.refuse_if_set(name)?;
    }

    if me.is_script && !matches!(action, ScpGroupAction::Ls | ScpGroupAction::Show) {
        return Err(ScpError::no_terminal());
    }

    let _claiming = broker.claiming.lock().await;
    let groups = fetch_groups(broker).await?;
    let name = params.name.ok_or_else(|| ScpError::invalid("name is required"));
    let find_visible_group = |name: &GroupName| {
        groups
            .get(name)
            .filter(|group| group.is_visible(broker, me))
            .ok_or_else(|| ScpErrorKind::NotFound.error("no such group"))
    };

    match action {
        ScpGroupAction::Ls => {
            let visible_groups = groups.iter().filter(|(_, group)| group.is_visible(broker, me));
            Ok(ScpGroupResult::Listing(
                visible_groups
                    .map(|(name, group)| summary(broker, name, group, group.members.len()))
                    .collect(),
            ))
        }
        ScpGroupAction::Create => {
            let name = name?;
            if groups.contains_key(&name) {
                return Err(ScpError::invalid("this group exists"));
            }
            create(broker, groups.len(), &name, &me.id)?;
            Ok(describe(broker, &name, &ScpGroup { owner: me.id.clone(), members: Vec::new() }))
        }
        ScpGroupAction::Show => {
            name.and_then(|name| Ok(describe(broker, &name, find_visible_group(&name)?)))
        }
        ScpGroupAction::Drop => {
            let name = name?;
            let group = find_visible_group(&name)?;
            if !broker.controls(me, &group.owner) {
                return Err(ScpErrorKind::ScopeRefused
                    .error("only its owner, their ancestors and the person drop a group"));
            }
            if !group.members.is_empty() {
                apply_group_action(
                    broker,
                    &broker.human_endpoint()?,
                    GroupAction::Remove,
                    &name,
                    group.members.clone(),
                )
                .await?;
            }
            broker.db.write(|tx| store::delete_group(tx, &name))?;
            persistent_selectors::forget_group(broker, &name).await?;
            Ok(ScpGroupResult::Dropped { name, dropped: true })
        }
        ScpGroupAction::Add | ScpGroupAction::Remove => {
            let name = name?;
            let group = find_visible_group(&name)?;
            let agent = call.session_or_caller(params.endpoint.as_deref())?;
            let is_add = action == ScpGroupAction::Add;
            let may_add = broker.controls(me, &group.owner)
                || (agent == me.handle && group.admits(broker, me));
            if is_add && !may_add {
                return Err(ScpErrorKind::ScopeRefused.error(
                    "only its owner, their ancestors and the person add others to a group",
                ));
            }
            let endpoint = address::format_local_address(&agent);
            if is_add {
                add_member(call, &name, &agent).await?;
            } else {
                apply_group_action(broker, me, GroupAction::Remove, &name, vec![agent]).await?;
                persistent_selectors::prune(broker).await?;
            }
            Ok(ScpGroupResult::Membership { name, endpoint, member: is_add })
        }
    }
}

/// Adds a member, and introduces it to the others. The daemon checks that the caller controls it.
async fn add_member(
    ScpCallContext { broker, me, mode, .. }: &ScpCallContext<'_>,
    name: &GroupName,
    agent: &SessionName,
) -> ScpResult<()> {
    apply_group_action(broker, me, GroupAction::Add, name, vec![agent.clone()]).await?;
    if *mode != ScpConnectionMode::Lineage
        && let Some(row) = broker.endpoint_by_handle(agent)
    {
        persistent_selectors::add_group_selectors(
            broker,
            &row,
            &me.id,
            std::slice::from_ref(name),
        )?;
    }
    persistent_selectors::fill_allow_lists(broker, agent).await
}
