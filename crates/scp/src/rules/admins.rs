//! Authority: who may change another endpoint's rules. The person can give it to admins.

use messaging_core::ids::GroupName;
use serde::{Deserialize, Serialize};

use super::{ScpScopeCap, scope_refused_error};
use crate::audit::{ScpAuditDetail, ScpAuditEntry};
use crate::broker::ScpBroker;
use crate::error::{ScpError, ScpErrorKind, ScpResult};
use crate::groups;
use crate::methods::ScpCallContext;
use crate::protocol::ScpTimestamp;
use crate::reach::ScpAgentTreeNode;
use crate::store::{HUMAN, ScpParticipant};
use crate::view::ScpPeerList;

/// The most trees and groups of one admin.
const MAX_ROLES: usize = 64;

#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ScpAdminDomain {
    /// The id of its root, or in a result the root's address.
    Tree(String),
    Group(GroupName),
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ScpAdminRole {
    #[serde(flatten)]
    pub(crate) domain: ScpAdminDomain,
    granted_at: ScpTimestamp,
}

impl ScpPeerList {
    /// Whether `actor` is the person at a terminal, or an ancestor or admin of another session.
    pub(crate) fn has_authority(&self, actor: &ScpAgentTreeNode, node: &ScpAgentTreeNode) -> bool {
        let is_ancestor = !actor.is_script && self.is_descendant(node, actor);
        actor.is_at_terminal() || is_ancestor || self.is_admin_of(actor, node)
    }

    /// An admin's role leaves out itself and its ancestors, whose caps it inherits.
    pub(crate) fn is_admin_of(&self, actor: &ScpAgentTreeNode, node: &ScpAgentTreeNode) -> bool {
        if !self.has_rules || node.address.local_name().is_none_or(|name| actor.is_in_subtree(name))
        {
            return false;
        }
        let mut roles = self.endpoint_of(actor).into_iter().flat_map(|row| &row.admin_roles);
        roles.any(|role| match &role.domain {
            ScpAdminDomain::Tree(id) => {
                self.node_of_id(id).is_some_and(|root| node.is_in_subtree(root.address.name()))
            }
            ScpAdminDomain::Group(group) => self.is_member(group, node.address.name()),
        })
    }

    /// Whether the endpoint `actor_id` may widen or lift a cap of `owner`.
    pub(super) fn may_loosen(
        &self,
        actor_id: &str,
        owner: &ScpAgentTreeNode,
        cap: &ScpScopeCap,
    ) -> bool {
        if actor_id == HUMAN || cap.by == HUMAN {
            return actor_id == HUMAN;
        }
        self.node_of_id(actor_id).is_some_and(|actor| {
            self.is_admin_of(actor, owner)
                || self
                    .node_of_id(&cap.by)
                    .is_some_and(|author| author.is_in_subtree(actor.address.name()))
        })
    }
}

/// Whether `actor` may widen or lift a cap of `row`, also one whose author has ended.
pub(super) fn may_loosen(
    broker: &ScpBroker,
    fleet: &ScpPeerList,
    actor: &ScpParticipant,
    row: &ScpParticipant,
    cap: &ScpScopeCap,
) -> bool {
    broker.controls(actor, &cap.by)
        || fleet.node(&row.handle).is_ok_and(|node| fleet.may_loosen(&actor.id, node, cap))
}

#[derive(Clone, Copy, PartialEq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum ScpAdminAction {
    Grant,
    Revoke,
    Ls,
}

#[derive(Deserialize)]
pub(crate) struct ScpAdminParams {
    action: ScpAdminAction,
    subject: Option<String>,
    tree: Option<String>,
    group: Option<GroupName>,
}

#[derive(Serialize)]
pub(crate) struct ScpAdminView {
    subject: String,
    #[serde(flatten)]
    role: ScpAdminRole,
}

/// Changes an admin's role, and lists the roles. An agent sees only its own and its descendants'.
pub(crate) async fn admin(
    ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    params: ScpAdminParams,
) -> ScpResult<Vec<ScpAdminView>> {
    if params.action != ScpAdminAction::Ls {
        if !me.is_at_terminal() {
            return Err(scope_refused_error(
                "only the person at a terminal grants and revokes admins",
            ));
        }
        change_role(broker, me, params).await?;
    }

    let mut views = Vec::new();
    for row in broker.endpoints(|row| broker.controls(me, &row.id)) {
        for mut role in row.admin_roles.clone() {
            if let ScpAdminDomain::Tree(root) = &mut role.domain {
                let Some(found) = broker.endpoints(|row| row.id == *root).pop() else { continue };
                *root = found.address();
            }
            views.push(ScpAdminView { subject: row.address(), role });
        }
    }
    Ok(views)
}

async fn change_role(
    broker: &ScpBroker,
    person: &ScpParticipant,
    params: ScpAdminParams,
) -> ScpResult<()> {
    let _claiming = broker.claiming.lock().await;
    let is_grant = params.action == ScpAdminAction::Grant;
    let domain = match (params.tree, params.group) {
        (Some(root), None) => {
            let root = broker.find_endpoint(&root)?;
            if root.is_human() || root.parent.is_some_and(|parent| parent != HUMAN) {
                return Err(ScpError::invalid("tree must name an agent that has no parent"));
            }
            ScpAdminDomain::Tree(root.id)
        }
        (None, Some(name)) => {
            if is_grant {
                groups::keep_name(broker, &name).await?;
            }
            ScpAdminDomain::Group(name)
        }
        _ => return Err(ScpError::invalid("give either tree or group")),
    };
    let subject = params.subject.map(|subject| broker.find_endpoint(&subject)).transpose()?;
    let mut row = subject
        .filter(|row| !row.is_human())
        .ok_or_else(|| ScpError::invalid("subject must name an agent"))?;

    row.admin_roles.retain(|role| role.domain != domain);
    if is_grant {
        row.admin_roles.push(ScpAdminRole { domain, granted_at: ScpTimestamp::now() });
    }
    if row.admin_roles.len() > MAX_ROLES {
        return Err(ScpErrorKind::TooLarge
            .error(format!("an admin has at most {MAX_ROLES} trees and groups")));
    }

    broker.save(&row)?;
    let event = if is_grant { "admin_grant" } else { "admin_revoke" };
    broker.audit(&ScpAuditEntry::new(event, row.address(), ScpAuditDetail::by_actor(person)))
}
