// An extension for pi: gives every session the messaging tools.
//
// It registers `messaging-mcp`, and reports pi's events to `messaging hook`, which decides what the model is shown and when
// it is woken. `messaging setup pi` installs this file. It recognizes it by the first line, and replaces the line of OPTIONS.

/** @import { ExtensionAPI, ExtensionContext } from "@earendil-works/pi-coding-agent" */
/** @import { ChildProcess } from "node:child_process" */

import { execFile, spawn, spawnSync } from "node:child_process"
import { createInterface } from "node:readline"

/** @type {{ server: string[], hook: string[], allow: boolean, wake: boolean }} */
const OPTIONS = {"allow":false,"hook":["messaging","hook","pi","--pointers"],"server":["messaging-mcp","--agent","pi","--compact"],"wake":false}

const HOOK_TIMEOUT_MS = 5_000
const WAIT_WORKERS_S = 600
const SPAWN = "mcp__messaging__messaging_spawn"
/** Names the copy of this file that is in use, when both the user and the project have one. */
const ACTIVE = Symbol.for("messaging.extension")

/** @param {ExtensionAPI} pi */
export default function messaging(pi) {
  const [command = "", ...args] = OPTIONS.server
  // Do nothing on a computer without messaging.
  if (spawnSync(command, ["--version"], { stdio: "ignore", windowsHide: true }).error) return

  if (!Reflect.has(globalThis, ACTIVE)) Reflect.set(globalThis, ACTIVE, import.meta.url)
  if (Reflect.get(globalThis, ACTIVE) !== import.meta.url) return

  pi.registerMcpServer("messaging", { command, args, exposure: "direct" })

  /** @type {ChildProcess | undefined} */
  let waiter
  let answer = ""
  /** @type {string | undefined} */
  let error
  let isHeld = false
  let hasStopped = false
  let nudge = ""

  /**
   * Sends the waiter's prompt once pi is idle. An earlier one would join the last turn, without `before_agent_start`.
   * @param {ExtensionContext} ctx
   */
  const wake = (ctx) => {
    if (!nudge || !ctx.isIdle()) return
    pi.sendUserMessage(nudge)
    nudge = ""
  }

  /**
   * Starts the waiter, unless it is running. Each line that it prints starts a turn.
   * @param {ExtensionContext} ctx
   */
  const watch = (ctx) => {
    if (!OPTIONS.wake || ctx.mode !== "tui" || waiter) return
    const [program = "", ...words] = OPTIONS.hook
    const env = { ...process.env, MESSAGING_CONVERSATION: ctx.sessionManager.getSessionId() }
    const child = spawn(program, [...words, "--wait"], { env, stdio: ["ignore", "pipe", "pipe"], windowsHide: true })
    child.on("error", () => {}).on("close", () => (waiter = undefined))
    createInterface({ input: child.stdout }).on("line", (line) => {
      nudge = line
      wake(ctx)
    })
    createInterface({ input: child.stderr }).on("line", (line) => {
      // pi replaces a plain notification with the next one.
      if (line.startsWith("Messaging: ") && !child.killed) ctx.ui.notify(line, "warning")
    })
    waiter = child
  }

  pi.on("session_start", async ({ reason }, ctx) => {
    await report(ctx, "SessionStart", { source: reason })
    watch(ctx)
  })
  pi.on("session_compact", async (_, ctx) => {
    await report(ctx, "SessionStart", { source: "compact" })
    if (nudge) setTimeout(wake, 0, ctx)
  })
  pi.on("session_shutdown", () => void waiter?.kill())

  pi.on("before_agent_start", async (event, ctx) => {
    isHeld = hasStopped = false
    nudge = ""
    // Another extension's message is no act of the person.
    const prompt = event.messageType === "user" ? event.prompt : ""
    const content = noteOf(ctx, await report(ctx, "UserPromptSubmit", { prompt }))
    return content ? { message: { customType: "messaging", content, display: false } } : undefined
  })
  pi.on("turn_start", async (_, ctx) => {
    hasStopped = false
    await report(ctx, "BeforeModel")
  })
  pi.on("message_end", ({ message }) => {
    if (message.role !== "assistant") return
    answer = message.content.map((block) => (block.type === "text" ? block.text : "")).join("")
    error = message.stopReason === "error" ? message.errorMessage || "unknown error" : undefined
  })

  pi.on("tool_call", async ({ toolName, input }, ctx) => {
    const verdict = (await report(ctx, "PreToolUse", { tool_name: toolName, tool_input: input }))?.hookSpecificOutput
    const reason = verdict?.permissionDecisionReason
    if (verdict?.permissionDecision === "deny") return { block: true, reason }
    const question = toolName === SPAWN ? `Start this worker? ${JSON.stringify(input)}` : reason
    if (!question || (ctx.hasUI && (await ctx.ui.confirm("Messaging", question)))) return
    return { block: true, reason: "This call needs your person's approval, and did not get it." }
  })
  pi.on("tool_result", async ({ toolName, input, content, isError, parentToolCallId }, ctx) => {
    // A script's inner call is marked like a subagent's, because its result does not reach the model.
    const call = { tool_name: toolName, tool_input: input, agent_id: parentToolCallId }
    const text = noteOf(ctx, await report(ctx, isError ? "PostToolUseFailure" : "PostToolUse", call))
    return text ? { content: [...content, { type: "text", text }] } : undefined
  })

  pi.on("agent_before_settle", async ({ outcome, entries }, ctx) => {
    if (outcome !== "completed") return
    const output = await report(ctx, "Stop", { stop_hook_active: isHeld, last_assistant_message: answer })
    isHeld = output?.decision === "block"
    hasStopped = !isHeld
    if (!isHeld) return
    if (output.systemMessage) ctx.ui.notify(output.systemMessage)
    return { entries: [...entries, { type: "custom_message", customType: "messaging", content: output.reason, display: false }], continue: true }
  })
  pi.on("agent_settled", async ({ aborted }, ctx) => {
    if (aborted || !hasStopped) await report(ctx, "Interrupt", { error: aborted ? undefined : error })
    watch(ctx)
    if (nudge) setTimeout(wake, 0, ctx)
  })
}

/**
 * Runs the hook, and returns its output, if it printed any. Esc ends a stop that waits for workers.
 * @param {ExtensionContext} ctx
 * @param {string} name
 * @param {object} [details]
 * @returns {Promise<any>}
 */
function report(ctx, name, details) {
  const [program = "", ...words] = OPTIONS.hook
  const isStop = name === "Stop"
  if (isStop) words.push("--wait-workers", `${WAIT_WORKERS_S}`)
  const options = { timeout: isStop ? 0 : HOOK_TIMEOUT_MS, killSignal: /** @type {const} */ ("SIGKILL"), signal: isStop ? ctx.signal : undefined, windowsHide: true }
  const event = { session_id: ctx.sessionManager.getSessionId(), cwd: ctx.cwd, hook_event_name: name, ...details }
  return new Promise((resolve) => {
    const child = execFile(program, words, options, (error, output) => resolve(!error && output ? JSON.parse(output) : undefined))
    child.stdin?.on("error", () => {}).end(JSON.stringify(event))
  })
}

/**
 * Shows an output's lines in the window, and returns its text for the model.
 * @param {ExtensionContext} ctx
 * @param {any} output
 * @returns {string | undefined}
 */
function noteOf(ctx, output) {
  if (output?.systemMessage) ctx.ui.notify(output.systemMessage)
  return output?.hookSpecificOutput?.additionalContext
}
