// The parts of the HTTP API that `npm test` leaves out, on the binary.

import { contractOnNode } from "../../suites/http/on-a-node.ts";
import { OTHER_PARTS } from "../../suites/http.ts";

contractOnNode(OTHER_PARTS);
