// The part of Copilot CLI's SDK that the extension uses. The real package installs the whole program.
declare module "@github/copilot-sdk/extension" {
  export function joinSession(options: object): Promise<{
    sessionId: string
    send(message: { prompt: string }): Promise<string>
    log(message: string): Promise<void>
    on(event: "session.idle", listener: () => void): void
  }>
}
