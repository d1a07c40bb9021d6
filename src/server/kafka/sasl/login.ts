// What the SASL mechanisms have in common: each takes a client's messages until it knows who the client is.

import type { Authority, Grant } from "../../serving/mod.ts";

/** What a client has proved. */
export interface Proof {
  /** Its rights under some tokens and users, which a reload replaces; undefined if they have ended. */
  grantIn(authority: Authority): Grant | undefined;
  /** Set for a token that the client can renew on the same connection: the fingerprint of the key that has signed it. */
  readonly signedBy?: string;
}

/** Why a login has failed. */
export interface Failure {
  readonly kind: "refused";
  readonly why: string;
  /** For the log only, and only the name of a configured user. */
  readonly user?: string | undefined;
  /** Set if the node cannot decide now. */
  readonly isTemporary?: boolean;
}

/** The outcome of one message of the client. */
export type Step =
  | { readonly kind: "challenge"; readonly reply: string; readonly next: Mechanism }
  | {
      readonly kind: "proved";
      readonly reply: string;
      readonly proof: Proof;
      /** Set for the token `dev`, and for short-lived tokens, which anybody can sign with it. */
      readonly mayBeKnown?: boolean;
    }
  | Failure;

/** Takes the next message of a client. @param node Its `authority` may be replaced during a wait. */
export type Mechanism = (
  message: string,
  node: { readonly authority: Authority },
) => Step | Promise<Step>;

/** Ends a login. */
export const refused = (why: string, user?: string): Failure => ({ kind: "refused", why, user });

/** What the requests of SASL need of their connection's `Session`. */
export interface Login {
  readonly expects: "request" | "bare" | undefined;
  readonly lifeMs: number;
  begin(
    mechanism: string,
    clientId: string,
    isBare: boolean,
  ): { readonly mechanisms: string[]; readonly failure?: Failure };
  logIn(message: Uint8Array): Step | Promise<Step>;
}
