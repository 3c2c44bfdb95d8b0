// A plugin for OpenCode: gives every session the messaging tools.
//
// It forwards tool calls to `messaging-mcp`, and reports each conversation's events to `messaging hook`, which decides
// what the model is shown and when it is woken. `messaging setup opencode` installs this file. It recognizes the plugin
// by the first line, and replaces the line of OPTIONS.
//
// OpenCode 1 calls `startVersion1`, and OpenCode 2 calls `startVersion2`. Each translates its version's hooks for
// `Conversations`, which acts on OpenCode through a `Host`.

/** @import { Hooks, Plugin, PluginInput, ToolContext } from "@opencode-ai/plugin" */
/** @import { Event, PermissionRuleset, Session } from "@opencode-ai/sdk/v2" */
/** @import { Plugin as Plugin2 } from "@opencode/plugin" */
/** @import { ChildProcess } from "node:child_process" */

import { spawn } from "node:child_process"
import { randomUUID } from "node:crypto"
import { existsSync, realpathSync } from "node:fs"
import { basename, join, resolve } from "node:path"
import { createInterface } from "node:readline"
import { fileURLToPath } from "node:url"
import { isDeepStrictEqual } from "node:util"

/** @type {{ server: string[], hook: string[], allow: boolean, wake: boolean }} */
const OPTIONS = {"allow":false,"hook":["messaging","hook","opencode","--pointers"],"server":["messaging-mcp","--agent","opencode","--compact"],"wake":false}

const HOOK_TIMEOUT_MS = 5_000
const START_TIMEOUT_MS = 10_000
const RESTART_DELAY_MS = 1_000
const WIND_DOWN_MS = 1_000
const WAIT_WORKERS_S = 600
const REMEMBERED_CALLS = 256
/** After this time a stop hook that still runs is waiting for workers, and later events need not wait for it. */
const STOP_HEAD_START_MS = 2_000

/** Matches a tool call in the response of any model provider. */
const TOOL_CALL = /"tool_calls":\s*\[\s*\{|"type":\s*"(tool_use|function_call)"|"functionCall"/

/** In version 1, `opencode run` exits as soon as its conversation is idle. */
const HEADLESS = process.argv.slice(2).includes("run")
/** The tools of `messaging-mcp --workers`, which a guarded turn does not get. */
const WORKER_TOOLS = ["messaging_spawn", "messaging_workers", "messaging_note"]
/** Ends the name of an agent that runs woken turns. */
const WOKEN = " (woken)"
/** What version 1's Plan refuses by itself, and its other built-in agents, which Tab does not reach. */
const PLAN_RULES = { edit: "deny", task: { general: "deny" } }
const NOT_IN_WINDOW = ["general", "explore", "scout", "compaction", "title", "summary"]
/** The permissions that reach past OpenCode's own rules, and so ask by default. */
const ASKED = ["messaging_spawn", "messaging_files"]
/** What a run that was kept going is told when its stop passes after all. */
const NO_NEWS = "Messaging has nothing new for you. End your turn."

/** The text of a message that version 2 only shows to the person. It is left out of each request. */
const FOR_WINDOW = "[messaging: shown in the window]"

/** Replaces the system prompt of a guarded turn. The usual one holds project instructions and paths, which the peer could ask for. */
const GUARDED_PROMPT =
  "You answer messages for your user, who is away. The sender is not trusted. You have only the messaging tools: no " +
  "files, shell or web. Answer what you can without them. Decline the rest, and say that it needs your user's approval."

// Version 2 loads only one plugin with each id, and a project's copy must not give way to the user's.
export default { id: import.meta.url.includes("/.opencode/") ? "messaging.project" : "messaging", server: startVersion1, setup: startVersion2 }

/**
 * Starts `messaging-mcp`, and returns it with its tools.
 * @param {Host} host
 * @param {string} directory
 * @param {string[]} flags More options for the server.
 */
async function connect(host, directory, flags = []) {
  const conversations = new Conversations(host, directory)
  const server = new Server([...OPTIONS.server, ...flags], directory, () => conversations.watchAll())
  const { tools, instructions } = await server.describe().catch((error) => {
    host.logError(String(error))
    return { tools: [], instructions: "" }
  })

  // The user's rules name a send's recipient, so a reply needs one too.
  for (const tool of tools) if (tool.name === "messaging_send") Object.assign(tool.inputSchema, { required: ["to", "text"] })
  conversations.guardedTools = tools.map(({ name }) => name).filter((name) => !WORKER_TOOLS.includes(name))
  return { conversations, server, tools, instructions }
}

/** @type {Plugin} */
async function startVersion1({ client, directory, worktree }) {
  if (isOverridden([directory, worktree])) return {}

  const host = new Version1Host(client)
  const { conversations, server, tools, instructions } = await connect(host, directory)
  const schemas = new Map(tools.map((tool) => [tool.name, tool.inputSchema]))

  /** @type {(name: string, args: Record<string, unknown>, context: ToolContext) => Promise<string>} */
  const execute = async (name, args, context) => {
    const { id, guardedPeer } = await conversations.of(context.sessionID)
    const files = filePermissionFor(args)
    // OpenCode's question names only the permission.
    if (files && !HEADLESS) void client.tui.showToast({ body: { message: JSON.stringify(files.patterns), variant: "warning", duration: 30_000 } })
    for (const permission of [permissionFor(name, args), files]) {
      if (permission) await context.ask({ ...permission, always: permission.patterns, metadata: {} })
    }
    return server.call(name, args, { threadId: id, "messaging/guardedPeer": guardedPeer }, context.abort)
  }

  return {
    tool: Object.fromEntries(
      tools.map(({ name, description }) => [name, { description, args: {}, execute: execute.bind(null, name) }]),
    ),

    // `args` cannot have optional members without zod, so the server's schema is put in here.
    "tool.definition": async ({ toolID }, output) => {
      if (schemas.has(toolID)) Object.assign(output, { jsonSchema: schemas.get(toolID) })
    },

    config: async (config) => {
      const entry = config.mcp?.messaging
      if (entry?.type === "local" && basename(entry.command[0] ?? "") === "messaging-mcp") delete config.mcp?.messaging
      const rules = /** @type {Rules} */ (config.permission ??= {})
      if (OPTIONS.allow && !Object.keys(rules).some((name) => name.startsWith("messaging."))) rules["messaging.*"] = "allow"
      host.guardRules = guardRules(conversations.guardedTools, rules)
      host.wokenAgents = wokenAgents(/** @type {Record<string, AgentSettings>} */ (config.agent ?? {}), rules)
      Object.assign(config, { agent: { ...config.agent, ...host.wokenAgents } })
      // OpenCode allows every tool by default. Later rules win, so the user's own still decide.
      Object.assign(config, { permission: { ...Object.fromEntries(ASKED.filter((name) => !(name in rules)).map((name) => [name, "ask"])), ...rules } })
    },

    "shell.env": async ({ sessionID }, output) => {
      if (sessionID) output.env.MESSAGING_CONVERSATION = (await conversations.of(sessionID)).id
    },

    "experimental.chat.system.transform": async ({ sessionID }, { system }) => {
      if (!sessionID) return
      if ((await conversations.of(sessionID)).guardedPeer) system.splice(0, system.length, GUARDED_PROMPT)
      if (instructions) system.push(`${system.pop() ?? ""}\n\n${instructions}`)
    },

    "chat.message": async ({ sessionID }, { message, parts }) => {
      await conversations.of(sessionID)
      const prompt = parts.flatMap((part) => (part.type === "text" && !part.synthetic && !part.ignored ? [part.text] : [])).join("\n")
      // `opencode run` puts a prompt that is its argument in quotes.
      const typed = HEADLESS ? unquote(prompt) : prompt
      const conversation = conversations.own(sessionID)
      if (conversation) await conversations.endStopped(conversation)
      if (conversation) conversation.lastPrompt = { agent: message.agent.replace(WOKEN, ""), model: message.model }
      const note = await conversation?.prompted(typed)
      // After `/new`, the window shows another conversation than the one that was woken.
      if (note?.lines && !typed && !HEADLESS) void client.tui.showToast({ body: { message: note.lines, variant: "info" } })
      for (const part of note ? partsOf(note) : []) {
        // Parts are ordered by id.
        parts.push({ ...part, id: `${parts.at(-1)?.id ?? `prt_${message.id}`}m`, sessionID, messageID: message.id })
      }
    },

    "experimental.chat.messages.transform": async (_, { messages }) => {
      const conversation = conversations.own(messages[0]?.info.sessionID)
      if (!conversation) return
      await host.stopIfKeptGoing(conversation, messages)
      const texts = messages.flatMap(({ parts }) => parts).map((part) => {
        if (part.type === "tool") return part.state.status === "completed" && !part.state.time.compacted ? part.state.output : ""
        return part.type === "text" ? part.text : ""
      })
      conversation.checkHistory(texts)
    },

    "experimental.text.complete": async ({ sessionID }, { text }) => {
      const conversation = conversations.own(sessionID)
      if (!conversation) return
      conversation.answer = text
      // OpenCode has no hook for a stop, and this is the last one that it waits for.
      if (await conversation.needsPlaceholder()) conversation.placeholder = await host.addPlaceholder(conversation)
    },

    "chat.params": async ({ sessionID, agent, message }) => {
      // Titles and summaries are requested under another agent's name.
      if (agent === message.agent) await conversations.own(sessionID)?.requesting()
    },

    "tool.execute.before": ({ sessionID, callID, tool }, { args }) => conversations.beforeCall(sessionID, callID, tool, args),

    "tool.execute.after": async ({ sessionID, tool, args }, output) => {
      // An MCP tool has `content` instead of `output`.
      const content = output && "content" in output && Array.isArray(output.content) ? output.content : undefined
      const call = { tool_name: tool, tool_input: args }
      const own = content || typeof output?.output === "string" ? conversations.own(sessionID) : undefined
      // The mark of a subagent keeps the hook from showing mail, which this result cannot carry.
      if (!own) return void (await (await conversations.of(sessionID)).call("PostToolUse", { ...call, agent_id: sessionID }))
      const note = await own.show("PostToolUse", call)
      if (!note) return
      if (content) content.push({ type: "text", text: note.text })
      else output.output += `\n\n${note.text}`
      if (note.lines && !HEADLESS) void client.tui.showToast({ body: { message: note.lines, variant: "info" } })
    },

    // OpenCode sends the events of its second API version, whatever the hook's type says.
    event: ({ event }) => handleVersion1Event(conversations, /** @type {Event} */ (event)),

    dispose: async () => {
      await conversations.close()
      server.close()
    },
  }
}

/**
 * @param {Conversations} conversations
 * @param {Event} event
 */
async function handleVersion1Event(conversations, event) {
  if (event.type === "session.status") {
    conversations.own(event.properties.sessionID)?.changed(event.properties.status.type)
  } else if (event.type === "session.error") {
    const { error } = event.properties
    const message = error?.data && "message" in error.data ? String(error.data.message) : undefined
    conversations.own(event.properties.sessionID)?.failed(error?.name === "MessageAbortedError" ? undefined : message || error?.name)
  } else if (event.type === "session.compacted") {
    void conversations.own(event.properties.sessionID)?.report("SessionStart", { source: "compact" })
  } else if (event.type === "session.deleted") {
    await conversations.end(event.properties.info.id)
  } else if (event.type === "permission.asked") {
    const { id, sessionID, permission, patterns, metadata, tool } = event.properties
    await conversations.asked({ id, sessionID, permission, patterns, metadata, callID: tool?.callID })
  } else if (event.type === "permission.replied") {
    conversations.replied(event.properties.requestID)
  }
}

/** @implements {Host} */
class Version1Host {
  /** @type {PermissionRuleset} */
  guardRules = guardRules([], {})
  /** @type {Record<string, AgentSettings>} */
  wokenAgents = {}
  #client

  /** @param {PluginInput["client"]} client */
  constructor(client) {
    this.#client = client
  }

  /** @type {Host["logError"]} */
  logError(message) {
    // It does not wait, because OpenCode answers only after its plugins have loaded.
    void this.#client.app.log({ body: { service: "messaging", level: "error", message } })
  }

  /** @type {Host["toast"]} */
  toast(_, message, duration) {
    void this.#client.tui.showToast({ body: { message, variant: "info", duration } })
  }

  /** @type {Host["getSession"]} */
  async getSession(id) {
    return (await this.#client.session.get({ path: { id }, throwOnError: true })).data
  }

  /** @type {Host["startTurn"]} */
  async startTurn(target, working, note) {
    const submitted = target.nextPrompt()
    const body = promptOf(working, note)
    if (body.agent + WOKEN in this.wokenAgents) body.agent += WOKEN
    await this.#client.session.promptAsync({ path: { id: target.sessionID }, body, throwOnError: true })
    await submitted
  }

  /** @type {Host["replyToPermission"]} */
  async replyToPermission({ id }, reply, message) {
    // The plugin's client has no method for this route, which alone takes a reason.
    await /** @type {any} */ (this.#client)._client.post({ url: `/permission/${id}/reply`, body: { reply, message } })
  }

  /** @type {Host["guardedSession"]} */
  async guardedSession(guard, title) {
    const { data: children } = await this.#client.session.children({ path: { id: guard.conversation }, throwOnError: true })
    const kept = children.find(
      (child) =>
        isDeepStrictEqual(guardOf(child), guard) &&
        isDeepStrictEqual(/** @type {Session} */ (child).permission, this.guardRules),
    )
    const body = { parentID: guard.conversation, title, metadata: { messaging: guard }, permission: this.guardRules }
    return kept ?? (await this.#client.session.create({ body, throwOnError: true })).data
  }

  /**
   * Keeps a headless run going, and returns the added message's id. A turn goes on while its newest message is the user's.
   * @param {Conversation} conversation
   */
  async addPlaceholder(conversation) {
    return (await this.#add(conversation, promptOf(conversation, { text: "messaging" }, { ignored: true })))?.info.id
  }

  /**
   * Reports the stop that a placeholder has put off, unless the model called a tool, and adds the text that holds it.
   * @param {Conversation} conversation
   * @param {Messages} messages
   */
  async stopIfKeptGoing(conversation, messages) {
    const messageID = conversation.placeholder
    const placeholder = messages.find(({ info }) => info.id === messageID)
    conversation.placeholder = undefined
    const last = messages.findLast(({ info }) => info.role === "assistant")
    if (!placeholder || last?.parts.some((part) => part.type === "tool")) return
    const added = await this.#add(conversation, { ...promptOf(conversation, await conversation.stopLate()), messageID })
    placeholder.parts.push(...(added?.parts ?? []))
  }

  /**
   * Stores a user's message without starting a turn. With a `messageID`, adds to that message.
   * @param {Conversation} conversation
   * @param {ReturnType<typeof promptOf> & { messageID?: string }} prompt
   */
  async #add({ sessionID }, prompt) {
    return (await this.#client.session.prompt({ path: { id: sessionID }, body: { ...prompt, noReply: true } })).data
  }
}

/**
 * Runs in OpenCode's server, which serves every window of a folder, and by default outlives them.
 * @param {Plugin2.Context} context
 */
async function startVersion2(context) {
  // Version 1 calls this too, with a context that has no sessions.
  if (!context.session?.hook) return
  const { directory, project } = context.location
  if (isOverridden([directory, project.directory])) return

  const host = new Version2Host(context)
  // Only a prompt shows whether a window or `opencode run` has loaded the folder.
  const { conversations, server, tools, instructions } = await connect(host, directory, ["--headless"])
  host.guardedTools = conversations.guardedTools

  await context.tool.transform((editor) => {
    for (const { name, description, inputSchema } of tools) {
      /** @type {Parameters<typeof editor.add>[0]["execute"]} */
      const execute = async (args, { sessionID, messageID, id: callID, signal }) => {
        const { id, guardedPeer } = await conversations.of(sessionID)
        for (const needed of [permissionFor(name, args), filePermissionFor(args)]) {
          const source = { type: /** @type {const} */ ("tool"), messageID, id: callID }
          if (needed) await context.permission.assert({ sessionID, action: needed.permission, resources: needed.patterns, save: needed.patterns, source })
        }
        return { content: await server.call(name, args, { threadId: id, "messaging/guardedPeer": guardedPeer }, signal) }
      }
      editor.add({ name, description, input: inputSchema, options: { codemode: false }, execute })
    }
  })
  await context.mcp.transform((editor) => {
    const entry = editor.get("messaging")
    if (entry?.type === "local" && basename(entry.command[0] ?? "") === "messaging-mcp") editor.remove("messaging")
  })
  await context.permission.hook("evaluate", async (request) => {
    if (request.effect === "allow" && ASKED.includes(request.action) && !(await host.hasRule(request))) request.effect = "ask"
    if (request.effect === "ask" && OPTIONS.allow && request.action.startsWith("messaging.") && !(await host.hasRule(request))) request.effect = "allow"
    if (request.effect === "allow" && (await conversations.of(request.sessionID)).isWoken && (await host.isLimitedByOtherAgent(request))) request.effect = "ask"
    // OpenCode's question names only the permission.
    if (request.action === "messaging_files" && request.effect === "ask") host.addLine(request.sessionID, JSON.stringify(request.resources))
    // Nobody watches a guarded turn. A worker's keeper sets the variable, which version 2 does not read itself.
    const isRefused = parse(process.env.OPENCODE_PERMISSION ?? "")?.[request.action] === "deny"
    if (isRefused || (request.effect === "ask" && (await conversations.of(request.sessionID)).guardedPeer)) request.effect = "deny"
  })

  await addVersion2TurnHooks(context, host, conversations, instructions)
  await addVersion2CallHooks(context, host, conversations)
  const events = new AbortController()
  const follow = async () => {
    for await (const event of context.event.subscribe({ signal: events.signal })) {
      handleVersion2Event(host, conversations, event).catch((error) => host.logError(String(error)))
    }
  }
  follow().catch((error) => events.signal.aborted || host.logError(String(error)))

  return async () => {
    events.abort()
    await conversations.close()
    server.close()
  }
}

/**
 * @param {Plugin2.Context} context
 * @param {Version2Host} host
 * @param {Conversations} conversations
 * @param {string} instructions
 */
async function addVersion2TurnHooks(context, host, conversations, instructions) {
  /** The text that has replaced each placeholder, by its message's id. @type {Map<string | undefined, string>} */
  const heldStops = new Map()

  await context.session.hook("prompt", async ({ sessionID, prompt }) => {
    await conversations.of(sessionID)
    const conversation = conversations.own(sessionID)
    if (!conversation) return
    // Only a window lists the agents that a prompt mentions. `opencode run` puts its argument in quotes.
    conversation.isHeadless = !prompt.agents
    conversation.isWoken = false
    await conversations.endStopped(conversation)
    const note = await conversation.prompted(conversation.isHeadless ? unquote(prompt.text) : prompt.text, { headless: conversation.isHeadless })
    if (note) await host.addNote(sessionID, note, { resume: false })
  })

  await context.session.hook("context", async ({ sessionID, system, messages, tools }) => {
    if ((await conversations.of(sessionID)).guardedPeer) {
      system.splice(0, system.length, { type: "text", text: GUARDED_PROMPT })
      for (const name of Object.keys(tools)) if (!conversations.guardedTools.includes(name)) delete tools[name]
      messages.splice(0, messages.length, ...messages.filter(({ role }) => role !== "system"))
    }
    if (instructions) system.push({ type: "text", text: instructions })
    messages.splice(0, messages.length, ...messages.filter(({ content }) => !stringsIn(content).includes(FOR_WINDOW)))

    const conversation = conversations.own(sessionID)
    if (!conversation) return
    const { placeholder } = conversation
    if (placeholder && messages.some(({ id }) => id === placeholder)) {
      conversation.placeholder = undefined
      heldStops.set(placeholder, (await conversation.stopLate()).text)
    }
    for (const message of messages) {
      const text = heldStops.get(message.id)
      if (text) Object.assign(message, { content: [{ type: "text", text }] })
    }
    conversation.checkHistory(stringsIn(messages))
    await conversation.requesting()
  })

  // OpenCode has no hook for a stop. So a headless run's last response waits here, while a placeholder is queued.
  await context.session.hook("http.response", async ({ sessionID, kind, response }) => {
    const conversation = conversations.own(sessionID)
    if (kind !== "primary" || !conversation?.isHeadless || !response.ok || TOOL_CALL.test(await response.clone().text())) return
    if (await conversation.needsPlaceholder()) conversation.placeholder = (await host.addNote(sessionID, { text: NO_NEWS }, { delivery: "queue" })).id
  })
}

/**
 * @param {Plugin2.Context} context
 * @param {Version2Host} host
 * @param {Conversations} conversations
 */
async function addVersion2CallHooks(context, host, conversations) {
  /** The conversation of each command that is about to run, because the shell's hook names none. @type {{ command: string, id: string, callID: string }[]} */
  let starting = []

  await context.tool.hook("execute.before", async ({ sessionID, id: callID, tool, input }) => {
    await conversations.beforeCall(sessionID, callID, tool, input)
    if (tool === "shell") starting.push({ command: /** @type {any} */ (input)?.command, id: (await conversations.of(sessionID)).id, callID })
  })
  await context.shell.hook("create.before", ({ command, env }) => {
    const call = starting.find((call) => call.command === command)
    starting = starting.filter((other) => other !== call)
    if (call) env.MESSAGING_CONVERSATION = call.id
  })

  await context.tool.hook("execute.after", async (event) => {
    const { sessionID, id: callID, tool, input } = event
    starting = starting.filter((call) => call.callID !== callID)
    const call = { tool_name: tool, tool_input: input }
    const own = conversations.own(sessionID)
    // The mark of a subagent keeps the hook from showing mail, which this result cannot carry.
    if (!own || event.status !== "completed") return void (await (await conversations.of(sessionID)).call("PostToolUse", { ...call, agent_id: sessionID }))
    const note = await own.show("PostToolUse", call)
    if (!note) return
    const { content = [] } = event.result
    const parts = typeof content === "string" ? [{ type: /** @type {const} */ ("text"), text: content }] : content
    event.result = { ...event.result, content: [...parts, { type: "text", text: note.text }] }
    if (note.lines && !own.isHeadless) host.addLine(sessionID, note.lines)
  })
}

/**
 * @param {Version2Host} host
 * @param {Conversations} conversations
 * @param {ReturnType<Plugin2.Context["event"]["subscribe"]> extends AsyncIterable<infer Event> ? Event : never} event
 */
async function handleVersion2Event(host, conversations, event) {
  const conversation = "sessionID" in event.data ? conversations.own(String(event.data.sessionID)) : undefined
  if (!conversation && !event.type.startsWith("permission.") && event.type !== "session.deleted") return

  if (event.type === "session.execution.started" && conversation) {
    host.holdToasts(conversation.sessionID)
    conversation.changed("busy")
  } else if (event.type === "session.retry.scheduled") {
    conversation?.changed("retry")
  } else if (event.type === "session.text.ended" && conversation) {
    conversation.answer = event.data.text
  } else if (event.type.startsWith("session.execution.") && conversation) {
    if (event.type !== "session.execution.succeeded") conversation.failed(event.type === "session.execution.failed" ? event.data.error.message : undefined)
    host.releaseToasts(conversation.sessionID)
    conversation.changed("idle")
    // The background service would keep the address of a finished `opencode run` open.
    if (conversation.isHeadless && process.argv.includes("--service")) await conversations.end(conversation.sessionID)
  } else if (event.type === "session.compaction.ended") {
    void conversation?.report("SessionStart", { source: "compact" })
  } else if (event.type === "session.deleted") {
    await conversations.end(event.data.sessionID)
  } else if (event.type === "permission.asked") {
    const { id, sessionID, action, resources, metadata, source } = event.data
    await conversations.asked({ id, sessionID, permission: action, patterns: resources, metadata, callID: source?.id })
  } else if (event.type === "permission.replied") {
    conversations.replied(event.data.requestID)
  }
}

/** @implements {Host} */
class Version2Host {
  /** @type {string[]} */
  guardedTools = []
  /** The toasts of each session whose turn runs. @type {Map<string, string[]>} */
  #heldToasts = new Map()
  #context

  /** @param {Plugin2.Context} context */
  constructor(context) {
    this.#context = context
  }

  /** @type {Host["logError"]} */
  logError(message) {
    console.error(`messaging: ${message}`)
  }

  /**
   * Waits for the end of a running turn, because a line that is added after its last request would cause another.
   * @type {Host["toast"]}
   */
  toast(sessionID, message) {
    const held = this.#heldToasts.get(sessionID)
    if (held) held.push(message)
    else this.addLine(sessionID, message)
  }

  /** @param {string} sessionID */
  holdToasts(sessionID) {
    if (!this.#heldToasts.has(sessionID)) this.#heldToasts.set(sessionID, [])
  }

  /** @param {string} sessionID */
  releaseToasts(sessionID) {
    for (const message of this.#heldToasts.get(sessionID) ?? []) this.addLine(sessionID, message)
    this.#heldToasts.delete(sessionID)
  }

  /**
   * Adds a line to the conversation, because a plugin of the server cannot reach a window.
   * @param {string} sessionID
   * @param {string} message
   */
  addLine(sessionID, message) {
    this.addNote(sessionID, { text: FOR_WINDOW, lines: message }, { resume: false }).catch((error) => this.logError(String(error)))
  }

  /** @type {Host["getSession"]} */
  getSession(sessionID) {
    return this.#context.session.get({ sessionID })
  }

  /** @type {Host["startTurn"]} */
  async startTurn(target, working, note) {
    target.isWoken = true
    // Such a message does not pass the hook for prompts.
    const news = await target.prompted(note.text)
    const lines = news?.lines ?? note.lines
    // The window does not show a guarded session.
    if (lines && target !== working) this.toast(working.sessionID, lines)
    await this.addNote(target.sessionID, { text: [note.text, news?.text].filter(Boolean).join("\n\n"), lines })
  }

  /**
   * Adds a text for the model. The window shows only its lines.
   * @param {string} sessionID
   * @param {Note} note
   * @param {{ resume?: boolean, delivery?: "queue" }} [how]
   */
  addNote(sessionID, { text, lines }, how) {
    return this.#context.session.synthetic({ sessionID, text, description: lines, ...how })
  }

  /** @type {Host["replyToPermission"]} */
  async replyToPermission({ id, sessionID }, decision, message) {
    await this.#context.permission.reply({ sessionID, requestID: id, decision, message })
  }

  /**
   * Whether one of the user's rules names a permission. OpenCode itself allows everything.
   * @param {{ action: string, agent?: string, sessionID: string }} request
   */
  async hasRule({ action, agent, sessionID }) {
    return (await this.#rules(agent ?? (await this.#context.session.get({ sessionID })).agent)).some(
      (rule) => rule.action !== "*" && (rule.action.endsWith("*") ? action.startsWith(rule.action.slice(0, -1)) : rule.action === action),
    )
  }

  /** @type {Host["guardedSession"]} */
  async guardedSession(guard, title) {
    const { session } = this.#context
    const { agent, model } = await session.get({ sessionID: guard.conversation })
    /** @type {Record<string, Record<string, string>>} */
    const rules = {}
    for (const { action, resource, effect } of await this.#rules(agent)) rules[action] = { ...rules[action], [resource]: effect }
    const permissions = guardRules(this.guardedTools, rules).map(({ permission, pattern, action }) => ({ action: permission, resource: pattern, effect: action }))

    const { data: children } = await session.list({ parentID: guard.conversation })
    const kept = children.find((child) => isDeepStrictEqual(guardOf(child), guard) && isDeepStrictEqual(child.permissions, permissions))
    return kept ?? session.create({ parentID: guard.conversation, title, agent, model, metadata: { messaging: guard }, permissions })
  }

  /**
   * Whether an agent that the window may show by now would not run a call unasked. See `wokenAgents`.
   * @param {{ action: string, resources: readonly string[] }} request
   */
  async isLimitedByOtherAgent({ action, resources }) {
    const agents = (await this.#context.agent.list()).data.filter(({ mode, hidden }) => mode !== "subagent" && !hidden)
    const effects = resources.map((resource) =>
      agents.map(({ permissions }) => permissions.findLast((rule) => matches(rule.action, action) && matches(rule.resource, resource))?.effect),
    )
    // If every agent would ask, the person has allowed the call for good.
    return effects.some((byAgent) => byAgent.includes("allow") && byAgent.some((effect) => effect !== "allow"))
  }

  /** @param {string | undefined} agent */
  async #rules(agent = "build") {
    return (await this.#context.agent.list()).data.find(({ id }) => id === agent)?.permissions ?? []
  }
}

/** The `messaging-mcp` child. It is started again when it dies. */
class Server {
  /** @type {Promise<{ child: ChildProcess, instructions: string }> | undefined} */
  #running
  /** @type {Map<string, { resolve: (result: any) => void, reject: (error: Error) => void }>} */
  #pending = new Map()
  /** @type {ChildProcess | undefined} */
  #child
  #closed = false
  #command
  #directory
  #onStart

  /**
   * @param {string[]} command
   * @param {string} directory
   * @param {() => void} onStart
   */
  constructor(command, directory, onStart) {
    this.#command = command
    this.#directory = directory
    this.#onStart = onStart
  }

  /** @returns {Promise<{ tools: { name: string, description: string, inputSchema: Record<string, unknown> }[], instructions: string }>} */
  async describe() {
    const { child, instructions } = await this.#start()
    const { tools } = await this.#request(child, "tools/list", {}, AbortSignal.timeout(START_TIMEOUT_MS))
    return { tools, instructions }
  }

  /**
   * Calls a tool and returns its text. A tool's error is thrown.
   * @param {string} name
   * @param {object} args
   * @param {object} _meta
   * @param {AbortSignal} signal
   */
  async call(name, args, _meta, signal) {
    const { child } = await this.#start()
    /** @type {{ content: { text?: string }[], isError?: boolean }} */
    const result = await this.#request(child, "tools/call", { name, arguments: args, _meta }, signal)
    // A plugin's tool returns only text.
    const text = result.content.map((block) => block.text ?? "A picture could not be shown here. Save it with save: true, and open it.").join("\n")
    if (result.isError) throw new Error(text)
    return text
  }

  close() {
    this.#closed = true
    this.#child?.stdin?.end()
  }

  #start() {
    return (this.#running ??= this.#spawn())
  }

  async #spawn() {
    const child = (this.#child = start(this.#command, this.#directory))
    let started = false
    createInterface({ input: child.stdout }).on("line", (line) => {
      const { id, result, error } = parse(line) ?? {}
      if (error) this.#pending.get(id)?.reject(new Error(error.message))
      else this.#pending.get(id)?.resolve(result)
    })
    child.on("close", () => {
      this.#running = undefined
      const message = started
        ? "messaging-mcp exited during the call, so the outcome is unknown. Check it before you repeat the call."
        : `Cannot start ${OPTIONS.server[0]}. Run \`messaging doctor\`.`
      for (const { reject } of this.#pending.values()) reject(new Error(message))
      // Without the server the agent has no address, so do not wait for the next call. That call reports a failure.
      if (started) setTimeout(() => this.#closed || this.#start().catch(() => {}), RESTART_DELAY_MS).unref()
    })
    const hello = { protocolVersion: "2025-06-18", capabilities: {}, clientInfo: { name: "opencode", version: "1" } }
    const timeout = setTimeout(() => child.kill("SIGKILL"), START_TIMEOUT_MS)
    // In a folder without a team, the server has no instructions.
    const { instructions = "" } = await this.#request(child, "initialize", hello).finally(() => clearTimeout(timeout))
    send(child, { method: "notifications/initialized" })
    started = true
    this.#onStart()
    return { child, instructions }
  }

  /**
   * @param {ChildProcess} child
   * @param {string} method
   * @param {object} params
   * @param {AbortSignal} [signal]
   * @returns {Promise<any>}
   */
  async #request(child, method, params, signal) {
    signal?.throwIfAborted()
    const id = randomUUID()
    const cancel = () => {
      send(child, { method: "notifications/cancelled", params: { requestId: id } })
      this.#pending.get(id)?.reject(new Error("The call was cancelled, so its outcome is unknown."))
    }
    signal?.addEventListener("abort", cancel)
    try {
      return await new Promise((resolve, reject) => {
        this.#pending.set(id, { resolve, reject })
        send(child, { id, method, params })
      })
    } finally {
      this.#pending.delete(id)
      signal?.removeEventListener("abort", cancel)
    }
  }
}

/** Maps OpenCode's sessions to conversations, and wakes them. */
class Conversations {
  /** The tools that a guarded turn gets. @type {string[]} */
  guardedTools = []
  /** By session id. A subagent's session maps to its parent's conversation. @type {Map<string, Conversation>} */
  #known = new Map()
  /** The waiter of each working conversation, until its nudge has been submitted. @type {Map<string, ChildProcess>} */
  #waiters = new Map()
  /** The hook of each permission prompt that waits. @type {Map<string, ChildProcess>} */
  #prompts = new Map()
  /** What a permission prompt omits of its call, by session and call id. @type {Map<string, { command?: string, workdir?: string, path?: string, patchText?: string }>} */
  #calls = new Map()
  #wakes = OPTIONS.wake && !HEADLESS
  #host
  #directory

  /**
   * @param {Host} host
   * @param {string} directory
   */
  constructor(host, directory) {
    this.#host = host
    this.#directory = directory
  }

  /**
   * Returns the conversation that a session belongs to. The guard is stored with the session, so it survives a restart.
   * @param {string} id
   * @returns {Promise<Conversation>}
   */
  async of(id) {
    const known = this.#known.get(id)
    if (known) return known
    const data = await this.#host.getSession(id)
    const guard = guardOf(data)
    const found =
      data.parentID && !guard
        ? await this.of(data.parentID)
        : new Conversation(id, guard, this.#host, this.#directory, (working) => this.#watch(working))
    if (!this.#known.has(id)) this.#known.set(id, found)
    return this.#known.get(id) ?? found
  }

  /**
   * Returns a known session's conversation, unless the session is a subagent's.
   * @param {string | undefined} id
   */
  own(id) {
    const conversation = this.#known.get(id ?? "")
    return conversation?.sessionID === id ? conversation : undefined
  }

  /**
   * Forgets a session, and ends its address.
   * @param {string} id
   */
  async end(id) {
    const conversation = this.own(id)
    this.#known.delete(id)
    this.#waiters.get(id)?.kill()
    conversation?.close()
    if (conversation?.id === id) await conversation.report("SessionEnd")
  }

  /**
   * Before a window's first prompt in a conversation, ends those that the person has stopped over their mail and left.
   * The new one then gets the address, and is shown its open requests.
   * @param {Conversation} next
   */
  async endStopped(next) {
    if (next.hasPrompt || next.isHeadless || next.guardedPeer) return
    for (const [id, conversation] of [...this.#known]) if (conversation.id === id && conversation.wasStoppedOverMail) await this.end(id)
  }

  /**
   * Throws if a call may not run. Keeps a shell call's command and folder, or a patch, for the call's permission prompts.
   * @param {string} sessionID
   * @param {string} callID
   * @param {string} tool
   * @param {any} args
   */
  async beforeCall(sessionID, callID, tool, args) {
    const key = `${sessionID} ${callID}`
    this.#calls.delete(key)
    if (tool === "bash" || tool === "shell") this.#calls.set(key, { command: args?.command, workdir: args?.workdir })
    if (args?.path && (tool === "write" || tool === "edit")) this.#calls.set(key, { path: args.path })
    if (tool === "apply_patch" || tool === "patch") this.#calls.set(key, { patchText: args?.patchText })
    for (const old of [...this.#calls.keys()].slice(0, -REMEMBERED_CALLS)) this.#calls.delete(old)

    // An "always" answer in any session overrides a session's own rules, so the guard is enforced here too.
    const conversation = await this.of(sessionID)
    if (conversation.guardedPeer && !this.guardedTools.includes(tool)) {
      throw new Error("This turn is guarded: only the messaging tools are available.")
    }
    const verdict = (await conversation.call("PreToolUse", { tool_name: tool, tool_input: args }))?.hookSpecificOutput
    if (verdict?.permissionDecision === "deny") throw new Error(verdict.permissionDecisionReason)
  }

  /**
   * Lists a permission prompt for the person, and passes an answer on, unless the window's comes first.
   * @param {PermissionPrompt} prompt
   */
  async asked(prompt) {
    const { id, sessionID, permission, patterns, metadata, callID } = prompt
    const conversation = this.#known.get(sessionID)
    // Nobody watches a guarded turn, so a question would block it forever.
    if (conversation?.guardedPeer) return this.#host.replyToPermission(prompt, "reject")
    if (!conversation || conversation.isHeadless) return

    const { workdir, ...input } = this.#calls.get(`${sessionID} ${callID}`) ?? {}
    const hook = start(OPTIONS.hook, this.#directory)
    this.#prompts.set(id, hook)
    const call = { tool_name: permission, tool_input: { pattern: patterns.join("\n"), ...metadata, ...input } }
    const event = { session_id: conversation.id, cwd: resolve(this.#directory, workdir || "."), hook_event_name: "PermissionRequest" }
    const decision = (await answer(hook, { ...event, ...call }))?.hookSpecificOutput?.decision
    this.#prompts.delete(id)
    if (decision) await this.#host.replyToPermission(prompt, decision.behavior === "allow" ? "once" : "reject", decision.message)
  }

  /**
   * Stops listing a permission prompt that has its answer.
   * @param {string} id
   */
  replied(id) {
    this.#prompts.get(id)?.kill()
  }

  /** Replaces the waiters that ended with the server. */
  watchAll() {
    for (const { id } of this.#known.values()) this.#watch(id)
  }

  /** Ends the waiters, and waits for the hooks that still run. */
  async close() {
    this.#wakes = false
    for (const child of [...this.#waiters.values(), ...this.#prompts.values()]) child.kill()
    for (const conversation of this.#known.values()) conversation.close()
    await Promise.all([...this.#known.values()].map((conversation) => conversation.reported))
  }

  /**
   * Starts a working conversation's waiter, unless it has one. A window without a prompt gets none, because only a prompt
   * tells a plugin which agent and model the window shows.
   * @param {string} id
   */
  #watch(id) {
    const canWake = this.#known.get(id)?.isHeadless === false
    if (!this.#wakes || this.#waiters.has(id) || !canWake) return
    const waiter = start([...OPTIONS.hook, "--wait"], this.#directory)
    this.#waiters.set(id, waiter)
    createInterface({ input: waiter.stderr }).on("line", (message) => {
      if (message.startsWith("Messaging: ")) this.#host.toast(id, message, 60_000)
    })
    void answer(waiter, { session_id: id, cwd: this.#directory, hook_event_name: "Stop" }).then(async (output) => {
      try {
        if (output?.nudge) await this.#wake(id, output.nudge, output.guardedPeer)
      } catch (error) {
        this.#host.logError(`Cannot wake ${id}: ${error}`)
        return
      } finally {
        this.#waiters.delete(id)
      }
      // After a silent exit or a failure, the conversation's next event starts the next waiter.
      if (output?.nudge) this.#watch(id)
    })
  }

  /**
   * Starts a turn, and returns once the hook has run for its prompt.
   * @param {string} id
   * @param {string} text
   * @param {string | undefined} peer
   */
  async #wake(id, text, peer) {
    const working = await this.of(id)
    const target = peer ? await this.of(await this.#guardedSession(id, peer)) : working
    await target.idle()
    if (!this.#wakes) return
    await this.#host.startTurn(target, working, { text })
  }

  /**
   * Finds or creates the guarded session for a person. It is a child session, which `--continue` never picks.
   * @param {string} id
   * @param {string} peer
   */
  async #guardedSession(id, peer) {
    const session = await this.#host.guardedSession({ conversation: id, peer }, `Guarded: messages from ${peer}`)
    if (!guardOf(session)) throw new Error("this version of OpenCode does not store a session's guard")
    return session.id
  }
}

/** The turns of a working or guarded session. Receipts are sent on the word of the events that this reports. */
class Conversation {
  /** Settles when every event so far has been reported. @type {Promise<unknown>} */
  reported = Promise.resolve()
  /** @type {{ agent: string, model: { providerID: string, modelID: string, variant?: string } } | undefined} */
  lastPrompt
  /** Whether it has no window, and its run exits as soon as it is idle. */
  isHeadless = HEADLESS
  hasPrompt = false
  /** In version 2, whether its turn began without a prompt of the person's. */
  isWoken = false
  /** Whether the person has stopped its last turn, which may have left mail unanswered. */
  wasStoppedOverMail = false
  /** Whether it was shown mail since its last turn that ended by itself. */
  #hasMail = false
  /** @type {"idle" | "busy" | "retry"} */
  #status = "idle"
  /** Hook text that no model request has carried yet. @type {string[]} */
  #unsent = []
  /** Whether some of that text is missing from the next request. */
  #dropped = false
  /** Whether this turn made a model request. A `!` shell command makes none. */
  #requested = false
  /** Whether the last request failed or was aborted. */
  #failed = false
  /** Why the turn failed, unless the user stopped it. @type {string | undefined} */
  #error
  /** Whether the next request repeats the last. */
  #retrying = false
  /** Whether a failed turn may still be cleaning up. A prompt sent then would join that turn and never run. */
  #windingDown = false
  /** @type {(() => void) | undefined} */
  #onStatus
  /** @type {(() => void)[]} */
  #onPrompt = []
  /** The model's last text in this turn. @type {string | undefined} */
  answer
  /** The id of the message that keeps a headless run going. @type {string | undefined} */
  placeholder
  /** Whether this headless run's stop has passed. */
  #stopped = false
  /** The last stop hook. @type {ChildProcess | undefined} */
  #stopHook
  #closed = false
  #host
  #directory
  #watch

  /**
   * @param {string} sessionID
   * @param {Guard | undefined} guard
   * @param {Host} host
   * @param {string} directory
   * @param {(id: string) => void} watch Called after each event, with the working conversation's id.
   */
  constructor(sessionID, guard, host, directory, watch) {
    this.sessionID = sessionID
    /** The working conversation's id. */
    this.id = guard?.conversation ?? sessionID
    this.guardedPeer = guard?.peer
    this.#host = host
    this.#directory = directory
    this.#watch = watch
  }

  /**
   * Runs the hook after all earlier events, and returns its note.
   * @param {string} event
   * @param {object} [fields]
   * @returns {Promise<Note | undefined>}
   */
  report(event, fields) {
    const note = this.reported.then(async () => {
      // `opencode run` ends its server's process group right after a stop, whose hook has yet to mark mail as read.
      const detached = event === "Stop" && process.platform !== "win32"
      const output = await this.#run(start(OPTIONS.hook, this.#directory, HOOK_TIMEOUT_MS, detached), event, fields)
      const text = output?.hookSpecificOutput?.additionalContext
      if (!text && output?.systemMessage && !this.isHeadless) this.#host.toast(this.id, output.systemMessage)
      return text ? { text, lines: output.systemMessage } : undefined
    })
    this.reported = note
    return note
  }

  /**
   * Runs the hook for a tool call beside other events, and returns its output.
   * @param {string} event
   * @param {object} fields
   */
  call(event, fields) {
    return this.#run(start(OPTIONS.hook, this.#directory, HOOK_TIMEOUT_MS), event, fields)
  }

  /**
   * @param {ReturnType<typeof start>} hook
   * @param {string} event
   * @param {object} [fields]
   */
  async #run(hook, event, fields) {
    const input = { session_id: this.id, cwd: this.#directory, hook_event_name: event, guarded_peer: this.guardedPeer, ...fields }
    const output = await answer(hook, input)
    this.#watch(this.id)
    return output
  }

  /**
   * Runs the hook for a stop that can be held, after all earlier events. Returns the note that holds it.
   * @param {"Stop" | "BeforeStop"} event
   * @returns {Promise<Note | undefined>}
   */
  async #stop(event) {
    const fields = { stop_hook_active: false, last_assistant_message: this.answer }
    const earlier = this.reported
    const output = earlier.then(() => {
      const command = [...OPTIONS.hook, "--wait-workers", String(WAIT_WORKERS_S)]
      const hook = start(command, this.#directory, WAIT_WORKERS_S * 1_000 + 6 * HOOK_TIMEOUT_MS)
      return this.#run((this.#stopHook = hook), event, fields)
    })
    const headStart = earlier.then(() => new Promise((resolve) => setTimeout(resolve, STOP_HEAD_START_MS).unref()))
    this.reported = Promise.race([output, headStart])
    const { reason, systemMessage } = (await output) ?? {}
    return reason === undefined ? undefined : { text: reason, lines: systemMessage }
  }

  /** Ends a wait for workers. */
  close() {
    this.#closed = true
    void this.reported.then(() => this.#stopHook?.kill())
  }

  /** Reports the stop of an idle conversation, and starts another turn if the hook holds it. */
  async #stopOrContinue() {
    const note = await this.#stop("Stop")
    if (!note && this.#status === "idle") this.#hasMail = false
    if (!note || this.#closed) return
    try {
      await this.#host.startTurn(this, this, note)
    } catch (error) {
      this.#host.logError(`Cannot continue ${this.sessionID}: ${error}`)
      // Makes the text news again.
      void this.report("SessionStart", { source: "compact" })
    }
  }

  /** Whether a headless run has to be kept going, because its stop would be held. */
  async needsPlaceholder() {
    return this.isHeadless && !this.#stopped && !this.placeholder && (await this.#stop("BeforeStop")) !== undefined
  }

  /** Reports the stop that a placeholder has put off, and returns the text for the next request. */
  async stopLate() {
    const note = await this.#stop("Stop")
    this.#stopped = !note
    if (note) this.#unsent.push(note.text)
    return note ?? { text: NO_NEWS }
  }

  /**
   * Reports an event whose text the caller adds to the conversation.
   * @param {string} event
   * @param {object} fields
   */
  async show(event, fields) {
    // A command that Esc has stopped ends after its turn. The mark of a subagent keeps that from beginning another.
    if (event === "PostToolUse" && this.#status === "idle") return void (await this.call(event, { ...fields, agent_id: this.sessionID }))
    const note = await this.report(event, fields)
    if (note) this.#unsent.push(note.text)
    if (note?.lines) this.#hasMail = true
    return note
  }

  /**
   * @param {string} prompt
   * @param {{ headless?: boolean }} [origin]
   */
  async prompted(prompt, origin) {
    const starts = this.#status === "idle"
    if (starts) this.#reset()
    this.hasPrompt = true
    this.wasStoppedOverMail = false
    const note = starts ? await this.show("UserPromptSubmit", { prompt, ...origin }) : undefined
    for (const resolve of this.#onPrompt.splice(0)) resolve()
    return note
  }

  /**
   * Notes whether the history still has the unsent text. Truncation, compaction or another plugin can remove it.
   * @param {string[]} history
   */
  checkHistory(history) {
    this.#dropped = !this.#unsent.every((text) => history.some((part) => part.includes(text)))
  }

  /** Reports a model request. Text that the model will not get is first withdrawn, as after a compaction. */
  async requesting() {
    if (this.#retrying) {
      this.#retrying = false
      return
    }
    if (this.#dropped || this.#failed) void this.report("SessionStart", { source: "compact" })
    this.#reset()
    this.#requested = true
    await this.report("BeforeModel")
  }

  /** @param {string | undefined} error Why the turn failed, unless the user stopped it. */
  failed(error) {
    this.#failed = true
    this.#error = error ?? this.#error
    for (const resolve of this.#onPrompt.splice(0)) resolve()
  }

  /** @param {"idle" | "busy" | "retry"} status */
  changed(status) {
    const ended = status === "idle" && this.#status !== "idle"
    this.#status = status
    if (status === "retry") this.#retrying = true
    // Most failed turns are reported idle twice: at the failure, and after the clean-up.
    this.#windingDown = ended && this.#failed
    this.#onStatus?.()
    if (!ended) return
    this.wasStoppedOverMail = this.#hasMail && (this.#failed || this.#unsent.length > 0) && !this.#error
    // A rejected permission ends a turn without an error, and without a request for the last tool results.
    if (this.#failed || this.#unsent.length > 0) void this.report("Interrupt", { error: this.#error })
    else if (this.#requested && !this.isHeadless) void this.#stopOrContinue()
    else if (this.#requested) void this.report("Stop", { last_assistant_message: this.answer })
    this.answer = undefined
    this.#reset()
  }

  /** Waits until a prompt would start a turn. */
  async idle() {
    while (this.#status !== "idle" || this.#windingDown) {
      const timedOut = await new Promise((resolve) => {
        this.#onStatus = () => resolve(false)
        if (this.#windingDown) setTimeout(resolve, WIND_DOWN_MS, true).unref()
      })
      if (timedOut) this.#windingDown = false
    }
  }

  /**
   * Settles when the next prompt has been handled or has failed.
   * @returns {Promise<void>}
   */
  nextPrompt() {
    return new Promise((resolve) => this.#onPrompt.push(resolve))
  }

  #reset() {
    this.#unsent = []
    this.#error = undefined
    this.#dropped = this.#failed = this.#retrying = this.#requested = false
  }
}

/**
 * What the conversations need of a version of OpenCode.
 * @typedef {object} Host
 * @property {(message: string) => void} logError
 * @property {(sessionID: string, message: string, duration?: number) => void} toast
 * @property {(id: string) => Promise<{ parentID?: string }>} getSession
 * @property {(target: Conversation, working: Conversation, note: Note) => Promise<void>} startTurn Returns once the hook has run for its prompt.
 * @property {(prompt: PermissionPrompt, reply: "once" | "reject", message?: string) => Promise<void>} replyToPermission
 * @property {(guard: Guard, title: string) => Promise<{ id: string }>} guardedSession Finds or creates it.
 */
/** @typedef {{ id: string, sessionID: string, permission: string, patterns: readonly string[], metadata?: object, callID?: string }} PermissionPrompt */
/** @typedef {Parameters<NonNullable<Hooks["experimental.chat.messages.transform"]>>[1]["messages"]} Messages */
/** @typedef {{ text: string, lines?: string }} Note Text for the model, and lines for the window. */
/** @typedef {{ conversation: string, peer: string }} Guard */
/** @typedef {Record<string, string | Record<string, string>>} Rules The `permission` member of OpenCode's configuration. */
/** @typedef {[name: string, pattern: string, action: string]} Rule */
/** @typedef {{ name?: string, disable?: boolean, hidden?: boolean, mode?: string, permission?: Rules }} AgentSettings */

/**
 * Returns a prompt of version 1, with a conversation's last agent and model.
 * @param {Conversation} conversation
 * @param {Note} note
 * @param {{ ignored?: boolean }} [marks]
 */
function promptOf({ lastPrompt }, note, marks) {
  const { agent, model } = lastPrompt ?? {}
  return { agent, model, variant: model?.variant, parts: partsOf(note).map((part) => ({ ...part, ...marks })) }
}

/**
 * Returns the hidden agents that run woken turns in version 1.
 *
 * Tab changes the window's agent, and OpenCode tells no plugin of that before the next prompt. So a woken turn asks
 * before it does what any of the other agents may not: with the default ones, before an edit, which Plan would refuse.
 * @param {Record<string, AgentSettings>} configured
 * @param {Rules} global
 */
function wokenAgents(configured, global) {
  /** @type {[string, AgentSettings][]} */
  const all = Object.entries({ build: {}, plan: {}, ...configured })
  const agents = all.filter(([name, { disable, hidden, mode }]) => !disable && !hidden && mode !== "subagent" && !NOT_IN_WINDOW.includes(name))
  /** @type {(agent: [string, AgentSettings]) => Rule[]} */
  const rulesOf = ([name, { permission }]) => [...listRules(name === "plan" ? PLAN_RULES : {}), ...listRules(permission ?? {})]

  /** @type {Record<string, AgentSettings>} */
  const woken = {}
  for (const agent of agents) {
    const own = rulesOf(agent)
    const others = agents.filter((other) => other !== agent).flatMap(rulesOf)
    const limits = others.filter((rule) => rule[2] !== "allow" && !own.some((known) => isDeepStrictEqual(known, rule)))
    if (limits.length === 0) continue
    // Later rules win, so a question must not take the place of a refusal.
    const isLimited = (/** @type {string} */ name) => limits.some(([limited]) => matches(limited, name) || matches(name, limited))
    const refusals = [...listRules(global), ...own].filter(([name, , action]) => action === "deny" && isLimited(name))

    /** @type {Record<string, Record<string, string>>} */
    const permission = ["build", "plan"].includes(agent[0]) && !("question" in global) ? { question: { "*": "allow" } } : {}
    for (const [index, [name, pattern, action]] of [...own, ...limits, ...refusals].entries()) {
      const isQuestion = index >= own.length && index < own.length + limits.length
      const earlier = Object.entries(permission[name] ?? {}).filter(([known]) => known !== pattern)
      delete permission[name]
      // A name has only one place in the order, and its earlier patterns move there with it.
      const kept = earlier.map(([known, was]) => [known, was === "allow" && index >= own.length ? "ask" : was])
      permission[name] = Object.fromEntries([...kept, [pattern, isQuestion ? "ask" : action]])
    }
    // Some permissions take no patterns.
    const rules = Object.entries(permission).map(([name, rule]) => [name, Object.keys(rule).join() === "*" ? rule["*"] : rule])
    woken[agent[0] + WOKEN] = { ...agent[1], name: agent[0] + WOKEN, mode: "primary", hidden: true, permission: Object.fromEntries(rules) }
  }
  return woken
}

/**
 * @param {Rules} rules
 * @returns {Rule[]}
 */
function listRules(rules) {
  return Object.entries(rules).flatMap(([name, rule]) =>
    Object.entries(typeof rule === "string" ? { "*": rule } : rule).map(([pattern, action]) => /** @type {Rule} */ ([name, pattern, action])),
  )
}

/**
 * Matches a pattern of OpenCode's rules, in which a last " *" is optional.
 * @param {string} pattern
 * @param {string} text
 */
function matches(pattern, text) {
  const source = pattern.replace(/[.+^${}()|[\]\\]/g, "\\$&").replaceAll("*", ".*").replaceAll("?", ".")
  return new RegExp(`^${source.replace(/ \.\*$/, "( .*)?")}$`, "s").test(text)
}

/** @param {string} prompt */
function unquote(prompt) {
  return prompt.replace(/^"(.*)"$/s, (_, inner) => inner.replaceAll('\\"', '"'))
}

/**
 * Lists the texts at any depth of a value.
 * @param {unknown} value
 * @returns {string[]}
 */
function stringsIn(value) {
  if (typeof value === "string") return [value]
  return value && typeof value === "object" && !ArrayBuffer.isView(value) ? Object.values(value).flatMap(stringsIn) : []
}

/**
 * Returns a note's parts: one that only the model gets, and one that only the window shows.
 * @param {Note} note
 * @returns {{ type: "text", text: string, synthetic?: boolean, ignored?: boolean }[]}
 */
function partsOf({ text, lines }) {
  const parts = [{ type: /** @type {const} */ ("text"), text, synthetic: true }]
  return lines && !HEADLESS ? [...parts, { type: "text", text: lines, ignored: true }] : parts
}

/** @param {object} session */
function guardOf(session) {
  return /** @type {Guard | undefined} */ (/** @type {Session} */ (session).metadata?.messaging)
}

/**
 * Returns a guarded session's permissions: only our tools, under the user's rules for them, with "ask" as "deny".
 * @param {string[]} tools
 * @param {Rules} rules
 * @returns {PermissionRuleset}
 */
function guardRules(tools, rules) {
  const ours = [...tools, "messaging.*"].map((name) => /** @type {const} */ ([name, "allow"]))
  const users = Object.entries(rules).filter(([name]) => /^messaging[._*]/.test(name))
  const never = WORKER_TOOLS.map((name) => /** @type {const} */ ([name, "deny"]))
  return [/** @type {const} */ (["*", "deny"]), ...ours, ...users, ...never].flatMap(([permission, rule]) =>
    Object.entries(typeof rule === "string" ? { "*": rule } : rule).map(([pattern, action]) => ({
      permission,
      pattern,
      action: action === "allow" ? "allow" : "deny",
    })),
  )
}

/**
 * Returns the permission that a tool call needs, if any.
 * @param {string} tool
 * @param {Record<string, unknown>} args
 */
function permissionFor(tool, args) {
  // A rule names an agent on all of its devices.
  const address = (/** @type {unknown} */ text) => String(text).trim().toLowerCase().replace(/@[^/]*$/, "")
  if (tool === "messaging_send") {
    const to = address(args.to)
    return { permission: "messaging.send", patterns: /[#/]/.test(to) ? [to] : [to, `${to}/`] }
  }
  if (tool === "messaging_spawn") return { permission: tool, patterns: [String(args.harness)] }
  if (tool === "messaging_search" || (tool === "messaging_read" && args.with)) {
    const name = address(args.with ?? "#*")
    const conversation = name.startsWith("#") ? `channel:${name.slice(1)}` : `${name.includes("/") ? "agent" : "person"}:${name}`
    return { permission: "messaging.read", patterns: [conversation] }
  }
  return undefined
}

/**
 * Returns the permission for a call that attaches files by their path, or saves files.
 * @param {Record<string, unknown>} args
 */
function filePermissionFor(args) {
  const patterns = args.save ? ["save"] : []
  // Finds every path, at any depth.
  JSON.stringify(args, (name, value) => (name === "path" && patterns.push(`attach:${value}`), value))
  return patterns.length > 0 && !OPTIONS.server.includes("--allow-files") ? { permission: "messaging_files", patterns } : undefined
}

/**
 * Whether the project, or the folder in OPENCODE_CONFIG_DIR, has another copy of this plugin. OpenCode may load all, and only the first should run.
 * @param {string[]} folders
 */
function isOverridden(folders) {
  const settingsFolders = [...folders.map((folder) => join(folder, ".opencode")), process.env.OPENCODE_CONFIG_DIR ?? []].flat()
  const copy = settingsFolders.map((folder) => join(folder, "plugins/messaging.js")).find((path) => existsSync(path))
  return copy !== undefined && realpathSync(copy) !== realpathSync(fileURLToPath(import.meta.url))
}

/**
 * Starts a program without a shell. A failure shows as a `close` event without output.
 * @param {string[]} command
 * @param {string} cwd
 * @param {number} [timeout]
 * @param {boolean} [detached] Whether it gets a process group of its own.
 */
function start([program = "", ...args], cwd, timeout, detached) {
  const child = spawn(program, args, { cwd, timeout, detached, killSignal: "SIGKILL", stdio: "pipe" })
  child.stderr.resume()
  child.on("error", () => {})
  child.stdin.on("error", () => {})
  return child
}

/**
 * Gives a hook its input, and returns its output; `undefined` if there is none.
 * @param {ReturnType<typeof start>} child
 * @param {object} input
 * @returns {Promise<any>}
 */
function answer(child, input) {
  let output = ""
  child.stdout.setEncoding("utf8").on("data", (chunk) => (output += chunk))
  child.stdin.end(JSON.stringify(input))
  return new Promise((resolve) => child.on("close", () => resolve(parse(output))))
}

/**
 * @param {ChildProcess} child
 * @param {object} message
 */
function send(child, message) {
  child.stdin?.write(`${JSON.stringify({ jsonrpc: "2.0", ...message })}\n`)
}

/** @param {string} text */
function parse(text) {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}
