"""Lists each kind of record that Claude Code and Codex are known to save, and what `why` does with it.

A new version of a harness may save the person's words in a new kind. `unknown_kinds` finds that, so that somebody decides.
"""

import json
import pathlib
import re
from collections.abc import Iterator
from typing import Any

KEPT = {
    "the person's words": "user attachment/queued_command system/local_command UserMessage thread_goal_updated",
    "the parts of a prompt": "<command-name <command-args <pasted_content <bash-input <send_user_message_question_reply",
    "the agent's words, edits and commands": "assistant AgentMessage Plan FileChange CommandExecution",
    "the same, in versions without items": "function_call function_call_output custom_tool_call custom_tool_call_output",
    "the order of turns": "session_meta system/compact_boundary task_started",
}
DROPPED = {
    "copies of what is kept": """
        last-prompt queue-operation declined-call custom-title agent-name attachment/goal_status <command-message
        message agent_message task_complete EnteredReviewMode api-request-blob
    """,
    "text that the harness adds": """
        attachment/environment attachment/model attachment/date attachment/session_context attachment/prompt_snapshot
        attachment/deferred_tools_delta attachment/deferred_tools_record attachment/agent_listing_delta
        attachment/skill_listing attachment/auto_mode attachment/remote_session_change attachment/plan_mode
        attachment/command_permissions <system-reminder <local-command-caveat additional_tools world_state turn_context
        attachment/critical_system_reminder
    """,
    "what is restored after a compaction": """
        attachment/compact_file_reference attachment/invoked_skills attachment/task_status
    """,
    "results and reports": """
        <bash-stdout <local-command-stdout <task-notification attachment/hook_non_blocking_error system/informational
        system/stop_hook_summary ExitedReviewMode SubAgentActivity
    """,
    "bookkeeping": """
        mode permission-mode atis-latch tools-used call-started cost-state system/turn_duration file-history-snapshot
        file-history-delta api-request api-request-route api-request-shape token_count token_usage_record turn_aborted
        thread_settings_applied inter_agent_communication_metadata
    """,
}
KNOWN = {kind for kinds in (KEPT | DROPPED).values() for kind in kinds.split()}


def kinds_of(record: dict[str, Any]) -> Iterator[str]:
    """Names a record, and the tags with which the lines of a prompt start."""
    if payload := record.get("payload"):
        item = payload.get("item", {})
        yield item.get("type") or payload.get("type") or record["type"]
        content = item.get("content", []) if item.get("type") == "UserMessage" else []
    else:
        detail = record.get("subtype") or record.get("attachment", {}).get("type")
        yield f"{record['type']}/{detail}" if detail else record["type"]
        content = record["message"]["content"] if record["type"] == "user" else []

    for text in [content] if isinstance(content, str) else [block.get("text", "") for block in content]:
        yield from re.findall(r"^\s*(<[a-z][\w-]*)", text)


def unknown_kinds(transcripts: list[pathlib.Path]) -> set[str]:
    records = (json.loads(line) for path in transcripts for line in path.read_text().splitlines())
    return {kind for record in records for kind in kinds_of(record)} - KNOWN
