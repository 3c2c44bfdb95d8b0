// Stands in for a harness on Windows, for test_windows.py. Node starts children as harnesses do: with pipes, and in a job object.
// A POST with {line, input} runs a command line; one with {frame} goes to the MCP server that the arguments name.
const { spawn, spawnSync } = require("node:child_process")
const { createServer } = require("node:http")
const { createInterface } = require("node:readline")
const { json } = require("node:stream/consumers")

const [port, program, ...args] = process.argv.slice(2)
const server = program ? spawn(program, args, { stdio: ["pipe", "pipe", "ignore"] }) : undefined
const lines = server && createInterface(server.stdout)[Symbol.asyncIterator]()

async function answer({ line, input, frame }) {
  if (line) {
    const { stdout, stderr, error } = spawnSync(line, { shell: true, input, encoding: "utf8", timeout: 120_000 })
    return `${stdout}${stderr}${error ?? ""}`
  }
  server.stdin.write(`${JSON.stringify(frame)}\n`)
  for (;;) {
    const read = JSON.parse((await lines.next()).value)
    if ("id" in read) return read
  }
}

createServer(async (request, response) => response.end(JSON.stringify(await answer(await json(request))))).listen(port, "127.0.0.1")
