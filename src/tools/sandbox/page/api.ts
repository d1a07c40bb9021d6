// Sends the requests of the sandbox's web page to the sandbox server.

/** An error reply, with a message for the user. */
export class Refused extends Error {
  override readonly name = "Refused";
  readonly code: string;

  constructor(code: string, message: string) {
    super(message);
    this.code = code;
  }
}

async function post(path: string, fields: unknown): Promise<Response> {
  try {
    return await fetch(path, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify(fields),
    });
  } catch {
    throw new Refused("unreachable", "The sandbox is not answering");
  }
}

async function refusalOf(reply: Response): Promise<Refused> {
  const { error = "", message = "" } = (await reply.json().catch(() => ({}))) as {
    readonly error?: string;
    readonly message?: string;
  };
  return new Refused(
    error,
    message === "" ? `The sandbox answered with status ${reply.status}` : message,
  );
}

/** Sends a request to the sandbox server. @throws Refused with the error of the sandbox or the visitor's node. */
export async function call<T>(path: string, fields: unknown = {}): Promise<T> {
  const reply = await post(path, fields);
  if (!reply.ok) throw await refusalOf(reply);
  return (await reply.json()) as T;
}

/** Sends a request to the sandbox server and yields its streamed reply line by line. */
export async function* lines(path: string, fields: unknown): AsyncGenerator<unknown> {
  const reply = await post(path, fields);
  if (!reply.ok || reply.body === null) throw await refusalOf(reply);
  const reader = reply.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (;;) {
    const { done, value } = await reader.read();
    if (done) return;
    const parts = (rest + value).split("\n");
    rest = parts.pop() ?? "";
    for (const part of parts) yield JSON.parse(part);
  }
}

/** The message of an error, for the user. */
export const wordsOf = (error: unknown): string =>
  error instanceof Error ? error.message : String(error);
