// Sends a job to an HTTP endpoint, signed by Standard Webhooks, and settles the job by the reply.

import { AyderError, causeOf } from "../errors.ts";
import type { Job } from "../job.ts";
import { bytesOf, fromBase64, toBase64 } from "../messages.ts";
import { checkMs, optionCheck } from "../options.ts";
import { after, onAbort } from "../waiting.ts";
import { type Head, isFieldValue, type NetworkOptions, type Post, post } from "./post.ts";

/** Where and how a job is delivered. */
export interface DeliverOptions extends NetworkOptions {
  /** An `http` or `https` URL. A user and a password in it are sent as basic authentication. */
  readonly url: string;
  /** `whsec_` and base64. With several, as during a rotation, the request has a signature of each. */
  readonly secret: string | readonly string[];
  /** Replaces the `webhook-id` that is derived from the job. */
  readonly id?: string | undefined;
  /** Further headers of the request. */
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** The time from resolving the name to the head of the reply. Default: 15,000. */
  readonly timeoutMs?: number | undefined;
  /** `false`: only sends and throws, so that the handler decides about the job. Default: `true`. */
  readonly settle?: boolean | undefined;
  /** Ends the delivery, as `job.signal` does. */
  readonly signal?: AbortSignal | undefined;
}

const checkDeliver = optionCheck<DeliverOptions>("deliver", {
  url: 1,
  secret: 1,
  id: 1,
  headers: 1,
  timeoutMs: 1,
  settle: 1,
  signal: 1,
  allow: 1,
  ca: 1,
  resolve: 1,
  dial: 1,
});

const TIMEOUT_MS = 15_000;
/** The bounds of `Retry-After`: an endpoint can neither use up a job's attempts at once, nor park it for weeks. */
const RETRY_AFTER_MS_MIN = 1000;
const RETRY_AFTER_MS_MAX = 86_400_000;
const GONE = 410;

/**
 * Posts the bytes of a job, and resolves if the endpoint answers 2xx. Otherwise it settles the job and rejects with
 * `webhook_failed` or `address_refused`: 410 rejects the job, and all else retries it. A wrong option throws `TypeError`.
 */
export async function deliver(
  job: Job,
  options: DeliverOptions,
): Promise<{ readonly id: string; readonly status: number }> {
  const { url, keys } = endpointOf(options);
  const { id = await idOf(job), timeoutMs = TIMEOUT_MS, settle = true } = options;
  const headers = { ...plainHeaders(job, url, options), ...(await signed(id, job.bytes, keys)) };
  const control = new AbortController();
  const timer = after(timeoutMs, () => control.abort(new Error(`Timed out after ${timeoutMs} ms`)));
  const forgets = [job.signal, options.signal].map((signal) =>
    onAbort(signal, () => control.abort(signal?.reason)),
  );
  let head: Head;
  try {
    head = await post(url, { headers, body: job.bytes }, options, control.signal);
  } catch (cause) {
    // Messages name only the host, because the path of an endpoint often holds a secret.
    const error =
      cause instanceof AyderError || cause instanceof TypeError
        ? cause
        : new AyderError("webhook_failed", `No reply from ${url.host}: ${causeOf(cause)}`, {
            cause,
          });
    if (settle) job.retry({ reason: error.message });
    throw error;
  } finally {
    clearTimeout(timer);
    for (const forget of forgets) forget();
  }
  const { status, retryAfter = "" } = head;
  if (status < 300) return { id, status };
  const reason = `Status ${status} from ${url.host}`;
  const delay = status === GONE ? {} : delayOf(retryAfter);
  if (settle && status === GONE) job.reject(reason);
  else if (settle) job.retry({ reason, ...delay });
  const reply = delay.delayMs === undefined ? {} : { retry_after_ms: delay.delayMs };
  throw new AyderError("webhook_failed", reason, { status, reply });
}

/** Throws `TypeError` if `deliver` could not use this URL or secret. It resolves no name, and its message quotes neither. */
export function checkEndpoint(options: DeliverOptions): void {
  endpointOf(options);
}

function endpointOf(options: DeliverOptions): {
  readonly url: URL;
  readonly keys: readonly Uint8Array[];
} {
  checkDeliver(options);
  checkMs("timeoutMs", options.timeoutMs);
  const url = URL.canParse(options.url) ? new URL(options.url) : undefined;
  if (url === undefined || !/^https?:$/.test(url.protocol))
    throw new TypeError("The URL of a webhook must begin with http:// or https://");
  const secrets = [options.secret].flat();
  const keys = secrets.flatMap((secret) => {
    const base64 = /^(?:whsec_)?([A-Za-z\d+/]+)={0,2}$/.exec(secret ?? "")?.[1];
    return base64 === undefined || base64.length % 4 === 1 ? [] : [fromBase64(base64)];
  });
  if (keys.length === 0 || keys.length < secrets.length)
    throw new TypeError("The secret of a webhook must be whsec_ followed by base64");
  return { url, keys };
}

/** The time and the value tell a record from that at the same offset of another cluster, or of an earlier topic of that name. */
async function idOf(job: Job): Promise<string> {
  const { topic, group, partition, offset, timestampMs, bytes } = job;
  const { redriven_to: to, redriven_offset: at, redriven_from: from } = job.headers;
  // The copy that a redrive appends names the first record. Another record with these headers is no copy.
  const isCopy = at === `${offset}` && to === `${topic}/${partition}/${group}`;
  const place = JSON.stringify([
    topic,
    group,
    (isCopy && from) || `${partition}/${offset}/${timestampMs}`,
  ]);
  const hash = new Uint8Array(await crypto.subtle.digest("SHA-256", joined(place, bytes)), 0, 16);
  return `msg_${Array.from(hash, (byte) => byte.toString(16).padStart(2, "0")).join("")}`;
}

function plainHeaders(job: Job, url: URL, { headers = {} }: DeliverOptions): Post["headers"] {
  const type = Object.entries(job.headers).findLast(([name]) => /^content-type$/i.test(name))?.[1];
  const login = `${url.username}:${url.password}`.replace(/%([\da-f]{2})/gi, (_, hex) =>
    String.fromCharCode(Number(`0x${hex}`)),
  );
  return {
    "user-agent": "Ayder",
    "content-type": type && isFieldValue(type) ? type : "application/json",
    ...(login !== ":" && { authorization: `Basic ${btoa(login)}` }),
    ...Object.fromEntries(Object.entries(headers).map(([name, it]) => [name.toLowerCase(), it])),
  };
}

async function signed(
  id: string,
  body: Uint8Array,
  keys: readonly Uint8Array[],
): Promise<Post["headers"]> {
  const seconds = `${Math.floor(Date.now() / 1000)}`;
  const content = joined(`${id}.${seconds}.`, body);
  const signatures = keys.map(async (bytes) => {
    const hmac = { name: "HMAC", hash: "SHA-256" };
    const key = await crypto.subtle.importKey("raw", bytes.slice(), hmac, false, ["sign"]);
    return `v1,${toBase64(new Uint8Array(await crypto.subtle.sign(hmac, key, content)))}`;
  });
  return {
    "webhook-id": id,
    "webhook-timestamp": seconds,
    "webhook-signature": (await Promise.all(signatures)).join(" "),
  };
}

function joined(text: string, bytes: Uint8Array): Uint8Array<ArrayBuffer> {
  const start = bytesOf(text);
  const all = new Uint8Array(start.length + bytes.length);
  all.set(start);
  all.set(bytes, start.length);
  return all;
}

/** `Retry-After` is seconds or a date in GMT (RFC 9110 §10.2.3). Any other text leaves the pause to the queue. */
function delayOf(text: string): { readonly delayMs?: number } {
  // `Date.parse` alone finds a date in nearly any text, and reads one without a zone as local time.
  const dateMs = /\d\d:\d\d:\d\d/.test(text) ? Date.parse(text.replace(/( GMT)?$/, " GMT")) : NaN;
  const ms = /^\d+$/.test(text) ? 1000 * Number(text) : dateMs - Date.now();
  if (Number.isNaN(ms)) return {};
  return { delayMs: Math.max(RETRY_AFTER_MS_MIN, Math.min(ms, RETRY_AFTER_MS_MAX)) };
}
