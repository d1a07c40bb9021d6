// The main parts of the HTTP API, on the binary.

import { contractOnNode } from "../../suites/http/on-a-node.ts";
import { MAIN_PARTS } from "../../suites/http.ts";

contractOnNode(MAIN_PARTS);
