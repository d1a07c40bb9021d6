// Who a connection's client is: what it has proved by SASL, or `dev` while that token is valid.
// A client renews a token of OpenID Connect by logging in again on the same connection (KIP-368).

import { KNOWN_TOKEN } from "../../base/config/mod.ts";
import { decodeText } from "../../base/lib/codecs/bytes.ts";
import type { Scope } from "../../base/model/scopes.ts";
import type { Authority, Grant, ServingDependencies } from "../serving/mod.ts";
import { api, type ConnectionCall } from "./api.ts";
import { CODE } from "./codes.ts";
import {
  type Failure,
  type Login,
  type Mechanism,
  type Proof,
  refused,
  type Step,
} from "./sasl/login.ts";
import { mechanismsOf, plain, proofOf } from "./sasl/mechanisms.ts";
import { Dismissed, type KafkaStats } from "./stats.ts";
import * as tuning from "./tuning.ts";
import { bytes, int16, int64, list, nullable, since, string, struct } from "./wire/fields.ts";

/** Clients put the lifetime of a session into timers of 32 bits. */
const LIFE_MS_MAX = 2 ** 31 - 1;

/** The login of one connection. */
export class Session implements Login {
  /** `request`: a message of SASL must come next. `bare`: in a frame without a header, as after version 0 of the handshake. */
  expects: "request" | "bare" | undefined;
  /** The scope of the last login; undefined before it. */
  scope: Scope | undefined;
  readonly #serving: ServingDependencies;
  readonly #stats: KafkaStats;
  readonly #address: string;
  /** The system account that owns the client's socket. It may be a proxy's, so it cannot use `dev`. */
  readonly systemAccount: number | undefined;
  /** The login that is under way, or was last. A mechanism that is not offered has the name `other`. */
  #attempt = { mechanism: "PLAIN", clientId: "", next: plain as Mechanism };
  #last: { readonly isPlain: boolean; readonly user: string | undefined } | undefined;
  #proof: Proof | undefined;
  #authority: Authority | undefined;
  #grant: Grant | undefined;

  constructor(
    serving: ServingDependencies,
    stats: KafkaStats,
    address: string,
    systemAccount?: number,
  ) {
    this.#serving = serving;
    this.#stats = stats;
    this.#address = address;
    this.systemAccount = systemAccount;
    if (serving.config.hasKnownToken && systemAccount === undefined)
      this.#proof = proofOf(KNOWN_TOKEN);
    this.scope = this.grant?.scope;
  }

  /** Whether the client has had a valid token. */
  get isKnown(): boolean {
    return this.#proof !== undefined;
  }

  /** What the client may do now; undefined without a token, or if a reload has removed it, or it has expired. */
  get grant(): Grant | undefined {
    const grant = this.#proved();
    const expiresMs = grant?.expiresMs ?? Infinity;
    return expiresMs === Infinity || expiresMs > Date.now() ? grant : undefined;
  }

  /** Whether the connection must close. Clients renew a token only before their next request, so an expired one may rest. */
  get hasEnded(): boolean {
    const restMs = this.#proof?.signedBy === undefined ? 0 : tuning.IDLE_MS;
    return (this.#proved()?.expiresMs ?? -Infinity) + restMs <= Date.now();
  }

  /** Milliseconds within which the client must log in again; 0 if it need not, or cannot renew its token. */
  get lifeMs(): number {
    if (this.#proof?.signedBy === undefined) return 0;
    return Math.max(1, Math.min(LIFE_MS_MAX, (this.#proved()?.expiresMs ?? 0) - Date.now()));
  }

  #proved(): Grant | undefined {
    const { authority } = this.#serving;
    const proof = this.#proof;
    if (proof === undefined) return undefined;
    if (authority !== this.#authority) {
      this.#authority = authority;
      this.#grant = proof.grantIn(authority);
    }
    const { signedBy } = proof;
    return signedBy === undefined || authority.oidc?.keys.has(signedBy) ? this.#grant : undefined;
  }

  /** Begins a login. Returns the offered mechanisms, and a failure if `mechanism` is not among them. */
  begin(mechanism: string, clientId: string, isBare: boolean): ReturnType<Login["begin"]> {
    const offered = mechanismsOf(this.#serving.authority);
    const mechanisms = [...offered.keys()];
    const next = offered.get(mechanism);
    this.#attempt = { mechanism: next ? mechanism : "other", clientId, next: next ?? plain };
    if (next === undefined) {
      const why = `The SASL mechanism must be ${mechanisms.join(" or ")}, not ${quoted(mechanism)}`;
      return { mechanisms, failure: this.#fail(refused(why)) };
    }
    this.expects = isBare ? "bare" : "request";
    return { mechanisms };
  }

  /** Takes the client's next message of SASL. Without a handshake it is that of PLAIN, which never waits. */
  logIn(message: Uint8Array): Step | Promise<Step> {
    const step = this.#attempt.next(decodeText(message), this.#serving);
    return step instanceof Promise ? step.then((done) => this.#take(done)) : this.#take(step);
  }

  #take(step: Step): Step {
    if (step.kind === "refused") return this.#fail(step);
    if (step.kind === "challenge") {
      this.#attempt.next = step.next;
      return step;
    }
    const { mechanism } = this.#attempt;
    const grant = step.proof.grantIn(this.#serving.authority);
    if (grant === undefined) return this.#fail(refused("The user or its secret was just removed"));
    if (step.mayBeKnown === true && this.systemAccount !== undefined)
      return this.#fail(refused(notForAccount(this.systemAccount)));
    const now = { isPlain: mechanism === "PLAIN", user: grant.rights.user };
    const last = this.#last ?? now;
    // A client of PLAIN may change its token, as tokens have no names.
    if (last.user !== now.user && !(last.isPlain && now.isPlain))
      return this.#fail(refused("A connection cannot change its user", now.user));
    this.expects = undefined;
    this.#last = now;
    this.#proof = step.proof;
    this.#authority = undefined;
    this.scope = grant.scope;
    this.#stats.countLogin(mechanism, true);
    return step;
  }

  #fail(failure: Failure): Failure {
    const { mechanism, clientId } = this.#attempt;
    const { why, user } = failure;
    this.expects = undefined;
    this.#stats.countLogin(mechanism, false);
    const client = { address: this.#address, client_id: clientId };
    this.#serving.audit.loginFailed("kafka", { ...client, mechanism, user, why });
    return failure;
  }
}

/** Says why a system account cannot use the token `dev`. */
export const notForAccount = (uid: number): string =>
  `The token dev does not work for the system account ${uid}, which may be a proxy: set RF_BEARER_TOKENS to tokens of your own, or RF_HTTP_INSECURE=1 if it is none`;

/** The start of a client's text, for the log. */
const quoted = (text: string): string => JSON.stringify(text.slice(0, 100));

const dismissal = ({ clientId }: ConnectionCall, why: string): Dismissed =>
  new Dismissed("unauthenticated", `${why} (client id ${quoted(clientId)})`);

/** Agrees on the mechanism. */
export const SASL_HANDSHAKE = api({
  name: "SaslHandshake",
  key: 17,
  versions: [0, 1],
  isOpen: true,
  request: struct({ mechanism: string }),
  reply: struct({ error: int16, mechanisms: list(string) }),
  handle: ({ mechanism }, call: ConnectionCall) => {
    const { session, clientId, version } = call;
    const { mechanisms, failure } = session.begin(mechanism, clientId, version === 0);
    if (failure === undefined) return { mechanisms };
    call.hangUp(dismissal(call, failure.why));
    return { error: CODE.unsupportedSaslMechanism, mechanisms };
  },
});

/** Takes one message of the mechanism. */
export const SASL_AUTHENTICATE = api({
  name: "SaslAuthenticate",
  key: 36,
  versions: [0, 2],
  flexibleFrom: 2,
  isOpen: true,
  request: struct({ message: bytes }),
  reply: struct({ error: int16, why: nullable(string), message: bytes, lifeMs: since(1, int64) }),
  handle: async ({ message }, call: ConnectionCall) => {
    const { session } = call;
    const isExpected = session.expects === "request";
    const step = isExpected
      ? await session.logIn(message)
      : refused("SaslHandshake must come first");
    if (step.kind !== "refused") {
      const lifeMs = step.kind === "proved" ? session.lifeMs : 0;
      return { message: Buffer.from(step.reply), lifeMs };
    }
    // Clients give up after a refusal, but try again after a connection has closed.
    if (step.isTemporary === true) call.omitReply();
    call.hangUp(dismissal(call, step.why));
    const error = isExpected ? CODE.saslAuthenticationFailed : CODE.illegalSaslState;
    return { error, why: step.why };
  },
});
