"""A stand-in for a model's API, on loopback, that a test plays by hand.

It speaks Anthropic Messages, OpenAI Responses, OpenAI chat completions and Gemini generateContent. A request that offers
tools waits until the test answers it; the others (titles, summaries, probes) are answered at once and kept in `aside`.

    turn = model.next()                                   # what the harness sent
    turn = turn.call("messaging_inbox")                   # answer with a tool call, and get the next request
    assert "hello" in turn.new                            # all that the harness added since the model last spoke
    turn.say("Done.")
"""

import dataclasses
import http.server
import itertools
import json
import queue
import threading

_ids = itertools.count(1)


class Silence(Exception):
    """The harness sent nothing in time."""


@dataclasses.dataclass
class Reply:
    """Words or calls, with what the provider says about them. Only for Anthropic Messages and OpenAI Responses."""

    content: str | list
    is_cut: bool = False  # by the limit on output tokens
    input_tokens: int = 10


class Unfinished(str):
    """The first words of an answer whose rest never comes. Only for OpenAI chat completions."""


def strings(value):
    """Every text in a JSON value."""
    if isinstance(value, str):
        yield value
    elif isinstance(value, (list, dict)):
        for inner in value.values() if isinstance(value, dict) else value:
            yield from strings(inner)


class Turn:
    """One request to the model."""

    def __init__(self, model, dialect, body):
        self.model, self.dialect, self.body = model, dialect, body
        self.items = body.get("messages") or body.get("input") or body.get("contents") or []
        self.tools = dict(self._tools())
        self._answer = queue.Queue(1)

    def _tools(self):
        offered = list(self.body.get("tools") or [])
        for item in self.items:  # Codex offers tools in the history too
            if isinstance(item, dict) and isinstance(item.get("tools"), list):
                offered += item["tools"]
        for tool in offered:
            if tool.get("type") == "namespace":
                for inner in tool["tools"]:
                    yield f"{tool['name']}.{inner['name']}", inner
            elif "functionDeclarations" in tool:
                for inner in tool["functionDeclarations"]:
                    yield inner["name"], inner
            else:
                inner = tool.get("function", tool)
                yield inner.get("name") or tool["type"], inner

    @property
    def added(self):
        """The items of the history after the model's last."""

        def is_models(item):
            kind = item.get("type") or ""
            return item.get("role") in ("assistant", "model") or kind.endswith("_call")

        last = max((at for at, item in enumerate(self.items) if is_models(item)), default=-1)
        return self.items[last + 1 :]

    @property
    def new(self):
        """Their text."""
        return "\n".join(strings(self.added))

    @property
    def text(self):
        """The text of the whole request."""
        return "\n".join(strings(self.body))

    def tool(self, end):
        """The harness's name for the tool whose name ends so."""
        names = [name for name in self.tools if name == end] or [name for name in self.tools if name.endswith(end)]
        if not names:
            raise KeyError(f"no tool {end} among {sorted(self.tools)}")
        return names[0]

    def say(self, text="Done."):
        """Ends the turn with words."""
        self._answer.put(text)

    def reply(self, content: str | tuple[str, object], **details: object) -> None:
        """Answers with words or one call, and the details of a `Reply`."""
        if isinstance(content, tuple):
            content = [(f"call_{next(_ids)}", self.tool(content[0]), content[1])]
        self._answer.put(Reply(content, **details))

    def refuse(self):
        """Fails the request, as for an account without credit. No harness repeats such a request."""
        self._answer.put(None)

    def start(self, *calls):
        """Answers with tool calls, each `(name, arguments)`. Arguments that are a text go to a free-form tool."""
        self._answer.put([(f"call_{next(_ids)}", self.tool(name), args) for name, args in calls])

    def insist(self, name: str, args: object) -> None:
        """Answers with a tool call, even if the harness did not offer that tool."""
        self._answer.put([(f"call_{next(_ids)}", name, args)])

    def call(self, name, args=None, seconds=30):
        """Answers with one tool call, and waits for the request that brings its result."""
        self.start((name, args or {}))
        return self.model.next(seconds)


class Model:
    """The server. `url` is its origin."""

    def __init__(self, record=None):
        self.turns, self.aside, self.record = [], [], record
        self.is_aside = lambda turn: not turn.tools
        self.aside_answer = "A summary."
        self.keys = set()  # the credentials that requests came with
        self.requests = []  # the path and headers of every POST
        self.rejection = None  # an HTTP status for every POST
        self._waiting = queue.Queue()
        self._server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), _Handler)
        self._server.model, self._server.handle_error = self, lambda *_: None
        self.url = f"http://127.0.0.1:{self._server.server_port}"
        threading.Thread(target=self._server.serve_forever, daemon=True).start()

    def next(self, seconds=30):
        try:
            return self._waiting.get(timeout=seconds)
        except queue.Empty:
            raise Silence(f"the harness asked the model nothing for {seconds} s") from None

    def has_request(self) -> bool:
        return not self._waiting.empty()

    def maybe(self, seconds):
        """The next request, or None."""
        try:
            return self.next(seconds)
        except Silence:
            return None

    def _ask(self, dialect, body):
        turn = Turn(self, dialect, body)
        if self.record:
            with open(self.record, "a") as file:
                file.write(json.dumps(body) + "\n")
        if self.is_aside(turn):
            self.aside.append(turn)
            return self.aside_answer
        self.turns.append(turn)
        self._waiting.put(turn)
        return turn._answer.get()


def _anthropic(answer, body, is_cut=False, input_tokens=10):
    usage = {"input_tokens": input_tokens, "output_tokens": 5}
    yield {
        "type": "message_start",
        "message": {
            "id": f"msg_{next(_ids)}",
            "type": "message",
            "role": "assistant",
            "model": body.get("model"),
            "content": [],
            "usage": usage,
        },
    }
    if isinstance(answer, str):
        blocks = [({"type": "text", "text": ""}, {"type": "text_delta", "text": answer})]
    else:
        blocks = [
            (
                {"type": "tool_use", "id": id, "name": name, "input": {}},
                {"type": "input_json_delta", "partial_json": json.dumps(args)},
            )
            for id, name, args in answer
        ]
    for index, (block, delta) in enumerate(blocks):
        yield {"type": "content_block_start", "index": index, "content_block": block}
        yield {"type": "content_block_delta", "index": index, "delta": delta}
        yield {"type": "content_block_stop", "index": index}
    yield {
        "type": "message_delta",
        "usage": usage,
        "delta": {"stop_reason": "max_tokens" if is_cut else "end_turn" if isinstance(answer, str) else "tool_use"},
    }
    yield {"type": "message_stop"}


def _responses(answer, body, is_cut=False, input_tokens=10):
    def call(id, name, args):
        if name == "tool_search":
            return {"type": "tool_search_call", "call_id": id, "execution": "client", "arguments": args}
        space, _, name = name.rpartition(".")
        item = {"call_id": id, "name": name, **({"namespace": space} if space else {})}
        if isinstance(args, str):
            return {"type": "custom_tool_call", "input": args, **item}
        return {"type": "function_call", "arguments": json.dumps(args), **item}

    id = f"resp_{next(_ids)}"
    yield {"type": "response.created", "response": {"id": id}}
    if isinstance(answer, str):
        items = [
            {
                "type": "message",
                "role": "assistant",
                "id": f"msg_{next(_ids)}",
                "content": [{"type": "output_text", "text": answer}],
            }
        ]
    else:
        items = [call(*one) for one in answer]
    for item in items:
        yield {"type": "response.output_item.done", "item": item}
    response = {"id": id, "usage": {"input_tokens": input_tokens, "output_tokens": 5, "total_tokens": input_tokens + 5}}
    if is_cut:
        response["incomplete_details"] = {"reason": "max_output_tokens"}
    yield {"type": "response.incomplete" if is_cut else "response.completed", "response": response}


def _chat(answer, body):
    def chunk(delta, finish=None):
        return {
            "id": "chat",
            "object": "chat.completion.chunk",
            "created": 0,
            "model": body.get("model"),
            "choices": [{"index": 0, "delta": delta, "finish_reason": finish}],
        }

    if isinstance(answer, str):
        yield chunk({"role": "assistant", "content": answer})
    else:
        yield chunk(
            {
                "role": "assistant",
                "tool_calls": [
                    {
                        "index": index,
                        "id": id,
                        "type": "function",
                        "function": {"name": name, "arguments": json.dumps(args)},
                    }
                    for index, (id, name, args) in enumerate(answer)
                ],
            }
        )
    yield {
        **chunk({}, "stop" if isinstance(answer, str) else "tool_calls"),
        "usage": {"prompt_tokens": 10, "completion_tokens": 5, "total_tokens": 15},
    }


def _join_chat_chunks(chunks: list[dict]) -> dict:
    """Builds the answer to a request that does not stream, as the oldest supported Copilot CLI makes them."""
    choices = [choice for chunk in chunks for choice in chunk["choices"]]
    message = {key: value for choice in choices for key, value in choice["delta"].items()}
    whole = {"index": 0, "message": message, "finish_reason": choices[-1]["finish_reason"]}
    return chunks[-1] | {"object": "chat.completion", "choices": [whole]}


def _gemini(answer, body):
    if isinstance(answer, str):
        parts = [{"text": answer}]
    else:
        parts = [{"functionCall": {"name": name, "args": args}} for _, name, args in answer]
    yield {
        "candidates": [{"content": {"role": "model", "parts": parts}, "finishReason": "STOP", "index": 0}],
        "usageMetadata": {"promptTokenCount": 10, "candidatesTokenCount": 5, "totalTokenCount": 15},
    }


_DIALECTS = {
    "/messages": _anthropic,
    "/responses": _responses,
    "/chat/completions": _chat,
    ":streamGenerateContent": _gemini,
    ":generateContent": _gemini,
}


class _Handler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def _send(self, status, kind, text):
        data = text.encode()
        self.send_response(status)
        self.send_header("content-type", kind)
        self.send_header("content-length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    def do_GET(self):
        self._send(404, "application/json", "{}")

    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers.get("content-length", 0))) or "{}")
        path = self.path.partition("?")[0]
        self.server.model.requests.append((path, self.headers))
        if status := self.server.model.rejection:
            return self._send(status, "application/json", '{"error": {"message": "Invalid key."}}')
        if path.endswith(("/count_tokens", ":countTokens")):
            return self._send(200, "application/json", '{"input_tokens": 10, "totalTokens": 10}')
        events = next((events for end, events in _DIALECTS.items() if path.endswith(end)), None)
        if events is None:
            return self.do_GET()
        keys = (self.headers[name] for name in ("authorization", "x-api-key"))
        self.server.model.keys.update(key.removeprefix("Bearer ") for key in keys if key)
        if events is _gemini:
            body["model"] = path.rpartition("/")[2].partition(":")[0]
        answer = self.server.model._ask(events.__name__[1:], body)
        answer, *details = dataclasses.astuple(answer) if isinstance(answer, Reply) else [answer]
        if answer is None:
            error = {"type": "invalid_request_error", "message": "Your credit balance is too low."}
            return self._send(400, "application/json", json.dumps({"error": error}))
        if events is _anthropic and not body.get("stream"):
            message = next(events(answer, body))["message"] | {"content": [{"type": "text", "text": answer}]}
            return self._send(200, "application/json", json.dumps(message | {"stop_reason": "end_turn"}))
        if events is _chat and body.get("tools") and not body.get("stream"):
            return self._send(200, "application/json", json.dumps(_join_chat_chunks(list(events(answer, body)))))
        if path.endswith(":generateContent"):
            return self._send(200, "application/json", json.dumps(next(events(answer, body))))
        lines = [
            (f"event: {event['type']}\n" if "type" in event else "") + f"data: {json.dumps(event)}\n\n"
            for event in events(answer, body, *details)
        ]
        if isinstance(answer, Unfinished):
            first, last = events(answer, body)
            chunk = json.dumps(first | {"usage": last["usage"]})  # Some providers report the usage from the start.
            self.wfile.write(f"HTTP/1.0 200 OK\r\ncontent-type: text/event-stream\r\n\r\ndata: {chunk}\n\n".encode())
            self.rfile.read()  # until the harness hangs up
            return None
        self._send(200, "text/event-stream", "".join(lines) + ("data: [DONE]\n\n" if events is _chat else ""))
