// The client of the HTTP tests. It checks every JSON reply against the OpenAPI document of the server.

import { expect } from "bun:test";
import type { ErrorCode } from "../../../src/base/model/errors.ts";
import { ERRORS } from "../../../src/server/http/errors.ts";
import { OpenApi } from "../../support/judge/open-api.ts";
import { waitUntil } from "../../support/process/node.ts";

/** The server under test. */
export interface ContractServer {
  /** Base URL of the server, without a trailing slash. */
  readonly url: string;
  stop(): Promise<void>;
}

/** Settings of every server under test. */
export const CONTRACT_SETTINGS = {
  RF_BEARER_TOKENS:
    "dev,reader@read,writer@write,narrow@write=narrow.*,exact@read=exact,local@admin=narrow.*,slow@admin@1:2:1000,daily@1000:1000:1",
  RF_HTTP_ADDR: "127.0.0.1:0",
  RF_LOG_LEVEL: "error",
} as const;

/** Options of an HTTP request that a test sends. */
export interface CallOptions {
  readonly body?: string | Uint8Array | object;
  readonly headers?: Readonly<Record<string, string>>;
  /** The bearer token. With null, the request has no `Authorization` header. */
  readonly token?: string | null;
}

/** An HTTP reply whose body has been read completely. */
export interface Reply {
  readonly status: number;
  readonly headers: Headers;
  /** The reply's body as text. A JSON body is given without its final newline. */
  readonly text: string;
  /** The reply's body parsed as JSON; undefined if it is not JSON. */
  // biome-ignore lint/suspicious/noExplicitAny: a test says by its assertions what is in there.
  readonly json: any;
}

let topics = 0;
let document: OpenApi | undefined;

/** Returns a name, such as a topic name, that no other test uses. */
export const freshName = (prefix = "t"): string => `${prefix}.${process.pid}.${++topics}`;

/** The HTTP client of the API tests. It sends requests to one server and checks the replies against the OpenAPI document. */
export class ContractClient {
  readonly url: string;
  readonly #openApi: OpenApi;

  private constructor(url: string, openApi: OpenApi) {
    this.url = url;
    this.#openApi = openApi;
  }

  /** Creates a client for a server. All servers are of one build, so a process loads the OpenAPI document only once. */
  static async connect(url: string): Promise<ContractClient> {
    document ??= new OpenApi(await (await fetch(`${url}/openapi.json`)).json());
    return new ContractClient(url, document);
  }

  /** Sends a request and checks its reply against the OpenAPI document. */
  async call(method: string, path: string, options: CallOptions = {}): Promise<Reply> {
    const { body: sent, headers, token = "dev" } = options;
    const response = await fetch(`${this.url}${path}`, {
      method,
      redirect: "manual",
      headers: {
        // `curl -d` sends this content type for every body.
        ...(sent !== undefined && { "content-type": "application/x-www-form-urlencoded" }),
        ...(token !== null && { authorization: `Bearer ${token}` }),
        ...headers,
      },
      ...(sent !== undefined && {
        body:
          typeof sent === "string" || sent instanceof Uint8Array
            ? (sent as string)
            : JSON.stringify(sent),
      }),
    });
    const body = await response.text();
    const type = response.headers.get("content-type") ?? "";
    const isJson = type === "application/json" && method !== "HEAD";
    if (isJson) expect(body).toMatch(/[}\]]\n$/);
    const text = isJson ? body.slice(0, -1) : body;
    const json: unknown = isJson ? JSON.parse(text) : undefined;
    if (json !== undefined) {
      const { pathname } = new URL(`${this.url}${path}`);
      expect(this.#openApi.problems(method, pathname, response.status, type, json)).toEqual([]);
    }
    return { status: response.status, headers: response.headers, text, json };
  }

  get(path: string, options?: CallOptions): Promise<Reply> {
    return this.call("GET", path, options);
  }

  post(path: string, body: CallOptions["body"], options?: CallOptions): Promise<Reply> {
    return this.call("POST", path, { ...options, ...(body !== undefined && { body }) });
  }

  /** Creates a new topic for a test. */
  async topic(partitions = 2, name = freshName()): Promise<string> {
    const make = () => this.post("/broker/topics", { name, partitions });
    let made = await make();
    // Retry on a timeout: some tests set a short time limit for writes, which a busy machine may exceed.
    while (made.json.error === "timeout") made = await make();
    expect(made.json).toEqual({ ok: true, topic: name, partitions });
    return name;
  }

  /** Appends records to partition 0 of a topic, one by one. */
  async produce(topic: string, ...values: readonly (string | Uint8Array)[]): Promise<void> {
    for (const value of values) {
      const reply = await this.post(`/broker/topics/${topic}/produce?partition=0`, value);
      expect(reply.status).toBe(200);
    }
  }

  /** Waits until so many long polls have reached the server and wait there. */
  async longPolls(count: number): Promise<void> {
    await waitUntil(`${count} long polls wait`, async () =>
      (await this.get("/metrics")).text.includes(`\nayder_http_long_polls ${count}\n`),
    );
  }

  /** Checks that a request fails with this error and its documented status, and returns the body. */
  async refused(reply: Promise<Reply>, error: string): Promise<Reply["json"]> {
    const { status, json } = await reply;
    const expected = { status: ERRORS[error as ErrorCode].status, ok: false, error };
    expect({ status, ok: json?.ok, error: json?.error }).toEqual(expected);
    return json;
  }
}
