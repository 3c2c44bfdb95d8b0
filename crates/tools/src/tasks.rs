//! `messaging_tasks`, `messaging_task_update` and `messaging_task_cancel`.
//! Spec: §11 "tasks", "task_update"

use std::collections::HashMap;

use messaging_core::bounded::{List, Str};
use messaging_core::code::Code;
use messaging_core::ids::{Address, SessionAddress};
use messaging_core::random::Random;
use messaging_core::task::TaskState;
use messaging_ipc::call::{ContactsList, TaskCancel as Cancel, TaskList, TaskUpdate as Update};
use messaging_ipc::methods::task::{
    ArtifactParam, Cancel as CancelParams, ListTasks, OneTask, Update as UpdateParams,
};
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::Count;
use messaging_ipc::shapes::{Part, TaskRole, Waiting};
use serde_json::Value;

use crate::address::ResolvedToolAddress;
use crate::arguments::{
    TaskCancelToolArgs, TaskRoleFilter, TaskUpdateToolArgs, TasksToolArgs, state_word,
};
use crate::error::ToolError;
use crate::link::{AgentLink, ToolSession};
use crate::output_budget::OutputBudget;
use crate::results::Notes;
use crate::results::tasks::{TaskCancelOutput, TaskUpdateOutput, TasksOutput};
use crate::{AgentTools, notes};

impl<L: AgentLink, R: Random + Send> AgentTools<L, R> {
    pub(crate) async fn tasks(
        &self,
        session: &ToolSession,
        args: TasksToolArgs,
    ) -> Result<TasksOutput, ToolError> {
        let peer = match args.with.clone() {
            None => None,
            Some(with) => match self.resolve_address(with, session).await? {
                ResolvedToolAddress::Agent(address) => {
                    Some(self.qualified_address(&address).await?)
                }
                _ => return Err(ToolError::invalid_field("with", "an agent")),
            },
        };
        let state = args.state.map(|state| List::new(state.states())).transpose();

        let mut params = ListTasks {
            key: session.key.clone(),
            role: args.role.map(|role| match role {
                TaskRoleFilter::Mine => TaskRole::Requester,
                TaskRoleFilter::Asked => TaskRole::Executor,
            }),
            state: state.map_err(|_| ToolError::invalid_field("state", "a state"))?,
            context_id: None,
            peer,
            updated_after: None,
            limit: Count::clamped(args.limit.value()),
            cursor: args.cursor.clone(),
        };
        let mut page = self.call_daemon::<TaskList>(&params).await?;

        let mut output_budget = OutputBudget::new(self.max_answer_bytes());
        let mut rendered_tasks = Vec::new();
        let mut consent_classes = HashMap::new();
        for task in &page.tasks {
            let class = self.request_consent_class(session, task.role, task.request_id).await?;
            consent_classes.extend(class.map(|class| (task.id, class)));
            let summary = self.render_task_summary(session, task, class);
            if !output_budget.reserve(&summary) {
                break;
            }
            rendered_tasks.push(summary);
        }

        if rendered_tasks.len() < page.tasks.len() {
            // The daemon's cursor points past its whole page, so refetch only the tasks that fit to
            // get the right cursor.
            params.limit = Count::clamped(u64::try_from(rendered_tasks.len()).unwrap_or(1));
            page = self.call_daemon::<TaskList>(&params).await?;
            rendered_tasks.clear();
            for task in &page.tasks {
                let consent_class = match consent_classes.get(&task.id) {
                    Some(class) => Some(*class),
                    // The task may have arrived since the first fetch.
                    None => self.request_consent_class(session, task.role, task.request_id).await?,
                };
                rendered_tasks.push(self.render_task_summary(session, task, consent_class));
            }
        }
        for task in &rendered_tasks {
            self.mark_task_shown(&task.task_id);
        }

        Ok(TasksOutput { tasks: rendered_tasks, total: page.total, cursor: page.next_cursor })
    }

    /// Completes an address with its device label from the contact list.
    async fn qualified_address(&self, address: &Address) -> Result<SessionAddress, ToolError> {
        if let Some(label) = &address.label {
            return Ok(SessionAddress::new(&address.person, &address.session, label));
        }
        let contacts = self.call_daemon::<ContactsList>(&Nothing {}).await?;
        let mut matching_entries = contacts
            .entries
            .into_iter()
            .filter(|entry| entry.person == address.person && entry.agent == address.session);
        match (matching_entries.next(), matching_entries.next()) {
            (Some(entry), None) => Ok(entry.address),
            (Some(_), Some(_)) => Err(ToolError::new(
                Code::AmbiguousAddress,
                "with matches agents on several devices",
            )),
            (None, _) => Err(ToolError::new(Code::UnknownAddress, "with matches no known agent")),
        }
    }

    pub(crate) async fn task_update(
        &self,
        session: &ToolSession,
        args: TaskUpdateToolArgs,
    ) -> Result<TaskUpdateOutput, ToolError> {
        if args.state.is_none() && args.artifact.is_none() {
            return Err(ToolError::invalid_field("state", "a state, an artifact or both"));
        }
        if args.text.is_some() && args.state.is_none() {
            return Err(ToolError::invalid_field("text", "only with state"));
        }
        if (args.append || args.last.is_some()) && args.artifact.is_none() {
            return Err(ToolError::invalid_field("append", "append and last need an artifact"));
        }

        let is_unnamed = args.artifact.as_ref().is_some_and(|artifact| artifact.id.is_none());
        let message = match args.text {
            Some(text) => Some(crate::files::text_only_parts(Part::text(text.into_string()))?),
            None => None,
        };
        let task_id =
            self.resolve_task("taskId", args.task_id, &session.key, TaskRole::Executor).await?;

        let mut stored_files = Vec::new();
        let artifact = match args.artifact {
            Some(artifact) => {
                let text = artifact.text.map(|text| Part::text(text.into_string()));
                let name = artifact.name.map(|name| Str::new(name.into_string())).transpose();
                let name =
                    name.map_err(|_| ToolError::invalid_field("artifact.name", "too long"))?;
                let parts;
                let route = messaging_ipc::methods::msg::FileRoute {
                    task_id: Some(task_id),
                    ..Default::default()
                };
                (parts, stored_files) = self
                    .build_parts(text, artifact.files.as_deref(), "artifact.files", &route)
                    .await?;
                Some(ArtifactParam {
                    artifact_id: artifact.id,
                    name,
                    description: None,
                    parts,
                    metadata: None,
                    extensions: None,
                })
            }
            None => None,
        };

        let params = UpdateParams {
            key: session.key.clone(),
            task_id,
            state: args.state.map(|state| state.0),
            message,
            artifact,
            append: args.append,
            last_chunk: args.last,
            metadata: None,
        };
        let update_result = self.call_daemon::<Update>(&params).await;
        let maybe_sent_note = "the update may have been sent";
        let OneTask { task, held, .. } = self
            .finish_uploads(
                stored_files,
                update_result.map_err(|error| {
                    error.warn_if_maybe_executed(maybe_sent_note, notes::CHECK_UPDATE)
                }),
            )
            .await?
            .0;
        if held.is_some() {
            return Ok(TaskUpdateOutput {
                task_id: task.id,
                state: state_word(task.status.state),
                artifact_id: None,
                waiting: Some(Waiting::FOR_PERSON),
                notes: Notes::one(notes::HELD_FOR_PERSON),
            });
        }
        if task.status.state.is_terminal() {
            self.mark_read(session, task.request_id).await;
        }

        // Return the generated id, which later chunks of the artifact need.
        let artifact = if is_unnamed { task.artifacts.last() } else { None };
        let id = artifact
            .and_then(|artifact| artifact.members().get("artifactId"))
            .and_then(Value::as_str);
        Ok(TaskUpdateOutput {
            task_id: task.id,
            state: state_word(task.status.state),
            artifact_id: id.map(str::to_owned),
            waiting: None,
            notes: Notes::one(notes::UPDATED),
        })
    }

    pub(crate) async fn task_cancel(
        &self,
        session: &ToolSession,
        args: TaskCancelToolArgs,
    ) -> Result<TaskCancelOutput, ToolError> {
        let reason = args.reason.map(|reason| Str::new(reason.into_string())).transpose();
        let params = CancelParams {
            key: session.key.clone(),
            task_id: self
                .resolve_task("taskId", args.task_id, &session.key, TaskRole::Requester)
                .await?,
            reason: reason.map_err(|_| ToolError::invalid_field("reason", "too long"))?,
        };
        let done = self.call_daemon::<Cancel>(&params).await;
        let maybe_sent_note = "the cancellation may have been sent";
        let cancel_result = done
            .map_err(|error| error.warn_if_maybe_executed(maybe_sent_note, notes::REPEAT_CANCEL))?;
        let note = if cancel_result.sent
            || cancel_result.task.status.is_cancel_pending(cancel_result.task.role)
        {
            notes::CANCEL_SENT
        } else if cancel_result.task.status.state == TaskState::Canceled {
            notes::CANCELED
        } else {
            notes::ALREADY_ENDED
        };
        Ok(TaskCancelOutput {
            task_id: cancel_result.task.id,
            state: state_word(cancel_result.task.status.state),
            sent: cancel_result.sent,
            notes: Notes::one(note),
        })
    }
}
