// The operations that HTTP threads check themselves, and what their routes need on such a thread.

import { succeed } from "../../../base/lib/result.ts";
import { checkingRoute, type Operation } from "../operation.ts";
import type { Route } from "../route.ts";
import { COMMIT_OPERATION } from "../routes/commit.ts";
import { LEASE_OPERATION, SETTLE_OPERATION } from "../routes/leases.ts";
import type { RouteServices, WriteServices } from "../services.ts";
import type { OutgoingRequests } from "./outgoing-requests.ts";

/** A call frame names an operation by its index in this list. */
export const OPERATIONS: readonly Operation[] = [
  COMMIT_OPERATION,
  LEASE_OPERATION,
  SETTLE_OPERATION,
];

/** The main thread checks the write gate when it runs an operation, and confirms its leadership before it reports a missing topic. */
const CHECKED_BY_MAIN: Pick<RouteServices, "writeGate" | "broker"> = {
  writeGate: () => undefined,
  broker: { readBarrier: () => Promise.resolve(succeed(undefined)) },
};

/** Creates the routes of all operations for an HTTP thread. */
export function operationRoutes(own: WriteServices, requests: OutgoingRequests): readonly Route[] {
  const services: RouteServices = {
    ...own,
    get authority() {
      return own.authority;
    },
    ...CHECKED_BY_MAIN,
  };
  return OPERATIONS.map((operation, index) =>
    checkingRoute(services, operation, (checked, request) =>
      requests.call(index, checked, request),
    ),
  );
}
