//! The attachments of a tool call. They are sent inline if they fit, and as stored files otherwise.
//! Spec: §11 "send", §6.10

use messaging_core::b64;
use messaging_core::code::Code;
use messaging_core::file::StoredFile;
use messaging_core::ids::{Reference, Ulid};
use messaging_core::limits::PARTS_PER_MESSAGE;
use messaging_core::peer_text::FenceKind;
use messaging_core::random::Random;
use messaging_ipc::call;
use messaging_ipc::methods::conv::OneLine;
use messaging_ipc::methods::inbox::GetItem;
use messaging_ipc::methods::msg::{AwaitFiles, FileRoute};
use messaging_ipc::methods::task::Get;
use messaging_ipc::scalars::{List, Room, Target};
use messaging_ipc::shapes::{A2aObject, Part, TaskRole};
use serde_json::Value;

use crate::address::ResolvedToolAddress;
use crate::arguments::{ToolFileArg, ToolFileEncoding};
use crate::error::ToolError;
use crate::link::{AgentLink, ToolAttachment, ToolSession};
use crate::results::{Notes, SavedFilesOutput};
use crate::{AgentTools, notes};

/// How long a call waits for a file that the daemon is downloading.
const DOWNLOAD_WAIT_MS: u64 = 10_000;
const DOWNLOAD_POLL_MS: u64 = 100;

type ToolMessageParts = List<Part, 1, PARTS_PER_MESSAGE>;

pub(crate) fn text_only_parts(text: Part) -> Result<ToolMessageParts, ToolError> {
    List::new(vec![text]).map_err(|_| ToolError::invalid_field("text", "a text"))
}

impl<L: AgentLink, R: Random + Send> AgentTools<L, R> {
    /// Converts a text and attachments to message parts. Also returns the files that could not be
    /// sent inline and were stored separately for the recipient in `route`.
    pub(crate) async fn build_parts(
        &self,
        text: Option<Part>,
        files: Option<&[ToolFileArg]>,
        field: &str,
        route: &FileRoute,
    ) -> Result<(ToolMessageParts, Vec<StoredFile>), ToolError> {
        let files = files
            .unwrap_or_default()
            .iter()
            .enumerate()
            .map(|(at, file)| self.load_attachment(file, &format!("{field}[{at}]")));
        let files = files.collect::<Result<Vec<_>, _>>()?;
        let inline = files.iter().map(|file| {
            Some(Part::file(file.content.as_ref().ok()?, &file.name, file.media_type.as_deref()))
        });
        let is_chat = matches!(route.to, Some(Target::Person(_) | Target::Channel(_)));
        let inline = text.iter().cloned().map(Some).chain(inline).collect::<Option<Vec<_>>>();
        let (parts, stored) = match inline
            .filter(|parts| files.is_empty() || (!is_chat && Part::fit_inline(parts)))
        {
            Some(parts) => (parts, Vec::new()),
            None => {
                let stored = self
                    .link()
                    .store(files, self.call_daemon::<call::FileRoute>(route).await?.upload)
                    .await?;
                (text.into_iter().chain(stored.iter().map(Part::stored)).collect(), stored)
            }
        };
        Ok((
            List::new(parts).map_err(|_| ToolError::invalid_field(field, "text or files"))?,
            stored,
        ))
    }

    /// Finishes a send: waits for its files to upload, or discards them if it was refused. Returns
    /// a note if the upload is still running.
    pub(crate) async fn finish_uploads<T>(
        &self,
        files: Vec<StoredFile>,
        sent: Result<T, ToolError>,
    ) -> Result<(T, Option<String>), ToolError> {
        match sent {
            Ok(sent) if files.is_empty() => Ok((sent, None)),
            Ok(sent) => {
                let upload_error = |error: crate::link::LinkError| {
                    ToolError::new(
                        error.code,
                        format!("the message was sent without its file: {}", error.message),
                    )
                };
                let pending_uploads =
                    self.link().await_uploads(files).await.map_err(upload_error)?;
                Ok((
                    sent,
                    pending_uploads.map(|why| {
                        format!(
                            "The file is still on its way, because {why}. Do not send it again."
                        )
                    }),
                ))
            }
            Err(error) => {
                if !files.is_empty()
                    && !matches!(error.code, Code::DaemonUnavailable | Code::Internal)
                {
                    self.link().discard(files).await;
                }
                Err(error)
            }
        }
    }

    /// Saves the files of mail, of a task or of a chat message. It marks nothing as read.
    pub(crate) async fn save(
        &self,
        session: &ToolSession,
        id: Ulid,
    ) -> Result<SavedFilesOutput, ToolError> {
        let (parts, from) = self.fetch_item_parts(session, id).await?;
        let has_stored_file = parts.parts().any(|(_, part)| StoredFile::of_part(part).is_some());
        if has_stored_file && self.are_files_late(session, id).await {
            return Ok(SavedFilesOutput {
                id,
                paths: Vec::new(),
                notes: Notes::one(notes::FILES_LATE),
            });
        }
        let paths = match self.link().save(id, parts).await {
            Err(error) if has_stored_file && error.code == Code::NotFound => {
                let step = "try again later. If the file does not come, ask its sender for it.";
                return Err(ToolError { step: Some(step), ..error.into() });
            }
            saved => saved?,
        };
        let paths: Vec<String> =
            paths.iter().map(|path| self.fence_text(path, &from, FenceKind::Name)).collect();
        Ok(SavedFilesOutput { id, paths, notes: Notes::one(notes::SAVED_FILES) })
    }

    /// Waits a short while for the daemon to download an item's files. Returns true if they are
    /// still on their way, and then the agent is told when they have come.
    pub(crate) async fn are_files_late(&self, session: &ToolSession, id: Ulid) -> bool {
        let deadline = self.link().now() + DOWNLOAD_WAIT_MS;
        loop {
            let notify = self.link().now() >= deadline;
            let params = AwaitFiles { key: session.key.clone(), id, notify };
            let state = self.call_daemon::<call::FileAwait>(&params).await;
            let is_arriving = state.is_ok_and(|state| state.arriving);
            if !is_arriving || notify {
                return is_arriving;
            }
            self.link().quiet(self.link().now() + DOWNLOAD_POLL_MS).await;
        }
    }

    /// Whether a call only saves the files of a message that the agent's person typed. By sending them, they have allowed that.
    pub async fn saves_persons_files(&self, arguments: &Value) -> bool {
        let is_typed = async {
            let session = self.link().session().await.ok()?;
            let reference = Reference::parse(arguments["id"].as_str()?)?;
            // `last` could mean another message by the time of the call.
            if reference == Reference::Last {
                return None;
            }
            let id = self.resolve("id", reference, &session.key, true).await.ok()?;
            let params = GetItem { key: session.key, id, message: true };
            self.call_daemon::<call::InboxGet>(&params).await.ok()?.message?.typed_in()
        };
        is_typed.await.is_some()
    }

    /// Returns an item's parts and their author. For a task, the executor gets the request's parts
    /// and the requester gets the artifacts' parts.
    async fn fetch_item_parts(
        &self,
        session: &ToolSession,
        id: Ulid,
    ) -> Result<(A2aObject, String), ToolError> {
        match self
            .call_daemon::<call::InboxGet>(&GetItem { key: session.key.clone(), id, message: true })
            .await
        {
            Err(error) if error.code == Code::NotFound => {}
            found => {
                return found.map(|entry| {
                    (entry.message.unwrap_or_default(), entry.item.from.person.to_string())
                });
            }
        }
        match self
            .call_daemon::<call::TaskGet>(&Get {
                key: session.key.clone(),
                task_id: id,
                role: None,
            })
            .await
            .map(|found| found.task)
        {
            Err(error) if error.code == Code::NotFound => {}
            Ok(task) if task.role == TaskRole::Executor => {
                return Ok((task.request, task.peer.person.to_string()));
            }
            found => return found.map(|task| (task.results(), task.peer.person.to_string())),
        }
        let line = self.call_daemon::<call::ConvLine>(&OneLine { id, copies: false }).await?;
        self.check_access(&match line.conversation.clone() {
            Room::Dm(person) => ResolvedToolAddress::Person(person),
            Room::Channel(name) => ResolvedToolAddress::Channel(name),
        })?;
        Ok((line.attachments(), line.person.to_string()))
    }

    fn load_attachment(
        &self,
        file: &ToolFileArg,
        field: &str,
    ) -> Result<ToolAttachment, ToolError> {
        let content = match (&file.path, &file.content, file.encoding) {
            (Some(path), None, _) => match self.link().file(path) {
                Ok(bytes) => Ok(bytes),
                Err(error) if error.code == Code::TooLarge => Err(path.to_string()),
                Err(error) => {
                    return Err(ToolError::new(
                        error.code,
                        format!("{field}.path: {}", error.message),
                    ));
                }
            },
            (None, Some(content), ToolFileEncoding::Utf8) => Ok(content.clone().into_bytes()),
            (None, Some(content), ToolFileEncoding::Base64) => Ok(b64::decode_standard(content)
                .map_err(|_| {
                    ToolError::invalid_field(&format!("{field}.content"), "standard base64")
                })?),
            _ => return Err(ToolError::invalid_field(field, "either path, or name and content")),
        };
        let name = file.name.as_deref().or_else(|| file.path.as_deref()?.rsplit('/').next());
        let name = name.filter(|name| Part::is_file_name(name)).ok_or_else(|| {
            ToolError::invalid_field(&format!("{field}.name"), "a plain file name")
        })?;
        Ok(ToolAttachment {
            name: name.to_owned(),
            media_type: file.media_type.as_deref().map(str::to_owned),
            content,
        })
    }
}
