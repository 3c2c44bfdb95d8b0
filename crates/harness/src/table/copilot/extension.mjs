// An extension for Copilot CLI: lets messaging wake an idle agent.
//
// It sends each line that the waiter prints as a prompt. `messaging setup copilot --wake` installs this file. It recognizes
// it by the first line, and replaces the line of OPTIONS.

import { spawn } from "node:child_process"
import { createInterface } from "node:readline"

import { joinSession } from "@github/copilot-sdk/extension"

/** @type {{ hook: string[] }} */
const OPTIONS = {"hook":["messaging","hook","copilot","--pointers"]}

const session = await joinSession({})
/** @type {import("node:child_process").ChildProcess | undefined} */
let waiter

/** Starts the waiter, unless it is running. */
function watch() {
  if (waiter) return
  const [program = "", ...words] = OPTIONS.hook
  const env = { ...process.env, MESSAGING_CONVERSATION: session.sessionId }
  const child = spawn(program, [...words, "--wait"], { env, stdio: ["ignore", "pipe", "pipe"], windowsHide: true })
  child.on("error", () => {}).on("close", () => (waiter = undefined))
  createInterface({ input: child.stdout }).on("line", (prompt) => void session.send({ prompt }))
  createInterface({ input: child.stderr }).on("line", (line) => void session.log(line))
  waiter = child
}

watch()
session.on("session.idle", watch)
process.on("SIGTERM", () => process.exit())
process.on("exit", () => waiter?.kill())
