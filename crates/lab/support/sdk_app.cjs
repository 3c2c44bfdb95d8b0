// An application on the Agent SDK: node sdk_app.cjs SDK CLAUDE editor|script PERMISSION_MODE
//
// An editor keeps its input open, and its person never answers a question. A script allows everything. SIGUSR2 is the stop button.

const [sdk, claude, kind, permissionMode] = process.argv.slice(2)
const forever = new Promise(() => {})

async function* typed() {
  yield { type: "user", message: { role: "user", content: "Work." }, parent_tool_use_id: null }
  await forever
}

async function main() {
  const { query } = await import(sdk)
  const options = {
    pathToClaudeCodeExecutable: claude,
    settingSources: ["user", "project", "local"],
    permissionMode,
    canUseTool: async (_, updatedInput) => (kind === "editor" ? forever : { behavior: "allow", updatedInput }),
  }
  const messages = query({ prompt: kind === "editor" ? typed() : "Work.", options })
  process.on("SIGUSR2", () => messages.interrupt())
  for await (const message of messages) {
    if (message.type === "result") console.log(message.result)
  }
}

main()
