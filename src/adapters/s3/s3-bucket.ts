// The Bucket port on S3's protocol. The runtime's own client is not used: it cannot end a request that hangs, and sends no
// checksum, so a damaged upload would be stored.

import { AwsV4Signer } from "aws4fetch";
import { type BucketAccess, readPem } from "../../base/config/mod.ts";
import { decodeText } from "../../base/lib/codecs/bytes.ts";
import {
  type Bucket,
  BucketError,
  type ByteRange,
  explainDenial,
  type Listing,
  type ListOptions,
} from "../../engine/bucket/mod.ts";
import { Credentials, type OnRenewal } from "./credentials.ts";
import { nameOf, xmlOf } from "./xml.ts";

/** A request ends after this time without progress. */
const STALL_MS = 8000;
/** A request that fails within this time is repeated, so that a caller has its error within 10 s. */
const REPEAT_MS = 1000;
const ATTEMPTS_MAX = 3;
const PAUSE_MS = 100;
const PIECE_BYTES = 262_144;
/** Most bytes of a listing, and of an error. */
const XML_BYTES_MAX = 4_194_304;
/** Most bytes of an object that is read whole. */
const OBJECT_BYTES_MAX = 1_073_741_824;
/** Errors of the service after which the same request may pass, besides the statuses 408, 429 and 5xx. */
const PASSING = new Set(["BadDigest", "IncompleteBody", "RequestTimeout"]);
/** The storage classes whose objects must be brought back before a GET. */
const ARCHIVES = new Set(["GLACIER", "DEEP_ARCHIVE"]);

interface Asked {
  readonly method: "GET" | "PUT" | "DELETE";
  /** What the request is about, for messages. */
  readonly what: string;
  readonly url: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  readonly range?: ByteRange | undefined;
  readonly bytesMax: number;
}

/** As a stream, a body is not copied, and its progress can be seen. */
function streamOf(bytes: Uint8Array, moved: () => void): ReadableStream<Uint8Array> {
  let at = 0;
  return new ReadableStream({
    pull(control): void {
      moved();
      control.enqueue(bytes.subarray(at, at + PIECE_BYTES));
      at += PIECE_BYTES;
      if (at >= bytes.length) control.close();
    },
  });
}

/** Reads a body into bytes that own their buffer. Undefined if it has more than `bytesMax`. */
async function bodyOf(
  reply: Response,
  bytesMax: number,
  moved: () => void,
): Promise<Uint8Array | undefined> {
  const announced = Number(reply.headers.get("content-length"));
  if (announced > bytesMax) return undefined;
  let bytes = new Uint8Array(announced || 0);
  let length = 0;
  for await (const piece of reply.body ?? []) {
    moved();
    if (length + piece.length > bytesMax) return undefined;
    if (length + piece.length > bytes.length)
      bytes = new Uint8Array(bytes.buffer.transfer(2 * (length + piece.length)));
    bytes.set(piece, length);
    length += piece.length;
  }
  return length === bytes.length ? bytes : bytes.slice(0, length);
}

/** Only the service's code is repeated: its message can name the key of the credentials. */
function errorOf(
  status: number,
  body: Uint8Array | undefined,
  { method, what }: Asked,
): BucketError {
  const answer = xmlOf(decodeText(body ?? new Uint8Array(0)));
  const code = nameOf(answer?.Code);
  const said = `The bucket answers ${method} of ${what} with ${status} ${code}`.trim();
  if (code === "NoSuchKey") return new BucketError("missing", `The bucket has no ${what}`);
  if (code === "InvalidObjectState") {
    const name = nameOf(answer.StorageClass);
    const where = name === "" ? "a storage class that" : `the storage class ${name}, which`;
    return new BucketError("archived", `${what} is in ${where} cannot be read at once`, code);
  }
  if (status === 416) return new BucketError("damaged", `${what} is shorter than it must be`);
  if (status >= 500 || status === 408 || status === 429 || PASSING.has(code))
    return new BucketError("unavailable", said, code || `${status}`);
  return new BucketError(
    "denied",
    status < 400 ? `${said}: check RF_BUCKET_REGION and RF_BUCKET_ENDPOINT` : said,
    code || `${status}`,
  );
}

/** A bucket of an S3-compatible service. It hashes uploads in the calling thread. */
export class S3Bucket implements Bucket {
  readonly #access: BucketAccess;
  readonly #credentials: Credentials;
  /** The signing keys of a day, which the signer derives once. */
  readonly #cache = new Map<string, ArrayBuffer>();

  constructor(access: BucketAccess, onRenewal?: OnRenewal) {
    this.#access = access;
    this.#credentials = new Credentials(access.credentials, onRenewal);
  }

  async put(key: string, bytes: Uint8Array): Promise<void> {
    const headers = {
      "content-md5": Bun.MD5.hash(bytes, "base64"),
      "content-length": `${bytes.length}`,
    };
    await this.#request({
      ...this.#object(key),
      method: "PUT",
      headers,
      body: bytes,
      bytesMax: XML_BYTES_MAX,
    });
  }

  async get(key: string, range?: ByteRange): Promise<Uint8Array> {
    if (range?.length === 0) return new Uint8Array(0);
    const headers = range && { range: `bytes=${range.start}-${range.start + range.length - 1}` };
    const bytesMax = range?.length ?? OBJECT_BYTES_MAX;
    return this.#request({
      ...this.#object(key),
      method: "GET",
      ...(headers && { headers }),
      range,
      bytesMax,
    }).catch((error: unknown) => explainDenial(this, key, error));
  }

  async delete(key: string): Promise<void> {
    try {
      await this.#request({ ...this.#object(key), method: "DELETE", bytesMax: XML_BYTES_MAX });
    } catch (error) {
      if ((error as BucketError).kind !== "missing") throw error;
    }
  }

  async list(
    start: string,
    { after, limit = 1000, byFolder = false }: ListOptions = {},
  ): Promise<Listing> {
    const { baseUrl, prefix } = this.#access;
    const query = new URLSearchParams({
      "list-type": "2",
      prefix: prefix + start,
      "max-keys": `${limit}`,
    });
    if (byFolder) query.set("delimiter", "/");
    // A folder that was listed must not come again for the keys in it.
    if (after !== undefined)
      query.set("start-after", prefix + (byFolder && after.endsWith("/") ? `${after}~` : after));
    const what = `the list of ${prefix}${start}`;
    for (;;) {
      const url = `${baseUrl}/?${query}`;
      const page = xmlOf(
        decodeText(await this.#request({ method: "GET", what, url, bytesMax: XML_BYTES_MAX })),
      );
      if (page?.IsTruncated === undefined)
        throw new BucketError("denied", `The answer for ${what} is not that of S3`);
      const objects = [page.Contents ?? []].flat().map(({ Key, Size, StorageClass }) => ({
        key: String(Key).slice(prefix.length),
        bytes: Number(Size),
        ...(ARCHIVES.has(StorageClass) && { archive: StorageClass }),
      }));
      const folders = [page.CommonPrefixes ?? []]
        .flat()
        .map(({ Prefix }) => String(Prefix).slice(prefix.length));
      const isTruncated = page.IsTruncated === "true";
      const token = page.NextContinuationToken;
      if (!isTruncated || objects.length + folders.length > 0)
        return { objects, folders, isTruncated };
      // A bucket with versions can answer with an empty page, after many deleted objects.
      if (!token || token === query.get("continuation-token"))
        throw new BucketError("unavailable", `${what} does not go on`);
      query.set("continuation-token", token);
    }
  }

  #object(key: string): Pick<Asked, "what" | "url"> {
    const what = this.#access.prefix + key;
    return {
      what,
      url: `${this.#access.baseUrl}/${what.split("/").map(encodeURIComponent).join("/")}`,
    };
  }

  async #request(asked: Asked): Promise<Uint8Array> {
    const startMs = performance.now();
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#attempt(asked);
      } catch (error) {
        const isQuick = attempt < ATTEMPTS_MAX && performance.now() - startMs < REPEAT_MS;
        if (!isQuick || (error as BucketError).kind !== "unavailable") throw error;
        await Bun.sleep(PAUSE_MS * attempt * (0.5 + Math.random()));
      }
    }
  }

  async #attempt(asked: Asked): Promise<Uint8Array> {
    const { method, what, url, headers = {}, body, range, bytesMax } = asked;
    const { region, caPath } = this.#access;
    const control = new AbortController();
    const stall = setTimeout(() => control.abort(), STALL_MS);
    const moved = (): void => void (control.signal.aborted || stall.refresh());
    try {
      const stalled = new Promise<never>((_, reject) =>
        control.signal.addEventListener("abort", reject),
      );
      const keys = await Promise.race([this.#credentials.keys(), stalled]);
      if (this.#cache.size > ATTEMPTS_MAX) this.#cache.clear();
      const signer = new AwsV4Signer({
        ...keys,
        url,
        method,
        headers,
        service: "s3",
        region,
        cache: this.#cache,
      });
      const reply = await fetch(url, {
        method,
        headers: (await signer.sign()).headers,
        ...(body !== undefined && {
          body: body.length > PIECE_BYTES ? streamOf(body, moved) : body,
        }),
        ...(caPath !== undefined && { tls: { ca: readPem(caPath) } }),
        redirect: "manual",
        decompress: false,
        signal: control.signal,
      });
      moved();
      if (!reply.ok) throw errorOf(reply.status, await bodyOf(reply, XML_BYTES_MAX, moved), asked);
      const isOfRange = reply.headers.get("content-range")?.startsWith(`bytes ${range?.start}-`);
      if (range !== undefined && (reply.status !== 206 || !isOfRange))
        throw new BucketError("denied", `The bucket ignores the range of ${what}`);
      const bytes = await bodyOf(reply, bytesMax, moved);
      if (bytes === undefined || bytes.length < (range?.length ?? 0))
        throw new BucketError("damaged", `${what} has another size than it must have`);
      return bytes;
    } catch (error) {
      if (error instanceof BucketError) throw error;
      const why = control.signal.aborted
        ? `nothing for ${STALL_MS / 1000} s`
        : ((error as { code?: string }).code ?? "no reply");
      throw new BucketError(
        "unavailable",
        `The bucket does not answer ${method} of ${what}: ${why}`,
      );
    } finally {
      clearTimeout(stall);
      control.abort();
    }
  }
}
