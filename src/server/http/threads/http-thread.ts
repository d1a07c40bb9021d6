// One HTTP thread: accepts connections on the port that all HTTP threads share. It answers writes
// of records and keys with the routes that a node without HTTP threads uses, checks commits, leases
// and settles, and passes all other requests to the main thread.
//
// The thread has no log and no replicated state. It exchanges frames with the main thread through
// two queues in shared memory (`frames.ts`), and a request takes one of three ways:
//
// - A write of records or keys is parsed here, and `RemoteBroker` sends it on as numbers and bytes.
// - A commit, a lease or a settlement is checked here, and sent as an operation.
// - Any other request is passed whole. So are the writes that need the main thread's knowledge:
//   when the node accepts no writes, or the topic is not known here.
//
// Under load, the frames of one pass of the event loop are published together. `#take` receives the
// outcomes and the replies. Tokens, certificates and the stop arrive as messages instead.

import {
  type Config,
  type Holder,
  type Hook,
  holdersOf,
  limits,
} from "../../../base/config/mod.ts";
import { relieveMemory } from "../../../base/lib/runtime/collector.ts";
import type { Logger } from "../../../base/lib/runtime/logger.ts";
import { LoopTrace } from "../../../base/lib/runtime/loop-trace.ts";
import {
  QueueReader,
  QueueWriter,
  type TakeFrame,
} from "../../../base/lib/runtime/shared-queue.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import { Shares } from "../../../base/model/shares.ts";
import {
  Admission,
  Alarms,
  Audit,
  Authority,
  Hooks,
  type LimiterStates,
  MemoryGate,
  OidcTokens,
  Traffic,
  type Verified,
  WriteDeadlines,
} from "../../serving/mod.ts";
import { grantOf } from "../access.ts";
import { Arrivals } from "../body/arrivals.ts";
import { afterBody } from "../body/read-on.ts";
import { withCors } from "../cors.ts";
import { Dismissals } from "../dismissals.ts";
import { type App, elysiaApp } from "../elysia-app.ts";
import { ErrorReplies } from "../errors.ts";
import { asReceived } from "../exact-path.ts";
import { Verifier } from "../hooks/verifier.ts";
import { foreignRefusal } from "../host-check.ts";
import {
  type Listening,
  type ListenOptions,
  listen,
  MOVED_ON_MS,
  sendOn,
  stopServers,
} from "../listen.ts";
import { peerAccounts } from "../peer-account.ts";
import { RefusalBatches, refusedWritesOf } from "../refused-writes.ts";
import { withClose } from "../reply/replies.ts";
import type { Params, Route } from "../route.ts";
import { ADD_URL, keyWriteRoutes } from "../routes/kv.ts";
import { produceRoutes } from "../routes/produce.ts";
import { decodePathText } from "../schemas/parameters.ts";
import type { WriteServices } from "../services.ts";
import { HttpStats } from "../stats.ts";
import { Waiters } from "../waiters.ts";
import { type Head, SharedNumbers, TO_HTTP, waitersPerThread } from "./frames.ts";
import { operationRoutes } from "./operations.ts";
import { OutgoingRequests } from "./outgoing-requests.ts";
import { RemoteBroker } from "./remote-broker.ts";
import type { FromHttpThread, ThreadStart } from "./thread-messages.ts";

type Serve = (route: Route, request: Request, params: Params) => Response | Promise<Response>;

/** Matches key-value URLs whose namespace needs no percent-decoding. The main thread routes all other key-value URLs. */
const PLAIN_KEY_URL = /^https?:\/\/[^/]+\/kv\/([\w.:-]+)\/[^/?]/;
/** The parameters of a produce that only the main thread can judge, and escaped names, which may be such. */
const SHAPING_URL = /[?&](?:close|existing|partitions|expire_after_ms|[^=&]*%)/;

const HOOK_URL = /^https?:\/\/[^/]+\/hooks\/([^/?]+)\/?(?:\?|$)/;

/** An HTTP server that runs in a thread of its own. */
export class HttpThread {
  readonly hooks = new Hooks([]);
  readonly #verifier: Verifier;
  readonly #post: (message: FromHttpThread) => void;
  readonly #config: Config;
  readonly #logger: Logger;
  readonly #errors: ErrorReplies;
  readonly #alarms = new Alarms();
  readonly #shared: SharedNumbers;
  readonly #thread: number;
  readonly #shares = new Shares();
  readonly #services: { -readonly [Key in keyof WriteServices]: WriteServices[Key] };
  readonly #broker: RemoteBroker;
  readonly #waiters: Waiters;
  readonly #requests: OutgoingRequests;
  readonly #out: QueueWriter;
  readonly #in: QueueReader;
  /** The tokens of OpenID Connect that the main thread is verifying. */
  readonly #verifying = new Map<string, (verified: Verified) => void>();
  readonly #oidc = new OidcTokens((token) => {
    this.#post({ kind: "verify", token });
    return new Promise((resolve) => this.#verifying.set(token, resolve));
  });
  #isSending = false;
  #nowMs = 0;
  #app: App | undefined;
  #server: Bun.Server<unknown> | undefined;
  #former: Bun.Server<unknown> | undefined;
  #cancelStopFormer: () => void = () => undefined;

  /** @param post Sends a message from this HTTP thread to the main thread. */
  constructor(start: ThreadStart, logger: Logger, post: (message: FromHttpThread) => void) {
    const { config, thread } = start;
    this.#config = config;
    this.#logger = logger;
    this.#thread = thread;
    this.#shared = new SharedNumbers(start.shared);
    const audit = new Audit(logger, this.#alarms);
    this.#errors = this.#newErrors(config, audit);
    const authority = new Authority(holdersOf(config), undefined, [], config.oidc && this.#oidc);
    this.#shares.configure(authority.sharers);
    const wake = (): void => post(0);
    this.#out = new QueueWriter(start.toLog, wake);
    this.#in = new QueueReader(start.toHttp, this.#take, wake);
    this.#broker = new RemoteBroker(this.#out, this.#send, this.#shared);
    this.#waiters = new Waiters({
      shares: this.#shares,
      alarms: this.#alarms,
      errors: this.#errors,
      waitersMax: waitersPerThread(start.threads),
    });
    const memoryGate = new MemoryGate(config, this.#shares, { thread, memory: start.memoryGate });
    const admitted = { thread, memory: start.admission };
    const admission = new Admission(config, this.#shares, memoryGate, admitted);
    this.#services = {
      memoryGate,
      config,
      logger,
      broker: this.#broker,
      writeGate: () => this.#broker.writeGate(),
      alarms: this.#alarms,
      admission,
      arrivals: new Arrivals({
        config,
        admission,
        alarms: this.#alarms,
        keepAlive: (request) =>
          this.#server?.timeout(asReceived(request), limits.CONNECTION_IDLE_S),
        hasValidToken: (request) => grantOf(this.#services, request) !== undefined,
      }),
      authority,
      audit,
      errors: this.#errors,
      peerAccount: peerAccounts(config, () => this.#server),
      rerouter: undefined,
      sendContinue: (request) => this.#sendContinue(request),
      traffic: new Traffic(),
      stats: new HttpStats(new LoopTrace(), (method, path) =>
        this.#shared.countsOf(thread, method, path),
      ),
      waiters: this.#waiters,
      deadlines: new WriteDeadlines(this.#alarms, config.writeTimeoutMs),
    };
    const services = this.#services;
    const batches = new RefusalBatches(this.#alarms, (writes) => post({ kind: "refused", writes }));
    this.#errors.onRefused = (request, why) => batches.add(refusedWritesOf(services, request, why));
    this.#verifier = new Verifier(services);
    this.#post = post;
    this.#requests = new OutgoingRequests(services, this.#out, this.#send);
    if (config.cluster !== undefined) services.rerouter = this.#requests;
  }

  #sendContinue(request: Request): void {
    const client =
      this.#config.tls === undefined ? this.#server?.requestIP(asReceived(request)) : undefined;
    if (client) this.#post({ kind: "continue", address: client.address, port: client.port });
  }

  #newErrors(config: ThreadStart["config"], audit: Audit): ErrorReplies {
    const errors = new ErrorReplies(
      config.docsUrl,
      config.cluster?.isForwarding === true ? "never" : config.cluster?.redirectStatus,
      (request, why) =>
        audit.loginFailed("http", {
          address: this.#server?.requestIP(asReceived(request))?.address,
          why,
        }),
      config.generatedTokenPath,
    );
    errors.dismiss = new Dismissals({
      alarms: this.#alarms,
      isReady: () => this.#shared.isReady,
      servers: () => [this.#server, this.#former],
    }).dismiss;
    return errors;
  }

  /**
   * Starts this thread's HTTP server. After a certificate renewal, the previous server asks its clients to reconnect.
   * @throws FatalError when it cannot listen.
   */
  listen(place: ListenOptions): Listening {
    this.#app ??= elysiaApp(this.#services, this.#routes(), this.#pass);
    const next = listen(this.#app, this.#services, place);
    const former = this.#server;
    if (former !== undefined) {
      this.#former = former;
      sendOn(former, { fetch: this.#pass });
      this.#cancelStopFormer = this.#alarms.after(MOVED_ON_MS, () => this.stopFormer());
    }
    this.#server = next;
    return { port: next.port ?? place.port, url: next.url.href };
  }

  /** Rolls back a certificate renewal: closes the newest HTTP server and keeps the previous server. */
  keepFormer(): void {
    if (this.#former === undefined) return;
    void this.#server?.stop(true);
    this.#server = this.#former;
    this.#former = undefined;
    this.#cancelStopFormer();
  }

  /** Stops the HTTP server with the old certificate: requests in flight finish, and idle connections are closed. */
  stopFormer(): void {
    this.#cancelStopFormer();
    void this.#former?.stop(false);
    this.#former?.closeIdleConnections();
    this.#former = undefined;
  }

  /** Called when the main thread has written frames to a shared queue, or has freed space in one. */
  woken(): void {
    this.#nowMs = performance.now();
    this.#in.drain();
    this.#publish();
    // Each reply is copied here, and no other thread can collect those copies.
    relieveMemory();
  }

  /** Replaces the tokens and users that this HTTP thread accepts. The first call comes before the thread listens. */
  useTokens(holders: readonly Holder[], limiters: LimiterStates): void {
    this.#services.authority = new Authority(
      holders,
      undefined,
      limiters,
      this.#config.oidc && this.#oidc,
    );
    this.#shares.configure(this.#services.authority.sharers);
  }

  /** Replaces the fingerprints of the keys of OpenID Connect. */
  useKeys(keys: ReadonlySet<string>): void {
    this.#oidc.keys = keys;
  }

  /** Takes the main thread's verdict on a token. */
  verified(token: string, verified: Verified): void {
    this.#verifying.get(token)?.(verified);
    this.#verifying.delete(token);
  }

  /** At shutdown, answers all writes that wait on this HTTP thread with the outcome known so far. */
  endWrites(): void {
    this.#waiters.endAll();
  }

  /** Stops accepting connections. Resolves when all requests in flight are answered; at once if `isForced`. */
  async stop(isForced: boolean): Promise<void> {
    const servers = [this.#server, this.#former].filter((server) => server !== undefined);
    this.#services.arrivals.isStopping = true;
    await stopServers(servers, isForced);
  }

  readonly #pass = (request: Request): Promise<Response> => {
    const name = request.method === "POST" ? HOOK_URL.exec(request.url)?.[1] : undefined;
    const hook = name === undefined ? undefined : this.hooks.get(decodePathText(name));
    return hook === undefined ? this.#requests.pass(request) : this.#passHook(hook, request);
  };

  /** Verifies a webhook here first, so that forgeries take nothing from the main thread but their count. */
  async #passHook(hook: Hook, request: Request): Promise<Response> {
    const verified = await this.#verifier.verify(hook, request);
    if (verified.ok) {
      const account = this.#services.admission.of(this.#shares.ownerOfName(hook.topic));
      return this.#requests.passVerified(request, verified.value.body, account);
    }
    const { fault, refusal, isProbe } = verified.error;
    if (!isProbe)
      this.#post({ kind: "hookRefused", name: hook.name, fault, message: refusal.message ?? "" });
    const answer = isProbe ? new Response(null) : this.#errors.reply(refusal);
    const reply = afterBody(this.#alarms, request, answer);
    return withClose(request, withCors(this.#config.corsOrigins, request, reply));
  }

  /** The routes that this thread answers itself, unless a request needs the main thread. */
  #routes(): Route[] {
    const services = this.#services;
    const via = (routes: readonly Route[], serve: Serve): Route[] =>
      routes.map((route) => ({
        ...route,
        serve: (request, params) => withClose(request, serve(route, request, params)),
      }));
    return [
      ...via(produceRoutes(services), this.#produce.bind(this)),
      ...via(keyWriteRoutes(services), this.#writeKey.bind(this)),
      ...via(operationRoutes(services, this.#requests), this.#operate.bind(this)),
    ];
  }

  /** Whether this HTTP thread can admit a write request itself, instead of forwarding it to the main thread. */
  #isOrdinary(request: Request): boolean {
    return this.#shared.isWritable && foreignRefusal(this.#services, request) === undefined;
  }

  #operate(route: Route, request: Request): Response | Promise<Response> {
    if (!this.#isOrdinary(request)) return this.#requests.pass(request);
    return withCors(this.#config.corsOrigins, request, route.serve(request, {}));
  }

  #writeKey(route: Route, request: Request): Response | Promise<Response> {
    const namespace = PLAIN_KEY_URL.exec(request.url)?.[1];
    if (namespace === undefined || ADD_URL.test(request.url) || !this.#isOrdinary(request))
      return this.#requests.pass(request);
    return withCors(this.#config.corsOrigins, request, route.serve(request, { namespace }));
  }

  #produce(route: Route, request: Request, { topic = "" }: Params): Response | Promise<Response> {
    if (this.#broker.knows(topic) && !SHAPING_URL.test(request.url) && this.#isOrdinary(request))
      return withCors(this.#config.corsOrigins, request, route.serve(request, { topic }));
    return this.#requests.pass(request).then((reply) => {
      if (reply.ok && !this.#broker.knows(topic)) this.#broker.ask(topic);
      return reply;
    });
  }

  /** Publishes all frames of this event-loop pass to the main thread in one batch. */
  readonly #send = (): void => {
    if (this.#isSending) return;
    // With fewer than two waiting writes, batching the frames for the main thread would only add latency.
    if (this.#waiters.waitingWrites + this.#requests.calls < 2) {
      this.#publish();
      return;
    }
    this.#isSending = true;
    setImmediate(() => {
      this.#isSending = false;
      this.#publish();
    });
  };

  #publish(): void {
    this.#shared.setWaitingWrites(this.#thread, this.#waiters.waitingWrites);
    this.#out.publish();
  }

  readonly #take: TakeFrame = (kind, numbers, at, bytes, from, byteCount) => {
    const first = numbers[at] as number;
    const second = numbers[at + 1] as number;
    const third = numbers[at + 2] as number;
    const text = (end: number): string => Buffer.from(bytes.subarray(from, end)).toString();
    switch (kind) {
      case TO_HTTP.produced:
        this.#waiters.submittedMs = this.#nowMs - (numbers[at + 7] as number);
        this.#waiters.produced(
          first,
          second,
          third,
          numbers[at + 3] as number,
          numbers[at + 4] as number,
          numbers[at + 5] as number,
          numbers[at + 6] as number,
        );
        return;
      case TO_HTTP.refused:
        this.#waiters.refused(first, JSON.parse(text(from + byteCount)) as Refusal);
        return;
      case TO_HTTP.reply: {
        const body = bytes.subarray(from + third, from + byteCount);
        const headers = JSON.parse(text(from + third)) as Head;
        // The main thread has set the header, but only this thread can end a connection of HTTP/2.
        if (second === 503) this.#errors.dismiss(this.#requests.request(first));
        this.#requests.replied(first, second, headers, body, numbers[at + 3] as number);
        return;
      }
      case TO_HTTP.file:
        this.#requests.keepFile(first, bytes.subarray(from, from + byteCount));
        return;
      case TO_HTTP.sharedReply: {
        const headers = JSON.parse(text(from + byteCount)) as Head;
        this.#requests.repliedShared(first, second, headers, third);
        return;
      }
      case TO_HTTP.answer:
        this.#requests.answered(first, bytes.subarray(from, from + byteCount), second);
        return;
      case TO_HTTP.callRefused:
        this.#requests.refused(first, JSON.parse(text(from + byteCount)) as Refusal);
        return;
      case TO_HTTP.piece:
        this.#requests.continued(first, bytes.subarray(from, from + byteCount), second === 1);
        return;
      case TO_HTTP.broken:
        this.#requests.broken(first);
        return;
      case TO_HTTP.keepOpen: {
        const request = this.#requests.request(first);
        if (request !== undefined) this.#server?.timeout(asReceived(request), 0);
        return;
      }
      case TO_HTTP.window:
        this.#requests.freeWindow(first);
        return;
      case TO_HTTP.topic:
        this.#broker.learn(text(from + byteCount), first, second, third, numbers[at + 3] === 1);
        return;
      default:
        this.#logger.error("unknown_frame", { kind });
    }
  };
}
