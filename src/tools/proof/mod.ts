// A crash test for a node or a cluster: it starts nodes with temporary directories, writes and commits, kills a node with
// SIGKILL during writes, restarts it, does this twice, and compares all acknowledged records with those that exist. It only
// uses the HTTP API: it never reads files of a node and never imports code of the node. When it ends, no process and no
// directory remains. `cli` (`ayder prove`) and `sandbox` call it.

export { type NodeProcess, startNode } from "./node-process.ts";
export { prove } from "./prove.ts";
export { describeProof, type ProofReport } from "./report.ts";
export type { ProofStep } from "./rounds.ts";
export { makeScratch, type Scratch } from "./scratch.ts";
