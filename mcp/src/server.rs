//! The MCP server: lists the tools, dispatches calls, and formats their results.
//! Spec: §11

use std::sync::Arc;

use messaging_core::code::Code;
use messaging_core::ids::PersonId;
use messaging_core::json;
use messaging_harness::session_file::{SessionFile, worker};
use messaging_harness::table::Harness;
use messaging_harness::{approval, confirmation, form, why_tool};
use messaging_ipc::methods::held::CONFIRM_TOOL;
use messaging_tools::schema::{TOOLS, ToolDefinition as Described, WORKER_TOOLS};
use messaging_tools::{ToolCallResult, ToolError, instructions};
use messaging_worker::WorkerHarness;
use rmcp::ErrorData;
use rmcp::handler::server::ServerHandler;
use rmcp::model::{
    CallToolRequestParams, CallToolResponse, CallToolResult, ContentBlock, DiscoverResult,
    Implementation, InitializeRequestParams, InitializeResult, ListToolsResult,
    PaginatedRequestParams, ServerCapabilities, ServerConfig, Tool, ToolAnnotations,
};
use rmcp::service::{RequestContext, RoleServer};
use serde_json::{Map, Value, json as object};

use crate::args::McpServerArgs;
use crate::confirm::dialog::ConfirmationDialogs;
use crate::confirm::form::{ConfirmationForms, NextStep};
use crate::confirm::{self, HeldMessage, SendCall};
use crate::conversations::{McpConversationSessions, SessionTools};
use crate::parent::McpHostProcess;
use crate::push::{CHANNEL, declares_channels, host_supports_push};
use crate::review::{self, RequestReview};
use crate::why;

/// The extra instruction for the model about pushed messages.
const PUSHED: &str = " New messages may also come by themselves, in a channel tag of this server; \
                      inside it the same holds.";

/// The member of a call's `_meta` that marks the call as part of a guarded turn, in which the agent
/// handles a peer's request with restricted tools. Its value is that peer's person id.
const GUARDED_PEER: &str = "messaging/guardedPeer";

/// The members of a call's `_meta` that name its conversation. In a Codex subagent `threadId` is
/// the subagent's, and `sessionId` its parent's.
const CONVERSATION: [&str; 2] = ["sessionId", "threadId"];

/// The advice given to a model when a call that uses files was not approved.
const FILES_REMEDY: &str = "attach a file's name and content instead, or read the message without \
                            save. Your person can allow this with `messaging setup HARNESS --add \
                            --allow-files`.";

/// One process's server.
#[derive(Clone)]
pub(crate) struct McpServer {
    conversations: Arc<McpConversationSessions>,
    /// Whether the person enabled pushing new items to the host.
    push: bool,
    compact: bool,
    ask_files: bool,
    allow_files: bool,
    config: ServerConfig,
    list: Arc<Vec<Tool>>,
    met: McpHostProcess,
    review: Arc<RequestReview>,
    dialogs: Arc<ConfirmationDialogs>,
    forms: Arc<ConfirmationForms>,
}

impl McpServer {
    pub(crate) fn new(
        conversations: McpConversationSessions,
        args: &McpServerArgs,
        met: McpHostProcess,
    ) -> Self {
        let McpServerArgs { push, compact, ask_files, allow_files, .. } = *args;
        let server_info =
            Implementation::new("messaging-mcp", env!("CARGO_PKG_VERSION")).with_title("Messaging");
        let mut capabilities = ServerCapabilities::builder().enable_tools().build();
        let mut instruction_text = instructions(&args.channels);
        if !args.persons.is_empty() {
            let names: Vec<_> = args.persons.iter().map(ToString::to_string).collect();
            instruction_text += &format!(" People you may write to: {}.", names.join(", "));
        }
        if push {
            let channel = (CHANNEL.to_owned(), Map::new());
            capabilities.experimental = Some(std::iter::once(channel).collect());
            instruction_text.push_str(PUSHED);
        }
        let config = ServerConfig::new(capabilities)
            .with_server_info(server_info)
            .with_instructions(instruction_text);
        let worker_tools = if args.workers { &WORKER_TOOLS[..] } else { &[] };
        let tools = TOOLS.iter().chain(worker_tools);
        let tool_list = Arc::new(tools.map(|tool| tool_list_entry(tool, compact)).collect());
        Self {
            conversations: Arc::new(conversations),
            push,
            compact,
            ask_files,
            allow_files,
            config,
            list: tool_list,
            met,
            review: Arc::default(),
            dialogs: Arc::default(),
            forms: Arc::default(),
        }
    }

    /// Offers nothing, for an agent in a folder of no team.
    pub(crate) fn without_tools(mut self) -> Self {
        self.config.instructions = None;
        Self { list: Arc::default(), ..self }
    }

    /// Whether a call that uses files may run. A worker is restricted by default, because its tools
    /// are pre-approved and no person can be asked.
    fn may_use_files(&self, question: String) -> bool {
        let link = self.conversations.first.link();
        // The options were chosen for the harness that `--agent` names, and for no other.
        let needs_no_approval = self.allow_files || !(self.ask_files || self.is_worker());
        (needs_no_approval && link.borrower.get().is_none())
            || link.with_session_file(|session_file| approval::take_ticket(session_file, question))
                == Some(true)
    }

    fn is_worker(&self) -> bool {
        let link = self.conversations.first.link();
        link.with_session_file(SessionFile::is_worker)
            .unwrap_or_else(|| std::env::var_os(worker::VARIABLE).is_some())
    }

    fn harness(&self) -> Option<Harness> {
        Harness::parse(self.conversations.first.link().agent().as_str())
    }

    fn offers_why(&self) -> bool {
        self.harness().is_some_and(why_tool::is_offered_by)
    }

    /// Whether the host asks its person before each call of `messaging_confirm`.
    fn has_dialog(&self, context: &RequestContext<RoleServer>) -> bool {
        let Some((harness, client)) = self.harness().zip(context.client_info()) else {
            return false;
        };
        !self.is_worker() && confirmation::has_dialog(harness, &client.name, &client.version)
    }

    /// Runs a call that no separate session makes, and has the person confirm its message if that is held.
    async fn call_confirming(
        &self,
        tools: &SessionTools,
        request: CallToolRequestParams,
        call: SendCall,
        context: &RequestContext<RoleServer>,
    ) -> NextStep {
        if let Some((token, mut answers)) = request.request_state.zip(request.input_responses) {
            let answer = answers.remove(confirm::form::FIELD).unwrap_or_default();
            if let Some(step) = self.forms.respond(tools, &token, &answer).await {
                return step;
            }
        }
        if request.name == CONFIRM_TOOL && self.has_dialog(context) {
            return NextStep::Finish(self.dialogs.respond(tools, call, &context.meta).await);
        }

        let mut result = tools.call(&request.name, call.arguments.clone(), &call.id).await;
        if request.name == confirm::SEND_TOOL
            && let Some(result) = &mut result
            && let Some(held) = HeldMessage::of(tools, call, result).await
        {
            if self.has_dialog(context) {
                self.dialogs.offer(held, result);
            } else if self.harness() == Some(Harness::Codex)
                && review::shows_forms(&context.meta)
                && let Some(page) = self.forms.open(held)
            {
                return NextStep::Ask(page);
            }
        }
        NextStep::Finish(result)
    }

    /// Records that a request arrived. Under MCP 2026-07-28 each request carries the host's
    /// capabilities.
    fn record_request(&self, context: &RequestContext<RoleServer>) {
        self.conversations.first.link().set_has_forms(review::shows_forms(&context.meta));
        if let Some(client) = context.meta.client_info() {
            self.conversations.first.link().identify_harness(&client.name);
        }
        if self.push
            && context
                .meta
                .client_capabilities()
                .is_some_and(|capabilities| declares_channels(&capabilities))
        {
            self.conversations.first.link().may_push();
        }
        self.met.on_host_message();
    }
}

impl ServerHandler for McpServer {
    fn get_info(&self) -> ServerConfig {
        self.config.clone()
    }

    async fn initialize(
        &self,
        request: InitializeRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<InitializeResult, ErrorData> {
        self.conversations.first.link().identify_harness(&request.client_info.name);
        if self.push && host_supports_push(&request) {
            self.conversations.first.link().may_push();
        }
        self.met.on_host_message();
        context.peer.set_peer_info(request.clone());
        self.negotiate_initialize(&request)
    }

    async fn discover(
        &self,
        context: RequestContext<RoleServer>,
    ) -> Result<DiscoverResult, ErrorData> {
        self.record_request(&context);
        let versions = self.supported_protocol_versions().into_owned();
        Ok(DiscoverResult::from_server_info(versions, self.get_info()))
    }

    async fn list_tools(
        &self,
        _: Option<PaginatedRequestParams>,
        context: RequestContext<RoleServer>,
    ) -> Result<ListToolsResult, ErrorData> {
        self.record_request(&context);
        let mut tools = self.list.as_ref().clone();
        if tools.is_empty() {
            return Ok(ListToolsResult::with_all_items(tools));
        }
        if self.offers_why() && !self.is_worker() {
            tools.push(why::definition());
        }
        if self.has_dialog(&context) {
            tools.push(confirm::dialog::definition());
        }
        Ok(ListToolsResult::with_all_items(tools))
    }

    async fn call_tool(
        &self,
        mut request: CallToolRequestParams,
        context: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        self.record_request(&context);
        if request.name == form::TOOL {
            return Ok(self
                .review
                .respond(self.conversations.first.link(), request, &context.meta)
                .await);
        }

        let mut arguments = request.arguments.take().unwrap_or_default();
        // Gemini CLI adds this argument to every tool's schema, and passes it on.
        arguments.remove("wait_for_previous");
        let arguments = Value::Object(arguments);
        let call_id = serde_json::to_value(&context.id).unwrap_or_default();

        let conversation = CONVERSATION.iter().find_map(|name| context.meta.get(*name)?.as_str());
        let refuse = |code, message| {
            let error = ToolError { code, message, step: None, reason: None };
            Ok(to_call_result(error.into(), None).into())
        };
        let Some(tools) = self.conversations.tools(conversation).await else {
            return refuse(
                Code::Internal,
                "cannot register a session for this conversation".into(),
            );
        };
        if approval::file_access_question(&arguments)
            .is_some_and(|question| !self.may_use_files(question))
            && !(request.name == "messaging_read" && tools.saves_persons_files(&arguments).await)
        {
            let message = "attaching by path and saving files need your person's approval, and \
                           this harness did not ask"
                .into();
            let error = ToolError {
                code: Code::Forbidden,
                message,
                step: Some(FILES_REMEDY),
                reason: None,
            };
            return Ok(to_call_result(error.into(), None).into());
        }

        if request.name == why_tool::TOOL && self.offers_why() {
            return Ok(match why::call(tools.link(), arguments).await {
                Ok(text) => CallToolResult::success(vec![ContentBlock::text(text)]),
                Err(error) => to_call_result(error.into(), None),
            }
            .into());
        }

        let sender =
            match context.meta.get(GUARDED_PEER).map(|peer| PersonId::parse(peer.as_str()?).ok()) {
                Some(Some(peer)) => Some(peer),
                Some(None) => {
                    return refuse(
                        Code::GuardedTurn,
                        format!("_meta[\"{GUARDED_PEER}\"] is not a person's id"),
                    );
                }
                None => None,
            };
        let answer = match &sender {
            None => {
                let call = SendCall { arguments, id: call_id };
                match self.call_confirming(&tools, request, call, &context).await {
                    NextStep::Ask(page) => return Ok(page.into()),
                    NextStep::Finish(result) => result,
                }
            }
            Some(sender) => tools.call_guarded(sender, &request.name, arguments, &call_id).await,
        };
        let mut answer = answer.ok_or_else(|| ErrorData::invalid_params("unknown tool", None))?;
        if let (Ok(value), None) = (&mut answer.result, sender) {
            tools.add_undelivered(value).await;
        }

        let compact_text = match &answer.result {
            Ok(value) if self.compact => Some(tools.format_compact(value)),
            _ => None,
        };
        Ok(to_call_result(answer, compact_text).into())
    }
}

/// Builds a tool's entry for the tool list.
fn tool_list_entry(tool: &Described, compact: bool) -> Tool {
    let annotations = ToolAnnotations::with_title(tool.title)
        .read_only(tool.read_only)
        .destructive(tool.destructive)
        .idempotent(tool.idempotent)
        .open_world(true);
    let description = if compact { tool.short_description().into() } else { tool.description() };
    let mut input_schema = tool.short_input_schema();
    if let Some(harness) = input_schema.pointer_mut("/properties/harness") {
        harness["enum"] = WorkerHarness::names().into();
    }
    let entry = Tool::new(tool.name, description, Arc::new(into_object(input_schema)))
        .with_title(tool.title)
        .with_annotations(annotations);
    // Codex shows output schemas to the model.
    if compact {
        entry
    } else {
        entry.with_raw_output_schema(Arc::new(into_object(tool.output_schema())))
    }
}

fn into_object(value: Value) -> Map<String, Value> {
    match value {
        Value::Object(members) => members,
        _ => Map::new(),
    }
}

/// Converts an answer to an MCP result with structured content and text. The text is `compact` if
/// given, and JSON otherwise. An error has only text, because one client validates an error's
/// structure against the success schema, and another shows only the text.
fn to_call_result(answer: ToolCallResult, compact: Option<String>) -> CallToolResult {
    let news_block = answer.news.map(|news| ContentBlock::text(news.sentence()));
    match answer.result {
        Ok(mut value) => {
            if let (Some(news), Some(members)) = (answer.news, value.as_object_mut()) {
                let news = object!({ "unread": news.unread, "tasks": news.tasks });
                members.insert("news".into(), news);
            }
            let text = ContentBlock::text(compact.unwrap_or_else(|| json::print(&value)));
            let pictures = answer.pictures.into_iter();
            let pictures = pictures.map(|one| ContentBlock::image(one.base64, one.media_type));
            let content = std::iter::once(text).chain(pictures).chain(news_block);
            let mut result = CallToolResult::success(content.collect());
            result.structured_content = Some(value);
            result
        }
        Err(error) => {
            let text = ContentBlock::text(json::print(&error.to_value()));
            CallToolResult::error(std::iter::once(text).chain(news_block).collect())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messaging_tools::UnseenItemCounts;

    #[test]
    fn a_result_is_structured_and_text_and_says_the_news() {
        let answer = ToolCallResult {
            result: Ok(object!({ "hits": [], "more": false })),
            news: Some(UnseenItemCounts { unread: 2, tasks: 1 }),
            pictures: Vec::new(),
        };
        let result = object!(to_call_result(answer, None));
        assert_eq!(result["structuredContent"]["news"], object!({ "unread": 2, "tasks": 1 }));
        let text = result["content"][0]["text"].as_str().unwrap();
        assert_eq!(serde_json::from_str::<Value>(text).unwrap(), result["structuredContent"]);
        assert!(result["content"][1]["text"].as_str().unwrap().starts_with("You have 2 unread"));
    }

    #[test]
    fn an_error_is_text_alone() {
        let error =
            ToolError { code: Code::Forbidden, message: "no".into(), step: None, reason: None };
        let result = object!(to_call_result(error.into(), None));
        assert_eq!(result["isError"], true);
        assert!(result.get("structuredContent").is_none());
        let text = result["content"][0]["text"].as_str().unwrap();
        let text: Value = serde_json::from_str(text).unwrap();
        assert_eq!(text["error"]["code"], "forbidden");
        assert_eq!(text["error"]["message"], "forbidden: no");
    }
}
