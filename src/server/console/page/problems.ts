// The problems that the node has found, for the views that show those of their subject.

import type { Problem, ProblemList } from "../../http/schemas/reply-types.ts";
import { useReply } from "./loading.ts";

/** The problems that the token may see; none while they are not known. */
export const useProblems = (): readonly Problem[] =>
  useReply<ProblemList>("/admin/problems").data?.problems ?? [];
