// The entry point of the sandbox page's browser script.

import { connectForms } from "./forms.ts";
import { watchNode } from "./node-view.ts";
import { connectProof } from "./proof-view.ts";

connectProof();
connectForms();
await watchNode();
