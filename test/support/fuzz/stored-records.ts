// Helpers of the HTTP fuzzers: send requests that must succeed, and read the records that the node stored during a run.

interface Page {
  readonly messages: readonly { readonly offset: number; readonly value: string }[];
  readonly truncated: boolean;
}

/** Sends a request with a token and returns the reply. @throws Error if the node refuses the request. */
export async function demand(
  url: string,
  token: string,
  method: string,
  path: string,
  body?: string,
): Promise<string> {
  const headers = { authorization: `Bearer ${token}` };
  const reply = await fetch(url + path, { method, headers, ...(body !== undefined && { body }) });
  const text = await reply.text();
  if (!reply.ok) throw new Error(`${method} ${path}: ${reply.status} ${text}`);
  return text;
}

/** Reads partition 0 of a topic. Reports gaps between offsets to `fault`. */
export async function* storedRecords(
  url: string,
  token: string,
  topic: string,
  fault: (text: string) => void,
): AsyncGenerator<Page["messages"][number]> {
  for (let next = 0; ; ) {
    const path = `/broker/consume/${topic}/g/0?offset=${next}&limit=1000`;
    const page = JSON.parse(await demand(url, token, "GET", path)) as Page;
    for (const record of page.messages) {
      if (record.offset !== next) fault(`${topic}: ${record.offset} where ${next} was next`);
      next = record.offset + 1;
      yield record;
    }
    if (!page.truncated) return;
  }
}
